//! Tests of the statement, of its result and of the accepted URLs.

use super::*;
use crate::registry;
use crate::samples::{assert_golden, sample_event};

fn open_client(url: &str) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
    let spec = pushrail_model::destination::DestinationSpec {
        kind: "mysql".to_owned(),
        settings: serde_json::json!({ "url": url, "table": "my`events" })
            .to_string()
            .into(),
        credential: bytes::Bytes::from_static(br#"{"user":"pushrail"}"#),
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
    ];

    let preview = open_client("mysql://db.example.com/shop")
        .unwrap()
        .preview_request(&batch)
        .unwrap();

    assert_golden(
        "mysql",
        &format!("{}\n\n{}", preview.url, String::from_utf8_lossy(&preview.body)),
    );
}

#[test]
fn url_requires_database_and_valid_ssl_mode() {
    assert!(open_client("mariadb://[2001:db8::1]:3307/shop?ssl-mode=required").is_ok());
    for (invalid, expected) in [
        ("mysql://db.example.com", "name a database"),
        ("mysql://db.example.com/shop?ssl-mode=on", "ssl-mode"),
        ("postgres://db.example.com/shop", "mysql://host:3306"),
    ] {
        let invalid = open_client(invalid).err().unwrap();
        assert!(invalid[0].reason.contains(expected), "{invalid:?}");
    }
}

#[test]
fn counts_existing_rows_despite_triggers() {
    for (rows, affected, info, expected) in [
        (1, 1, "", 0),
        (1, 0, "", 1),
        (1, 2, "", 1),
        (5, 3, "Records: 5  Duplicates: 0  Warnings: 0", 2),
        (5, 7, "Records: 5  Duplicates: 2  Warnings: 0", 2),
    ] {
        assert_eq!(
            count_existing_rows(rows, affected, info),
            expected,
            "{affected} of {rows}"
        );
    }
}

#[test]
fn only_json_column_loses_byte_order_mark() {
    for (kind, expected) in [
        (cells::ColumnKind::Json, "{}"),
        (cells::ColumnKind::Text(None), "\u{feff}{}"),
    ] {
        let column = cells::ColumnType {
            declared: String::new(),
            kind,
            is_required: false,
        };

        let parameter = types::to_parameter(CellValue::Text("\u{feff}{}".to_owned()), Some(&column));

        assert_eq!(parameter, mysql_async::Value::from(expected));
    }
}
