//! `pushrail listen`: prints a tenant's events as they arrive and forwards them to a local program. It changes nothing
//! on the cluster.
//!
//! Invariant: the position in the event stream advances past an event only after that event has been handled, so a run
//! that resumes from the position misses no event.

use std::path::PathBuf;
use std::time::SystemTime;

use clap::Args;
use pushrail_api::v1::{
    Consistency, Event, ListEventsRequest, ListEventsResponse, Order, TestDestinationResponse, consistency,
};
use pushrail_model::ids::{EventId, EventSeq, TenantId};
use pushrail_model::shard::Partition;

use crate::connection_args::{ConnectionArgs, OutputFormat, TenantFlag, parse_non_empty};
use crate::error::CliError;
use crate::filter_args::parse_time_flag;
use crate::follow::{self, RetryingCaller};
use crate::listen::forward::{ForwardOptions, Forwarder};
use crate::session::{ErrorContext as _, Session};
use crate::stdout::PipeState;
use crate::times;

mod forward;
mod line;

/// The number of events fetched per call.
const PAGE_SIZE: u32 = 100;
const ACTION: &str = "listen for events";

/// Print a tenant's events as they arrive, or forward them to a local webhook receiver
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  pushrail listen --tenant acme --forward-to http://localhost:3000/hook
  pushrail listen --tenant acme --forward-to 3000 --timeout 10m
  pushrail listen --tenant acme --type 'order.*' --since 10m")]
pub struct ListenArgs {
    #[command(flatten)]
    pub(crate) options: ListenOptions,
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

/// The events to receive, and where to forward them.
#[derive(Debug, Args)]
pub(crate) struct ListenOptions {
    #[command(flatten)]
    tenant: TenantFlag,
    /// Forward each event as a signed webhook to this URL, such as http://localhost:3000/hook, or to this port on
    /// localhost, such as 3000. Events are sent one at a time and are not retried. The receiver has 20 seconds to
    /// respond, unless you set --timeout. Without this flag, events are only printed
    #[arg(long, value_name = "URL", value_parser = parse_non_empty)]
    forward_to: Option<String>,
    /// Trust any certificate of the receiver, such as a self-signed one. The nodes' certificates are still verified
    #[arg(long, requires = "forward_to")]
    skip_verify: bool,
    /// Only events whose type matches this pattern, such as 'order.*'. Can be repeated
    #[arg(long = "type", value_name = "PATTERN", value_delimiter = ',', value_parser = parse_non_empty)]
    event_types: Vec<String>,
    /// Start with events accepted at or after this time, such as 10m (ago) or 08:26 [default: now]
    #[arg(
        long,
        value_name = "TIME",
        allow_hyphen_values = true,
        conflicts_with = "after"
    )]
    since: Option<String>,
    /// Start after the event with this ID, to continue where an earlier `listen` stopped
    #[arg(long, value_name = "EVENT", value_parser = parse_non_empty)]
    after: Option<String>,
    /// File with the signing secret (whsec_…), or - for stdin [default: generate a secret and print it]
    #[arg(long, value_name = "FILE", requires = "forward_to")]
    secret_file: Option<PathBuf>,
}

pub(crate) async fn run(session: &Session, args: ListenOptions) -> Result<(), CliError> {
    let options = ForwardOptions {
        secret_file: args.secret_file.as_deref(),
        timeout: session.timeout,
        skips_verify: args.skip_verify,
    };
    let forwarder = match &args.forward_to {
        Some(url) => Some(Forwarder::new(url, options)?),
        None => None,
    };
    let since = args.since.as_deref();
    let since = since
        .map(|text| parse_time_flag(session, "--since", text))
        .transpose()?;
    let from = match (&args.after, since) {
        (Some(after), _) => after.clone(),
        (None, Some(_)) => String::new(),
        (None, None) => newest_event_id(session, &args.tenant.tenant).await?,
    };
    let mut listener = EventListener {
        session,
        forwarder,
        last: from.clone(),
        request: ListEventsRequest {
            tenant: args.tenant.tenant,
            event_types: args.event_types,
            after: from,
            payloads: true,
            since,
            order: Order::OldestFirst.into(),
            wait: Some(times::duration_to_proto(follow::LONG_POLL_WAIT)),
            page_size: PAGE_SIZE,
            ..ListEventsRequest::default()
        },
    };
    listener
        .startup_message()
        .lines()
        .for_each(|line| session.warn(line));
    let ended = follow::run_until_signal(listener.follow_events()).await;
    match ended {
        Ok(()) => {
            session.warn(&listener.resume_hint());
            Ok(())
        }
        Err(error) => Err(error.with_notes([listener.resume_hint()].into_iter())),
    }
}

