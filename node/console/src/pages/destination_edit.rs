//! Edits or deletes a destination, and previews its transform.

use pushrail_api::v1::{
    DeleteDestinationRequest, Destination, Kind, KindField, PreviewTransformRequest, RetryPolicy,
    UpdateDestinationRequest,
};
use pushrail_model::units::format_duration;
use serde_json::Value;
use tonic::Status;

use crate::frame::{self, Outcome};
use crate::pages::{destination, route, sent, setup};
use crate::params::Params;
use crate::view::form::{Control, Field, Form, Setup};
use crate::view::words;
use crate::visit::Visit;
use crate::{credential_fields, kind_fields, typed_secrets};

pub(super) async fn edit(visit: &Visit, id: &str) -> Outcome {
    let (present, mut kind) = destination::load(visit, id).await?;
    kind_fields::drop_unavailable(&mut kind, &kind_fields::object(&present.settings));
    let stored = stored(&present, &kind);
    let values = if visit.is_post() { &visit.params } else { &stored };
    let mut form = form(visit, id, &kind).hidden("version", values.get("version"));
    form.back = visit.object("destinations", id);
    let refusal = if !visit.is_post() {
        None
    } else if values.has("try") {
        preview(visit, id).await.map(|tried| form.tried = tried).err()
    } else {
        match save(visit, &present, &kind, &stored).await {
            Ok(reply) => return Ok(reply),
            Err(refusal) => Some(refusal),
        }
    };
    let (values, notice) = typed_secrets::without_secrets(&kind, values, &stored);
    form.notice = notice;
    // The form is useful without the steps, so it is shown even if they cannot be loaded.
    let steps = setup::steps(visit, &kind.kind, &values).await;
    form.setup = steps.ok().map(|steps| Setup {
        href: format!("{}/setup", visit.object("catalogue", &kind.kind)),
        html: steps.to_string(),
    });
    form.page(&values, refusal)
}

/// Returns the credential fields that the edit form shows. A webhook's signing secret is excluded, because it is never
/// sent to the receiver and can only be changed by a rotation.
fn sent_fields(kind: &Kind) -> Vec<KindField> {
    let signs = |field: &KindField| kind.family == "webhooks" && field.name == "secret";
    kind.credential
        .iter()
        .filter(|field| !signs(field))
        .cloned()
        .collect()
}

fn form(visit: &Visit, id: &str, kind: &Kind) -> Form {
    let (mut main, more) = kind_fields::by_importance(kind, "settings", &kind.settings);
    main.push(Field::new("description", "Description", Control::Line));
    let transform = "JavaScript that changes what is sent. Enter an expression such as `({id: data.id})`, or a \
                     function `handler(webhook)`.";
    let mut delivery = vec![
        Field::new("rate_limit", "Rate limit", Control::Number)
            .hint("The maximum number of events per second. Enter 0 for no limit."),
        Field::new("concurrency", "Concurrency", Control::Number)
            .hint("The maximum number of concurrent requests, from 1 to 256."),
        Field::new("retry.window", "Retry window", Control::Line)
            .required()
            .hint("How long a failed delivery is retried, such as `24h`. The maximum is 7 days."),
    ];
    if visit.offers_transforms() {
        delivery.push(Field::new("transform", "Transform", Control::Lines).hint(transform));
    }
    let credential = credential_fields::draw(&sent_fields(kind), " (credential)");
    let mut form = Form::new(format!("Edit {id}"), "Save")
        .section("", main)
        .folded("Advanced settings", more)
        .folded("Credential", credential)
        .section("Delivery", delivery);
    form.lead = "If you change a setting that determines where a stored secret is sent, you must re-enter or remove the \
         secret under Credential. Empty credential fields keep their current values."
        .to_owned();
    if visit.offers_transforms() {
        form.trial = "Preview transform";
    }
    form.removal = Some((
        format!("Delete {id}"),
        "This deletes the destination and its routes, and cancels its waiting deliveries and dead letters. \
         It cannot be undone.",
    ));
    form
}

fn stored(present: &Destination, kind: &Kind) -> Params {
    let mut values = Params::default();
    kind_fields::fill(
        "settings",
        &kind.settings,
        &kind_fields::object(&present.settings),
        &mut values,
    );
    values.set("version", present.version);
    values.set("description", &present.description);
    values.set("rate_limit", present.rate_limit);
    values.set("concurrency", present.concurrency);
    values.set(
        "retry.window",
        format_duration(words::duration(
            present.retry.as_ref().and_then(|retry| retry.window),
        )),
    );
    values.set("transform", &present.transform);
    values
}

async fn save(visit: &Visit, present: &Destination, kind: &Kind, stored: &Params) -> Outcome {
    let form = &visit.params;
    let (destination, version) = (present.destination.clone(), form.number("version")?);
    if form.has("remove") {
        let answer = visit
            .call(DeleteDestinationRequest {
                destination,
                version,
                ..Default::default()
            })
            .await?;
        return frame::done(&visit.list("destinations", &[]), "removed", &answer.token);
    }
    typed_secrets::check_settings(kind, form, stored)?;
    let credential = Value::Object(credential_fields::read(&sent_fields(kind), form)?);
    let settings = kind_fields::changes(&kind.settings, &kind_fields::object(&present.settings), form)?;
    let changed = |name, before: &str| (form.get(name) != before).then(|| form.text(name));
    let request = UpdateDestinationRequest {
        destination,
        version,
        settings: (!settings.is_empty()).then(|| Value::Object(settings).to_string()),
        description: changed("description", &present.description),
        transform: form
            .given("transform")
            .and(changed("transform", &present.transform)),
        rate_limit: Some(form.number("rate_limit")?),
        concurrency: Some(form.number("concurrency")?),
        retry: Some(RetryPolicy {
            window: form.duration("retry.window")?,
            ..Default::default()
        }),
        ..Default::default()
    };
    let answer = visit.call_with(request, credential.to_string()).await?;
    frame::done(
        &visit.object("destinations", &present.destination),
        "saved",
        &answer.token,
    )
}

async fn preview(visit: &Visit, id: &str) -> Result<String, Status> {
    let request = PreviewTransformRequest {
        destination: id.to_owned(),
        transform: visit.params.given("transform"),
        ..Default::default()
    };
    let answer = visit.call(request).await?;
    let result = match answer.result {
        Some(result) if result.cancel => {
            format!("The transform would cancel the delivery of {}.", answer.event)
        }
        Some(result) => {
            let head = answer.request.as_ref().map_or_else(String::new, |head| {
                let headers: Vec<String> = sent::header_lines(head).collect();
                format!("{}\n{}\n\n", sent::request_line(head), headers.join("\n"))
            });
            let body = words::body(&result.payload, 16 * 1024);
            format!("{} would be sent as:\n{head}{body}", answer.event)
        }
        None => answer.error,
    };
    Ok(format!(
        "{}\n{result}",
        route::recent(&answer.recent.unwrap_or_default())
    ))
}
