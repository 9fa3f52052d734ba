//! The steps that prepare a receiving system, with the names from a form filled in.

use askama::Template;
use askama::filters::HtmlSafe;
use axum::response::{Html, IntoResponse as _};
use pushrail_api::v1::{SetupKindRequest, SetupStep};
use serde_json::Value;
use tonic::Status;

use crate::page_layout::{PageReply, PageResult};
use crate::params::Params;
use crate::request::ConsoleRequest;

/// The credential fields that name an account. They are the only part of a credential that the steps use.
const IDENTITIES: [&str; 3] = ["user", "client_email", "project_id"];

/// The rendered steps.
#[derive(Template)]
#[template(path = "console/parts/setup.html")]
pub(super) struct SetupSteps {
    steps: Vec<SetupStep>,
    /// Whether an example is shown in place of an invalid value.
    has_example: bool,
}

impl HtmlSafe for SetupSteps {}

/// Returns the steps for the values of a form.
pub(super) async fn load_steps(
    request: &ConsoleRequest,
    kind: &str,
    form: &Params,
) -> Result<SetupSteps, Status> {
    let object = |prefix: &str, is_requested: fn(&str) -> bool| {
        let members = form.names().filter_map(|path| {
            let name = path.strip_prefix(prefix).filter(|name| is_requested(name))?;
            Some((name.to_owned(), Value::from(form.get(path))))
        });
        Value::Object(members.collect()).to_string()
    };
    let blank = SetupKindRequest {
        kind: kind.to_owned(),
        tenant_name: request.tenant.clone(),
        ..Default::default()
    };
    let filled = SetupKindRequest {
        settings: object("settings.", |_| true),
        credential: object("credential.", |name| IDENTITIES.contains(&name)),
        event_type: form.get_trimmed("event_type"),
        ..blank.clone()
    };
    Ok(match request.call_api(filled).await {
        Ok(response) => SetupSteps {
            steps: response.steps,
            has_example: !response.warnings.is_empty(),
        },
        // The form has a value that is too long, or an invalid event type. Show the steps with example values instead.
        Err(_) => SetupSteps {
            steps: request.call_api(blank).await?.steps,
            has_example: true,
        },
    })
}

/// Responds with only the HTML of the steps. `setup.js` requests this fragment while the visitor types.
pub(super) async fn render_steps_fragment(request: &ConsoleRequest, kind: &str) -> PageResult {
    let steps = load_steps(request, kind, &request.params).await?;
    Ok(PageReply::Raw(Html(steps.to_string()).into_response()))
}
