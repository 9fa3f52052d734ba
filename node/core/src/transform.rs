//! Runs a destination's transform and validates the output against the destination type. Both deliveries and previews
//! use this module.

use std::collections::BTreeMap;

use bytes::Bytes;
use pushrail_adapters::json_check::JsonCheck;
use pushrail_adapters::webhooks::overrides::RequestOverrides;
use pushrail_adapters::webhooks::secret_url;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::event::Event;
use pushrail_scripts::{ScriptError, ScriptEvent, ScriptRunner, TransformOutput, TransformTarget};
use serde::{Deserialize, Serialize};

use crate::convert;

/// The only destination type for which a transform can change the URL, method and headers.
pub(crate) const WEBHOOK: &str = "webhook";

/// The parts of a transform's result other than the body, stored as JSON. If a field is empty, the destination's own
/// setting is used.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub(crate) struct TransformedRequest {
    pub(crate) content_type: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    url: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    method: String,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    headers: BTreeMap<String, String>,
}

impl TransformedRequest {
    /// Extracts the request from a transform's result.
    pub(crate) fn from_output(output: &TransformOutput) -> Self {
        Self {
            content_type: output.content_type.clone(),
            url: output.url.clone(),
            method: output.method.clone(),
            headers: output.headers.clone(),
        }
    }

    /// Returns the transform's changes to the URL, method and headers. Fails if the destination type does not allow
    /// them.
    pub(crate) fn overrides(&self, kind: &str) -> Result<Option<RequestOverrides>, String> {
        if self.url.is_empty() && self.method.is_empty() && self.headers.is_empty() {
            return Ok(None);
        }
        if kind != WEBHOOK {
            return Err(format!(
                "`url`, `method` and `headers` can be changed only for webhooks, not for {kind} destinations"
            ));
        }
        RequestOverrides::parse(&self.url, &self.method, &self.headers).map(Some)
    }
}

/// Transforms events for a destination; returns one result for each, in order.
pub(crate) async fn run(
    scripts: &ScriptRunner,
    tenant: &str,
    spec: &DestinationSpec,
    events: Vec<ScriptEvent>,
) -> Vec<Result<TransformOutput, ScriptError>> {
    let target = script_target(spec);
    // A script receives invalid JSON as a string, and `{...data}` turns that into valid JSON without the fields.
    let json_check = JsonCheck::from_spec(spec);
    let json_errors: Vec<_> = events
        .iter()
        .map(|event| json_check?.find_error(&event.content_type, &event.payload))
        .collect();
    let outputs = scripts
        .run_transform(tenant, &spec.transform, &target, events)
        .await;
    let check = |output: TransformOutput| match TransformedRequest::from_output(&output)
        .overrides(&spec.kind)
        .and_then(|_| secret_url::check_transformed(&target.url, &output.url))
    {
        Err(message) if !output.cancel => Err(ScriptError::Failed {
            summary: "the script's result cannot be sent".to_owned(),
            message,
        }),
        Ok(()) | Err(_) => Ok(output),
    };
    let results = outputs.into_iter().zip(json_errors);
    results
        .map(|(output, json_error)| match json_error {
            Some(summary) if !output.as_ref().is_ok_and(|output| output.cancel) => Err(ScriptError::Failed {
                summary,
                message: String::new(),
            }),
            Some(_) | None => output.and_then(check),
        })
        .collect()
}

/// Converts a stored event and its decoded payload to the form that scripts receive.
pub(crate) fn to_script_event(event: &Event, payload: Bytes) -> ScriptEvent {
    ScriptEvent {
        id: event.id.to_string(),
        event_type: event.new.event_type.to_string(),
        content_type: event.new.content_type.clone(),
        payload,
        attributes: event.new.details.attributes.clone(),
        time: convert::rfc3339(event.new.details.time.unwrap_or(event.accepted)),
    }
}

fn script_target(spec: &DestinationSpec) -> TransformTarget {
    if spec.kind != WEBHOOK {
        return TransformTarget::default();
    }
    let settings = pushrail_model::json::parse(&spec.settings).unwrap_or_default();
    let text = |name: &str, default: &str| settings[name].as_str().unwrap_or(default).to_owned();
    TransformTarget {
        url: text("url", ""),
        method: text("method", "POST"),
    }
}
