//! The workloads that run while faults are injected, one per file. A workload runs until it is stopped, and records
//! each call with its outcome.

use std::sync::Arc;

use async_trait::async_trait;
use tokio_util::sync::CancellationToken;

use crate::context::RunContext;
use crate::rng::SeededRng;

mod backups;
mod dead_letters;
mod publish;
mod reads;
mod settings;

pub(crate) use settings::extract_secret;

/// A workload: a pattern of API calls that clients make throughout a run.
#[async_trait]
pub trait Workload: Send + Sync {
    /// Returns the workload's name on the command line.
    fn name(&self) -> &'static str;

    /// Returns a one-line description.
    fn description(&self) -> &'static str;

    /// Runs until `stop` is cancelled. Before returning, it finishes pending calls and resumes any paused destinations.
    async fn run(&self, context: Arc<RunContext>, rng: SeededRng, stop: CancellationToken);
}

/// Returns all workloads.
pub fn all_workloads() -> Vec<Arc<dyn Workload>> {
    vec![
        Arc::new(publish::PublishWorkload),
        Arc::new(settings::SettingsWorkload),
        Arc::new(dead_letters::DeadLetterWorkload),
        Arc::new(reads::ReadWorkload),
        Arc::new(backups::BackupWorkload),
    ]
}
