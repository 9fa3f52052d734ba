//! Runs a complete node, starting its components and stopping them in order. `pushrail serve` runs one node, and tests
//! run several in one process.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use pushrail_adapters::drivers::DriverProcessConfig;
use pushrail_adapters::net::{DnsSource, NetConfig, NetError, OutboundNetwork};
use pushrail_console::{self, Console};
use pushrail_raft::config::{
    AllowAllFilter, LogLimits, LogSize, PeerFilter, RaftTimings, ReplicaConfig, ScrubPolicy,
};
use pushrail_raft::error::{FatalError, StartError};
use pushrail_raft::port::PortKind;
use pushrail_raft::replica::Replica;
use pushrail_raft::status::BuildInfo;
use pushrail_raft::supervisor::TaskSupervisor;
use pushrail_raft::time::clock::{Clock, SystemClock};
use pushrail_raft::tls::PeerTls;
use pushrail_scripts::ScriptRunner;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use tracing::{info, warn};

use crate::admission::AdmissionControl;
use crate::auth::AuthGuard;
use crate::certificates::{CertificateError, NodeCertificates};
use crate::config::Config;
use crate::config::egress::EgressError;
use crate::console_backend::ConsoleBackend;
use crate::delivery::DeliveryHandle;
use crate::delivery::link_cache::DestinationClientCache;
use crate::delivery::outbound;
use crate::delivery::outbound::endpoints::EndpointTable;
use crate::email;
use crate::email::smtp::{Mailer, MailerError};
use crate::http;
use crate::keyring::{Keyring, KeyringError};
use crate::operations::destination_test::DestinationTestLimiter;
use crate::operations::{ApiOperations, OperationLimits};
use crate::probes::{self, ProbeState};
use crate::readiness::NodeReadiness;
use crate::serve::listener::{PortServer, bind};
use crate::serve::single_node::SingleNodeDir;
use crate::serve::single_node::error::SingleNodeError;
use crate::shards::balancer;
use crate::sign_on::roles::RoleMapping;
use crate::sign_on::{SetupError, SingleSignOn};
use crate::{gauges, grpc, metrics, notices, upkeep};

pub mod exit;
mod listener;
pub mod open_files;
pub mod process;
mod remedy;
mod shutdown;
pub mod single_node;
mod systemd;

/// How long to wait for the replica to report a failure after another component has failed. The replica's failure may
/// be the underlying cause.
const SHARED_FAILURE_TIME: Duration = Duration::from_millis(500);

