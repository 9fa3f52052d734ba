//! Performs a run: starts a cluster and its receivers, runs workloads and faults concurrently, waits for the cluster to
//! become idle, and reads the final outcomes. Everything is recorded in the history.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::cluster::Cluster;
use crate::context::{RunContext, print_progress};
use crate::faults::{Fault, FaultError, lasting, steps};
use crate::final_state;
use crate::history::{HistoryRecord, LeaderChange, RunParameters, SettleRecord};
use crate::node::NodeEnvironment;
use crate::plan::destination_specs;
use crate::proxy::SimulatedNetwork;
use crate::receiver::{FailureMode, Receiver};
use crate::recorder::HistoryRecorder;
use crate::rng::SeededRng;
use crate::starvation::StarvationMonitor;
use crate::tenants;
use crate::workloads::Workload;

/// How often the nodes are polled.
const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The interval between progress lines.
const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);
/// The range of the pause between faults, which lets the cluster run undisturbed for a while.
const PAUSE_BETWEEN_FAULTS: [Duration; 2] = [Duration::from_millis(500), Duration::from_millis(2_000)];
/// How long to wait for client calls that are still in flight after the last fault. This is longer than any client
/// keeps retrying. Every call must finish and be recorded, because otherwise the checks would conclude that its events
/// were never published.
const IN_FLIGHT_TIMEOUT: Duration = Duration::from_secs(300);
/// How long to wait for the clients' calls in flight if a node has exited unexpectedly. The wait is short because that
/// exit has already failed the run.
const IN_FLIGHT_TIMEOUT_AFTER_FAILURE: Duration = Duration::from_secs(20);

/// The options of a run.
pub struct RunOptions {
    /// The number of nodes.
    pub nodes: u64,
    /// The binaries, which are assigned to the nodes in turn. There is either one binary, or two of different versions.
    pub programs: Vec<PathBuf>,
    /// The workloads to run.
    pub workloads: Vec<Arc<dyn Workload>>,
    /// The faults to inject.
    pub faults: Vec<Arc<dyn Fault>>,
    /// The length of the run.
    pub time: Duration,
    /// Events to publish per second.
    pub rate: u32,
    /// The seed for all random choices.
    pub seed: u64,
    /// The `--binary` and `--other-binary` flags of the run, with their values quoted for a shell.
    pub binaries: Vec<String>,
    /// An empty directory for the history.
    pub out: PathBuf,
}

impl RunOptions {
    fn has_fault(&self, name: &str) -> bool {
        self.faults.iter().any(|fault| fault.name() == name)
    }
}

