//! Tests a node whose Raft log is current but which is slow to apply it. Such a node owns no shards, delays no request,
//! and does not become the leader while another node can.

use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, event};
use harness::behaviour::Behaviour;
use harness::brake::{APPLY, Brake};
use harness::cluster::{Shape, brief, node_of};
use harness::eventually::{assert_holds_for, eventually};
use pushrail_api::v1;

use crate::world::{SOON, World};

/// How long a test watches the cluster. This is longer than the leader waits before it rebalances shards.
const A_WHILE: Duration = Duration::from_secs(5);

/// Returns a member's status as the node behind `api` sees it.
async fn seen(api: &ApiClient, id: u64) -> Result<v1::Member, String> {
    let status = api.status().await.map_err(|status| status.to_string())?;
    let found = status.members.iter().find(|member| node_of(member) == id);
    found.cloned().ok_or_else(|| brief(&status))
}

/// Stops the node from applying entries, and waits until its state is more than 20 entries behind.
async fn held_back(world: &mut World, id: u64) -> Brake {
    let api = world.cluster.api(world.cluster.leader().await);
    let brake = Brake::on(world.cluster.node(id).process().pid(), APPLY).await;
    eventually("its state is behind", SOON, || async {
        let published = api.publish(event("acme", "orders.paid", "{}")).await;
        published.map_err(|status| status.to_string())?;
        let member = seen(&api, id).await?;
        (member.lag_entries > 20)
            .then_some(())
            .ok_or(format!("{member:?}"))
    })
    .await;
    brake
}

/// Checks that the node is the leader and accepts events.
async fn leads(api: &ApiClient, term: u64) {
    eventually("it leads and accepts", SOON, || async {
        let status = api.status().await.map_err(|status| status.to_string())?;
        if status.leader_node != api.node() || status.term != term {
            return Err(brief(&status));
        }
        let published = api.publish(event("acme", "orders.paid", "{}")).await;
        published.map(drop).map_err(|status| status.to_string())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_comes_back_owns_nothing_and_keeps_nobody_waiting_until_it_has_caught_up() {
    let mut world = World::three().await;
    let hook = world.webhook("acme", "orders", Behaviour::default()).await;
    let api = world.cluster.api(world.cluster.leader().await);
    let slow = world.cluster.follower().await;
    let brake = held_back(&mut world, slow).await;
    // Freeze the slow node, so that its lease expires and the other nodes get its shards.
    world.cluster.freeze(slow);
    eventually("it owns nothing", SOON, || async {
        let member = seen(&api, slow).await?;
        (member.shards_owned == 0)
            .then_some(())
            .ok_or(format!("{member:?}"))
    })
    .await;

    world.cluster.thaw(slow);
    eventually("it is heard again", SOON, || async {
        let member = seen(&api, slow).await?;
        (member.live == Some(true))
            .then_some(())
            .ok_or(format!("{member:?}"))
    })
    .await;
    let back = Instant::now();
    while back.elapsed() < A_WHILE {
        api.pause(&hook.tenant, &hook.destination).await.unwrap();
        api.resume(&hook.tenant, &hook.destination).await.unwrap();
        api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    }

    let member = seen(&api, slow).await.unwrap();
    assert_eq!((member.shards_owned, member.lease_remaining), (0, None));
    drop(brake);
    world.cluster.has_its_share(slow).await;
    world.cluster.check();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_stops_hands_over_to_the_one_whose_state_is_level() {
    let mut world = World::three().await;
    world.webhook("acme", "orders", Behaviour::default()).await;
    let leader = world.cluster.leader().await;
    let others = world.cluster.ids().into_iter().filter(|id| *id != leader);
    let [level, slow]: [u64; 2] = others.collect::<Vec<_>>().try_into().unwrap();
    let _brake = held_back(&mut world, slow).await;
    let api = world.cluster.api(level);
    let term = api.status().await.unwrap().term;

    world.cluster.node(leader).terminate(SOON).await;

    leads(&api, term + 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_state_is_behind_gives_way_to_a_level_one_and_once_only() {
    let mut world = World::of(Shape::three().cuttable()).await;
    world.webhook("acme", "orders", Behaviour::default()).await;
    let leader = world.cluster.leader().await;
    let others = world.cluster.ids().into_iter().filter(|id| *id != leader);
    let [level, slow]: [u64; 2] = others.collect::<Vec<_>>().try_into().unwrap();
    let _brake = held_back(&mut world, slow).await;
    // Block the up-to-date node's connections to the slow node, so that the up-to-date node cannot win an election. It
    // can still answer the slow node's requests.
    world.cluster.network().cut_link(level, slow);
    world.cluster.kill(leader);
    let behind = world.cluster.api(slow);
    let term = eventually("the one that is behind leads", SOON, || async {
        let status = behind.status().await.map_err(|status| status.to_string())?;
        (status.leader_node == slow)
            .then_some(status.term)
            .ok_or_else(|| brief(&status))
    })
    .await;

    world.cluster.network().heal();

    let api = world.cluster.api(level);
    // Accept any later term. On a slow machine, the first election may start before the network has healed, and then
    // fail.
    let term = eventually("the level one leads", SOON, || async {
        let status = api.status().await.map_err(|status| status.to_string())?;
        (status.leader_node == level && status.term > term)
            .then_some(status.term)
            .ok_or_else(|| brief(&status))
    })
    .await;
    leads(&api, term).await;
    // Only poll the status here, without publishing, because the slow node's Raft core eventually blocks if too many
    // entries are left unapplied.
    assert_holds_for("it goes on leading", A_WHILE, || async {
        let status = api.status().await.map_err(|status| status.to_string())?;
        ((status.leader_node, status.term) == (level, term))
            .then_some(())
            .ok_or_else(|| brief(&status))
    })
    .await;
    api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
}
