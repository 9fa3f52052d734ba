//! Runs the leader's background work: it deletes expired data (retention) and completes changes to settings
//! (`settings`).
//!
//! Retention runs once per hour on the state's clock. It also runs when a node becomes the leader, and repeatedly while
//! the cluster is low on disk space. Each step queries the state for expired rows and proposes a few small commands at
//! a time, so that other entries can be applied in between. Retention writes nothing if no rows have expired.

mod auto_disable;
mod buckets;
mod credentials;
mod dead_letters;
mod denied;
mod disable_pause;
mod emails;
mod event_keys;
mod events;
mod expunges;
pub(crate) mod jobs;
mod overdue;
mod removals;
mod requests;
mod retained;
mod settings;
mod signing_keys;
pub(crate) mod verify;

use std::sync::Arc;
use std::time::{Duration, Instant};

use ::metrics::counter;
use pushrail_machine::command::Command;
use pushrail_machine::query::upkeep::{TenantRetention, tenant_retentions};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::response::Response;
use pushrail_model::time::Timestamp;
use pushrail_raft::replica::Replica;
use pushrail_raft::supervisor::propagate_panic;
use tracing::{debug, info, warn};

use crate::keyring::Keyring;
use crate::metrics::RETENTION_DROPPED_TOTAL;
use crate::telemetry::error_chain;
use crate::upkeep::disable_pause::DisablePause;
use crate::upkeep::overdue::RetentionDeadline;

/// How often the leader checks whether retention is due. The check does not read the store.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);
/// The minimum pause between two retention runs while the cluster is low on disk space. The pause is also at least four
/// times as long as the last run.
const AT_RESERVE_PAUSE_MIN: Duration = Duration::from_secs(3);
/// How long to wait for this node to apply a command.
const APPLY_TIMEOUT: Duration = Duration::from_secs(5);
/// The maximum pause between two commands.
const PAUSE_MAX: Duration = Duration::from_millis(100);
/// How many commands that delete events are proposed at once. Each tenant needs its own command, so with one at a time,
/// 20,000 tenants would take over an hour at 100 ms per commit. A higher number would delay publish calls.
const COMMANDS_IN_FLIGHT: usize = 4;

/// Runs the upkeep while this node is the leader, until the future is dropped. Returns only on a fatal error, with the
/// reason. The node must then stop.
pub(crate) async fn run(replica: Replica, keyring: Arc<Keyring>) -> String {
    let pause = DisablePause::new();
    tokio::select! {
        reason = run_retention(replica.clone(), &pause) => reason,
        never = pause.watch(&replica) => match never {},
        // Changes to settings are completed independently of the hourly retention run.
        reason = settings::run_settings_upkeep(replica.clone(), keyring) => reason,
    }
}

async fn run_retention(replica: Replica, pause: &DisablePause) -> String {
    let mut last_run = LastRetentionRun::default();
    let mut deadline = RetentionDeadline::default();
    let mut repeat_at = Instant::now();
    loop {
        tokio::time::sleep(CHECK_INTERVAL).await;
        let now = replica.lease().state_time_now();
        // A restored cluster's data is not changed until the cluster is resumed.
        let is_active = now > Timestamp::ZERO && !replica.is_paused_after_restore();
        let Some(leadership) = replica.leader_view().filter(|_| is_active) else {
            deadline = RetentionDeadline::default();
            deadline.report(now);
            last_run = LastRetentionRun::default();
            continue;
        };
        let started_at = Instant::now();
        // While disk space is low, run retention repeatedly. An operator who shortens a retention period or discards
        // dead letters to free space must not have to wait for the next hourly run.
        if replica.disk_reserve_reached() && started_at >= repeat_at {
            last_run = LastRetentionRun::default();
        }
        let due = last_run.due_work(leadership.term, now);
        if !due.any {
            continue;
        }
        deadline.start_run(now);
        let result = tokio::select! {
            result = apply_retention(&replica, pause, leadership.term, now, due.daily) => result,
            never = deadline.keep_reporting(&replica) => match never {},
        };
        match result {
            Ok(()) => {
                last_run = LastRetentionRun::new(leadership.term, now);
                deadline.complete_run(now);
            }
            Err(RetentionError::Rejected) => debug!("a retention command was not accepted; retrying"),
            Err(RetentionError::Store(error)) => return error_chain(&error),
        }
        deadline.report(replica.lease().state_time_now());
        repeat_at = Instant::now() + (started_at.elapsed() * 4).max(AT_RESERVE_PAUSE_MIN);
    }
}

/// When retention last ran.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct LastRetentionRun {
    term: u64,
    hour: u32,
    day: u32,
}

/// Which parts of retention are due.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct DueRetentionWork {
    any: bool,
    daily: bool,
}

impl LastRetentionRun {
    fn new(term: u64, now: Timestamp) -> Self {
        Self {
            term,
            hour: now.hour(),
            day: now.day(),
        }
    }

    fn due_work(self, term: u64, now: Timestamp) -> DueRetentionWork {
        DueRetentionWork {
            any: (self.term, self.hour) != (term, now.hour()),
            // Events that were kept past their expiry are checked only once a day, because there may be many and most
            // are still needed. Request records expire after a month, so a daily check is enough for them too.
            daily: (self.term, self.day) != (term, now.day()),
        }
    }
}

