//! `pushrail cluster verify`: starts a comparison of the nodes' states and waits for the result.

use std::time::{Duration, Instant};

use clap::Args;
use pushrail_api::v1::{
    GetVerificationRequest, GetVerificationResponse, VerificationOutcome, VerifyClusterRequest,
};

use crate::error::{CliError, ExitKind};
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::table::format_table;
use crate::times;

/// How often the result is polled.
const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The command stops waiting if the polled node still has no record of the state comparison after this long. The node
/// has then probably restarted.
const UNKNOWN_MAX: Duration = Duration::from_secs(15);
const ACTION: &str = "verify the nodes' states";

/// The arguments of `cluster verify`.
#[derive(Debug, Args)]
pub struct VerifyArgs {
    /// How long to wait for the result. Each node has to read all its data
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = times::parse_nonzero_duration)]
    within: Duration,
}

pub(super) async fn run(session: &Session, args: VerifyArgs) -> Result<(), CliError> {
    let started = session
        .client
        .verify_cluster(VerifyClusterRequest {})
        .await
        .with_action(|| ACTION.to_owned())?;
    session.print_note(&format!(
        "comparing the nodes' states at log index {}",
        started.index
    ));
    let result = wait_for_result(session, started.index, args.within).await?;
    let outcome = result.outcome();
    let rows = result.digests.iter().map(|member| {
        let verdict = match &member.digest {
            None => "no response",
            Some(_) if member.differs => "differs",
            Some(_) if outcome == VerificationOutcome::NoMajority => "no majority",
            Some(_) => "agrees",
        };
        vec![
            member.node.to_string(),
            member.digest.as_deref().unwrap_or("-").to_owned(),
            verdict.to_owned(),
        ]
    });
    session.print_output(&CommandOutput {
        text: format_table(&["node", "digest", "result"], rows),
        json: pushrail_api::json::of(&result),
        names: vec![result.index.to_string()],
    })?;
    let (message, exit) = match outcome {
        VerificationOutcome::Agreed => return Ok(()),
        VerificationOutcome::Diverged => (
            "the state of a node differs from the majority, and that node is shutting down",
            ExitKind::Failed,
        ),
        VerificationOutcome::NoMajority => (
            "the nodes' states differ and no majority agrees; all nodes keep running",
            ExitKind::Failed,
        ),
        VerificationOutcome::Incomplete | VerificationOutcome::Running | VerificationOutcome::Unspecified => {
            (
                "some nodes did not report a digest of their state",
                ExitKind::PartialSuccess,
            )
        }
    };
    Err(CliError::new(ACTION, message)
        .with_exit_kind(exit)
        .with_suggested_command("pushrail doctor"))
}

/// Waits for the result of the comparison at log index `index`. If a later comparison has replaced it, returns the
/// later result.
async fn wait_for_result(
    session: &Session,
    index: u64,
    timeout: Duration,
) -> Result<GetVerificationResponse, CliError> {
    let started_at = Instant::now();
    while started_at.elapsed() < timeout {
        let latest = session
            .client
            .get_verification(GetVerificationRequest {})
            .await
            .with_action(|| ACTION.to_owned())?;
        if latest.index >= index && latest.outcome() != VerificationOutcome::Running {
            return Ok(latest);
        }
        if latest.index < index && started_at.elapsed() > UNKNOWN_MAX {
            let error = CliError::new(
                ACTION,
                "the node that responded has no record of the state comparison; it may have restarted",
            );
            return Err(error
                .with_exit_kind(ExitKind::Unavailable)
                .with_suggested_command("the same command again"));
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    let error = CliError::new(
        ACTION,
        format!(
            "the comparison did not finish within {}",
            times::format_duration(timeout)
        ),
    );
    Err(error
        .with_exit_kind(ExitKind::TimedOut)
        .with_advice("the comparison continues; `pushrail doctor` shows the result when it finishes"))
}
