//! The page that adds a destination in four steps: prepare the receiver, enter the settings, choose the events, and
//! test and save. All steps are one form, and nothing is stored until it is saved.

use askama::Template;
use pushrail_api::v1::{
    CreateDestinationRequest, CreateDestinationResponse, CreateRouteRequest, EventType, GetKindRequest, Kind,
    Subscription, TestRouteRequest,
};
use pushrail_api::{failure, reasons};
use tonic::Status;

use crate::destination_name::DestinationName;
use crate::page_layout::{self, PageReply, PageResult};
use crate::pages::draft_test::{self, DraftDestinationTestResult};
use crate::pages::setup::{self, SetupSteps};
use crate::pages::{credential, route};
use crate::params::Params;
use crate::request::ConsoleRequest;
use crate::view::form::{Field, Form, FormSection, InputControl};
use crate::view::table::Table;
use crate::view::{display, rules, type_names, type_picker};
use crate::{entered_secrets, kind_fields};

const PATTERNS: &str = "subscription.patterns";
const FILTER: &str = "subscription.filter";

#[derive(Template)]
#[template(path = "console/add.html")]
struct AddDestinationPage<'a> {
    href: String,
    /// The name of the system that the visitor has to prepare, such as "PostgreSQL" or "your endpoint".
    receiver: &'a str,
    steps: SetupSteps,
    /// The form sections for the settings and the credential. The sections for selecting events are in `form`.
    settings: Vec<FormSection>,
    form: Form,
    test_type: &'a str,
    known_types: Vec<EventType>,
    test: Option<DraftDestinationTestResult>,
    repeats: String,
    rules: Table,
}

pub(super) async fn handle_add_destination_form(request: &ConsoleRequest, kind: &str) -> PageResult {
    let api_request = GetKindRequest {
        kind: kind.to_owned(),
    };
    let mut kind = request.call_api(api_request).await?.kind.unwrap_or_default();
    kind_fields::drop_unavailable_settings(
        &mut kind,
        &kind_fields::JsonObject::new(),
        request.console.backend.data_format(),
    );
    let known_types = route::load_known_event_types(request).await?;
    let mut test = None;
    let mut rejection = None;
    let (values, notice) = if request.is_post() {
        if request.params.has("try") {
            match draft_test::send_test_event(request, &kind, &known_types).await {
                Ok(tested) => test = Some(tested),
                Err(error) => rejection = Some(error),
            }
        } else {
            match create_destination(request, &kind).await {
                Ok(reply) => return Ok(reply),
                Err(error) => rejection = Some(error),
            }
        }
        entered_secrets::strip_secrets(&kind, &request.params, &Params::default())
    } else {
        // Ignore the query parameters, so that a link cannot prefill the form.
        let mut values = Params::default();
        values.set(PATTERNS, "**");
        (values, "")
    };

    let mut form = build_form(request, &kind, known_types.clone());
    form.notice = notice;
    let status = form.fill_values_and_errors(&values, rejection);
    let events = form
        .sections
        .iter()
        .position(|section| section.has_field(PATTERNS));
    let page = AddDestinationPage {
        href: request.object_url("catalogue", &kind.kind),
        receiver: match kind.family.as_str() {
            "webhooks" => "your endpoint",
            _ => type_names::display_name(&kind.kind),
        },
        steps: setup::load_steps(request, &kind.kind, &values).await?,
        settings: form.sections.drain(..events.unwrap_or_default()).collect(),
        form,
        test_type: values.get("event_type"),
        known_types,
        test,
        repeats: kind.repeats.clone(),
        rules: rules::build_table(&kind.rules),
    };
    Ok(PageReply::Page {
        html: page.to_string(),
        title: page.form.title,
        status,
    })
}

