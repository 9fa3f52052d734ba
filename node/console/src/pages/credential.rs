//! Rotates a destination's credential. A secret that Pushrail generated is shown only once.

use askama::Template;
use pushrail_api::v1::{Kind, Presence, RotateCredentialRequest};
use serde_json::Value;
use tonic::Status;

use crate::page_layout::{self, PageResult};
use crate::pages::destination;
use crate::params::Params;
use crate::request::ConsoleRequest;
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
    let mut fields = credential_fields::build_inputs(&kind.credential, "");
    let overlap = Field::new("overlap", "Overlap", InputControl::Text).with_placeholder("24h");
    let hint = "How long the previous credential stays valid, up to 7 days. `0s` invalidates it immediately.";
    fields.push(overlap.with_hint(hint));
    let mut form =
        Form::new(format!("Rotate the credential of {id}"), "Rotate credential").with_section("", fields);
    form.lead = "Fields that you leave empty keep their current values. The exception is a webhook's \
                 signing secret, for which a new value is generated."
        .to_owned();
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

async fn save(request: &ConsoleRequest, id: &str, kind: &Kind) -> PageResult {
    let credential = credential_from_form(kind, &request.params)?;
    if credential == "{}"
        && !kind
            .credential
            .iter()
            .any(|field| field.presence() == Presence::Made)
    {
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
    let lead = "All new attempts use the new credential.".to_owned();
    let page = render_new_credential(
        request,
        kind,
        id,
        format!("Credential of {id} rotated"),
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
