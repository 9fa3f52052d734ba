//! Reads the user's private key, and decrypts it if it has a passphrase (PKCS #8 with PBES2).
//!
//! Invariant: the cost of deriving the encryption key is checked before any of that work is done, because the tenant
//! chooses the cost and a node pays it each time it validates or opens the destination.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use pkcs8::EncryptedPrivateKeyInfoOwned;
use pkcs8::der::Decode as _;
use pkcs8::pkcs5::EncryptionScheme;
use pkcs8::pkcs5::pbes2::Kdf;

use crate::auth::sign::jwt::RsaSigningKey;
use crate::settings::InvalidField;

/// The maximum number of PBKDF2 iterations, which take a few milliseconds. OpenSSL uses 2,048 by default.
const ITERATIONS_MAX: u32 = 20_000;

const BEGIN: &str = "-----BEGIN ENCRYPTED PRIVATE KEY-----";
const END: &str = "-----END ENCRYPTED PRIVATE KEY-----";
const CONVERT: &str = "convert it with `openssl pkcs8 -topk8 -v2 aes256 -in old.pem -out key.pem`";

/// Returns whether a PEM key is encrypted, in PKCS #8 or in OpenSSL's traditional format.
pub(super) fn is_encrypted(pem: &str) -> bool {
    pem.contains("ENCRYPTED")
}

/// Validates a key as far as is possible without its passphrase.
pub(super) fn validate(pem: &str) -> Result<(), String> {
    if is_encrypted(pem) {
        parse_encrypted(pem).map(drop)
    } else {
        RsaSigningKey::parse(pem).map(drop)
    }
}

/// Returns the key. No error contains any part of the key or the passphrase.
pub(super) fn parse_and_decrypt(pem: &str, passphrase: &str) -> Result<RsaSigningKey, InvalidField> {
    let wrong_key = |reason: String| InvalidField::new("credential.private_key", reason);
    let wrong_passphrase = |reason: &str| InvalidField::new("credential.passphrase", reason);
    if !is_encrypted(pem) {
        return RsaSigningKey::parse(pem).map_err(wrong_key);
    }
    // Try an empty passphrase too, because OpenSSL accepts one at its prompt.
    let plain = parse_encrypted(pem).map_err(wrong_key)?.decrypt(passphrase);
    let plain = plain.map_err(|_| match passphrase {
        "" => wrong_passphrase("required, because the private key is encrypted"),
        _ => wrong_passphrase("does not decrypt the private key"),
    })?;
    let plain = STANDARD.encode(plain.as_bytes());
    RsaSigningKey::parse(&format!(
        "-----BEGIN PRIVATE KEY-----\n{plain}\n-----END PRIVATE KEY-----\n"
    ))
    .map_err(wrong_key)
}

fn parse_encrypted(pem: &str) -> Result<EncryptedPrivateKeyInfoOwned, String> {
    let unsupported =
        || format!("must be a complete PKCS #8 key that is encrypted with PBKDF2 and AES or 3DES; {CONVERT}");
    let pem = pem.replace("\\n", "\n");
    let body = pem.split_once(BEGIN).and_then(|(_, rest)| rest.split_once(END));
    let body: String = body.ok_or_else(unsupported)?.0.split_whitespace().collect();
    let der = STANDARD.decode(body).map_err(|_| unsupported())?;
    let key = EncryptedPrivateKeyInfoOwned::from_der(&der).map_err(|_| unsupported())?;
    let EncryptionScheme::Pbes2(scheme) = &key.encryption_algorithm else {
        return Err(unsupported());
    };
    // The alternative is scrypt, which needs 16 MiB of memory even with OpenSSL's defaults.
    let Kdf::Pbkdf2(derivation) = &scheme.kdf else {
        return Err(unsupported());
    };
    match derivation.iteration_count {
        1..=ITERATIONS_MAX => Ok(key),
        count => Err(format!(
            "is encrypted with {count} PBKDF2 iterations, and must have 1 to {ITERATIONS_MAX}; {CONVERT}"
        )),
    }
}

