//! Creates and starts the components of a replica in the required order.
//!
//! All tasks run on a dedicated runtime, so that a busy node is not mistaken for a dead one, and a proposal changes
//! threads as rarely as possible.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use pushrail_machine::erasure::ErasureKind;
use pushrail_machine::query;
use pushrail_model::ids::{BootId, NodeId};
use tokio::net::TcpListener;
use tokio::runtime::{Handle, Runtime};
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

use crate::config::{self, ReplicaConfig};
use crate::directory::stores::{self, NodeStores};
use crate::error::{FatalError, RECOVERY_ADVICE, StartError};
use crate::health::HealthTable;
use crate::health::monitor::HealthMonitor;
use crate::hints::HintSender;
use crate::leadership::candidacy;
use crate::leadership::handover::LeadershipTransfer;
use crate::lease::LeaseTracker;
use crate::lease::leader_client::LeaderClient;
use crate::lease::leader_service::LeaderService;
use crate::lease::renewal::LeaseRenewer;
use crate::lease::table::LeaseTable;
use crate::local::{DataDir, mark_as_outdated_copy};
use crate::log::divergence::DivergenceDetector;
use crate::log::store::LogStore;
use crate::membership;
use crate::membership::bootstrap::{Bootstrapper, DuplicateProcess};
use crate::membership::reconciler::MembershipReconciler;
use crate::observe;
use crate::peer::NetworkFactory;
use crate::peer::connections::PeerRegistry;
use crate::propose::forward::LeaderTransport;
use crate::propose::proposer;
use crate::propose::{self, BatcherHandle};
use crate::runtime::OwnedRuntime;
use crate::service::{self, PeerService};
use crate::snapshot::SnapshotStore;
use crate::snapshot::transfer::receive::SnapshotReceiver;
use crate::state::local::LocalState;
use crate::state::machine::Raft;
use crate::status::BuildInfo;
use crate::supervisor::TaskSupervisor;
use crate::tasks::clock_monitor::ClockMonitor;
use crate::tasks::disk;
use crate::tasks::eras::EraClock;
use crate::tasks::eraser::DiskEraser;
use crate::tasks::reclaimer::SpaceReclaimer;
use crate::tasks::trim::LogTrimmer;
use crate::tasks::verifier::StateVerifier;
use crate::time::clock::Clock;
use crate::time::leader_clock::LeaderClock;
use crate::tls::PeerTls;
use crate::types::StoredMembership;

mod stop;

/// Returns the number of worker threads for the Raft core's runtime. On a small machine, waking a second thread costs
/// more than it gains.
fn raft_thread_count() -> usize {
    let cores = std::thread::available_parallelism().map_or(1, usize::from);
    (cores / 2).clamp(1, 2)
}

/// All components of a replica.
pub(crate) struct ReplicaComponents {
    pub(crate) node: NodeId,
    pub(crate) boot: BootId,
    pub(crate) build: Option<BuildInfo>,
    pub(crate) clock: Arc<dyn Clock>,
    pub(crate) state: LocalState,
    pub(crate) peers: Arc<PeerRegistry>,
    pub(crate) lease_table: Arc<LeaseTable>,
    pub(crate) lease: Arc<LeaseTracker>,
    pub(crate) health: Arc<HealthTable>,
    pub(crate) leader_client: Arc<LeaderClient>,
    pub(crate) bootstrapper: Arc<Bootstrapper>,
    pub(crate) batcher: BatcherHandle,
    pub(crate) hints: HintSender,
    pub(crate) snapshots: SnapshotStore,
    pub(crate) verifier: Arc<StateVerifier>,
    // Set once the cluster is known to be in service, that is, not waiting to be resumed after a restore. It is never
    // cleared.
    in_service: AtomicBool,
    pub(crate) failed: watch::Sender<Option<FatalError>>,
    // The log and the data directory are released when the replica stops, so that another process can use them.
    log: Mutex<Option<LogStore>>,
    dir: Arc<Mutex<Option<DataDir>>>,
    stop: CancellationToken,
    tasks: TaskTracker,
    // The runtime is taken out of the `Option` at shutdown, because it must not be dropped in an async context.
    runtime: Mutex<Option<Runtime>>,
    _health_runtime: OwnedRuntime,
}

