//! Performs a run: starts a cluster and its receivers, runs workloads and faults concurrently, waits for the cluster to
//! become idle, and reads the final outcomes. Everything is recorded in the history.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;

use crate::chance::Chance;
use crate::cluster::Cluster;
use crate::faults::{Broken, Fault};
use crate::gather;
use crate::history::{Leader, Record, Rest, Run};
use crate::node::Surroundings;
use crate::plan::places;
use crate::proxy::Network;
use crate::receiver::{Mood, Receiver};
use crate::recorder::Recorder;
use crate::tenants;
use crate::workloads::Workload;
use crate::world::{World, say};

/// How often the nodes are polled.
const LOOK: Duration = Duration::from_millis(250);
/// The interval between progress lines.
const PROGRESS: Duration = Duration::from_secs(10);
/// The range of the pause between faults, which lets the cluster run undisturbed for a while.
const CALM: [Duration; 2] = [Duration::from_millis(500), Duration::from_millis(2_000)];
/// How long to wait for client calls that are still in flight after the last fault. This is longer than any client
/// keeps retrying. Every call must finish and be recorded, because otherwise the checks would conclude that its events
/// were never published.
const ANSWERED_WITHIN: Duration = Duration::from_secs(300);
/// How long to wait for the clients' calls in flight if a node has exited unexpectedly. The wait is short because that
/// exit has already failed the run.
const FAILED_WITHIN: Duration = Duration::from_secs(20);

