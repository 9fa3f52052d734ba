//! Tests the validation of client certificates and their keys.

use pushrail_fuzzer::Fuzzer;
use pushrail_model::destination::DestinationSpec;
use rcgen::{CertificateParams, KeyPair, date_time_ymd};
use serde_json::json;

use super::*;
use crate::net::{NetConfig, OutboundNetwork};
use crate::registry;
use crate::secret_exposure::SecretExposingChange;

/// An X.509 version 1 certificate, the curve's parameters and a SEC1 key, as OpenSSL writes them.
const COMBINED: &str = include_str!("../../../tests/keys/client.pem");
const RSA_KEY: &str = include_str!("../../../tests/keys/rsa.pem");

/// Returns a self-signed certificate that expires at the start of `year`.
fn self_signed_certificate(key: &KeyPair, year: i32) -> String {
    let mut params = CertificateParams::default();
    params.not_after = date_time_ymd(year, 1, 1);
    params.self_signed(key).unwrap().pem()
}

fn certificate_and_key() -> (String, String) {
    let key = KeyPair::generate().unwrap();
    (self_signed_certificate(&key, 2100), key.serialize_pem())
}

fn destination_spec(kind: &str, settings: &Value, certificate: &str, key: &str) -> DestinationSpec {
    let mut credential = json!({ "client_certificate": certificate, "client_key": key });
    match kind {
        "postgres" | "mysql" => credential["user"] = "me".into(),
        "s3" => {
            credential["access_key_id"] = "AKIAIOSFODNN7EXAMPLE".into();
            credential["secret_access_key"] = "wJalrXUtnFEMI".into();
        }
        _ => {}
    }
    DestinationSpec {
        kind: kind.to_owned(),
        settings: settings.to_string().into(),
        credential: registry::add_generated_credential_fields(kind, credential.to_string().as_bytes())
            .unwrap(),
        ..DestinationSpec::default()
    }
}

/// Returns the validation errors of a destination, or an empty string if it is valid.
fn validation_errors(spec: &DestinationSpec) -> String {
    let opened =
        registry::open_destination_client(spec, &OutboundNetwork::new(NetConfig::default()).unwrap());
    opened
        .err()
        .iter()
        .flatten()
        .map(InvalidField::to_string)
        .collect()
}

fn webhook_spec(certificate: &str, key: &str) -> DestinationSpec {
    destination_spec(
        "webhook",
        &json!({ "url": "https://a.example" }),
        certificate,
        key,
    )
}

#[test]
fn accepts_pkcs8_pkcs1_and_sec1_keys() {
    let rsa = KeyPair::from_pem(RSA_KEY).unwrap();
    // A PKCS#8 file for RSA is a header of 26 bytes, followed by the key in the PKCS#1 format.
    let pkcs1 = pem::encode_section("RSA PRIVATE KEY", &rsa.serialize_der()[26..]);
    let ed25519 = KeyPair::generate_for(&rcgen::PKCS_ED25519).unwrap();

    for (certificate, key) in [
        certificate_and_key(),
        (self_signed_certificate(&rsa, 2100), RSA_KEY.to_owned()),
        (self_signed_certificate(&rsa, 2100), pkcs1),
        (self_signed_certificate(&ed25519, 2100), ed25519.serialize_pem()),
        (COMBINED.to_owned(), COMBINED.to_owned()),
    ] {
        assert_eq!(validation_errors(&webhook_spec(&certificate, &key)), "");
    }
}

#[test]
fn accepts_pem_mangled_by_pasting() {
    for pasted in [
        COMBINED.replace('\n', "\r\n"),
        COMBINED.replace('\n', " "),
        COMBINED.replace('\n', ""),
        COMBINED.replace('\n', "\\n"),
        COMBINED.replace('\n', "\n    "),
        format!("\u{feff}Bag Attributes\n    localKeyID: 01\n{COMBINED}"),
    ] {
        assert_eq!(validation_errors(&webhook_spec(&pasted, &pasted)), "", "{pasted}");
    }
}

#[test]
fn chain_has_leaf_first_and_earliest_expiry() {
    let (leaf, key) = certificate_and_key();
    let issuer = self_signed_certificate(&KeyPair::generate().unwrap(), 2030);

    for file in [format!("{leaf}{issuer}"), format!("{issuer}{leaf}")] {
        let (sent, _) = ClientCertificate::new(&file, &key).unwrap().to_pem().unwrap();

        assert_eq!(sent, format!("{leaf}{issuer}"));
        assert_eq!(
            expiry_time(&webhook_spec(&file, &key).credential),
            Some(Timestamp(1_893_456_000_000_000))
        );
    }
    assert_eq!(expiry_time(&webhook_spec("", "").credential), None);
}

