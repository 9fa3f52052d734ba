//! Tests the names, headers and content of uploaded objects.

use serde_json::json;

use super::*;
use crate::samples::{dispatch, golden_requests};
use crate::settings::values;

fn configured(objects: &str) -> Configured {
    configured_with(json!({ "objects": objects })).unwrap()
}

fn configured_with(mut settings: serde_json::Value) -> Result<Configured, Vec<Invalid>> {
    settings["bucket"] = "acme-events".into();
    settings["region"] = "eu-central-1".into();
    let credential = json!({ "access_key_id": "AKIA", "secret_access_key": "wJalrXUtnFEMI" });
    let given = Given {
        settings: values::read("settings", SPEC.settings, settings.as_object().unwrap()).unwrap(),
        credential: values::read("credential", SPEC.credential, credential.as_object().unwrap()).unwrap(),
        ..Given::default()
    };
    Configured::of(&given, &Net::new(crate::net::NetConfig::default()).unwrap())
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
fn each_upload_requests_the_class_and_the_encryption() {
    let settings =
        json!({ "storage_class": "STANDARD_IA", "encryption": "aws:kms:dsse", "kms_key_id": "alias/a" });

    let request = configured_with(settings)
        .unwrap()
        .request(&[dispatch("evt_1", b"")]);

    let headers = request.unwrap().headers;
    assert_eq!(headers["x-amz-storage-class"], "STANDARD_IA");
    assert_eq!(headers["x-amz-server-side-encryption"], "aws:kms:dsse");
    assert_eq!(headers["x-amz-server-side-encryption-aws-kms-key-id"], "alias/a");
}

#[test]
fn a_kms_key_is_rejected_with_encryption_that_has_no_key() {
    let invalid = configured_with(json!({ "encryption": "AES256", "kms_key_id": "alias/a" })).err();

    assert_eq!(invalid.unwrap()[0].field, "settings.kms_key_id");
}

#[test]
fn a_batchs_name_depends_on_its_events_and_their_content() {
    let name = |ids: &[&str], body| {
        let batch: Vec<_> = ids.iter().map(|id| dispatch(id, body)).collect();
        configured("batch").request(&batch).unwrap().url
    };

    assert_eq!(name(&["evt_1", "evt_2"], b"{}"), name(&["evt_1", "evt_2"], b"{}"));
    assert_ne!(name(&["evt_1", "evt_2"], b"{}"), name(&["evt_1"], b"{}"));
    assert_ne!(name(&["evt_1"], b"{}"), name(&["evt_2"], b"{}"));
    assert_ne!(name(&["evt_1"], b"{}"), name(&["evt_1"], b"[]"));
}

#[test]
fn only_alibabas_endpoints_start_with_the_bucket_in_the_host_name() {
    for (endpoint, url) in [
        (
            "oss-cn-hangzhou.aliyuncs.com",
            "acme-events.oss-cn-hangzhou.aliyuncs.com/",
        ),
        (
            "s3.oss-eu-west-1.aliyuncs.com",
            "acme-events.s3.oss-eu-west-1.aliyuncs.com/",
        ),
        ("minio.alb.aliyuncs.com", "minio.alb.aliyuncs.com/acme-events/"),
        ("oss-1.example.com", "oss-1.example.com/acme-events/"),
    ] {
        let bucket = configured_with(json!({ "endpoint": format!("https://{endpoint}") })).unwrap();

        assert_eq!(bucket.bucket_url().as_str(), format!("https://{url}"));
    }
}
