//! Measures how fast the cluster accepts each tenant's rows, which mostly depends on the tenant's filters. Divides a
//! round into groups that are published independently, because a call responds only when its slowest tenant is done.

use std::cmp::Reverse;
use std::collections::{BTreeMap, HashMap};
use std::time::{Duration, Instant};

use crate::relay::outbox::OutboxRow;
use crate::relay::publish::RowOutcome;

/// How long the next round waits for a group. If the group takes longer, its tenants count as slow.
pub(super) const SLOW_AFTER: Duration = Duration::from_millis(250);
/// The maximum number of a round's groups for slow tenants, and for the others. Further tenants share these groups,
/// because a call for each of thousands of tenants would be slow.
pub(super) const GROUPS_MAX: usize = 32;
/// How long one tenant's rows of a round should take. It is about half of the time that a node allows for filters.
const TARGET_DURATION: Duration = Duration::from_secs(2);
/// The number of rows in a tenant's first round, which meets the target if its filters take 30 ms for each event.
const FIRST_ROWS: usize = 64;
/// How long the measurement of an idle tenant is kept.
const RETENTION: Duration = Duration::from_secs(600);

/// The rows of one or more tenants. Each tenant's rows are adjacent, and are in no other group.
#[derive(Debug)]
pub(super) struct RowGroup {
    pub(super) rows: Vec<OutboxRow>,
    /// Whether the tenants were slow last time, so that the next round does not wait for them.
    pub(super) is_slow: bool,
}

/// The last measurement of each recently active tenant.
#[derive(Debug, Default)]
pub(super) struct TenantPacing(HashMap<String, Pace>);

#[derive(Debug)]
struct Pace {
    rows_max: usize,
    is_slow: bool,
    measured_at: Instant,
}

impl TenantPacing {
    /// Divides a round into groups. Rows above a tenant's limit are left for a later round.
    pub(super) fn split_into_groups(&self, rows: Vec<OutboxRow>) -> Vec<RowGroup> {
        let mut tenants: BTreeMap<String, Vec<OutboxRow>> = BTreeMap::new();
        for row in rows {
            tenants.entry(row.event.tenant.clone()).or_default().push(row);
        }
        // The largest tenants come first, so that they are the last to share a group.
        let mut tenants = Vec::from_iter(tenants);
        tenants.sort_by_key(|(_, rows)| Reverse(rows.len()));
        let (mut fast, mut slow) = (Vec::<RowGroup>::new(), Vec::new());
        for (tenant, mut rows) in tenants {
            rows.truncate(self.rows_max(&tenant));
            rows.shrink_to_fit();
            let is_slow = self.0.get(&tenant).is_some_and(|pace| pace.is_slow);
            let groups = if is_slow { &mut slow } else { &mut fast };
            if groups.len() < GROUPS_MAX {
                groups.push(RowGroup { rows, is_slow });
            } else if let Some(smallest) = groups.iter_mut().min_by_key(|group| group.rows.len()) {
                smallest.rows.extend(rows);
            }
        }
        fast.extend(slow);
        fast
    }

    /// Records the outcomes of a group that took `duration`.
    pub(super) fn record(&mut self, outcomes: &[(OutboxRow, RowOutcome)], duration: Duration, now: Instant) {
        for rows in outcomes.chunk_by(|(left, _), (right, _)| left.event.tenant == right.event.tenant) {
            let tenant = &rows[0].0.event.tenant;
            let settled = rows
                .iter()
                .filter(|(_, outcome)| matches!(outcome, RowOutcome::Published | RowOutcome::Rejected(_)))
                .count();
            let fitting = settled as u128 * TARGET_DURATION.as_millis() / duration.as_millis().max(1);
            let fitting = usize::try_from(fitting).unwrap_or(usize::MAX);
            // Latency alone does not lower the limit. If the cause is a slow disk, smaller calls would be no faster.
            let rows_max = if settled < rows.len() && duration > TARGET_DURATION {
                fitting.max(1)
            } else {
                fitting.max(settled + 1).max(self.rows_max(tenant))
            };
            let pace = Pace {
                rows_max,
                is_slow: duration > SLOW_AFTER,
                measured_at: now,
            };
            self.0.insert(tenant.clone(), pace);
        }
    }

    pub(super) fn slow_tenants(&self) -> impl Iterator<Item = &String> {
        self.0
            .iter()
            .filter(|(_, pace)| pace.is_slow)
            .map(|(tenant, _)| tenant)
    }

    pub(super) fn forget_idle_tenants(&mut self, now: Instant) {
        self.0.retain(|_, pace| pace.measured_at + RETENTION > now);
    }

    fn rows_max(&self, tenant: &str) -> usize {
        self.0.get(tenant).map_or(FIRST_ROWS, |pace| pace.rows_max)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rows(tenant: &str, count: usize) -> Vec<OutboxRow> {
        let mut row = OutboxRow::default();
        row.event.tenant = tenant.to_owned();
        vec![row; count]
    }

    /// Runs a round in which the cluster accepts up to `accepted` rows. Returns the number of rows that were sent.
    fn run_round(pacing: &mut TenantPacing, accepted: usize, millis: u64) -> usize {
        let group = pacing.split_into_groups(rows("acme", 2000)).remove(0);
        let mut outcomes = Vec::from_iter(group.rows.into_iter().map(|row| (row, RowOutcome::Published)));
        for (_, outcome) in outcomes.iter_mut().skip(accepted) {
            *outcome = RowOutcome::Unavailable(String::new());
        }
        pacing.record(&outcomes, Duration::from_millis(millis), Instant::now());
        outcomes.len()
    }

    #[test]
    fn limit_falls_only_when_time_runs_out() {
        let mut pacing = TenantPacing::default();
        let rounds = [
            (64, 10),
            (2000, 3000),
            (0, 10),
            (140, 4000),
            (0, 5000),
            (1, 3000),
            (2, 10),
            (0, 10),
        ];

        let sent = rounds.map(|(accepted, millis)| run_round(&mut pacing, accepted, millis));

        assert_eq!(sent, [64, 2000, 2000, 2000, 70, 1, 2, 400]);
    }

    #[test]
    fn slow_or_large_tenant_shares_no_group() {
        let mut pacing = TenantPacing::default();
        run_round(&mut pacing, 64, 1000);
        let small = (0..500).flat_map(|number| rows(&number.to_string(), 1));

        let groups =
            pacing.split_into_groups(small.chain(rows("acme", 1)).chain(rows("large", 50)).collect());

        let sizes = Vec::from_iter(groups.iter().map(|group| (group.rows.len(), group.is_slow)));
        assert_eq!((sizes[0], &sizes[GROUPS_MAX..]), ((50, false), &[(1, true)][..]));
        assert_eq!(sizes.iter().map(|(rows, _)| rows).sum::<usize>(), 551);
    }
}
