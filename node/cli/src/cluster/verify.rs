//! `pushrail cluster verify`: starts a comparison of the nodes' states and waits for the result.

use std::time::{Duration, Instant};

use clap::Args;
use pushrail_api::v1::{
    GetVerificationRequest, GetVerificationResponse, VerificationOutcome, VerifyClusterRequest,
};

use crate::error::{CliError, Exit};
use crate::session::{Output, Session, Trying as _};
use crate::table::table;
use crate::times;

/// How often the result is polled.
const LOOK_EVERY: Duration = Duration::from_millis(200);
/// The command stops waiting if the polled node still has no record of the state comparison after this long. The node
/// has then probably restarted.
const UNKNOWN_MAX: Duration = Duration::from_secs(15);
const TRIED: &str = "verify the nodes' states";

/// The arguments of `cluster verify`.
#[derive(Debug, Args)]
pub struct Verify {
    /// How long to wait for the result. Each node has to read all its data
    #[arg(long, value_name = "DURATION", default_value = "1h", value_parser = times::span_above_nothing)]
    within: Duration,
}

pub(super) async fn run(session: &Session, args: Verify) -> Result<(), CliError> {
    let begun = session
        .client
        .verify_cluster(VerifyClusterRequest {})
        .await
        .trying(|| TRIED.to_owned())?;
    session.note(&format!(
        "comparing the nodes' states at log index {}",
        begun.index
    ));
    let result = wait(session, begun.index, args.within).await?;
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
    session.show(&Output {
        text: table(&["node", "digest", "result"], rows),
        json: pushrail_api::json::of(&result),
        names: vec![result.index.to_string()],
    })?;
    let (wrong, exit) = match outcome {
        VerificationOutcome::Agreed => return Ok(()),
        VerificationOutcome::Diverged => (
            "the state of a node differs from the majority, and that node is shutting down",
            Exit::Failed,
        ),
        VerificationOutcome::NoMajority => (
            "the nodes' states differ and no majority agrees; all nodes keep running",
            Exit::Failed,
        ),
        VerificationOutcome::Incomplete | VerificationOutcome::Running | VerificationOutcome::Unspecified => {
            ("some nodes did not report a digest of their state", Exit::Partly)
        }
    };
    Err(CliError::failed(TRIED, wrong)
        .exiting(exit)
        .helping("pushrail doctor"))
}

/// Waits for the result of the comparison at log index `index`. If a later comparison has replaced it, returns the
/// later result.
async fn wait(session: &Session, index: u64, within: Duration) -> Result<GetVerificationResponse, CliError> {
    let began = Instant::now();
    while began.elapsed() < within {
        let latest = session
            .client
            .get_verification(GetVerificationRequest {})
            .await
            .trying(|| TRIED.to_owned())?;
        if latest.index >= index && latest.outcome() != VerificationOutcome::Running {
            return Ok(latest);
        }
        if latest.index < index && began.elapsed() > UNKNOWN_MAX {
            let error = CliError::failed(
                TRIED,
                "the node that responded has no record of the state comparison; it may have restarted",
            );
            return Err(error.exiting(Exit::Unavailable).helping("the same command again"));
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
    let error = CliError::failed(
        TRIED,
        format!("the comparison did not finish within {}", times::length(within)),
    );
    Err(error
        .exiting(Exit::TimeOut)
        .advising("the comparison continues; `pushrail doctor` shows the result when it finishes"))
}
