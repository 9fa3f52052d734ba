//! The client side of SCRAM authentication (RFC 5802), with SHA-256 or SHA-512.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use rand::RngExt as _;
use ring::pbkdf2;
use sha2::{Digest as _, Sha256, Sha512};

/// The allowed iteration counts, which are the same as in Kafka's `ScramMechanism`. Without the upper limit, a broker
/// could make a login block a thread that all tenants share.
const ROUNDS: std::ops::RangeInclusive<u32> = 4096..=16_384;

/// One login.
pub(super) struct ScramClient {
    uses_sha512: bool,
    password: String,
    first: String,
    nonce: String,
    expected: Vec<u8>,
}

impl ScramClient {
    pub(super) fn new(mechanism: &str, user: &str, password: &str) -> Self {
        let nonce = STANDARD.encode(rand::rng().random::<[u8; 18]>());
        Self::with_nonce(mechanism, user, password, nonce)
    }

    fn with_nonce(mechanism: &str, user: &str, password: &str, nonce: String) -> Self {
        let user = user.replace('=', "=3D").replace(',', "=2C");
        Self {
            uses_sha512: mechanism == "SCRAM-SHA-512",
            password: password.to_owned(),
            first: format!("n={user},r={nonce}"),
            nonce,
            expected: Vec::new(),
        }
    }

    /// Returns the client's first message.
    pub(super) fn client_first_message(&self) -> String {
        format!("n,,{}", self.first)
    }

    /// Returns the client's final message, which answers the server's challenge with a proof that the client knows the
    /// password.
    pub(super) fn client_final_message(&mut self, message: &[u8]) -> Result<String, String> {
        let message = std::str::from_utf8(message)
            .map_err(|_| "the server's SCRAM login challenge is not UTF-8".to_owned())?;
        let (nonce, salt, rounds) = self.parse_challenge(message)?;
        let salted = self.salted_password(&salt, rounds);
        let without_proof = format!("c=biws,r={nonce}");
        let all = format!("{},{message},{without_proof}", self.first);
        let client = self.hmac(&salted, b"Client Key");
        let signature = self.hmac(&self.hash(&client), all.as_bytes());
        self.expected = self.hmac(&self.hmac(&salted, b"Server Key"), all.as_bytes());
        let proof = client
            .iter()
            .zip(&signature)
            .map(|(key_byte, other)| key_byte ^ other);
        Ok(format!(
            "{without_proof},p={}",
            STANDARD.encode(proof.collect::<Vec<u8>>())
        ))
    }

    /// Returns the nonce, the salt and the iteration count of the server's challenge.
    fn parse_challenge<'a>(&self, message: &'a str) -> Result<(&'a str, Vec<u8>, u32), String> {
        let part = |name: &str| message.split(',').find_map(|part| part.strip_prefix(name));
        let nonce = part("r=");
        let salt = part("s=");
        let rounds = part("i=");
        let nonce = nonce.filter(|nonce| nonce.starts_with(&self.nonce) && nonce.len() > self.nonce.len());
        let salt = salt.and_then(|salt| STANDARD.decode(salt).ok());
        let rounds = rounds.and_then(|rounds| rounds.parse().ok());
        let (Some(nonce), Some(salt), Some(rounds)) = (nonce, salt, rounds) else {
            return Err("the server's login challenge is not valid SCRAM".to_owned());
        };
        if !ROUNDS.contains(&rounds) {
            return Err(format!(
                "the server requires {rounds} SCRAM iterations for the login, but only {} to {} are supported",
                ROUNDS.start(),
                ROUNDS.end()
            ));
        }
        Ok((nonce, salt, rounds))
    }

    /// Verifies the server's signature.
    pub(super) fn verify_server_signature(&self, message: &[u8]) -> Result<(), String> {
        let signature = message
            .strip_prefix(b"v=")
            .and_then(|text| STANDARD.decode(text).ok());
        if signature.is_some_and(|signature| signature == self.expected) {
            Ok(())
        } else {
            Err("the server's SCRAM signature is wrong, so the server has not proved that it knows the user's \
                 password".to_owned())
        }
    }

    /// Derives the salted password with PBKDF2. Only one block of output is needed.
    fn salted_password(&self, salt: &[u8], rounds: u32) -> Vec<u8> {
        let (algorithm, length) = if self.uses_sha512 {
            (pbkdf2::PBKDF2_HMAC_SHA512, Sha512::output_size())
        } else {
            (pbkdf2::PBKDF2_HMAC_SHA256, Sha256::output_size())
        };
        let rounds = rounds.try_into().expect("`ROUNDS` excludes zero");
        let mut salted = vec![0; length];
        pbkdf2::derive(algorithm, rounds, salt, self.password.as_bytes(), &mut salted);
        salted
    }

    fn hash(&self, bytes: &[u8]) -> Vec<u8> {
        if self.uses_sha512 {
            Sha512::digest(bytes).to_vec()
        } else {
            Sha256::digest(bytes).to_vec()
        }
    }

    fn hmac(&self, key: &[u8], message: &[u8]) -> Vec<u8> {
        fn compute_mac<M: Mac + KeyInit>(key: &[u8], message: &[u8]) -> Vec<u8> {
            let mut mac = <M as KeyInit>::new_from_slice(key).expect("HMAC takes keys of any length");
            mac.update(message);
            mac.finalize().into_bytes().to_vec()
        }
        if self.uses_sha512 {
            compute_mac::<Hmac<Sha512>>(key, message)
        } else {
            compute_mac::<Hmac<Sha256>>(key, message)
        }
    }
}

#[cfg(test)]
mod fuzz;

#[cfg(test)]
mod tests {
    use super::*;

    /// The example of RFC 7677.
    #[test]
    fn proof_matches_rfc_7677_example() {
        let mut scram = ScramClient::with_nonce(
            "SCRAM-SHA-256",
            "user",
            "pencil",
            "rOprNGfwEbeRWgbNEkqO".to_owned(),
        );
        let challenge =
            b"r=rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0,s=W22ZaJ0SNY7soEsUEjb6gQ==,i=4096";

        let last = scram.client_final_message(challenge).unwrap();

        assert_eq!(scram.client_first_message(), "n,,n=user,r=rOprNGfwEbeRWgbNEkqO");
        assert!(
            last.ends_with(",p=dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ="),
            "{last}"
        );
        assert_eq!(
            scram.verify_server_signature(b"v=6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4="),
            Ok(())
        );
        assert!(scram.verify_server_signature(b"v=AAAA").is_err());
    }

    /// The expected value comes from Python's `hashlib.pbkdf2_hmac`.
    #[test]
    fn derives_salted_password_with_sha512() {
        let scram = ScramClient::new("SCRAM-SHA-512", "user", "pencil");

        let salted = scram.salted_password(b"salt", 4096);

        assert_eq!(
            STANDARD.encode(salted),
            "LP46HBUWYrHqSdE/WVZ0ocZmrdcN8V09AiVOmQWZOHgmHadAf9EcL+5LCjDfUVSxp1L4ahM4Dd1L3Zp8lY7HaQ=="
        );
    }

    #[test]
    fn rejects_excessive_iteration_count() {
        let mut scram = ScramClient::with_nonce("SCRAM-SHA-512", "user", "pencil", "abc".to_owned());

        for rounds in [0, 16_385, 4_000_000_000_u32] {
            let rejected = scram
                .client_final_message(format!("r=abcdef,s=W22ZaJ0SNY7soEsUEjb6gQ==,i={rounds}").as_bytes());

            assert!(rejected.unwrap_err().contains("iterations"));
        }
    }
}
