//! The list of destination types, and the form that adds a destination with its first route.

use askama::Template;
use pushrail_api::v1::{
    CreateDestinationRequest, CreateRouteRequest, GetKindRequest, Kind, KindRule, ListKindsRequest,
    RuleClass, TestRouteRequest,
};
use serde_json::Value;

use crate::frame::{self, Outcome};
use crate::pages::{credential, route};
use crate::params::Params;
use crate::view::form::{Control, Field, Form};
use crate::view::marks::Shape;
use crate::view::table::{Cell, Row, Table};
use crate::view::{type_names, words};
use crate::visit::Visit;
use crate::{kind_fields, typed_secrets};

#[derive(Template)]
#[template(path = "console/catalogue.html")]
struct Catalogue {
    families: Vec<(String, Table)>,
}

pub(super) async fn list(visit: &Visit) -> Outcome {
    let mut kinds = visit.call(ListKindsRequest {}).await?.kinds;
    // List the webhook types first, because most users want a webhook.
    kinds.sort_by_key(|kind| {
        (
            kind.family != "webhooks",
            kind.family.clone(),
            kind.kind != "webhook",
        )
    });
    let families = kinds
        .chunk_by(|one, other| one.family == other.family)
        .filter_map(|kinds| {
            let rows = kinds.iter().map(|kind| {
                Row::of([
                    Cell::link(type_names::of(&kind.kind), visit.object("catalogue", &kind.kind)),
                    Cell::Text(kind.description.replace('`', "")),
                ])
            });
            Some((
                words::capital(&kinds.first()?.family),
                Table::new(&[("Type", "kind"), ("Description", "soft below")], rows),
            ))
        });
    frame::page(
        "Add destination",
        &Catalogue {
            families: families.collect(),
        },
    )
}

pub(super) async fn add(visit: &Visit, kind: &str) -> Outcome {
    let kind = visit
        .call(GetKindRequest {
            kind: kind.to_owned(),
        })
        .await?
        .kind
        .unwrap_or_default();
    if !visit.is_post() {
        // Ignore the query parameters, so that a link cannot prefill the form.
        return form(visit, &kind).page(&Params::parse(b"pattern=**"), None);
    }
    create(visit, &kind).await.or_else(|refusal| {
        typed_secrets::form_again(
            form(visit, &kind),
            &kind,
            &visit.params,
            &Params::default(),
            Some(refusal),
        )
    })
}

fn form(visit: &Visit, kind: &Kind) -> Form {
    let (mut main, more): (Vec<_>, _) = kind_fields::draw("settings", &kind.settings)
        .into_iter()
        .partition(|field| field.is_required);
    main.insert(
        0,
        Field::new("destination", "Name", Control::Line)
            .required()
            .hint("The destination's ID: up to 128 letters, digits and the characters `-`, `_` and `.`"),
    );
    main.push(route::pattern());
    // Optional credential fields are normally collapsed. If there are only a few, show them all, because most servers
    // need a password even though the field is optional.
    let is_short = kind.credential.len() <= 3;
    let (credential, optional) = kind_fields::draw("credential", &kind.credential)
        .into_iter()
        .partition(|field| field.is_required || is_short);
    let title = format!("Add destination: {}", type_names::of(&kind.kind));
    let mut form = Form::new(title, "Create destination")
        .section("", main)
        .section("Credential", credential)
        .folded("Credential options", optional)
        .folded("More settings", more);
    form.lead = format!(
        "{} An event can be sent more than once. To help with duplicates, {}.",
        kind.description, kind.repeats
    );
    form.back = visit.list("catalogue", &[]);
    form.rules = Some(Table::new(
        &[
            ("Response", ""),
            ("Result", "tight"),
            ("Explanation", "soft below"),
        ],
        kind.rules.iter().map(rule),
    ));
    form
}

fn rule(rule: &KindRule) -> Row {
    let result = match rule.class() {
        _ if rule.disables_destination => Shape::Dead.says("destination disabled"),
        RuleClass::Delivered => Shape::Delivered.says("delivered"),
        RuleClass::Transient => Shape::Retrying.says("retried"),
        RuleClass::Permanent | RuleClass::Unspecified => Shape::Dead.says("dead letter"),
    };
    Row::of([Cell::text(&rule.on), Cell::State(result), Cell::text(&rule.why)])
}

async fn create(visit: &Visit, kind: &Kind) -> Outcome {
    let form = &visit.params;
    typed_secrets::check_settings(kind, form, &Params::default())?;
    let pattern = form.text("pattern");
    // Order: an invalid pattern is rejected before anything is created.
    if !pattern.is_empty() {
        visit
            .call(TestRouteRequest {
                pattern: Some(pattern.clone()),
                ..Default::default()
            })
            .await?;
    }
    let request = CreateDestinationRequest {
        destination: form.text("destination"),
        kind: kind.kind.clone(),
        settings: Value::Object(kind_fields::read("settings", &kind.settings, form)?).to_string(),
        credential: credential::given(kind, form)?,
        request_id: form.text("request_id"),
        ..Default::default()
    };
    let made = visit.call(request).await?;
    let id = made.destination.unwrap_or_default().destination;
    // The generated secret is shown only on the next page. If the route cannot be created, report the failure on that
    // page. An error response would leave the user without the secret.
    let routed = if pattern.is_empty() {
        "Add a route so that this destination receives events.".to_owned()
    } else {
        let request_id = format!("{}-route", form.get("request_id"));
        match visit
            .call(CreateRouteRequest {
                pattern: pattern.clone(),
                destination: id.clone(),
                request_id,
                ..Default::default()
            })
            .await
        {
            Ok(_) => {
                format!("This destination will receive new events whose type matches the pattern {pattern}")
            }
            Err(refusal) => format!(
                "This destination will not receive events yet, because its route could not be created: {}",
                refusal.message()
            ),
        }
    };
    credential::show(
        visit,
        kind,
        &id,
        format!("Destination {id} created"),
        routed,
        &made.credential,
    )
}
