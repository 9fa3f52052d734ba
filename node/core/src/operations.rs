//! The operations behind the gRPC services in `grpc`. An operation validates a request, decides what to do, and turns
//! the request into a command or a query.

pub(crate) mod backfill;
pub(crate) mod dead_letters;
pub(crate) mod destination_test;
pub(crate) mod error;
pub(crate) mod event_types;
pub(crate) mod expunge;
mod fan_out;
pub(crate) mod filters;
pub(crate) mod log;
pub(crate) mod long_poll;
mod outdated_state;
pub(crate) mod pack;
pub(crate) mod parse;
pub(crate) mod patterns;
pub(crate) mod prepare;
pub(crate) mod preview;
pub(crate) mod private;
pub(crate) mod publish;
pub(crate) mod query;
mod query_limits;
pub(crate) mod quotas;
pub(crate) mod routing;
pub(crate) mod settings;
pub(crate) mod status;

use std::collections::HashMap;
use std::sync::{Arc, OnceLock};

use pushrail_adapters::fair_share::FairShareLimiter;
use pushrail_adapters::net::OutboundNetwork;
use pushrail_api::v1;
use pushrail_machine::store::StoreError;
use pushrail_model::ids::TenantId;
use pushrail_model::trace::TraceContext;
use pushrail_raft::replica::Replica;
use pushrail_scripts::ScriptRunner;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::config::webhook_defaults::WebhookDefaults;
use crate::gauges::KeylessDestinationCount;
use crate::keyring::Keyring;
use crate::operations::destination_test::DestinationTestLimiter;
use crate::operations::fan_out::FanOutLimiter;
use crate::operations::query_limits::TenantQueryLimiter;
use crate::operations::quotas::QuotaChecker;
use crate::operations::routing::RoutingCache;
use crate::operations::settings::issuer::KeyGenerator;

/// The configured limits of the API.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct OperationLimits {
    /// Largest payload in bytes.
    pub payload_bytes_max: usize,
}

/// The state and operations that the gRPC services share. Cheap to clone.
#[derive(Clone)]
pub(crate) struct ApiOperations {
    inner: Arc<OperationsInner>,
    may_return_payloads: bool,
}

struct OperationsInner {
    replica: Replica,
    net: OutboundNetwork,
    keyring: Arc<Keyring>,
    scripts: ScriptRunner,
    limits: OperationLimits,
    webhook_defaults: WebhookDefaults,
    tester: DestinationTestLimiter,
    routing: RoutingCache,
    quotas: QuotaChecker,
    hash_key: OnceLock<u64>,
    publish_memory: FairShareLimiter,
    fan_out: FanOutLimiter,
    long_polls: FairShareLimiter,
    previews: FairShareLimiter,
    imports: Arc<Semaphore>,
    query_limits: TenantQueryLimiter,
    key_generator: KeyGenerator,
    keyless_without_issuer: KeylessDestinationCount,
}

impl ApiOperations {
    /// Creates this node's API operations. They use `net` to check and test destinations, and `keyring` to encrypt
    /// their credentials.
    pub(crate) fn new(
        replica: Replica,
        net: OutboundNetwork,
        keyring: Arc<Keyring>,
        limits: OperationLimits,
        webhook_defaults: WebhookDefaults,
        tester: DestinationTestLimiter,
        scripts: ScriptRunner,
    ) -> Self {
        let inner = OperationsInner {
            replica,
            net,
            keyring,
            limits,
            webhook_defaults,
            tester,
            scripts,
            routing: RoutingCache::default(),
            quotas: QuotaChecker::default(),
            hash_key: OnceLock::new(),
            publish_memory: FairShareLimiter::new(publish::PUBLISHING_BYTES_MAX),
            fan_out: FanOutLimiter::default(),
            long_polls: FairShareLimiter::new(long_poll::LONG_POLLS_MAX),
            previews: FairShareLimiter::new(preview::PREVIEWS_MAX),
            imports: Arc::new(Semaphore::new(1)),
            query_limits: TenantQueryLimiter::default(),
            key_generator: KeyGenerator::default(),
            keyless_without_issuer: KeylessDestinationCount::default(),
        };
        Self {
            inner: Arc::new(inner),
            may_return_payloads: true,
        }
    }

    /// This node's replica.
    pub(crate) fn replica(&self) -> &Replica {
        &self.inner.replica
    }

