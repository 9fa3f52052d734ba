//! Converts Svix's objects to requests for the cluster, without any I/O.
//!
//! Invariant: if a receiver would get other requests than it gets from Svix, its routes are switched off.

use std::collections::{BTreeMap, BTreeSet};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use pushrail_adapters::net::{NetConfig, OutboundNetwork};
use pushrail_adapters::registry;
use pushrail_api::v1::{
    CreateDestinationRequest, CreateEventTypeRequest, CreateRouteRequest, CreateTenantRequest, Labels,
};
use pushrail_model::destination::DestinationSpec;
use pushrail_model::ids::TenantId;
use pushrail_model::{event, limits};
use reqwest::Url;
use serde_json::{Map, Value, json};

use super::objects::{Application, Endpoint, EndpointDetails, EventType};
use crate::error::CliError;

/// The label that holds the Svix ID of an imported tenant or destination.
pub(super) const ORIGIN_LABEL: &str = "svix_id";
const KIND: &str = "webhook";
/// The statuses that an imported destination retries. Svix retries every status except 2xx.
const RETRY_STATUSES: &str = "300-999";
/// The secret that stands in for an endpoint's own while other fields are validated. It is never sent or saved.
const PLACEHOLDER_SECRET: &str = "plain:placeholder";

/// Converts endpoints, and validates the result with the webhook adapter.
pub(super) struct EndpointPlanner {
    header_prefix: String,
    net: OutboundNetwork,
}

/// The requests that import one endpoint.
pub(super) struct EndpointPlan {
    pub(super) destination: CreateDestinationRequest,
    /// The routes, of which the main route is the last.
    pub(super) routes: Vec<CreateRouteRequest>,
    /// The problems that keep the routes switched off.
    pub(super) blockers: Vec<String>,
    /// The problems that do not affect the receiver, such as a shortened description.
    pub(super) omissions: Vec<String>,
}

impl EndpointPlan {
    /// Removes a transform that the cluster rejects, and switches the routes off.
    pub(super) fn remove_transform(&mut self, reason: &str) {
        self.destination.transform.clear();
        self.blockers
            .push(format!("the transformation was not copied: {reason}"));
        for route in &mut self.routes {
            route.disabled = true;
        }
    }
}

/// Converts an event type, or returns why it cannot be imported.
pub(super) fn convert_event_type(
    from: &EventType,
    problems: &mut Vec<String>,
) -> Result<CreateEventTypeRequest, String> {
    if let Err(error) = from.name.parse::<event::EventType>() {
        return Err(error.to_string());
    }
    if from.feature_flag.is_some() || from.feature_flags.as_ref().is_some_and(|flags| !flags.is_empty()) {
        return Err(
            "a feature flag hides this type in Svix, but every tenant can read the catalogue".to_owned(),
        );
    }
    let versions = from.schemas.as_object().into_iter().flatten();
    let newest = versions.max_by_key(|(version, _)| version.parse::<u64>().ok());
    let schema = newest.map(|(_, schema)| schema);
    let example = schema.and_then(|schema| schema.pointer("/examples/0").or(schema.get("example")));
    let bytes_max = limits::EVENT_TYPE_DESCRIPTION_BYTES_MAX;
    Ok(CreateEventTypeRequest {
        event_type: from.name.clone(),
        description: truncate_field("description", &from.description, bytes_max, problems),
        schema: schema.map(Value::to_string).unwrap_or_default(),
        example: example.map(Value::to_string).unwrap_or_default(),
        deprecated: from.deprecated,
        ..CreateEventTypeRequest::default()
    })
}

/// Converts an application.
pub(super) fn convert_application(from: &Application, problems: &mut Vec<String>) -> CreateTenantRequest {
    problems.extend(invalid_uid_warning("the UID", from.uid.as_deref(), &from.id));
    if let Some(rate) = from.throttle_rate.or(from.rate_limit) {
        problems.push(format!(
            "the limit of {rate} messages per second now applies to each destination separately"
        ));
    }
    let name = from.name.replace(char::is_control, " ");
    CreateTenantRequest {
        tenant: imported_id(from.uid.as_deref(), &from.id).to_owned(),
        display_name: truncate_field("name", &name, limits::DISPLAY_NAME_BYTES_MAX, problems),
        labels: Some(convert_metadata(&from.id, &from.metadata, problems)),
        ..CreateTenantRequest::default()
    }
}

/// Returns an object's ID in Pushrail: its UID if that is a valid ID, and otherwise its ID in Svix.
pub(super) fn imported_id<'a>(uid: Option<&'a str>, svix_id: &'a str) -> &'a str {
    uid.filter(|uid| uid.parse::<TenantId>().is_ok())
        .unwrap_or(svix_id)
}

