//! Queues script jobs by tenant and sends them to one child process in batches. Tenants take turns.
//!
//! If a job hits a limit or the child dies while running it, the job is retried once, alone and in a fresh runtime. The
//! queues need no size limit, because each caller waits for its jobs, and the jobs of a cancelled call are dropped.

use std::collections::{HashMap, VecDeque};
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use prost::Message;
use tokio::sync::{mpsc, oneshot};
use tracing::warn;

use super::child::ScriptProcess;
use super::failure::{ScriptError, ScriptFailure};
use super::limits::{BATCH_BYTES, BATCH_RUNS_MAX, CONSECUTIVE_LIMIT_HITS_MAX, SOURCE_BYTES_MAX};
use super::messages::{BatchRequest, RunResult, ScriptEvent, ScriptKind, ScriptRun, TransformTarget};

/// A request to run one script on one event, or to check the script if there is no event.
pub(crate) struct ScriptJob {
    pub kind: ScriptKind,
    pub source: Arc<str>,
    pub target: Option<Arc<TransformTarget>>,
    pub event: Option<Arc<ScriptEvent>>,
}

/// Passes jobs to a background task that owns the child process. Only that task uses the pipes, so a cancelled caller
/// cannot leave half a message in a pipe.
pub(crate) struct ScriptDispatcher {
    program: PathBuf,
    calls: OnceLock<mpsc::UnboundedSender<TenantQueue>>,
}

impl ScriptDispatcher {
    pub(crate) fn new(program: PathBuf) -> Self {
        Self {
            program,
            calls: OnceLock::new(),
        }
    }

    /// Returns one result for each job, in order.
    pub(crate) async fn run_jobs(
        &self,
        tenant: &str,
        jobs: Vec<ScriptJob>,
    ) -> Vec<Result<RunResult, ScriptError>> {
        let mut call = TenantQueue {
            tenant: tenant.to_owned(),
            ..TenantQueue::default()
        };
        let mut receivers = Vec::with_capacity(jobs.len());
        for job in jobs {
            let (caller, receiver) = oneshot::channel();
            receivers.push(receiver);
            let pending = PendingJob {
                job,
                caller,
                is_retry: false,
            };
            if pending.job.source.len() > SOURCE_BYTES_MAX {
                pending.finish(Err(ScriptFailure::new(format!(
                    "the script is longer than {SOURCE_BYTES_MAX} bytes"
                ))
                .into()));
            } else {
                call.waiting.push_back(pending);
            }
        }
        if !call.waiting.is_empty() {
            let calls = self.calls.get_or_init(|| {
                let (sender, receiver) = mpsc::unbounded_channel();
                tokio::spawn(run_dispatch_loop(self.program.clone(), receiver));
                sender
            });
            // Sending fails only if the background task has exited. The jobs' reply channels are then dropped, and the
            // loop below reports an error for each job.
            drop(calls.send(call));
        }
        let mut results = Vec::with_capacity(receivers.len());
        for receiver in receivers {
            let stopped = |_| Err(ScriptError::Unavailable("the node is shutting down".into()));
            results.push(receiver.await.unwrap_or_else(stopped));
        }
        results
    }
}

async fn run_dispatch_loop(program: PathBuf, mut calls: mpsc::UnboundedReceiver<TenantQueue>) {
    let mut queues = VecDeque::<TenantQueue>::new();
    let mut child = None;
    loop {
        if queues.is_empty() {
            let Some(call) = calls.recv().await else { return };
            // Do not wait for more calls to fill the batch. Waiting would delay publish calls by more than a larger
            // batch would speed them up.
            queues.push_back(call);
        }
        while let Ok(mut call) = calls.try_recv() {
            match queues.iter_mut().find(|queue| queue.tenant == call.tenant) {
                Some(queue) => queue.waiting.append(&mut call.waiting),
                None => queues.push_back(call),
            }
        }
        // Order: queue the new calls first, and only then move the tenant whose batch has just run to the back of the
        // queue. Tenants whose calls arrived during that batch therefore run before this tenant's next batch.
        let mut queue = queues.pop_front().expect("at least one tenant has a queued call");
        if std::mem::take(&mut queue.had_turn) {
            queues.push_back(queue);
            continue;
        }
        let started = match child.take() {
            Some(running) => Ok(running),
            None => ScriptProcess::start(&program).await,
        };
        match started {
            Ok(running) => child = queue.run_next_batch(running).await,
            Err(error) => {
                let error = ScriptError::Unavailable(format!("failed to start the script process: {error}"));
                queue
                    .waiting
                    .drain(..)
                    .for_each(|pending| pending.finish(Err(error.clone())));
            }
        }
        if !queue.waiting.is_empty() {
            queues.push_front(TenantQueue {
                had_turn: true,
                ..queue
            });
        }
    }
}

/// The waiting jobs of one tenant. The queue is dropped once it is empty.
#[derive(Default)]
struct TenantQueue {
    tenant: String,
    waiting: VecDeque<PendingJob>,
    consecutive_limit_hits: HashMap<Arc<str>, usize>,
    had_turn: bool,
}

