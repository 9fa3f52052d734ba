//! Tests the format of messages and the parsing of credentials.

use super::*;
use crate::registry;
use crate::samples::{dispatch, golden};

fn opened(credential: &str) -> Result<Arc<dyn Link>, Vec<Invalid>> {
    let spec = pushrail_model::destination::DestinationSpec {
        kind: "nats".to_owned(),
        settings: br#"{"url":"tls://nats.example.com","subject":"shop.{type}"}"#
            .to_vec()
            .into(),
        credential: credential.to_owned().into(),
        ..pushrail_model::destination::DestinationSpec::default()
    };
    registry::open(&spec, &Net::new(crate::net::NetConfig::default()).unwrap())
}

#[test]
fn an_event_is_the_message_of_the_golden_file() {
    let shown = opened("{}")
        .unwrap()
        .show(&[dispatch("evt_1", b"{\"a\": 1}")])
        .unwrap();

    let headers = shown
        .headers
        .iter()
        .map(|(name, value)| format!("{name}: {value}\n"));
    let body = String::from_utf8_lossy(&shown.body);
    golden(
        "nats",
        &format!(
            "{} {}\n{}\n{body}\n",
            shown.method,
            shown.url,
            headers.collect::<String>()
        ),
    );
}

#[test]
fn a_creds_file_is_accepted_and_an_invalid_one_is_never_quoted() {
    let seed = nkeys::KeyPair::new_user().seed().unwrap();
    let file = format!(
        "-----BEGIN NATS USER JWT-----\neyJ0eXAi.e30.sig\n------END NATS USER JWT------\n\n\
         ************************* IMPORTANT *************************\n\n\
         -----BEGIN USER NKEY SEED-----\n{seed}\n------END USER NKEY SEED------\n"
    );
    let credential = |name: &str, text: &str| serde_json::json!({ name: text }).to_string();

    assert!(opened(&credential("creds", &file)).is_ok());
    assert!(opened(&credential("creds", &file.replace('\n', "\r\n"))).is_ok());
    assert!(opened(&credential("seed", &seed)).is_ok());
    for (name, wrong) in [("creds", "hunter2"), ("seed", "SUhunter2")] {
        let invalid = opened(&credential(name, wrong)).err().unwrap();
        assert_eq!(invalid[0].field, format!("credential.{name}"));
        assert!(!invalid[0].why.contains("hunter2"), "{invalid:?}");
    }
}
