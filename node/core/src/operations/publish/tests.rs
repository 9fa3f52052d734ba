//! Tests publishing without a network: batching, rerouting after a route change, and the result for each event.

use std::sync::Mutex;

use pushrail_machine::command::{
    Batch, Entry, InitCluster, PutDestination, PutRoute, PutTenant, RaiseFormat,
};
use pushrail_machine::memory::MemoryStore;
use pushrail_machine::store::StoreReader;
use pushrail_machine::txn::Txn;
use pushrail_machine::{BatchResult, apply};
use pushrail_model::destination::DestinationSpec;
use pushrail_model::ids::{BatchNumber, BootId};
use pushrail_model::retry::RetryPolicy;
use pushrail_model::time::Timestamp;
use pushrail_raft::error::{ProposeError, ReadError};
use pushrail_raft::replica::AppliedProposal;

use bytes::Bytes;

use super::*;

/// A cluster with one state in memory, and a node whose view of it may lag behind.
#[derive(Default)]
struct FakeCluster {
    inner: Mutex<FakeClusterState>,
    fan_out: FanOutLimiter,
    /// While this is locked, proposals with more than one delivery wait.
    stall: tokio::sync::Mutex<()>,
}

#[derive(Default)]
struct FakeClusterState {
    state: MemoryStore,
    node_view: MemoryStore,
    index: u64,
    lags: bool,
    /// Commands that other clients issue concurrently. One is applied just before each proposal.
    concurrent: Vec<Command>,
    /// If set, proposals fail with this error, which simulates the loss of the quorum.
    broken: Option<ProposeError>,
    proposals: usize,
}

impl FakeClusterState {
    fn apply(&mut self, command: Command) -> (Response, LogIndex) {
        self.index += 1;
        let entry = Entry {
            index: LogIndex(self.index),
            term: 1,
            time: Timestamp(self.index * 1_000_000),
            batches: vec![Batch {
                node: NodeId(9),
                boot: BootId(1),
                number: BatchNumber(self.index),
                lowest_open: BatchNumber(self.index),
                commands: vec![command],
            }],
        };
        let mut txn = Txn::new(&self.state);
        let mut applied = apply(&mut txn, &entry).unwrap();
        let changes = txn.into_changes();
        self.state.commit(&changes);
        let Some(BatchResult::Applied(mut responses)) = applied.results.pop() else {
            panic!("retired");
        };
        (responses.responses.remove(0), LogIndex(self.index))
    }
}

impl FakeCluster {
    fn new_initialized() -> Self {
        let cluster = Self::default();
        cluster.apply_external(Command::InitCluster(InitCluster {
            cluster: 1,
            hash_key: 42,
            format: 1,
        }));
        cluster.apply_external(put_tenant("acme"));
        cluster.apply_external(put_destination("hook"));
        cluster.apply_external(put_route("all", "**"));
        cluster
    }

    fn lock(&self) -> std::sync::MutexGuard<'_, FakeClusterState> {
        self.inner.lock().unwrap()
    }

    /// Applies a command as if another client had issued it.
    fn apply_external(&self, command: Command) {
        let mut inner = self.lock();
        inner.apply(command);
        if !inner.lags {
            inner.node_view = inner.state.clone();
        }
    }

    async fn publish(&self, events: Vec<v1::NewEvent>) -> Vec<Result<AcceptedEvent, ApiError>> {
        self.publish_with_trace(None, events).await
    }

    async fn publish_with_trace(
        &self,
        trace: Option<Arc<TraceContext>>,
        events: Vec<v1::NewEvent>,
    ) -> Vec<Result<AcceptedEvent, ApiError>> {
        let publisher = EventPublisher {
            log: self,
            node: NodeId(2),
            limits: OperationLimits {
                payload_bytes_max: 1000,
            },
            routing: &RoutingCache::default(),
            quotas: &QuotaChecker::default(),
            fan_out: &self.fan_out,
            hash_key: &OnceLock::new(),
            are_notices: false,
            trace,
            scripts: &ScriptRunner::new(0),
            keyring: &Keyring::default(),
        };
        publisher.publish(events, Instant::now() + PUBLISH_TIMEOUT).await
    }
}

