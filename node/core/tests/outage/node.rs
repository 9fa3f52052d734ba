//! A complete node whose clock moves only when the test moves it. The node therefore comes to rest after each step, and
//! no check depends on the speed of the machine.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use pushrail_api::{Client, ClientOptions, Patience};
use pushrail_core::config::Config;
use pushrail_core::metrics::{SHARDS_OWNED, UNRECORDED, install_recorder};
use pushrail_core::serve::{self, NodeEnvironment, RunningNode};
use pushrail_machine::query::jobs;
use pushrail_model::ids::NodeId;
use pushrail_model::shard::SHARDS;
use pushrail_model::time::Timestamp;
use pushrail_raft::time::clock::Clock;
use pushrail_raft::types::NodeAddresses;
use tempfile::TempDir;

/// How long anything may take in real time.
pub(crate) const WAIT_TIMEOUT: Duration = Duration::from_secs(45);
/// The tenant that receives the notices of all others.
pub(crate) const OPERATOR: &str = "operator";
/// The Unix time at which the clock starts. The test counts seconds from here.
const START: u64 = 2_000_000_000;
const MICROS_PER_SECOND: u64 = 1_000_000;

pub(crate) struct TestNode {
    pub(crate) client: Client,
    running: RunningNode,
    clock: Arc<ManualClock>,
    _dir: TempDir,
}

impl TestNode {
    pub(crate) async fn start() -> Self {
        let dir = tempfile::tempdir().unwrap();
        let mut config = Config::new(NodeId(1), dir.path()).unwrap();
        let any = SocketAddr::from(([127, 0, 0, 1], 0));
        (config.listen, config.peer_listen, config.http_listen) = (any, any, any);
        config.delivery.allowed_networks = vec!["127.0.0.0/8".parse().unwrap()];
        (config.delivery.connect_timeout, config.delivery.attempt_timeout) = (WAIT_TIMEOUT, WAIT_TIMEOUT);
        // Both ends of each connection are in this process, which may be limited to 1,024 open files.
        config.delivery.concurrency = Some(64);
        config.notices.tenant = Some(OPERATOR.parse().unwrap());
        let clock = Arc::new(ManualClock {
            started: Instant::now(),
            micros: AtomicU64::new(0),
        });
        let environment = NodeEnvironment {
            clock: Arc::<ManualClock>::clone(&clock),
            ..NodeEnvironment::default()
        };
        let running = serve::start(config, environment).await.unwrap();
        let address = running.client_address().to_string();
        let options = ClientOptions {
            connect: WAIT_TIMEOUT,
            answer: WAIT_TIMEOUT,
            deadline: WAIT_TIMEOUT,
            patience: Patience::Whole,
        };
        let client = Client::with_options([&address], options).unwrap();
        // A single node has no peers, so nothing connects to its peer address.
        let addresses = NodeAddresses {
            peer: address.clone(),
            client: address,
            http: running.http_address().to_string(),
        };
        let members = BTreeMap::from([(NodeId(1), addresses)]);
        let deadline = Instant::now() + WAIT_TIMEOUT;
        while let Err(error) = running.replica().init_cluster(members.clone()).await {
            assert!(Instant::now() < deadline, "{error}");
        }
        let node = Self {
            client,
            running,
            clock,
            _dir: dir,
        };
        eventually("the node has a lease", || {
            node.running.replica().lease().is_held()
        })
        .await;
        metrics::gauge!(SHARDS_OWNED).set(0.0);
        node.advance(10).await;
        eventually("the node owns all shards", || {
            read_gauge(SHARDS_OWNED) == i64::from(SHARDS)
        })
        .await;
        node.await_idle().await;
        node
    }

    pub(crate) async fn stop(self) {
        Box::pin(self.running.stop()).await;
    }

    pub(crate) fn now(&self) -> u64 {
        self.running.replica().lease().state_time_now().0 / MICROS_PER_SECOND - START
    }

    /// Moves the clock by a microsecond, so that what happens next has a later timestamp.
    pub(crate) fn tick(&self) {
        self.clock.micros.fetch_add(1, Ordering::SeqCst);
    }

    pub(crate) async fn advance(&self, seconds: u64) {
        self.clock
            .micros
            .fetch_add(seconds * MICROS_PER_SECOND, Ordering::SeqCst);
        eventually("the lease is renewed", || {
            self.running.replica().lease().is_held()
        })
        .await;
    }

    /// Waits until all jobs are done, and the node has sent and recorded all that it will at the current time.
    ///
    /// The delivery loop reports its unrecorded attempts at the end of a round. If it reports none twice while the log
    /// does not grow, then a whole round has seen the current state and time, and has started nothing.
    pub(crate) async fn await_idle(&self) {
        let (replica, deadline) = (self.running.replica(), Instant::now() + WAIT_TIMEOUT);
        let is_ready =
            || replica.lease().is_held() && jobs::list_running(&replica.view(), None, 1).unwrap().is_empty();
        loop {
            eventually("all jobs are done", is_ready).await;
            let applied = replica.status().applied;
            self.tick();
            let reports_idle = async || {
                metrics::gauge!(UNRECORDED).set(-1.0);
                eventually("the delivery loop reports", || read_gauge(UNRECORDED) >= 0).await;
                read_gauge(UNRECORDED) == 0 && replica.status().last_log == applied && is_ready()
            };
            if reports_idle().await && reports_idle().await && replica.status().applied == applied {
                return;
            }
            assert!(Instant::now() < deadline, "the node never came to rest");
        }
    }
}

pub(crate) fn to_timestamp(time: u64) -> Option<prost_types::Timestamp> {
    pushrail_api::convert::moment(Timestamp((START + time) * MICROS_PER_SECOND))
}

pub(crate) fn from_timestamp(timestamp: Option<prost_types::Timestamp>) -> u64 {
    timestamp.map_or(0, |timestamp| timestamp.seconds.unsigned_abs() - START)
}

async fn eventually(description: &str, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    while !condition() {
        assert!(Instant::now() < deadline, "never happened: {description}");
        tokio::time::sleep(Duration::from_millis(70)).await;
    }
}

fn read_gauge(name: &str) -> i64 {
    let text = install_recorder().render();
    let value = text
        .lines()
        .find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    value.unwrap().trim_end_matches(".0").parse().unwrap()
}

struct ManualClock {
    started: Instant,
    micros: AtomicU64,
}

impl Clock for ManualClock {
    fn wall(&self) -> Timestamp {
        Timestamp(START * MICROS_PER_SECOND + self.micros.load(Ordering::SeqCst))
    }

    fn monotonic(&self) -> Instant {
        self.started + Duration::from_micros(self.micros.load(Ordering::SeqCst))
    }
}
