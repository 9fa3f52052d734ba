//! Parses a NATS credential, and presents it to a server.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use nkeys::KeyPair;
use serde_json::Value;

/// How a user logs in.
pub(super) enum NatsCredential {
    None,
    User {
        name: String,
        password: String,
    },
    Token(String),
    /// The user logs in by signing the server's nonce with an NKey. The JWT, if any, identifies the key's user.
    Key {
        pair: Box<KeyPair>,
        jwt: Option<String>,
    },
}

impl NatsCredential {
    /// Parses a `.creds` file. The error never quotes it.
    pub(super) fn from_creds_file(text: &str) -> Result<Self, String> {
        let part = |name: &str| {
            let (_, rest) = text.split_once(&format!("BEGIN {name}"))?;
            let lines = rest.lines().skip(1).map(str::trim);
            lines
                .take_while(|line| !line.contains("END"))
                .find(|line| !line.is_empty())
        };
        match (part("NATS USER JWT"), part("USER NKEY SEED")) {
            (Some(jwt), Some(seed)) => Ok(Self::Key {
                pair: parse_key_pair(seed)?,
                jwt: Some(jwt.to_owned()),
            }),
            _ => Err("must be the whole text of a .creds file".to_owned()),
        }
    }

    /// Parses an NKey's seed.
    pub(super) fn from_seed(text: &str) -> Result<Self, String> {
        let pair = parse_key_pair(text)?;
        Ok(Self::Key { pair, jwt: None })
    }

    /// Adds the credential to the options of `CONNECT`.
    pub(super) fn add_to_connect_options(&self, options: &mut Value, nonce: &str) -> Option<()> {
        match self {
            Self::None => {}
            Self::User { name, password } => {
                options["user"] = name.as_str().into();
                options["pass"] = password.as_str().into();
            }
            Self::Token(token) => options["auth_token"] = token.as_str().into(),
            Self::Key { pair, jwt } => {
                let signature = pair.sign(nonce.as_bytes()).ok()?;
                options["sig"] = URL_SAFE_NO_PAD.encode(signature).into();
                match jwt {
                    Some(jwt) => options["jwt"] = jwt.as_str().into(),
                    None => options["nkey"] = pair.public_key().into(),
                }
            }
        }
        Some(())
    }
}

fn parse_key_pair(seed: &str) -> Result<Box<KeyPair>, String> {
    let pair = KeyPair::from_seed(seed.trim());
    pair.map(Box::new)
        .map_err(|_| "must be the seed of a user's NKey, which begins with `SU`".to_owned())
}
