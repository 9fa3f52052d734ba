//! What is asked of a cluster while faults befall it. One file each: a workload goes on until it is stopped, and puts each
//! call on record with what came of it.

use std::sync::Arc;

use async_trait::async_trait;
use tokio_util::sync::CancellationToken;

use crate::chance::Chance;
use crate::world::World;

mod backups;
mod letters;
mod publish;
mod reads;
mod settings;

pub(crate) use settings::secret;

/// Something that callers do.
#[async_trait]
pub trait Workload: Send + Sync {
    /// Its name on the command line.
    fn name(&self) -> &'static str;

    /// What it does, in a line.
    fn about(&self) -> &'static str;

    /// Goes on until `stop`, and leaves nothing open: what it began is finished, destinations are not paused.
    async fn run(&self, world: Arc<World>, chance: Chance, stop: CancellationToken);
}

/// All of them.
pub fn all() -> Vec<Arc<dyn Workload>> {
    vec![
        Arc::new(publish::Publish),
        Arc::new(settings::Settings),
        Arc::new(letters::Letters),
        Arc::new(reads::Reads),
        Arc::new(backups::Backups),
    ]
}
