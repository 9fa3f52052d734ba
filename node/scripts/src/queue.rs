//! Holds one tenant's waiting jobs, forms batches of them, and passes the results to their callers.
//!
//! If a job hits a limit or the child dies while running it, the job is retried once, alone and in a fresh runtime. The
//! queues need no size limit, because each caller waits for its jobs, and the jobs of a cancelled call are dropped.

use std::collections::{HashMap, VecDeque};
use std::sync::Arc;

use prost::Message;
use tokio::sync::oneshot;

use super::failure::{ScriptError, ScriptFailure};
use super::limits::{
    BATCH_BYTES, BATCH_RUNS_MAX, CONSECUTIVE_LIMIT_HITS_MAX, FILTER_RETRY_AFTER_JOBS, NORMAL_TURNS_MAX,
};
use super::messages::{
    BatchRequest, BatchResponse, RunResult, ScriptEvent, ScriptKind, ScriptRun, TransformTarget,
};

/// A request to run one script on one event, or to check the script if there is no event.
pub(crate) struct ScriptJob {
    pub kind: ScriptKind,
    pub source: Arc<str>,
    pub target: Option<Arc<TransformTarget>>,
    pub event: Option<Arc<ScriptEvent>>,
}

/// The order of a call among the same tenant's calls. It has no effect on other tenants.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptPriority {
    /// These calls run in the order of their arrival, and get most of the tenant's turns.
    Normal,
    /// These calls share the remaining turns equally.
    Background,
}

/// The waiting jobs of one tenant.
#[derive(Default)]
pub(crate) struct TenantQueue {
    normal: JobQueue,
    /// One queue for each call.
    background: VecDeque<JobQueue>,
    /// The turns that normal jobs have had while the next background call was waiting.
    normal_turns: usize,
}

impl TenantQueue {
    pub(crate) fn push(&mut self, priority: ScriptPriority, mut jobs: VecDeque<PendingJob>) {
        match priority {
            ScriptPriority::Normal => self.normal.waiting.append(&mut jobs),
            ScriptPriority::Background => self.background.push_back(JobQueue {
                waiting: jobs,
                ..JobQueue::default()
            }),
        }
    }

    pub(crate) fn has_jobs(&self) -> bool {
        !self.normal.waiting.is_empty() || self.background.iter().any(|call| !call.waiting.is_empty())
    }

    /// Returns the jobs that get the tenant's next turn, or `None` if no caller is waiting.
    pub(crate) fn select_jobs(&mut self) -> Option<(ScriptPriority, &mut JobQueue)> {
        self.background.retain_mut(JobQueue::skip_cancelled);
        if self.background.is_empty() {
            self.normal_turns = 0;
        }
        if self.normal.skip_cancelled() && self.normal_turns < NORMAL_TURNS_MAX {
            self.normal_turns += 1;
            return Some((ScriptPriority::Normal, &mut self.normal));
        }
        self.normal_turns = 0;
        let next = self.background.pop_front()?;
        self.background.push_back(next);
        Some((ScriptPriority::Background, self.background.back_mut()?))
    }
}

/// Jobs that may share a batch.
#[derive(Default)]
pub(crate) struct JobQueue {
    waiting: VecDeque<PendingJob>,
    consecutive_limit_hits: HashMap<Arc<str>, usize>,
}

impl JobQueue {
    /// Drops the cancelled jobs at the front, and returns whether a job remains.
    fn skip_cancelled(&mut self) -> bool {
        while self
            .waiting
            .front()
            .is_some_and(|pending| pending.caller.is_closed())
        {
            self.waiting.pop_front();
        }
        !self.waiting.is_empty()
    }

