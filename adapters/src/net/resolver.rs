//! Resolves host names to addresses that the guard allows. Every call resolves again.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

use pushrail_model::ids::TenantNo;
use pushrail_model::shard::Partition;

use crate::net::guard::{AddressGuard, BlockedAddress};
use crate::net::lookups::{LimitedDnsResolver, LookupResult, ResolveError};

/// The source of addresses.
#[derive(Clone, Debug, Default)]
pub enum DnsSource {
    /// The system's resolver.
    #[default]
    System,
    /// A fixed table of names and their addresses, for tests. Names that are not in the table do not resolve.
    Static(BTreeMap<String, Vec<IpAddr>>),
    /// A source that the caller provides. The guard checks its addresses like any others.
    Custom(Arc<dyn AddressSource>),
}

/// Looks up the addresses of host names without blocking.
pub trait AddressSource: fmt::Debug + Send + Sync {
    /// Returns a host's addresses. An empty list means that the name does not resolve.
    fn addresses(&self, host: &str) -> Vec<IpAddr>;
}

/// Resolves names and filters the addresses through the guard.
#[derive(Clone)]
pub(crate) struct GuardedResolver {
    names: DnsSource,
    guard: AddressGuard,
    lookups: LimitedDnsResolver,
    /// Separate lookups for the operator's own names, so that customers' names cannot delay them.
    operator_lookups: LimitedDnsResolver,
    /// Separate lookups for checks of the node's network, so that one tenant's hanging lookups cannot fail them.
    check_lookups: LimitedDnsResolver,
}

impl GuardedResolver {
    pub(crate) fn new(names: DnsSource, guard: AddressGuard) -> Self {
        Self {
            names,
            guard,
            lookups: LimitedDnsResolver::with_system_resolver(),
            operator_lookups: LimitedDnsResolver::with_system_resolver(),
            check_lookups: LimitedDnsResolver::with_system_resolver(),
        }
    }

    /// Makes lookups count towards this tenant's share.
    pub(crate) fn set_tenant(&mut self, tenant: (Partition, TenantNo)) {
        self.lookups.tenant = Some(tenant);
    }

    /// Returns a resolver whose lookups never wait for those of attempts.
    pub(crate) fn for_checks(&self) -> Self {
        Self {
            lookups: self.check_lookups.clone(),
            ..self.clone()
        }
    }

    /// Resolves a host to the addresses that the guard allows. If the host is an IP address, in any notation, the guard
    /// checks it in the same way. `wait` limits the time until the tenant's share lets the lookup start.
    pub(crate) async fn resolve_allowed(
        &self,
        host: &str,
        wait: Duration,
    ) -> Result<Vec<IpAddr>, ResolveError> {
        let found = self.resolve(&self.lookups, host, wait).await?;
        filter_allowed(&self.guard, &found)
    }

    /// Resolves one of the operator's own hosts without the guard. Must not be used for customers' hosts.
    pub(crate) async fn resolve_unguarded(&self, host: &str) -> LookupResult {
        self.resolve(&self.operator_lookups, host, Duration::ZERO).await
    }

    async fn resolve(&self, lookups: &LimitedDnsResolver, host: &str, wait: Duration) -> LookupResult {
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        if let Ok(address) = bare.parse::<IpAddr>() {
            return Ok([address].into());
        }
        match &self.names {
            DnsSource::System => lookups.resolve(host, wait).await,
            DnsSource::Static(known) => match known.get(host) {
                Some(addresses) => Ok(addresses.as_slice().into()),
                None => Err(ResolveError::Unresolved("host name not found".into())),
            },
            DnsSource::Custom(source) => Ok(source.addresses(host).into()),
        }
    }
}

/// Returns the addresses that the guard allows. If the guard allows none, returns the reason why it refused the first
/// address.
fn filter_allowed(guard: &AddressGuard, found: &[IpAddr]) -> Result<Vec<IpAddr>, ResolveError> {
    let mut rejected: Option<BlockedAddress> = None;
    let mut addresses = Vec::new();
    for &address in found {
        match guard.check(address) {
            Ok(()) => addresses.push(address),
            Err(error) => rejected = rejected.or(Some(error)),
        }
    }
    match (addresses.is_empty(), rejected) {
        (false, _) => Ok(addresses),
        (true, Some(rejected)) => Err(ResolveError::Blocked(rejected)),
        (true, None) => Err(ResolveError::Unresolved("the host name has no address".into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keeps_only_public_addresses() {
        let mixed: Vec<IpAddr> = ["10.0.0.1", "1.1.1.1", "::1"].map(|a| a.parse().unwrap()).into();

        let allowed = filter_allowed(&AddressGuard::default(), &mixed).unwrap();

        assert_eq!(allowed, ["1.1.1.1".parse::<IpAddr>().unwrap()]);
    }
}
