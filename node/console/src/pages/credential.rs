//! Rotates a destination's credential, or only its client certificate. A secret that Pushrail generated is shown only
//! once.

use askama::Template;
use pushrail_api::v1::{Kind, Presence, RotateCredentialRequest};
use serde_json::Value;
use tonic::Status;

use crate::page_layout::{self, PageResult};
use crate::pages::destination;
use crate::params::{Params, invalid_field_error};
use crate::request::ConsoleRequest;
use crate::view::display;
use crate::view::form::{Field, Form, InputControl};
use crate::{credential_fields, entered_secrets, kind_fields};

/// The page that confirms a new destination or credential.
#[derive(Template)]
#[template(path = "console/credential.html")]
pub(super) struct NewCredentialPage {
    pub(super) title: String,
    /// The URL of the Backfill page, or empty if the page does not offer it.
    pub(super) backfill: String,
    lead: String,
    href: String,
    secrets: Vec<(String, String)>,
}

pub(super) async fn rotate(request: &ConsoleRequest, id: &str) -> PageResult {
    let (_, kind) = destination::load_with_kind(request, id).await?;
    let mut form = if has_generated_secret(&kind) {
        signing_secret_form(id)
    } else {
        credential_form(id, &kind)
    };
    form.back = request.object_url("destinations", id);
    if request.is_post() {
        save(request, id, &kind).await.or_else(|rejection| {
            entered_secrets::redisplay_form_without_secrets(
                form,
                &kind,
                &request.params,
                &Params::default(),
                Some(rejection),
            )
        })
    } else {
        form.into_page(&Params::default(), None)
    }
}

/// Replaces the client certificate and its key, and keeps the rest of the credential.
pub(super) async fn renew_certificate(request: &ConsoleRequest, id: &str) -> PageResult {
    let (_, mut kind) = destination::load_with_kind(request, id).await?;
    kind.credential
        .retain(|field| matches!(field.name.as_str(), "client_certificate" | "client_key"));
    if kind.credential.is_empty() {
        return Err(Status::not_found(
            "this destination type has no client certificate",
        ));
    }
    let mut form = Form::new(
        format!("Renew the client certificate of {id}"),
        "Renew certificate",
    )
    .with_section("", kind_fields::build_inputs("credential", &kind.credential));
    form.lead = "The rest of the credential stays the same, including any signing secret. Leave the key empty if it has \
                 not changed.".to_owned();
    form.back = request.object_url("destinations", id);
    if !request.is_post() {
        return form.into_page(&Params::default(), None);
    }
    save_certificate(request, id, &kind).await.or_else(|rejection| {
        entered_secrets::redisplay_form_without_secrets(
            form,
            &kind,
            &request.params,
            &Params::default(),
            Some(rejection),
        )
    })
}

async fn save_certificate(request: &ConsoleRequest, id: &str, kind: &Kind) -> PageResult {
    if !request.params.has("credential.client_certificate") {
        return Err(invalid_field_error("credential.client_certificate", "required"));
    }
    let api_request = RotateCredentialRequest {
        destination: id.to_owned(),
        credential: credential_from_form(kind, &request.params)?,
        keep_secret: true,
        request_id: request.params.get_trimmed("request_id"),
        ..Default::default()
    };
    let response = request.call_api(api_request).await?;
    let title = format!("Client certificate of {id} renewed");
    let lead = "All new attempts use the new certificate.".to_owned();
    let page = render_new_credential(request, kind, id, title, lead, &response.credential);
    page_layout::render_page(&page.title, &page)
}

fn has_generated_secret(kind: &Kind) -> bool {
    kind.credential
        .iter()
        .any(|field| field.presence() == Presence::Made)
}

/// Builds the confirmation for a new signing secret. The rest of a webhook's credential is on its edit form.
fn signing_secret_form(id: &str) -> Form {
    let secret = Field::new("credential.secret", "Your own secret", InputControl::Secret)
        .with_hint(
"A secret to use instead of a generated one. Unless it is in the Standard Webhooks format, put `plain:` \
         before it.");
    let mut form = Form::new(format!("Rotate the signing secret of {id}?"), "Rotate secret")
        .with_collapsed_section("Options", vec![overlap_field("secret"), secret]);
    form.lead =
        "You will get a new secret. For 24 hours, requests are signed with both the old and the new secret, \
                 so you have time to update your endpoint."
            .to_owned();
    form
}

fn credential_form(id: &str, kind: &Kind) -> Form {
    let mut fields = credential_fields::build_inputs(&kind.credential, "");
    fields.push(overlap_field("credential"));
    let mut form =
        Form::new(format!("Rotate the credential of {id}"), "Rotate credential").with_section("", fields);
    form.lead = "Fields that you leave empty keep their current values.".to_owned();
    form
}

fn overlap_field(noun: &str) -> Field {
    let hint =
        format!("How long the previous {noun} stays valid, up to 7 days. `0s` invalidates it immediately.");
    Field::new("overlap", "Overlap", InputControl::Text)
        .with_placeholder("24h")
        .with_hint(&hint)
}

async fn save(request: &ConsoleRequest, id: &str, kind: &Kind) -> PageResult {
    let credential = credential_from_form(kind, &request.params)?;
    if credential == "{}" && !has_generated_secret(kind) {
        return Err(Status::invalid_argument(
            "enter a new value in at least one credential field",
        ));
    }
    let api_request = RotateCredentialRequest {
        destination: id.to_owned(),
        credential,
        overlap: request.params.parse_duration("overlap")?,
        request_id: request.params.get_trimmed("request_id"),
        ..Default::default()
    };
    let response = request.call_api(api_request).await?;
    let noun = if has_generated_secret(kind) {
        "signing secret"
    } else {
        "credential"
    };
    let lead = format!("All new attempts use the new {noun}.");
    let page = render_new_credential(
        request,
        kind,
        id,
        format!("{} of {id} rotated", display::capitalize(noun)),
        lead,
        &response.credential,
    );
    page_layout::render_page(&page.title, &page)
}

/// Converts the form's credential fields to the JSON that the API accepts.
pub(super) fn credential_from_form(kind: &Kind, form: &Params) -> Result<String, Status> {
    Ok(Value::Object(credential_fields::read_changes(&kind.credential, form)?).to_string())
}

/// Returns the page that shows the secrets of a new credential that Pushrail generated.
pub(super) fn render_new_credential(
    request: &ConsoleRequest,
    kind: &Kind,
    id: &str,
    title: String,
    lead: String,
    credential: &str,
) -> NewCredentialPage {
    let credential = kind_fields::parse_object(credential);
    let generated = kind.credential.iter().filter(|field| {
        field.presence() == Presence::Made && !request.params.has(&format!("credential.{}", field.name))
    });
    let secrets = generated
        .filter_map(|field| {
            Some((
                field.name.clone(),
                kind_fields::to_form_value(credential.get(&field.name)?),
            ))
        })
        .collect();
    NewCredentialPage {
        title,
        backfill: String::new(),
        lead,
        href: request.object_url("destinations", id),
        secrets,
    }
}
