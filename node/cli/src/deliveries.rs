//! `pushrail deliveries`: lists, shows, retries, replays and backfills deliveries, and recovers a destination.

mod backfill;
mod get;
mod recover;
mod replay;
mod retry;

use clap::{Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{Delivery, DeliveryState, ListDeliveriesRequest};
use serde_json::Value;

use crate::connection_args::{ConnectionArgs, ConsistencyFlag, PagingFlags, TenantFlag, parse_non_empty};
use crate::error::CliError;
use crate::filter_args::{self, FilterArgs};
use crate::format;
use crate::resource::Resource;
use crate::session::Session;
use crate::times::TimeFormatter;

const LIST_EXAMPLES: &str = "\
Examples:
  pushrail deliveries list --tenant acme --destination shop --state scheduled";
const RETRY_EXAMPLES: &str = "\
Examples:
  pushrail deliveries retry --tenant acme dlv_…
  pushrail deliveries retry --tenant acme --all --destination shop --wait";
const REPLAY_EXAMPLES: &str = "\
Examples:
  pushrail deliveries replay --tenant acme --since 2h --dry-run
  pushrail deliveries replay --tenant acme --since 2h --destination shop --failed --wait";
const RECOVER_EXAMPLES: &str = "\
Examples:
  pushrail deliveries recover --tenant acme --destination shop --dry-run
  pushrail deliveries recover --tenant acme --destination shop --wait";
const BACKFILL_EXAMPLES: &str = "\
Examples:
  pushrail deliveries backfill --tenant acme --destination lake --since 7d --dry-run
  pushrail deliveries backfill --tenant acme --destination lake --since 7d --wait";

/// List, retry, replay, recover and backfill deliveries
#[derive(Debug, Args)]
pub struct DeliveriesArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: DeliveriesCommand,
}

/// The subcommands of `pushrail deliveries`.
#[derive(Debug, Subcommand)]
pub(crate) enum DeliveriesCommand {
    /// List a tenant's deliveries, newest event first
    #[command(after_help = LIST_EXAMPLES)]
    List(ListArgs),
    /// Show a delivery with its attempts and what happens next
    #[command(alias = "show")]
    Get(get::GetArgs),
    /// Immediately send deliveries that are waiting for a retry. Select them by ID or by destination
    #[command(after_help = RETRY_EXAMPLES)]
    Retry(retry::RetryArgs),
    /// Resend the events of a time range to one destination or to all, in a background job
    #[command(after_help = REPLAY_EXAMPLES)]
    Replay(replay::ReplayRangeArgs),
    /// After an outage, send a destination's waiting deliveries and dead letters, in a background job
    #[command(after_help = RECOVER_EXAMPLES)]
    Recover(recover::RecoverArgs),
    /// Send a destination the stored events that were never routed to it, in a background job
    #[command(after_help = BACKFILL_EXAMPLES)]
    Backfill(backfill::BackfillArgs),
}

/// The arguments of `deliveries list`.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    tenant: TenantFlag,
    /// Only deliveries to this destination
    #[arg(long, value_parser = parse_non_empty)]
    destination: Option<String>,
    /// Only deliveries in this state. `failed` means `dead`, and `waiting` means `scheduled`
    #[arg(long, value_parser = filter_args::state())]
    state: Option<DeliveryState>,
    #[command(flatten)]
    filters: FilterArgs,
    #[command(flatten)]
    pages: PagingFlags,
    #[command(flatten)]
    fresh: ConsistencyFlag,
}

pub(crate) async fn run(session: &mut Session, command: DeliveriesCommand) -> Result<(), CliError> {
    match command {
        DeliveriesCommand::List(list) => self::list(session, list).await,
        DeliveriesCommand::Get(get) => get::run(session, get).await,
        DeliveriesCommand::Retry(retry) => retry::run(session, retry).await,
        DeliveriesCommand::Replay(replay) => replay::run(session, replay).await,
        DeliveriesCommand::Recover(recover) => recover::run(session, recover).await,
        DeliveriesCommand::Backfill(backfill) => backfill::run(session, backfill).await,
    }
}

async fn list(session: &Session, list: ListArgs) -> Result<(), CliError> {
    let (since, until) = list.filters.period.parse_bounds(session)?;
    let request = ListDeliveriesRequest {
        tenant: list.tenant.tenant,
        destination: list.destination.unwrap_or_default(),
        state: i32::from(list.state.unwrap_or_default()),
        order: list.filters.period.order(),
        event_type: list.filters.event_type.to_proto(),
        since,
        until,
        consistency: Some(list.fresh.consistency),
        ..ListDeliveriesRequest::default()
    };
    let page = |page_size, page_token| {
        session.client.list_deliveries(ListDeliveriesRequest {
            page_size,
            page_token,
            ..request.clone()
        })
    };
    session
        .list_and_print(&list.pages, || "list deliveries".to_owned(), page)
        .await
}

impl Resource for Delivery {
    const SINGULAR: &'static str = "delivery";
    const PLURAL: &'static str = "deliveries";
    const HEADERS: &'static [&'static str] = &[
        "delivery",
        "destination",
        "type",
        "accepted",
        "state",
        "due or ended",
        "run",
        "attempts",
    ];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["run", "accepted", "due or ended", "type"];

    fn id(&self) -> String {
        self.delivery.clone()
    }

    fn table_row(&self, times: &TimeFormatter) -> Vec<String> {
        vec![
            self.delivery.clone(),
            self.destination.clone(),
            self.event_type.clone(),
            times.format_time(self.accepted),
            if self.excluded {
                "excluded".to_owned()
            } else {
                format::humanize_enum_name(&format::delivery_state(self.state))
            },
            times.format_time(self.due.or(self.ended)),
            self.run.to_string(),
            self.attempts_made.to_string(),
        ]
    }

    fn to_json(&self) -> Value {
        of(self)
    }
}