impl EndpointPlanner {
    /// Creates a planner. Fails if the header prefix is invalid.
    pub(super) fn new(header_prefix: &str) -> Result<Self, CliError> {
        let net = OutboundNetwork::new(NetConfig::default())
            .map_err(|error| CliError::new("import from Svix", error.to_string()))?;
        let planner = Self {
            header_prefix: header_prefix.to_owned(),
            net,
        };
        match planner.validation_error(PLACEHOLDER_SECRET, &Map::new()) {
            Some(reason) => Err(CliError::usage("use --header-prefix", reason)),
            None => Ok(planner),
        }
    }

    /// Converts an endpoint.
    pub(super) fn plan_endpoint(
        &self,
        application: &Application,
        from: &Endpoint,
        details: &EndpointDetails,
    ) -> EndpointPlan {
        let mut blockers = Vec::new();
        let mut omissions = Vec::new();
        blockers.extend(invalid_uid_warning(
            "the application's UID",
            application.uid.as_deref(),
            &application.id,
        ));
        blockers.extend(invalid_uid_warning("the UID", from.uid.as_deref(), &from.id));
        let (settings, credential) = self.settings_and_credential(from, details, &mut blockers);
        let rates = [
            from.throttle_rate,
            from.rate_limit,
            application.throttle_rate,
            application.rate_limit,
        ];
        let destination = CreateDestinationRequest {
            tenant: imported_id(application.uid.as_deref(), &application.id).to_owned(),
            destination: imported_id(from.uid.as_deref(), &from.id).to_owned(),
            kind: KIND.to_owned(),
            settings: settings.to_string(),
            credential: credential.to_string(),
            description: truncate_field(
                "description",
                &from.description,
                limits::DESCRIPTION_BYTES_MAX,
                &mut omissions,
            ),
            labels: Some(convert_metadata(&from.id, &from.metadata, &mut omissions)),
            rate_limit: rates.into_iter().flatten().min().unwrap_or_default(),
            transform: convert_transform(details, &mut blockers),
            ..CreateDestinationRequest::default()
        };

        let lists = split_patterns_into_routes(from, &mut blockers);
        let route = |(index, patterns): (usize, Vec<String>)| CreateRouteRequest {
            tenant: destination.tenant.clone(),
            route: match index {
                0 => from.id.clone(),
                _ => format!("{}.{}", from.id, index + 1),
            },
            destination: destination.destination.clone(),
            patterns,
            filter: from.channels.as_ref().map(channel_filter).unwrap_or_default(),
            disabled: from.disabled || !blockers.is_empty(),
            ..CreateRouteRequest::default()
        };
        let routes = lists.into_iter().enumerate().rev().map(route).collect();
        EndpointPlan {
            destination,
            routes,
            blockers,
            omissions,
        }
    }

    /// Returns the destination's settings and credential.
    fn settings_and_credential(
        &self,
        from: &Endpoint,
        details: &EndpointDetails,
        blockers: &mut Vec<String>,
    ) -> (Value, Value) {
        let (url, login) = split_url_and_basic_auth(&from.url);
        let mut requested = BTreeMap::from_iter(login.map(|login| ("authorization".to_owned(), login)));
        for (name, value) in &details.headers.headers {
            requested.insert(name.to_lowercase(), value.trim().to_owned());
        }
        let mut accepted = Map::new();
        for (name, value) in requested {
            accepted.insert(name.clone(), Value::String(value));
            if let Some(reason) = self.validation_error(PLACEHOLDER_SECRET, &accepted) {
                blockers.push(format!("the header `{name}` was not copied: {reason}"));
                accepted.remove(&name);
            }
        }
        for name in &details.headers.sensitive {
            blockers.push(format!("Svix withholds the value of the header `{name}`"));
        }
        if details.uses_oauth {
            blockers.push("the endpoint uses OAuth, and Svix withholds the client secret".to_owned());
        }
        if details.uses_mtls {
            blockers.push("the endpoint uses a client certificate, which is not imported".to_owned());
        }

        let (secret_headers, headers): (Map<String, Value>, Map<String, Value>) = accepted
            .into_iter()
            .partition(|(name, _)| matches!(name.as_str(), "authorization" | "cookie"));
        let mut credential = json!({ "headers": secret_headers });
        if ["whpk", "whsk"]
            .iter()
            .any(|prefix| details.secret.starts_with(prefix))
        {
            blockers.push("the signing key is an Ed25519 key, which Pushrail does not support".to_owned());
        } else if let Some(reason) = self.validation_error(&details.secret, &Map::new()) {
            blockers.push(format!("the signing secret was not copied: {reason}"));
        } else {
            credential["secret"] = json!(details.secret);
        }
        let settings = json!({
            "url": url,
            "headers": headers,
            "header_prefix": self.header_prefix,
            "retry_statuses": RETRY_STATUSES,
        });
        (settings, credential)
    }

