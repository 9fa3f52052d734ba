//! Tests membership changes under load. Nodes join, leave, are replaced and move, and no event is lost or duplicated.

use std::time::Duration;

use harness::api_client::{ApiClient, event};
use harness::cluster::Cluster;
use harness::eventually::eventually;
use harness::load::LoadGenerator;
use harness::response_script::ResponseScript;
use pushrail_api::failure::reason;
use pushrail_api::v1::{AddMemberRequest, RemoveMemberRequest, ReplaceMemberRequest, UpdateMemberRequest};
use tonic::Status;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// The exit code of a node that its cluster has removed.
pub(crate) const REMOVED_EXIT_CODE: i32 = 77;

pub(crate) async fn add_member(cluster: &Cluster, api: &ApiClient, node: u64) -> Result<(), Status> {
    let member = Some(cluster.addresses(node));
    let added = api.cluster().add_member(AddMemberRequest { member }).await;
    added.map(drop)
}

pub(crate) async fn remove_member(api: &ApiClient, node: u64) -> Result<(), Status> {
    let removed = api.cluster().remove_member(RemoveMemberRequest { node }).await;
    removed.map(drop)
}

async fn replace_member(cluster: &Cluster, api: &ApiClient, node: u64, by: u64) -> Result<(), Status> {
    let successor = Some(cluster.addresses(by));
    let request = ReplaceMemberRequest { node, successor };
    api.cluster().replace_member(request).await.map(drop)
}

