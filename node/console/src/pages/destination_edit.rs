//! Edits or deletes a destination, and previews its transform.

use pushrail_api::v1::{
    DeleteDestinationRequest, Destination, Kind, KindField, PreviewTransformRequest, RetryPolicy,
    UpdateDestinationRequest,
};
use pushrail_model::units::format_duration;
use serde_json::Value;
use tonic::Status;

use crate::page_layout::{self, PageResult};
use crate::pages::{destination, route, sent_request, setup};
use crate::params::Params;
use crate::request::ConsoleRequest;
use crate::view::display;
use crate::view::form::{Field, Form, InputControl, SetupPanel};
use crate::{credential_fields, entered_secrets, kind_fields};

pub(super) async fn edit(request: &ConsoleRequest, id: &str) -> PageResult {
    let (current, mut kind) = destination::load_with_kind(request, id).await?;
    kind_fields::drop_unavailable_settings(
        &mut kind,
        &kind_fields::parse_object(&current.settings),
        request.console.backend.data_format(),
    );
    let stored = stored_form_values(&current, &kind);
    let values = if request.is_post() {
        &request.params
    } else {
        &stored
    };
    let mut form = build_form(request, id, &kind).with_hidden_field("version", values.get("version"));
    form.back = request.object_url("destinations", id);
    let rejection = if !request.is_post() {
        None
    } else if values.has("try") {
        preview_transform(request, id)
            .await
            .map(|result| form.test_result = result)
            .err()
    } else {
        match save(request, &current, &kind, &stored).await {
            Ok(reply) => return Ok(reply),
            Err(rejection) => Some(rejection),
        }
    };
    let (values, notice) = entered_secrets::strip_secrets(&kind, values, &stored);
    form.notice = notice;
    // The form is useful without the steps, so it is shown even if they cannot be loaded.
    let steps = setup::load_steps(request, &kind.kind, &values).await;
    form.setup = steps.ok().map(|steps| SetupPanel {
        href: format!("{}/setup", request.object_url("catalogue", &kind.kind)),
        html: steps.to_string(),
    });
    form.into_page(&values, rejection)
}

/// Returns the credential fields that the edit form shows. A webhook's signing secret is excluded, because it is never
/// sent to the receiver and can only be changed by a rotation.
fn editable_credential_fields(kind: &Kind) -> Vec<KindField> {
    let signs = |field: &KindField| kind.family == "webhooks" && field.name == "secret";
    kind.credential
        .iter()
        .filter(|field| !signs(field))
        .cloned()
        .collect()
}

fn build_form(request: &ConsoleRequest, id: &str, kind: &Kind) -> Form {
    let (mut main, mut more) = kind_fields::build_main_and_advanced_inputs(kind, "settings", &kind.settings);
    main.push(Field::new("description", "Description", InputControl::Text));
    let transform = "JavaScript that changes what is sent. Enter an expression such as `({id: data.id})`, or a \
                     function `handler(webhook)`.";
    let mut delivery = vec![
        Field::new("rate_limit", "Rate limit", InputControl::Number)
            .with_hint("The maximum number of events per second. Enter 0 for no limit."),
        Field::new("concurrency", "Concurrency", InputControl::Number)
            .with_hint("The maximum number of concurrent requests, from 1 to 256."),
        Field::new("retry.window", "Retry window", InputControl::Text)
            .required()
            .with_hint("How long a failed delivery is retried, such as `24h`. The maximum is 7 days."),
    ];
    delivery.extend(more.extract_if(.., |field| field.name == "settings.timeout"));
    if request.allows_transforms() {
        delivery.push(Field::new("transform", "Transform", InputControl::TextArea).with_hint(transform));
    }
    let credential = credential_fields::build_inputs(&editable_credential_fields(kind), " (credential)");
    let mut form = Form::new(format!("Edit {id}"), "Save")
        .with_section("", main)
        .with_collapsed_section("Advanced settings", more)
        .with_collapsed_section("Credential", credential)
        .with_section("Delivery", delivery);
    form.lead = "If you change a setting that determines where a stored secret is sent, you must re-enter or remove the \
         secret under Credential. Empty credential fields keep their current values."
        .to_owned();
    if request.allows_transforms() {
        form.test_label = "Preview transform";
    }
    form.removal = Some((
        format!("Delete {id}"),
        "This deletes the destination and its routes, and cancels its waiting deliveries and dead letters. \
         It cannot be undone.",
    ));
    form
}

