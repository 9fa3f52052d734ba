//! The workloads that run while faults are injected, one per file. A workload runs until it is stopped, and records
//! each call with its outcome.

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

/// A workload: a pattern of API calls that clients make throughout a run.
#[async_trait]
pub trait Workload: Send + Sync {
    /// Returns the workload's name on the command line.
    fn name(&self) -> &'static str;

    /// Returns a one-line description.
    fn about(&self) -> &'static str;

    /// Runs until `stop` is cancelled. Before returning, it finishes pending calls and resumes any paused destinations.
    async fn run(&self, world: Arc<World>, chance: Chance, stop: CancellationToken);
}

/// Returns all workloads.
pub fn all() -> Vec<Arc<dyn Workload>> {
    vec![
        Arc::new(publish::Publish),
        Arc::new(settings::Settings),
        Arc::new(letters::Letters),
        Arc::new(reads::Reads),
        Arc::new(backups::Backups),
    ]
}
