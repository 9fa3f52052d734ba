//! The page that adds a destination in four steps: prepare the receiver, enter the settings, choose the events, and test
//! and save. All steps are one form, and nothing is stored until it is saved.

use askama::Template;
use pushrail_api::v1::{
    CreateDestinationRequest, CreateDestinationResponse, CreateRouteRequest, EventType, GetKindRequest, Kind,
    Subscription, TestRouteRequest,
};
use pushrail_api::{failure, reasons};
use tonic::Status;

use crate::frame::{self, Outcome, Reply};
use crate::pages::draft_test::{self, Tested};
use crate::pages::setup::{self, Steps};
use crate::pages::{credential, route};
use crate::params::Params;
use crate::view::form::{Control, Field, Form, Section};
use crate::view::table::Table;
use crate::view::{rules, type_names, type_picker};
use crate::visit::Visit;
use crate::{kind_fields, typed_secrets};

const PATTERNS: &str = "subscription.patterns";
const FILTER: &str = "subscription.filter";

#[derive(Template)]
#[template(path = "console/add.html")]
struct AddPage<'a> {
    href: String,
    /// The name of the system that the visitor has to prepare, such as "PostgreSQL" or "your endpoint".
    receiver: &'a str,
    steps: Steps,
    /// The form sections for the settings and the credential. The sections for selecting events are in `form`.
    settings: Vec<Section>,
    form: Form,
    test_type: &'a str,
    known_types: Vec<EventType>,
    test: Option<Tested>,
    repeats: String,
    rules: Table,
}

pub(super) async fn page(visit: &Visit, kind: &str) -> Outcome {
    let request = GetKindRequest {
        kind: kind.to_owned(),
    };
    let mut kind = visit.call(request).await?.kind.unwrap_or_default();
    kind_fields::drop_unavailable(&mut kind, &kind_fields::Object::new());
    let known_types = route::known_types(visit).await?;
    let (mut test, mut refusal) = (None, None);
    let (values, notice) = if visit.is_post() {
        if visit.params.has("try") {
            match draft_test::run(visit, &kind, &known_types).await {
                Ok(tested) => test = Some(tested),
                Err(error) => refusal = Some(error),
            }
        } else {
            match create(visit, &kind).await {
                Ok(reply) => return Ok(reply),
                Err(error) => refusal = Some(error),
            }
        }
        typed_secrets::without_secrets(&kind, &visit.params, &Params::default())
    } else {
        // Ignore the query parameters, so that a link cannot prefill the form.
        let mut values = Params::default();
        values.set(PATTERNS, "**");
        (values, "")
    };

    let mut form = form(visit, &kind, known_types.clone());
    form.notice = notice;
    let status = form.fill(&values, refusal);
    let events = form.sections.iter().position(|section| section.has(PATTERNS));
    let page = AddPage {
        href: visit.object("catalogue", &kind.kind),
        receiver: match kind.family.as_str() {
            "webhooks" => "your endpoint",
            _ => type_names::of(&kind.kind),
        },
        steps: setup::steps(visit, &kind.kind, &values).await?,
        settings: form.sections.drain(..events.unwrap_or_default()).collect(),
        form,
        test_type: values.get("event_type"),
        known_types,
        test,
        repeats: kind.repeats.clone(),
        rules: rules::table(&kind.rules),
    };
    Ok(Reply::Page {
        html: page.to_string(),
        title: page.form.title,
        status,
    })
}

fn form(visit: &Visit, kind: &Kind, known_types: Vec<EventType>) -> Form {
    let name = Field::new("destination", "Name", Control::Line)
        .required()
        .hint("A name of your choice. It can contain letters, digits, `-`, `_` and `.`");
    let (mut main, advanced) = kind_fields::by_importance(kind, "settings", &kind.settings);
    let (credential, optional) = kind_fields::by_importance(kind, "credential", &kind.credential);
    main.insert(0, name);
    main.extend(credential);
    let filter = Field::new(FILTER, "Filter", Control::Lines)
        .hint("A JavaScript expression that an event must satisfy, such as `data.total > 100`.");
    let title = format!("Add destination: {}", type_names::of(&kind.kind));
    let mut form = Form::new(title, "")
        .section("", main)
        .folded("Credential options", optional)
        .folded("Advanced settings", advanced)
        .section("", vec![type_picker::field(PATTERNS, known_types)])
        .folded(
            "Filter by content",
            Vec::from_iter(visit.offers_filters().then_some(filter)),
        );
    form.lead = kind.description.replace('`', "");
    form.back = visit.list("catalogue", &[]);
    form
}

async fn create(visit: &Visit, kind: &Kind) -> Outcome {
    let form = &visit.params;
    let (settings, credential) = draft_test::entered(kind, form)?;
    let patterns = type_picker::submitted(form, PATTERNS, &[])?;
    let mut lead = match patterns.as_slice() {
        all if all.iter().any(|pattern| pattern == "**") => {
            "The destination will receive all new events.".to_owned()
        }
        few if few.len() <= 5 => format!(
            "The destination will receive new events of these types: {}.",
            few.join(", ")
        ),
        _ => "The destination will receive new events of the types that you selected.".to_owned(),
    };
    if form.has(FILTER) {
        lead.push_str(" Only events that match your filter are sent.");
    }
    let request = CreateDestinationRequest {
        destination: form.text("destination"),
        kind: kind.kind.clone(),
        settings,
        credential,
        subscription: Some(Subscription {
            patterns,
            filter: form.text(FILTER),
            ..Default::default()
        }),
        request_id: form.text("request_id"),
        ..Default::default()
    };
    let made = match visit.call(request.clone()).await {
        Err(error) if failure::reason(&error).as_deref() == Some(reasons::FORMAT_NEEDED.name) => {
            create_in_two_steps(visit, request, &mut lead).await?
        }
        made => made?,
    };
    let id = made.destination.unwrap_or_default().destination;
    let title = format!("Destination {id} created");
    let mut page = credential::made(visit, kind, &id, title, lead, &made.credential);
    page.backfill = visit.list("backfill", &[("destination", &id)]);
    frame::page(&page.title, &page)
}

/// Creates the destination and then its route, because a cluster below data format 3 cannot create both at once.
async fn create_in_two_steps(
    visit: &Visit,
    mut request: CreateDestinationRequest,
    lead: &mut String,
) -> Result<CreateDestinationResponse, Status> {
    let Subscription { patterns, filter, .. } = request.subscription.take().unwrap_or_default();
    // Order: an invalid pattern or filter is rejected before anything is created.
    for pattern in &patterns {
        let test = TestRouteRequest {
            pattern: Some(pattern.clone()),
            filter: Some(filter.clone()),
            ..Default::default()
        };
        visit.call(test).await?;
    }
    let request_id = request.request_id.clone();
    let made = visit.call(request).await?;
    let destination = made.destination.clone().unwrap_or_default().destination;
    for (index, pattern) in patterns.into_iter().enumerate() {
        let route = CreateRouteRequest {
            pattern,
            filter: filter.clone(),
            destination: destination.clone(),
            request_id: format!("{request_id}-route-{index}"),
            ..Default::default()
        };
        // Only the next page shows the generated secret, so report a failure on that page instead of returning an error
        // page.
        if let Err(error) = visit.call(route).await {
            *lead = format!(
                "The destination will not receive all the events that you selected, because a route could not \
                 be created: {}",
                error.message()
            );
            break;
        }
    }
    Ok(made)
}
