//! Remembers the hosts and ports to which this node's attempts have opened new connections, and with what result.
//!
//! Invariant: the table has a fixed size. A tenant's endpoints share one bucket, in which failed endpoints are evicted
//! first, so neither one tenant nor many dead receivers can displace the endpoints that work.

use std::collections::HashMap;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Instant;

use pushrail_adapters::net::reachability::{ConnectionObserver, Reachability};
use pushrail_model::destination::Destination;
use pushrail_model::hint::QueueKey;
use pushrail_model::ids::TenantNo;
use pushrail_model::shard::Partition;
use pushrail_model::time::Timestamp;
use pushrail_raft::replica::Replica;

/// The table holds up to 4,096 endpoints, which is far more than a check needs and takes about a megabyte.
const BUCKETS: u64 = 1024;
const BUCKET_ENDPOINTS_MAX: usize = 4;
/// By default, MySQL blocks a client's address after 100 consecutive connections without a login. Five nodes behind one
/// address stay well below that.
const MYSQL_CHECKS_MAX: u32 = 10;

/// A host and port of one destination.
#[derive(Clone, Debug)]
pub(super) struct Endpoint {
    pub(super) queue: QueueKey,
    /// The version of the destination that used the endpoint.
    pub(super) version: u64,
    pub(super) host: Arc<str>,
    pub(super) port: u16,
    /// Whether the endpoint is known to have worked at some time.
    pub(super) has_worked: bool,
    /// When the consecutive failures of this node's connections began.
    pub(super) failing_since: Option<Timestamp>,
    /// Whether an attempt has failed without a response since the last check.
    pub(super) has_new_failure: bool,
    /// How many more checks may connect before an attempt does.
    checks_left: u32,
}

/// The endpoints that this node knows. Clones share the table.
#[derive(Clone, Default)]
pub(crate) struct EndpointTable(Arc<Mutex<TableState>>);

#[derive(Default)]
struct TableState {
    /// Each bucket starts with its least recently used endpoint.
    buckets: HashMap<u64, Vec<Endpoint>>,
    last_connected: Option<Instant>,
    has_new_failure: bool,
}

impl EndpointTable {
    /// Returns the observer for a destination's connections.
    pub(crate) fn observer(
        &self,
        replica: Replica,
        queue: QueueKey,
        destination: &Destination,
    ) -> ConnectionObserver {
        let (table, version) = (self.clone(), destination.version);
        let checks_left = if destination.spec.kind == "mysql" {
            MYSQL_CHECKS_MAX
        } else {
            u32::MAX
        };
        Arc::new(move |host, port, result| {
            let endpoint = Endpoint {
                queue,
                version,
                host: host.into(),
                port,
                has_worked: false,
                failing_since: None,
                has_new_failure: false,
                checks_left,
            };
            table.record_attempt(endpoint, result, replica.lease().state_time_now());
        })
    }

    /// Records that a request got no response on an open connection. If the network drops packets, this is the only
    /// sign of it until the retry, which is usually a minute later.
    pub(crate) fn record_lost_request(&self, queue: QueueKey) {
        let mut state = self.lock();
        state.has_new_failure = true;
        // Destinations of one tenant share their entry for a host, so the entry may name another destination.
        for endpoint in state.bucket(queue) {
            endpoint.has_new_failure |= endpoint.tenant() == tenant_of(queue);
        }
    }

    /// Returns the endpoints to which a check may connect. Their failures are no longer new afterwards.
    pub(super) fn start_check(&self) -> Vec<Endpoint> {
        let mut state = self.lock();
        state.has_new_failure = false;
        let all = state.buckets.values_mut().flatten();
        all.filter(|endpoint| endpoint.checks_left > 0)
            .map(|endpoint| Endpoint {
                has_new_failure: std::mem::take(&mut endpoint.has_new_failure),
                ..endpoint.clone()
            })
            .collect()
    }

    /// Records the result of a check's connection.
    pub(super) fn record_check(&self, endpoint: &Endpoint, result: Reachability, now: Timestamp) {
        let mut state = self.lock();
        if let Some(known) = state
            .bucket(endpoint.queue)
            .iter_mut()
            .find(|known| known.is_same(endpoint))
        {
            known.record(result, now);
            known.checks_left = known
                .checks_left
                .saturating_sub(u32::from(result == Reachability::Connected));
        }
    }

    /// Returns when an attempt last opened a connection.
    pub(super) fn last_connected(&self) -> Option<Instant> {
        self.lock().last_connected
    }

