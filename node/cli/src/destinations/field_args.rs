//! Implements `pushrail destinations list`. Also defines the flags for a destination's general fields, which `create`
//! and `update` share.

use std::collections::BTreeMap;
use std::time::Duration;

use clap::Args;
use clap::builder::StringValueParser;
use pushrail_api::v1::{
    CreateDestinationRequest, Destination, DestinationState, HealthStatus, Labels, ListDestinationsRequest,
    UpdateDestinationRequest,
};
use pushrail_model::limits;
use pushrail_model::units::format_duration;

use crate::connection_args::{
    ConsistencyFlag, PagingFlags, parse_id_or_address, parse_non_empty, range_parser,
};
use crate::destinations::health::HealthList;
use crate::destinations::retry::RetryFlags;
use crate::destinations::show::describe_retry_policy;
use crate::error::CliError;
use crate::filter_args::health;
use crate::format;
use crate::free_text::FreeTextParser;
use crate::input::parse_name_value;
use crate::preview::TransformFlags;
use crate::session::Session;
use crate::times;

/// The flags that `destinations create` and `destinations update` share.
#[derive(Debug, Args)]
pub(super) struct FieldArgs {
    /// Maximum number of concurrent requests, from 1 to 256. The default for a new destination is 16. For Snowflake,
    /// the default is 2, and the value 16 is also treated as 2
    #[arg(long, value_name = "NUMBER", value_parser = range_parser(1, limits::DESTINATION_CONCURRENCY_MAX))]
    concurrency: Option<u32>,
    /// Maximum number of events per second, on average. 0 means no limit, unless the destination type has its own
    #[arg(long, value_name = "NUMBER", value_parser = range_parser(0, limits::DESTINATION_RATE_MAX))]
    rate_limit: Option<u32>,
    /// Whether a dead letter blocks later events with the same ordering key until it is replayed, is discarded or
    /// expires. The default for a new destination is false
    #[arg(long, value_name = "BOOL")]
    hold_behind_dead: Option<bool>,
    /// Disable the destination when every attempt has failed for this long: 1h to 30d, or never. The default for a new
    /// destination is 5d
    #[arg(long, value_name = "DURATION", value_parser = parse_duration_or_never)]
    disable_after: Option<Duration>,
    #[command(flatten)]
    transform: TransformFlags,
    /// Your own description of the destination
    #[arg(long, allow_hyphen_values = true, value_parser = FreeTextParser(StringValueParser::new()))]
    description: Option<String>,
    /// A label, such as team=payments. An empty value removes the label. Can be repeated
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = parse_name_value)]
    labels: Vec<(String, String)>,
    #[command(flatten)]
    retry: RetryFlags,
}

/// Parses a duration, or `never` as zero.
fn parse_duration_or_never(text: &str) -> Result<Duration, String> {
    match text {
        "never" => Ok(Duration::ZERO),
        text => times::parse_duration(text).map_err(|reason| format!("{reason}, or never")),
    }
}

impl FieldArgs {
    /// Adds the flags to a create request.
    pub(super) fn apply_to_create(&self, request: CreateDestinationRequest) -> CreateDestinationRequest {
        CreateDestinationRequest {
            retry: self.retry.to_policy(),
            concurrency: self.concurrency.unwrap_or_default(),
            description: self.description.clone().unwrap_or_default(),
            labels: self.merge_labels(BTreeMap::new()),
            rate_limit: self.rate_limit.unwrap_or_default(),
            hold_behind_dead: self.hold_behind_dead.unwrap_or_default(),
            transform: self.transform.clone().read_source_code().unwrap_or_default(),
            disable_after: self.disable_after.map(times::duration_to_proto),
            ..request
        }
    }

    /// Adds the flags to an update request. `current` is the current destination.
    pub(super) fn apply_to_update(
        &self,
        request: UpdateDestinationRequest,
        current: &Destination,
    ) -> UpdateDestinationRequest {
        UpdateDestinationRequest {
            retry: self.retry.to_policy(),
            concurrency: self.concurrency,
            description: self.description.clone(),
            labels: self.merge_labels(current.labels.clone()),
            rate_limit: self.rate_limit,
            hold_behind_dead: self.hold_behind_dead,
            transform: self.transform.clone().read_source_code(),
            disable_after: self.disable_after.map(times::duration_to_proto),
            ..request
        }
    }
}

