//! Runs customers' JavaScript filters and transforms in confined child processes.
//!
//! In the node, `dispatcher` sends batches to a `child`. In the child, `worker` runs them in one `engine` per tenant.
//!
//! Invariant: a script cannot harm the node or another tenant, and cannot see state left by another event.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test may fail loudly"))]

mod child;
mod confinement;
mod digits;
mod dispatcher;
mod engine;
mod engine_cache;
mod failure;
mod handler;
mod json_numbers;
mod limits;
mod lint;
mod messages;
mod queue;
mod read_only;
mod runtime;
mod syntax;
mod turns;
mod watchdog;
mod worker;

use std::path::Path;
use std::sync::Arc;

use tokio::time::Instant;

pub use child::WORKER_ARGUMENT;
use dispatcher::{DispatcherPool, JobDeadline};
pub use failure::ScriptError;
pub use limits::SOURCE_BYTES_MAX;
pub use messages::{ScriptEvent, ScriptKind, TransformOutput, TransformTarget};
use queue::ScriptJob;
pub use queue::ScriptPriority;
pub use worker::run_script_process;

/// Runs filters and transforms in child processes. The processes start on first use, and exit when the last clone of
/// this value is dropped. All its futures are cancel-safe.
#[derive(Clone)]
pub struct ScriptRunner {
    // Filters have their own child processes, because publishing waits for them and must not be delayed by transforms.
    filters: Arc<DispatcherPool>,
    transforms: Arc<DispatcherPool>,
}

impl ScriptRunner {
    /// Creates a handle whose child processes together keep at most `cache_bytes` of tenants' runtimes.
    pub fn new(cache_bytes: usize) -> Self {
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        // `/proc/self/exe` refers to the running binary even after an upgrade has replaced the file on disk.
        Self::with_program("/proc/self/exe", cores, cache_bytes)
    }

    /// Creates a handle for a machine with this number of `cores`, which runs the executable `program` as its child
    /// processes. That program must call [`run_script_process`] when it is started with [`WORKER_ARGUMENT`].
    pub fn with_program(program: impl AsRef<Path>, cores: usize, cache_bytes: usize) -> Self {
        let pool = |bytes| Arc::new(DispatcherPool::new(program.as_ref(), cores / 2, bytes));
        // A node runs the filters of all tenants, but the transforms of only the destinations that it owns.
        Self {
            filters: pool(cache_bytes - cache_bytes / 3),
            transforms: pool(cache_bytes / 3),
        }
    }

    /// Checks a script's length and syntax. Also checks that a program defines `handler`, and that a filter contains no
    /// accidental assignment or undefined name.
    pub async fn check_script(
        &self,
        tenant: &str,
        kind: ScriptKind,
        source: &str,
    ) -> Result<(), ScriptError> {
        let job = ScriptJob {
            kind,
            source: source.into(),
            target: None,
            event: None,
        };
        // A background call has its own turns, so a slow transform's backlog cannot keep it from being replaced.
        self.transforms
            .run_jobs(tenant, vec![job], ScriptPriority::Background, None)
            .await
            .into_iter()
            .try_for_each(|result| result.map(drop))
    }

    /// Evaluates the filters that are listed with each event. Returns one list for each event, with one result for each
    /// of its filters, in the same order. The call has [`ScriptPriority::Background`].
    pub async fn run_filters(
        &self,
        tenant: &str,
        events: Vec<(ScriptEvent, Vec<Arc<str>>)>,
    ) -> Vec<Vec<Result<bool, ScriptError>>> {
        self.filter(tenant, events, ScriptPriority::Background, None)
            .await
    }

    /// Like [`ScriptRunner::run_filters`], but stops at `until`, so the results may cover only the first events. A
    /// background call always finishes one event, so that its caller makes progress.
    pub async fn run_filters_until(
        &self,
        tenant: &str,
        events: Vec<(ScriptEvent, Vec<Arc<str>>)>,
        priority: ScriptPriority,
        until: Instant,
    ) -> Vec<Vec<Result<bool, ScriptError>>> {
        let jobs_min = match priority {
            ScriptPriority::Normal => 0,
            ScriptPriority::Background => events.first().map_or(0, |(_, sources)| sources.len()),
        };
        self.filter(tenant, events, priority, Some(JobDeadline { until, jobs_min }))
            .await
    }

    async fn filter(
        &self,
        tenant: &str,
        events: Vec<(ScriptEvent, Vec<Arc<str>>)>,
        priority: ScriptPriority,
        deadline: Option<JobDeadline>,
    ) -> Vec<Vec<Result<bool, ScriptError>>> {
        let counts: Vec<usize> = events.iter().map(|(_, sources)| sources.len()).collect();
        let mut jobs = Vec::new();
        for (event, sources) in events {
            let event = Some(Arc::new(event));
            for source in sources {
                jobs.push(ScriptJob {
                    kind: ScriptKind::Filter,
                    source,
                    target: None,
                    event: event.clone(),
                });
            }
        }
        let responses = self.filters.run_jobs(tenant, jobs, priority, deadline).await;
        let mut results = responses.into_iter().map(|response| Ok(response?.matched));
        counts
            .into_iter()
            .map_while(|count| (results.len() >= count).then(|| results.by_ref().take(count).collect()))
            .collect()
    }

    /// Runs a transform on each event. If an output has a new URL, the caller must check that the URL's address is
    /// allowed before connecting to it.
    pub async fn run_transform(
        &self,
        tenant: &str,
        source: &str,
        target: &TransformTarget,
        events: Vec<ScriptEvent>,
    ) -> Vec<Result<TransformOutput, ScriptError>> {
        let source = Arc::<str>::from(source);
        let target = Arc::new(target.clone());
        let job = |event| ScriptJob {
            kind: ScriptKind::Transform,
            source: Arc::clone(&source),
            target: Some(Arc::clone(&target)),
            event: Some(Arc::new(event)),
        };
        let jobs = events.into_iter().map(job).collect();
        let responses = self
            .transforms
            .run_jobs(tenant, jobs, ScriptPriority::Normal, None)
            .await;
        // Validate each output again. The child has already done so, but a script could have taken control of the
        // child.
        responses
            .into_iter()
            .map(|response| Ok(response?.output.unwrap_or_default().validate()?))
            .collect()
    }
}
