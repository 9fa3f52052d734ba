//! Tests the conversion of Svix's objects.

use super::*;
use crate::import::svix::objects::{Headers, Transformation};

const SECRET: &str = "whsec_AAECAwQFBgcICQoLDA0ODxAREhMUFRYX";

fn details() -> Details {
    Details {
        secret: SECRET.to_owned(),
        ..Details::default()
    }
}

/// Plans an endpoint that has these fields in addition to an ID and a URL.
fn planned(fields: &Value, details: &Details) -> EndpointPlan {
    let application = json!({ "id": "app_1", "uid": "acme", "name": "Acme" });
    let mut endpoint = json!({ "id": "ep_1", "url": "https://example.com/hook" });
    endpoint
        .as_object_mut()
        .unwrap()
        .extend(fields.as_object().unwrap().clone());
    Planner::new("svix-").unwrap().endpoint(
        &serde_json::from_value(application).unwrap(),
        &serde_json::from_value(endpoint).unwrap(),
        details,
    )
}

#[tokio::test]
async fn a_login_in_the_url_becomes_a_secret_header() {
    let plan = planned(
        &json!({ "url": "https://ann:p%40ss@example.com/hook?a=1#top" }),
        &details(),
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
async fn whatever_changes_the_requests_switches_the_route_off() {
    let reserved = Headers {
        headers: BTreeMap::from([("Host".to_owned(), "example.org".to_owned())]),
        ..Headers::default()
    };
    let with_variables = Transformation {
        enabled: true,
        code: Some("function handler(webhook) { return webhook; }".to_owned()),
        variables: Some(BTreeMap::from([("a".to_owned(), "b".to_owned())])),
    };
    for (fields, details, words) in [
        (
            json!({}),
            Details {
                headers: reserved,
                ..details()
            },
            "header `host`",
        ),
        (
            json!({}),
            Details {
                transformation: with_variables,
                ..details()
            },
            "variables",
        ),
        (
            json!({}),
            Details {
                uses_oauth: true,
                ..details()
            },
            "OAuth",
        ),
        (
            json!({}),
            Details {
                uses_mtls: true,
                ..details()
            },
            "client certificate",
        ),
        (
            json!({}),
            Details {
                secret: "whsec_AAAA".to_owned(),
                ..details()
            },
            "signing secret",
        ),
        (json!({ "eventTypes": ["a.b", "a.*"] }), details(), "subscription"),
    ] {
        let plan = planned(&fields, &details);

        assert!(plan.routes[0].disabled, "{words}");
        assert_eq!(plan.blockers.len(), 1, "{:?}", plan.blockers);
        assert!(plan.blockers[0].contains(words), "{:?}", plan.blockers);
    }
}

#[tokio::test]
async fn a_long_description_or_unfit_metadata_leaves_the_route_on() {
    let fields = json!({ "description": "€".repeat(400), "metadata": { "a b": "c", "plan": "pro" } });

    let plan = planned(&fields, &details());

    assert_eq!(plan.destination.description, "€".repeat(341));
    assert_eq!(
        Vec::from_iter(plan.destination.labels.unwrap().labels.into_keys()),
        ["plan", "svix_id"]
    );
    assert_eq!(plan.omissions.len(), 2);
    assert!(!plan.routes[0].disabled);
}

#[tokio::test]
async fn a_large_subscription_is_divided_and_the_main_route_is_last() {
    let names: Vec<String> = (0..300).map(|number| format!("type.{number}")).collect();

    let plan = planned(&json!({ "filterTypes": names }), &details());

    let routes = plan
        .routes
        .iter()
        .map(|route| (route.route.as_str(), route.patterns.len()));
    assert_eq!(Vec::from_iter(routes), [("ep_1.2", 44), ("ep_1", 256)]);
}

#[tokio::test]
async fn a_subscription_without_a_valid_type_gets_no_route() {
    let plan = planned(&json!({ "eventTypes": ["a..b"] }), &details());

    assert!(plan.routes.is_empty());
    assert_eq!(plan.blockers.len(), 1);
}
