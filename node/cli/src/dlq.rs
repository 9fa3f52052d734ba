//! `pushrail dlq`: lists, replays and discards dead letters. If the user names dead letters by id, the command handles
//! them immediately. With `--all`, it starts a background job for all dead letters of a destination.

pub(crate) mod chosen;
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

use crate::change_args::Confirm;
use crate::connection_args::{ConnectionArgs, Fresh, Pages, RequestId, TenantFlag, number, text};
use crate::error::CliError;
use crate::filter_args::{self, FilterArgs};
use crate::replay_args::Rerun;
use crate::resource::{Resource, StateInfo};
use crate::session::{Output, Session, Trying as _};
use crate::times::Times;
use crate::{count, explain, format, json as to_json};

const LIST_EXAMPLES: &str = "\
Examples:
  pushrail dlq list --tenant acme --by-cause
  pushrail dlq list --tenant acme --destination shop --cause auth";
const REPLAY_EXAMPLES: &str = "\
Examples:
  pushrail dlq replay --tenant acme dlv_…
  pushrail dlq replay --tenant acme --all --destination shop --wait";
const DISCARD_EXAMPLES: &str = "\
Examples:
  pushrail dlq discard --tenant acme dlv_… --yes
  pushrail dlq discard --tenant acme --all --destination shop --cause rejected --yes";

/// Manage dead letters
#[derive(Debug, Args)]
pub struct Noun {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The subcommands of `pushrail dlq`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// List dead letters, newest first for each destination
    #[command(after_help = LIST_EXAMPLES)]
    List(List),
    /// Show a dead letter with all its attempts
    Show {
        /// ID of the delivery (dlv_…)
        #[arg(value_parser = text)]
        delivery: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        fresh: Fresh,
    },
    /// Resend dead letters with the same payload and event ID, and reset their retry count
    #[command(after_help = REPLAY_EXAMPLES)]
    Replay {
        #[command(flatten)]
        which: Which,
        /// Count the dead letters and show a chart of when they failed, without replaying them. Requires --all
        #[arg(long, requires = "all", conflicts_with_all = ["deliveries", "wait", "request_id"])]
        dry_run: bool,
        #[command(flatten)]
        rerun: Rerun,
    },
    /// Permanently discard dead letters. Their attempts are kept
    #[command(after_help = DISCARD_EXAMPLES)]
    Discard {
        #[command(flatten)]
        which: Which,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// Manage background jobs. Same as `pushrail jobs`
    #[command(subcommand)]
    Jobs(jobs::Verb),
}

/// The arguments of `dlq list`.
#[derive(Debug, Args)]
pub(crate) struct List {
    #[command(flatten)]
    tenant: TenantFlag,
    /// Only dead letters of this destination
    #[arg(long, value_parser = text)]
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
    #[arg(long, value_parser = number(1, 999))]
    status: Option<u32>,
    #[command(flatten)]
    filters: FilterArgs,
    #[command(flatten)]
    pages: Pages,
    #[command(flatten)]
    fresh: Fresh,
}

/// The dead letters to replay or discard.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("which").required(true).args(["deliveries", "all"])))]
pub(crate) struct Which {
    #[command(flatten)]
    tenant: TenantFlag,
    /// Delivery IDs (dlv_…), or - to read them from stdin, one per line. `dlq list --all -o name` prints IDs in this
    /// form
    #[arg(value_name = "DELIVERY", value_parser = text)]
    deliveries: Vec<String>,
    /// Process all of a destination's current dead letters in a background job
    #[arg(long, requires = "destination")]
    all: bool,
    /// ID of the destination. Requires --all
    #[arg(long, value_parser = text, requires = "all", conflicts_with = "deliveries")]
    destination: Option<String>,
    /// Only dead letters whose last attempt failed with this cause. `bystander` means that another event in the batch
    /// failed, `duplicate` that the receiver already had the event, and `missing` that the URL, table or queue does not
    /// exist
    #[arg(long, value_parser = filter_args::cause(), requires = "all", conflicts_with = "deliveries")]
    cause: Option<Cause>,
    /// Wait for the job to finish, and print its progress
    #[arg(long, requires = "all", conflicts_with = "deliveries")]
    wait: bool,
    /// Maximum number of events per second [default: as fast as the destination allows]
    #[arg(
        long,
        value_name = "EVENTS",
        requires = "all",
        conflicts_with = "deliveries",
        value_parser = number(1, limits::JOB_RATE_MAX)
    )]
    rate_limit: Option<u32>,
    #[command(flatten)]
    request: RequestId,
}

