//! The `steps` fault, which crashes each node just after it logs the start of a step of its storage maintenance. These
//! steps are too short and too rare for a crash at a random time to hit them.

use std::fs::File;
use std::io::{self, Read as _, Seek as _, SeekFrom};
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use futures::future::try_join_all;
use tokio::time::sleep;

use crate::cluster::FaultTarget;
use crate::context::RunContext;
use crate::faults::{Fault, FaultError, machine_error, sleep_random, wait_until_caught_up};
use crate::history::{Crash, History};
use crate::node::Node;
use crate::rng::SeededRng;

pub(crate) mod events;

pub(crate) const NAME: &str = "steps";
/// The settings that make the steps frequent. Only a build with the feature `faulty` has short eras.
pub(crate) const SETTINGS: [(&str, &str); 3] = [
    ("PUSHRAIL_FAULTY_ERA_SECONDS", "4"),
    ("PUSHRAIL_RAFT__ERASE_WITHIN", "12s"),
    ("PUSHRAIL_STATE__VERIFY_EVERY", "3s"),
];
/// How long to wait for a node to begin a step. The summary shows the steps that were missed.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);
/// Slow syncs make a step last until the crash.
const SYNC_DELAY: Duration = Duration::from_millis(40);

#[derive(Clone, Copy)]
struct Step {
    name: &'static str,
    /// The message that a node logs before the step.
    message: &'static str,
    /// The longest delay between the message and the crash.
    delay_ms_max: u64,
}

const START: Step = Step::new("starting an era", "starting an era", 80);
const SEAL: Step = Step::new("sealing an era", "sealing an era", 250);
const DROP: Step = Step::new("dropping an era", "dropping an era", 80);
const COMPARE: Step = Step::new("comparing a slice", "starting a comparison", 5);
const ERASE: Step = Step::new("erasing a payload", "rewriting the files with erased data", 250);
const CATCH_UP: Step = Step::new("catching up from the kept log", "the replica has started", 600);

impl Step {
    const fn new(name: &'static str, message: &'static str, delay_ms_max: u64) -> Self {
        Self {
            name,
            message,
            delay_ms_max,
        }
    }
}

/// Interrupts each step in turn.
#[derive(Default)]
pub(super) struct StepsFault {
    /// Only one era of a run is old enough to expire.
    has_expired: AtomicBool,
}

#[async_trait]
impl Fault for StepsFault {
    fn name(&self) -> &'static str {
        NAME
    }

    fn description(&self) -> &'static str {
        "kills nodes and cuts their power in each step of storage maintenance; needs a test build, and is not in `all`"
    }

    fn is_exclusive(&self) -> bool {
        true
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let cluster = &context.cluster;
        let mut active = context.begin_fault(NAME, "all nodes");
        let crashes = &mut active.fault.interrupted;
        let erased = [events::publish(cluster).await?, events::publish(cluster).await?];
        for step in [START, SEAL, COMPARE] {
            crashes.extend(interrupt_all(context, rng, step).await?);
        }
        erased[0].erase(cluster).await?;
        crashes.extend(interrupt_all(context, rng, ERASE).await?);
        if !self.has_expired.swap(true, Ordering::Relaxed) {
            events::shorten_retention(cluster).await?;
            // A new leader runs retention at once.
            cluster.restart_all(Duration::ZERO).await.map_err(machine_error)?;
            crashes.extend(interrupt_all(context, rng, DROP).await?);
        }
        // Order: the first erasure finishes first, so that the second has time to wait for an absent node.
        let first = erased[0].wait_until_off_disks(cluster).await;
        crashes.extend(interrupt_catch_up(context, rng, &erased[1]).await?);
        active.fault.unmet = first.and(erased[1].wait_until_off_disks(cluster).await).err();
        wait_until_caught_up(context).await
    }
}

