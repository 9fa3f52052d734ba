//! Tests of the statement, of its result and of the accepted URLs.

use super::*;
use crate::registry;
use crate::samples::{dispatch, golden};

fn opened(url: &str) -> Result<Arc<dyn Link>, Vec<Invalid>> {
    let spec = pushrail_model::destination::DestinationSpec {
        kind: "mysql".to_owned(),
        settings: serde_json::json!({ "url": url, "table": "my`events" })
            .to_string()
            .into(),
        credential: bytes::Bytes::from_static(br#"{"user":"pushrail"}"#),
        ..pushrail_model::destination::DestinationSpec::default()
    };
    registry::open(&spec, &Net::new(crate::net::NetConfig::default()).unwrap())
}

#[test]
fn a_batch_is_the_statement_of_the_golden_file() {
    let batch = [
        dispatch("evt_1", br#"{"number":12345678901234567890.10}"#),
        dispatch("evt_2", "two lines,\nä 'quoted'".as_bytes()),
    ];

    let shown = opened("mysql://db.example.com/shop")
        .unwrap()
        .show(&batch)
        .unwrap();

    golden(
        "mysql",
        &format!("{}\n\n{}", shown.url, String::from_utf8_lossy(&shown.body)),
    );
}

#[test]
fn a_url_needs_a_database_and_a_valid_mode() {
    assert!(opened("mariadb://[2001:db8::1]:3307/shop?ssl-mode=required").is_ok());
    for (wrong, said) in [
        ("mysql://db.example.com", "name a database"),
        ("mysql://db.example.com/shop?ssl-mode=on", "ssl-mode"),
        ("postgres://db.example.com/shop", "mysql://host:3306"),
    ] {
        let invalid = opened(wrong).err().unwrap();
        assert!(invalid[0].why.contains(said), "{invalid:?}");
    }
}

#[test]
fn existing_rows_are_counted_also_if_a_trigger_changes_them() {
    for (rows, affected, info, expected) in [
        (1, 1, "", 0),
        (1, 0, "", 1),
        (1, 2, "", 1),
        (5, 3, "Records: 5  Duplicates: 0  Warnings: 0", 2),
        (5, 7, "Records: 5  Duplicates: 2  Warnings: 0", 2),
    ] {
        assert_eq!(existed(rows, affected, info), expected, "{affected} of {rows}");
    }
}
