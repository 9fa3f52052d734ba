//! Supervises a node's essential background tasks and threads. If one panics or returns while the node is running, the
//! node fails and the process exits.
//!
//! Tasks for a single call or attempt are not supervised, so a panic in one affects only that call.

use std::any::Any;
use std::future::Future;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

use futures::FutureExt as _;
use tokio::sync::watch;
use tokio::task::JoinError;
use tokio_util::sync::CancellationToken;

use crate::error::Failure;

/// Records the first failure of any supervised task. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct Supervisor {
    failure: watch::Sender<Option<Failure>>,
    stopping: CancellationToken,
}

impl Default for Supervisor {
    fn default() -> Self {
        Self::new(watch::Sender::new(None), CancellationToken::new())
    }
}

impl Supervisor {
    /// Creates a supervisor that reports failures to `failure`. Once `stopping` is cancelled, a task that returns no
    /// longer counts as a failure.
    pub(crate) fn new(failure: watch::Sender<Option<Failure>>, stopping: CancellationToken) -> Self {
        Self { failure, stopping }
    }

    /// Wraps a task that must not end before the node stops. The caller must spawn the returned future.
    pub fn task<F: Future<Output = ()>>(
        &self,
        name: &'static str,
        task: F,
    ) -> impl Future<Output = ()> + use<F> {
        self.fallible_task(name, task.map(|()| "it returned".to_owned()))
    }

    /// Like [`Supervisor::task`], for a task that returns the reason for its failure.
    pub fn fallible_task<F: Future<Output = String>>(
        &self,
        name: &'static str,
        task: F,
    ) -> impl Future<Output = ()> + use<F> {
        let end = TaskEnd {
            supervisor: self.clone(),
            name,
        };
        async move {
            match AssertUnwindSafe(task).catch_unwind().await {
                Ok(why) => end.tell(&why),
                Err(panic) => tell_first(&end.supervisor.failure, panicked(name, panic.as_ref())),
            }
        }
    }

    /// Allows supervised tasks to return from now on. A panic is still a failure, because other tasks may be waiting
    /// for the task that panicked.
    pub fn stop(&self) {
        self.stopping.cancel();
    }

    /// Resolves with the first failure.
    pub async fn failed(&self) -> Failure {
        let mut failure = self.failure.subscribe();
        let first = failure.wait_for(Option::is_some).await;
        let first = first.ok().and_then(|failure| failure.clone());
        first.expect("`self` owns the sender, so the wait ends only with a failure")
    }
}

/// A guard that detects the end of a task, even if the task is dropped before it completes.
struct TaskEnd {
    supervisor: Supervisor,
    name: &'static str,
}

impl TaskEnd {
    fn tell(&self, why: &str) {
        if !self.supervisor.stopping.is_cancelled() {
            let why = format!("{} ended: {why}", self.name);
            tell_first(&self.supervisor.failure, Failure::internal(why));
        }
    }
}

impl Drop for TaskEnd {
    fn drop(&mut self) {
        // This has no effect if the task returned or panicked, because only the first failure is kept.
        self.tell("it was dropped");
    }
}

/// Unwraps the result of joining a helper task. Returns `None` if the runtime is shutting down. If the helper panicked,
/// the panic is propagated, so that it also ends the supervised task that called this.
pub fn joined<T>(helper: Result<T, JoinError>) -> Option<T> {
    match helper.map_err(JoinError::try_into_panic) {
        Ok(brought) => Some(brought),
        Err(Ok(panic)) => resume_unwind(panic),
        Err(Err(_)) => None,
    }
}

/// Runs blocking work for a supervised task.
pub(crate) async fn blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match joined(tokio::task::spawn_blocking(work).await) {
        Some(done) => done,
        // The runtime is shutting down, so wait until it drops this task.
        None => std::future::pending().await,
    }
}

/// Runs a thread's work and converts a panic into a failure of the node.
pub(crate) fn catch_panic<T>(name: &str, work: impl FnOnce() -> T) -> Result<T, Failure> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| panicked(name, panic.as_ref()))
}

/// Reports a failure, unless one was already reported.
pub(crate) fn tell_first(failure: &watch::Sender<Option<Failure>>, new: Failure) {
    failure.send_if_modified(|known| {
        let first = known.is_none();
        known.get_or_insert(new);
        first
    });
}

fn panicked(name: &str, panic: &(dyn Any + Send)) -> Failure {
    let text = panic.downcast_ref::<&str>().copied();
    let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    Failure::internal(format!("{name} panicked: {}", text.unwrap_or("no panic message")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::Cause;

    async fn failure_of(task: impl Future<Output = ()> + Send + 'static) -> Failure {
        let supervisor = Supervisor::default();
        tokio::spawn(supervisor.task("upkeep", task)).await.unwrap();
        supervisor.failed().await
    }

    #[tokio::test]
    async fn a_task_that_panics_or_returns_is_a_failure_with_its_reason() {
        let panicked = failure_of(async { panic!("no {}", "luck") }).await;
        let returned = failure_of(async {}).await;

        assert_eq!(panicked, Failure::internal("upkeep panicked: no luck"));
        assert_eq!(returned, Failure::internal("upkeep ended: it returned"));
        assert_eq!(panicked.cause, Cause::Internal);
    }

    #[tokio::test]
    async fn a_task_whose_helper_panics_has_panicked() {
        let waits = async {
            joined(tokio::spawn(async { panic!("no luck") }).await);
        };

        assert_eq!(failure_of(waits).await.why, "upkeep panicked: no luck");
    }

    #[tokio::test]
    async fn a_task_that_is_dropped_is_missed() {
        let supervisor = Supervisor::default();
        let task = tokio::spawn(supervisor.task("upkeep", std::future::pending()));

        task.abort();

        assert_eq!(supervisor.failed().await.why, "upkeep ended: it was dropped");
    }

    #[tokio::test]
    async fn while_the_node_stops_a_task_may_return_but_not_panic() {
        let supervisor = Supervisor::default();
        supervisor.stop();

        supervisor.task("upkeep", async {}).await;
        assert_eq!(*supervisor.failure.borrow(), None);

        supervisor.task("recording", async { panic!("now") }).await;
        assert_eq!(supervisor.failed().await.why, "recording panicked: now");
    }

    #[test]
    fn a_thread_may_return_but_not_panic() {
        assert_eq!(catch_panic("flushing", || 1), Ok(1));
        assert_eq!(
            catch_panic("flushing", || panic!("now")),
            Err::<(), _>(Failure::internal("flushing panicked: now"))
        );
    }
}
