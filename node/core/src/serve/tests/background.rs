//! Tests that a node fails as a whole when any of its background tasks exits.

use tokio::task::AbortHandle;

use pushrail_raft::error::FailureCause;

use super::*;

/// The tasks that a running node consists of.
fn tasks(running: &Running) -> Vec<AbortHandle> {
    let mut tasks = vec![
        &running.health_follower,
        &running.api_listener.task,
        &running.http_listener.task,
    ];
    tasks.extend(&running.background);
    tasks.into_iter().map(JoinHandle::abort_handle).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_has_failed_when_one_of_its_background_tasks_has_ended() {
    let clock = Arc::new(TestClock::new());
    let mut seen = Vec::new();
    loop {
        let dir = tempfile::tempdir().unwrap();
        let running = node(dir.path(), &clock).await;
        let Some(task) = tasks(&running).into_iter().nth(seen.len()) else {
            break;
        };
        let failed = running.failed();

        task.abort();

        let failure = timeout(SOON, failed).await.expect("the node has failed");
        assert_eq!(failure.cause, FailureCause::Internal, "{failure}");
        seen.push(failure.reason);
        running.stop().await;
    }
    assert_eq!(seen.len(), 11, "{seen:?}");
    assert!(
        seen.contains(&"upkeep ended: it was dropped".to_owned()),
        "{seen:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_is_told_to_stop_has_not_failed() {
    let dir = tempfile::tempdir().unwrap();
    let running = node(dir.path(), &Arc::new(TestClock::new())).await;
    let failed = running.failed();

    running.stop().await;

    let failure = timeout(Duration::from_millis(50), failed).await;
    assert!(failure.is_err(), "{failure:?}");
}
