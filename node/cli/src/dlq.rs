//! `pushrail dlq`: lists, replays and discards dead letters. If the user names dead letters by id, the command handles
//! them immediately. With `--all`, it starts a background job for all dead letters of a destination.

pub(crate) mod by_id;
pub(crate) mod jobs;
pub(crate) mod outcome;
mod watch;

use clap::{ArgGroup, Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{
    Cause, CountDeadLettersRequest, DeadLetter, DeadLetterCause, DeadLetterJobKind, GetDeadLetterRequest,
    GetDeadLetterResponse, ListDeadLetterCausesRequest, ListDeadLettersRequest,
};
use pushrail_model::limits;
use serde_json::{Value, json};

use crate::change_args::ConfirmFlag;
use crate::connection_args::{
    ConnectionArgs, ConsistencyFlag, PagingFlags, RequestIdFlag, TenantFlag, parse_non_empty, range_parser,
};
use crate::error::CliError;
use crate::filter_args::{self, FilterArgs};
use crate::replay_args::RerunFlags;
use crate::resource::{Resource, StateFreshness};
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::times::TimeFormatter;
use crate::{count, explain, format, json as to_json};

const LIST_EXAMPLES: &str = "\
Examples:
  pushrail dlq list --tenant acme --by-cause
  pushrail dlq list --tenant acme --destination shop --cause auth";
const REPLAY_EXAMPLES: &str = "\
Examples:
  pushrail dlq replay --tenant acme dlv_…
  pushrail dlq replay --tenant acme --all --destination shop --wait
  pushrail dlq replay --tenant acme --all --destination shop --type 'order.*'";
const DISCARD_EXAMPLES: &str = "\
Examples:
  pushrail dlq discard --tenant acme dlv_… --yes
  pushrail dlq discard --tenant acme --all --destination shop --cause rejected --yes";

/// Manage dead letters
#[derive(Debug, Args)]
pub struct DlqArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: DlqCommand,
}

/// The subcommands of `pushrail dlq`.
#[derive(Debug, Subcommand)]
pub(crate) enum DlqCommand {
    /// List dead letters, newest first for each destination
    #[command(after_help = LIST_EXAMPLES)]
    List(ListArgs),
    /// Show a dead letter with all its attempts
    #[command(visible_alias = "get")]
    Show {
        /// ID of the delivery (dlv_…)
        #[arg(value_parser = parse_non_empty)]
        delivery: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// Resend dead letters with the same payload and event ID, and reset their retry count
    #[command(after_help = REPLAY_EXAMPLES)]
    Replay {
        #[command(flatten)]
        selection: DeadLetterSelection,
        /// Count the dead letters and show a chart of when they failed, without replaying them. Requires --all
        #[arg(long, requires = "all", conflicts_with_all = ["deliveries", "wait", "request_id"])]
        dry_run: bool,
        #[command(flatten)]
        rerun: RerunFlags,
    },
    /// Permanently discard dead letters. Their attempts are kept
    #[command(after_help = DISCARD_EXAMPLES)]
    Discard {
        #[command(flatten)]
        selection: DeadLetterSelection,
        #[command(flatten)]
        confirm: ConfirmFlag,
    },
    /// Manage background jobs. Same as `pushrail jobs`
    #[command(subcommand)]
    Jobs(jobs::JobsCommand),
}

/// The arguments of `dlq list`.
#[derive(Debug, Args)]
pub(crate) struct ListArgs {
    #[command(flatten)]
    tenant: TenantFlag,
    /// Only dead letters of this destination
    #[arg(long, value_parser = parse_non_empty)]
    destination: Option<String>,
    /// Count dead letters by cause instead of listing them
    #[arg(long, conflicts_with_all = ["cause", "status", "event_type", "since", "until", "oldest_first"])]
    by_cause: bool,
    /// Only dead letters whose last attempt failed with this cause. `bystander` means that another event in the batch
    /// failed, `duplicate` that the receiver already had the event, and `missing` that the URL, table or queue does not
    /// exist
    #[arg(long, value_parser = filter_args::cause())]
    cause: Option<Cause>,
    /// Only dead letters whose last attempt had this response status, such as 401
    #[arg(long, value_parser = range_parser(1, 999))]
    status: Option<u32>,
    #[command(flatten)]
    filters: FilterArgs,
    #[command(flatten)]
    pages: PagingFlags,
    #[command(flatten)]
    fresh: ConsistencyFlag,
}

/// The dead letters to replay or discard.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("which").required(true).args(["deliveries", "all"])))]
pub(crate) struct DeadLetterSelection {
    #[command(flatten)]
    tenant: TenantFlag,
    /// Delivery IDs (dlv_…), or - to read them from stdin, one per line. `dlq list --all -o name` prints IDs in this
    /// form
    #[arg(value_name = "DELIVERY", value_parser = parse_non_empty)]
    deliveries: Vec<String>,
    /// Process all of a destination's current dead letters in a background job
    #[arg(long, requires = "destination")]
    all: bool,
    /// ID of the destination. Requires --all
    #[arg(long, value_parser = parse_non_empty, requires = "all", conflicts_with = "deliveries")]
    destination: Option<String>,
    /// Only dead letters whose last attempt failed with this cause. `bystander` means that another event in the batch
    /// failed, `duplicate` that the receiver already had the event, and `missing` that the URL, table or queue does not
    /// exist
    #[arg(long, value_parser = filter_args::cause(), requires = "all", conflicts_with = "deliveries")]
    cause: Option<Cause>,
    /// Only events whose type matches this pattern, such as order.paid or 'order.*'. Can be repeated. Requires --all
    #[arg(
        long = "type",
        value_name = "PATTERN",
        value_parser = parse_non_empty,
        requires = "all",
        conflicts_with = "deliveries"
    )]
    event_types: Vec<String>,
    /// Wait for the job to finish, and print its progress
    #[arg(long, requires = "all", conflicts_with = "deliveries")]
    wait: bool,
    /// Maximum number of events per second [default: as fast as the destination allows]
    #[arg(
        long,
        value_name = "EVENTS",
        requires = "all",
        conflicts_with = "deliveries",
        value_parser = range_parser(1, limits::JOB_RATE_MAX)
    )]
    rate_limit: Option<u32>,
    #[command(flatten)]
    request: RequestIdFlag,
}

