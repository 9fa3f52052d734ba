//! Tests the result of a command whose copies were rejected, lost, or in flight during a leader change.

use super::*;

#[tokio::test]
async fn after_a_change_of_leader_the_same_number_goes_to_the_new_one() {
    let mut world = World::new();
    let mut old = world.elect(2, 1).await;
    let proposed = world.propose(LONG);
    let first = old.copy().await;

    let mut new = world.elect(3, 2).await;
    let second = new.copy().await;
    new.answer(&second, 5);

    assert_eq!(second.number, first.number);
    assert_eq!(second.batch, first.batch);
    assert!(proposed.await.unwrap().is_ok());
}

#[tokio::test]
async fn an_unknown_outcome_is_asked_for_again_under_the_same_number() {
    let mut world = World::new();
    let mut leader = world.elect(2, 1).await;
    let proposed = world.propose(LONG);
    let first = leader.copy().await;

    let why = "discarded".to_owned();
    leader.reply(first.number, Outcome::Unknown { why });
    let second = leader.copy().await;
    leader.answer(&second, 5);

    assert_eq!(second.number, first.number);
    assert!(proposed.await.unwrap().is_ok());
}

#[tokio::test]
async fn a_command_is_not_accepted_where_every_copy_was_refused() {
    let mut world = World::new();
    let mut leader = world.elect(2, 1).await;
    let proposed = world.propose(SHORT);

    let refusing = tokio::spawn(async move {
        while let Some(copy) = leader.copies.recv().await {
            leader.refuse(&copy);
        }
    });

    let error = proposed.await.unwrap().unwrap_err();
    assert!(error.is_certain(), "{error}");
    refusing.abort();
}

#[tokio::test]
async fn what_is_refused_again_and_again_is_sent_ever_more_seldom_until_another_leads() {
    let mut world = World::new();
    let mut leader = world.elect(2, 1).await;
    let proposed = world.propose(MEDIUM);

    let refusing = tokio::spawn(async move {
        let mut refused = 0;
        while let Some(copy) = leader.copies.recv().await {
            leader.refuse(&copy);
            refused += 1;
        }
        refused
    });

    assert!(proposed.await.unwrap().unwrap_err().is_certain());
    let another = world.propose(LONG);
    let mut next = world.elect(3, 2).await;
    let copy = next.copy().await;
    next.answer(&copy, 9);
    assert!(another.await.unwrap().is_ok());
    let refused = refusing.await.unwrap();
    assert!((4..=12).contains(&refused), "{refused} copies in two seconds");
}

#[tokio::test]
async fn a_command_is_unknown_while_one_copy_has_no_outcome() {
    let mut world = World::new();
    let mut old = world.elect(2, 1).await;
    let proposed = world.propose(SHORT);
    old.copy().await;

    let mut new = world.elect(3, 2).await;
    let refusing = tokio::spawn(async move {
        while let Some(copy) = new.copies.recv().await {
            new.refuse(&copy);
        }
    });

    let error = proposed.await.unwrap().unwrap_err();
    assert!(!error.is_certain(), "{error}");
    refusing.abort();
}

#[tokio::test]
async fn a_copy_that_never_left_the_node_is_no_doubt() {
    let mut world = World::new();
    let mut leader = world.elect(2, 1).await;
    let proposed = world.propose(SHORT);
    leader.copy().await;
    world.leader.send_replace(None);

    leader.break_off(Vec::new());

    assert!(proposed.await.unwrap().unwrap_err().is_certain());
}

#[tokio::test]
async fn a_copy_that_left_on_a_broken_line_is_unknown() {
    let mut world = World::new();
    let mut leader = world.elect(2, 1).await;
    let proposed = world.propose(SHORT);
    let copy = leader.copy().await;
    world.leader.send_replace(None);

    leader.break_off(vec![copy.number]);

    assert!(!proposed.await.unwrap().unwrap_err().is_certain());
}

#[tokio::test]
async fn without_a_leader_a_command_is_certainly_not_accepted() {
    let world = World::new();

    let error = world.propose(SHORT).await.unwrap().unwrap_err();

    assert!(error.is_certain(), "{error}");
}

#[tokio::test]
async fn a_retired_batch_is_given_up_at_once_and_the_node_learns_that_it_is_superseded() {
    let mut world = World::new();
    let mut leader = world.elect(2, 1).await;
    let proposed = world.propose(LONG);
    let copy = leader.copy().await;

    leader.reply(copy.number, Outcome::Retired);

    assert!(proposed.await.unwrap().unwrap_err().is_certain());
    assert!(world.superseded.load(Ordering::Acquire));
}

#[tokio::test]
async fn a_leaders_own_decision_is_never_sent_to_another_leader_nor_twice() {
    let mut world = World::new();
    let mut own = world.elect(1, 4).await;
    let proposed = world.propose_pinned(LONG, Some(4));
    let copy = own.copy().await;
    assert_eq!(copy.pinned, Some(4));

    own.refuse(&copy);

    assert!(proposed.await.unwrap().unwrap_err().is_certain());
    let mut other = world.elect(3, 5).await;
    let elsewhere = world.propose_pinned(LONG, Some(4));
    assert!(elsewhere.await.unwrap().unwrap_err().is_certain());
    assert!(other.copies.try_recv().is_err());
}