#[cfg(test)]
mod tests {
    use std::process::Command;

    use pushrail_fuzzer::Fuzzer;

    use super::*;

    const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/keys/rsa.pem");
    const PLAIN: &str = include_str!("../../../tests/keys/rsa.pem");

    /// Encrypts the sample key with an OpenSSL command.
    fn encrypt_with_openssl(command: &str, passphrase: &str) -> String {
        let output = Command::new("openssl")
            .args(command.split(' '))
            .args(["-in", FILE, "-passout", &format!("pass:{passphrase}")])
            .output()
            .unwrap();
        assert!(output.status.success(), "{command}");
        String::from_utf8(output.stdout).unwrap()
    }

    #[test]
    fn decrypts_keys_encrypted_by_openssl() {
        let expected = RsaSigningKey::parse(PLAIN).unwrap().fingerprint();

        for (command, passphrase) in [
            ("pkcs8 -topk8 -v2 des3", "correct horse"),
            ("pkcs8 -topk8 -v2 des3 -v2prf hmacWithSHA1", "correct horse"),
            ("pkcs8 -topk8 -v2 aes128 -v2prf hmacWithSHA512", "ä 語"),
            ("pkcs8 -topk8 -v2 aes256 -iter 20000", "correct horse"),
            ("pkcs8 -topk8 -v2 aes256", ""),
        ] {
            let pem = encrypt_with_openssl(command, passphrase);

            for pem in [pem.replace('\n', "\\n"), pem.replace('\n', "\r\n"), pem] {
                assert_eq!(validate(&pem), Ok(()), "{command}");
                assert_eq!(
                    parse_and_decrypt(&pem, passphrase).unwrap().fingerprint(),
                    expected
                );
            }
        }
    }

    #[test]
    fn reports_bad_passphrase_without_leaking_it() {
        let pem = encrypt_with_openssl("pkcs8 -topk8 -v2 des3", "correct horse");

        for (passphrase, expected) in [
            ("hunter2", "credential.passphrase: does not decrypt"),
            ("", "credential.passphrase: required"),
        ] {
            let error = parse_and_decrypt(&pem, passphrase).unwrap_err().to_string();

            assert!(
                error.starts_with(expected) && !error.contains("hunter2"),
                "{error}"
            );
        }
    }

    #[test]
    fn rejects_costly_or_legacy_encryption() {
        for (command, expected) in [
            ("pkcs8 -topk8 -v2 aes256 -iter 20001", "20001 PBKDF2 iterations"),
            ("pkcs8 -topk8 -scrypt", "PBKDF2 and AES or 3DES"),
            ("pkcs8 -topk8 -v1 PBE-SHA1-3DES", "PBKDF2 and AES or 3DES"),
            ("rsa -traditional -aes256", "PKCS #8"),
        ] {
            let error = validate(&encrypt_with_openssl(command, "correct horse")).unwrap_err();

            assert!(error.contains(expected) && error.ends_with(CONVERT), "{error}");
        }
    }

    #[test]
    fn parses_any_encrypted_key_within_limits() {
        // The samples are fixed, so that a seed reproduces its case.
        let samples = [
            include_str!("../../../tests/keys/rsa-des3.pem"),
            include_str!("../../../tests/keys/rsa-aes256.pem"),
        ];
        let der = samples.map(|pem| {
            let body: String = pem.lines().filter(|line| !line.starts_with('-')).collect();
            STANDARD.decode(body).unwrap()
        });

        Fuzzer::new(samples)
            .with_cases(300)
            .run_text(|pem| drop(parse_and_decrypt(pem, "correct horse")));
        Fuzzer::new(der).with_memory_limit(64 * 1024, 16).run(|der| {
            let pem = format!("{BEGIN}\n{}\n{END}\n", STANDARD.encode(der));
            drop(parse_and_decrypt(&pem, "correct horse"));
        });
    }
}