/// Describes how often each step was interrupted.
pub(crate) fn describe_interruptions(history: &History) -> String {
    let lines = [START, SEAL, DROP, ERASE, COMPARE, CATCH_UP].map(|Step { name, .. }| {
        let [kills, cuts] = [Crash::Kill, Crash::Power].map(|kind| {
            let crashes = history.faults.iter().flat_map(|fault| &fault.interrupted);
            crashes
                .filter(|(step, crash)| step == name && *crash == kind)
                .count()
        });
        format!("crashes while {name}: kill {kills}, power {cuts}\n")
    });
    lines.concat()
}

/// Crashes every node once when it begins the step. Kills and power cuts alternate between the nodes.
async fn interrupt_all(
    context: &RunContext,
    rng: &mut SeededRng,
    step: Step,
) -> Result<Vec<(String, Crash)>, FaultError> {
    let mut nodes = context.cluster.lock_all().await;
    let kinds = rng.shuffle(vec![Crash::Kill, Crash::Power]).into_iter().cycle();
    let crashes = nodes
        .iter_mut()
        .zip(kinds)
        .map(|(node, kind)| interrupt(node, rng.fork(), step, kind));
    let crashes = try_join_all(crashes).await.map_err(machine_error)?;
    Ok(crashes.into_iter().flatten().collect())
}

/// Stops a follower until the others postpone a purge of their logs for it, and crashes it twice while it catches up.
async fn interrupt_catch_up(
    context: &RunContext,
    rng: &mut SeededRng,
    event: &events::MarkedEvent,
) -> Result<Vec<(String, Crash)>, FaultError> {
    let follower = context.cluster.select_targets(FaultTarget::Follower, rng).await;
    let mut nodes = context.cluster.lock_all().await;
    nodes.sort_by_key(|node| !follower.contains(&node.id()));
    let mut crashes = Vec::new();
    let [absent, other, ..] = nodes.as_mut_slice() else {
        return Ok(crashes);
    };
    absent.kill();
    event.erase(&context.cluster).await?;
    let is_kept = wait_for_message(other, "erasure is waiting for a lagging node").await;
    absent.start().map_err(machine_error)?;
    if is_kept.map_err(machine_error)? {
        for kind in rng.shuffle(vec![Crash::Kill, Crash::Power]) {
            crashes.extend(
                interrupt(absent, rng.fork(), CATCH_UP, kind)
                    .await
                    .map_err(machine_error)?,
            );
        }
    }
    Ok(crashes)
}

/// Crashes a node when it begins the step, and restarts it. Returns `None` if the node did not begin the step.
async fn interrupt(
    node: &mut Node,
    mut rng: SeededRng,
    step: Step,
    kind: Crash,
) -> io::Result<Option<(String, Crash)>> {
    node.shim().delay_syncs(SYNC_DELAY)?;
    let has_begun = wait_for_message(node, step.message).await?;
    sleep_random(&mut rng, 0, step.delay_ms_max).await;
    // A kill would hide that the node has failed by itself.
    let should_crash = has_begun && node.describe_exit().is_none();
    if should_crash {
        node.kill();
        if kind == Crash::Power {
            node.shim().cut_power(&mut rng)?;
        }
    }
    node.shim().delay_syncs(Duration::ZERO)?;
    node.start()?;
    Ok(should_crash.then(|| (step.name.to_owned(), kind)))
}

/// Waits until a node logs this message again, and returns whether it did so in time.
async fn wait_for_message(node: &mut Node, message: &str) -> io::Result<bool> {
    let mut log = File::open(node.log_path())?;
    log.seek(SeekFrom::End(0))?;
    let mut added = Vec::new();
    let started_at = Instant::now();
    while started_at.elapsed() < STEP_TIMEOUT && node.describe_exit().is_none() {
        if log.read_to_end(&mut added)? > 0 && String::from_utf8_lossy(&added).contains(message) {
            return Ok(true);
        }
        sleep(Duration::from_millis(3)).await;
    }
    Ok(false)
}
