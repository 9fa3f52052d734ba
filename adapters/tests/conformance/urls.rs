//! Tests that a setting or credential value that becomes part of a request's URL cannot change the rest of that URL.

use pushrail_adapters::registry;
use pushrail_adapters::settings::form::Form;
use pushrail_adapters::spec::Spec;
use serde_json::{Value, json};
use url::Url;

use crate::kinds::{object, speaks_http};
use crate::support::{destination, dispatch, net};

/// Returns the URL that a destination with these settings and this credential would request, or `None` if they are
/// invalid. Nothing is sent.
fn url_of(spec: &Spec, settings: &Value, credential: &Value) -> Option<Url> {
    let destination = destination(spec.kind, &settings.to_string(), &credential.to_string());
    let link = registry::open(&destination, &net()).ok()?;
    Some(link.show(&[dispatch(b"{}")])?.url.parse().unwrap())
}

fn examples(spec: &Spec) -> [Value; 2] {
    [spec.settings, spec.credential].map(|fields| serde_json::from_str(&object(fields, "")).unwrap())
}

/// Returns the parts of a URL that a setting or credential must not be able to change: the domain, the number of path
/// segments and the names of the query parameters.
fn shape(url: &Url) -> String {
    let domain: Vec<_> = url.host_str().unwrap().rsplit('.').take(2).collect();
    let names: Vec<_> = url.query_pairs().map(|(name, _)| name).collect();
    format!("{domain:?} {} {names:?}", url.path().matches('/').count())
}

#[test]
fn no_text_changes_the_shape_of_a_url() {
    let mut changed = Vec::new();
    for adapter in registry::all().iter().filter(|adapter| speaks_http(**adapter)) {
        let spec = adapter.spec();
        let mut given = examples(spec);
        // Remove these settings, so that the URL is built from the region and from the key file's project instead.
        for name in ["endpoint", "project"] {
            given[0].as_object_mut().unwrap().remove(name);
        }
        let usual = shape(&url_of(spec, &given[0], &given[1]).unwrap());
        for (section, fields) in [spec.settings, spec.credential].into_iter().enumerate() {
            for field in fields.iter().filter(|field| matches!(field.form, Form::Text(_))) {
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
                    let mut given = given.clone();
                    given[section][field.name] = text.into();
                    let url = url_of(spec, &given[0], &given[1]).filter(|url| shape(url) != usual);
                    changed.extend(url.map(|url| format!("{}.{}: {url}", spec.kind, field.name)));
                }
            }
        }
    }

    assert!(changed.is_empty(), "{changed:#?}");
}

#[test]
fn an_endpoint_with_a_query_is_rejected() {
    for spec in registry::all().iter().map(|adapter| adapter.spec()) {
        let [mut settings, credential] = examples(spec);
        if let Some(endpoint) = settings.get_mut("endpoint") {
            *endpoint = "https://example.com/?a=".into();

            assert_eq!(url_of(spec, &settings, &credential), None, "{}", spec.kind);
        }
    }
}

#[cfg(all(feature = "storage", feature = "warehouses"))]
#[test]
fn unusual_names_are_accepted_and_parts_of_a_connection_string_are_validated() {
    let spec = |kind| registry::adapter(kind).unwrap().spec();
    let [mut settings, credential] = examples(spec("bigquery"));
    settings["project"] = "example.com:shop".into();
    let url = url_of(spec("bigquery"), &settings, &credential).unwrap();
    assert!(url.path().contains("/projects/example.com:shop/"));

    for parts in [
        "AccountName=x.invalid/",
        "AccountName=a;EndpointSuffix=x.invalid/y",
        "AccountName=a;DefaultEndpointsProtocol=https://x.invalid/",
        "BlobEndpoint=https://x.invalid/?sig=secret",
    ] {
        let credential = json!({ "connection_string": format!("{parts};AccountKey=c2VjcmV0") });
        assert_eq!(
            url_of(spec("azure_blob"), &json!({ "container": "events" }), &credential),
            None,
            "{parts}"
        );
    }
}
