//! Tests the result of a command whose copies were rejected, lost, or in flight during a leader change.

use super::*;

#[tokio::test]
async fn new_leader_receives_same_batch_number() {
    let mut fixture = TestBatcher::new();
    let mut old = fixture.elect_leader(2, 1).await;
    let proposed = fixture.propose(LONG);
    let first = old.recv_batch().await;

    let mut new = fixture.elect_leader(3, 2).await;
    let second = new.recv_batch().await;
    new.reply_applied(&second, 5);

    assert_eq!(second.number, first.number);
    assert_eq!(second.batch, first.batch);
    assert!(proposed.await.unwrap().is_ok());
}

#[tokio::test]
async fn unknown_outcome_resends_same_batch_number() {
    let mut fixture = TestBatcher::new();
    let mut leader = fixture.elect_leader(2, 1).await;
    let proposed = fixture.propose(LONG);
    let first = leader.recv_batch().await;

    let reason = "discarded".to_owned();
    leader.reply(first.number, BatchOutcome::Unknown { reason });
    let second = leader.recv_batch().await;
    leader.reply_applied(&second, 5);

    assert_eq!(second.number, first.number);
    assert!(proposed.await.unwrap().is_ok());
}

#[tokio::test]
async fn not_accepted_if_every_send_was_rejected() {
    let mut fixture = TestBatcher::new();
    let mut leader = fixture.elect_leader(2, 1).await;
    let proposed = fixture.propose(SHORT);

    let rejecting = tokio::spawn(async move {
        while let Some(copy) = leader.copies.recv().await {
            leader.reject(&copy);
        }
    });

    let error = proposed.await.unwrap().unwrap_err();
    assert!(error.is_definitely_rejected(), "{error}");
    rejecting.abort();
}

#[tokio::test]
async fn rejections_back_off_until_leader_changes() {
    let mut fixture = TestBatcher::new();
    let mut leader = fixture.elect_leader(2, 1).await;
    let proposed = fixture.propose(MEDIUM);

    let rejecting = tokio::spawn(async move {
        let mut rejected = 0;
        while let Some(copy) = leader.copies.recv().await {
            leader.reject(&copy);
            rejected += 1;
        }
        rejected
    });

    assert!(proposed.await.unwrap().unwrap_err().is_definitely_rejected());
    let another = fixture.propose(LONG);
    let mut next = fixture.elect_leader(3, 2).await;
    let copy = next.recv_batch().await;
    next.reply_applied(&copy, 9);
    assert!(another.await.unwrap().is_ok());
    let rejected = rejecting.await.unwrap();
    assert!((4..=12).contains(&rejected), "{rejected} copies in two seconds");
}

#[tokio::test]
async fn outcome_unknown_if_any_send_lacks_reply() {
    let mut fixture = TestBatcher::new();
    let mut old = fixture.elect_leader(2, 1).await;
    let proposed = fixture.propose(SHORT);
    old.recv_batch().await;

    let mut new = fixture.elect_leader(3, 2).await;
    let rejecting = tokio::spawn(async move {
        while let Some(copy) = new.copies.recv().await {
            new.reject(&copy);
        }
    });

    let error = proposed.await.unwrap().unwrap_err();
    assert!(!error.is_definitely_rejected(), "{error}");
    rejecting.abort();
}

#[tokio::test]
async fn unsent_batch_is_definitely_not_accepted() {
    let mut fixture = TestBatcher::new();
    let mut leader = fixture.elect_leader(2, 1).await;
    let proposed = fixture.propose(SHORT);
    leader.recv_batch().await;
    fixture.leader.send_replace(None);

    leader.disconnect(Vec::new());

    assert!(proposed.await.unwrap().unwrap_err().is_definitely_rejected());
}

#[tokio::test]
async fn outcome_unknown_if_link_breaks_after_send() {
    let mut fixture = TestBatcher::new();
    let mut leader = fixture.elect_leader(2, 1).await;
    let proposed = fixture.propose(SHORT);
    let copy = leader.recv_batch().await;
    fixture.leader.send_replace(None);

    leader.disconnect(vec![copy.number]);

    assert!(!proposed.await.unwrap().unwrap_err().is_definitely_rejected());
}

#[tokio::test]
async fn command_is_not_accepted_without_leader() {
    let fixture = TestBatcher::new();

    let error = fixture.propose(SHORT).await.unwrap().unwrap_err();

    assert!(error.is_definitely_rejected(), "{error}");
}

#[tokio::test]
async fn retired_batch_marks_node_superseded() {
    let mut fixture = TestBatcher::new();
    let mut leader = fixture.elect_leader(2, 1).await;
    let proposed = fixture.propose(LONG);
    let copy = leader.recv_batch().await;

    leader.reply(copy.number, BatchOutcome::Retired);

    assert!(proposed.await.unwrap().unwrap_err().is_definitely_rejected());
    assert!(fixture.superseded.load(Ordering::Acquire));
}

#[tokio::test]
async fn term_bound_command_is_never_resent() {
    let mut fixture = TestBatcher::new();
    let mut own = fixture.elect_leader(1, 4).await;
    let proposed = fixture.propose_in_term(LONG, Some(4));
    let copy = own.recv_batch().await;
    assert_eq!(copy.required_term, Some(4));

    own.reject(&copy);

    assert!(proposed.await.unwrap().unwrap_err().is_definitely_rejected());
    let mut other = fixture.elect_leader(3, 5).await;
    let elsewhere = fixture.propose_in_term(LONG, Some(4));
    assert!(elsewhere.await.unwrap().unwrap_err().is_definitely_rejected());
    assert!(other.copies.try_recv().is_err());
}
