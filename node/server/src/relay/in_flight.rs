//! Publishes groups of rows in the background, so that the next round can start while a slow tenant's calls continue.
//!
//! Invariant: a group stays in flight until its outcomes are taken, even if its calls have ended.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use pushrail_api::Client;
use tokio::task::{JoinError, JoinSet};
use tokio::time::timeout;

use crate::relay::outbox::{OutboxRow, ROUND_BYTES_MAX, ROUND_ROWS_MAX};
use crate::relay::pacing::{GROUPS_MAX, RowGroup, SLOW_AFTER};
use crate::relay::publish::{RowOutcome, publish};

/// The groups that are being published. Dropping this cancels their calls.
#[derive(Default)]
pub(super) struct InFlight {
    groups: BTreeMap<u64, GroupSummary>,
    tasks: JoinSet<FinishedGroup>,
    finished: Vec<FinishedGroup>,
    next_id: u64,
}

/// A group whose calls have ended.
pub(super) struct FinishedGroup {
    id: u64,
    pub(super) outcomes: Vec<(OutboxRow, RowOutcome)>,
    pub(super) duration: Duration,
}

struct GroupSummary {
    tenants: BTreeSet<String>,
    rows: i64,
    bytes: i64,
}

impl InFlight {
    /// Starts to publish groups, and briefly waits for those that are not known to be slow. Without that wait, every
    /// other read would have to skip the whole backlog of the tenants in flight.
    pub(super) async fn start_round(&mut self, client: &Client, groups: Vec<RowGroup>) {
        let mut awaited = BTreeSet::new();
        for group in groups {
            let id = self.start_group(client.clone(), group.rows);
            if !group.is_slow {
                awaited.insert(id);
            }
        }
        let all_finished = async {
            while !awaited.is_empty()
                && let Some(id) = self.wait_for_group().await
            {
                awaited.remove(&id);
            }
        };
        timeout(SLOW_AFTER, all_finished).await.ok();
    }

    /// Waits until a group finishes, and returns its id. Returns `None` if no calls are running.
    pub(super) async fn wait_for_group(&mut self) -> Option<u64> {
        let result = self.tasks.join_next().await?;
        Some(self.add_finished(result))
    }

    /// Removes and returns the groups that have finished.
    pub(super) fn take_finished(&mut self) -> Vec<FinishedGroup> {
        while let Some(result) = self.tasks.try_join_next() {
            self.add_finished(result);
        }
        for group in &self.finished {
            self.groups.remove(&group.id);
        }
        std::mem::take(&mut self.finished)
    }

    pub(super) fn tenants(&self) -> impl Iterator<Item = &String> {
        self.groups.values().flat_map(|group| &group.tenants)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.groups.is_empty()
    }

    /// Whether the rows, the bytes or the groups in flight would fill this many rounds.
    pub(super) fn fills_rounds(&self, rounds: u8) -> bool {
        let rows: i64 = self.groups.values().map(|group| group.rows).sum();
        let bytes: i64 = self.groups.values().map(|group| group.bytes).sum();
        rows >= i64::from(rounds) * ROUND_ROWS_MAX
            || bytes >= i64::from(rounds) * ROUND_BYTES_MAX
            || self.groups.len() >= usize::from(rounds) * 2 * GROUPS_MAX
    }

    fn start_group(&mut self, client: Client, rows: Vec<OutboxRow>) -> u64 {
        let id = self.next_id;
        self.next_id += 1;
        let summary = GroupSummary {
            tenants: rows.iter().map(|row| row.event.tenant.clone()).collect(),
            rows: i64::try_from(rows.len()).unwrap_or(ROUND_ROWS_MAX),
            bytes: rows.iter().map(|row| row.bytes).sum(),
        };
        self.groups.insert(id, summary);
        let start = Instant::now();
        self.tasks.spawn(async move {
            let outcomes = publish(&client, &rows).await;
            FinishedGroup {
                id,
                outcomes: rows.into_iter().zip(outcomes).collect(),
                duration: start.elapsed(),
            }
        });
        id
    }

    fn add_finished(&mut self, result: Result<FinishedGroup, JoinError>) -> u64 {
        let group = result.expect("publishing does not panic, and is cancelled only by dropping all tasks");
        let id = group.id;
        self.finished.push(group);
        id
    }
}
