//! The rows of a batch, the columns and the codes of errors.

use super::*;
use crate::http::endpoint;
use crate::registry;
use crate::samples::dispatch;

const FILE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/golden/clickhouse/requests.txt");

fn usual() -> Columns {
    columns::read(&serde_json::from_str(columns::USUAL).unwrap()).unwrap()
}

fn configured(columns: Columns) -> Configured {
    let url = endpoint::parse("https://clickhouse.example.com:8443/?wait_end_of_query=1").unwrap();
    Configured {
        url,
        database: "default".to_owned(),
        table: "my`events".to_owned(),
        columns,
        headers: HeaderMap::new(),
        batch: BATCH,
    }
}

#[test]
fn a_batch_is_the_request_of_the_golden_file() {
    let batch = [
        dispatch("evt_1", br#"{"number":12345678901234567890.10,"text":"\u00e9"}"#),
        dispatch("evt_2", "two lines,\nä \"quoted\"".as_bytes()),
        dispatch("evt_3", b"\xff\x00"),
        dispatch("evt_4", b""),
    ];

    let request = configured(usual()).request(&batch).unwrap();

    let made = format!(
        "{} {}\n\n{}",
        request.method,
        request.url,
        String::from_utf8_lossy(&request.body)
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
fn a_code_is_read_from_the_header_or_the_text() {
    let answer = |header: Option<&'static str>, text: &'static str| Answer {
        status: http::StatusCode::OK,
        version: http::Version::HTTP_11,
        headers: header
            .map(|code| (HeaderName::from_static(EXCEPTION), HeaderValue::from_static(code)))
            .into_iter()
            .collect(),
        excerpt: Bytes::from_static(text.as_bytes()),
        excerpt_cut: false,
        remote: String::new(),
    };
    let code = |answer| configured(usual()).code(&answer);

    assert_eq!(code(answer(Some("60"), "")).as_deref(), Some("60"));
    let old = "Code: 26, e.displayText() = DB::Exception: Cannot parse";
    assert_eq!(code(answer(None, old)).as_deref(), Some("26"));
    assert_eq!(code(answer(None, "Ok.\n")), None);
    let page = "<!DOCTYPE html><p>Sign in</p>";
    assert_eq!(code(answer(None, page)).as_deref(), Some(rules::UNREADABLE));
}

#[test]
fn a_column_gets_a_part_that_there_is() {
    let spec = |settings: &str| pushrail_model::destination::DestinationSpec {
        kind: "clickhouse".to_owned(),
        settings: settings.to_owned().into(),
        credential: Bytes::new(),
        retry: Default::default(),
        concurrency: 1,
        ..pushrail_model::destination::DestinationSpec::default()
    };
    let net = Net::new(crate::net::NetConfig::default()).unwrap();
    let wrong = r#"{"url":"http://a:8123","table":"t","columns":{"x":"colour"}}"#;

    let invalid = registry::open(&spec(wrong), &net).err().unwrap();

    assert_eq!(invalid[0].field, "settings.columns.x");
    assert!(invalid[0].why.contains("id, type, time"));
}