    /// Returns why the webhook adapter rejects the header prefix, this secret or these headers, if it does.
    fn validation_error(&self, secret: &str, headers: &Map<String, Value>) -> Option<String> {
        let settings = json!({ "url": "https://example.com/", "header_prefix": self.header_prefix });
        let spec = DestinationSpec {
            kind: KIND.to_owned(),
            settings: settings.to_string().into(),
            credential: json!({ "secret": secret, "headers": headers }).to_string().into(),
            ..DestinationSpec::default()
        };
        let invalid = registry::open_destination_client(&spec, &self.net).err()?;
        invalid.into_iter().next().map(|first| first.reason)
    }
}

fn invalid_uid_warning(subject: &str, uid: Option<&str>, svix_id: &str) -> Option<String> {
    let uid = uid.filter(|uid| uid.parse::<TenantId>().is_err())?;
    Some(format!(
        "{subject} `{uid}` is not a valid ID (up to {} letters, digits, `-`, `_` and `.`), so {svix_id} is used instead",
        limits::NAME_BYTES_MAX
    ))
}

/// Removes the fragment, user name and password from a URL. Returns the URL, and the `authorization` header that Svix
/// sends for the user name and password.
fn split_url_and_basic_auth(text: &str) -> (String, Option<String>) {
    let Ok(mut url) = Url::parse(text) else {
        return (text.to_owned(), None);
    };
    url.set_fragment(None);
    let login = format!("{}:{}", url.username(), url.password().unwrap_or_default());
    if login == ":"
        || url
            .set_username("")
            .and_then(|()| url.set_password(None))
            .is_err()
    {
        return (url.into(), None);
    }
    let login: Vec<u8> = percent_decode_str(&login).collect();
    (url.into(), Some(format!("Basic {}", STANDARD.encode(login))))
}

fn convert_transform(details: &EndpointDetails, blockers: &mut Vec<String>) -> String {
    let from = &details.transformation;
    let Some(code) = from.code.as_ref() else {
        return String::new();
    };
    if !from.enabled {
        return String::new();
    }
    if from
        .variables
        .as_ref()
        .is_some_and(|variables| !variables.is_empty())
    {
        blockers.push("the transformation was not copied, because transforms have no variables".to_owned());
        return String::new();
    }
    code.clone()
}

/// Returns the endpoint's subscription as patterns, divided into lists that each fit into one route.
fn split_patterns_into_routes(from: &Endpoint, blockers: &mut Vec<String>) -> Vec<Vec<String>> {
    let Some(names) = from.event_types.as_ref().or(from.filter_types.as_ref()) else {
        return vec![vec!["**".to_owned()]];
    };
    let mut lists: Vec<Vec<String>> = Vec::new();
    for name in names {
        if let Err(error) = name.parse::<event::EventType>() {
            blockers.push(format!("a subscription was not copied: {error}"));
            continue;
        }
        let has_room = |list: &[String]| {
            let bytes: usize = list.iter().map(|pattern| pattern.len() + 1).sum();
            list.len() < limits::ROUTE_PATTERNS_MAX && bytes + name.len() < limits::ROUTE_PATTERNS_BYTES_MAX
        };
        match lists.last_mut() {
            Some(list) if has_room(list) => list.push(name.clone()),
            Some(_) | None => lists.push(vec![name.clone()]),
        }
    }
    lists
}

/// Returns a filter that matches an event whose attribute `channels` lists one of these channels. As in Svix, an event
/// without channels does not match.
fn channel_filter(channels: &BTreeSet<String>) -> String {
    let list = json!(channels);
    format!(r#"(attributes.channels ?? "").split(",").some(channel => {list}.includes(channel.trim()))"#)
}

/// Converts metadata to labels, and adds [`ORIGIN_LABEL`].
fn convert_metadata(
    svix_id: &str,
    metadata: &BTreeMap<String, String>,
    problems: &mut Vec<String>,
) -> Labels {
    let mut labels = BTreeMap::from([(ORIGIN_LABEL.to_owned(), svix_id.to_owned())]);
    let mut bytes = ORIGIN_LABEL.len() + svix_id.len();
    for (name, value) in metadata {
        let is_valid = (1..=limits::TEXT_NAME_BYTES_MAX).contains(&name.len())
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte))
            && name != ORIGIN_LABEL
            && value.len() <= limits::TEXT_BYTES_MAX
            && !value.contains(char::is_control);
        let size = name.len() + value.len();
        if is_valid && labels.len() < limits::TEXTS_MAX && bytes + size <= limits::TEXTS_BYTES_MAX {
            bytes += size;
            labels.insert(name.clone(), value.clone());
        } else {
            problems.push(format!(
                "the metadata `{name}` was not copied, because it does not fit into a label"
            ));
        }
    }
    Labels { labels }
}

fn truncate_field(field: &str, text: &str, bytes_max: usize, problems: &mut Vec<String>) -> String {
    if text.len() > bytes_max {
        problems.push(format!(
            "the {field} was shortened from {} to {bytes_max} bytes",
            text.len()
        ));
    }
    let mut text = text.to_owned();
    text.truncate(text.floor_char_boundary(bytes_max));
    text
}

#[cfg(test)]
mod fuzz;
#[cfg(test)]
mod tests;