impl ReplicaComponents {
    pub(crate) async fn start(config: ReplicaConfig, clock: Arc<dyn Clock>) -> Result<Self, StartError> {
        let runtime = OwnedRuntime::new("raft", raft_thread_count());
        let runtime = runtime.map_err(|error| StartError::Core(error.to_string()))?;
        let core = runtime.handle().clone();
        let starting = Self::start_components(config, clock, core.clone());
        let mut parts = core
            .spawn(starting)
            .await
            .map_err(|error| StartError::Core(error.to_string()))??;
        parts.runtime = Mutex::new(runtime.into_inner());
        Ok(parts)
    }

    async fn start_components(
        config: ReplicaConfig,
        clock: Arc<dyn Clock>,
        core: Handle,
    ) -> Result<Self, StartError> {
        let core_config = Arc::new(config::openraft_config(&config.timings)?);
        let listener = TcpListener::bind(config.peer_listen)
            .await
            .map_err(|source| StartError::Listen {
                address: config.peer_listen,
                source,
            })?;
        let health_runtime =
            OwnedRuntime::new("health", 1).map_err(|error| StartError::Core(error.to_string()))?;
        let health = Arc::new(HealthTable::default());
        let hints = HintSender::default();
        let opened = {
            let config = config.clone();
            let hints = hints.clone();
            core.spawn_blocking(move || {
                NodeStores::open(&config.data_dir, config.node, config.scrub, config.store, hints)
            })
            .await
            .map_err(|error| StartError::Core(error.to_string()))??
        };
        let boot = opened.dir.boot_number();
        let peers = PeerRegistry::new(config.node, boot, Arc::clone(&config.filter));
        let peers = peers.with_snapshot_rate(config.snapshot_bytes_per_second);
        let peers = Arc::new(peers.with_tls(config.tls.clone()));
        if let Some(cluster) = opened.dir.cluster_id() {
            peers.set_cluster_id(cluster);
        }
        if opened.dir.can_vote() {
            peers.allow_voting();
        }
        let mut log = opened.log.clone();
        let mut machine = opened.machine;
        let snapshots = machine.snapshot_store().clone();
        let start_error = |error: &dyn std::fmt::Display| {
            // Prefer the error from the log or the state, which is more specific than the Raft core's.
            let known = opened.log.watch_failure().borrow().clone();
            let known = known.or_else(|| opened.state.watch_failure().borrow().clone());
            match known {
                Some(failure) => stores::failure_to_start_error(&config.data_dir, failure),
                None => StartError::Core(error.to_string()),
            }
        };
        let members = membership::load_last_membership(&mut log, &mut machine)
            .await
            .map_err(|error| start_error(&error))?;
        let raft = Raft::build(
            config.node.0,
            core_config,
            NetworkFactory::new(Arc::clone(&peers), log.clone()),
            log.clone(),
            machine,
        )
        .await
        .map_err(|error| start_error(&error))?;
        let state = LocalState::new(raft.clone(), opened.state.clone());

        let stop = CancellationToken::new();
        let tasks = TaskTracker::new();
        let time = Arc::new(LeaderClock::new(
            config.node,
            Arc::clone(&clock),
            config.clock_bound,
        ));
        let lease_table = Arc::new(LeaseTable::new());
        let lease = Arc::new(LeaseTracker::new(Arc::clone(&clock)));
        // Order: measure the disk before the first lease request and the first publish.
        disk::measure_free_space(config.data_dir.clone(), config.disk_reserve_bytes, &lease).await;
        let failed = watch::Sender::new(None);
        let dir = Arc::new(Mutex::new(Some(opened.dir)));
        let (leader, leader_seen) = watch::channel(None);

        let supervisor = TaskSupervisor::new(failed.clone(), stop.clone());

        let paced = Arc::new(AtomicBool::new(false));
        let (proposer, proposing) =
            proposer::new_proposer_task(raft.clone(), Arc::clone(&time), Arc::clone(&paced));
        tasks.spawn_on(supervisor.supervise("the proposer", proposing), &core);
        let leader_service = Arc::new(LeaderService::new(
            state.clone(),
            Arc::clone(&lease_table),
            Arc::clone(&time),
            Arc::clone(&lease),
            Arc::clone(&clock),
            Arc::clone(&peers),
        ));
        let leader_client = Arc::new(LeaderClient::new(
            Arc::clone(&leader_service),
            Arc::clone(&peers),
            leader_seen.clone(),
        ));
        let transport = LeaderTransport::new(Arc::clone(&peers), proposer.clone());
        let (batcher, opening) = propose::new_batcher_task(
            config.node,
            boot,
            leader_seen.clone(),
            Box::new(transport),
            stop.clone(),
        );
        tasks.spawn_on(supervisor.supervise("the proposal batcher", opening), &core);

        let bootstrapper = Arc::new(Bootstrapper::new(
            Arc::clone(&peers),
            raft.clone(),
            Arc::clone(&dir),
        ));

        let receiver =
            SnapshotReceiver::new(Arc::clone(&peers), state.clone(), snapshots.clone(), log.clone());
        receiver.schedule_download_cleanup();
        let verifier = Arc::new(StateVerifier::new(
            Arc::clone(&peers),
            Arc::clone(&clock),
            Arc::clone(&dir),
            opened.state.clone(),
        ));
        // Order: start the peer service before the Raft core can campaign.
        let service = PeerService {
            peers: Arc::clone(&peers),
            raft: raft.clone(),
            log: log.clone(),
            health: Arc::clone(&health),
            history: DivergenceDetector::new(log.clone(), state.clone()),
            receiver: receiver.clone(),
            proposer,
            leader_service,
            bootstrapper: Arc::clone(&bootstrapper),
            verifier: Arc::clone(&verifier),
            stop: stop.clone(),
        };
        let tls = config.tls.as_ref().map(PeerTls::to_port_tls);
        let serving = service::serve(service, listener, tls);
        tasks.spawn_on(supervisor.supervise("the peer listener", serving), &core);
        // Order: check for another process with this node ID before sending any Raft message.
        if let Err(error) = check_no_duplicate_process(&bootstrapper, &members, &config, &dir).await {
            stop.cancel();
            return Err(error);
        }
        raft.run();
        let trimmer = LogTrimmer {
            state: state.clone(),
            log: log.clone(),
            limits: config.log,
            lease: Arc::clone(&lease),
            paced,
            first_at_start: log.extent().first,
            requested_first: Arc::default(),
            peers: Arc::clone(&peers),
            dir: Arc::clone(&dir),
            stop: stop.clone(),
        };
        for kind in ErasureKind::ALL {
            let eraser = DiskEraser {
                kind,
                within: config.erase_within,
                state: opened.state.clone(),
                trimmer: trimmer.clone(),
                snapshots: snapshots.clone(),
                receiver: receiver.clone(),
                clock: Arc::clone(&clock),
            };
            tasks.spawn_on(supervisor.supervise("the eraser", eraser.run()), &core);
        }
        tasks.spawn_on(supervisor.supervise("the log purger", trimmer.run()), &core);
        let eras = EraClock {
            node: config.node,
            state: opened.state.clone(),
            clock: Arc::clone(&clock),
            stop: stop.clone(),
        };
        tasks.spawn_on(supervisor.supervise("the era clock", eras.run()), &core);
        let reclaimer = SpaceReclaimer {
            state: opened.state.clone(),
            snapshots: snapshots.clone(),
            reserve_bytes: config.disk_reserve_bytes,
            stop: stop.clone(),
        };
        tasks.spawn_on(supervisor.supervise("the reclaimer", reclaimer.run()), &core);
        let monitor = observe::RaftMonitor {
            state: state.clone(),
            log: log.clone(),
            lease_table: Arc::clone(&lease_table),
            time: Arc::clone(&time),
            clock: Arc::clone(&clock),
            peers: Arc::clone(&peers),
            lease: Arc::clone(&lease),
            dir: Arc::clone(&dir),
            failed: failed.clone(),
            stop: stop.clone(),
        };
        let leadership = monitor.clone().track_leadership(leader);
        tasks.spawn_on(supervisor.supervise("the leadership watcher", leadership), &core);
        tasks.spawn_on(
            supervisor.supervise("the consensus core watcher", monitor.run_health_loop()),
            &core,
        );
        let leadership_transfer = LeadershipTransfer::new(
            state.clone(),
            Arc::clone(&lease_table),
            Arc::clone(&time),
            Arc::clone(&clock),
            Arc::clone(&peers),
            Arc::clone(&lease),
        );
        let reconciler = MembershipReconciler {
            state: state.clone(),
            lease_table: Arc::clone(&lease_table),
            time: Arc::clone(&time),
            clock: Arc::clone(&clock),
            stop: stop.clone(),
        };
        tasks.spawn_on(
            supervisor.supervise("the membership watcher", reconciler.run()),
            &core,
        );
        let clocks = ClockMonitor::new(time, leadership_transfer, stop.clone());
        tasks.spawn_on(supervisor.supervise("the clock watcher", clocks.run()), &core);
        let candidacy = candidacy::run_candidacy_loop(
            raft.clone(),
            log.clone(),
            Arc::clone(&lease),
            Arc::clone(&health),
            stop.clone(),
        );
        tasks.spawn_on(supervisor.supervise("the candidacy watcher", candidacy), &core);
        let health_monitor = HealthMonitor {
            table: Arc::clone(&health),
            peers: Arc::clone(&peers),
            lease: Arc::clone(&lease),
            syncs: Arc::clone(log.sync_stopwatches()),
            state_io: Arc::clone(opened.state.stopwatches()),
            progress: state.watch_progress(),
            core: raft.metrics(),
        };
        let monitoring = supervisor.supervise("the health monitor", health_monitor.run(stop.clone()));
        tasks.spawn_on(monitoring, health_runtime.handle());
        let verifying = Arc::clone(&verifier).run(stop.clone());
        tasks.spawn_on(supervisor.supervise("the verifier", verifying), &core);
        let disk = disk::monitor_free_space(
            config.data_dir.clone(),
            config.disk_reserve_bytes,
            Arc::clone(&lease),
            stop.clone(),
        );
        tasks.spawn_on(supervisor.supervise("the disk watcher", disk), &core);
        let renewer = LeaseRenewer {
            client: Arc::clone(&leader_client),
            tracker: Arc::clone(&lease),
            state: state.clone(),
            boot,
            build: config.build.clone(),
            clock: Arc::clone(&clock),
        };
        let renewing = renewer.run(leader_seen, stop.clone());
        tasks.spawn_on(supervisor.supervise("the lease client", renewing), &core);
        tracing::info!(node = %config.node, %boot, applied = %state.applied_index(), "the replica has started");
        Ok(Self {
            node: config.node,
            boot,
            build: config.build.clone(),
            clock,
            state,
            peers,
            lease_table,
            lease,
            health,
            leader_client,
            bootstrapper,
            batcher,
            hints,
            snapshots,
            verifier,
            in_service: AtomicBool::new(false),
            failed,
            log: Mutex::new(Some(log)),
            dir,
            stop,
            tasks,
            runtime: Mutex::new(None),
            _health_runtime: health_runtime,
        })
    }

