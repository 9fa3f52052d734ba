//! Tests of the statement and of the accepted URLs.

use super::*;
use crate::registry;
use crate::samples::sample_event;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/golden/postgres/requests.txt");

fn open_client(url: &str, table: &str) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
    let spec = pushrail_model::destination::DestinationSpec {
        kind: "postgres".to_owned(),
        settings: serde_json::json!({ "url": url, "table": table })
            .to_string()
            .into(),
        credential: bytes::Bytes::from_static(br#"{"user":"pushrail"}"#),
        retry: Default::default(),
        concurrency: 1,
        ..pushrail_model::destination::DestinationSpec::default()
    };
    registry::open_destination_client(
        &spec,
        &OutboundNetwork::new(crate::net::NetConfig::default()).unwrap(),
    )
}

#[test]
fn insert_statement_matches_golden_file() {
    let batch = [
        sample_event("evt_1", br#"{"number":12345678901234567890.10}"#),
        sample_event("evt_2", "two lines,\nä 'quoted'".as_bytes()),
        sample_event("evt_3", b"\xff\x00"),
    ];

    let preview = open_client("postgres://db.example.com/shop", "audit.my\"events").unwrap();
    let preview = preview.preview_request(&batch).unwrap();

    let actual = format!(
        "{} {}\n\n{}",
        preview.method,
        preview.url,
        String::from_utf8_lossy(&preview.body)
    );
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(FILE, &actual).unwrap();
    }
    assert_eq!(
        std::fs::read_to_string(FILE).unwrap(),
        actual,
        "look at it, then UPDATE=1"
    );
}

#[test]
fn accepts_psql_urls_and_rejects_bad_options() {
    for good in [
        "postgres://db.example.com/shop?sslmode=require&channel_binding=require",
        "postgresql://[2001:db8::1]:6432/shop",
        "postgres://db.example.com",
        "postgres://a,b:5433,[::1]/shop?target_session_attrs=primary",
    ] {
        assert!(open_client(good, "events").is_ok(), "{good}");
    }
    for (invalid, expected) in [
        ("https://db.example.com", "postgres://host:5432"),
        ("postgres:///shop", "postgres://host:5432"),
        ("postgres://me:secret@db.example.com/shop", "credential"),
        ("postgres://db.example.com/shop?sslmode=on", "sslmode"),
        ("postgres://a,b/shop?target_session_attrs=standby", "read-write"),
        ("postgres://me:secret#/x@db.example.com/shop", "%2F"),
    ] {
        let invalid = open_client(invalid, "events").err().unwrap();
        assert_eq!(invalid[0].field, "settings.url");
        assert!(
            invalid[0].reason.contains(expected) && !invalid[0].reason.contains("secret"),
            "{invalid:?}"
        );
    }
}

#[test]
fn url_user_and_password_move_to_credential() {
    for (url, left) in [
        ("me:p%40ss@db.example.com/shop", "db.example.com/shop"),
        (
            "me:p@ss@db.example.com?sslmode=require",
            "db.example.com?sslmode=require",
        ),
        (
            "db.example.com/shop?user=me&password=p%40ss",
            "db.example.com/shop",
        ),
        (
            "me@db/shop?sslmode=disable&password=p%40ss",
            "db/shop?sslmode=disable",
        ),
    ] {
        let settings = format!(r#"{{"url":"postgres://{url}","table":"events"}}"#);

        let (settings, credential) = registry::move_url_credentials("postgres", &settings, "").unwrap();

        let url = format!("postgres://{left}");
        assert_eq!(settings, format!(r#"{{"table":"events","url":"{url}"}}"#));
        assert_eq!(credential, r#"{"password":"p@ss","user":"me"}"#);
    }
    let bare = r#"{"url":"postgres://me:p/ss@db.example.com/shop","table":"events"}"#;
    assert_eq!(
        registry::move_url_credentials("postgres", bare, ""),
        None,
        "a part would stay"
    );
}

#[test]
fn only_host_list_needs_format_3() {
    for (hosts, field) in [("a", None), ("a,b", Some("settings.url"))] {
        let url = format!("postgres://{hosts}/shop?sslmode=verify-ca&target_session_attrs=read-write");
        let spec = pushrail_model::destination::DestinationSpec {
            kind: "postgres".to_owned(),
            settings: serde_json::json!({ "url": url, "table": "events" })
                .to_string()
                .into(),
            credential: bytes::Bytes::from_static(br#"{"user":"pushrail"}"#),
            ..Default::default()
        };

        assert_eq!(registry::field_requiring_format_3(&spec), field);
    }
}