impl FieldArgs {
    fn merge_labels(&self, mut labels: BTreeMap<String, String>) -> Option<Labels> {
        labels.extend(self.labels.iter().cloned());
        labels.retain(|_, text| !text.is_empty());
        (!self.labels.is_empty()).then_some(Labels { labels })
    }
}

/// The arguments of `destinations list`.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    /// ID of the tenant [default: all tenants]
    #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = parse_id_or_address)]
    tenant: Option<String>,
    /// Only destinations with this health. Separate several values with commas
    #[arg(long, value_delimiter = ',', value_parser = health())]
    health: Vec<HealthStatus>,
    /// Only destinations of this type
    #[arg(long, visible_alias = "type", value_parser = parse_non_empty)]
    kind: Option<String>,
    /// Only destinations with this label. Can be repeated
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = parse_name_value)]
    labels: Vec<(String, String)>,
    #[command(flatten)]
    pages: PagingFlags,
    #[command(flatten)]
    fresh: ConsistencyFlag,
}

/// Lists destinations.
pub(super) async fn list(session: &Session, list: ListArgs) -> Result<(), CliError> {
    let request = ListDestinationsRequest {
        tenant: list.tenant.unwrap_or_default(),
        health: list.health.into_iter().map(i32::from).collect(),
        kind: list.kind.unwrap_or_default(),
        labels: list.labels.into_iter().collect(),
        consistency: Some(list.fresh.consistency),
        ..ListDestinationsRequest::default()
    };
    let action = || match request.tenant.as_str() {
        "" => "list destinations of all tenants".to_owned(),
        tenant => format!("list destinations of {tenant}"),
    };
    let page = |page_size, page_token| {
        session.client.list_destinations(ListDestinationsRequest {
            page_size,
            page_token,
            ..request.clone()
        })
    };
    if request.tenant.is_empty() || !request.health.is_empty() {
        let page = |page_size, page_token| async move { page(page_size, page_token).await.map(HealthList) };
        return session.list_and_print(&list.pages, action, page).await;
    }
    session.list_and_print(&list.pages, action, page).await
}

/// Returns a name and a value to print for each destination field that `FieldArgs` has a flag for.
pub(super) fn detail_rows(destination: &Destination) -> Vec<(&'static str, String)> {
    let labels = destination.labels.iter();
    let labels = labels.map(|(name, text)| format!("{name}={text}"));
    vec![
        ("description", destination.description.clone()),
        ("labels", labels.collect::<Vec<_>>().join(", ")),
        ("retries", describe_retry_policy(destination.retry.as_ref())),
        ("concurrency", destination.concurrency.to_string()),
        (
            "rate limit",
            match destination.rate_limit {
                0 => "none".to_owned(),
                1 => "1 event per second".to_owned(),
                rate_limit => format!("{rate_limit} events per second"),
            },
        ),
        (
            "ordering",
            if destination.hold_behind_dead {
                "events wait behind a dead letter with the same ordering key"
            } else {
                "a dead letter does not block later events with the same ordering key"
            }
            .to_owned(),
        ),
        ("disabled", describe_disabled_state(destination)),
        ("transform", format::script_preview(&destination.transform)),
    ]
}

/// Describes whether the destination is disabled, and under which condition Pushrail disables it automatically.
fn describe_disabled_state(destination: &Destination) -> String {
    let after = destination
        .disable_after
        .and_then(|after| Duration::try_from(after).ok());
    let condition = match after.filter(|after| !after.is_zero()) {
        Some(after) => format!("if every attempt fails for {}", format_duration(after)),
        None => "only if the receiver requests it, as a webhook does with 410 Gone".to_owned(),
    };
    match destination.state() {
        DestinationState::Disabled => format!("yes; once resumed, it will be disabled again {condition}"),
        DestinationState::Active
        | DestinationState::Paused
        | DestinationState::Removed
        | DestinationState::Unspecified => format!("no; it will be disabled {condition}"),
    }
}