/// Waits until a node exits, and returns its exit code.
pub(crate) async fn wait_for_exit(cluster: &mut Cluster, node: u64) -> Option<i32> {
    let ended = cluster
        .node(node)
        .process()
        .wait_for_exit(WAIT_TIMEOUT)
        .await
        .unwrap();
    cluster.kill(node);
    ended.code()
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_grows_and_shrinks_under_load() {
    let mut env = TestEnv::start_three_nodes().await;
    for tenant in ["acme", "globex", "initech"] {
        let response = ResponseScript::respond_after(Duration::from_millis(100));
        env.create_webhook(tenant, "orders", response).await;
    }
    for spare in [4, 5, 6] {
        env.cluster.start_spare(spare).await;
    }
    let load = LoadGenerator::start(
        env.cluster.apis(),
        TestEnv::load_plan("members", &env.endpoints, usize::MAX),
    );
    load.wait_for_acknowledged(300, WAIT_TIMEOUT).await;
    let api = env.cluster.api(3);

    add_member(&env.cluster, &api, 4).await.unwrap();
    add_member(&env.cluster, &api, 5).await.unwrap();
    env.cluster.wait_for_members(&[1, 2, 3, 4, 5]).await;
    load.wait_for_acknowledged(load.acknowledged_count() + 300, WAIT_TIMEOUT)
        .await;

    remove_member(&api, 1).await.unwrap();
    remove_member(&api, 2).await.unwrap();
    replace_member(&env.cluster, &api, 3, 6).await.unwrap();
    for node in [1, 2, 3] {
        assert_eq!(
            wait_for_exit(&mut env.cluster, node).await,
            Some(REMOVED_EXIT_CODE),
            "node {node}"
        );
    }
    env.cluster.wait_for_members(&[4, 5, 6]).await;
    load.wait_for_acknowledged(load.acknowledged_count() + 300, WAIT_TIMEOUT)
        .await;
    let acknowledged = load.stop(WAIT_TIMEOUT).await;

    let audit = env.audit_deliveries(&env.cluster.api(6), &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, acknowledged.len());
    assert_eq!(audit.duplicates, 0, "shards move without a repeat");
}

#[tokio::test(flavor = "multi_thread")]
async fn new_leader_completes_membership_change() {
    let mut cluster = Cluster::start_three_nodes().await;
    cluster.start_spare(4).await;
    let leader = cluster.leader_among(&[1, 2, 3]).await;
    let others: Vec<u64> = [1, 2, 3].into_iter().filter(|node| *node != leader).collect();
    let leaves = others[0];
    let stays = others[1];
    let api = cluster.api(stays);

    replace_member(&cluster, &api, leaves, 4).await.unwrap();
    cluster.kill(leader);

    assert_eq!(wait_for_exit(&mut cluster, leaves).await, Some(REMOVED_EXIT_CODE));
    let mut members = vec![leader, stays, 4];
    members.sort_unstable();
    cluster.restart(leader);
    cluster.wait_for_members(&members).await;
    cluster.wait_until_ready().await;
    replace_member(&cluster, &api, leaves, 4).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn node_removed_while_down_exits_on_restart() {
    let mut cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    cluster.kill(3);
    cluster.leader_among(&[1, 2]).await;
    // Wait until node 3 is reported as unresponsive, which happens only after its lease has expired.
    eventually("the cluster misses node 3", WAIT_TIMEOUT, || async {
        let status = api.status().await.map_err(|status| status.to_string())?;
        let silent = status.members.iter().any(|member| member.live == Some(false));
        silent.then_some(()).ok_or_else(|| "nobody is missed".to_owned())
    })
    .await;

    let rejected = remove_member(&api, 2).await.unwrap_err();
    assert_eq!(reason(&rejected).as_deref(), Some("QUORUM_AT_RISK"));
    assert!(rejected.message().contains("node 3"), "{rejected:?}");

    remove_member(&api, 3).await.unwrap();
    cluster.wait_for_members(&[1, 2]).await;
    for start in ["after it was removed", "once it knows that"] {
        cluster.restart(3);
        assert_eq!(
            wait_for_exit(&mut cluster, 3).await,
            Some(REMOVED_EXIT_CODE),
            "{start}"
        );
    }

    std::fs::remove_dir_all(cluster.node(3).data_dir()).unwrap();
    cluster.restart(3);
    let rejected = add_member(&cluster, &api, 3).await.unwrap_err();
    assert!(rejected.message().contains("cannot be reused"), "{rejected:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn moved_member_is_reached_at_new_addresses() {
    let mut cluster = Cluster::start_three_nodes().await;
    let follower = cluster.follower().await;
    cluster.kill(follower);
    cluster.node(follower).assign_new_ports();
    cluster.restart(follower);
    let others: Vec<u64> = [1, 2, 3].into_iter().filter(|node| *node != follower).collect();
    let leader = cluster.leader_among(&others).await;

    let addresses = cluster.addresses(follower);
    let api = cluster.api(leader);
    // The leader rejects the new addresses until the restarted node responds at them.
    eventually("the leader accepts the new addresses", WAIT_TIMEOUT, || async {
        let member = Some(addresses.clone());
        let updated = api.cluster().update_member(UpdateMemberRequest { member }).await;
        updated.map(drop).map_err(|status| status.to_string())
    })
    .await;

    cluster.wait_until_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn removal_after_member_crash_keeps_quorum() {
    let mut env = TestEnv::start_three_nodes().await;
    let leader = env.cluster.leader().await;
    let others: Vec<u64> = env.cluster.ids().into_iter().filter(|id| *id != leader).collect();
    let api = env.cluster.api(leader);
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::default())
        .await;

    env.cluster.kill(others[0]);
    // The removal may be accepted or rejected, because the dead node counts as live until its lease expires.
    remove_member(&api, others[1]).await.ok();
    eventually("the leader misses the dead node", WAIT_TIMEOUT, || async {
        let status = api.status().await.map_err(|status| status.to_string())?;
        let silent = status.members.iter().any(|member| member.live == Some(false));
        silent.then_some(()).ok_or_else(|| "nobody is missed".to_owned())
    })
    .await;
    api.publish(event("acme", "hook.made", "{}")).await.unwrap();

    env.wait_for_events(&hook, 1).await;
}
