//! Tests that a setting or credential value that becomes part of a request's URL cannot change the rest of that URL.

use pushrail_adapters::registry;
use pushrail_adapters::settings::value_type::ValueType;
use pushrail_adapters::spec::AdapterSpec;
use serde_json::{Value, json};
use url::Url;

use crate::kinds::{json_for_fields, uses_http};
use crate::support::{destination, sample_event, test_network};

/// Returns the URL that a destination with these settings and this credential would request, or `None` if they are
/// invalid. Nothing is sent.
fn request_url(spec: &AdapterSpec, settings: &Value, credential: &Value) -> Option<Url> {
    let destination = destination(spec.kind, &settings.to_string(), &credential.to_string());
    let link = registry::open_destination_client(&destination, &test_network()).ok()?;
    Some(link.preview_request(&[sample_event(b"{}")])?.url.parse().unwrap())
}

fn example_config(spec: &AdapterSpec) -> [Value; 2] {
    [spec.settings, spec.credential].map(|fields| serde_json::from_str(&json_for_fields(fields, "")).unwrap())
}

/// Returns the parts of a URL that a setting or credential must not be able to change: the domain, the number of path
/// segments and the names of the query parameters.
fn url_structure(url: &Url) -> String {
    let domain: Vec<_> = url.host_str().unwrap().rsplit('.').take(2).collect();
    let names: Vec<_> = url.query_pairs().map(|(name, _)| name).collect();
    format!("{domain:?} {} {names:?}", url.path().matches('/').count())
}

#[test]
fn settings_cannot_alter_url_structure() {
    let mut changed = Vec::new();
    for adapter in registry::all_adapters()
        .iter()
        .filter(|adapter| uses_http(**adapter))
    {
        let spec = adapter.spec();
        let mut config = example_config(spec);
        // Remove these settings, so that the URL is built from the region and from the key file's project instead.
        for name in ["endpoint", "project"] {
            config[0].as_object_mut().unwrap().remove(name);
        }
        let expected = url_structure(&request_url(spec, &config[0], &config[1]).unwrap());
        for (section, fields) in [spec.settings, spec.credential].into_iter().enumerate() {
            for field in fields
                .iter()
                .filter(|field| matches!(field.form, ValueType::Text(_)))
            {
                for text in [
                    "../x",
                    "..",
                    "%2e%2e",
                    "x/y",
                    "x\\y",
                    "x?y",
                    "x.invalid/",
                    "x.invalid?",
                ] {
                    let mut config = config.clone();
                    config[section][field.name] = text.into();
                    let url = request_url(spec, &config[0], &config[1])
                        .filter(|url| url_structure(url) != expected);
                    changed.extend(url.map(|url| format!("{}.{}: {url}", spec.kind, field.name)));
                }
            }
        }
    }

    assert!(changed.is_empty(), "{changed:#?}");
}

#[test]
fn rejects_endpoint_with_query() {
    for spec in registry::all_adapters().iter().map(|adapter| adapter.spec()) {
        let [mut settings, credential] = example_config(spec);
        if let Some(endpoint) = settings.get_mut("endpoint") {
            *endpoint = "https://example.com/?a=".into();

            assert_eq!(request_url(spec, &settings, &credential), None, "{}", spec.kind);
        }
    }
}

#[cfg(all(feature = "storage", feature = "warehouses"))]
#[test]
fn accepts_odd_names_but_validates_url_parts() {
    let spec = |kind| registry::find_adapter(kind).unwrap().spec();
    let [mut settings, credential] = example_config(spec("bigquery"));
    settings["project"] = "example.com:shop".into();
    let url = request_url(spec("bigquery"), &settings, &credential).unwrap();
    assert!(url.path().contains("/projects/example.com:shop/"));

    for parts in [
        "AccountName=x.invalid/",
        "AccountName=a;EndpointSuffix=x.invalid/y",
        "AccountName=a;DefaultEndpointsProtocol=https://x.invalid/",
        "BlobEndpoint=https://x.invalid/?sig=secret",
    ] {
        let credential = json!({ "connection_string": format!("{parts};AccountKey=c2VjcmV0") });
        assert_eq!(
            request_url(spec("azure_blob"), &json!({ "container": "events" }), &credential),
            None,
            "{parts}"
        );
    }
}
