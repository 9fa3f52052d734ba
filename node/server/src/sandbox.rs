//! `pushrail sandbox`: runs three nodes and a receiver that shows deliveries. They all run in one process and listen on
//! the loopback interface. The sandbox is for experiments, not for deployment. The nodes run the same code as `serve`.

mod directory;
mod messages;
mod receiver;
mod requests;
mod setup;

use std::io::{self, Write as _};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::PathBuf;
use std::time::Duration;

use clap::ValueEnum;
use futures::future::{join_all, select_all};
use pushrail_cli::ports::NoFreePortError;
use pushrail_cli::ports::loopback;
use pushrail_core::config::parsers;
use pushrail_core::config::problem::ConfigError;
use pushrail_core::config::{Config, LogConfig, LogFormat};
use pushrail_core::serve::{self, NodeEnvironment, RunningNode, ServeError, exit, open_files};
use pushrail_core::telemetry::{self, error_chain, print_plain};
use pushrail_model::ids::NodeId;
use pushrail_raft::supervisor::TaskSupervisor;
use tokio::signal::unix::{SignalKind, signal};

use crate::sandbox::directory::{NODES, NodePorts, SandboxDir};
use crate::sandbox::receiver::WebhookReceiver;
use crate::version;

/// How long the sandbox waits on exit for its threads to stop, before it deletes its temporary files.
const THREAD_SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(5);

/// The flags of `pushrail sandbox`.
#[derive(Clone, Debug, clap::Args)]
pub struct SandboxFlags {
    /// Store the data in this directory, and reuse it on the next start [default: a temporary directory]
    #[arg(long, value_name = "DIR")]
    keep: Option<PathBuf>,
    /// The format in which the sandbox prints its addresses
    #[arg(short, long, value_enum, default_value_t)]
    output: SandboxFormat,
    /// The nodes' log level on stderr, such as info, or a filter such as info,openraft=error
    #[arg(long, value_name = "LEVEL", default_value = "error", value_parser = parse_log_level)]
    log_level: String,
}

/// The output format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum SandboxFormat {
    /// Text, with suggested next steps.
    #[default]
    Table,
    /// One JSON object on one line.
    Json,
}

fn parse_log_level(text: &str) -> Result<String, String> {
    let rule = parsers::log_level();
    (rule.parse)(text).ok_or_else(|| format!("expected {}", rule.allowed))
}

