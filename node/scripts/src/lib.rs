//! Runs customers' JavaScript filters and transforms in confined child processes.
//!
//! In the node, `dispatcher` sends batches to a `child`. In the child, `worker` runs them in one `engine` per tenant.
//!
//! Invariant: a script cannot harm the node or another tenant, and cannot see state left by another event.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

mod child;
mod confinement;
mod dispatcher;
mod engine;
mod failure;
mod handler;
mod limits;
mod messages;
mod runtime;
mod syntax;
mod watchdog;
mod worker;

use std::path::PathBuf;
use std::sync::Arc;

pub use child::WORKER_ARGUMENT;
use dispatcher::{Dispatcher, Job};
pub use failure::ScriptError;
pub use limits::SOURCE_BYTES_MAX;
pub use messages::{Output, ScriptEvent, ScriptKind, Target};
pub use worker::work;

/// Runs scripts. Its children start on first use and end with its last clone. All its futures are cancel-safe.
#[derive(Clone)]
pub struct Scripts {
    // Publishing waits for filters, so they share their child with nothing else.
    filters: Arc<Dispatcher>,
    transforms: Arc<Dispatcher>,
}

impl Default for Scripts {
    fn default() -> Self {
        // This path names the running version even after an upgrade has replaced the file.
        Self::with_program("/proc/self/exe")
    }
}

impl Scripts {
    /// Starts children from `program`, which must call [`work`] when it gets [`WORKER_ARGUMENT`].
    pub fn with_program(program: impl Into<PathBuf>) -> Self {
        let program = program.into();
        Self {
            filters: Arc::new(Dispatcher::new(program.clone())),
            transforms: Arc::new(Dispatcher::new(program)),
        }
    }

    /// Checks a script's length and syntax, and that a program defines `handler`.
    pub async fn check(&self, tenant: &str, kind: ScriptKind, source: &str) -> Result<(), ScriptError> {
        let job = Job {
            kind,
            source: source.into(),
            target: None,
            event: None,
        };
        self.transforms
            .run(tenant, vec![job])
            .await
            .into_iter()
            .try_for_each(|result| result.map(drop))
    }

    /// Evaluates each event's filters. The results have the shape and order of `events`.
    pub async fn filter(
        &self,
        tenant: &str,
        events: Vec<(ScriptEvent, Vec<Arc<str>>)>,
    ) -> Vec<Vec<Result<bool, ScriptError>>> {
        let counts: Vec<usize> = events.iter().map(|(_, sources)| sources.len()).collect();
        let mut jobs = Vec::new();
        for (event, sources) in events {
            let event = Some(Arc::new(event));
            for source in sources {
                jobs.push(Job {
                    kind: ScriptKind::Filter,
                    source,
                    target: None,
                    event: event.clone(),
                });
            }
        }
        let answers = self.filters.run(tenant, jobs).await;
        let mut results = answers.into_iter().map(|answer| Ok(answer?.matched));
        counts
            .into_iter()
            .map(|count| results.by_ref().take(count).collect())
            .collect()
    }

    /// Transforms each event. The caller must pass a changed URL through the address guard.
    pub async fn transform(
        &self,
        tenant: &str,
        source: &str,
        target: &Target,
        events: Vec<ScriptEvent>,
    ) -> Vec<Result<Output, ScriptError>> {
        let (source, target) = (Arc::<str>::from(source), Arc::new(target.clone()));
        let job = |event| Job {
            kind: ScriptKind::Transform,
            source: Arc::clone(&source),
            target: Some(Arc::clone(&target)),
            event: Some(Arc::new(event)),
        };
        let jobs = events.into_iter().map(job).collect();
        let answers = self.transforms.run(tenant, jobs).await;
        // The child has validated its output, but the node does not trust the child.
        answers
            .into_iter()
            .map(|answer| Ok(answer?.output.unwrap_or_default().validate()?))
            .collect()
    }
}