impl TenantQueue {
    /// Runs one batch, and returns the child if it is still usable.
    async fn run_next_batch(&mut self, mut child: ScriptProcess) -> Option<ScriptProcess> {
        let (request, mut batch) = self.take_batch();
        if batch.is_empty() {
            return Some(child);
        }
        match child.send_request(&request).await {
            Ok(reply) => {
                for unfinished in batch.drain(reply.results.len()..).rev() {
                    self.waiting.push_front(unfinished);
                }
                batch
                    .into_iter()
                    .zip(reply.results)
                    .for_each(|(pending, response)| self.handle_result(pending, response));
                reply.exit_reason.is_none().then_some(child)
            }
            Err(error) => {
                warn!(tenant = %self.tenant, %error, "the script process failed while running a batch");
                batch
                    .into_iter()
                    .for_each(|pending| self.retry_or_fail(pending, error.clone()));
                None
            }
        }
    }

    fn take_batch(&mut self) -> (BatchRequest, Vec<PendingJob>) {
        let mut request = BatchRequest {
            tenant: self.tenant.clone(),
            ..BatchRequest::default()
        };
        let mut batch = Vec::<PendingJob>::new();
        let mut bytes = 0;
        let index = |index: usize| u32::try_from(index).expect("an index into a batch fits in a u32");
        while batch.len() < BATCH_RUNS_MAX
            && !request.fresh
            && let Some(pending) = self.waiting.pop_front()
        {
            if pending.caller.is_closed() {
                continue;
            }
            let job = &pending.job;
            let previous = batch.last().and_then(|last| last.job.event.as_ref());
            let same_event = previous
                .zip(job.event.as_ref())
                .is_some_and(|(a, b)| Arc::ptr_eq(a, b));
            if (pending.is_retry && !batch.is_empty()) || (bytes >= BATCH_BYTES && !same_event) {
                self.waiting.push_front(pending);
                break;
            }
            if !same_event && let Some(event) = job.event.as_deref() {
                bytes += event.encoded_len();
                request.events.push(event.clone());
            }
            let source = request
                .sources
                .iter()
                .position(|known| **known == *job.source)
                .unwrap_or_else(|| {
                    bytes += job.source.len();
                    request.sources.push(job.source.to_string());
                    request.sources.len() - 1
                });
            request.runs.push(ScriptRun {
                kind: job.kind.into(),
                source: index(source),
                event: job.event.as_ref().map(|_| index(request.events.len() - 1)),
                target: job.target.as_deref().cloned().unwrap_or_default(),
            });
            request.fresh = pending.is_retry;
            batch.push(pending);
        }
        (request, batch)
    }

    fn handle_result(&mut self, pending: PendingJob, mut response: RunResult) {
        match response.failure.take() {
            Some(failure) if failure.is_limit => self.handle_limit_failure(pending, failure),
            failure => {
                self.consecutive_limit_hits.remove(&pending.job.source);
                pending.finish(failure.map_or(Ok(response), |failure| Err(failure.into())));
            }
        }
    }

    /// Handles a job that hit a time, memory or stack limit. The job is retried once, and all waiting jobs of the same
    /// script move to the back of the tenant's queue. If the script is a filter that keeps hitting limits, its waiting
    /// jobs fail without being run.
    fn handle_limit_failure(&mut self, pending: PendingJob, failure: ScriptFailure) {
        let source = Arc::clone(&pending.job.source);
        let count = self
            .consecutive_limit_hits
            .entry(Arc::clone(&source))
            .or_default();
        *count += usize::from(pending.job.kind == ScriptKind::Filter && !pending.is_retry);
        let count = *count;
        self.retry_or_fail(pending, failure.clone().into());
        let (mut same, others) = self
            .waiting
            .drain(..)
            .partition(|other| other.job.source == source);
        self.waiting = others;
        if count < CONSECUTIVE_LIMIT_HITS_MAX {
            self.waiting.append(&mut same);
        } else {
            self.consecutive_limit_hits.remove(&source);
            let error = ScriptError::from(ScriptFailure::new(format!(
                "{} on {count} consecutive events",
                failure.summary
            )));
            same.into_iter()
                .for_each(|pending| pending.finish(Err(error.clone())));
        }
    }

    fn retry_or_fail(&mut self, pending: PendingJob, error: ScriptError) {
        if pending.is_retry {
            pending.finish(Err(error));
        } else {
            self.waiting.push_back(PendingJob {
                is_retry: true,
                ..pending
            });
        }
    }
}

struct PendingJob {
    job: ScriptJob,
    caller: oneshot::Sender<Result<RunResult, ScriptError>>,
    is_retry: bool,
}

impl PendingJob {
    fn finish(self, result: Result<RunResult, ScriptError>) {
        // Ignore a send error, which means that the caller has cancelled its call.
        drop(self.caller.send(result));
    }
}