    /// Whether an attempt has failed without a response since the last check.
    pub(super) fn has_new_failure(&self) -> bool {
        self.lock().has_new_failure
    }

    fn record_attempt(&self, mut endpoint: Endpoint, result: Reachability, now: Timestamp) {
        let mut state = self.lock();
        if result == Reachability::Connected {
            state.last_connected = Some(Instant::now());
        } else {
            (state.has_new_failure, endpoint.has_new_failure) = (true, true);
        }
        let bucket = state.bucket(endpoint.queue);
        if let Some(index) = bucket.iter().position(|known| known.is_same(&endpoint)) {
            let known = bucket.remove(index);
            (endpoint.has_worked, endpoint.failing_since) = (known.has_worked, known.failing_since);
        } else if bucket.len() >= BUCKET_ENDPOINTS_MAX {
            let failed = bucket.iter().position(|known| known.failing_since.is_some());
            bucket.remove(failed.unwrap_or(0));
        }
        endpoint.record(result, now);
        bucket.push(endpoint);
    }

    fn lock(&self) -> MutexGuard<'_, TableState> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl TableState {
    fn bucket(&mut self, queue: QueueKey) -> &mut Vec<Endpoint> {
        let hash = BuildHasherDefault::<DefaultHasher>::new().hash_one(tenant_of(queue));
        self.buckets.entry(hash % BUCKETS).or_default()
    }
}

impl Endpoint {
    pub(super) fn tenant(&self) -> (Partition, TenantNo) {
        tenant_of(self.queue)
    }

    fn is_same(&self, other: &Self) -> bool {
        (self.tenant(), &self.host, self.port) == (other.tenant(), &other.host, other.port)
    }

    fn record(&mut self, result: Reachability, now: Timestamp) {
        if result == Reachability::Connected {
            (self.has_worked, self.failing_since) = (true, None);
        } else {
            self.failing_since.get_or_insert(now);
        }
    }
}

fn tenant_of(queue: QueueKey) -> (Partition, TenantNo) {
    (queue.shard.partition(), queue.tenant)
}

#[cfg(test)]
pub(super) mod tests {
    use pushrail_model::ids::DestinationNo;
    use pushrail_model::shard::ShardId;

    use super::*;

    /// Returns an endpoint that has worked.
    pub(in crate::delivery::outbound) fn endpoint(tenant: u32, host: &str) -> Endpoint {
        Endpoint {
            queue: QueueKey {
                shard: ShardId::default(),
                tenant: TenantNo(tenant),
                destination: DestinationNo(1),
            },
            version: 1,
            host: host.into(),
            port: 443,
            has_worked: true,
            failing_since: None,
            has_new_failure: false,
            checks_left: MYSQL_CHECKS_MAX,
        }
    }

    #[test]
    fn dead_receivers_do_not_displace_working_ones() {
        let table = EndpointTable::default();
        table.record_attempt(endpoint(0, "working"), Reachability::Connected, Timestamp(1));

        for number in 0..40_000 {
            let dead = endpoint(number % 20_000, &format!("dead-{number}"));
            table.record_attempt(dead, Reachability::Unresolved, Timestamp(2));
        }

        let known = table.start_check();
        assert!(known.len() <= 4096);
        assert!(known.iter().any(|endpoint| &*endpoint.host == "working"));
    }

    #[test]
    fn failure_is_new_once_and_keeps_its_start() {
        let table = EndpointTable::default();

        for at in [1, 2] {
            table.record_attempt(endpoint(0, "a"), Reachability::Unreachable, Timestamp(at));
        }

        assert!(table.has_new_failure() && table.start_check()[0].has_new_failure);
        assert!(!table.has_new_failure() && !table.start_check()[0].has_new_failure);
        assert_eq!(table.start_check()[0].failing_since, Some(Timestamp(1)));
    }

    #[test]
    fn limits_only_checks_that_connect() {
        let (table, mysql) = (EndpointTable::default(), endpoint(0, "mysql"));
        table.record_attempt(mysql.clone(), Reachability::Connected, Timestamp(1));

        let left = [Reachability::Unreachable, Reachability::Connected].map(|result| {
            (0..MYSQL_CHECKS_MAX).for_each(|_| table.record_check(&mysql, result, Timestamp(2)));
            table.start_check().len()
        });

        assert_eq!(left, [1, 0]);
    }
}
