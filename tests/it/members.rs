//! Tests membership changes under load. Nodes join, leave, are replaced and move, and no event is lost or duplicated.

use std::time::Duration;

use harness::api_client::{ApiClient, event};
use harness::behaviour::Behaviour;
use harness::cluster::Cluster;
use harness::eventually::eventually;
use harness::load::Load;
use pushrail_api::failure::reason;
use pushrail_api::v1::{AddMemberRequest, RemoveMemberRequest, ReplaceMemberRequest, UpdateMemberRequest};
use tonic::Status;

use crate::world::{SOON, World};

/// The exit code of a node that its cluster has removed.
pub(crate) const REMOVED: i32 = 77;

pub(crate) async fn add(cluster: &Cluster, api: &ApiClient, node: u64) -> Result<(), Status> {
    let member = Some(cluster.addresses(node));
    let added = api.cluster().add_member(AddMemberRequest { member }).await;
    added.map(drop)
}

pub(crate) async fn remove(api: &ApiClient, node: u64) -> Result<(), Status> {
    let removed = api.cluster().remove_member(RemoveMemberRequest { node }).await;
    removed.map(drop)
}

async fn replace(cluster: &Cluster, api: &ApiClient, node: u64, by: u64) -> Result<(), Status> {
    let successor = Some(cluster.addresses(by));
    let request = ReplaceMemberRequest { node, successor };
    api.cluster().replace_member(request).await.map(drop)
}

/// Waits until a node exits, and returns its exit code.
pub(crate) async fn ended(cluster: &mut Cluster, node: u64) -> Option<i32> {
    let ended = cluster.node(node).process().wait_for_exit(SOON).await.unwrap();
    cluster.kill(node);
    ended.code()
}

#[tokio::test(flavor = "multi_thread")]
async fn three_nodes_become_five_and_three_others_under_load() {
    let mut world = World::three().await;
    for tenant in ["acme", "globex", "initech"] {
        let answer = Behaviour::slow(Duration::from_millis(100));
        world.webhook(tenant, "orders", answer).await;
    }
    for spare in [4, 5, 6] {
        world.cluster.start_spare(spare).await;
    }
    let load = Load::start(
        world.cluster.apis(),
        World::plan("members", &world.endpoints, usize::MAX),
    );
    load.reaches(300, SOON).await;
    let api = world.cluster.api(3);

    add(&world.cluster, &api, 4).await.unwrap();
    add(&world.cluster, &api, 5).await.unwrap();
    world.cluster.consists_of(&[1, 2, 3, 4, 5]).await;
    load.reaches(load.acknowledged() + 300, SOON).await;

    remove(&api, 1).await.unwrap();
    remove(&api, 2).await.unwrap();
    replace(&world.cluster, &api, 3, 6).await.unwrap();
    for node in [1, 2, 3] {
        assert_eq!(
            ended(&mut world.cluster, node).await,
            Some(REMOVED),
            "node {node}"
        );
    }
    world.cluster.consists_of(&[4, 5, 6]).await;
    load.reaches(load.acknowledged() + 300, SOON).await;
    let acknowledged = load.stop(SOON).await;

    let audit = world.audit(&world.cluster.api(6), &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, acknowledged.len());
    assert_eq!(audit.duplicates, 0, "shards move without a repeat");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_next_leader_goes_on_with_a_change_of_the_members() {
    let mut cluster = Cluster::three().await;
    cluster.start_spare(4).await;
    let leader = cluster.leader_among(&[1, 2, 3]).await;
    let others: Vec<u64> = [1, 2, 3].into_iter().filter(|node| *node != leader).collect();
    let (leaves, stays) = (others[0], others[1]);
    let api = cluster.api(stays);

    replace(&cluster, &api, leaves, 4).await.unwrap();
    cluster.kill(leader);

    assert_eq!(ended(&mut cluster, leaves).await, Some(REMOVED));
    let mut members = vec![leader, stays, 4];
    members.sort_unstable();
    cluster.restart(leader);
    cluster.consists_of(&members).await;
    cluster.ready().await;
    replace(&cluster, &api, leaves, 4).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_was_removed_while_it_was_away_ends_and_stays_away() {
    let mut cluster = Cluster::three().await;
    let api = cluster.api(1);
    cluster.kill(3);
    cluster.leader_among(&[1, 2]).await;
    // Wait until node 3 is reported as unresponsive, which happens only after its lease has expired.
    eventually("the cluster misses node 3", SOON, || async {
        let status = api.status().await.map_err(|status| status.to_string())?;
        let silent = status.members.iter().any(|member| member.live == Some(false));
        silent.then_some(()).ok_or_else(|| "nobody is missed".to_owned())
    })
    .await;

    let refused = remove(&api, 2).await.unwrap_err();
    assert_eq!(reason(&refused).as_deref(), Some("QUORUM_AT_RISK"));
    assert!(refused.message().contains("node 3"), "{refused:?}");

    remove(&api, 3).await.unwrap();
    cluster.consists_of(&[1, 2]).await;
    for start in ["after it was removed", "once it knows that"] {
        cluster.restart(3);
        assert_eq!(ended(&mut cluster, 3).await, Some(REMOVED), "{start}");
    }

    std::fs::remove_dir_all(cluster.node(3).data_dir()).unwrap();
    cluster.restart(3);
    let refused = add(&cluster, &api, 3).await.unwrap_err();
    assert!(refused.message().contains("cannot be reused"), "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_that_moved_is_found_at_its_new_addresses() {
    let mut cluster = Cluster::three().await;
    let follower = cluster.follower().await;
    cluster.kill(follower);
    cluster.node(follower).relocate();
    cluster.restart(follower);
    let others: Vec<u64> = [1, 2, 3].into_iter().filter(|node| *node != follower).collect();
    let leader = cluster.leader_among(&others).await;

    let (addresses, api) = (cluster.addresses(follower), cluster.api(leader));
    // The leader rejects the new addresses until the restarted node responds at them.
    eventually("the leader accepts the new addresses", SOON, || async {
        let member = Some(addresses.clone());
        let updated = api.cluster().update_member(UpdateMemberRequest { member }).await;
        updated.map(drop).map_err(|status| status.to_string())
    })
    .await;

    cluster.ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_removal_right_after_another_member_died_does_not_stop_the_cluster() {
    let mut world = World::three().await;
    let leader = world.cluster.leader().await;
    let others: Vec<u64> = world
        .cluster
        .ids()
        .into_iter()
        .filter(|id| *id != leader)
        .collect();
    let api = world.cluster.api(leader);
    let hook = world.webhook("acme", "hook", Behaviour::default()).await;

    world.cluster.kill(others[0]);
    // The removal may be accepted or rejected, because the dead node counts as live until its lease expires.
    remove(&api, others[1]).await.ok();
    eventually("the leader misses the dead node", SOON, || async {
        let status = api.status().await.map_err(|status| status.to_string())?;
        let silent = status.members.iter().any(|member| member.live == Some(false));
        silent.then_some(()).ok_or_else(|| "nobody is missed".to_owned())
    })
    .await;
    api.publish(event("acme", "hook.made", "{}")).await.unwrap();

    world.arrived(&hook, 1).await;
}
