//! Decides from the connections of one check whether this node's network has failed. Tenants are counted, not
//! connections, so that no tenant can decide the result with its number of destinations or events.

use std::collections::HashSet;
use std::net::IpAddr;

use pushrail_adapters::net::reachability::Reachability;

use crate::delivery::outbound::endpoints::Endpoint;

/// The number of tenants, each with a different host, that must be unreachable. Two can fail together by coincidence.
pub(crate) const TENANTS_MIN: usize = 3;
/// The number of unreachable tenants that outweigh a reachable one, whose receiver may be in the node's own network.
const FAILED_PER_REACHED: usize = 4;

/// The result of connecting to one endpoint.
pub(super) struct Vote {
    pub(super) endpoint: Endpoint,
    pub(super) result: Reachability,
}

/// The result of a check.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum CheckResult {
    /// There was no endpoint to connect to.
    Skipped,
    /// Enough connections succeeded.
    Connected,
    /// All connections failed, but they were too few to blame the network.
    Inconclusive,
    /// Nearly all lookups failed.
    LookupsFail,
    /// Nearly all connections failed.
    ConnectionsFail,
}

/// Returns the result of a check.
pub(super) fn count(votes: &[Vote]) -> CheckResult {
    let is_connected = |vote: &Vote| vote.result == Reachability::Connected;
    let has_connected = votes.iter().any(is_connected);
    // A receiver that has never worked is probably misconfigured. It counts only if nothing works at all, as on a new
    // node whose network was broken from the start.
    let counted = votes
        .iter()
        .filter(|vote| is_connected(vote) || vote.endpoint.has_worked || !has_connected);
    // Lookups are counted separately, so that destinations with an IP address do not hide a failure of DNS.
    let is_name = |host: &str| host.trim_matches(['[', ']']).parse::<IpAddr>().is_err();
    let lookups = counted.clone().filter(|vote| is_name(&vote.endpoint.host));
    if nearly_all_fail(lookups, |vote| vote.result != Reachability::Unresolved) {
        CheckResult::LookupsFail
    } else if nearly_all_fail(counted, is_connected) {
        CheckResult::ConnectionsFail
    } else if has_connected {
        CheckResult::Connected
    } else if votes.is_empty() {
        CheckResult::Skipped
    } else {
        CheckResult::Inconclusive
    }
}

/// Counts endpoints that share neither their tenant nor their host.
pub(super) fn count_independent<'a>(endpoints: impl Iterator<Item = &'a Endpoint>) -> usize {
    let mut all: Vec<_> = endpoints
        .map(|endpoint| (endpoint.tenant(), &endpoint.host))
        .collect();
    // A tenant's least shared host is counted. The order is fixed, so that two checks of the same endpoints agree.
    let hosts: Vec<_> = all.iter().map(|(_, host)| *host).collect();
    all.sort_by_cached_key(|&(tenant, host)| {
        (hosts.iter().filter(|other| **other == host).count(), tenant, host)
    });
    let mut counted = Vec::new();
    for (tenant, host) in all {
        if counted
            .iter()
            .all(|&(other_tenant, other_host)| other_tenant != tenant && other_host != host)
        {
            counted.push((tenant, host));
        }
    }
    counted.len()
}

fn nearly_all_fail<'a>(votes: impl Iterator<Item = &'a Vote>, has_succeeded: impl Fn(&Vote) -> bool) -> bool {
    let (succeeded, failed): (Vec<&Vote>, Vec<&Vote>) = votes.partition(|vote| has_succeeded(vote));
    let reached: HashSet<_> = succeeded.iter().map(|vote| vote.endpoint.tenant()).collect();
    let failed = count_independent(failed.iter().map(|vote| &vote.endpoint));
    failed >= TENANTS_MIN.max(reached.len() * FAILED_PER_REACHED)
}

#[cfg(test)]
mod tests {
    use super::CheckResult::{Connected, ConnectionsFail, Inconclusive, LookupsFail};
    use super::*;
    use crate::delivery::outbound::endpoints::tests::endpoint;

    /// Counts three lists of `tenant@host`. A host whose name starts with `new` has never worked.
    fn check(unresolved: &str, unreachable: &str, connected: &str) -> CheckResult {
        let mut votes = Vec::new();
        for (list, result) in [
            (unresolved, Reachability::Unresolved),
            (unreachable, Reachability::Unreachable),
            (connected, Reachability::Connected),
        ] {
            for (tenant, host) in list.split(' ').filter_map(|item| item.split_once('@')) {
                let mut endpoint = endpoint(tenant.parse().unwrap(), host);
                endpoint.has_worked = !host.starts_with("new");
                votes.push(Vote { endpoint, result });
            }
        }
        count(&votes)
    }

    #[test]
    fn failure_needs_several_tenants_and_hosts() {
        assert_eq!(check("1@a 2@b 3@c", "", ""), LookupsFail);
        assert_eq!(check("1@a", "2@b 3@c", ""), ConnectionsFail);
        assert_eq!(check("", "1@a 1@b 2@a 3@c", ""), ConnectionsFail);
        assert_eq!(check("1@a 1@b 1@c 1@d", "", ""), Inconclusive);
        assert_eq!(check("", "1@a 2@a 3@a 4@a", ""), Inconclusive);
        assert_eq!(check("", "1@a 2@a 3@a 4@b 4@c 4@d", ""), Inconclusive);
    }

    #[test]
    fn one_tenant_cannot_hide_failure() {
        assert_eq!(check("", "1@a 2@b 3@c 4@d", "5@e 5@f 5@g"), ConnectionsFail);
        assert_eq!(check("", "1@a 2@b 3@c 4@d", "5@e 6@e"), Connected);
    }

    #[test]
    fn addresses_do_not_hide_failure_of_dns() {
        assert_eq!(
            check("1@a 2@b 3@c", "", "4@192.0.2.1 5@[2001:db8::1]"),
            LookupsFail
        );
        assert_eq!(check("", "1@a 2@b 3@c", "4@192.0.2.1"), Connected);
    }

    #[test]
    fn untried_hosts_count_only_if_nothing_works() {
        let new = "1@new-a 2@new-b 3@new-c 4@new-d";

        assert_eq!(check(new, "", ""), LookupsFail);
        assert_eq!(check(new, "", "5@192.0.2.1"), Connected);
    }
}