fn stored_form_values(current: &Destination, kind: &Kind) -> Params {
    let mut values = Params::default();
    kind_fields::fill_form(
        "settings",
        &kind.settings,
        &kind_fields::parse_object(&current.settings),
        &mut values,
    );
    values.set("version", current.version);
    values.set("description", &current.description);
    values.set("rate_limit", current.rate_limit);
    values.set("concurrency", current.concurrency);
    values.set(
        "retry.window",
        format_duration(display::duration_from_proto(
            current.retry.as_ref().and_then(|retry| retry.window),
        )),
    );
    values.set("transform", &current.transform);
    values
}

async fn save(request: &ConsoleRequest, current: &Destination, kind: &Kind, stored: &Params) -> PageResult {
    let form = &request.params;
    let destination = current.destination.clone();
    let version = form.parse_number("version")?;
    if form.has("remove") {
        let response = request
            .call_api(DeleteDestinationRequest {
                destination,
                version,
                ..Default::default()
            })
            .await?;
        return page_layout::redirect_after_change(
            &request.list_url("destinations", &[]),
            "removed",
            &response.token,
        );
    }
    entered_secrets::reject_private_key_in_settings(kind, form, stored)?;
    let credential = Value::Object(credential_fields::read_changes(
        &editable_credential_fields(kind),
        form,
    )?);
    let settings = kind_fields::changed_settings(
        &kind.settings,
        &kind_fields::parse_object(&current.settings),
        form,
    )?;
    let changed = |name, before: &str| (form.get(name) != before).then(|| form.get_trimmed(name));
    let api_request = UpdateDestinationRequest {
        destination,
        version,
        settings: (!settings.is_empty()).then(|| Value::Object(settings).to_string()),
        description: changed("description", &current.description),
        transform: form
            .get_optional("transform")
            .and(changed("transform", &current.transform)),
        rate_limit: Some(form.parse_number("rate_limit")?),
        concurrency: Some(form.parse_number("concurrency")?),
        retry: Some(RetryPolicy {
            window: form.parse_duration("retry.window")?,
            ..Default::default()
        }),
        ..Default::default()
    };
    let response = request
        .call_api_with_credential(api_request, credential.to_string())
        .await?;
    page_layout::redirect_after_change(
        &request.object_url("destinations", &current.destination),
        "saved",
        &response.token,
    )
}

async fn preview_transform(request: &ConsoleRequest, id: &str) -> Result<String, Status> {
    let api_request = PreviewTransformRequest {
        destination: id.to_owned(),
        transform: request.params.get_optional("transform"),
        ..Default::default()
    };
    let response = request.call_api(api_request).await?;
    let result = match response.result {
        Some(result) if result.cancel => {
            format!("The transform would cancel the delivery of {}.", response.event)
        }
        Some(result) => {
            let head = response.request.as_ref().map_or_else(String::new, |head| {
                let headers: Vec<String> = sent_request::header_lines(head).collect();
                format!("{}\n{}\n\n", sent_request::request_line(head), headers.join("\n"))
            });
            let body = display::format_body(&result.payload, 16 * 1024);
            format!("{} would be sent as:\n{head}{body}", response.event)
        }
        None => response.error,
    };
    Ok(format!(
        "{}\n{result}",
        route::summarize_recent_events(&response.recent.unwrap_or_default())
    ))
}
