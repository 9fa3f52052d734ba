//! Connection strings, and the blobs of a container.

use super::*;
use crate::samples::{dispatch, golden_requests};
use crate::settings::values;

const KEY: &str =
    "DefaultEndpointsProtocol=https;AccountName=acme;AccountKey=c2VjcmV0;EndpointSuffix=core.windows.net";

#[test]
fn an_event_as_a_blob_is_the_request_of_the_golden_file() {
    let settings = serde_json::json!({ "container": "events", "objects": "event" });
    let settings = values::read("settings", SPEC.settings, settings.as_object().unwrap()).unwrap();
    let kind = Configured {
        container: endpoint::parse("https://acme.blob.core.windows.net/events/").unwrap(),
        objects: Objects::of(&settings).unwrap(),
        account: Account::parse(KEY).unwrap(),
    };
    let dispatch = dispatch("evt_1", b"{\"a\": 1}");

    let request = kind.request(std::slice::from_ref(&dispatch)).unwrap();
    let proved = kind.account.prove(request, dispatch.now).unwrap();

    golden_requests("azure_blob", &[proved]);
}

#[test]
fn connection_strings_are_taken_as_the_portal_shows_them() {
    let sas = "BlobEndpoint=https://acme.blob.core.windows.net/;SharedAccessSignature=sv=2022-11-02&sig=a%3D";
    for (good, endpoint) in [
        (KEY, "https://acme.blob.core.windows.net/"),
        (sas, "https://acme.blob.core.windows.net/"),
        (
            "AccountName=acme;AccountKey=c2VjcmV0;BlobEndpoint=http://127.0.0.1:10000/acme;",
            "http://127.0.0.1:10000/acme",
        ),
    ] {
        let account = Account::parse(good).unwrap_or_else(|why| panic!("{good}: {why}"));
        assert_eq!(account.endpoint.as_str(), endpoint);
    }
    for wrong in [
        "",
        "hunter2",
        "AccountName=acme",
        "AccountName=acme;AccountKey=hunter2!",
    ] {
        let why = Account::parse(wrong).err().unwrap();
        assert!(!why.contains("hunter2"), "{why}");
    }
}
