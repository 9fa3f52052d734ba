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

use crate::error::FatalError;

/// Records the first failure of any supervised task. It is cheap to clone.
#[derive(Clone, Debug)]
pub struct TaskSupervisor {
    failure: watch::Sender<Option<FatalError>>,
    stopping: CancellationToken,
}

impl Default for TaskSupervisor {
    fn default() -> Self {
        Self::new(watch::Sender::new(None), CancellationToken::new())
    }
}

impl TaskSupervisor {
    /// Creates a supervisor that reports failures to `failure`. Once `stopping` is cancelled, a task that returns no
    /// longer counts as a failure.
    pub(crate) fn new(failure: watch::Sender<Option<FatalError>>, stopping: CancellationToken) -> Self {
        Self { failure, stopping }
    }

    /// Wraps a task that must not end before the node stops. The caller must spawn the returned future.
    pub fn supervise<F: Future<Output = ()>>(
        &self,
        name: &'static str,
        task: F,
    ) -> impl Future<Output = ()> + use<F> {
        self.supervise_fallible(name, task.map(|()| "it returned".to_owned()))
    }

    /// Like [`TaskSupervisor::supervise`], for a task that returns the reason for its failure.
    pub fn supervise_fallible<F: Future<Output = String>>(
        &self,
        name: &'static str,
        task: F,
    ) -> impl Future<Output = ()> + use<F> {
        let end = TaskExitGuard {
            supervisor: self.clone(),
            name,
        };
        async move {
            match AssertUnwindSafe(task).catch_unwind().await {
                Ok(reason) => end.report_exit(&reason),
                Err(panic) => {
                    report_first_failure(&end.supervisor.failure, failure_from_panic(name, panic.as_ref()))
                }
            }
        }
    }

    /// Allows supervised tasks to return from now on. A panic is still a failure, because other tasks may be waiting
    /// for the task that panicked.
    pub fn allow_task_exits(&self) {
        self.stopping.cancel();
    }

    /// Resolves with the first failure.
    pub async fn wait_for_failure(&self) -> FatalError {
        let mut failure = self.failure.subscribe();
        let first = failure.wait_for(Option::is_some).await;
        let first = first.ok().and_then(|failure| failure.clone());
        first.expect("`self` owns the sender, so the wait ends only with a failure")
    }
}

/// A guard that detects the end of a task, even if the task is dropped before it completes.
struct TaskExitGuard {
    supervisor: TaskSupervisor,
    name: &'static str,
}

impl TaskExitGuard {
    fn report_exit(&self, reason: &str) {
        if !self.supervisor.stopping.is_cancelled() {
            let reason = format!("{} ended: {reason}", self.name);
            report_first_failure(&self.supervisor.failure, FatalError::internal(reason));
        }
    }
}

impl Drop for TaskExitGuard {
    fn drop(&mut self) {
        // This has no effect if the task returned or panicked, because only the first failure is kept.
        self.report_exit("it was dropped");
    }
}

/// Unwraps the result of joining a helper task. Returns `None` if the runtime is shutting down. If the helper panicked,
/// the panic is propagated, so that it also ends the supervised task that called this.
pub fn propagate_panic<T>(helper: Result<T, JoinError>) -> Option<T> {
    match helper.map_err(JoinError::try_into_panic) {
        Ok(value) => Some(value),
        Err(Ok(panic)) => resume_unwind(panic),
        Err(Err(_)) => None,
    }
}

/// Runs blocking work for a supervised task.
pub(crate) async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> T {
    match propagate_panic(tokio::task::spawn_blocking(work).await) {
        Some(done) => done,
        // The runtime is shutting down, so wait until it drops this task.
        None => std::future::pending().await,
    }
}

/// Runs a thread's work and converts a panic into a failure of the node.
pub(crate) fn catch_panic<T>(name: &str, work: impl FnOnce() -> T) -> Result<T, FatalError> {
    catch_unwind(AssertUnwindSafe(work)).map_err(|panic| failure_from_panic(name, panic.as_ref()))
}

/// Reports a failure, unless one was already reported.
pub(crate) fn report_first_failure(failure: &watch::Sender<Option<FatalError>>, new: FatalError) {
    failure.send_if_modified(|known| {
        let first = known.is_none();
        known.get_or_insert(new);
        first
    });
}

fn failure_from_panic(name: &str, panic: &(dyn Any + Send)) -> FatalError {
    let text = panic.downcast_ref::<&str>().copied();
    let text = text.or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    FatalError::internal(format!("{name} panicked: {}", text.unwrap_or("no panic message")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::error::FailureCause;

    async fn run_until_failure(task: impl Future<Output = ()> + Send + 'static) -> FatalError {
        let supervisor = TaskSupervisor::default();
        tokio::spawn(supervisor.supervise("upkeep", task)).await.unwrap();
        supervisor.wait_for_failure().await
    }

    #[tokio::test]
    async fn task_panic_or_exit_is_reported_as_failure() {
        let panicked = run_until_failure(async { panic!("no {}", "luck") }).await;
        let returned = run_until_failure(async {}).await;

        assert_eq!(panicked, FatalError::internal("upkeep panicked: no luck"));
        assert_eq!(returned, FatalError::internal("upkeep ended: it returned"));
        assert_eq!(panicked.cause, FailureCause::Internal);
    }

    #[tokio::test]
    async fn helper_panic_propagates_to_task() {
        let waits = async {
            propagate_panic(tokio::spawn(async { panic!("no luck") }).await);
        };

        assert_eq!(run_until_failure(waits).await.reason, "upkeep panicked: no luck");
    }

    #[tokio::test]
    async fn dropped_task_is_reported_as_failure() {
        let supervisor = TaskSupervisor::default();
        let task = tokio::spawn(supervisor.supervise("upkeep", std::future::pending()));

        task.abort();

        assert_eq!(
            supervisor.wait_for_failure().await.reason,
            "upkeep ended: it was dropped"
        );
    }

    #[tokio::test]
    async fn shutdown_allows_task_exit_but_not_panic() {
        let supervisor = TaskSupervisor::default();
        supervisor.allow_task_exits();

        supervisor.supervise("upkeep", async {}).await;
        assert_eq!(*supervisor.failure.borrow(), None);

        supervisor.supervise("recording", async { panic!("now") }).await;
        assert_eq!(
            supervisor.wait_for_failure().await.reason,
            "recording panicked: now"
        );
    }

    #[test]
    fn thread_may_return_but_not_panic() {
        assert_eq!(catch_panic("flushing", || 1), Ok(1));
        assert_eq!(
            catch_panic("flushing", || panic!("now")),
            Err::<(), _>(FatalError::internal("flushing panicked: now"))
        );
    }
}
