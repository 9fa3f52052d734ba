//! Tests the settings in the form that adds a destination, and explains the result.

use pushrail_api::v1::{Cause, EventType, Kind, Presence, TestDraftRequest};
use serde_json::Value;
use tonic::Status;

use crate::destination_name::DestinationName;
use crate::pages::{credential, destination};
use crate::params::Params;
use crate::request::ConsoleRequest;
use crate::view::advice;
use crate::view::widgets::{RequestResponseView, StatusBadge};
use crate::{entered_secrets, kind_fields};

/// The result of a test.
pub(super) struct DraftDestinationTestResult {
    pub(super) state: StatusBadge,
    /// The receiver's error message.
    pub(super) detail: String,
    /// What to do next.
    pub(super) advice: &'static str,
    /// The request and the response, if the destination type uses HTTP.
    pub(super) exchange: Option<RequestResponseView>,
}

/// Returns the settings and the credential in a form, each as JSON.
pub(super) fn read_settings_and_credential(kind: &Kind, form: &Params) -> Result<(String, String), Status> {
    entered_secrets::reject_private_key_in_settings(kind, form, &Params::default())?;
    let settings = Value::Object(kind_fields::form_values_to_json(
        "settings",
        &kind.settings,
        form,
    )?);
    Ok((
        settings.to_string(),
        credential::credential_from_form(kind, form)?,
    ))
}

/// Sends a test event. Its payload is the example of its type, if the type has one.
pub(super) async fn send_test_event(
    request: &ConsoleRequest,
    kind: &Kind,
    known_types: &[EventType],
) -> Result<DraftDestinationTestResult, Status> {
    let form = &request.params;
    let (settings, credential) = read_settings_and_credential(kind, form)?;
    let event_type = form.get_trimmed("event_type");
    let api_request = TestDraftRequest {
        destination: DestinationName::from_form(form)?.id,
        kind: kind.kind.clone(),
        settings,
        credential,
        example: known_types
            .iter()
            .any(|known| known.event_type == event_type && known.has_example),
        event_type,
        ..Default::default()
    };
    let result = request.call_api(api_request).await?.result.unwrap_or_default();
    let has_random_secret = !kind_fields::selects_chat_format(form)
        && kind.credential.iter().any(|field| {
            field.presence() == Presence::Made && !form.has(&format!("credential.{}", field.name))
        });
    let status = result.answer.as_ref().map(|response| response.status);
    let advice = match result.failure.as_ref().map(|failure| failure.cause()) {
        None => "The settings work. They are saved when you create the destination.",
        Some(_) if has_random_secret && matches!(status, Some(400 | 401 | 403)) => {
            "Your endpoint is reachable. If it verifies signatures, this failure is expected, because the signing \
             secret is generated only when you create the destination. You can test again after that."
        }
        Some(Cause::Auth) => "Check the credential and its permissions. Then test again.",
        Some(_)
            if kind.family != "webhooks"
                && !form.has("event_type")
                && settings_use_type_placeholder(kind, form) =>
        {
            "With these settings, where an event goes depends on its type. If the error is about a missing \
             table, topic or queue, enter one of your event types under Test event type, complete step 1 for \
             that type, and test again."
        }
        Some(Cause::Missing) if kind.family != "webhooks" => {
            "Follow the setup instructions in step 1, and check that the names that you used there match your \
             settings. Then test again."
        }
        Some(cause) => advice::for_failure(&kind.kind, cause, status),
    };
    let detail = match result.failure {
        Some(_) => result.detail.clone(),
        None => String::new(),
    };
    let is_http = result.request.is_some();
    let (state, exchange) = destination::describe_test_result(result);
    Ok(DraftDestinationTestResult {
        state,
        detail,
        advice,
        exchange: is_http.then_some(exchange),
    })
}

/// Whether a setting, as entered or by default, contains the event's type.
fn settings_use_type_placeholder(kind: &Kind, form: &Params) -> bool {
    kind.settings.iter().any(|field| {
        let path = format!("settings.{}", field.name);
        match form.get(&path) {
            "" => field.default_value.contains("{type}"),
            entered => entered.contains("{type}"),
        }
    })
}
