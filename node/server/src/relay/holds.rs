//! Tracks the tenants, ordering keys and rows that wait after a transient error. A new relay starts without holds, and
//! learns them again from the cluster's responses.

use std::collections::HashMap;
use std::time::{Duration, Instant};

/// The delay after the first error. It doubles with each consecutive error.
const DELAY_FIRST: Duration = Duration::from_millis(250);
/// The longest delay, which is also how long rows can still wait after their tenant was created or its quota raised.
const DELAY_MAX: Duration = Duration::from_secs(10);

/// The rows that one error holds back.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) enum BackoffScope {
    Tenant(String),
    /// A tenant and one of its ordering keys.
    Key(String, String),
    /// The sequence number of a row that has no ordering key.
    Row(i64),
}

/// The current and recent holds, each with its end and its length.
#[derive(Debug, Default)]
pub(super) struct RetryBackoffs(HashMap<BackoffScope, (Instant, Duration)>);

impl RetryBackoffs {
    /// Holds `scope` back for twice as long as the last time, and at least for `delay`, up to the maximum. Returns
    /// true if this is the scope's first consecutive error.
    pub(super) fn back_off(&mut self, scope: BackoffScope, delay: Option<Duration>, now: Instant) -> bool {
        let previous = self.0.get(&scope).copied();
        // Many rows of one round can report the same tenant. Only the first of them extends the delay.
        if previous.is_some_and(|(until, _)| until > now) {
            return false;
        }
        let doubled = previous.map_or(DELAY_FIRST, |(_, last)| last * 2);
        let delay = delay.unwrap_or_default().max(doubled).min(DELAY_MAX);
        self.0.insert(scope, (now + delay, delay));
        previous.is_none()
    }

    /// Resets the delays of a tenant and an ordering key after one of their rows was published.
    pub(super) fn reset_backoff(&mut self, tenant: &str, key: &str) {
        if !self.0.is_empty() {
            self.0.remove(&BackoffScope::Tenant(tenant.to_owned()));
            self.0
                .remove(&BackoffScope::Key(tenant.to_owned(), key.to_owned()));
        }
    }

    /// Returns the scopes that are held now, and forgets the holds that ended long ago.
    pub(super) fn scopes_in_backoff(&mut self, now: Instant) -> Vec<BackoffScope> {
        self.0.retain(|_, (until, _)| *until + DELAY_MAX > now);
        let held = self.0.iter().filter(|(_, (until, _))| *until > now);
        held.map(|(scope, _)| scope.clone()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn delay_doubles_per_round_then_resets() {
        let mut holds = RetryBackoffs::default();
        let start = Instant::now();
        let at = |millis| start + Duration::from_millis(millis);
        let tenant = || BackoffScope::Tenant("acme".to_owned());

        let new = [0, 0, 250].map(|millis| holds.back_off(tenant(), None, at(millis)));

        assert_eq!(new, [true, false, false]);
        assert_eq!(holds.scopes_in_backoff(at(749)), [tenant()]);
        assert!(holds.scopes_in_backoff(at(750)).is_empty());
        assert!(holds.scopes_in_backoff(at(20_000)).is_empty());
        assert!(holds.back_off(tenant(), None, at(20_000)));
        holds.reset_backoff("acme", "");
        assert!(holds.back_off(tenant(), None, at(20_250)));
    }
}
