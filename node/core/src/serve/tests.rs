//! Tests a complete node on a real disk, with a receiver that handles real HTTP requests.

mod background;
mod retention;

use std::collections::{BTreeMap, VecDeque};
use std::path::Path;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use axum::Router;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode};
use pushrail_adapters::registry;
use pushrail_machine::command::{
    AcceptEvents, Command, DesiredState, PutDestination, PutTenant, SetDestinationState,
};
use pushrail_machine::query;
use pushrail_model::attempt::AttemptRecord;
use pushrail_model::delivery::DeliveryState;
use pushrail_model::destination::{Destination, DestinationSpec};
use pushrail_model::event::NewEvent;
use pushrail_model::ids::{DestinationId, EventId, LogIndex, NodeId, TenantId};
use pushrail_model::payload::Payload;
use pushrail_model::response::{AcceptResult, Response};
use pushrail_model::retry::{RetryDelays, RetryPolicy};
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::Span;
use pushrail_model::verdict::DeathReason;
use pushrail_raft::time::clock::TestClock;
use pushrail_raft::types::NodeAddresses;

use tokio::net::TcpListener;

use super::*;

const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

/// Polls until `poll` returns a value. Tests wait only through this function.
async fn eventually<T>(description: &str, mut poll: impl FnMut() -> Option<T>) -> T {
    let until = Instant::now() + WAIT_TIMEOUT;
    loop {
        if let Some(found) = poll() {
            return found;
        }
        assert!(Instant::now() < until, "never happened: {description}");
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
}

/// A receiver that responds with a list of statuses in order, and then with 200.
#[derive(Clone, Default)]
struct TestReceiver {
    inner: Arc<Mutex<ReceiverState>>,
}

#[derive(Default)]
struct ReceiverState {
    script: VecDeque<u16>,
    received: Vec<(String, Bytes, Instant)>,
}

impl TestReceiver {
    async fn start() -> (Self, SocketAddr) {
        let receiver = Self::default();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let app = Router::new()
            .fallback(handle_webhook)
            .with_state(receiver.clone());
        tokio::spawn(async move { axum::serve(listener, app).await });
        (receiver, address)
    }

    fn with_state<T>(&self, action: impl FnOnce(&mut ReceiverState) -> T) -> T {
        action(&mut self.inner.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn set_statuses(&self, statuses: &[u16]) {
        self.with_state(|inner| inner.script = statuses.iter().copied().collect());
    }

    fn request_count(&self) -> usize {
        self.with_state(|inner| inner.received.len())
    }
}

async fn handle_webhook(State(receiver): State<TestReceiver>, headers: HeaderMap, body: Bytes) -> StatusCode {
    let id = headers["webhook-id"].to_str().unwrap().to_owned();
    let status = receiver.with_state(|inner| {
        inner.received.push((id, body, Instant::now()));
        inner.script.pop_front().unwrap_or(200)
    });
    StatusCode::from_u16(status).unwrap()
}

/// A node, its clock and its receiver.
struct TestNode {
    running: RunningNode,
    clock: Arc<TestClock>,
    receiver: TestReceiver,
    tenant: Tenant,
    destination: Destination,
}

fn tenant_id() -> TenantId {
    "acme".parse().unwrap()
}

fn destination_id() -> DestinationId {
    "hooks".parse().unwrap()
}

fn retry_policy(waits: &[u64]) -> RetryPolicy {
    RetryPolicy {
        waits: RetryDelays::Explicit(waits.iter().map(|millis| Span::from_millis(*millis)).collect()),
        min_delay: Span::ZERO,
        ..RetryPolicy::default()
    }
}

async fn start_node(dir: &Path, clock: &Arc<TestClock>) -> RunningNode {
    let mut config = Config::new(NodeId(1), dir).unwrap();
    let any = SocketAddr::from(([127, 0, 0, 1], 0));
    (config.listen, config.peer_listen, config.http_listen) = (any, any, any);
    config.delivery.allowed_networks = vec!["127.0.0.0/8".parse().unwrap()];
    let environment = NodeEnvironment {
        clock: Arc::<TestClock>::clone(clock),
        ..NodeEnvironment::default()
    };
    start(config, environment).await.unwrap()
}

impl TestNode {
    async fn new(dir: &Path, retry: RetryPolicy) -> Self {
        let clock = Arc::new(TestClock::new());
        let running = start_node(dir, &clock).await;
        let (receiver, address) = TestReceiver::start().await;
        let replica = running.replica();
        // This address is a placeholder. A single node has no peers, so nothing connects to it.
        let nowhere = || "127.0.0.1:9".to_owned();
        let addresses = NodeAddresses {
            peer: nowhere(),
            client: nowhere(),
            http: nowhere(),
        };
        let members = BTreeMap::from([(NodeId(1), addresses)]);
        replica.init_cluster(members).await.unwrap();
        let tenant = Command::PutTenant(PutTenant {
            id: tenant_id(),
            description: String::new(),
            request_id: "t".to_owned(),
            retention: Default::default(),
            quota: Default::default(),
            actor: None,
            recipients: Vec::new(),
            profile: Default::default(),
        });
        replica.propose(tenant).await.unwrap();
        let destination = Command::PutDestination(PutDestination {
            tenant: tenant_id(),
            id: destination_id(),
            spec: DestinationSpec {
                kind: "webhook".to_owned(),
                settings: format!("{{\"url\":\"http://{address}/in\"}}").into(),
                credential: registry::add_generated_credential_fields("webhook", b"{}").unwrap(),
                retry,
                concurrency: 16,
                ..DestinationSpec::default()
            },
            subscription: None,
            request_id: "d".to_owned(),
            actor: None,
        });
        let proposed = replica.propose(destination).await.unwrap();
        replica.await_applied(proposed.index, WAIT_TIMEOUT).await.unwrap();
        let view = replica.view();
        let tenant = query::config::tenant(&view, &tenant_id()).unwrap().unwrap();
        let destination = query::config::destination(&view, &tenant, &destination_id())
            .unwrap()
            .unwrap();
        Self {
            running,
            clock,
            receiver,
            tenant,
            destination,
        }
    }

    async fn publish(&self, body: &'static [u8]) -> EventId {
        let command = Command::AcceptEvents(AcceptEvents {
            partition: Partition::for_tenant(&tenant_id()),
            events: vec![NewEvent {
                tenant: self.tenant.number,
                event_type: "order.paid".parse().unwrap(),
                content_type: "text/plain".to_owned(),
                payload: Payload {
                    bytes: Bytes::from_static(body),
                    plain_bytes: u32::try_from(body.len()).unwrap(),
                    ..Payload::default()
                },
                idempotency: None,
                routing_revision: self.tenant.routing_revision,
                decisions: Vec::new(),
                destinations: vec![self.destination.number],
                received_by: NodeId(1),
                details: Default::default(),
                filter_errors: Vec::new(),
                working_key: None,
            }],
        });
        let proposed = self.running.replica().propose(command).await.unwrap();
        let Response::Events(responses) = proposed.response else {
            panic!("{proposed:?}");
        };
        let AcceptResult::Accepted { event, .. } = responses[0] else {
            panic!("{responses:?}");
        };
        event
    }

    async fn set_destination_state(&self, desired: DesiredState, request: &str) -> LogIndex {
        let command = Command::SetDestinationState(SetDestinationState {
            tenant: tenant_id(),
            destination: destination_id(),
            desired,
            request_id: request.to_owned(),
            actor: None,
        });
        self.running.replica().propose(command).await.unwrap().index
    }

    fn delivery_history(&self, event: EventId) -> Option<(DeliveryState, Vec<AttemptRecord>)> {
        let view = self.running.replica().view();
        let explained =
            query::event::load_with_delivery_history(&view, self.tenant.number, event, usize::MAX)
                .unwrap()?;
        let delivery = explained.deliveries.into_iter().next()?;
        Some((delivery.delivery.state, delivery.attempts))
    }

    async fn await_final_state(&self, event: EventId) -> (DeliveryState, Vec<AttemptRecord>) {
        eventually("the delivery ends", || {
            self.delivery_history(event)
                .filter(|(state, _)| !matches!(state, DeliveryState::Scheduled { .. }))
        })
        .await
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn delivers_and_records_single_event() {
    let dir = tempfile::tempdir().unwrap();
    let world = TestNode::new(dir.path(), retry_policy(&[])).await;
    world.await_final_state(world.publish(b"first").await).await;

    let event = world.publish(b"hello").await;
    let acknowledged = Instant::now();
    let (state, attempts) = world.await_final_state(event).await;

    assert!(matches!(state, DeliveryState::Delivered { .. }));
    assert_eq!(attempts.len(), 1);
    assert_eq!(attempts[0].attempt.observed.status, Some(200));
    let (id, body, at) = world.receiver.with_state(|inner| inner.received[1].clone());
    assert_eq!((id, &body[..]), (event.to_string(), &b"hello"[..]));
    let after = at.saturating_duration_since(acknowledged);
    assert!(after < Duration::from_millis(500), "{after:?}");
    world.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retries_until_policy_is_exhausted() {
    let dir = tempfile::tempdir().unwrap();
    let world = TestNode::new(dir.path(), retry_policy(&[20, 30])).await;
    world.receiver.set_statuses(&[500, 200, 500, 500, 500, 401]);

    let recovered = world.await_final_state(world.publish(b"a").await).await;
    let exhausted = world.await_final_state(world.publish(b"b").await).await;
    let rejected = world.await_final_state(world.publish(b"c").await).await;

    assert!(matches!(recovered.0, DeliveryState::Delivered { .. }));
    let numbers = |attempts: &[AttemptRecord]| -> Vec<u32> {
        attempts.iter().map(|record| record.attempt.number.0).collect()
    };
    assert_eq!(numbers(&recovered.1), [1, 2]);
    assert!(matches!(
        exhausted.0,
        DeliveryState::Dead {
            reason: DeathReason::AttemptsExhausted,
            ..
        }
    ));
    assert_eq!(numbers(&exhausted.1), [1, 2, 3]);
    assert!(matches!(
        rejected.0,
        DeliveryState::Dead {
            reason: DeathReason::Permanent,
            ..
        }
    ));
    assert_eq!(numbers(&rejected.1), [1]);
    assert_eq!(world.receiver.request_count(), 6);
    world.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn retry_timing_uses_state_clock() {
    let dir = tempfile::tempdir().unwrap();
    let world = TestNode::new(dir.path(), RetryPolicy::default()).await;
    world.receiver.set_statuses(&[503, 200]);
    let event = world.publish(b"a").await;
    let due = eventually("the retry is scheduled", || {
        match world.delivery_history(event)? {
            (DeliveryState::Scheduled { due }, attempts) if attempts.len() == 1 => Some(due),
            _ => None,
        }
    })
    .await;

    world.clock.advance(Duration::from_secs(60));
    let (state, attempts) = world.await_final_state(event).await;

    assert!(matches!(state, DeliveryState::Delivered { .. }));
    assert!(attempts[1].attempt.start >= due);
    world.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn pause_survives_restart_until_resumed() {
    let dir = tempfile::tempdir().unwrap();
    let mut world = TestNode::new(dir.path(), retry_policy(&[])).await;
    let paused = world.set_destination_state(DesiredState::Paused, "p").await;
    let shard = world.destination.shard;
    let replica = world.running.replica().clone();
    replica.await_fence(shard, paused, WAIT_TIMEOUT).await.unwrap();

    let event = world.publish(b"a").await;
    drop(replica);
    world.running.stop().await;
    world.running = start_node(dir.path(), &world.clock).await;
    let replica = world.running.replica().clone();
    eventually("it leads again and owns its shards", || {
        let report = replica.leader_view()?.members.first()?.report.clone()?;
        (report.work.shards == 1024 && report.work.depth == 1).then_some(())
    })
    .await;
    assert_eq!(world.receiver.request_count(), 0);
    world.set_destination_state(DesiredState::Active, "r").await;
    let (state, _) = world.await_final_state(event).await;

    assert!(matches!(state, DeliveryState::Delivered { .. }));
    assert_eq!(world.receiver.request_count(), 1);
    world.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn delivers_thousand_events_once_each() {
    let dir = tempfile::tempdir().unwrap();
    let world = TestNode::new(dir.path(), retry_policy(&[5, 5, 5])).await;
    world.receiver.set_statuses(&[500; 200]);

    let mut events = Vec::new();
    for _ in 0..20 {
        let published = (0..50).map(|_| world.publish(b"x"));
        events.extend(futures::future::join_all(published).await);
    }

    for event in &events {
        let (state, _) = world.await_final_state(*event).await;
        assert!(matches!(state, DeliveryState::Delivered { .. }), "{event}");
    }
    assert_eq!(world.receiver.request_count(), 1200);
    world.running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn address_in_use_error_names_config_key() {
    let dir = tempfile::tempdir().unwrap();
    let taken = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let mut config = Config::new(NodeId(1), dir.path()).unwrap();
    config.listen = taken.local_addr().unwrap();

    let error = start(config, NodeEnvironment::default()).await.err().unwrap();

    assert!(error.to_string().contains("(listen)"), "{error}");
}
