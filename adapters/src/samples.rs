//! Sample events, credentials and golden file helpers for the adapters' unit tests.

use std::io::Read as _;
use std::sync::Arc;

use bytes::Bytes;
use flate2::read::GzDecoder;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::ids::{AttemptNumber, DeliveryId};
use pushrail_model::time::Timestamp;

use crate::adapter::{DestinationClient, OutgoingEvent};
use crate::auth::google;
use crate::net::{HttpRequest, NetConfig, OutboundNetwork};
use crate::registry;
use crate::settings::InvalidField;
use crate::settings::values::{self, ValidatedConfig};

pub(crate) fn sample_event(event_id: &str, body: &'static [u8]) -> OutgoingEvent<'static> {
    let event = "evt_00gg0000000004k7000000g".parse().unwrap();
    OutgoingEvent {
        event_id: event_id.to_owned(),
        delivery: DeliveryId {
            event,
            destination_index: 0,
        },
        number: AttemptNumber(1),
        tenant: "acme",
        event_type: "order.paid",
        content_type: "application/json",
        body: Bytes::from_static(body),
        details: Box::leak(Box::default()),
        created: Timestamp(1_614_265_330_999_999),
        now: Timestamp(1_614_265_331_000_000),
        is_transformed: false,
        overrides: None,
    }
}

/// Compares requests with a destination type's golden file. With `UPDATE` set, it writes the file first.
pub(crate) fn assert_golden_requests(kind: &str, requests: &[HttpRequest]) {
    let mut actual = String::new();
    for HttpRequest {
        method,
        url,
        headers,
        body,
    } in requests
    {
        actual.push_str(&format!("{method} {url}\n"));
        for (name, value) in headers {
            let value = value.to_str().unwrap();
            actual.push_str(&format!(
                "{name}: {}\n",
                value.replace(env!("CARGO_PKG_VERSION"), "<version>")
            ));
        }
        let mut text = String::new();
        if GzDecoder::new(&body[..]).read_to_string(&mut text).is_err() {
            text = String::from_utf8_lossy(body).into_owned();
        }
        let text = text.replace(concat!('"', env!("CARGO_PKG_VERSION"), '"'), "\"<version>\"");
        actual.push_str(&format!("\n{text}\n=====\n"));
    }
    assert_golden(kind, &actual);
}

/// Compares a string with a destination type's golden file. With `UPDATE` set, it writes the file first.
pub(crate) fn assert_golden(kind: &str, actual: &str) {
    let folder = std::path::Path::new(env!("CARGO_MANIFEST_DIR"))
        .join("golden")
        .join(kind);
    let file = folder.join("requests.txt");
    if std::env::var_os("UPDATE").is_some() {
        std::fs::create_dir_all(&folder).unwrap();
        std::fs::write(&file, actual).unwrap();
    }
    let expected = std::fs::read_to_string(&file).unwrap_or_default();
    assert_eq!(
        expected, actual,
        "the requests differ from the golden file; review the difference, then run with UPDATE=1 to accept it"
    );
}

/// Returns the parsed credential of a sample Google service account.
#[cfg(feature = "google")]
pub(crate) fn google_key_config() -> ValidatedConfig {
    ValidatedConfig {
        credential: values::validate_fields(
            "credential",
            google::KEY_FILE,
            google_key_file().as_object().unwrap(),
        )
        .unwrap(),
        ..ValidatedConfig::default()
    }
}

#[cfg(feature = "google")]
pub(crate) fn google_key_file() -> serde_json::Value {
    let file = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/keys/rsa.pem");
    serde_json::json!({
        "type": "service_account",
        "project_id": "acme-prod",
        "client_email": "pushrail@acme-prod.iam.gserviceaccount.com",
        "private_key": std::fs::read_to_string(file).unwrap(),
    })
}

/// Opens a Google Cloud destination with these settings and the sample service account.
#[cfg(feature = "google")]
pub(crate) fn open_google_client(
    kind: &str,
    settings: &str,
) -> Result<Arc<dyn DestinationClient>, Vec<InvalidField>> {
    let spec = DestinationSpec {
        kind: kind.to_owned(),
        settings: settings.to_owned().into(),
        credential: google_key_file().to_string().into(),
        ..DestinationSpec::default()
    };
    registry::open_destination_client(&spec, &OutboundNetwork::new(NetConfig::default()).unwrap())
}