pub(crate) async fn run(session: &mut Session, verb: Verb) -> Result<(), CliError> {
    match verb {
        Verb::List(list) if list.by_cause => causes(session, list).await,
        Verb::List(list) => letters(session, list).await,
        Verb::Show {
            delivery,
            tenant,
            fresh,
        } => {
            let request = GetDeadLetterRequest {
                tenant: tenant.tenant,
                delivery: delivery.clone(),
                consistency: Some(fresh.consistency),
            };
            let answer = session.client.get_dead_letter(request).await;
            show(
                session,
                &answer.trying(|| format!("show dead letter {delivery}"))?,
            )
        }
        Verb::Replay {
            which, dry_run: true, ..
        } => {
            let request = CountDeadLettersRequest {
                tenant: which.tenant.tenant,
                destination: which.destination.unwrap_or_default(),
                cause: i32::from(which.cause.unwrap_or_default()),
                ..CountDeadLettersRequest::default()
            };
            count::dead_letters(session, request, which.rate_limit.unwrap_or_default()).await
        }
        Verb::Replay { which, rerun, .. } if which.all => {
            rerun.check(session, &which.tenant.tenant).await?;
            begin(session, which, DeadLetterJobKind::Replay, rerun).await
        }
        Verb::Replay { which, rerun, .. } => {
            rerun.check(session, &which.tenant.tenant).await?;
            chosen::replay(
                session,
                &which.tenant.tenant,
                which.deliveries,
                rerun,
                &which.request,
            )
            .await
        }
        Verb::Discard { which, confirm } => {
            confirm.check("discard dead letters")?;
            if which.all {
                return begin(session, which, DeadLetterJobKind::Discard, Rerun::default()).await;
            }
            chosen::discard(session, &which.tenant.tenant, which.deliveries, &which.request).await
        }
        Verb::Jobs(verb) => jobs::run(session, verb).await,
    }
}

async fn letters(session: &Session, list: List) -> Result<(), CliError> {
    let (since, until) = list.filters.period.span(session)?;
    let request = ListDeadLettersRequest {
        tenant: list.tenant.tenant,
        destination: list.destination.unwrap_or_default(),
        cause: i32::from(list.cause.unwrap_or_default()),
        status: list.status.unwrap_or_default(),
        order: list.filters.period.order(),
        event_type: list.filters.event_type.unwrap_or_default(),
        since,
        until,
        consistency: Some(list.fresh.consistency),
        ..ListDeadLettersRequest::default()
    };
    let tried = || format!("list dead letters of {}", request.tenant);
    let page = |page_size, page_token| {
        session.client.list_dead_letters(ListDeadLettersRequest {
            page_size,
            page_token,
            ..request.clone()
        })
    };
    session.list(&list.pages, tried, page).await
}

async fn causes(session: &Session, list: List) -> Result<(), CliError> {
    let request = ListDeadLetterCausesRequest {
        tenant: list.tenant.tenant,
        destination: list.destination.unwrap_or_default(),
        consistency: Some(list.fresh.consistency),
        ..ListDeadLetterCausesRequest::default()
    };
    let tried = || format!("count dead letters of {}", request.tenant);
    let page = |page_size, page_token| {
        session
            .client
            .list_dead_letter_causes(ListDeadLetterCausesRequest {
                page_size,
                page_token,
                ..request.clone()
            })
    };
    session.list(&list.pages, tried, page).await
}

