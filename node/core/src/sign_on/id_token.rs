//! Verifies an ID token (OpenID Connect Core, section 3.1.3.7). The functions do no I/O.
//!
//! The library only checks the signature. Its own parser rejects a token if any standard claim has an unusual type,
//! even one that Pushrail does not use.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use openidconnect::core::{CoreJsonWebKeySet, CoreJwsSigningAlgorithm};
use openidconnect::{JsonWebKey as _, JwsSigningAlgorithm as _};
use pushrail_model::json;
use serde_json::Value;

use crate::keyring::api_secret;
use crate::sign_on::claims::Claims;
use crate::sign_on::discovery::is_same_issuer;

/// How far the provider's clock may be ahead of the node's. Five minutes is the usual tolerance.
const CLOCK_SKEW_SECONDS: i64 = 300;
/// The maximum number of keys that are tried for one token. Providers list only a few, even during a rotation.
const KEYS_MAX: usize = 16;

/// What a token's claims must match.
pub(super) struct ExpectedClaims<'a> {
    pub(super) issuer: &'a str,
    pub(super) client_id: &'a str,
    pub(super) nonce: &'a str,
    pub(super) now_seconds: i64,
}

/// Verifies a token's signature, issuer, audience, period of validity and nonce, and returns its claims.
pub(super) fn verify(
    token: &str,
    keys: &CoreJsonWebKeySet,
    expected: &ExpectedClaims<'_>,
) -> Result<Claims, String> {
    let parts: Vec<&str> = token.splitn(4, '.').collect();
    let [header, payload, signature] = parts[..] else {
        return Err("it must have three parts, and must not be encrypted".to_owned());
    };
    let signed = format!("{header}.{payload}");
    let header = Value::Object(decode_object("header", header)?);
    check_signature(&header, &signed, &decode("signature", signature)?, keys)?;
    let claims = decode_object("payload", payload)?;
    check_claims(&claims, expected)?;
    Ok(claims)
}

fn check_signature(
    header: &Value,
    signed: &str,
    signature: &[u8],
    keys: &CoreJsonWebKeySet,
) -> Result<(), String> {
    let unsupported = |name: &str| format!("its header has the unsupported {name} {}", header[name]);
    // Another type, such as `at+jwt`, marks a token that was issued for another purpose.
    let token_type = header["typ"].as_str().unwrap_or("jwt").to_ascii_lowercase();
    if !matches!(token_type.trim_start_matches("application/"), "jwt" | "jose") {
        return Err(unsupported("typ"));
    }
    if !header["crit"].is_null() {
        return Err(unsupported("crit"));
    }
    let algorithm = match serde_json::from_value::<CoreJwsSigningAlgorithm>(header["alg"].clone()) {
        Ok(CoreJwsSigningAlgorithm::None) => return Err("No signature".to_owned()),
        // Anyone could sign with a symmetric key that the provider publishes.
        Ok(algorithm) if !algorithm.uses_shared_secret() => algorithm,
        Ok(_) | Err(_) => return Err(unsupported("alg")),
    };
    let key_id = header["kid"].as_str();
    let candidates = keys
        .keys()
        .iter()
        .filter(|key| key_id.is_none() || key.key_id().map(|id| id.as_str()) == key_id);
    let mut reason = format!("No matching key for the kid {}", header["kid"]);
    for key in candidates.take(KEYS_MAX) {
        // This also checks that the key's type, use and algorithm allow the signature.
        match key.verify_signature(&algorithm, signed.as_bytes(), signature) {
            Ok(()) => return Ok(()),
            Err(error) => reason = format!("Signature verification failed: {error}"),
        }
    }
    Err(reason)
}

fn check_claims(claims: &Claims, expected: &ExpectedClaims<'_>) -> Result<(), String> {
    let claim = |name: &str| claims.get(name).unwrap_or(&Value::Null);
    let invalid = |problem: &str, name: &str, rule: &str| {
        format!("{problem}: the claim {name} must {rule}, got {}", claim(name))
    };
    let ExpectedClaims {
        issuer,
        client_id,
        nonce,
        now_seconds,
    } = *expected;
    if !claim("iss")
        .as_str()
        .is_some_and(|found| is_same_issuer(issuer, found))
    {
        return Err(invalid("Invalid issuer", "iss", &format!("be {issuer}")));
    }
    let audiences = claim("aud")
        .as_array()
        .map_or(std::slice::from_ref(claim("aud")), Vec::as_slice);
    if !audiences.contains(&client_id.into()) {
        return Err(invalid("Invalid audiences", "aud", "contain sign_on.client_id"));
    }
    // Other audiences are acceptable only if the token was issued to this client.
    if (audiences.len() > 1 || !claim("azp").is_null()) && claim("azp") != client_id {
        return Err(invalid("Invalid client", "azp", "be sign_on.client_id"));
    }
    let seconds = |name: &str| {
        claim(name)
            .as_f64()
            .ok_or_else(|| invalid("Invalid time", name, "be a number"))
    };
    if seconds("exp")? <= now_seconds as f64 {
        return Err(invalid("Expired", "exp", &format!("be after {now_seconds}")));
    }
    let latest = now_seconds + CLOCK_SKEW_SECONDS;
    for name in ["nbf", "iat"] {
        let is_omitted = name == "nbf" && claim(name).is_null();
        if !is_omitted && seconds(name)? > latest as f64 {
            return Err(invalid("Not valid yet", name, &format!("be at most {latest}")));
        }
    }
    if !claim("nonce")
        .as_str()
        .is_some_and(|found| api_secret::secrets_match(nonce, found))
    {
        return Err("Invalid nonce: the claim nonce does not belong to this sign-in".to_owned());
    }
    Ok(())
}

fn decode_object(name: &str, part: &str) -> Result<Claims, String> {
    json::parse_object(decode(name, part)?).map_err(|_| format!("its {name} is not a JSON object"))
}

fn decode(name: &str, part: &str) -> Result<Vec<u8>, String> {
    URL_SAFE_NO_PAD
        .decode(part.trim_end_matches('='))
        .map_err(|_| format!("its {name} is not valid base64url"))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_google_may_omit_issuer_scheme() {
        for (issuer, found, is_valid) in [
            ("https://accounts.google.com", "accounts.google.com", true),
            ("https://accounts.google.com", "http://accounts.google.com", false),
            ("https://id.example", "id.example", false),
            ("https://id.example", "accounts.google.com", false),
        ] {
            let claims = json!({"iss": found, "aud": "console", "iat": 1, "exp": 2.5, "nonce": "n"});
            let expected = ExpectedClaims {
                issuer,
                client_id: "console",
                nonce: "n",
                now_seconds: 1,
            };

            let result = check_claims(claims.as_object().unwrap(), &expected);

            assert_eq!(result.is_ok(), is_valid, "{issuer} {found}");
        }
    }
}
