//! Tests the names, headers and content of uploaded objects.

use serde_json::json;

use super::*;
use crate::samples::{assert_golden_requests, sample_event};
use crate::settings::values;

fn test_client(objects: &str) -> S3Client {
    client_with_settings(json!({ "objects": objects })).unwrap()
}

fn client_with_settings(mut settings: serde_json::Value) -> Result<S3Client, Vec<InvalidField>> {
    settings["bucket"] = "acme-events".into();
    settings["region"] = "eu-central-1".into();
    let credential = json!({ "access_key_id": "AKIA", "secret_access_key": "wJalrXUtnFEMI" });
    let config = ValidatedConfig {
        settings: values::validate_fields("settings", SPEC.settings, settings.as_object().unwrap()).unwrap(),
        credential: values::validate_fields("credential", SPEC.credential, credential.as_object().unwrap())
            .unwrap(),
        ..ValidatedConfig::default()
    };
    S3Client::from_config(
        &config,
        &OutboundNetwork::new(crate::net::NetConfig::default()).unwrap(),
    )
}

#[test]
fn upload_requests_match_golden_file() {
    let batch = [
        sample_event("evt_1", b"{\n  \"number\": 12345678901234567890.10\r\n}"),
        sample_event("evt_2", b"no json"),
        sample_event("evt_3", b"\xff\x00"),
        sample_event("evt_4", b""),
    ];

    let many = test_client("batch").build_request(&batch).unwrap();
    let single = test_client("event").build_request(&batch[..1]).unwrap();

    assert_golden_requests("s3", &[many, single]);
}

#[test]
fn upload_sets_storage_class_and_encryption() {
    let settings =
        json!({ "storage_class": "STANDARD_IA", "encryption": "aws:kms:dsse", "kms_key_id": "alias/a" });

    let request = client_with_settings(settings)
        .unwrap()
        .build_request(&[sample_event("evt_1", b"")]);

    let headers = request.unwrap().headers;
    assert_eq!(headers["x-amz-storage-class"], "STANDARD_IA");
    assert_eq!(headers["x-amz-server-side-encryption"], "aws:kms:dsse");
    assert_eq!(headers["x-amz-server-side-encryption-aws-kms-key-id"], "alias/a");
}

#[test]
fn kms_key_requires_kms_encryption() {
    let invalid = client_with_settings(json!({ "encryption": "AES256", "kms_key_id": "alias/a" })).err();

    assert_eq!(invalid.unwrap()[0].field, "settings.kms_key_id");
}

#[test]
fn batch_name_depends_on_events_and_content() {
    let name = |ids: &[&str], body| {
        let batch: Vec<_> = ids.iter().map(|id| sample_event(id, body)).collect();
        test_client("batch").build_request(&batch).unwrap().url
    };

    assert_eq!(name(&["evt_1", "evt_2"], b"{}"), name(&["evt_1", "evt_2"], b"{}"));
    assert_ne!(name(&["evt_1", "evt_2"], b"{}"), name(&["evt_1"], b"{}"));
    assert_ne!(name(&["evt_1"], b"{}"), name(&["evt_2"], b"{}"));
    assert_ne!(name(&["evt_1"], b"{}"), name(&["evt_1"], b"[]"));
}

#[test]
fn only_alibaba_defaults_to_virtual_hosting() {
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
        let bucket = client_with_settings(json!({ "endpoint": format!("https://{endpoint}") })).unwrap();

        assert_eq!(bucket.bucket_url().as_str(), format!("https://{url}"));
    }
}
