//! Decides which tenant uses a child process next, so that busy tenants get similar shares of its CPU time.
//!
//! This is fair queuing. A virtual clock counts the time that each waiting tenant was entitled to. A new tenant is due
//! at once. After a turn, a tenant is due again when the clock has advanced by the length of that turn.

use std::collections::{BTreeMap, HashMap, HashSet};
use std::time::Duration;

/// The tenants that wait for a turn, each with its work `T`.
#[derive(Default)]
pub(crate) struct TenantTurns<T> {
    work: HashMap<String, T>,
    /// The tenants by the time at which they are due, and then by their order of arrival.
    due: BTreeMap<(Duration, u64), String>,
    /// The tenants in `due`. A tenant stays there without work, or one that submits a single slow job at a time would
    /// always count as new.
    scheduled: HashSet<String>,
    clock: Duration,
    arrivals: u64,
}

impl<T: Default> TenantTurns<T> {
    /// Returns a tenant's work, and adds the tenant if it is not waiting yet.
    pub(crate) fn work_mut(&mut self, tenant: String) -> &mut T {
        if !self.scheduled.contains(&tenant) {
            self.schedule(tenant.clone(), self.clock);
        }
        self.work.entry(tenant).or_default()
    }

    /// Removes and returns the first due tenant that has work.
    pub(crate) fn start_turn(&mut self) -> Option<(String, T)> {
        loop {
            let ((due, _), tenant) = self.due.pop_first()?;
            self.scheduled.remove(&tenant);
            self.clock = self.clock.max(due);
            if let Some(work) = self.work.remove(&tenant) {
                return Some((tenant, work));
            }
        }
    }

    /// Puts a tenant back after a turn, with any work that remains.
    pub(crate) fn end_turn(&mut self, tenant: String, work: Option<T>, used: Duration) {
        self.clock += used / u32::try_from(self.work.len() + 1).unwrap_or(u32::MAX);
        self.work.extend(work.map(|work| (tenant.clone(), work)));
        self.schedule(tenant, self.clock + used);
    }

    fn schedule(&mut self, tenant: String, due: Duration) {
        self.arrivals += 1;
        self.scheduled.insert(tenant.clone());
        self.due.insert((due, self.arrivals), tenant);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a turn of a tenant whose work is the length of its turns in milliseconds, and returns that length.
    fn run_turn(turns: &mut TenantTurns<u64>) -> u64 {
        let (tenant, millis) = turns.start_turn().unwrap();
        turns.end_turn(tenant, Some(millis), Duration::from_millis(millis));
        millis
    }

    #[test]
    fn quick_tenant_overtakes_slow_ones_and_gets_its_share() {
        let mut turns = TenantTurns::default();
        for number in 0..40 {
            *turns.work_mut(format!("slow-{number}")) = 50;
        }
        for _ in 0..90 {
            run_turn(&mut turns);
        }

        *turns.work_mut("quick".into()) = 2;
        let lengths: Vec<_> = (0..650).map(|_| run_turn(&mut turns)).collect();

        assert!(lengths[..2].contains(&2));
        let used = |length| lengths.iter().filter(|other| **other == length).sum::<u64>();
        let share = used(50) / 40;
        assert!(
            (share / 2..share * 2).contains(&used(2)),
            "{} of {share}",
            used(2)
        );
    }

    #[test]
    fn new_tenants_do_not_starve_slow_one() {
        let mut turns = TenantTurns::default();
        *turns.work_mut("slow".into()) = 50;
        run_turn(&mut turns);

        let has_run = (0..110).any(|number| {
            *turns.work_mut(format!("new-{number}")) = 1;
            let (tenant, millis) = turns.start_turn().unwrap();
            turns.end_turn(tenant, None, Duration::from_millis(millis));
            millis == 50
        });

        assert!(has_run);
    }
}
