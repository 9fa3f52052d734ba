//! Tests the syntax of paths and the search for fields.

use super::*;

fn find_value<'a>(path: &str, payload: &'a str) -> Option<PayloadValue<'a>> {
    PayloadPath::parse(path)
        .unwrap()
        .find_in_payload(payload.as_bytes())
}

#[test]
fn path_selects_keys_and_indexes() {
    let payload = r#" {"a":{"b":[10,{"c":11}],"0":12},"a.b":13,"\u00e9":14,"":15,"q\"]":16} "#;

    for (path, expected) in [
        ("payload.a.b[0]", Some("10")),
        ("payload.a.b.1.c", Some("11")),
        ("payload.a.0", Some("12")),
        (r#"payload["a.b"]"#, Some("13")),
        ("payload.é", Some("14")),
        (r#"payload[""]"#, Some("15")),
        (r#"payload["q\"]"]"#, Some("16")),
        ("payload.a[0]", None),
        (r#"payload.a.b["0"]"#, None),
        ("payload.a.b[2]", None),
        ("payload.a.b.00", None),
        ("payload.a.b[0].c", None),
        ("payload.A", None),
    ] {
        assert_eq!(
            find_value(path, payload),
            expected.map(PayloadValue::Number),
            "{path}"
        );
    }
    assert_eq!(
        find_value("payload[1]", "[1,2,3]"),
        Some(PayloadValue::Number("2"))
    );
}

#[test]
fn rejects_invalid_path_with_reason() {
    for (path, reason) in [
        ("payload", "must start with"),
        ("body.a", "must start with"),
        ("payload.", "a key must follow"),
        ("payload.a..b", "a key must follow"),
        ("payload.a b", "must be quoted"),
        ("payload.a/b", "must be quoted"),
        ("payload.*", "must be quoted"),
        ("payload[-1]", "brackets must contain"),
        ("payload['a']", "brackets must contain"),
        (r#"payload["a""#, "brackets must contain"),
        ("payload[0]a", "must follow `]`"),
        (
            &format!("payload{}", ".a".repeat(17)),
            "17 steps, and the limit is 16",
        ),
        (
            &format!("payload.{}", "a".repeat(249)),
            "at most 256 bytes, not 257",
        ),
    ] {
        let message = PayloadPath::parse(path).unwrap_err();

        assert!(message.contains(reason), "{path}: {message}");
    }
}

#[test]
fn extracts_values_losslessly() {
    for (json, expected) in [
        (r#""a\n\"b\"""#, PayloadValue::Text("a\n\"b\"".to_owned())),
        (
            "12345678901234567890.10",
            PayloadValue::Number("12345678901234567890.10"),
        ),
        ("1e400", PayloadValue::Number("1e400")),
        ("false", PayloadValue::Boolean(false)),
        ("[1.0, {}]", PayloadValue::Json("[1.0, {}]")),
        (r#""\ud800""#, PayloadValue::Json(r#""\ud800""#)),
    ] {
        let payload = format!(r#"{{"\ud800":1e999,"a":0,"a": {json} }}"#);

        assert_eq!(expected.to_json(), json);
        assert_eq!(find_value("payload.a", &payload), Some(expected));
    }
}

#[test]
fn null_and_non_json_have_no_value() {
    for payload in [r#"{"a":null}"#, r#"{"a":1"#, r#"{"a":1} x"#, "a=1", r#""a""#, ""] {
        assert_eq!(find_value("payload.a", payload), None, "{payload}");
    }
    assert_eq!(
        PayloadPath::parse("payload[0]")
            .unwrap()
            .find_in_payload(b"[1,\"\xff\"]"),
        None
    );
}

#[test]
fn finds_overlapping_paths_in_deep_payload() {
    let deep = "[".repeat(100_000) + &"]".repeat(100_000);
    let payload = format!(r#"{{"deep":{deep},"a":{{"b":1,"c":true}}}}"#);
    let [b, a, c] = ["payload.a.b", "payload.a", "payload.a.c"].map(|path| PayloadPath::parse(path).unwrap());

    let found = find_all_in_payload(payload.as_bytes(), [Some(&b), None, Some(&a), Some(&c)]);

    let object = PayloadValue::Json(r#"{"b":1,"c":true}"#);
    assert_eq!(
        found,
        [
            Some(PayloadValue::Number("1")),
            None,
            Some(object),
            Some(PayloadValue::Boolean(true))
        ]
    );
}