impl ReplicatedLog for FakeCluster {
    type View = MemoryStore;

    fn view(&self) -> MemoryStore {
        self.lock().node_view.clone()
    }

    fn now(&self) -> Timestamp {
        Timestamp(self.lock().index * 1_000_000)
    }

    fn announce_proposal(&self) -> impl Send {}

    async fn propose(&self, command: Command, _deadline: Instant) -> Result<AppliedProposal, ProposeError> {
        if command.weight() > 1 {
            drop(self.stall.lock().await);
        }
        let mut inner = self.lock();
        inner.proposals += 1;
        if let Some(error) = &inner.broken {
            return Err(error.clone());
        }
        if let Some(concurrent) = inner.concurrent.pop() {
            inner.apply(concurrent);
        }
        let (response, index) = inner.apply(command);
        if !inner.lags {
            inner.node_view = inner.state.clone();
        }
        Ok(AppliedProposal {
            response,
            index,
            token: ConsistencyToken {
                group: 0,
                term: 1,
                index,
            },
        })
    }

    async fn await_applied(&self, _index: LogIndex, _within: Duration) -> Result<(), ReadError> {
        let mut inner = self.lock();
        inner.node_view = inner.state.clone();
        Ok(())
    }

    async fn catch_up(&self) -> Result<(), ReadError> {
        let mut inner = self.lock();
        if inner.broken.is_some() {
            return Err(ReadError::NoLeader {
                reason: "the quorum is gone".to_owned(),
            });
        }
        inner.node_view = inner.state.clone();
        Ok(())
    }
}

fn put_tenant(id: &str) -> Command {
    Command::PutTenant(PutTenant {
        id: id.parse().unwrap(),
        description: String::new(),
        request_id: format!("make-{id}"),
        retention: Default::default(),
        quota: Default::default(),
        actor: None,
        recipients: Vec::new(),
        profile: Default::default(),
    })
}

fn put_destination(id: &str) -> Command {
    Command::PutDestination(PutDestination {
        tenant: "acme".parse().unwrap(),
        id: id.parse().unwrap(),
        spec: DestinationSpec {
            kind: "webhook".to_owned(),
            settings: Bytes::new(),
            credential: Bytes::new(),
            retry: RetryPolicy::default(),
            concurrency: 1,
            ..DestinationSpec::default()
        },
        subscription: None,
        request_id: format!("make-{id}"),
        actor: None,
    })
}

fn put_route(id: &str, pattern: &str) -> Command {
    put_route_to(id, pattern, "hook")
}

fn put_route_to(id: &str, pattern: &str, destination: &str) -> Command {
    Command::PutRoute(PutRoute {
        tenant: "acme".parse().unwrap(),
        id: id.parse().unwrap(),
        patterns: pattern.parse().unwrap(),
        disabled: false,
        destination: destination.parse().unwrap(),
        request_id: format!("make-{id}"),
        actor: None,
        filter: String::new(),
    })
}

fn event(tenant: &str) -> v1::NewEvent {
    v1::NewEvent {
        tenant: tenant.to_owned(),
        event_type: "order.paid".to_owned(),
        payload: Bytes::from_static(b"{}"),
        ..v1::NewEvent::default()
    }
}

fn tenant_not_found(tenant: &str) -> Result<AcceptedEvent, ApiError> {
    Err(unknown_tenant_error(&tenant.parse().unwrap()))
}

#[tokio::test]
async fn routes_stores_and_acknowledges_event() {
    let cluster = FakeCluster::new_initialized();

    let results = cluster.publish(vec![event("acme")]).await;

    let accepted = results[0].clone().unwrap();
    assert_eq!((accepted.deliveries, accepted.duplicate), (1, false));
    assert_eq!(accepted.token.index.0, accepted.event.seq.index);
}

