//! Runs the schedule of comparisons of the nodes' states. The leader proposes them, and every node reports whether they
//! are late. Their progress is stored in the replicated state, so it survives restarts and elections.

mod schedule;

use std::time::Duration;

use metrics::gauge;
use pushrail_machine::command::Command;
use pushrail_machine::query;
use pushrail_machine::store::StoreError;
use pushrail_raft::metrics::VERIFICATION_OVERDUE_SECONDS;
use pushrail_raft::replica::Replica;
use tracing::{debug, info};

use crate::telemetry::error_chain;
use crate::upkeep::verify::schedule::{LeaderStatus, Progress, Schedule};

/// The maximum interval between two checks of the schedule.
const INTERVAL_MAX: Duration = Duration::from_secs(3);
/// The minimum interval between two checks of the schedule.
const INTERVAL_MIN: Duration = Duration::from_secs(1);

/// Compares a share of the state in each `period`, until the future is dropped. Returns only if the state cannot be
/// read, with the reason.
pub(crate) async fn run_periodic_state_comparison(replica: Replica, period: Duration) -> String {
    gauge!(VERIFICATION_OVERDUE_SECONDS).set(0);
    if period.is_zero() {
        return std::future::pending().await;
    }
    let mut schedule = Schedule::new(period);
    loop {
        tokio::time::sleep((period / 10).clamp(INTERVAL_MIN, INTERVAL_MAX)).await;
        if let Err(error) = check_schedule(&replica, &mut schedule).await {
            return error_chain(&error);
        }
    }
}

async fn check_schedule(replica: &Replica, schedule: &mut Schedule) -> Result<(), StoreError> {
    let Some(progress) = read_progress(replica)? else {
        return Ok(());
    };
    gauge!(VERIFICATION_OVERDUE_SECONDS).set(schedule.overdue(&progress));
    let Some(leadership) = replica.leader_view() else {
        return Ok(());
    };
    let measured = replica.clone();
    let Ok(store) = tokio::task::spawn_blocking(move || measured.poll_store_metrics()).await else {
        return Ok(());
    };
    let mut members = leadership.members.iter();
    let leader = LeaderStatus {
        latest: replica.last_state_comparison(),
        file_bytes: store.map(|store| store.table_bytes + store.blob_bytes)?,
        all_members_live: members.all(|member| member.last_seen.is_some() && !member.lease_expired),
    };
    let Some(command) = schedule.next_command(&progress, &leader) else {
        return Ok(());
    };
    let proposed = replica.propose_as_leader(leadership.term, command.clone()).await;
    if let Err(error) = proposed {
        debug!(%error, "failed to advance the periodic comparison of the nodes' data; retrying");
    } else if let Command::RecordVerification(record) = command {
        info!(index = %record.index, round_finished = record.next.is_empty(), "saved the position of the comparison");
    }
    Ok(())
}

/// Returns `None` until the cluster is initialised.
fn read_progress(replica: &Replica) -> Result<Option<Progress>, StoreError> {
    let view = replica.view();
    let Some(cluster) = query::cluster_identity(&view)? else {
        return Ok(None);
    };
    Ok(Some(Progress {
        now: replica.lease().state_time_now(),
        format: query::data_format(&view)?,
        created: cluster.created,
        last: query::last_state_comparison_point(&view)?,
        round: query::state_comparison_round(&view)?,
    }))
}
