//! `pushrail events replay`: sends an event again.

use clap::Args;
use pushrail_api::json::of;
use pushrail_api::v1::delivery_result::Outcome;
use pushrail_api::v1::{DeliveryResult, ReplayEventRequest};
use serde_json::json;

use crate::connection_args::{RequestIdFlag, TenantFlag, parse_non_empty};
use crate::error::{CliError, ExitKind};
use crate::format;
use crate::identity::IdentityFlag;
use crate::replay_args::RerunFlags;
use crate::resource::token_log_index;
use crate::session::{CommandOutput, Session};
use crate::table::format_table;

/// The arguments of `events replay`.
#[derive(Debug, Args)]
pub(crate) struct ReplayEventArgs {
    /// The event's ID
    #[arg(value_parser = parse_non_empty)]
    event: String,
    #[command(flatten)]
    tenant: TenantFlag,
    /// Replay only to this destination [default: every destination that the event was routed to]
    #[arg(long, value_parser = parse_non_empty)]
    destination: Option<String>,
    #[command(flatten)]
    rerun: RerunFlags,
    #[command(flatten)]
    identity: IdentityFlag,
    #[command(flatten)]
    request: RequestIdFlag,
}

pub(super) async fn run(session: &Session, replay: ReplayEventArgs) -> Result<(), CliError> {
    let action = || format!("replay event {}", replay.event);
    let decryptor = replay
        .identity
        .fetch_decryptor(session, &replay.tenant.tenant, &replay.event)
        .await?;
    replay
        .rerun
        .check_supported(session, &replay.tenant.tenant)
        .await?;
    let send = |request_id| {
        session.client.replay_event(ReplayEventRequest {
            tenant: replay.tenant.tenant.clone(),
            event: replay.event.clone(),
            destination: replay.destination.clone().unwrap_or_default(),
            request_id,
            retransform: replay.rerun.retransform,
            refilter: replay.rerun.refilter,
            event_key: decryptor
                .map(|decryptor| decryptor.key.0.to_vec().into())
                .unwrap_or_default(),
        })
    };
    let response = session.send_write_request(action, &replay.request, send).await?;
    let rows = response.results.iter().map(|result| {
        vec![
            result.delivery.clone(),
            result.destination.clone(),
            format::humanize_enum_name(&format::again(result.outcome)),
        ]
    });
    session.print_output(&CommandOutput {
        text: format_table(&["delivery", "destination", "outcome"], rows),
        json: json!({
            "results": response.results.iter().map(of).collect::<Vec<_>>(),
            "token": response.token,
            "token_index": token_log_index(&response.token),
        }),
        names: response
            .results
            .iter()
            .filter(|result| is_started_or_in_progress(result))
            .map(|result| result.delivery.clone())
            .collect(),
    })?;
    if response
        .results
        .iter()
        .any(|result| result.outcome() == Outcome::Underway)
    {
        session.print_note(
            "deliveries marked `underway` are not replayed, because they are still scheduled; to send one now: \
             pushrail deliveries retry DELIVERY",
        );
    }
    let help = format!(
        "pushrail events explain {} --tenant {}",
        replay.event, replay.tenant.tenant
    );
    check_all_deliveries_started(&response.results, action(), &help)
}

/// Whether a delivery to the destination was started or is already in progress.
fn is_started_or_in_progress(result: &DeliveryResult) -> bool {
    matches!(result.outcome(), Outcome::Started | Outcome::Underway)
}

/// Returns an error unless the event is being sent to every destination.
fn check_all_deliveries_started(
    results: &[DeliveryResult],
    action: String,
    help: &str,
) -> Result<(), CliError> {
    let sent = results
        .iter()
        .filter(|result| is_started_or_in_progress(result))
        .count();
    let (message, exit) = if results.is_empty() {
        (
            "the event was not routed to any destination".to_owned(),
            ExitKind::Conflict,
        )
    } else if sent == results.len() {
        return Ok(());
    } else {
        let left = results.len() - sent;
        let total = format::count_with_noun(results.len(), "destination", "destinations");
        let exit = if sent == 0 {
            ExitKind::Conflict
        } else {
            ExitKind::PartialSuccess
        };
        (format!("the event cannot be replayed to {left} of {total}"), exit)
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
    Err(CliError::new(action, message)
        .with_exit_kind(exit)
        .with_suggested_command(help))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn exit_code_reflects_partial_replay() {
        let exit = |outcomes: &[Outcome]| {
            let results: Vec<DeliveryResult> = outcomes
                .iter()
                .map(|outcome| DeliveryResult {
                    outcome: i32::from(*outcome),
                    ..DeliveryResult::default()
                })
                .collect();
            check_all_deliveries_started(&results, "replay".to_owned(), "").map_err(|error| error.exit_kind())
        };

        assert_eq!(exit(&[Outcome::Started, Outcome::Underway]), Ok(()));
        assert_eq!(
            exit(&[Outcome::Started, Outcome::Discarded]),
            Err(ExitKind::PartialSuccess)
        );
        assert_eq!(exit(&[Outcome::PayloadGone]), Err(ExitKind::Conflict));
        assert_eq!(exit(&[]), Err(ExitKind::Conflict));
    }
}
