//! Tests that a node fails as a whole when any of its background tasks exits.

use tokio::task::AbortHandle;

use pushrail_raft::error::FailureCause;

use super::*;

/// The tasks that a running node consists of.
fn task_abort_handles(running: &RunningNode) -> Vec<AbortHandle> {
    let mut tasks = vec![
        &running.health_task,
        &running.api_listener.task,
        &running.http_listener.task,
    ];
    tasks.extend(&running.background);
    tasks.into_iter().map(JoinHandle::abort_handle).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn background_task_exit_fails_node() {
    let clock = Arc::new(TestClock::new());
    let mut seen = Vec::new();
    loop {
        let dir = tempfile::tempdir().unwrap();
        let running = start_node(dir.path(), &clock).await;
        let Some(task) = task_abort_handles(&running).into_iter().nth(seen.len()) else {
            break;
        };
        let failed = running.wait_for_failure();

        task.abort();

        let failure = timeout(WAIT_TIMEOUT, failed).await.expect("the node has failed");
        assert_eq!(failure.cause, FailureCause::Internal, "{failure}");
        seen.push(failure.reason);
        running.stop().await;
    }
    assert_eq!(seen.len(), 13, "{seen:?}");
    assert!(
        seen.contains(&"upkeep ended: it was dropped".to_owned()),
        "{seen:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn graceful_stop_is_not_failure() {
    let dir = tempfile::tempdir().unwrap();
    let running = start_node(dir.path(), &Arc::new(TestClock::new())).await;
    let failed = running.wait_for_failure();

    running.stop().await;

    let failure = timeout(Duration::from_millis(50), failed).await;
    assert!(failure.is_err(), "{failure:?}");
}
