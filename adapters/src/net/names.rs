//! Resolves host names to addresses that the guard allows. Every call resolves again.

use std::collections::BTreeMap;
use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use crate::net::guard::{Guard, Refused};
use crate::net::lookups::{LookupResult, Lookups};

/// The source of addresses.
#[derive(Clone, Debug, Default)]
pub enum Names {
    /// The system's resolver.
    #[default]
    System,
    /// A fixed table of names and their addresses, for tests. Names that are not in the table do not resolve.
    Only(BTreeMap<String, Vec<IpAddr>>),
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
pub(crate) struct Resolver {
    names: Names,
    guard: Guard,
    lookups: Lookups,
    /// Separate lookups for the operator's own names, so that customers' names cannot delay them.
    own: Lookups,
}

/// A host has no allowed address.
#[derive(Clone, Debug, thiserror::Error)]
pub(crate) enum NoAddress {
    /// The guard refused all addresses.
    #[error(transparent)]
    Refused(#[from] Refused),
    /// The name could not be resolved.
    #[error("{0}")]
    Unresolved(Arc<str>),
}

impl Resolver {
    pub(crate) fn new(names: Names, guard: Guard) -> Self {
        Self {
            names,
            guard,
            lookups: Lookups::of_the_system(),
            own: Lookups::of_the_system(),
        }
    }

    /// Resolves a host to the addresses that the guard allows. If the host is an IP address, in any notation, the guard
    /// checks it in the same way.
    pub(crate) async fn admitted(&self, host: &str) -> Result<Vec<IpAddr>, NoAddress> {
        let found = self
            .find(&self.lookups, host)
            .await
            .map_err(NoAddress::Unresolved)?;
        admitted(&self.guard, &found)
    }

    /// Resolves one of the operator's own hosts without the guard. Must not be used for customers' hosts.
    pub(crate) async fn all(&self, host: &str) -> LookupResult {
        self.find(&self.own, host).await
    }

    async fn find(&self, lookups: &Lookups, host: &str) -> LookupResult {
        let bare = host.trim_start_matches('[').trim_end_matches(']');
        if let Ok(address) = bare.parse::<IpAddr>() {
            return Ok([address].into());
        }
        match &self.names {
            Names::System => lookups.find(host).await,
            Names::Only(known) => match known.get(host) {
                Some(addresses) => Ok(addresses.as_slice().into()),
                None => Err("host name not found".into()),
            },
            Names::Custom(source) => Ok(source.addresses(host).into()),
        }
    }
}

/// Returns the addresses that the guard allows. If the guard allows none, returns the reason why it refused the first
/// address.
fn admitted(guard: &Guard, found: &[IpAddr]) -> Result<Vec<IpAddr>, NoAddress> {
    let mut refused: Option<Refused> = None;
    let mut addresses = Vec::new();
    for &address in found {
        match guard.check(address) {
            Ok(()) => addresses.push(address),
            Err(no) => refused = refused.or(Some(no)),
        }
    }
    match (addresses.is_empty(), refused) {
        (false, _) => Ok(addresses),
        (true, Some(refused)) => Err(NoAddress::Refused(refused)),
        (true, None) => Err(NoAddress::Unresolved("the host name has no address".into())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_public_addresses_of_a_name_are_dialled() {
        let mixed: Vec<IpAddr> = ["10.0.0.1", "1.1.1.1", "::1"].map(|a| a.parse().unwrap()).into();

        let admitted = admitted(&Guard::default(), &mixed).unwrap();

        assert_eq!(admitted, ["1.1.1.1".parse::<IpAddr>().unwrap()]);
    }
}
