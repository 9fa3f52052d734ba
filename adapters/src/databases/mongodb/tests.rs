//! Tests the insert command, connection strings and the classification of codes.

use super::*;
use crate::net::stream::TlsMode;
use crate::registry;
use crate::samples::{assert_golden, sample_event};

fn open_client(url: &str) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
    let spec = pushrail_model::destination::DestinationSpec {
        kind: "mongodb".to_owned(),
        settings: serde_json::json!({ "url": url, "collection": "events" })
            .to_string()
            .into(),
        credential: bytes::Bytes::from_static(br#"{"user":"pushrail","password":"p@ss/word"}"#),
        ..pushrail_model::destination::DestinationSpec::default()
    };
    registry::open_destination_client(
        &spec,
        &OutboundNetwork::new(crate::net::NetConfig::default()).unwrap(),
    )
}

#[test]
fn insert_command_matches_golden_file() {
    let batch = [
        sample_event("evt_1", br#"{"$date":1,"many":9007199254740993,"price":12.10}"#),
        sample_event("evt_2", "no json, ä".as_bytes()),
        sample_event("evt_3", b"\xff\x00"),
        // A BSON key cannot contain NUL.
        sample_event("evt_4", br#"{"a\u0000b":1}"#),
    ];

    let preview = open_client("mongodb://a.example.com,b.example.com:27018/shop").unwrap();
    let preview = preview.preview_request(&batch).unwrap();

    assert_golden(
        "mongodb",
        &format!("{}\n\n{}\n", preview.url, String::from_utf8_lossy(&preview.body)),
    );
}

#[test]
fn accepts_common_connection_strings() {
    for (good, tls) in [
        ("mongodb://a.example.com/shop", TlsMode::Off),
        (
            "mongodb://a,b:27018,c/shop?replicaSet=rs0&tls=true",
            TlsMode::Verified,
        ),
        (
            "mongodb+srv://cluster0.example.mongodb.net/shop?retryWrites=true&w=majority",
            TlsMode::Verified,
        ),
        (
            "mongodb://a/shop?tls=true&tlsAllowInvalidCertificates=true",
            TlsMode::Unchecked,
        ),
    ] {
        assert_eq!(
            MongoServerConfig::parse(good).map(|server| server.tls),
            Ok(tls),
            "{good}"
        );
    }
    for (invalid, expected) in [
        ("mongodb://a.example.com", "name a database"),
        ("https://a.example.com/shop", "mongodb://"),
        ("mongodb://me:hunter2@a.example.com/shop", "credential"),
        ("mongodb://a:x/shop", "connection string"),
    ] {
        let invalid = open_client(invalid).err().unwrap();
        assert!(
            invalid[0].reason.contains(expected) && !invalid[0].reason.contains("hunter2"),
            "{invalid:?}"
        );
    }
    let server = MongoServerConfig::parse("mongodb://a,b/shop").unwrap();
    assert_eq!(
        server.to_driver_uri("me", "p@ss/word"),
        "mongodb://me:p%40ss%2Fword@a,b/shop?"
    );
}

#[test]
fn rejects_options_using_node_resources() {
    for (rest, expected) in [
        ("a/x?authMechanism=MONGODB-OIDC", "SCRAM-SHA-256"),
        ("a/x?AUTHMECHANISM=MONGODB%2DAWS", "SCRAM-SHA-256"),
        ("a/x?authMechanism=PLAIN&authMechanism=PLAIN", "repeated"),
        ("a/x?authMechanismProperties=ENVIRONMENT:k8s", "not allowed"),
        ("a/x?auth%4dechanism=GSSAPI", "not allowed"),
        ("a/x?proxyHost=hunter2", "not allowed"),
        ("a/x?tlsCAFile=/etc/shadow", "refers to a file"),
        ("%2Frun%2Fmongo.sock/x", "Unix sockets"),
        ("a,mongo.SOCK/x", "Unix sockets"),
    ] {
        let reason = MongoServerConfig::parse(&format!("mongodb://{rest}")).unwrap_err();

        assert!(
            reason.contains(expected) && !reason.contains("hunter2"),
            "{rest}: {reason}"
        );
    }
}

#[test]
fn only_allowed_options_reach_driver() {
    let url = "mongodb://a/x?minPoolSize=200&maxPoolSize=200&maxConnecting=200&appName=shop&w=1&\
               authSource=a%26minPoolSize%3D9&authMechanism=SCRAM-SHA-1&replicaSet=rs0&tls=true";

    let written = MongoServerConfig::parse(url)
        .unwrap()
        .to_driver_uri("me", "secret");

    assert_eq!(
        written,
        "mongodb://me:secret@a/x?authmechanism=SCRAM%2DSHA%2D1&authsource=a%26minPoolSize%3D9&replicaset=rs0"
    );
}

#[test]
fn certificate_auth_omits_password_and_source() {
    let server =
        MongoServerConfig::parse("mongodb://a/x?authMechanism=MONGODB-X509&authSource=admin").unwrap();

    let written = ["", "CN=me"].map(|user| server.to_driver_uri(user, "unused"));

    assert_eq!(
        written,
        [
            "mongodb://a/x?authmechanism=MONGODB%2DX509",
            "mongodb://CN%3Dme@a/x?authmechanism=MONGODB%2DX509"
        ]
    );
}

#[test]
fn connection_pools_fit_relay_limit() {
    for hosts in 1..=100 {
        let clients = if hosts <= RENEWED_HOSTS_MAX { 2 } else { 1 };
        let connections = clients * hosts * (1 + pool_size(hosts) as usize);

        assert!(
            connections < crate::net::relay::SOCKS_CONNECTIONS_MAX,
            "{hosts} hosts"
        );
    }
}

#[test]
fn dns_records_limit_hosts_and_options() {
    let server = MongoServerConfig::parse("mongodb+srv://db.example.com/x?replicaSet=own").unwrap();
    let resolved = |servers: &[&str], texts: &[&str]| {
        let owned = |all: &[&str]| all.iter().map(|text| (*text).to_owned()).collect();
        let records = ServiceRecords {
            servers: owned(servers),
            texts: owned(texts),
        };
        let resolved = server.with_dns_records(server.service.as_ref().unwrap(), records);
        resolved.map(|resolved| resolved.to_driver_uri("me", "secret"))
    };
    let good = ["a.example.com:1", "b.example.com:2"];

    assert_eq!(
        resolved(&good, &["authSource=admin&replicaSet=dns"]).unwrap(),
        "mongodb://me:secret@a.example.com:1,b.example.com:2/x?authsource=admin&replicaset=own"
    );
    assert!(resolved(&good, &["authMechanism=MONGODB-OIDC"]).is_err());
    assert!(resolved(&good, &["authSource=a", "authSource=b"]).is_err());
    for foreign in ["a.badexample.com:1", "example.com:1", "a/x?w=0#.example.com:1"] {
        assert!(resolved(&[foreign], &[]).is_err(), "{foreign}");
    }
    assert!(resolved(&[], &[]).is_err());
}

#[test]
fn only_listed_codes_are_permanent() {
    use pushrail_model::outcome::{FailureClass, Outcome};

    let is_transient = |code: &str| {
        let reply = SendResult::from_fault(SendFault::EventCode(code.to_owned()), "");
        let outcome = crate::rules::classify_send_result(&SPEC, &reply);
        matches!(outcome, Outcome::Failed(failure) if failure.class == FailureClass::Transient)
    };

    for code in ["133", "134", "11601", "24", "1", "7654321", "RetryableError"] {
        assert!(is_transient(code), "{code}");
    }
    for code in ["2", "13", "18", "121", "166", "11000"] {
        assert!(!is_transient(code), "{code}");
    }
}

#[test]
fn fuzz_driver_gets_only_allowed_options() {
    use mongodb::options::{AuthMechanism, ConnectionString, HostInfo, ServerAddress};

    // Each sample has a connection string, an SRV target and a TXT record, separated by spaces.
    let samples = [
        "mongodb://a.example.com:1,[::1]/shop?authSource=admin&authMechanism=PLAIN&tls=true&minPoolSize=9  ",
        "mongodb+srv://db.example.com/shop?srvMaxHosts=1 a.example.com:1 authSource=admin&replicaSet=rs0",
    ];
    let tokens = [
        "MONGODB-OIDC",
        "&proxyHost=a",
        "&maxPoolSize=9",
        "%26",
        "%2F",
        ".sock",
        "@",
        "?",
        "#",
        ";",
    ];

    let fuzzer = pushrail_fuzzer::Fuzzer::new(samples).with_tokens(tokens);
    fuzzer
        .with_bytes_max(16 * 1024)
        .with_memory_limit(128 * 1024, 64)
        .run_text(|text| {
            let mut parts = text.split(' ').map(str::to_owned);
            let Ok(mut server) = MongoServerConfig::parse(&parts.next().unwrap()) else {
                return;
            };
            if let Some(service) = server.service.clone() {
                let records = ServiceRecords {
                    servers: parts.next().into_iter().collect(),
                    texts: parts.next().into_iter().collect(),
                };
                server = server.with_dns_records(&service, records).unwrap_or(server);
            }
            let Ok(parsed) = ConnectionString::parse(server.to_driver_uri("me", "secret")) else {
                return;
            };
            let HostInfo::HostIdentifiers(hosts) = &parsed.host_info else {
                panic!("the driver would use the DNS");
            };
            let credential = parsed.credential.unwrap();
            assert!(hosts.iter().all(|host| matches!(host, ServerAddress::Tcp { .. })));
            assert!(matches!(
                credential.mechanism,
                None | Some(
                    AuthMechanism::Plain
                        | AuthMechanism::ScramSha1
                        | AuthMechanism::ScramSha256
                        | AuthMechanism::MongoDbX509
                )
            ));
            assert!(
                credential.mechanism_properties.is_none()
                    && parsed.socks5_proxy.is_none()
                    && parsed.tls.is_none()
            );
            assert_eq!((parsed.min_pool_size, parsed.max_pool_size), (None, None));
        });
}

#[test]
fn json_with_byte_order_mark_becomes_document() {
    let event = sample_event("evt_1", b"\xef\xbb\xbf{}");

    let [parsed, text] =
        [false, true].map(|as_text| document::from_event(&event, as_text, &ColumnMapping::new()).unwrap());

    assert!(parsed.get_document("payload").unwrap().is_empty());
    assert_eq!(text.get_str("payload").unwrap(), "\u{feff}{}");
}
