//! The objects of Svix's API, with the fields that the import uses.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::json;
use serde::{Deserialize, Deserializer};
use serde_json::Value;

/// The maximum number of JSON values in all schema versions of one event type.
const SCHEMA_VALUES_MAX: usize = 1_000_000;

/// One page of a list.
#[derive(Deserialize)]
pub(super) struct Page<T> {
    pub(super) data: Vec<T>,
    pub(super) done: bool,
    pub(super) iterator: Option<String>,
}

/// An event type.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct EventType {
    pub(super) name: String,
    #[serde(default)]
    pub(super) description: String,
    #[serde(default)]
    pub(super) deprecated: bool,
    /// The JSON Schemas, keyed by their version numbers.
    #[serde(default, deserialize_with = "deserialize_schemas")]
    pub(super) schemas: Value,
    pub(super) feature_flag: Option<String>,
    pub(super) feature_flags: Option<Vec<String>>,
}

/// An application, which represents one customer.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Application {
    pub(super) id: String,
    pub(super) uid: Option<String>,
    pub(super) name: String,
    #[serde(default)]
    pub(super) metadata: BTreeMap<String, String>,
    pub(super) throttle_rate: Option<u32>,
    /// The name of `throttle_rate` in older versions of Svix.
    pub(super) rate_limit: Option<u32>,
}

/// An endpoint of an application.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
pub(super) struct Endpoint {
    pub(super) id: String,
    pub(super) uid: Option<String>,
    pub(super) url: String,
    #[serde(default)]
    pub(super) description: String,
    #[serde(default)]
    pub(super) disabled: bool,
    #[serde(default)]
    pub(super) metadata: BTreeMap<String, String>,
    pub(super) channels: Option<BTreeSet<String>>,
    pub(super) event_types: Option<BTreeSet<String>>,
    /// The name of `event_types` in older versions of Svix.
    pub(super) filter_types: Option<BTreeSet<String>>,
    pub(super) throttle_rate: Option<u32>,
    /// The name of `throttle_rate` in older versions of Svix.
    pub(super) rate_limit: Option<u32>,
}

/// An endpoint's signing secret. For an asymmetric key, Svix returns only the public key.
#[derive(Deserialize)]
pub(super) struct EndpointSecret {
    pub(super) key: String,
}

/// An endpoint's custom headers.
#[derive(Default, Deserialize)]
pub(super) struct EndpointHeaders {
    pub(super) headers: BTreeMap<String, String>,
    /// The names of the headers whose values Svix withholds.
    pub(super) sensitive: BTreeSet<String>,
}

/// An endpoint's transformation. Only the hosted service has transformations.
#[derive(Default, Deserialize)]
pub(super) struct Transformation {
    #[serde(default)]
    pub(super) enabled: bool,
    pub(super) code: Option<String>,
    pub(super) variables: Option<BTreeMap<String, String>>,
}

/// The parts of an endpoint that Svix returns in separate responses.
#[derive(Default)]
pub(super) struct EndpointDetails {
    pub(super) secret: String,
    pub(super) headers: EndpointHeaders,
    pub(super) transformation: Transformation,
    pub(super) uses_oauth: bool,
    pub(super) uses_mtls: bool,
}

fn deserialize_schemas<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
    json::deserialize_up_to(deserializer, SCHEMA_VALUES_MAX)
}
