//! Tests the conversion of Svix's objects.

use super::*;
use crate::import::svix::objects::{EndpointHeaders, Transformation};

const SECRET: &str = "whsec_AAECAwQFBgcICQoLDA0ODxAREhMUFRYX";

fn default_details() -> EndpointDetails {
    EndpointDetails {
        secret: SECRET.to_owned(),
        ..EndpointDetails::default()
    }
}

/// Plans an endpoint that has these fields in addition to an ID and a URL.
fn plan_with_fields(fields: &Value, details: &EndpointDetails) -> EndpointPlan {
    let application = json!({ "id": "app_1", "uid": "acme", "name": "Acme" });
    let mut endpoint = json!({ "id": "ep_1", "url": "https://example.com/hook" });
    endpoint
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    EndpointPlanner::new("svix-").unwrap().plan_endpoint(
        &serde_json::from_value(application).unwrap(),
        &serde_json::from_value(endpoint).unwrap(),
        details,
    )
}

#[tokio::test]
async fn url_login_becomes_secret_header() {
    let plan = plan_with_fields(
        &json!({ "url": "https://ann:p%40ss@example.com/hook?a=1#top" }),
        &default_details(),
    );

    let settings = pushrail_model::json::parse(&plan.destination.settings).unwrap();
    let credential = pushrail_model::json::parse(&plan.destination.credential).unwrap();
    assert_eq!(settings["url"], "https://example.com/hook?a=1");
    assert_eq!(
        credential,
        json!({ "secret": SECRET, "headers": { "authorization": "Basic YW5uOnBAc3M=" } })
    );
    assert!(!plan.routes[0].disabled, "{:?}", plan.blockers);
}

#[tokio::test]
async fn unsupported_request_feature_disables_route() {
    let reserved = EndpointHeaders {
        headers: BTreeMap::from([("Host".to_owned(), "example.org".to_owned())]),
        ..EndpointHeaders::default()
    };
    let with_variables = Transformation {
        enabled: true,
        code: Some("function handler(webhook) { return webhook; }".to_owned()),
        variables: Some(BTreeMap::from([("a".to_owned(), "b".to_owned())])),
    };
    for (fields, details, expected) in [
        (
            json!({}),
            EndpointDetails {
                headers: reserved,
                ..default_details()
            },
            "header `host`",
        ),
        (
            json!({}),
            EndpointDetails {
                transformation: with_variables,
                ..default_details()
            },
            "variables",
        ),
        (
            json!({}),
            EndpointDetails {
                uses_oauth: true,
                ..default_details()
            },
            "OAuth",
        ),
        (
            json!({}),
            EndpointDetails {
                uses_mtls: true,
                ..default_details()
            },
            "client certificate",
        ),
        (
            json!({}),
            EndpointDetails {
                secret: "whsec_AAAA".to_owned(),
                ..default_details()
            },
            "signing secret",
        ),
        (
            json!({ "eventTypes": ["a.b", "a.*"] }),
            default_details(),
            "subscription",
        ),
    ] {
        let plan = plan_with_fields(&fields, &details);

        assert!(plan.routes[0].disabled, "{expected}");
        assert_eq!(plan.blockers.len(), 1, "{:?}", plan.blockers);
        assert!(plan.blockers[0].contains(expected), "{:?}", plan.blockers);
    }
}

#[tokio::test]
async fn lossy_description_or_metadata_keeps_route() {
    let fields = json!({ "description": "€".repeat(400), "metadata": { "a b": "c", "plan": "pro" } });

    let plan = plan_with_fields(&fields, &default_details());

    assert_eq!(plan.destination.description, "€".repeat(341));
    assert_eq!(
        Vec::from_iter(plan.destination.labels.unwrap().labels.into_keys()),
        ["plan", "svix_id"]
    );
    assert_eq!(plan.omissions.len(), 2);
    assert!(!plan.routes[0].disabled);
}

#[tokio::test]
async fn large_subscription_splits_main_route_last() {
    let names: Vec<String> = (0..300).map(|number| format!("type.{number}")).collect();

    let plan = plan_with_fields(&json!({ "filterTypes": names }), &default_details());

    let routes = plan
        .routes
        .iter()
        .map(|route| (route.route.as_str(), route.patterns.len()));
    assert_eq!(Vec::from_iter(routes), [("ep_1.2", 44), ("ep_1", 256)]);
}

#[tokio::test]
async fn no_valid_event_type_means_no_route() {
    let plan = plan_with_fields(&json!({ "eventTypes": ["a..b"] }), &default_details());

    assert!(plan.routes.is_empty());
    assert_eq!(plan.blockers.len(), 1);
}