pub(crate) async fn run(session: &mut Session, command: DlqCommand) -> Result<(), CliError> {
    match command {
        DlqCommand::List(list) if list.by_cause => list_causes(session, list).await,
        DlqCommand::List(list) => list_dead_letters(session, list).await,
        DlqCommand::Show {
            delivery,
            tenant,
            fresh,
        } => {
            let request = GetDeadLetterRequest {
                tenant: tenant.tenant,
                delivery: delivery.clone(),
                consistency: Some(fresh.consistency),
            };
            let response = session.client.get_dead_letter(request).await;
            print_dead_letter(
                session,
                &response.with_action(|| format!("show dead letter {delivery}"))?,
            )
        }
        DlqCommand::Replay {
            selection,
            dry_run: true,
            ..
        } => {
            let request = CountDeadLettersRequest {
                tenant: selection.tenant.tenant,
                destination: selection.destination.unwrap_or_default(),
                cause: i32::from(selection.cause.unwrap_or_default()),
                event_type: selection.event_types.join(","),
                ..CountDeadLettersRequest::default()
            };
            count::print_dead_letter_counts(session, request, selection.rate_limit.unwrap_or_default()).await
        }
        DlqCommand::Replay { selection, rerun, .. } if selection.all => {
            rerun.check_supported(session, &selection.tenant.tenant).await?;
            start_job(session, selection, DeadLetterJobKind::Replay, rerun).await
        }
        DlqCommand::Replay { selection, rerun, .. } => {
            rerun.check_supported(session, &selection.tenant.tenant).await?;
            by_id::replay(
                session,
                &selection.tenant.tenant,
                selection.deliveries,
                rerun,
                &selection.request,
            )
            .await
        }
        DlqCommand::Discard { selection, confirm } => {
            confirm.require_yes("discard dead letters")?;
            if selection.all {
                return start_job(
                    session,
                    selection,
                    DeadLetterJobKind::Discard,
                    RerunFlags::default(),
                )
                .await;
            }
            by_id::discard(
                session,
                &selection.tenant.tenant,
                selection.deliveries,
                &selection.request,
            )
            .await
        }
        DlqCommand::Jobs(command) => jobs::run(session, command).await,
    }
}

async fn list_dead_letters(session: &Session, list: ListArgs) -> Result<(), CliError> {
    let (since, until) = list.filters.period.parse_bounds(session)?;
    let request = ListDeadLettersRequest {
        tenant: list.tenant.tenant,
        destination: list.destination.unwrap_or_default(),
        cause: i32::from(list.cause.unwrap_or_default()),
        status: list.status.unwrap_or_default(),
        order: list.filters.period.order(),
        event_type: list.filters.event_type.to_proto(),
        since,
        until,
        consistency: Some(list.fresh.consistency),
        ..ListDeadLettersRequest::default()
    };
    let action = || format!("list dead letters of {}", request.tenant);
    let page = |page_size, page_token| {
        session.client.list_dead_letters(ListDeadLettersRequest {
            page_size,
            page_token,
            ..request.clone()
        })
    };
    session.list_and_print(&list.pages, action, page).await
}

