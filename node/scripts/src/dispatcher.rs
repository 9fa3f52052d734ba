//! Sends script jobs to the child processes in batches. For each child, `turns` selects the tenant, and `queue` selects
//! its jobs.

use std::collections::VecDeque;
use std::hash::{BuildHasher as _, RandomState};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::time::Duration;

use tokio::sync::mpsc;
use tokio::sync::oneshot::error::TryRecvError;
use tokio::time::{Instant, timeout_at};
use tracing::warn;

use super::child::ScriptProcess;
use super::failure::{ScriptError, ScriptFailure};
use super::limits::{LOST_BATCH_TIME, PROCESS_CACHE_BYTES_MAX, SOURCE_BYTES_MAX};
use super::messages::RunResult;
use super::queue::{JobQueue, PendingJob, ResultReceiver, ScriptJob, ScriptPriority, TenantQueue};
use super::turns::TenantTurns;

/// When a caller stops waiting for its jobs.
#[derive(Clone, Copy)]
pub(crate) struct JobDeadline {
    pub until: Instant,
    /// The number of jobs for which the caller waits even after `until`.
    pub jobs_min: usize,
}

struct ScriptCall {
    tenant: String,
    priority: ScriptPriority,
    jobs: VecDeque<PendingJob>,
}

/// Passes jobs to background tasks that each own a child process. Only that task uses the pipes, so a cancelled caller
/// cannot leave half a message in a pipe. A tenant always uses the same child, which has its runtime.
pub(crate) struct DispatcherPool {
    child: ChildConfig,
    calls: Vec<OnceLock<mpsc::UnboundedSender<ScriptCall>>>,
    hasher: RandomState,
}

#[derive(Clone)]
struct ChildConfig {
    program: PathBuf,
    cache_bytes: usize,
}

impl DispatcherPool {
    /// Creates a pool of `processes` children that divide `cache_bytes` equally, or of more if they could not hold it.
    pub(crate) fn new(program: &Path, processes: usize, cache_bytes: usize) -> Self {
        let processes = processes
            .max(cache_bytes.div_ceil(PROCESS_CACHE_BYTES_MAX))
            .max(1);
        Self {
            child: ChildConfig {
                program: program.to_owned(),
                cache_bytes: cache_bytes / processes,
            },
            calls: (0..processes).map(|_| OnceLock::new()).collect(),
            hasher: RandomState::new(),
        }
    }

    /// Returns one result for each job, in order. At the deadline, the results end before the first unfinished job, and
    /// the remaining jobs are cancelled.
    pub(crate) async fn run_jobs(
        &self,
        tenant: &str,
        jobs: Vec<ScriptJob>,
        priority: ScriptPriority,
        deadline: Option<JobDeadline>,
    ) -> Vec<Result<RunResult, ScriptError>> {
        let receivers = self.submit(tenant, jobs, priority);
        let mut results = Vec::with_capacity(receivers.len());
        for mut receiver in receivers {
            let received = match (receiver.try_recv(), deadline) {
                (Ok(result), _) => Some(result),
                (Err(TryRecvError::Closed), _) => None,
                (Err(TryRecvError::Empty), Some(deadline)) if results.len() >= deadline.jobs_min => {
                    match timeout_at(deadline.until, receiver).await {
                        Ok(received) => received.ok(),
                        Err(_) => break,
                    }
                }
                (Err(TryRecvError::Empty), _) => receiver.await.ok(),
            };
            let stopped = || Err(ScriptError::Unavailable("the node is shutting down".into()));
            results.push(received.unwrap_or_else(stopped));
        }
        results
    }

    fn submit(&self, tenant: &str, jobs: Vec<ScriptJob>, priority: ScriptPriority) -> Vec<ResultReceiver> {
        let mut call = ScriptCall {
            tenant: tenant.to_owned(),
            priority,
            jobs: VecDeque::with_capacity(jobs.len()),
        };
        let mut receivers = Vec::with_capacity(jobs.len());
        for job in jobs {
            let is_too_long = job.source.len() > SOURCE_BYTES_MAX;
            let (pending, receiver) = PendingJob::new(job);
            receivers.push(receiver);
            if is_too_long {
                let summary = format!("the script is longer than {SOURCE_BYTES_MAX} bytes");
                pending.finish(Err(ScriptFailure::new(summary).into()));
            } else {
                call.jobs.push_back(pending);
            }
        }
        if !call.jobs.is_empty() {
            let hash = usize::try_from(self.hasher.hash_one(tenant) >> 32).unwrap_or_default();
            let calls = self.calls[hash % self.calls.len()].get_or_init(|| {
                let (sender, receiver) = mpsc::unbounded_channel();
                tokio::spawn(run_dispatch_loop(self.child.clone(), receiver));
                sender
            });
            // Sending fails only if the background task has exited, which closes the jobs' reply channels.
            drop(calls.send(call));
        }
        receivers
    }
}

async fn run_dispatch_loop(config: ChildConfig, mut calls: mpsc::UnboundedReceiver<ScriptCall>) {
    let mut turns = TenantTurns::<TenantQueue>::default();
    let mut child = None;
    loop {
        while let Ok(call) = calls.try_recv() {
            turns.work_mut(call.tenant).push(call.priority, call.jobs);
        }
        let Some((tenant, mut queue)) = turns.start_turn() else {
            let Some(call) = calls.recv().await else { return };
            // Do not wait for more calls to fill the batch. Waiting would delay publish calls by more than a larger
            // batch would speed them up.
            turns.work_mut(call.tenant).push(call.priority, call.jobs);
            continue;
        };
        let Some((priority, jobs)) = queue.select_jobs() else {
            continue;
        };
        let used = run_batch(&config, &mut child, &tenant, jobs).await;
        turns.end_turn(tenant, queue.has_jobs().then_some(queue), used);
        if priority == ScriptPriority::Background {
            // Let a caller that is past its deadline cancel its other jobs before they are run in vain.
            tokio::task::yield_now().await;
        }
    }
}

/// Runs one batch, and returns its CPU time. Starts a child if there is none, and removes one that is no longer usable.
async fn run_batch(
    config: &ChildConfig,
    child: &mut Option<ScriptProcess>,
    tenant: &str,
    jobs: &mut JobQueue,
) -> Duration {
    let running = match child {
        Some(running) => running,
        None => match ScriptProcess::start(&config.program).await {
            Ok(started) => child.insert(started),
            Err(error) => {
                jobs.fail_all(&ScriptError::Unavailable(format!(
                    "failed to start the script process: {error}"
                )));
                return Duration::ZERO;
            }
        },
    };
    let (mut request, batch) = jobs.take_batch(tenant);
    request.cache_bytes = config.cache_bytes as u64;
    if batch.is_empty() {
        return Duration::ZERO;
    }
    match running.send_request(&request).await {
        Ok(reply) => {
            if reply.exit_reason.is_some() {
                *child = None;
            }
            let used = Duration::from_micros(reply.cpu_micros.into());
            jobs.handle_reply(batch, reply);
            used
        }
        Err(error) => {
            warn!(%tenant, %error, "the script process failed while running a batch");
            *child = None;
            jobs.handle_lost_batch(batch, &error);
            LOST_BATCH_TIME
        }
    }
}