/// The options of a run.
pub struct Options {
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

/// Performs a run. Returns an error if it produced no history that can be checked.
pub async fn run(options: &Options) -> Result<(), String> {
    let recorder = Recorder::create(&options.out)
        .map_err(|error| format!("write to {}: {error}", options.out.display()))?;
    recorder.write(&Record::Run(Run {
        seed: options.seed,
        nodes: options.nodes,
        rate: options.rate,
        seconds: options.time.as_secs(),
        workloads: options
            .workloads
            .iter()
            .map(|one| one.name().to_owned())
            .collect(),
        faults: options.faults.iter().map(|one| one.name().to_owned()).collect(),
        began_unix: recorder.began_unix(),
        binaries: options.binaries.clone(),
    }));
    let world = Arc::new(begin(options, &recorder).await?);
    let background = [
        AbortOnDropHandle::new(tokio::spawn(watch(Arc::clone(&world)))),
        AbortOnDropHandle::new(tokio::spawn(progress(Arc::clone(&world)))),
    ];
    let stop = CancellationToken::new();
    let mut workloads = JoinSet::new();
    for workload in &options.workloads {
        let (workload, world) = (Arc::clone(workload), Arc::clone(&world));
        let (chance, stop) = (Chance::new(options.seed, workload.name()), stop.clone());
        workloads.spawn(async move { workload.run(world, chance, stop).await });
    }
    let began = recorder.now();
    let struck = strike(&world, options).await;
    world.receiver.set_mood(None, Mood::Usual);
    stop.cancel();
    if recorder.has_failed() {
        return written(&recorder, Rest::default());
    }
    let broke_off = match struck {
        Ok(()) if world.has_failed() => Some("a node exited unexpectedly".to_owned()),
        Ok(()) => None,
        Err(Broken::Late(why)) => Some(why),
        Err(Broken::Machine(why)) => return Err(why),
    };
    if let Some(why) = &broke_off {
        say(&recorder, why);
    }
    world.begins("faults and publishing have stopped: waiting for the calls in flight to finish");
    let ended = recorder.now();
    let mut rest = Rest {
        ran: Some(ended - began),
        ended: Some(ended),
        broke_off,
        ..Rest::default()
    };
    let answered = if world.has_failed() {
        FAILED_WITHIN
    } else {
        ANSWERED_WITHIN
    };
    if timeout(answered, workloads.join_all()).await.is_err() && !world.has_failed() {
        return Err(format!(
            "some calls still had no response {answered:?} after the last fault"
        ));
    }
    gather::gather(&world, options.time, &mut rest).await;
    drop(background);
    written(&recorder, rest)
}

fn written(recorder: &Recorder, rest: Rest) -> Result<(), String> {
    let written = recorder.finish(&Record::Rest(rest));
    written.map_err(|error| format!("write the history: {error}"))
}

/// Starts the cluster and the receivers, and creates the tenants.
async fn begin(options: &Options, recorder: &Recorder) -> Result<World, String> {
    say(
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
    let network = Arc::new(Network::before(&[]).await);
    let around = Surroundings {
        directory: nodes,
        settings: settings(options.programs.len() > 1),
        network: Arc::clone(&network),
        recorder: recorder.clone(),
    };
    let cluster = Cluster::start(options.nodes, options.programs.clone(), around).await?;
    let names = Arc::new(move |pid| network.node_of(pid));
    let receiver = Receiver::start(recorder.clone(), names).await;
    let receiver = receiver.map_err(|error: io::Error| format!("start the receivers: {error}"))?;
    let world = World::new(
        cluster,
        receiver,
        recorder.clone(),
        places(options.programs.len() > 1),
        options.rate,
    );
    let client = world.cluster.everyone()?;
    let made = tenants::make(&world, &client).await;
    made.map_err(|error| format!("failed to create tenants and destinations: {error}"))?;
    Ok(world)
}

/// Returns the nodes' configuration. If all nodes run the same version, the Raft log is limited to few entries, so that
/// it is purged constantly and a node that was offline needs a snapshot to catch up.
fn settings(two_versions: bool) -> Vec<(String, String)> {
    let mut settings = vec![
        ("PUSHRAIL_DELIVERY__ALLOWED_NETWORKS", "127.0.0.0/8"),
        ("PUSHRAIL_DELIVERY__CONNECT_TIMEOUT", "1s"),
        ("PUSHRAIL_DELIVERY__ATTEMPT_TIMEOUT", "3s"),
    ];
    if !two_versions {
        settings.push(("PUSHRAIL_RAFT__LOG_ENTRIES_MAX", "2000"));
    }
    let owned = settings
        .into_iter()
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
    owned.collect()
}

/// Injects faults, one or two at a time, until the time is up or a node fails. Every fault runs once before any fault
/// is repeated.
async fn strike(world: &World, options: &Options) -> Result<(), Broken> {
    let mut chance = Chance::new(options.seed, "faults");
    let end = Instant::now() + options.time;
    let mut turns: Vec<Arc<dyn Fault>> = Vec::new();
    while !world.has_failed() && !world.recorder.has_failed() {
        let calm = chance.between(CALM[0], CALM[1]);
        if options.faults.is_empty() || Instant::now() + calm >= end {
            tokio::time::sleep_until(end).await;
            return Ok(());
        }
        sleep(calm).await;
        if turns.is_empty() {
            turns = chance.shuffled(options.faults.clone());
        }
        let Some(first) = turns.pop() else { continue };
        let second = if first.is_alone() || !chance.one_in(3) {
            None
        } else {
            turns.pop_if(|next| !next.is_alone())
        };
        let (mut own, mut other) = (chance.split(), chance.split());
        let (one, two) = tokio::join!(first.strike(world, &mut own), async {
            match &second {
                Some(second) => second.strike(world, &mut other).await,
                None => Ok(()),
            }
        });
        one.and(two)?;
    }
    Ok(())
}

/// Records leader changes and unexpected node exits.
async fn watch(world: Arc<World>) {
    let mut last = (0, 0);
    loop {
        sleep(LOOK).await;
        for node in world.cluster.give_up_failed() {
            say(&world.recorder, &format!("node {node} exited unexpectedly"));
            world.fail();
        }
        let Some(status) = world.cluster.status().await else {
            continue;
        };
        let seen = (status.leader_node, status.term);
        if seen != last {
            last = seen;
            world.recorder.write(&Record::Leader(Leader {
                at: world.recorder.now(),
                node: status.leader_node,
                term: status.term,
            }));
        }
    }
}

async fn progress(world: Arc<World>) {
    loop {
        sleep(PROGRESS).await;
        say(&world.recorder, &world.progress());
    }
}

/// Removes the nodes' data directories and keeps their logs.
pub fn tidy(out: &Path) -> io::Result<()> {
    for entry in fs::read_dir(out.join("nodes"))? {
        let data = entry?.path().join("data");
        if data.exists() {
            fs::remove_dir_all(data)?;
        }
    }
    Ok(())
}