/// Why a run was interrupted.
#[derive(Debug)]
enum RetentionError {
    /// This node is no longer the leader, or the log is not accepting commands right now.
    Rejected,
    /// The state cannot be read.
    Store(StoreError),
}

impl From<StoreError> for RetentionError {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

async fn apply_retention(
    replica: &Replica,
    pause: &DisablePause,
    term: u64,
    now: Timestamp,
    include_daily: bool,
) -> Result<(), RetentionError> {
    let mut retention = RetentionRun {
        replica: replica.clone(),
        term,
        now,
        tenants: Arc::new(Vec::new()),
    };
    retention.tenants = Arc::new(retention.query(|_, read, _| tenant_retentions(read)).await?);
    auto_disable::disable_failing(&retention, pause).await?;
    auto_disable::dead_letter_held_deliveries(&retention).await?;
    let dead_letters = dead_letters::expire(&retention).await?;
    let buckets = buckets::delete_expired(&retention).await?;
    let events = events::delete_expired(&retention).await?;
    emails::delete_expired(&retention).await?;
    let retained = if include_daily {
        retained::delete_unneeded_events(&retention).await?
    } else {
        0
    };
    let requests = if include_daily {
        denied::delete_expired(&retention).await?;
        requests::delete_expired(&retention).await?
    } else {
        0
    };
    if dead_letters + buckets + events + retained + requests > 0 {
        info!(
            letters = dead_letters,
            buckets, events, retained, requests, "deleted expired data"
        );
    }
    Ok(())
}

/// One run of retention.
struct RetentionRun {
    replica: Replica,
    term: u64,
    /// The time on the state's clock when the run started. A row that had expired by then is still expired when the
    /// command that deletes it is applied.
    now: Timestamp,
    tenants: Arc<Vec<TenantRetention>>,
}

impl RetentionRun {
    /// Queries this node's state on a thread that may block.
    async fn query<T: Send + 'static>(
        &self,
        query: impl FnOnce(&[TenantRetention], &dyn StoreReader, Timestamp) -> Result<T, StoreError>
        + Send
        + 'static,
    ) -> Result<T, RetentionError> {
        let view = self.replica.view();
        let tenants = Arc::clone(&self.tenants);
        let now = self.now;
        let result = tokio::task::spawn_blocking(move || query(&tenants, &view, now)).await;
        propagate_panic(result)
            .ok_or(RetentionError::Rejected)?
            .map_err(RetentionError::from)
    }

    /// Proposes a command that deletes rows, and then pauses like [`RetentionRun::propose_and_pause`].
    async fn propose_deletion(
        &self,
        label: &'static str,
        command: Command,
    ) -> Result<DeletionResult, RetentionError> {
        let response = self.propose_and_pause(label, command).await?;
        let Response::Swept {
            dropped,
            retained,
            more,
        } = response
        else {
            warn!(
                what = label,
                ?response,
                "unexpected response to a retention command"
            );
            return Err(RetentionError::Rejected);
        };
        counter!(RETENTION_DROPPED_TOTAL, "what" => label).increment(dropped);
        Ok(DeletionResult {
            dropped,
            moved: dropped + retained > 0,
            more,
        })
    }

    /// Proposes a command, and then pauses for as long as it took, up to [`PAUSE_MAX`].
    async fn propose_and_pause(
        &self,
        label: &'static str,
        command: Command,
    ) -> Result<Response, RetentionError> {
        let started_at = Instant::now();
        let proposed = match self.replica.propose_as_leader(self.term, command).await {
            Ok(proposed) => proposed,
            Err(error) => {
                debug!(%error, what = label, "a background command failed; retrying");
                return Err(RetentionError::Rejected);
            }
        };
        // Wait until this node has applied the command, because the next query must see its result.
        let applied = self.replica.await_applied(proposed.index, APPLY_TIMEOUT).await;
        if applied.is_err() {
            return Err(RetentionError::Rejected);
        }
        tokio::time::sleep(started_at.elapsed().min(PAUSE_MAX)).await;
        Ok(proposed.response)
    }
}

/// The result of a command.
#[derive(Clone, Copy, Debug)]
struct DeletionResult {
    dropped: u64,
    /// Whether the command changed anything.
    moved: bool,
    more: bool,
}

#[cfg(test)]
mod tests {
    use pushrail_model::time::Span;

    use super::*;

    const NOW: Timestamp = Timestamp(100 * Span::DAY.0);

    #[test]
    fn retention_runs_on_new_term_then_hourly() {
        let last_run = LastRetentionRun::new(7, NOW);
        let all = DueRetentionWork {
            any: true,
            daily: true,
        };

        assert_eq!(LastRetentionRun::default().due_work(7, NOW), all);
        assert!(!last_run.due_work(7, NOW.plus(Span(Span::HOUR.0 - 1))).any);
        assert_eq!(
            last_run.due_work(7, NOW.plus(Span::HOUR)),
            DueRetentionWork {
                any: true,
                daily: false
            }
        );
        assert_eq!(last_run.due_work(7, NOW.plus(Span::DAY)), all);
        assert_eq!(last_run.due_work(8, NOW), all);
    }
}
