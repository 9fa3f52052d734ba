//! Tests a machine that is suspended for longer than a lease. When the machine resumes, the node must treat its lease
//! as expired, even though the monotonic clock was stopped. It must not repeat any delivery.

use std::time::{Duration, Instant};

use harness::behaviour::Behaviour;
use harness::eventually::eventually;
use harness::load::Load;

use crate::world::{SOON, World};

/// How long the node is suspended: longer than a lease, and longer than the leader waits to reassign a node's shards.
const AWAY: Duration = Duration::from_secs(4);

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_suspended_starts_nothing_that_others_did_meanwhile() {
    let mut world = World::three().await;
    world.receiver.name_senders();
    let away = world.cluster.follower().await;
    world.cluster.node(away).terminate(SOON).await;
    world.cluster.node(away).suspendable();
    world.cluster.restart(away);
    world.cluster.ready().await;
    let pid = world.cluster.node(away).process().pid();
    let hook = world
        .webhook_owned_by(away, "acme", Behaviour::hold(), |hook| hook.concurrency = 5)
        .await;
    let plan = World::plan("away", std::slice::from_ref(&hook), 100);
    let acknowledged = Load::start(world.cluster.apis(), plan)
        .finish(SOON)
        .await
        .unwrap();
    eventually("its attempts hang", SOON, || async {
        let count = world.receiver.count(&hook.path);
        (count == 5).then_some(()).ok_or(format!("{count} requests"))
    })
    .await;

    // While the node is frozen, the other nodes deliver all its events. The receiver then responds to the node's held
    // requests, so that the node has capacity for new attempts as soon as it resumes.
    world.cluster.freeze(away);
    let frozen = Instant::now();
    world.receiver.script(&hook.path, Behaviour::default());
    world.arrived(&hook, 100).await;
    eventually("it was away for long enough", SOON, || async {
        let left = AWAY.saturating_sub(frozen.elapsed());
        left.is_zero().then_some(()).ok_or(format!("{left:?} are left"))
    })
    .await;
    world.receiver.release();
    let seconds = i64::try_from(frozen.elapsed().as_secs()).unwrap();
    world.cluster.node(away).wall().set(-seconds);
    let resumed = Instant::now();
    world.cluster.thaw(away);
    world.cluster.ready().await;
    world.cluster.level().await;
    world.cluster.has_its_share(away).await;

    let requests = world.receiver.requests_to(&hook.path);
    let again = requests
        .iter()
        .filter(|request| request.sender == Some(pid) && request.at > resumed);
    assert_eq!(again.count(), 0, "of {}", requests.len());
    let audit = world.audit(&world.api(), &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, 100);
}