#[tokio::test]
async fn batch_returns_results_in_order() {
    let cluster = FakeCluster::new_initialized();
    cluster.apply_external(put_tenant("globex"));
    let keyed = |payload: &'static [u8]| v1::NewEvent {
        idempotency_key: "k".to_owned(),
        payload: Bytes::from_static(payload),
        ..event("acme")
    };
    let too_large = v1::NewEvent {
        payload: vec![0; 1001].into(),
        ..event("acme")
    };

    let results = cluster
        .publish(vec![
            event("globex"),
            keyed(b"1"),
            too_large,
            event("nobody"),
            keyed(b"1"),
            keyed(b"2"),
        ])
        .await;

    assert_eq!(results[0].as_ref().unwrap().deliveries, 0);
    let first = results[1].as_ref().unwrap();
    assert!(matches!(&results[2], Err(ApiError::Invalid(errors)) if errors[0].field == "payload"));
    assert_eq!(results[3], tenant_not_found("nobody"));
    let repeat = results[4].as_ref().unwrap();
    assert_eq!((repeat.event, repeat.duplicate), (first.event, true));
    assert_eq!(results[5], Err(ApiError::KeyConflict { event: first.event }));
    // The events belong to two partitions, so they need two commands.
    assert_eq!(cluster.lock().proposals, 2);
}

#[tokio::test]
async fn wide_fan_out_proposes_only_first_events_while_log_is_slow() {
    let cluster = FakeCluster::new_initialized();
    cluster.apply_external(put_tenant("globex"));
    for id in (1..100).map(|number| format!("d{number}")) {
        cluster.apply_external(put_destination(&id));
        cluster.apply_external(put_route_to(&id, "**", &id));
    }
    cluster.lock().lags = true;
    let wide = || cluster.publish(vec![event("acme"); 100]);

    let stall = cluster.stall.lock().await;
    let (stalled, other) = join(wide(), cluster.publish(vec![event("globex")])).await;
    drop(stall);
    let accepted = wide().await;

    assert!(other[0].is_ok(), "{other:?}");
    let (proposed, rest) = stalled.split_at(40);
    assert!(
        proposed
            .iter()
            .all(|result| matches!(result, Err(ApiError::Unknown { .. })))
    );
    assert!(
        rest.iter()
            .all(|result| matches!(result, Err(ApiError::Busy { .. })))
    );
    assert!(
        accepted
            .into_iter()
            .map(|result| result.unwrap().event.seq)
            .is_sorted()
    );
}

#[tokio::test]
async fn repeated_wide_batch_skips_only_unexpired_keys() {
    let cluster = FakeCluster::new_initialized();
    for id in (1..100).map(|number| format!("d{number}")) {
        cluster.apply_external(put_destination(&id));
        cluster.apply_external(put_route_to(&id, "**", &id));
    }
    cluster.lock().lags = true;
    let mut events = vec![event("acme"); 90];
    for (number, event) in events.iter_mut().enumerate() {
        event.idempotency_key = number.to_string();
    }
    cluster.publish(events[..1].to_vec()).await;
    // Each entry takes a second, so the first key expires.
    cluster.lock().index += 2 * 24 * 3600;
    let first = cluster.publish(events[1..40].to_vec()).await;
    events[1].payload = Bytes::from_static(b"1");
    cluster.lock().proposals = 0;

    let repeated = cluster.publish(events).await;

    let event = first[0].as_ref().unwrap().event;
    assert_eq!(repeated[1], Err(ApiError::KeyConflict { event }));
    for position in (0..90).filter(|position| *position != 1) {
        let accepted = repeated[position].as_ref().unwrap();
        assert_eq!(
            (accepted.deliveries, accepted.duplicate),
            (100, (2..40).contains(&position))
        );
    }
    // One command checks the keys, and three hold the new events. The whole batch would need five.
    assert_eq!(cluster.lock().proposals, 4);
}

#[tokio::test]
async fn reroutes_event_after_route_change() {
    let cluster = FakeCluster::new_initialized();
    cluster.lock().lags = true;
    cluster.apply_external(put_destination("second"));

    let results = cluster.publish(vec![event("acme")]).await;

    assert_eq!(results[0].as_ref().unwrap().deliveries, 1);
    assert_eq!(cluster.lock().proposals, 2);
}

