//! Tests of the statement and of the accepted URLs.

use super::*;
use crate::registry;
use crate::samples::dispatch;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/golden/postgres/requests.txt");

fn opened(url: &str, table: &str) -> Result<Arc<dyn Link>, Vec<Invalid>> {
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
    registry::open(&spec, &Net::new(crate::net::NetConfig::default()).unwrap())
}

#[test]
fn a_batch_is_the_statement_of_the_golden_file() {
    let batch = [
        dispatch("evt_1", br#"{"number":12345678901234567890.10}"#),
        dispatch("evt_2", "two lines,\nä 'quoted'".as_bytes()),
        dispatch("evt_3", b"\xff\x00"),
    ];

    let shown = opened("postgres://db.example.com/shop", "audit.my\"events").unwrap();
    let shown = shown.show(&batch).unwrap();

    let made = format!(
        "{} {}\n\n{}",
        shown.method,
        shown.url,
        String::from_utf8_lossy(&shown.body)
    );
    if std::env::var_os("UPDATE").is_some() {
        std::fs::write(FILE, &made).unwrap();
    }
    assert_eq!(
        std::fs::read_to_string(FILE).unwrap(),
        made,
        "look at it, then UPDATE=1"
    );
}

#[test]
fn urls_of_psql_are_accepted_and_invalid_options_are_rejected() {
    for good in [
        "postgres://db.example.com/shop?sslmode=require&channel_binding=require",
        "postgresql://[2001:db8::1]:6432/shop",
        "postgres://db.example.com",
        "postgres://a,b:5433,[::1]/shop?target_session_attrs=primary",
    ] {
        assert!(opened(good, "events").is_ok(), "{good}");
    }
    for (wrong, said) in [
        ("https://db.example.com", "postgres://host:5432"),
        ("postgres:///shop", "postgres://host:5432"),
        ("postgres://me:secret@db.example.com/shop", "credential"),
        ("postgres://db.example.com/shop?sslmode=on", "sslmode"),
        ("postgres://a,b/shop?target_session_attrs=standby", "read-write"),
        ("postgres://me:secret#/x@db.example.com/shop", "%2F"),
    ] {
        let invalid = opened(wrong, "events").err().unwrap();
        assert_eq!(invalid[0].field, "settings.url");
        assert!(
            invalid[0].why.contains(said) && !invalid[0].why.contains("secret"),
            "{invalid:?}"
        );
    }
}

#[test]
fn user_and_password_of_a_copied_url_go_into_the_credential() {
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

        let (settings, credential) = registry::separate("postgres", &settings, "").unwrap();

        let url = format!("postgres://{left}");
        assert_eq!(settings, format!(r#"{{"table":"events","url":"{url}"}}"#));
        assert_eq!(credential, r#"{"password":"p@ss","user":"me"}"#);
    }
    let bare = r#"{"url":"postgres://me:p/ss@db.example.com/shop","table":"events"}"#;
    assert_eq!(
        registry::separate("postgres", bare, ""),
        None,
        "a part would stay"
    );
}

#[test]
fn only_a_list_of_hosts_needs_format_3() {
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

        assert_eq!(registry::format_3_field(&spec), field);
    }
}