/// A node could not start.
#[derive(Debug, thiserror::Error)]
pub enum ServeError {
    /// An address could not be listened on.
    #[error("failed to listen on {address} ({key})")]
    Listen {
        /// The configuration key of the address.
        key: &'static str,
        /// The address.
        address: SocketAddr,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The replica did not start.
    #[error("failed to start the node's Raft replica")]
    Replica(#[from] StartError),
    /// Outbound connections could not be set up.
    #[error("failed to set up outbound connections")]
    Net(#[from] NetError),
    /// A file that outbound connections need could not be used.
    #[error("failed to set up outbound connections")]
    Egress(#[from] EgressError),
    /// The keys for credentials could not be loaded.
    #[error("failed to load the encryption keys")]
    Keyring(#[from] KeyringError),
    /// The certificates could not be loaded.
    #[error("failed to read the node's certificates")]
    Certificates(#[from] CertificateError),
    /// A single node could not be set up.
    #[error("failed to start as a single node")]
    SingleNode(#[from] SingleNodeError),
    /// A file that single sign-on needs could not be used.
    #[error("failed to set up single sign-on")]
    SignOn(#[from] SetupError),
    /// A file that email needs could not be used.
    #[error("failed to set up email")]
    Email(#[from] MailerError),
    /// The delivery loop did not start.
    #[error("failed to start the delivery loop")]
    Delivery(#[source] io::Error),
}

/// The parts of a node's environment that tests can replace, such as the clock and the network.
#[derive(Clone)]
pub struct NodeEnvironment {
    /// The clock.
    pub clock: Arc<dyn Clock>,
    /// Which peers can be reached.
    pub peers: Arc<dyn PeerFilter>,
    /// The resolver for host names.
    pub names: DnsSource,
    /// The page of the sandbox's receiver, to which the console links.
    pub receiver_page: Option<String>,
    /// The version and commit of the binary that runs the node.
    pub build: Option<BuildInfo>,
}

impl Default for NodeEnvironment {
    fn default() -> Self {
        Self {
            clock: Arc::new(SystemClock),
            peers: Arc::new(AllowAllFilter),
            names: DnsSource::System,
            receiver_page: None,
            build: None,
        }
    }
}

/// A running node.
pub struct RunningNode {
    config: Config,
    replica: Replica,
    delivery: DeliveryHandle,
    readiness: NodeReadiness,
    services: grpc::health::GrpcHealth,
    guard: AuthGuard,
    // Watches the tasks that must keep running until the node stops.
    supervisor: TaskSupervisor,
    health_task: JoinHandle<()>,
    background: Vec<JoinHandle<()>>,
    api_listener: PortServer,
    http_listener: PortServer,
    _single_node: Option<SingleNodeDir>,
}

/// Starts a node, and returns once it is serving requests.
pub fn start(
    config: Config,
    environment: NodeEnvironment,
) -> BoxFuture<'static, Result<RunningNode, ServeError>> {
    // Box the future, so that the node's code is compiled only in this crate and not again in each calling crate.
    Box::pin(start_components(config, environment))
}

async fn start_components(config: Config, environment: NodeEnvironment) -> Result<RunningNode, ServeError> {
    let metrics_handle = metrics::install_recorder();
    // Order: bind the listen addresses first, so that the node does not open its store if an address is already in use.
    let api_listener = bind("listen", config.listen).await?;
    let http_listener = bind("http_listen", config.http_listen).await?;
    let single_node = config
        .single_node
        .then(|| SingleNodeDir::prepare(&config))
        .transpose()?;
    let certificates = NodeCertificates::load(&config.tls)?;
    let keyring = Arc::new(Keyring::load(&config.credentials)?);
    if !keyring.can_seal() {
        warn!(
            "no encryption key is configured (credentials.keys_file), so destination credentials are stored \
             unencrypted; after you add a key, rotate the credentials, because their unencrypted values remain \
             in the Raft log"
        );
    }
    let mailer = config.email.as_ref().map(Mailer::new).transpose()?;
    let sign_on = config.sign_on.as_ref();
    let sign_on = sign_on
        .map(|config| SingleSignOn::new(config, Arc::clone(&keyring)))
        .transpose()?;
    let net = OutboundNetwork::new(NetConfig {
        allowed_networks: config.delivery.allowed_networks.clone(),
        refused_networks: config.delivery.blocked_networks.clone(),
        connect_timeout: config.delivery.connect_timeout,
        total_timeout: config.delivery.attempt_timeout,
        timeout_max: config.delivery.attempt_timeout_max,
        names: environment.names,
        proxy: config.egress.load_proxy()?,
        extra_roots: config.egress.load_root_certificates()?,
        drivers: Some(DriverProcessConfig {
            // `/proc/self/exe` refers to the running binary even after an upgrade has replaced the file.
            program: "/proc/self/exe".into(),
            // The default limit on attempts does not raise the drivers' memory limit.
            attempts_max: config.delivery.concurrency.unwrap_or(0),
        }),
    })?;
    let replica = Replica::start(
        ReplicaConfig {
            build: environment.build,
            ..replica_config(&config, environment.peers, certificates.peer_tls())
        },
        Arc::clone(&environment.clock),
    )
    .await?;
    if let Some(single_node) = &single_node {
        let listen_addresses = [config.peer_listen, api_listener.1, http_listener.1];
        Box::pin(single_node.form_cluster(&replica, listen_addresses)).await?;
    }
    let supervisor = TaskSupervisor::default();
    let scripts = ScriptRunner::new(config.scripts.memory_bytes);
    let endpoints = EndpointTable::default();
    let delivery = DeliveryHandle::start(
        config.node_id,
        replica.clone(),
        DestinationClientCache::new(
            net.clone(),
            endpoints.clone(),
            replica.clone(),
            Arc::clone(&keyring),
        ),
        scripts.clone(),
        &config.delivery,
        &supervisor,
    )
    .map_err(ServeError::Delivery)?;
    let readiness = NodeReadiness::new(replica.clone());
    let clock = Arc::clone(&environment.clock);
    let mut background = spawn_background_tasks(&supervisor, &replica, &keyring, clock);
    let monitor = outbound::run(replica.clone(), net.clone(), endpoints);
    background.push(tokio::spawn(
        supervisor.supervise_fallible("the outbound network monitor", monitor),
    ));
    let verifying = upkeep::verify::run_periodic_state_comparison(replica.clone(), config.state.verify_every);
    background.push(tokio::spawn(
        supervisor.supervise_fallible("the state comparison scheduler", verifying),
    ));
    let limits = OperationLimits {
        payload_bytes_max: config.publish.payload_bytes_max,
    };
    let tester = DestinationTestLimiter::new(config.delivery.attempt_timeout);
    let operations = ApiOperations::new(
        replica.clone(),
        net,
        Arc::clone(&keyring),
        limits,
        config.webhook_defaults.clone(),
        tester,
        scripts,
    );
    let keyless = operations.keyless_count_while_issuer_off().clone();
    let gauge_task = gauges::run(replica.clone(), Arc::clone(&keyring), keyless, metrics_handle);
    background.push(tokio::spawn(supervisor.supervise("housekeeping", gauge_task)));
    let jobs = upkeep::jobs::run(operations.clone());
    background.push(tokio::spawn(
        supervisor.supervise_fallible("the job runner", jobs),
    ));
    let notices = notices::run(
        operations.clone(),
        config.notices.tenant.clone(),
        config.email.is_some(),
    );
    background.push(tokio::spawn(supervisor.supervise_fallible("notices", notices)));
    let emails = email::run(replica.clone(), mailer);
    background.push(tokio::spawn(supervisor.supervise_fallible("email", emails)));
    let guard = AuthGuard::new(
        replica.clone(),
        config.requires_api_keys(),
        config.auth.bootstrap_key_file.as_deref(),
        &keyring,
        config.sign_on.as_ref().map(RoleMapping::new),
    );
    let admission = AdmissionControl::new(guard.clone());
    let (routes, services) = grpc::build_router(&operations, admission.clone()).await;
    let http_tls = certificates.http_port_tls(config.node_id);
    let in_process = routes.clone().into_axum_router();
    let console = Console {
        backend: Arc::new(ConsoleBackend {
            services: in_process.clone(),
            admission: admission.clone(),
            replica: operations.replica().clone(),
            sign_on,
        }),
        // With API keys required, the Host header needs no check, so a caller may use any host name.
        is_local: http_listener.1.ip().is_loopback() && !guard.is_enabled(),
        has_tls: http_tls.is_some(),
        receiver_page: environment.receiver_page,
    };
    // The HTTP API calls the same services as the gRPC port.
    let http_api = http::router(in_process, admission, console.is_local);
    let recording = supervisor.supervise("the denied request recorder", guard.clone().run_denial_recorder());
    background.push(tokio::spawn(recording));
    let api_tls = certificates.grpc_port_tls(config.node_id);
    let api_listener = PortServer::start(PortKind::Grpc, api_listener, api_tls, routes, &supervisor);
    let health_task = services.clone().track_readiness(readiness.clone());
    let health_task = tokio::spawn(supervisor.supervise("the health service", health_task));
    let health = ProbeState {
        readiness: readiness.clone(),
        metrics_handle,
        guard: guard.clone(),
    };
    let http_routes = probes::router(health)
        .merge(pushrail_console::router(console))
        .merge(http_api);
    let http_routes = http::discovery::add_routes(http_routes, replica.clone());
    let http_listener = PortServer::start(
        PortKind::Http,
        http_listener,
        http_tls,
        http_routes.into(),
        &supervisor,
    );
    let certificates = supervisor.supervise(
        "the certificate watcher",
        certificates.watch_files(replica.clone(), environment.clock),
    );
    background.push(tokio::spawn(certificates));
    info!(
        node = %config.node_id,
        listen = %api_listener.address,
        peer_listen = %config.peer_listen,
        http_listen = %http_listener.address,
        "node started"
    );
    if single_node.is_some() {
        let announcing =
            single_node::announce_when_ready(config.clone(), replica.clone(), http_listener.address);
        background.push(tokio::spawn(announcing));
    }
    Ok(RunningNode {
        config,
        replica,
        delivery,
        readiness,
        services,
        guard,
        supervisor,
        health_task,
        background,
        api_listener,
        http_listener,
        _single_node: single_node,
    })
}

/// Starts the background tasks.
fn spawn_background_tasks(
    supervisor: &TaskSupervisor,
    replica: &Replica,
    keyring: &Arc<Keyring>,
    clock: Arc<dyn Clock>,
) -> Vec<JoinHandle<()>> {
    let balancer = balancer::run(replica.clone(), clock);
    let upkeep = upkeep::run(replica.clone(), Arc::clone(keyring));
    vec![
        tokio::spawn(supervisor.supervise_fallible("shard balancing", balancer)),
        tokio::spawn(supervisor.supervise_fallible("upkeep", upkeep)),
    ]
}

fn replica_config(config: &Config, peers: Arc<dyn PeerFilter>, tls: Option<PeerTls>) -> ReplicaConfig {
    let data_dir = config.data_dir.clone();
    ReplicaConfig {
        timings: RaftTimings {
            heartbeat: config.raft.heartbeat,
            election_min: config.raft.election_min,
            election_max: config.raft.election_max,
        },
        clock_bound: config.raft.clock_bound,
        store: pushrail_raft::config::RocksOptions::with_memory(config.state.memory_bytes),
        scrub: match config.state.scrub_bytes_per_second {
            None => ScrubPolicy::Automatic,
            Some(0) => ScrubPolicy::Never,
            Some(bytes) => ScrubPolicy::Paced {
                bytes_per_second: bytes as u64,
            },
        },
        log: LogLimits {
            target: LogSize {
                bytes: config.raft.log_bytes_target as u64,
                entries: config.raft.log_entries_target,
            },
            max: LogSize {
                bytes: config.raft.log_bytes_max as u64,
                entries: config.raft.log_entries_max,
            },
        },
        snapshot_bytes_per_second: config.raft.snapshot_bytes_per_second as u64,
        erase_within: config.raft.erase_within,
        disk_reserve_bytes: config.disk.reserve_bytes as u64,
        tls,
        filter: peers,
        ..ReplicaConfig::new(config.node_id, data_dir, config.peer_listen)
    }
}

impl RunningNode {
    /// The address for gRPC clients.
    pub fn client_address(&self) -> SocketAddr {
        self.api_listener.address
    }

    /// The address for health checks and metrics.
    pub fn http_address(&self) -> SocketAddr {
        self.http_listener.address
    }

    /// This node's replica.
    pub fn replica(&self) -> &Replica {
        &self.replica
    }

    /// Resolves with the reason when the node has a fatal failure. The caller must then drop the node and exit with a
    /// non-zero code.
    pub fn wait_for_failure(&self) -> impl Future<Output = FatalError> + Send + 'static {
        let replica = self.replica.wait_for_failure();
        let delayed_failure = self.replica.wait_for_failure();
        let supervisor = self.supervisor.clone();
        async move {
            let failure = tokio::select! {
                // If several components fail at once, report the replica's failure, because it describes the underlying
                // cause.
                biased;
                failure = replica => return failure,
                failure = supervisor.wait_for_failure() => failure,
            };
            // Wait briefly for the replica to report a failure too. A store failure can stop another component just
            // before it stops the replica, and only the replica's error describes the underlying cause.
            timeout(SHARED_FAILURE_TIME, delayed_failure)
                .await
                .unwrap_or(failure)
        }
    }
}

#[cfg(test)]
mod tests;