/// Performs a run. Returns an error if it produced no history that can be checked.
pub async fn run(options: &RunOptions) -> Result<(), String> {
    let recorder = HistoryRecorder::create(&options.out)
        .map_err(|error| format!("write to {}: {error}", options.out.display()))?;
    recorder.write(&HistoryRecord::Run(RunParameters {
        seed: options.seed,
        nodes: options.nodes,
        rate: options.rate,
        seconds: options.time.as_secs(),
        workloads: options
            .workloads
            .iter()
            .map(|item| item.name().to_owned())
            .collect(),
        faults: options.faults.iter().map(|item| item.name().to_owned()).collect(),
        began_unix: recorder.started_at_unix(),
        binaries: options.binaries.clone(),
    }));
    let context = Arc::new(set_up(options, &recorder).await?);
    let _starvation = StarvationMonitor::start(&options.out, recorder.clone())
        .map_err(|error| format!("monitor the machine: {error}"))?;
    let background = [
        AbortOnDropHandle::new(tokio::spawn(monitor_cluster(Arc::clone(&context)))),
        AbortOnDropHandle::new(tokio::spawn(report_progress(Arc::clone(&context)))),
    ];
    let stop = CancellationToken::new();
    let mut workloads = JoinSet::new();
    for workload in &options.workloads {
        let workload = Arc::clone(workload);
        let context = Arc::clone(&context);
        let rng = SeededRng::new(options.seed, workload.name());
        let stop = stop.clone();
        workloads.spawn(async move { workload.run(context, rng, stop).await });
    }
    let started_at = recorder.now();
    let fault_result = inject_faults(&context, options).await;
    context.receiver.set_failure_mode(None, FailureMode::Healthy);
    stop.cancel();
    if recorder.has_failed() {
        return finish_history(&recorder, SettleRecord::default());
    }
    let abort_reason = match fault_result {
        Ok(()) if context.has_failed() => Some("a node exited unexpectedly".to_owned()),
        Ok(()) => None,
        Err(FaultError::TimedOut(reason)) => Some(reason),
        Err(FaultError::Machine(reason)) => return Err(reason),
    };
    if let Some(reason) = &abort_reason {
        print_progress(&recorder, reason);
    }
    context.begin_phase("faults and publishing have stopped: waiting for the calls in flight to finish");
    let ended = recorder.now();
    let mut rest = SettleRecord {
        ran: Some(ended - started_at),
        ended: Some(ended),
        broke_off: abort_reason,
        ..SettleRecord::default()
    };
    let grace_period = if context.has_failed() {
        IN_FLIGHT_TIMEOUT_AFTER_FAILURE
    } else {
        IN_FLIGHT_TIMEOUT
    };
    if timeout(grace_period, workloads.join_all()).await.is_err() && !context.has_failed() {
        return Err(format!(
            "some calls still had no response {grace_period:?} after the last fault"
        ));
    }
    final_state::collect_final_state(&context, options.time, &mut rest).await;
    drop(background);
    finish_history(&recorder, rest)
}

fn finish_history(recorder: &HistoryRecorder, rest: SettleRecord) -> Result<(), String> {
    let written = recorder.finish(&HistoryRecord::Rest(rest));
    written.map_err(|error| format!("write the history: {error}"))
}

/// Starts the cluster and the receivers, and creates the tenants.
async fn set_up(options: &RunOptions, recorder: &HistoryRecorder) -> Result<RunContext, String> {
    print_progress(
        recorder,
        &format!(
            "starting {} nodes with seed {}; the history is written to {}",
            options.nodes,
            options.seed,
            options.out.display()
        ),
    );
    let nodes = options.out.join("nodes");
    fs::create_dir(&nodes).map_err(|error| format!("create {}: {error}", nodes.display()))?;
    let network = Arc::new(SimulatedNetwork::with_proxies(&[]).await);
    let env = NodeEnvironment {
        directory: nodes,
        settings: node_settings(options),
        network: Arc::clone(&network),
        recorder: recorder.clone(),
    };
    let age = options
        .has_fault(steps::NAME)
        .then_some(steps::events::OLD_ERA_AGE);
    let cluster = Cluster::start(
        options.nodes,
        options.programs.clone(),
        env,
        age.unwrap_or_default(),
    )
    .await?;
    if age.is_some() {
        let created = steps::events::create_old_era(&cluster).await;
        created.map_err(|(FaultError::TimedOut(reason) | FaultError::Machine(reason))| reason)?;
    }
    let names = Arc::new(move |pid| network.node_for_pid(pid));
    let receiver = Receiver::start(recorder.clone(), names).await;
    let mut receiver = receiver.map_err(|error: io::Error| format!("start the receivers: {error}"))?;
    // Other runs use one host, because more hosts need more connections, and each costs the receiver a scan of `/proc`.
    if options.has_fault("outbound") {
        receiver.use_host_names();
    }
    let context = RunContext::new(
        cluster,
        receiver,
        recorder.clone(),
        destination_specs(options.programs.len() > 1),
        options.rate,
    );
    let client = context.cluster.cluster_client()?;
    let created = tenants::create_all(&context, &client).await;
    created.map_err(|error| format!("failed to create tenants and destinations: {error}"))?;
    Ok(context.with_time_left(options.time))
}