    pub(crate) fn take_batch(&mut self, tenant: &str) -> (BatchRequest, Vec<PendingJob>) {
        let mut request = BatchRequest {
            tenant: tenant.to_owned(),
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

    /// Finishes the jobs of `batch` that the child has run, and puts the others back.
    pub(crate) fn handle_reply(&mut self, mut batch: Vec<PendingJob>, reply: BatchResponse) {
        for unfinished in batch.drain(reply.results.len()..).rev() {
            self.waiting.push_front(unfinished);
        }
        for (pending, result) in batch.into_iter().zip(reply.results) {
            self.handle_result(pending, result);
        }
    }

    /// Handles a batch to which the child did not reply.
    pub(crate) fn handle_lost_batch(&mut self, batch: Vec<PendingJob>, error: &ScriptError) {
        for pending in batch.into_iter().rev() {
            self.retry_or_fail(pending, 0, error.clone());
        }
    }

    pub(crate) fn fail_all(&mut self, error: &ScriptError) {
        for pending in self.waiting.drain(..) {
            pending.finish(Err(error.clone()));
        }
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

    /// Handles a job that hit a time, memory or stack limit. The job is retried once.
    ///
    /// A transform's waiting jobs move to the back, so that other destinations go first. A filter's jobs stay in order,
    /// because an event is accepted only after those before it. If it keeps hitting limits, they fail without being run.
    fn handle_limit_failure(&mut self, pending: PendingJob, failure: ScriptFailure) {
        let source = Arc::clone(&pending.job.source);
        if pending.job.kind == ScriptKind::Transform {
            self.retry_or_fail(pending, usize::MAX, failure.into());
            let mut same = self.take_jobs_of_script(&source);
            self.waiting.append(&mut same);
            return;
        }
        let count = self
            .consecutive_limit_hits
            .entry(Arc::clone(&source))
            .or_default();
        *count += usize::from(!pending.is_retry);
        let count = *count;
        self.retry_or_fail(pending, FILTER_RETRY_AFTER_JOBS, failure.clone().into());
        if count >= CONSECUTIVE_LIMIT_HITS_MAX {
            self.consecutive_limit_hits.remove(&source);
            let failure = ScriptFailure::new(format!("{} on {count} consecutive events", failure.summary));
            for pending in self.take_jobs_of_script(&source) {
                pending.finish(Err(failure.clone().into()));
            }
        }
    }

    fn take_jobs_of_script(&mut self, source: &Arc<str>) -> VecDeque<PendingJob> {
        let (same, others) = self
            .waiting
            .drain(..)
            .partition(|other| other.job.source == *source);
        self.waiting = others;
        same
    }

    fn retry_or_fail(&mut self, mut pending: PendingJob, after_jobs: usize, error: ScriptError) {
        if pending.is_retry {
            pending.finish(Err(error));
        } else {
            pending.is_retry = true;
            self.waiting.insert(after_jobs.min(self.waiting.len()), pending);
        }
    }
}

/// Receives the result of a job. Dropping it cancels the job.
pub(crate) type ResultReceiver = oneshot::Receiver<Result<RunResult, ScriptError>>;

/// A job whose caller is waiting for its result.
pub(crate) struct PendingJob {
    job: ScriptJob,
    caller: oneshot::Sender<Result<RunResult, ScriptError>>,
    is_retry: bool,
}

impl PendingJob {
    pub(crate) fn new(job: ScriptJob) -> (Self, ResultReceiver) {
        let (caller, receiver) = oneshot::channel();
        (
            Self {
                job,
                caller,
                is_retry: false,
            },
            receiver,
        )
    }

    pub(crate) fn finish(self, result: Result<RunResult, ScriptError>) {
        // Ignore a send error, which means that the caller has cancelled its call.
        drop(self.caller.send(result));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn push(queue: &mut TenantQueue, priority: ScriptPriority, source: &str) -> Vec<ResultReceiver> {
        let job = |_| {
            PendingJob::new(ScriptJob {
                kind: ScriptKind::Filter,
                source: source.into(),
                target: None,
                event: None,
            })
        };
        let (jobs, receivers) = (0..100).map(job).unzip();
        queue.push(priority, jobs);
        receivers
    }

    /// Runs a turn in which the child has time for one job, and returns that job's script.
    fn run_turn(queue: &mut TenantQueue, result: RunResult) -> String {
        let (_, jobs) = queue.select_jobs().unwrap();
        let (mut request, batch) = jobs.take_batch("acme");
        jobs.handle_reply(
            batch,
            BatchResponse {
                results: vec![result],
                ..BatchResponse::default()
            },
        );
        request.sources.remove(0)
    }

    #[test]
    fn background_calls_share_every_fifth_turn() {
        let mut queue = TenantQueue::default();
        let _background = ["a", "b"].map(|source| push(&mut queue, ScriptPriority::Background, source));
        drop(push(&mut queue, ScriptPriority::Background, "cancelled"));
        let _normal = push(&mut queue, ScriptPriority::Normal, "N");

        let order: String = (0..15)
            .map(|_| run_turn(&mut queue, RunResult::default()))
            .collect();

        assert_eq!(order, "NNNNaNNNNbNNNNa");
    }

    #[test]
    fn filter_retry_does_not_wait_for_whole_call() {
        let mut queue = TenantQueue::default();
        let mut results = push(&mut queue, ScriptPriority::Normal, "N");

        run_turn(&mut queue, ScriptFailure::out_of_memory().into());
        for _ in 0..20 {
            run_turn(&mut queue, RunResult::default());
        }

        assert!(matches!(results[0].try_recv(), Ok(Ok(_))));
    }
}