async fn list_causes(session: &Session, list: ListArgs) -> Result<(), CliError> {
    let request = ListDeadLetterCausesRequest {
        tenant: list.tenant.tenant,
        destination: list.destination.unwrap_or_default(),
        consistency: Some(list.fresh.consistency),
        ..ListDeadLetterCausesRequest::default()
    };
    let action = || format!("count dead letters of {}", request.tenant);
    let page = |page_size, page_token| {
        session
            .client
            .list_dead_letter_causes(ListDeadLetterCausesRequest {
                page_size,
                page_token,
                ..request.clone()
            })
    };
    session.list_and_print(&list.pages, action, page).await
}

async fn start_job(
    session: &Session,
    selection: DeadLetterSelection,
    kind: DeadLetterJobKind,
    rerun: RerunFlags,
) -> Result<(), CliError> {
    let new_job = jobs::NewJob {
        tenant: selection.tenant.tenant,
        kind,
        rerun,
        destination: selection.destination.unwrap_or_default(),
        cause: selection.cause.unwrap_or_default(),
        event_type: selection.event_types.join(","),
        rate_limit: selection.rate_limit.unwrap_or_default(),
    };
    jobs::start_job(session, new_job, selection.wait, &selection.request).await
}

fn print_dead_letter(session: &Session, response: &GetDeadLetterResponse) -> Result<(), CliError> {
    let state_info = StateFreshness::new(&response.applied, response.age);
    let letter = response.dead_letter.clone().unwrap_or_default();
    let event = response.event.clone().unwrap_or_default();
    let size = usize::try_from(response.payload_bytes).unwrap_or_default();
    let mut text = format!(
        "{}  {}  ({}, {})\n",
        event.event,
        event.event_type,
        event.content_type,
        format::format_bytes(size)
    );
    text.push_str(&format!(
        "died       {}: {}\n",
        session.times.format_with_relative(letter.died),
        explain::describe_death(&response.story.clone().unwrap_or_default(), letter.reason())
    ));
    text.push_str(&format!(
        "kept until {}\n\n",
        session.times.format_time(response.kept_until)
    ));
    if let Some(explanation) = &response.story {
        explain::write_delivery(&mut text, &event.tenant, explanation, &session.times);
    }
    let value = json!({
        "letter": of(&letter),
        "event": to_json::from_event(&event, false),
        "payload_bytes": response.payload_bytes,
        "story": response.story.as_ref().map(to_json::from_explained_delivery),
        "kept_until": to_json::from_timestamp(response.kept_until),
    });
    session.print_output(&CommandOutput {
        text,
        json: state_info.wrap_in_json_object("dead_letter", value),
        names: vec![letter.delivery],
    })?;
    session.print_state_freshness(&state_info);
    Ok(())
}

impl Resource for DeadLetterCause {
    const SINGULAR: &'static str = "cause";
    const PLURAL: &'static str = "causes";
    const HEADERS: &'static [&'static str] = &["destination", "cause", "dead"];

    fn id(&self) -> String {
        format::cause(self.cause)
    }

    fn table_row(&self, _: &TimeFormatter) -> Vec<String> {
        vec![
            self.destination.clone(),
            format::humanize_enum_name(&format::cause(self.cause)),
            self.dead.to_string(),
        ]
    }

    fn to_json(&self) -> Value {
        json!({ "destination": self.destination, "cause": format::cause(self.cause), "dead": self.dead })
    }
}

impl Resource for DeadLetter {
    const SINGULAR: &'static str = "dead_letter";
    const PLURAL: &'static str = "dead_letters";
    const HEADERS: &'static [&'static str] = &[
        "delivery",
        "destination",
        "type",
        "died",
        "reason",
        "cause",
        "status",
        "attempts",
        "detail",
    ];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["attempts", "reason", "detail", "type"];

    fn id(&self) -> String {
        self.delivery.clone()
    }

    fn table_row(&self, times: &TimeFormatter) -> Vec<String> {
        vec![
            self.delivery.clone(),
            self.destination.clone(),
            self.event_type.clone(),
            times.format_time(self.died),
            format::humanize_enum_name(&format::death(self.reason)),
            format::humanize_enum_name(&format::cause(self.cause)),
            self.status
                .map_or_else(|| "-".to_owned(), |status| status.to_string()),
            self.attempts_made.to_string(),
            if self.not_sent {
                format!("not sent: {}", self.detail)
            } else {
                self.detail.clone()
            },
        ]
    }

    fn to_json(&self) -> Value {
        of(self)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct TestCli {
        #[command(flatten)]
        selection: DeadLetterSelection,
    }

    #[test]
    fn job_flags_conflict_with_delivery_ids() {
        let read = |line: &str| TestCli::try_parse_from(format!("x --tenant acme {line}").split_whitespace());

        assert!(read("dlv_1 dlv_2").is_ok());
        assert!(read("--all --destination hook --cause auth --wait").is_ok());
        for ignored in [
            "--destination hook",
            "--cause auth",
            "--type a.*",
            "--wait",
            "--rate-limit 5",
        ] {
            assert!(read(&format!("{ignored} dlv_1")).is_err(), "{ignored}");
        }
    }
}
