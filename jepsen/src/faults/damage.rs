//! The `damage` fault, which corrupts a file of one stopped node. After its restart, the node may detect the damage and
//! exit, or may never read the damaged bytes. Either way, the node is then wiped and rebuilt from the other nodes, as
//! an operator would do.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;

use crate::cluster::FaultTarget;
use crate::context::RunContext;
use crate::faults::{Fault, FaultError, TargetNodes, machine_error, wait_until_caught_up};
use crate::rng::SeededRng;
use crate::shim::list_files;

/// The exit codes of a node that finds its data corrupt, or finds another node's identity in its data directory.
const CORRUPTION_EXIT_CODES: [i32; 2] = [65, 1];
/// How long a node is left running if it starts despite the damage.
const RUN_DURATION: Duration = Duration::from_secs(5);

/// Flips a bit in one of a node's files, or truncates the file.
pub(super) struct DamageFault;

#[async_trait]
impl Fault for DamageFault {
    fn name(&self) -> &'static str {
        "damage"
    }

    fn description(&self) -> &'static str {
        "kills a node, corrupts or truncates one of its files, and then rebuilds the node from the other nodes"
    }

    fn is_exclusive(&self) -> bool {
        true
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        wait_until_caught_up(context).await?;
        let Some(mut targeted) =
            TargetNodes::choose(context, rng, &[FaultTarget::Leader, FaultTarget::Follower]).await
        else {
            return Ok(());
        };
        let mut active_fault = context.begin_fault(self.name(), targeted.describe_ids_first());
        for node in &mut targeted.nodes {
            node.kill();
            let done = corrupt_random_file(&node.data_dir(), rng).map_err(machine_error)?;
            node.start().map_err(machine_error)?;
            let found = if node
                .wait_for_exit_code(&CORRUPTION_EXIT_CODES, RUN_DURATION)
                .await
            {
                "and the node detected the damage"
            } else {
                "and the node did not report the damage"
            };
            active_fault.fault.text.push_str(&format!(": {done}, {found}"));
            node.kill();
            node.wipe_data().map_err(machine_error)?;
            node.start().map_err(machine_error)?;
        }
        drop(targeted);
        // Wait for the wiped node to catch up. If a later fault destroyed a second node's data before then, Pushrail's
        // guarantees would no longer apply.
        wait_until_caught_up(context).await
    }
}

/// Damages one file and returns a description of the damage.
fn corrupt_random_file(data: &Path, rng: &mut SeededRng) -> io::Result<String> {
    let mut non_empty = list_files(data)?;
    non_empty.retain(|path| fs::metadata(path).is_ok_and(|file| file.len() > 0));
    let path = rng
        .pick(&non_empty)
        .ok_or_else(|| io::Error::other("there is no file to damage"))?;
    let name = path.strip_prefix(data).unwrap_or(&path).display().to_string();
    let file = OpenOptions::new().read(true).write(true).open(&path)?;
    let length = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
    let at = u64::try_from(rng.index_below(length)).unwrap_or_default();
    if rng.one_in(4) {
        file.set_len(at)?;
        return Ok(format!("{name} was truncated to {at} bytes"));
    }
    let mut byte = [0];
    file.read_exact_at(&mut byte, at)?;
    let bit = rng.index_below(8);
    file.write_all_at(&byte.map(|byte| byte ^ (1 << bit)), at)?;
    Ok(format!("a bit of {name} was flipped"))
}
