//! Tests the names and the content of objects in each format.

use parquet::basic::Compression;
use parquet::file::reader::{FileReader as _, SerializedFileReader};
use parquet::record::RowAccessor as _;
use pushrail_fuzzer::Fuzzer;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::event::EventDetails;
use pushrail_model::time::Timestamp;
use serde_json::{Value, json};

use super::*;
use crate::registry;
use crate::samples::sample_event;
use crate::settings::values;

const FORMATS: [&str; 3] = ["ndjson.gz", "ndjson", "parquet"];

fn object_settings(settings: &Value) -> Result<ObjectSettings, Vec<InvalidField>> {
    const FIELDS: &[FieldSpec] = &[OBJECTS, FORMAT, KEY, BATCHES];
    ObjectSettings::from_settings(&values::validate_fields(
        "settings",
        FIELDS,
        settings.as_object().unwrap(),
    )?)
}

/// Returns the name and the content of a batch's object.
fn encode_object(format: &str, batch: &[OutgoingEvent<'_>]) -> (String, Bytes) {
    let objects = object_settings(&json!({ "format": format, "key": "{digest}" })).unwrap();
    let object = objects.build_object(batch).unwrap();
    (object.name, object.body)
}

fn event(body: &'static [u8], key: &str, attributes: &[(&str, &str)]) -> OutgoingEvent<'static> {
    let attributes = attributes.iter();
    let details = EventDetails {
        attributes: attributes
            .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
            .collect(),
        ordering_key: key.to_owned(),
        ..EventDetails::default()
    };
    OutgoingEvent {
        details: Box::leak(Box::new(details)),
        ..sample_event("evt_1", body)
    }
}

#[test]
fn each_format_has_its_extension_and_content_type() {
    let batch = [sample_event("evt_1", b"{}")];
    for (format, extension, content_type, start) in [
        ("", ".ndjson.gz", "application/gzip", b"\x1f\x8b".as_slice()),
        ("ndjson.gz", ".ndjson.gz", "application/gzip", b"\x1f\x8b"),
        ("ndjson", ".ndjson", "application/x-ndjson", b"{\"id\""),
        ("parquet", ".parquet", "application/vnd.apache.parquet", b"PAR1"),
    ] {
        let objects = object_settings(&json!({ "format": format })).unwrap();

        let object = objects.build_object(&batch).unwrap();

        assert!(object.name.starts_with("events/2021-02-25/"), "{}", object.name);
        assert!(object.name.ends_with(extension), "{}", object.name);
        assert_eq!(object.content_type, content_type);
        assert!(object.body.starts_with(start), "{format}");
    }
}

#[test]
fn rejects_format_conflicting_with_settings() {
    for (settings, field) in [
        (
            json!({ "format": "parquet", "objects": "event" }),
            Some("settings.format"),
        ),
        (
            json!({ "format": "parquet", "key": "{digest}.ndjson.gz" }),
            Some("settings.key"),
        ),
        (
            json!({ "format": "ndjson", "key": "{digest}.gz" }),
            Some("settings.key"),
        ),
        (
            json!({ "format": "ndjson.gz", "key": "{digest}.parquet" }),
            Some("settings.key"),
        ),
        (json!({ "format": "parquet", "key": "a.gz/{digest}.pq" }), None),
        (json!({ "key": "{digest}.json" }), None),
        (
            json!({ "key": "{tenant}/{digest}.parquet" }),
            Some("settings.key"),
        ),
        (json!({ "key": "{tenant}/{id}.json", "objects": "event" }), None),
    ] {
        let invalid = object_settings(&settings)
            .err()
            .map(|mut invalid| invalid.remove(0).field);

        assert_eq!(invalid.as_deref(), field, "{settings}");
    }
}

#[test]
fn plain_ndjson_has_no_unpaired_surrogates() {
    for (payload, is_embedded) in [
        (r#"{"a":"\ud83d\ude00 \u00e9 \\ud800"}"#, true),
        (r#"{"a":"\ud83d"}"#, false),
        (r#"{"a":"\uD83D\u0041"}"#, false),
        (r#"{"a":"\ud83d \ude00"}"#, false),
        (r#"{"\ude00":1}"#, false),
    ] {
        let (_, body) = encode_object("ndjson", &[sample_event("evt_1", payload.as_bytes())]);

        let line: Value = serde_json::from_slice(&body).unwrap();
        assert_eq!(line["payload"].as_str(), (!is_embedded).then_some(payload));
    }
}

#[test]
fn parquet_row_has_all_event_fields() {
    let batch = [
        event(b"{\n\"a\": 1.10}", "order-17", &[("b", "2"), ("a", "")]),
        event(b"\xff\x00", "", &[]),
        event(b"", "", &[("c", "3")]),
    ];

    let file = SerializedFileReader::new(encode_object("parquet", &batch).1).unwrap();

    let rows = file.get_row_iter(None).unwrap();
    let rows: Vec<String> = rows.map(|row| row.unwrap().to_string()).collect();
    let start =
        r#"{id: "evt_1", type: "order.paid", time: 2021-02-25 15:02:10.999999 +00:00, tenant: "acme", "#;
    let expected = [
        "\"order-17\", attributes: {\"a\" -> \"\", \"b\" -> \"2\"}, payload: \"{\n\"a\": 1.10}\", payload_bytes: null",
        "null, attributes: {}, payload: null, payload_bytes: [255, 0]",
        "null, attributes: {\"c\" -> \"3\"}, payload: \"\", payload_bytes: null",
    ];
    let expected =
        expected.map(|rest| format!("{start}content_type: \"application/json\", ordering_key: {rest}}}"));
    assert_eq!(rows, expected);
    let columns = file.metadata().row_group(0).columns();
    assert!(
        columns
            .iter()
            .all(|column| column.compression() == Compression::SNAPPY)
    );
}

#[test]
fn retry_writes_same_name_and_bytes() {
    let first = [
        event(b"{}", "a", &[("a", "1"), ("b", "2")]),
        event(b"\xff", "", &[]),
    ];
    let retry = first.clone().map(|event| OutgoingEvent {
        now: Timestamp(event.now.0 + 86_400_000_000),
        ..event
    });

    for format in FORMATS {
        assert_eq!(
            encode_object(format, &first),
            encode_object(format, &retry),
            "{format}"
        );
    }
}

#[test]
fn name_changes_with_content_or_format() {
    let later = OutgoingEvent {
        created: Timestamp(1),
        ..event(b"", "", &[])
    };
    let batches = [
        [event(b"ab", "", &[]), event(b"", "", &[])],
        [event(b"ab", "", &[]), later],
        [event(b"a", "", &[]), event(b"b", "", &[])],
        [event(b"", "k", &[]), event(b"", "", &[])],
        [event(b"", "", &[]), event(b"", "k", &[])],
        [
            event(b"", "", &[("a", ""), ("b", "")]),
            event(b"", "", &[("c", "")]),
        ],
        [
            event(b"", "", &[("a", "")]),
            event(b"", "", &[("b", ""), ("c", "")]),
        ],
    ];

    let mut names = std::collections::BTreeSet::new();
    for format in FORMATS {
        names.extend(batches.iter().map(|batch| encode_object(format, batch).0));
    }

    assert_eq!(names.len(), FORMATS.len() * batches.len());
}

#[test]
fn out_of_range_time_is_unsendable() {
    let details = EventDetails {
        time: Some(Timestamp(u64::MAX)),
        ..EventDetails::default()
    };
    let batch = [
        sample_event("evt_1", b"{}"),
        OutgoingEvent {
            details: &details,
            ..sample_event("evt_2", b"{}")
        },
    ];

    for format in FORMATS {
        let objects = object_settings(&json!({ "format": format })).unwrap();

        assert_eq!(
            objects.build_object(&batch).err(),
            Some(SendFault::Unsendable),
            "{format}"
        );
    }
}

#[test]
fn any_payload_round_trips_through_parquet() {
    let samples = ["{\"a\": \"ä 語\"}\r\n".as_bytes(), b"\xff\x00PAR1"];

    Fuzzer::new(samples)
        .with_cases(200)
        .with_memory_limit(4 * 1024 * 1024, 32)
        .run(|payload| {
            let mut event = sample_event("evt_1", b"");
            event.body = Bytes::copy_from_slice(payload);
            let file = SerializedFileReader::new(encode_object("parquet", &[event]).1).unwrap();
            let row = file.get_row_iter(None).unwrap().next().unwrap().unwrap();
            match std::str::from_utf8(payload) {
                Ok(text) => assert_eq!(row.get_string(7).unwrap(), text),
                Err(_) => assert_eq!(row.get_bytes(8).unwrap().data(), payload),
            }
        });
}

#[test]
fn file_format_and_tenant_key_need_format_3() {
    let google = crate::samples::google_key_file();
    let azure = json!({ "connection_string": "AccountName=acme;AccountKey=a2V5" });
    let amazon = json!({ "access_key_id": "AKIA", "secret_access_key": "secret" });
    for (kind, bucket_setting, credential) in [
        ("s3", "bucket", amazon),
        ("gcs", "bucket", google),
        ("azure_blob", "container", azure),
    ] {
        for (name, value, field) in [
            ("format", "parquet", Some("settings.format")),
            ("key", "{tenant}/{digest}", Some("settings.key")),
            ("key", "{type}/{digest}", None),
        ] {
            let spec = DestinationSpec {
                kind: kind.to_owned(),
                settings: json!({ bucket_setting: "events", name: value })
                    .to_string()
                    .into(),
                credential: credential.to_string().into(),
                ..DestinationSpec::default()
            };

            assert_eq!(
                registry::field_requiring_format_3(&spec),
                field,
                "{kind}: {value}"
            );
        }
    }
}