    /// Returns the cluster ID once this node's state has it. From then on, messages from other clusters are rejected,
    /// even if the background task has not yet saved the ID in the data directory.
    pub(crate) fn cluster_id(&self) -> Option<u128> {
        self.peers.cluster_id().or_else(|| {
            let row = query::cluster_identity(&self.state.view()).ok()??;
            self.peers.set_cluster_id(row.cluster);
            Some(row.cluster)
        })
    }

    /// Whether the cluster was restored and has not been resumed yet. Also true if the state is unreadable.
    pub(crate) fn is_paused_after_restore(&self) -> bool {
        if self.in_service.load(Ordering::Relaxed) {
            return false;
        }
        let view = self.state.view();
        let awaits = !matches!(query::restore_origin(&view), Ok(None));
        // Cache the result only once this node belongs to a cluster, because an empty node may still join a cluster
        // that was restored.
        if !awaits && matches!(query::cluster_identity(&view), Ok(Some(_))) {
            self.in_service.store(true, Ordering::Relaxed);
        }
        awaits
    }

    /// Returns the log's size in bytes and its number of entries.
    pub(crate) fn log_size(&self) -> (u64, u64) {
        let log = self.log.lock().unwrap_or_else(PoisonError::into_inner);
        log.as_ref().map_or((0, 0), LogStore::bytes_and_entry_count)
    }
}

/// Fails if another process with this node's ID is running at this node's address in the member list.
async fn check_no_duplicate_process(
    bootstrapper: &Bootstrapper,
    members: &StoredMembership,
    config: &ReplicaConfig,
    dir: &Mutex<Option<DataDir>>,
) -> Result<(), StartError> {
    let Some(own_addresses) = members.membership().get_node(&config.node.0) else {
        return Ok(());
    };
    let Err(DuplicateProcess { is_member, reason }) =
        bootstrapper.check_no_duplicate_process(&own_addresses.peer).await
    else {
        return Ok(());
    };
    let path = config.data_dir.clone();
    if !is_member {
        let reason = format!("{reason}; stop that process before you start this one");
        return Err(StartError::Rejected { path, reason });
    }
    let reason = format!("{}; {RECOVERY_ADVICE}", mark_as_outdated_copy(dir, &reason));
    Err(StartError::Damaged { path, reason })
}
