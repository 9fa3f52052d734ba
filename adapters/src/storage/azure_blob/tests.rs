//! Tests the parsing of connection strings, and the requests that upload blobs.

use super::*;
use crate::samples::{assert_golden_requests, sample_event};
use crate::settings::values;

const KEY: &str =
    "DefaultEndpointsProtocol=https;AccountName=acme;AccountKey=c2VjcmV0;EndpointSuffix=core.windows.net";

#[test]
fn blob_upload_matches_golden_file() {
    let settings = serde_json::json!({ "container": "events", "objects": "event" });
    let settings = values::validate_fields("settings", SPEC.settings, settings.as_object().unwrap()).unwrap();
    let kind = BlobContainerClient {
        container: endpoint::parse_http_url("https://acme.blob.core.windows.net/events/").unwrap(),
        objects: ObjectSettings::from_settings(&settings).unwrap(),
        access: BlobAuth::ConnectionString(Box::new(StorageAccount::parse(KEY).unwrap())),
    };
    let dispatch = sample_event("evt_1", b"{\"a\": 1}");

    let request = kind.build_request(std::slice::from_ref(&dispatch)).unwrap();
    let signed = StorageAccount::parse(KEY)
        .unwrap()
        .sign_request(request, dispatch.now)
        .unwrap();

    assert_golden_requests("azure_blob", &[signed]);
}

#[test]
fn accepts_azure_portal_connection_strings() {
    let sas = "BlobEndpoint=https://acme.blob.core.windows.net/;SharedAccessSignature=sv=2022-11-02&sig=a%3D";
    for (good, endpoint) in [
        (KEY, "https://acme.blob.core.windows.net/"),
        (sas, "https://acme.blob.core.windows.net/"),
        (
            "AccountName=acme;AccountKey=c2VjcmV0;BlobEndpoint=http://127.0.0.1:10000/acme;",
            "http://127.0.0.1:10000/acme",
        ),
    ] {
        let account = StorageAccount::parse(good).unwrap_or_else(|reason| panic!("{good}: {reason}"));
        assert_eq!(account.endpoint.as_str(), endpoint);
    }
    for invalid in [
        "",
        "hunter2",
        "AccountName=acme",
        "AccountName=acme;AccountKey=hunter2!",
    ] {
        let reason = StorageAccount::parse(invalid).err().unwrap();
        assert!(!reason.contains("hunter2"), "{reason}");
    }
}

fn test_config(connection_string: &str) -> ValidatedConfig {
    let settings = serde_json::json!({ "container": "events", "objects": "event", "key": "{id}" });
    let credential = serde_json::json!({ "connection_string": connection_string });
    ValidatedConfig {
        settings: values::validate_fields("settings", SPEC.settings, settings.as_object().unwrap()).unwrap(),
        credential: values::validate_fields("credential", SPEC.credential, credential.as_object().unwrap())
            .unwrap(),
        ..ValidatedConfig::default()
    }
}

#[test]
fn sas_url_must_match_container_or_account() {
    let net = OutboundNetwork::new(crate::net::NetConfig::default()).unwrap();
    let open = |path: &str| {
        AzureBlob.open(
            &test_config(&format!("https://acme.example{path}?sig=hunter2")),
            &net,
        )
    };

    for path in ["/events", "/events/", "/", ""] {
        let request = open(path)
            .unwrap()
            .preview_request(&[sample_event("evt_1", b"")])
            .unwrap();
        assert_eq!(request.url, "https://acme.example/events/evt_1");
    }
    for path in ["/orders", "/events/a.txt"] {
        let reason = open(path).err().unwrap().remove(0).reason;
        assert!(
            reason.contains("settings.container") && !reason.contains("hunter2"),
            "{reason}"
        );
    }
}

#[test]
fn sas_url_needs_format_3_and_is_masked() {
    let url = test_config("https://acme.example/events?sp=c&sig=hunter2");

    assert_eq!(
        AzureBlob.field_requiring_format_3(&url),
        Some("credential.connection_string")
    );
    assert_eq!(AzureBlob.field_requiring_format_3(&test_config(KEY)), None);
    assert!(
        AzureBlob
            .secret_parts(&url.credential)
            .contains(&"hunter2".to_owned())
    );
}

#[test]
fn rejects_partial_sas_url_with_hint() {
    for half in ["sp=c&sig=hunter2", "https://acme.example/events"] {
        let reason = StorageAccount::parse(half).err().unwrap();

        assert!(reason.contains("SAS") && !reason.contains("hunter2"), "{reason}");
    }
}
