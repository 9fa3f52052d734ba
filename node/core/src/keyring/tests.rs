//! Tests that a credential can be decrypted only for its own destination, whichever of the node's keys encrypted it.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::key::KEY_BYTES;
use super::*;

fn base64_key(byte: u8) -> String {
    STANDARD.encode([byte; KEY_BYTES])
}

fn keyring(text: &str) -> Keyring {
    Keyring::parse(text, "credentials.keys").unwrap()
}

fn tenant_and_destination() -> (TenantId, DestinationId) {
    ("acme".parse().unwrap(), "hook".parse().unwrap())
}

#[test]
fn credential_opens_only_for_its_destination() {
    let keyring = keyring(&format!("2026-a:{}", base64_key(7)));
    let (acme, hook) = tenant_and_destination();

    let sealed = keyring.seal(&acme, &hook, b"{\"secret\":\"whsec_x\"}").unwrap();

    assert!(!sealed.windows(6).any(|part| part == b"secret"));
    assert_eq!(sealing_key_id(&sealed), Some("2026-a"));
    assert_eq!(
        keyring.unseal(&acme, &hook, &sealed),
        Ok(Bytes::from_static(b"{\"secret\":\"whsec_x\"}"))
    );
    let rejected = Err(SealError::AuthenticationFailed {
        key: "2026-a".to_owned(),
    });
    assert_eq!(
        keyring.unseal(&"globex".parse().unwrap(), &hook, &sealed),
        rejected
    );
    assert_eq!(keyring.unseal(&acme, &"bill".parse().unwrap(), &sealed), rejected);
    assert_ne!(
        keyring.seal(&acme, &hook, b"{}").unwrap(),
        keyring.seal(&acme, &hook, b"{}").unwrap(),
        "no nonce is used twice"
    );
}

#[test]
fn detects_tampered_credential() {
    let keyring = keyring(&format!("a:{}", base64_key(7)));
    let (acme, hook) = tenant_and_destination();
    let sealed = keyring.seal(&acme, &hook, b"{\"secret\":\"whsec_x\"}").unwrap();

    for index in 1..sealed.len() {
        let mut flipped = sealed.to_vec();
        flipped[index] ^= 1;
        assert!(
            keyring.unseal(&acme, &hook, &flipped.into()).is_err(),
            "byte {index}"
        );
    }
    for length in 1..sealed.len() {
        let truncated = sealed.slice(..length);
        assert!(
            keyring.unseal(&acme, &hook, &truncated).is_err(),
            "cut at {length}"
        );
    }
}

#[test]
fn first_key_seals_and_any_key_opens() {
    let (acme, hook) = tenant_and_destination();
    let old = keyring(&format!("old:{}", base64_key(1)));
    let both = keyring(&format!(
        "# rotated today\nnew:{}\nold:{}\n",
        base64_key(2),
        base64_key(1)
    ));
    let new = keyring(&format!("new:{}", base64_key(2)));
    let sealed = old.seal(&acme, &hook, b"{}").unwrap();

    assert_eq!(both.unseal(&acme, &hook, &sealed), Ok(Bytes::from_static(b"{}")));
    assert!(both.needs_resealing(&sealed));
    let resealed = both.seal(&acme, &hook, b"{}").unwrap();
    assert!(!both.needs_resealing(&resealed));
    assert_eq!(new.unseal(&acme, &hook, &resealed), Ok(Bytes::from_static(b"{}")));
    let missing = new.unseal(&acme, &hook, &sealed).unwrap_err();
    assert_eq!(
        missing,
        SealError::KeyMissing {
            key: "old".to_owned()
        }
    );
}

#[test]
fn detects_different_key_with_same_id() {
    let (acme, hook) = tenant_and_destination();
    let original = keyring(&format!("k:{}", base64_key(1)));
    let other = keyring(&format!("k:{}", base64_key(3)));
    let sealed = original.seal(&acme, &hook, b"{}").unwrap();
    let mismatch = Err(SealError::KeyMismatch { key: "k".to_owned() });

    assert_eq!(sealing_key_id(&sealed), Some("k"));
    assert_eq!(other.seal_state(&sealed), SealState::Locked);
    assert_eq!(other.unseal(&acme, &hook, &sealed), mismatch);
    assert!(other.conflicts_with_credential(&sealed) && !original.conflicts_with_credential(&sealed));
    other.set_has_key_conflict(true);
    assert_eq!(other.seal(&acme, &hook, b"{}"), mismatch);
}

#[test]
fn credentials_stay_plain_until_key_is_added() {
    let (acme, hook) = tenant_and_destination();
    let none = Keyring::default();

    let stored = none.seal(&acme, &hook, b"{\"secret\":\"x\"}").unwrap();

    assert_eq!(stored, Bytes::from_static(b"{\"secret\":\"x\"}"));
    assert!(!none.needs_resealing(&stored) && !none.can_seal());
    let some = keyring(&format!("a:{}", base64_key(1)));
    assert!(some.needs_resealing(&stored));
    assert_eq!(some.unseal(&acme, &hook, &stored), Ok(stored));
}

#[test]
fn keyless_node_cannot_add_plaintext_secret() {
    let (acme, hook) = tenant_and_destination();
    let none = Keyring::default();
    let some = keyring(&format!("a:{}", base64_key(1)));
    let plain = Bytes::from_static(b"{}");
    let sealed = some.seal(&acme, &hook, b"{}").unwrap();
    assert!(
        none.conflicts_with_credential(&sealed)
            && !none.conflicts_with_credential(&plain)
            && !some.conflicts_with_credential(&sealed)
    );

    none.set_has_key_conflict(true);

    assert_eq!(none.seal(&acme, &hook, b"{}"), Err(SealError::NoKey));
}

#[test]
fn rejects_invalid_key_without_echoing_it() {
    let long = "x".repeat(33);
    for invalid in [
        "a".to_owned(),
        format!("A:{}", base64_key(1)),
        format!(":{}", base64_key(1)),
        format!("{long}:{}", base64_key(1)),
        "a:c2VjcmV0".to_owned(),
        format!("a:{}", "?".repeat(44)),
    ] {
        let error = Keyring::parse(&invalid, "credentials.keys").unwrap_err();
        let message = error.to_string();
        assert!(message.starts_with("key 1 in credentials.keys"), "{message}");
        assert!(
            !message.contains("c2VjcmV0") && !message.contains("AQEB"),
            "{message}"
        );
    }
    let twice = format!("a:{},a:{}", base64_key(1), base64_key(2));
    assert!(matches!(
        Keyring::parse(&twice, "credentials.keys"),
        Err(KeyringError::DuplicateId { .. })
    ));
    assert_eq!(
        format!("{:?}", keyring(&format!("a:{}", base64_key(1)))),
        "[\"a\"]"
    );
}

#[test]
fn reads_key_file_in_any_encoding() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("keys");
    let text = format!("\u{feff}new:{}\r\nold:{}\r\n", base64_key(2), base64_key(1));
    let utf16: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let config = CredentialsConfig {
        keys_file: Some(path.clone()),
        ..CredentialsConfig::default()
    };

    for saved in [text.into_bytes(), utf16] {
        std::fs::write(&path, saved).unwrap();

        let keyring = Keyring::load(&config).unwrap();

        assert_eq!(format!("{keyring:?}"), "[\"new\", \"old\"]");
    }
}