fn build_form(request: &ConsoleRequest, kind: &Kind, known_types: Vec<EventType>) -> Form {
    let name = Field::new("destination", "Name", InputControl::Text)
        .required()
        .with_hint("A name of your choice, such as \"My orders\".");
    let (mut main, advanced) = kind_fields::build_main_and_advanced_inputs(kind, "settings", &kind.settings);
    let (credential, optional) =
        kind_fields::build_main_and_advanced_inputs(kind, "credential", &kind.credential);
    main.insert(0, name);
    main.extend(credential);
    let filter = Field::new(FILTER, "Filter", InputControl::TextArea)
        .with_hint("A JavaScript expression that an event must satisfy, such as `data.total > 100`.");
    let title = format!("Add destination: {}", type_names::display_name(&kind.kind));
    let mut form = Form::new(title, "")
        .with_section("", main)
        .with_collapsed_section("Credential options", optional)
        .with_collapsed_section("Advanced settings", advanced)
        .with_section("", vec![type_picker::build_field(PATTERNS, known_types)])
        .with_collapsed_section(
            "Filter by content",
            Vec::from_iter(request.allows_filters().then_some(filter)),
        );
    form.lead = kind.description.replace('`', "");
    if request
        .portal
        .as_ref()
        .is_none_or(|portal| portal.kinds.len() != 1)
    {
        form.back = request.list_url("catalogue", &[]);
    }
    form
}

async fn create_destination(request: &ConsoleRequest, kind: &Kind) -> PageResult {
    let form = &request.params;
    let name = DestinationName::from_form(form)?;
    let (settings, credential) = draft_test::read_settings_and_credential(kind, form)?;
    let patterns = type_picker::patterns_to_save(form, PATTERNS, &[])?;
    let mut lead = match patterns.as_slice() {
        all if all.iter().any(|pattern| pattern == "**") => {
            "The destination will receive all new events.".to_owned()
        }
        few if few.len() <= 5 => format!(
            "The destination will receive new events of these types: {}.",
            display::event_type_labels(few).join(", ")
        ),
        _ => "The destination will receive new events of the types that you selected.".to_owned(),
    };
    if form.has(FILTER) {
        lead.push_str(" Only events that match your filter are sent.");
    }
    let api_request = CreateDestinationRequest {
        destination: name.id,
        description: name.description,
        kind: kind.kind.clone(),
        settings,
        credential,
        subscription: Some(Subscription {
            patterns,
            filter: form.get_trimmed(FILTER),
            ..Default::default()
        }),
        request_id: form.get_trimmed("request_id"),
        ..Default::default()
    };
    let created = match request.call_api(api_request.clone()).await {
        Err(error) if failure::reason(&error).as_deref() == Some(reasons::FORMAT_NEEDED.name) => {
            create_destination_then_route(request, api_request, &mut lead).await?
        }
        created => created?,
    };
    let id = created.destination.unwrap_or_default().destination;
    let title = format!("Destination {id} created");
    // A chat service does not verify signatures, so its signing secret is of no use.
    let generated = if kind_fields::selects_chat_format(form) {
        ""
    } else {
        &created.credential
    };
    let mut page = credential::render_new_credential(request, kind, &id, title, lead, generated);
    page.backfill = request.list_url("backfill", &[("destination", &id)]);
    page_layout::render_page(&page.title, &page)
}

/// Creates the destination and then its route, because a cluster below data format 3 cannot create both at once.
async fn create_destination_then_route(
    request: &ConsoleRequest,
    mut api_request: CreateDestinationRequest,
    lead: &mut String,
) -> Result<CreateDestinationResponse, Status> {
    let Subscription { patterns, filter, .. } = api_request.subscription.take().unwrap_or_default();
    // Order: an invalid pattern or filter is rejected before anything is created.
    for pattern in &patterns {
        let test = TestRouteRequest {
            pattern: Some(pattern.clone()),
            filter: Some(filter.clone()),
            ..Default::default()
        };
        request.call_api(test).await?;
    }
    let request_id = api_request.request_id.clone();
    let created = request.call_api(api_request).await?;
    let destination = created.destination.clone().unwrap_or_default().destination;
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
        if let Err(error) = request.call_api(route).await {
            *lead = format!(
                "The destination will not receive all the events that you selected, because a route could not \
                 be created: {}",
                error.message()
            );
            break;
        }
    }
    Ok(created)
}
