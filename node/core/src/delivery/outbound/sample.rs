//! Chooses the endpoints to which a check connects. Receivers whose failure has another explanation than this node's
//! network are left out: those that were dead before the outage, and those that fail on other nodes too.

use pushrail_machine::query::outbound::{had_no_response, last_delivery};
use pushrail_machine::query::{config, counts};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::destination::DestinationState;
use pushrail_model::health::LatestAttempts;
use pushrail_model::time::{Span, Timestamp};
use rand::seq::SliceRandom as _;

use crate::delivery::outbound::endpoints::Endpoint;
use crate::delivery::outbound::status::CheckReason;
use crate::delivery::outbound::vote::{TENANTS_MIN, count_independent};

/// The number of connections in one check. With this many, the outage of a large cloud provider is very unlikely to
/// look like a failure of nearly all hosts.
const SAMPLE_MAX: usize = 24;
/// The number of connections to one host in one check, so that a popular host leaves room for others.
const PER_HOST_MAX: usize = 3;
/// How long before its detection an outage may have begun. Cached DNS records expire one by one over minutes.
const ONSET: Span = Span::from_secs(5 * 60);
/// A delivery that is this recent shows that the cluster is still delivering.
const RECENT: Span = Span::from_secs(60);

/// Determines which failures may be due to this node's network.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FailureScope {
    /// A receiver that has been failing since before this time is dead.
    pub(super) since: Timestamp,
    /// Since when this node has had no shards. Later attempts were made by other nodes.
    pub(super) moved_at: Option<Timestamp>,
    /// When the previous outage ended. A receiver that has never worked counts towards one outage at most.
    pub(super) last_outage_end: Timestamp,
}

/// Returns the earliest time at which an outage that is noticed `now` may have begun. It is counted from the cluster's
/// last delivery, so that a node that restarts during a long outage of all nodes recognizes that outage again.
pub(crate) fn earliest_onset(read: &dyn StoreReader, now: Timestamp) -> Result<Timestamp, StoreError> {
    Ok(last_delivery(read, now.minus(RECENT))?
        .unwrap_or(now)
        .minus(ONSET))
}

/// Returns the latest attempts of an endpoint's destination, unless the destination has changed or is not active.
pub(super) fn read_history(
    read: &dyn StoreReader,
    endpoint: &Endpoint,
) -> Result<Option<LatestAttempts>, StoreError> {
    let (partition, tenant, number) = endpoint.queue.destination_ref();
    config::destination_by_number(read, partition, tenant, number)?
        .filter(|found| found.version == endpoint.version && found.state == DestinationState::Active)
        .map(|_| Ok(counts::for_destination(read, partition, tenant, number)?.latest))
        .transpose()
}

/// Returns a random sample of the `known` endpoints, or none if a check could show nothing new.
pub(super) fn choose(
    mut known: Vec<Endpoint>,
    scope: FailureScope,
    reason: CheckReason,
    history: impl Fn(&Endpoint) -> Result<Option<LatestAttempts>, StoreError>,
) -> Result<Vec<Endpoint>, StoreError> {
    let admit = |endpoint: &Endpoint| {
        history(endpoint).map(|latest| latest.and_then(|latest| scope.admit(endpoint, &latest)))
    };
    if reason == CheckReason::NewFailure {
        let mut failed = known.iter().filter(|endpoint| endpoint.has_new_failure);
        if failed
            .find_map(|endpoint| admit(endpoint).transpose())
            .transpose()?
            .is_none()
        {
            return Ok(Vec::new());
        }
    }
    known.shuffle(&mut rand::rng());
    known.sort_by_key(|endpoint| !endpoint.has_worked);
    let mut sample: Vec<Endpoint> = Vec::new();
    for endpoint in &known {
        if sample.len() == SAMPLE_MAX {
            break;
        }
        if sample
            .iter()
            .filter(|chosen| chosen.host == endpoint.host)
            .count()
            < PER_HOST_MAX
        {
            sample.extend(admit(endpoint)?);
        }
    }
    if reason == CheckReason::NewFailure && count_independent(sample.iter()) < TENANTS_MIN {
        sample.clear();
    }
    Ok(sample)
}