async fn begin(
    session: &Session,
    which: Which,
    kind: DeadLetterJobKind,
    rerun: Rerun,
) -> Result<(), CliError> {
    let wish = jobs::NewJob {
        tenant: which.tenant.tenant,
        kind,
        rerun,
        destination: which.destination.unwrap_or_default(),
        cause: which.cause.unwrap_or_default(),
        rate_limit: which.rate_limit.unwrap_or_default(),
    };
    jobs::begin(session, wish, which.wait, &which.request).await
}

fn show(session: &Session, answer: &GetDeadLetterResponse) -> Result<(), CliError> {
    let reflected = StateInfo::new(&answer.applied, answer.age);
    let letter = answer.dead_letter.clone().unwrap_or_default();
    let event = answer.event.clone().unwrap_or_default();
    let size = usize::try_from(answer.payload_bytes).unwrap_or_default();
    let mut text = format!(
        "{}  {}  ({}, {})\n",
        event.event,
        event.event_type,
        event.content_type,
        format::bytes(size)
    );
    text.push_str(&format!(
        "died       {}: {}\n",
        session.times.with_distance(letter.died),
        format::death_in_words(letter.reason)
    ));
    text.push_str(&format!(
        "kept until {}\n\n",
        session.times.moment(answer.kept_until)
    ));
    if let Some(story) = &answer.story {
        explain::one_delivery(&mut text, &event.tenant, story, &session.times);
    }
    let value = json!({
        "letter": of(&letter),
        "event": to_json::event(&event, false),
        "payload_bytes": answer.payload_bytes,
        "story": answer.story.as_ref().map(to_json::explained_delivery),
        "kept_until": to_json::time(answer.kept_until),
    });
    session.show(&Output {
        text,
        json: reflected.beside("dead_letter", value),
        names: vec![letter.delivery],
    })?;
    session.reflects(&reflected);
    Ok(())
}

impl Resource for DeadLetterCause {
    const ONE: &'static str = "cause";
    const MANY: &'static str = "causes";
    const HEADS: &'static [&'static str] = &["destination", "cause", "dead"];

    fn id(&self) -> String {
        format::cause(self.cause)
    }

    fn row(&self, _: &Times) -> Vec<String> {
        vec![
            self.destination.clone(),
            format::plain(&format::cause(self.cause)),
            self.dead.to_string(),
        ]
    }

    fn json(&self) -> Value {
        json!({ "destination": self.destination, "cause": format::cause(self.cause), "dead": self.dead })
    }
}

impl Resource for DeadLetter {
    const ONE: &'static str = "dead_letter";
    const MANY: &'static str = "dead_letters";
    const HEADS: &'static [&'static str] = &[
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
    const OPTIONAL: &'static [&'static str] = &["attempts", "reason", "detail", "type"];

    fn id(&self) -> String {
        self.delivery.clone()
    }

    fn row(&self, times: &Times) -> Vec<String> {
        vec![
            self.delivery.clone(),
            self.destination.clone(),
            self.event_type.clone(),
            times.moment(self.died),
            format::plain(&format::death(self.reason)),
            format::plain(&format::cause(self.cause)),
            self.status
                .map_or_else(|| "-".to_owned(), |status| status.to_string()),
            self.attempts_made.to_string(),
            self.detail.clone(),
        ]
    }

    fn json(&self) -> Value {
        of(self)
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        which: Which,
    }

    #[test]
    fn job_flags_are_rejected_together_with_delivery_ids() {
        let read = |line: &str| Line::try_parse_from(format!("x --tenant acme {line}").split_whitespace());

        assert!(read("dlv_1 dlv_2").is_ok());
        assert!(read("--all --destination hook --cause auth --wait").is_ok());
        for ignored in ["--destination hook", "--cause auth", "--wait", "--rate-limit 5"] {
            assert!(read(&format!("{ignored} dlv_1")).is_err(), "{ignored}");
        }
    }
}
