//! The objects of a bucket: names, headers and content.

use super::*;
use crate::samples::{dispatch, golden_requests};
use crate::settings::values;

fn configured(objects: &str) -> Configured {
    configured_as(&serde_json::json!({ "bucket": "acme-events", "objects": objects }))
}

fn configured_as(settings: &serde_json::Value) -> Configured {
    let credential = serde_json::json!({ "access_key_id": "AKIA", "secret_access_key": "wJalrXUtnFEMI" });
    let given = Given {
        settings: values::read("settings", SPEC.settings, settings.as_object().unwrap()).unwrap(),
        credential: values::read("credential", SPEC.credential, credential.as_object().unwrap()).unwrap(),
        ..Given::default()
    };
    let net = Net::new(crate::net::NetConfig::default()).unwrap();
    Configured {
        base: base("acme-events", "eu-central-1", None).unwrap(),
        objects: Objects::of(&given.settings).unwrap(),
        class: given.settings.text("storage_class").to_owned(),
        encryption: given.settings.text("encryption").to_owned(),
        identity: Identity::of(&given, "eu-central-1", None, &net).unwrap(),
    }
}

#[test]
fn a_batch_and_an_event_are_the_requests_of_the_golden_file() {
    let batch = [
        dispatch("evt_1", b"{\n  \"number\": 12345678901234567890.10\r\n}"),
        dispatch("evt_2", b"no json"),
        dispatch("evt_3", b"\xff\x00"),
        dispatch("evt_4", b""),
    ];

    let many = configured("batch").request(&batch).unwrap();
    let one = configured("event").request(&batch[..1]).unwrap();

    golden_requests("s3", &[many, one]);
}

#[test]
fn a_class_and_an_encryption_are_asked_for_with_each_object() {
    let settings = serde_json::json!({
        "bucket": "acme-events", "storage_class": "STANDARD_IA", "encryption": "aws:kms",
    });

    let headers = configured_as(&settings)
        .request(&[dispatch("evt_1", b"")])
        .unwrap()
        .headers;

    assert_eq!(headers["x-amz-storage-class"], "STANDARD_IA");
    assert_eq!(headers["x-amz-server-side-encryption"], "aws:kms");
}

#[test]
fn the_name_of_a_batch_is_another_one_where_its_events_are_others() {
    let names = |ids: &[&str]| {
        let batch: Vec<_> = ids.iter().map(|id| dispatch(id, b"{}")).collect();
        configured("batch").request(&batch).unwrap().url
    };

    assert_eq!(names(&["evt_1", "evt_2"]), names(&["evt_1", "evt_2"]));
    assert_ne!(names(&["evt_1", "evt_2"]), names(&["evt_1", "evt_2", "evt_3"]));
    assert_ne!(names(&["evt_1"]), names(&["evt_2"]));
}