#[tokio::test]
async fn constant_route_changes_reject_event() {
    let cluster = FakeCluster::new_initialized();
    cluster.lock().concurrent = (0..3).map(|n| put_route(&format!("r{n}"), "order.*")).collect();

    let results = cluster.publish(vec![event("acme")]).await;

    assert_eq!(results, [Err(ApiError::RoutingUnsettled)]);
    assert_eq!(cluster.lock().proposals, ROUTING_TRIES_MAX);
}

#[tokio::test]
async fn unknown_tenant_triggers_one_catch_up() {
    let cluster = FakeCluster::new_initialized();
    cluster.lock().lags = true;
    cluster.apply_external(put_tenant("globex"));

    let results = cluster.publish(vec![event("globex"), event("nobody")]).await;

    assert!(results[0].is_ok());
    assert_eq!(results[1], tenant_not_found("nobody"));
}

#[tokio::test]
async fn no_quorum_never_reports_missing_tenant() {
    let cluster = FakeCluster::new_initialized();
    cluster.lock().broken = Some(ProposeError::Unknown {
        reason: "cut off".to_owned(),
    });

    let results = cluster.publish(vec![event("acme"), event("nobody")]).await;

    assert_eq!(
        results[0],
        Err(ApiError::Unknown {
            reason: "cut off".to_owned()
        })
    );
    assert!(
        matches!(results[1], Err(ApiError::NotAccepted { .. })),
        "{results:?}"
    );
}

#[tokio::test]
async fn rejects_events_before_cluster_init() {
    let cluster = FakeCluster::default();

    let results = cluster.publish(vec![event("acme"), event("acme")]).await;

    assert_eq!(results, [Err(ApiError::NotFormed), Err(ApiError::NotFormed)]);
    assert!(
        query::cluster_identity(&cluster.view() as &dyn StoreReader)
            .unwrap()
            .is_none()
    );
}

#[test]
fn backpressure_scales_with_batch_and_lag() {
    let millis = |lag, events| {
        backpressure_delay(
            Duration::from_millis(lag),
            events,
            Instant::now() + PUBLISH_TIMEOUT,
        )
        .as_millis()
    };

    assert_eq!([millis(0, 500), millis(5000, 1)], [0, 0]);
    assert_eq!(
        [millis(1000, 101), millis(500, 101), millis(1000, 11)],
        [100, 50, 10]
    );
    assert!((500..=980).contains(&millis(5000, 1000)));
}

#[tokio::test]
async fn stores_trace_from_v3_without_hashing_it() {
    let cluster = FakeCluster::new_initialized();
    let trace = |span_id| {
        Some(Arc::new(TraceContext {
            trace_id: 1,
            span_id,
            flags: 1,
            state: String::new(),
        }))
    };
    let keyed = |key: &str| {
        vec![v1::NewEvent {
            idempotency_key: key.to_owned(),
            ..event("acme")
        }]
    };

    let before = cluster
        .publish_with_trace(trace(1), keyed("a"))
        .await
        .remove(0)
        .unwrap();
    cluster.apply_external(Command::RaiseFormat(RaiseFormat { format: FORMAT_V3 }));
    let after = cluster
        .publish_with_trace(trace(2), keyed("b"))
        .await
        .remove(0)
        .unwrap();
    let repeats = [
        cluster.publish_with_trace(trace(3), keyed("a")).await,
        cluster.publish_with_trace(trace(4), keyed("b")).await,
        cluster.publish_with_trace(None, keyed("b")).await,
    ];

    let view = cluster.view();
    let tenant = query::config::tenant(&view, &"acme".parse().unwrap())
        .unwrap()
        .unwrap();
    let stored = |id| query::event::event(&view, tenant.number, id).unwrap().unwrap();
    assert_eq!(stored(before.event).new.details.trace, None);
    assert_eq!(stored(after.event).new.details.trace, trace(2));
    assert!(
        repeats
            .iter()
            .flatten()
            .all(|repeat| repeat.as_ref().unwrap().duplicate)
    );
}