/// Returns the ID of the newest acknowledged event. If there is no such event, returns an ID that sorts before the ID
/// of every future event.
async fn newest_event_id(session: &Session, tenant: &str) -> Result<String, CliError> {
    let request = ListEventsRequest {
        tenant: tenant.to_owned(),
        page_size: 1,
        consistency: Some(Consistency {
            level: Some(consistency::Level::Linearizable(consistency::Linearizable {})),
        }),
        ..ListEventsRequest::default()
    };
    let response = session
        .client
        .list_events(request)
        .await
        .with_action(|| ACTION.to_owned())?;
    if let Some(event) = response.events.into_iter().next() {
        return Ok(event.event);
    }
    let tenant: TenantId = tenant
        .parse()
        .map_err(|error: pushrail_model::ids::InvalidId| CliError::usage(ACTION, error.to_string()))?;
    let before_all = EventId {
        partition: Partition::for_tenant(&tenant),
        seq: EventSeq::ZERO,
    };
    Ok(before_all.to_string())
}

/// The state of a running `listen` command.
struct EventListener<'a> {
    session: &'a Session,
    forwarder: Option<Forwarder>,
    request: ListEventsRequest,
    /// The id of the last event that was printed or forwarded.
    last: String,
}

impl EventListener<'_> {
    fn startup_message(&self) -> String {
        let tenant = &self.request.tenant;
        match &self.forwarder {
            None => format!("listening for events of tenant {tenant}; press Ctrl-C to stop"),
            Some(forwarder) => {
                let intro = format!(
                    "forwarding events of tenant {tenant} to {}; press Ctrl-C to stop",
                    forwarder.url
                );
                match &forwarder.generated_secret {
                    Some(secret) => format!("{intro}\nthe signing secret is {secret}"),
                    None => intro,
                }
            }
        }
    }

    /// Returns a message that tells the user how to resume. If no event has arrived yet, the message gives `--since` as
    /// an absolute time, because a relative time would mean a later start in the next run.
    fn resume_hint(&self) -> String {
        let from = match &self.request.since {
            Some(since) if self.last.is_empty() => format!("--since {since}"),
            Some(_) | None => format!("--after {}", self.last),
        };
        format!("to resume from here, run the same command with {from}")
    }

    /// Handles events until stdout is closed.
    async fn follow_events(&mut self) -> Result<(), CliError> {
        let mut nodes = RetryingCaller::new(self.session, ACTION);
        loop {
            let request = &self.request;
            let response = nodes.call(async |client| client.list_events(request.clone()).await);
            let response = response.await?;
            if self.handle_page(response).await? == PipeState::Closed {
                return Ok(());
            }
        }
    }

    async fn handle_page(&mut self, response: ListEventsResponse) -> Result<PipeState, CliError> {
        for event in response.events {
            let forwarded = match &self.forwarder {
                Some(forwarder) => Some(forwarder.send(&event).await),
                None => None,
            };
            self.last.clone_from(&event.event);
            if self.print_event(&event, forwarded.as_ref())? == PipeState::Closed {
                return Ok(PipeState::Closed);
            }
            if let Some(advice) = forwarded.as_ref().and_then(forward::failure_hint) {
                self.session.warn(advice);
            }
        }
        self.request.page_token = response.next_page_token;
        // The next request may go to a node that lags behind. Require that node's state to be at least as recent as the
        // state that produced this response.
        self.request.consistency = Some(Consistency {
            level: Some(consistency::Level::AtLeast(response.applied)),
        });
        Ok(PipeState::Open)
    }

    fn print_event(
        &self,
        event: &Event,
        forwarded: Option<&TestDestinationResponse>,
    ) -> Result<PipeState, CliError> {
        let times = self.session.times.with_now(Some(SystemTime::now().into()));
        let line = match self.session.format {
            OutputFormat::Table => line::format_event_line(&times, event, forwarded),
            OutputFormat::Json => line::to_json(event, forwarded).to_string(),
            OutputFormat::Name => event.event.clone(),
        };
        follow::print_line(&line)
    }
}
