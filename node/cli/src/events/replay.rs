//! `pushrail events replay`: sends an event again.

use clap::Args;
use pushrail_api::json::of;
use pushrail_api::v1::delivery_result::Outcome;
use pushrail_api::v1::{DeliveryResult, ReplayEventRequest};
use serde_json::json;

use crate::connection_args::{RequestId, TenantFlag, text};
use crate::error::{CliError, Exit};
use crate::format;
use crate::identity::IdentityFlag;
use crate::replay_args::Rerun;
use crate::resource::index;
use crate::session::{Output, Session};
use crate::table::table;

/// The arguments of `events replay`.
#[derive(Debug, Args)]
pub(crate) struct Replay {
    /// The event's ID
    #[arg(value_parser = text)]
    event: String,
    #[command(flatten)]
    tenant: TenantFlag,
    /// Replay only to this destination [default: every destination that the event was routed to]
    #[arg(long, value_parser = text)]
    destination: Option<String>,
    #[command(flatten)]
    rerun: Rerun,
    #[command(flatten)]
    identity: IdentityFlag,
    #[command(flatten)]
    request: RequestId,
}

pub(super) async fn run(session: &Session, replay: Replay) -> Result<(), CliError> {
    let tried = || format!("replay event {}", replay.event);
    let opener = replay
        .identity
        .fetch(session, &replay.tenant.tenant, &replay.event)
        .await?;
    replay.rerun.check(session, &replay.tenant.tenant).await?;
    let ask = |request_id| {
        session.client.replay_event(ReplayEventRequest {
            tenant: replay.tenant.tenant.clone(),
            event: replay.event.clone(),
            destination: replay.destination.clone().unwrap_or_default(),
            request_id,
            retransform: replay.rerun.retransform,
            refilter: replay.rerun.refilter,
            event_key: opener
                .map(|opener| opener.key.0.to_vec().into())
                .unwrap_or_default(),
        })
    };
    let answer = session.change(tried, &replay.request, ask).await?;
    let rows = answer.results.iter().map(|result| {
        vec![
            result.delivery.clone(),
            result.destination.clone(),
            format::plain(&format::again(result.outcome)),
        ]
    });
    session.show(&Output {
        text: table(&["delivery", "destination", "outcome"], rows),
        json: json!({
            "results": answer.results.iter().map(of).collect::<Vec<_>>(),
            "token": answer.token,
            "token_index": index(&answer.token),
        }),
        names: answer
            .results
            .iter()
            .filter(|result| is_sent(result))
            .map(|result| result.delivery.clone())
            .collect(),
    })?;
    if answer
        .results
        .iter()
        .any(|result| result.outcome() == Outcome::Underway)
    {
        session.note(
            "deliveries marked `underway` are not replayed, because they are still scheduled; to send one now: \
             pushrail deliveries retry DELIVERY",
        );
    }
    let help = format!(
        "pushrail events explain {} --tenant {}",
        replay.event, replay.tenant.tenant
    );
    check(&answer.results, tried(), &help)
}

/// Whether a delivery to the destination was started or is already in progress.
fn is_sent(result: &DeliveryResult) -> bool {
    matches!(result.outcome(), Outcome::Started | Outcome::Underway)
}

/// Returns an error unless the event is being sent to every destination.
fn check(results: &[DeliveryResult], tried: String, help: &str) -> Result<(), CliError> {
    let sent = results.iter().filter(|result| is_sent(result)).count();
    let (wrong, exit) = if results.is_empty() {
        (
            "the event was not routed to any destination".to_owned(),
            Exit::Conflict,
        )
    } else if sent == results.len() {
        return Ok(());
    } else {
        let left = results.len() - sent;
        let of = format::count(results.len(), "destination", "destinations");
        let exit = if sent == 0 { Exit::Conflict } else { Exit::Partly };
        (format!("the event cannot be replayed to {left} of {of}"), exit)
    };
    let any = |outcome| results.iter().any(|result| result.outcome() == outcome);
    let help = if any(Outcome::KeyNeeded) {
        "the same command with --identity FILE"
    } else if any(Outcome::Cancelled) {
        "the same command with --retransform"
    } else if any(Outcome::Excluded) {
        "the same command with --refilter"
    } else {
        help
    };
    Err(CliError::failed(tried, wrong).exiting(exit).helping(help))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exit_code_says_whether_an_event_goes_everywhere() {
        let exit = |outcomes: &[Outcome]| {
            let results: Vec<DeliveryResult> = outcomes
                .iter()
                .map(|outcome| DeliveryResult {
                    outcome: i32::from(*outcome),
                    ..DeliveryResult::default()
                })
                .collect();
            check(&results, "replay".to_owned(), "").map_err(|error| error.exit())
        };

        assert_eq!(exit(&[Outcome::Started, Outcome::Underway]), Ok(()));
        assert_eq!(exit(&[Outcome::Started, Outcome::Discarded]), Err(Exit::Partly));
        assert_eq!(exit(&[Outcome::PayloadGone]), Err(Exit::Conflict));
        assert_eq!(exit(&[]), Err(Exit::Conflict));
    }
}