impl FailureScope {
    /// Returns the endpoint if it is expected to work, completed with what other nodes know about it.
    fn admit(self, endpoint: &Endpoint, latest: &LatestAttempts) -> Option<Endpoint> {
        let has_worked = endpoint.has_worked || latest.delivered.is_some();
        let is_dead = endpoint.failing_since.is_some_and(|local| {
            // If this node has never reached the endpoint, it may have failed long before the node first tried.
            let recorded = latest.failing_since.filter(|_| !endpoint.has_worked);
            let since = recorded.map_or(local, |recorded| recorded.min(local));
            let last = latest.last_failure.filter(had_no_response);
            let fails_elsewhere = last
                .zip(self.moved_at)
                .is_some_and(|(last, moved_at)| last.at > moved_at);
            fails_elsewhere
                || (since < self.since && latest.delivered < Some(self.since))
                || (since < self.last_outage_end && !has_worked)
        });
        (!is_dead).then(|| {
            let mut endpoint = endpoint.clone();
            endpoint.has_worked = has_worked;
            endpoint
        })
    }
}

#[cfg(test)]
mod tests {
    use pushrail_model::health::LastFailure;
    use pushrail_model::outcome::Cause;

    use super::*;
    use crate::delivery::outbound::endpoints::tests::endpoint;

    const SCOPE: FailureScope = FailureScope {
        since: Timestamp(100),
        moved_at: Some(Timestamp(200)),
        last_outage_end: Timestamp(120),
    };

    fn failed(tenant: u32, since: u64) -> Endpoint {
        let mut failed = endpoint(tenant, &format!("host-{tenant}"));
        (failed.failing_since, failed.has_new_failure) = (Some(Timestamp(since)), true);
        failed
    }

    fn sample(known: impl Iterator<Item = Endpoint>, reason: CheckReason) -> Vec<Endpoint> {
        choose(known.collect(), SCOPE, reason, |_| {
            Ok(Some(LatestAttempts::default()))
        })
        .unwrap()
    }

    #[test]
    fn admits_only_endpoints_that_should_work() {
        for (case, has_worked, since, delivered, failure, expected) in [
            ("just failed", true, 150, Some(50), Some(150), true),
            ("long dead", true, 60, Some(50), Some(60), false),
            ("dead before a restart", false, 150, Some(50), Some(60), false),
            ("works on another node", false, 60, Some(210), None, true),
            ("fails on another node", true, 150, Some(50), Some(210), false),
            ("new", false, 150, None, Some(150), true),
            (
                "never worked, already counted",
                false,
                110,
                None,
                Some(110),
                false,
            ),
        ] {
            let mut endpoint = failed(1, since);
            endpoint.has_worked = has_worked;
            let mut latest = LatestAttempts {
                delivered: delivered.map(Timestamp),
                ..LatestAttempts::default()
            };
            if let Some(at) = failure.map(Timestamp) {
                latest.record_failure(LastFailure {
                    cause: Cause::Network,
                    status: None,
                    at,
                });
            }

            assert_eq!(SCOPE.admit(&endpoint, &latest).is_some(), expected, "{case}");
        }
    }

    #[test]
    fn only_recent_failure_starts_check() {
        let known = |since| {
            (1..100)
                .map(|n| endpoint(n, &n.to_string()))
                .chain([failed(0, since)])
        };

        assert_eq!(sample(known(50), CheckReason::NewFailure).len(), 0);
        assert_eq!(sample(known(150), CheckReason::NewFailure).len(), SAMPLE_MAX);
    }

    #[test]
    fn node_with_few_tenants_checks_only_for_peer() {
        let known = || [failed(0, 150), endpoint(1, "a")].into_iter();

        assert_eq!(sample(known(), CheckReason::NewFailure).len(), 0);
        assert_eq!(sample(known(), CheckReason::FailingPeer).len(), 2);
    }

    #[test]
    fn crowds_leave_room_for_other_hosts() {
        let shared = (1..1000).map(|tenant| endpoint(tenant, "shared"));
        let mut never_worked: Vec<_> = (1000..2000).map(|tenant| failed(tenant, 150)).collect();
        never_worked
            .iter_mut()
            .for_each(|endpoint| endpoint.has_worked = false);

        let chosen = sample(
            shared.chain(never_worked).chain([endpoint(0, "own")]),
            CheckReason::NewFailure,
        );

        assert!(chosen.iter().any(|endpoint| &*endpoint.host == "own"));
    }
}
