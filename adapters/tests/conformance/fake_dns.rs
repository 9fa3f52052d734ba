//! A fake resolver for tests in which a name's addresses change, or that count lookups.

use std::fmt;
use std::net::IpAddr;
use std::sync::Arc;

use pushrail_adapters::net::{AddressSource, DnsSource};

/// Resolves every host name by calling `lookup`.
pub(crate) fn resolve_with(lookup: impl Fn(&str) -> Vec<IpAddr> + Send + Sync + 'static) -> DnsSource {
    DnsSource::Custom(Arc::new(FakeDns(lookup)))
}

struct FakeDns<F>(F);

impl<F: Fn(&str) -> Vec<IpAddr> + Send + Sync> AddressSource for FakeDns<F> {
    fn addresses(&self, host: &str) -> Vec<IpAddr> {
        self.0(host)
    }
}

impl<F> fmt::Debug for FakeDns<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("FakeDns")
    }
}
