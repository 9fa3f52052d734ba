//! Tests a network partition. The isolated node stops sending before its lease expires, even if it was the leader. The
//! other nodes continue, and no delivery that they completed is sent again.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use harness::api_client::{event, linearizable, local};
use harness::audit::settled;
use harness::behaviour::Behaviour;
use harness::cluster::Shape;
use harness::eventually::eventually;
use harness::load::{Acknowledged, Load};
use pushrail_api::Accepted;
use pushrail_api::failure::accepted;
use tonic::Code;

use crate::health::readyz;
use crate::replicas::same_state_everywhere;
use crate::world::{SOON, World};

/// How long an isolated node may keep sending: the duration of a lease, plus one attempt (the receiver takes 40 ms),
/// plus a margin for a loaded machine.
const LEASE_AND_SLACK: Duration = Duration::from_millis(2600);

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_cut_off_stops_sending_within_its_lease_and_the_others_go_on() {
    let world = World::of(Shape::three().cuttable()).await;
    let leader = world.cluster.leader().await;
    let cut_off = cut_off(world, leader).await;

    assert_ne!(cut_off.leader_meanwhile, leader);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_follower_cut_off_stops_sending_within_its_lease_and_the_others_go_on() {
    let world = World::of(Shape::three().cuttable()).await;
    let leader = world.cluster.leader().await;
    let follower = world.cluster.follower().await;
    let cut_off = cut_off(world, follower).await;

    assert_eq!(cut_off.leader_meanwhile, leader);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_asks_and_is_not_reached_loses_its_shards_and_is_not_ready() {
    let mut world = World::of(Shape::three().cuttable()).await;
    let leader = world.cluster.leader().await;
    let deaf = world.cluster.follower().await;
    let hook = world
        .webhook_owned_by(deaf, "acme", Behaviour::default(), |_| ())
        .await;
    let api = world.cluster.api(leader);

    // Block only the leader's requests to the node. The node's own requests still reach the leader and get responses.
    world.cluster.network().cut_link(leader, deaf);
    let kind = format!("{}.made", hook.destination);
    api.publish(event("acme", &kind, "{}")).await.unwrap();

    eventually("another one delivers", SOON, || async {
        let seen = world.receiver.requests_to(&hook.path).len();
        (seen > 0).then_some(()).ok_or("it did not arrive".to_owned())
    })
    .await;
    let address = world.cluster.node(deaf).http_address();
    eventually("it is not ready", SOON, || readyz(address, 503)).await;
    world.cluster.network().heal();
    eventually("it is ready again", SOON, || readyz(address, 200)).await;
    world.cluster.has_its_share(deaf).await;
}

struct CutOff {
    leader_meanwhile: u64,
}

async fn cut_off(mut world: World, lonely: u64) -> CutOff {
    world.receiver.name_senders();
    // Given: the node delivers at a steady rate, and has a backlog that outlasts the test.
    let slow = Behaviour::slow(Duration::from_millis(40));
    let hook = world
        .webhook_owned_by(lonely, "acme", slow, |hook| hook.concurrency = 1)
        .await;
    let pid = world.cluster.node(lonely).process().pid();
    let others: Vec<u64> = world
        .cluster
        .ids()
        .into_iter()
        .filter(|id| *id != lonely)
        .collect();
    let backlog = Load::start(
        world.cluster.apis(),
        World::plan("backlog", std::slice::from_ref(&hook), 300),
    );
    let mut acknowledged = backlog.finish(SOON).await.unwrap();
    world.cluster.catch_up().await;
    let sent_by = |pid: u32, world: &World| -> Vec<(Instant, String)> {
        let requests = world.receiver.requests_to(&hook.path);
        let by = requests.into_iter().filter(|request| request.sender == Some(pid));
        by.map(|request| (request.at, request.webhook_id)).collect()
    };
    eventually("it delivers", SOON, || async {
        let sent = sent_by(pid, &world).len();
        (sent > 3).then_some(()).ok_or(format!("{sent} sent"))
    })
    .await;

    // When: the node is cut off from the other nodes.
    let cut = Instant::now();
    world.cluster.network().isolate(lonely);
    let refused = world
        .cluster
        .api(lonely)
        .publish(event("acme", "hook-0.made", "{}"))
        .await
        .unwrap_err();
    let refused_after = cut.elapsed();
    let leader_meanwhile = world.cluster.leader_among(&others).await;
    let apis = others.iter().map(|id| world.cluster.api(*id)).collect();
    let meanwhile = Load::start(apis, World::plan("meanwhile", std::slice::from_ref(&hook), 100));
    let during: Vec<Acknowledged> = meanwhile.finish(SOON).await.unwrap();
    acknowledged.extend(during.iter().cloned());
    let stale = world
        .cluster
        .api(lonely)
        .explain("acme", &during[0].event, local())
        .await
        .unwrap_err();
    let cut_read = world
        .cluster
        .api(lonely)
        .explain("acme", &acknowledged[0].event, linearizable())
        .await
        .unwrap_err();
    let old_read = world
        .cluster
        .api(lonely)
        .explain("acme", &acknowledged[0].event, local())
        .await;
    world.receiver.script(&hook.path, Behaviour::default());
    let all = acknowledged.len();
    world.arrived(&hook, all).await;
    settled(&world.cluster.api(others[0]), &world.endpoints, SOON)
        .await
        .unwrap();
    let lonely_sent = sent_by(pid, &world);
    let taken_before = world.receiver.taken(&hook.path);
    world.cluster.network().heal();
    world.cluster.ready().await;
    world.cluster.level().await;

    // Then: the isolated node stopped sending within its lease.
    let last = lonely_sent.iter().map(|(at, _)| *at).max().unwrap();
    let went_on = last.saturating_duration_since(cut);
    assert!(
        went_on < LEASE_AND_SLACK,
        "it sent for {went_on:?} after it was cut off"
    );
    // The isolated node accepted no events, and did not claim to be up to date.
    assert_eq!(refused.code(), Code::Unavailable, "{refused:?}");
    assert!(accepted(&refused).is_some(), "{refused:?}");
    assert!(refused_after < Duration::from_millis(5500), "{refused_after:?}");
    assert_eq!(stale.code(), Code::NotFound, "{stale:?}");
    assert_eq!(cut_read.code(), Code::Unavailable, "{cut_read:?}");
    assert_eq!(old_read.unwrap().event.unwrap().event, acknowledged[0].event);
    // The other nodes delivered the isolated node's backlog, and repeated only the attempts that it could not record.
    let audit = world.audit(&world.cluster.api(lonely), &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, all);
    let unrecorded: BTreeSet<String> = lonely_sent
        .iter()
        .filter(|(at, _)| *at > cut - Duration::from_millis(500))
        .map(|(_, id)| id.clone())
        .collect();
    let twice: BTreeSet<String> = taken_before
        .iter()
        .filter(|(_, times)| **times > 1)
        .map(|(id, _)| id.clone())
        .collect();
    assert!(
        twice.is_subset(&unrecorded),
        "sent again without need: {:?}",
        twice.difference(&unrecorded)
    );
    // Deliveries that were completed during the partition were not sent again. At most one new event may appear at the
    // receiver. That is the event that was published to the isolated node, and only if that node reported that it might
    // have been accepted.
    let mut taken = world.receiver.taken(&hook.path);
    let surfaced = taken.keys().filter(|id| !taken_before.contains_key(*id)).count();
    let may = usize::from(accepted(&refused) == Some(Accepted::Unknown));
    assert!(surfaced <= may, "{surfaced} events surfaced, after {refused:?}");
    taken.retain(|id, _| taken_before.contains_key(id));
    assert_eq!(taken, taken_before);
    same_state_everywhere(&mut world.cluster).await;
    CutOff { leader_meanwhile }
}