#[test]
fn errors_name_field_without_leaking_key() {
    let (leaf, key) = certificate_and_key();
    let (_, other_key) = certificate_and_key();
    let line = key.lines().nth(1).unwrap();
    let traditional = key.replacen("KEY-----\n", "KEY-----\nProc-Type: 4,ENCRYPTED\n", 1);
    let request = leaf.replace("CERTIFICATE", "CERTIFICATE REQUEST");

    for (certificate, key, expected) in [
        (leaf.as_str(), "", "client_key: required with"),
        ("", key.as_str(), "client_certificate: required with"),
        (&leaf, &other_key, "client_key: is not the private key of"),
        (&key, &leaf, "this is a private key"),
        ("client.crt", &key, "provide the contents of the file"),
        (&leaf, "client.key", "provide the contents of the key file"),
        (&request, &key, "certificate signing request"),
        (&leaf.replace("-----END", ""), &key, "without a matching END line"),
        (
            &leaf.replacen("MII", "MIJ", 1),
            &key,
            "certificate 1 of 1 is not a valid",
        ),
        (&leaf.repeat(9), &key, "at most 8 certificates, got 9"),
        (&" ".repeat(12_289), &key, "at most 12288 bytes, got 12289"),
        (&leaf, &key.repeat(2), "one private key, got 2"),
        (&leaf, &key.replace(line, "!"), "not a valid private key"),
        (
            &leaf,
            &key.replace("PRIVATE KEY", "ENCRYPTED PRIVATE KEY"),
            "openssl pkey",
        ),
        (&leaf, &traditional, "encrypted with a passphrase"),
    ] {
        let errors = validation_errors(&webhook_spec(certificate, key));

        assert!(
            errors.contains(expected) && !errors.contains(line),
            "{expected}: {errors}"
        );
    }
}

#[test]
fn client_certificate_needs_tls_and_format_3() {
    let (certificate, key) = certificate_and_key();
    let table = |url: &str| json!({ "url": url, "table": "t" });
    let url = |url: &str| json!({ "url": url });

    for adapter in registry::all_adapters() {
        let kind = adapter.spec().kind;
        if adapter
            .spec()
            .settings
            .iter()
            .all(|field| field.name != "ca_certificate")
        {
            continue;
        }
        let [encrypted, plain] = match kind {
            "webhook" | "cloudevents" => ["https://a", "http://a"].map(url),
            "nats" => ["tls://a", "nats://a"].map(url),
            "rabbitmq" => ["amqps://a", "amqp://a"].map(url),
            "clickhouse" => ["https://a", "http://a"].map(table),
            "postgres" => ["postgres://a/x", "postgres://a/x?sslmode=prefer"].map(table),
            "mysql" => ["mysql://a/x", "mysql://a/x?ssl-mode=DISABLED"].map(table),
            "mongodb" => ["mongodb://a/x?tls=true", "mongodb://a/x"]
                .map(|url| json!({ "url": url, "collection": "c" })),
            "kafka" => [true, false].map(|tls| json!({ "brokers": "a", "topic": "t", "tls": tls })),
            "s3" => ["https://a", "http://a"].map(|url| json!({ "endpoint": url, "bucket": "events" })),
            other => panic!("add settings for {other}"),
        };
        let [encrypted, plain] =
            [encrypted, plain].map(|settings| destination_spec(kind, &settings, &certificate, &key));

        assert_eq!(validation_errors(&encrypted), "", "{kind}");
        assert!(validation_errors(&plain).contains("always uses TLS"), "{kind}");
        assert_eq!(
            registry::field_requiring_format_3(&encrypted),
            Some(CERTIFICATE_PATH)
        );
    }
}

#[test]
#[cfg(feature = "databases")]
fn rejects_certificate_unusable_by_mysql() {
    let settings = json!({ "url": "mysql://a/x", "table": "t" });

    let errors = validation_errors(&destination_spec("mysql", &settings, COMBINED, COMBINED));

    assert!(errors.contains("X.509 version 3"), "{errors}");
}

#[test]
fn private_key_is_treated_as_secret() {
    let before = webhook_spec(COMBINED, COMBINED);
    let credential = Credential::parse(&before.credential).unwrap();

    for settings in [
        json!({ "url": "https://b.example" }),
        json!({ "url": "https://a.example", "token_url": "https://b.example" }),
    ] {
        let redirect =
            SecretExposingChange::from_change(&before, &destination_spec("webhook", &settings, "", ""))
                .unwrap();

        assert_eq!(
            redirect.exposed_secrets(&credential),
            [CERTIFICATE.name, KEY.name]
        );
    }
    let shown = Credential::parse(&remove_from_credential(before.credential)).unwrap();
    assert_eq!(shown.as_object().keys().collect::<Vec<_>>(), ["secret"]);
}

#[test]
fn fuzz_parses_any_pem_within_limits() {
    let tokens = [
        "-----BEGIN ",
        "-----END ",
        "-----",
        "CERTIFICATE",
        "PRIVATE KEY",
        "\\n",
    ];

    let fuzzer = Fuzzer::new([COMBINED]).with_tokens(tokens);
    fuzzer
        .with_bytes_max(16 * 1024)
        .with_memory_limit(128 * 1024, 64)
        .run_text(|text| {
            if let Ok(certificate) = ClientCertificate::new(text, text) {
                assert!((1..=CHAIN_MAX).contains(&certificate.certified.cert.len()));
            }
        });
}

#[test]
fn fuzz_parses_any_certificate_within_limits() {
    let sample = parse_chain(include_str!("../../../tests/keys/certificate.pem"))
        .unwrap()
        .remove(0)
        .to_vec();

    let fuzzer = Fuzzer::new([sample]).with_bytes_max(8 * 1024);
    fuzzer.with_memory_limit(128 * 1024, 256).run(|der| {
        let text = pem::encode_section("CERTIFICATE", der);
        let credential = json!({ "client_certificate": text }).to_string();
        assert_eq!(
            expiry_time(credential.as_bytes()).is_some(),
            parse_chain(&text).is_ok()
        );
    });
}
