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

use super::child::Child;
use super::failure::{Failure, ScriptError};
use super::limits::{BATCH_BYTES, BATCH_RUNS_MAX, LIMITS_IN_A_ROW_MAX, SOURCE_BYTES_MAX};
use super::messages::{Answer, Request, Run, ScriptEvent, ScriptKind, Target};

/// A request to run one script on one event, or to check the script if there is no event.
pub(crate) struct Job {
    pub kind: ScriptKind,
    pub source: Arc<str>,
    pub target: Option<Arc<Target>>,
    pub event: Option<Arc<ScriptEvent>>,
}

/// Passes jobs to a background task that owns the child process. Only that task uses the pipes, so a cancelled caller
/// cannot leave half a message in a pipe.
pub(crate) struct Dispatcher {
    program: PathBuf,
    calls: OnceLock<mpsc::UnboundedSender<Queue>>,
}

impl Dispatcher {
    pub(crate) fn new(program: PathBuf) -> Self {
        Self {
            program,
            calls: OnceLock::new(),
        }
    }

    /// Returns one result for each job, in order.
    pub(crate) async fn run(&self, tenant: &str, jobs: Vec<Job>) -> Vec<Result<Answer, ScriptError>> {
        let mut call = Queue {
            tenant: tenant.to_owned(),
            ..Queue::default()
        };
        let mut receivers = Vec::with_capacity(jobs.len());
        for job in jobs {
            let (caller, receiver) = oneshot::channel();
            receivers.push(receiver);
            let pending = Pending {
                job,
                caller,
                is_retry: false,
            };
            if pending.job.source.len() > SOURCE_BYTES_MAX {
                pending.finish(Err(Failure::new(format!(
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
                tokio::spawn(dispatch(self.program.clone(), receiver));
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

async fn dispatch(program: PathBuf, mut calls: mpsc::UnboundedReceiver<Queue>) {
    let mut turns = VecDeque::<Queue>::new();
    let mut child = None;
    loop {
        if turns.is_empty() {
            let Some(call) = calls.recv().await else { return };
            // Do not wait for more calls to fill the batch. Waiting would delay publish calls by more than a larger
            // batch would speed them up.
            turns.push_back(call);
        }
        while let Ok(mut call) = calls.try_recv() {
            match turns.iter_mut().find(|queue| queue.tenant == call.tenant) {
                Some(queue) => queue.waiting.append(&mut call.waiting),
                None => turns.push_back(call),
            }
        }
        // Order: queue the new calls first, and only then move the tenant whose batch has just run to the back of the
        // queue. Tenants whose calls arrived during that batch therefore run before this tenant's next batch.
        let mut queue = turns.pop_front().expect("at least one tenant has a queued call");
        if std::mem::take(&mut queue.had_turn) {
            turns.push_back(queue);
            continue;
        }
        let started = match child.take() {
            Some(running) => Ok(running),
            None => Child::start(&program).await,
        };
        match started {
            Ok(running) => child = queue.take_turn(running).await,
            Err(error) => {
                let error = ScriptError::Unavailable(format!("failed to start the script process: {error}"));
                queue
                    .waiting
                    .drain(..)
                    .for_each(|pending| pending.finish(Err(error.clone())));
            }
        }
        if !queue.waiting.is_empty() {
            turns.push_front(Queue {
                had_turn: true,
                ..queue
            });
        }
    }
}

/// The waiting jobs of one tenant. The queue is dropped once it is empty.
#[derive(Default)]
struct Queue {
    tenant: String,
    waiting: VecDeque<Pending>,
    limits_in_a_row: HashMap<Arc<str>, usize>,
    had_turn: bool,
}

impl Queue {
    /// Runs one batch, and returns the child if it is still usable.
    async fn take_turn(&mut self, mut child: Child) -> Option<Child> {
        let (request, mut batch) = self.take_batch();
        if batch.is_empty() {
            return Some(child);
        }
        match child.exchange(&request).await {
            Ok(reply) => {
                for unanswered in batch.drain(reply.answers.len()..).rev() {
                    self.waiting.push_front(unanswered);
                }
                batch
                    .into_iter()
                    .zip(reply.answers)
                    .for_each(|(pending, answer)| self.settle(pending, answer));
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

    fn take_batch(&mut self) -> (Request, Vec<Pending>) {
        let mut request = Request {
            tenant: self.tenant.clone(),
            ..Request::default()
        };
        let mut batch = Vec::<Pending>::new();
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
            request.runs.push(Run {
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

    fn settle(&mut self, pending: Pending, mut answer: Answer) {
        match answer.failure.take() {
            Some(failure) if failure.is_limit => self.settle_limit(pending, failure),
            failure => {
                self.limits_in_a_row.remove(&pending.job.source);
                pending.finish(failure.map_or(Ok(answer), |failure| Err(failure.into())));
            }
        }
    }

    /// Handles a job that hit a time, memory or stack limit. The job is retried once, and all waiting jobs of the same
    /// script move to the back of the tenant's queue. If the script is a filter that keeps hitting limits, its waiting
    /// jobs fail without being run.
    fn settle_limit(&mut self, pending: Pending, failure: Failure) {
        let source = Arc::clone(&pending.job.source);
        let count = self.limits_in_a_row.entry(Arc::clone(&source)).or_default();
        *count += usize::from(pending.job.kind == ScriptKind::Filter && !pending.is_retry);
        let count = *count;
        self.retry_or_fail(pending, failure.clone().into());
        let (mut same, others) = self
            .waiting
            .drain(..)
            .partition(|other| other.job.source == source);
        self.waiting = others;
        if count < LIMITS_IN_A_ROW_MAX {
            self.waiting.append(&mut same);
        } else {
            self.limits_in_a_row.remove(&source);
            let error = ScriptError::from(Failure::new(format!(
                "{} on {count} consecutive events",
                failure.what
            )));
            same.into_iter()
                .for_each(|pending| pending.finish(Err(error.clone())));
        }
    }

    fn retry_or_fail(&mut self, pending: Pending, error: ScriptError) {
        if pending.is_retry {
            pending.finish(Err(error));
        } else {
            self.waiting.push_back(Pending {
                is_retry: true,
                ..pending
            });
        }
    }
}

struct Pending {
    job: Job,
    caller: oneshot::Sender<Result<Answer, ScriptError>>,
    is_retry: bool,
}

impl Pending {
    fn finish(self, result: Result<Answer, ScriptError>) {
        // Ignore a send error, which means that the caller has cancelled its call.
        drop(self.caller.send(result));
    }
}