/// The sandbox failed.
#[derive(Debug, thiserror::Error)]
pub enum SandboxError {
    /// A directory could not be used.
    #[error("cannot use directory {path}")]
    Directory {
        /// The directory's path.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// The directory contains other data.
    #[error("{path} contains other files; use a new or empty directory, or one from an earlier sandbox")]
    ForeignDirectory {
        /// The directory's path.
        path: PathBuf,
    },
    /// Too few ports are free.
    #[error(transparent)]
    NoPort(#[from] NoFreePortError),
    /// Threads or signal handlers could not be set up.
    #[error("cannot set up threads and signal handlers")]
    Runtime(#[source] io::Error),
    /// The receiver did not start.
    #[error("cannot start the receiver (if another sandbox uses this directory, stop it first)")]
    Receiver(#[source] io::Error),
    /// A node's configuration is invalid.
    #[error("cannot configure a node")]
    Config(#[from] ConfigError),
    /// A node did not start.
    #[error("cannot start a node")]
    Node(#[from] ServeError),
    /// The cluster, tenant, destination or route could not be created.
    #[error("cannot {step}")]
    Setup {
        /// The failed step.
        step: &'static str,
        /// The cause.
        #[source]
        source: Box<pushrail_api::ClientError>,
    },
    /// A node or the receiver failed while running.
    #[error("a node or the receiver failed: {0}")]
    Failed(String),
}

/// Runs a sandbox until Ctrl-C, and then exits the process.
pub fn main(flags: &SandboxFlags) -> ! {
    telemetry::start_logging(&LogConfig {
        format: LogFormat::Auto,
        level: flags.log_level.clone(),
    });
    open_files::raise_limit();
    match catch_unwind(AssertUnwindSafe(|| run_blocking(flags))) {
        Ok(Ok(())) => exit::flush_and_exit(exit::STOPPED),
        // The sandbox panicked. The panic has already been logged, so only the exit code is set.
        Err(_) => exit::flush_and_exit(exit::INTERNAL),
        Ok(Err(error)) => {
            print_plain(&format!("error: sandbox: {}\n", error_chain(&error)));
            exit::flush_and_exit(exit::FAILED)
        }
    }
}

fn run_blocking(flags: &SandboxFlags) -> Result<(), SandboxError> {
    let directory = match &flags.keep {
        Some(path) => SandboxDir::open_persistent(path)?,
        None => SandboxDir::create_temporary()?,
    };
    let runtime = tokio::runtime::Runtime::new().map_err(SandboxError::Runtime)?;
    let outcome = runtime.block_on(run(&directory, flags.output));
    // Order: the runtime is shut down first, so that no task still writes to the directory while it is deleted.
    runtime.shutdown_timeout(THREAD_SHUTDOWN_TIMEOUT);
    let path = directory.path.clone();
    let kept = directory.is_persistent();
    directory.remove_temporary()?;
    outcome?;
    print_plain(&messages::exit_message(&path, kept));
    Ok(())
}

async fn run(directory: &SandboxDir, output: SandboxFormat) -> Result<(), SandboxError> {
    let mut shutdown = shutdown_signals()?;
    let started = tokio::select! {
        started = Sandbox::start(directory) => started?,
        _ = shutdown.recv() => return Ok(()),
    };
    let sandbox = started;
    let text = match output {
        SandboxFormat::Table => messages::startup_message(directory, &sandbox.receiver),
        SandboxFormat::Json => format!("{}\n", messages::startup_json(directory, &sandbox.receiver)),
    };
    // Ignore write errors, because a script may close the pipe after it has read the first line.
    let mut out = io::stdout().lock();
    drop(out.write_all(text.as_bytes()).and_then(|()| out.flush()));
    drop(out);
    let failed = tokio::select! {
        reason = sandbox.wait_for_failure() => Some(reason),
        _ = shutdown.recv() => None,
    };
    print_plain("stopping\n");
    tokio::select! {
        () = sandbox.stop() => {}
        _ = shutdown.recv() => {}
    }
    failed.map_or(Ok(()), |reason| Err(SandboxError::Failed(reason)))
}

/// Returns a channel that receives a message for each SIGINT, SIGTERM or SIGHUP.
fn shutdown_signals() -> Result<tokio::sync::mpsc::Receiver<()>, SandboxError> {
    let (sender, receiver) = tokio::sync::mpsc::channel(4);
    for kind in [
        SignalKind::interrupt(),
        SignalKind::terminate(),
        SignalKind::hangup(),
    ] {
        let mut listening = signal(kind).map_err(SandboxError::Runtime)?;
        let sender = sender.clone();
        tokio::spawn(async move {
            while listening.recv().await.is_some() {
                // Ignore errors. Sending fails only if the channel is closed, or is full of earlier signals.
                sender.try_send(()).ok();
            }
        });
    }
    Ok(receiver)
}

/// The running nodes and receiver of a sandbox.
struct Sandbox {
    receiver: WebhookReceiver,
    supervisor: TaskSupervisor,
    nodes: Vec<RunningNode>,
}

impl Sandbox {
    async fn start(directory: &SandboxDir) -> Result<Self, SandboxError> {
        let supervisor = TaskSupervisor::default();
        let receiver = WebhookReceiver::start(loopback(directory.ports.page), &supervisor)
            .await
            .map_err(SandboxError::Receiver)?;
        let mut nodes = Vec::new();
        for (at, ports) in directory.ports.nodes.iter().enumerate() {
            let config = node_config(directory, at + 1, ports)?;
            let environment = NodeEnvironment {
                receiver_page: Some(receiver.page_url()),
                build: Some(version::build_info()),
                ..NodeEnvironment::default()
            };
            nodes.push(Box::pin(serve::start(config, environment)).await?);
        }
        setup::create_missing_objects(&directory.ports.nodes, &receiver.webhook_url()).await?;
        Ok(Self {
            receiver,
            supervisor,
            nodes,
        })
    }

    /// Resolves when a node or the receiver fails.
    async fn wait_for_failure(&self) -> String {
        let nodes = self.nodes.iter().map(|node| Box::pin(node.wait_for_failure()));
        tokio::select! {
            (failure, ..) = select_all(nodes) => failure.reason,
            failure = self.supervisor.wait_for_failure() => failure.reason,
        }
    }

    async fn stop(self) {
        self.supervisor.allow_task_exits();
        // Stop the receiver first. Otherwise the nodes' shutdown would wait for the receiver's deliberately slow
        // responses.
        self.receiver.stop().await;
        join_all(self.nodes.into_iter().map(RunningNode::stop)).await;
    }
}

fn node_config(directory: &SandboxDir, number: usize, ports: &NodePorts) -> Result<Config, SandboxError> {
    debug_assert!((1..=NODES).contains(&number));
    let node = NodeId(number as u64);
    let mut config = Config::new(node, &directory.data_dir(number))?;
    config.listen = loopback(ports.client);
    config.peer_listen = loopback(ports.peer);
    config.http_listen = loopback(ports.http);
    // Allow deliveries to loopback addresses, because the sandbox's receiver runs on this machine.
    config.delivery.allowed_networks = vec![ipnet::Ipv4Net::new_assert([127, 0, 0, 0].into(), 8).into()];
    config.credentials.keys_file = Some(directory.keys_file()?);
    // Use a small disk reserve, because the temporary directory may be on a small file system.
    config.disk.reserve_bytes = 16 << 20;
    config.shutdown.limit = Duration::from_secs(5);
    Ok(config)
}