/// Returns the nodes' configuration. If all nodes run the same version, the Raft log is limited to few entries, so that
/// it is purged constantly and a node that was offline needs a snapshot to catch up. The `steps` fault needs the
/// log to be kept instead.
fn node_settings(options: &RunOptions) -> Vec<(String, String)> {
    let mut settings = vec![
        ("PUSHRAIL_DELIVERY__ALLOWED_NETWORKS", "127.0.0.0/8"),
        ("PUSHRAIL_DELIVERY__CONNECT_TIMEOUT", "1s"),
        ("PUSHRAIL_DELIVERY__ATTEMPT_TIMEOUT", "3s"),
    ];
    if options.has_fault(steps::NAME) {
        settings.extend(steps::SETTINGS);
    } else if options.programs.len() == 1 {
        settings.push(("PUSHRAIL_RAFT__LOG_ENTRIES_MAX", "2000"));
    }
    let owned = settings
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    owned.collect()
}

/// Injects faults, one or two at a time, until the time is up or a node fails. Every fault runs once before any fault
/// is repeated.
async fn inject_faults(context: &RunContext, options: &RunOptions) -> Result<(), FaultError> {
    let mut rng = SeededRng::new(options.seed, "faults");
    let mut queue: Vec<Arc<dyn Fault>> = Vec::new();
    while !context.has_failed() && !context.recorder.has_failed() {
        let pause = rng.duration_between(PAUSE_BETWEEN_FAULTS[0], PAUSE_BETWEEN_FAULTS[1]);
        if options.faults.is_empty() || pause >= context.time_left() {
            sleep(context.time_left()).await;
            return Ok(());
        }
        sleep(pause).await;
        if queue.is_empty() {
            queue = rng.shuffle(options.faults.clone());
            // Lasting faults are popped last, so that they do not use up a short run.
            queue.sort_by_key(|fault| !fault.is_lasting());
        }
        let Some(first) = queue.pop() else { continue };
        if first.is_lasting() {
            lasting::wait_until_healthy(context).await?;
            if context.time_left().is_zero() {
                break;
            }
        }
        let second = if first.is_exclusive() || !rng.one_in(3) {
            None
        } else {
            queue.pop_if(|next| !next.is_exclusive())
        };
        let mut own = rng.fork();
        let mut other = rng.fork();
        let (first_result, second_result) = tokio::join!(first.inject(context, &mut own), async {
            match &second {
                Some(second) => second.inject(context, &mut other).await,
                None => Ok(()),
            }
        });
        first_result.and(second_result)?;
    }
    Ok(())
}

/// Records leader changes and unexpected node exits.
async fn monitor_cluster(context: Arc<RunContext>) {
    let mut last = (0, 0);
    loop {
        sleep(POLL_INTERVAL).await;
        for node in context.cluster.untrack_failed_nodes() {
            print_progress(&context.recorder, &format!("node {node} exited unexpectedly"));
            context.mark_failed();
        }
        let Some(status) = context.cluster.status().await else {
            continue;
        };
        let seen = (status.leader_node, status.term);
        if seen != last {
            last = seen;
            context.recorder.write(&HistoryRecord::Leader(LeaderChange {
                at: context.recorder.now(),
                node: status.leader_node,
                term: status.term,
            }));
        }
    }
}

async fn report_progress(context: Arc<RunContext>) {
    loop {
        sleep(PROGRESS_INTERVAL).await;
        print_progress(&context.recorder, &context.progress_line());
    }
}

/// Removes the nodes' data directories and keeps their logs.
pub fn remove_data_dirs(out: &Path) -> io::Result<()> {
    for entry in fs::read_dir(out.join("nodes"))? {
        let data = entry?.path().join("data");
        if data.exists() {
            fs::remove_dir_all(data)?;
        }
    }
    Ok(())
}