    /// This node's keys for credentials.
    pub(crate) fn keyring(&self) -> &Keyring {
        &self.inner.keyring
    }

    /// The number of keyless destinations while the issuer is off, which the housekeeping task keeps current.
    pub(crate) fn keyless_count_while_issuer_off(&self) -> &KeylessDestinationCount {
        &self.inner.keyless_without_issuer
    }

    fn outbound_network(&self) -> &OutboundNetwork {
        &self.inner.net
    }

    fn destination_test_limiter(&self) -> &DestinationTestLimiter {
        &self.inner.tester
    }

    /// Publishes events; returns one result for each, in order. `trace` is stored with each event.
    pub(crate) async fn publish(
        &self,
        events: Vec<v1::NewEvent>,
        trace: Option<Arc<TraceContext>>,
        until: Instant,
    ) -> Vec<Result<publish::AcceptedEvent, error::ApiError>> {
        if let Some(rejection) = self.error_if_rejecting_all_events() {
            return vec![Err(rejection); events.len()];
        }
        let pause =
            publish::backpressure_delay(self.replica().max_member_delivery_lag(), events.len(), until);
        if !pause.is_zero() {
            tokio::time::sleep(pause).await;
        }
        let mut bytes = HashMap::<&str, usize>::new();
        for event in &events {
            *bytes.entry(&event.tenant).or_default() += publish::estimate_memory(event);
        }
        let shares = bytes.into_iter();
        let shares = shares.filter_map(|(tenant, bytes)| {
            Some((tenant, self.inner.publish_memory.try_acquire(tenant, bytes)?))
        });
        let shares: HashMap<_, _> = shares.collect();
        // If a batch has events of several tenants, reject only the events of tenants that have reached their memory
        // limit.
        let has_room: Vec<bool> = events
            .iter()
            .map(|event| shares.contains_key(&*event.tenant))
            .collect();
        let _shares: Vec<_> = shares.into_values().collect();
        let admitted = events.into_iter().zip(&has_room);
        let admitted = admitted.filter_map(|(event, has_room)| has_room.then_some(event));
        let publisher = publish::EventPublisher {
            trace,
            ..self.publisher(false)
        };
        let mut results = publisher.publish(admitted.collect(), until).await.into_iter();
        let busy = Err(error::ApiError::Busy {
            resource: "events waiting to be accepted (at most 64 MiB for one tenant)",
        });
        let results = has_room
            .iter()
            .map(|has_room| has_room.then(|| results.next()).flatten());
        results
            .map(|result| result.unwrap_or_else(|| busy.clone()))
            .collect()
    }

    /// Publishes notices, which are Pushrail's own events for a tenant.
    pub(crate) async fn publish_notices(
        &self,
        events: Vec<v1::NewEvent>,
        until: Instant,
    ) -> Vec<Result<publish::AcceptedEvent, error::ApiError>> {
        self.publisher(true).publish(events, until).await
    }

    /// Whether any of the tenant's routes subscribes to notices.
    pub(crate) fn subscribes_to_notices(&self, tenant: &TenantId) -> Result<bool, StoreError> {
        let routing = self.inner.routing.get(&self.inner.replica.view(), tenant)?;
        Ok(routing.is_some_and(|routing| routing.subscribes_to_notices()))
    }

    /// Returns the error to report if the cluster is rejecting all events. A restored cluster must not acknowledge
    /// events before it is resumed. The restore may be only a test, and the events would be lost when that cluster is
    /// deleted.
    fn error_if_rejecting_all_events(&self) -> Option<error::ApiError> {
        if self.replica().is_paused_after_restore() {
            return Some(error::ApiError::Restored);
        }
        self.replica()
            .disk_reserve_reached()
            .then_some(error::ApiError::DiskReserve)
    }

    fn publisher(&self, are_notices: bool) -> publish::EventPublisher<'_, Replica> {
        publish::EventPublisher {
            log: &self.inner.replica,
            node: self.inner.replica.node_id(),
            limits: self.inner.limits,
            routing: &self.inner.routing,
            quotas: &self.inner.quotas,
            fan_out: &self.inner.fan_out,
            hash_key: &self.inner.hash_key,
            are_notices,
            trace: None,
            scripts: &self.inner.scripts,
            keyring: &self.inner.keyring,
        }
    }
}
