//! The `damage` fault, which corrupts a file of one stopped node. After its restart, the node may detect the damage and
//! exit, or may never read the damaged bytes. Either way, the node is then wiped and rebuilt from the other nodes, as
//! an operator would do.

use std::fs::{self, OpenOptions};
use std::io;
use std::os::unix::fs::FileExt as _;
use std::path::Path;
use std::time::Duration;

use async_trait::async_trait;

use crate::chance::Chance;
use crate::cluster::Target;
use crate::faults::{Broken, Fault, Struck, broken, level};
use crate::shim::files;
use crate::world::World;

/// The exit codes of a node that finds its data corrupt, or finds another node's identity in its data directory.
const DAMAGED: [i32; 2] = [65, 1];
/// How long a node is left running if it starts despite the damage.
const RUNS: Duration = Duration::from_secs(5);

/// Flips a bit in one of a node's files, or truncates the file.
pub(super) struct Damage;

#[async_trait]
impl Fault for Damage {
    fn name(&self) -> &'static str {
        "damage"
    }

    fn about(&self) -> &'static str {
        "kills a node, corrupts or truncates one of its files, and then rebuilds the node from the other nodes"
    }

    fn is_alone(&self) -> bool {
        true
    }

    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken> {
        level(world).await?;
        let Some(mut struck) = Struck::choose(world, chance, &[Target::Leader, Target::Follower]).await
        else {
            return Ok(());
        };
        let mut under_way = world.begin_fault(self.name(), struck.named());
        for node in &mut struck.nodes {
            node.kill();
            let done = harm(&node.data(), chance).map_err(broken)?;
            node.start().map_err(broken)?;
            let found = if node.ends_with(&DAMAGED, RUNS).await {
                "and the node detected the damage"
            } else {
                "and the node did not report the damage"
            };
            under_way.fault.text.push_str(&format!(": {done}, {found}"));
            node.kill();
            node.wipe().map_err(broken)?;
            node.start().map_err(broken)?;
        }
        drop(struck);
        // Wait for the wiped node to catch up. If a later fault destroyed a second node's data before then, Pushrail's
        // guarantees would no longer apply.
        level(world).await
    }
}

/// Damages one file and returns a description of the damage.
fn harm(data: &Path, chance: &mut Chance) -> io::Result<String> {
    let mut filled = files(data)?;
    filled.retain(|path| fs::metadata(path).is_ok_and(|file| file.len() > 0));
    let path = chance
        .pick(&filled)
        .ok_or_else(|| io::Error::other("there is no file to damage"))?;
    let name = path.strip_prefix(data).unwrap_or(&path).display().to_string();
    let file = OpenOptions::new().read(true).write(true).open(&path)?;
    let length = usize::try_from(file.metadata()?.len()).unwrap_or(usize::MAX);
    let at = u64::try_from(chance.below(length)).unwrap_or_default();
    if chance.one_in(4) {
        file.set_len(at)?;
        return Ok(format!("{name} was truncated to {at} bytes"));
    }
    let mut byte = [0];
    file.read_exact_at(&mut byte, at)?;
    let bit = chance.below(8);
    file.write_all_at(&byte.map(|byte| byte ^ (1 << bit)), at)?;
    Ok(format!("a bit of {name} was flipped"))
}
