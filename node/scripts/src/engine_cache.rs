//! Keeps tenants' engines between batches, within a limit on their memory.
//!
//! A full cache drops engines at random. If it dropped the least recently used one, tenants that take turns would
//! always miss in a cache that is only slightly too small.

use std::collections::BTreeMap;
use std::hash::{BuildHasher as _, RandomState};

use super::engine::TenantEngine;

/// The engines that are not running a batch.
#[derive(Default)]
pub(crate) struct EngineCache {
    /// The engines by the hash of the tenant, which puts them in a random order, and by the tenant itself.
    engines: BTreeMap<(u64, String), TenantEngine>,
    hasher: RandomState,
    bytes: usize,
    evictions: u64,
}

impl EngineCache {
    /// Removes and returns a tenant's engine.
    pub(crate) fn take(&mut self, tenant: &str) -> Option<TenantEngine> {
        let engine = self.engines.remove(&self.key(tenant))?;
        self.bytes -= engine.memory_bytes();
        Some(engine)
    }

    /// Adds the engine of a tenant that has none, and drops others to stay within `bytes_max`.
    pub(crate) fn insert(&mut self, tenant: &str, engine: TenantEngine, bytes_max: usize) {
        while self.bytes + engine.memory_bytes() > bytes_max
            && let Some(other) = self.random_tenant()
        {
            self.take(&other);
        }
        self.bytes += engine.memory_bytes();
        self.engines.insert(self.key(tenant), engine);
    }

    fn random_tenant(&mut self) -> Option<String> {
        self.evictions += 1;
        let start = (self.hasher.hash_one(self.evictions), String::new());
        let ((_, tenant), _) = self.engines.range(start..).chain(&self.engines).next()?;
        Some(tenant.clone())
    }

    fn key(&self, tenant: &str) -> (u64, String) {
        (self.hasher.hash_one(tenant), tenant.to_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tenants_that_take_turns_mostly_hit_in_a_slightly_small_cache() {
        let mut cache = EngineCache::default();
        let bytes_max = 950 * TenantEngine::default().memory_bytes();

        let mut hits = 0;
        for turn in 0..10_000 {
            let tenant = (turn % 1000).to_string();
            let engine = cache.take(&tenant);
            hits += usize::from(engine.is_some());
            cache.insert(&tenant, engine.unwrap_or_default(), bytes_max);
        }

        assert_eq!(cache.engines.len(), 950);
        assert!(hits > 7000, "{hits}");
    }
}
