//! Tests that a cluster forms only if all members are as listed, and that only one process can use a node ID.

use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use pushrail_model::ids::NodeId;
use pushrail_raft::config::ReplicaConfig;
use pushrail_raft::error::{IneligibleMember, InitError, StartError};
use pushrail_raft::replica::Replica;
use pushrail_raft::time::clock::Clock;
use pushrail_raft::types::NodeAddresses;
use pushrail_raft::wire::proto;
use pushrail_raft::wire::proto::peer_client::PeerClient;
use tonic::{Code, Request, Status};

use crate::test_cluster::{TestCluster, create_tenant, eventually, free_addresses, has_tenant};

fn expect_ineligible_members(result: Result<(), InitError>) -> Vec<IneligibleMember> {
    match result {
        Err(InitError::IneligibleMembers(ineligible)) => ineligible,
        other => panic!("{other:?}"),
    }
}

fn is_uninitialized(cluster: &TestCluster) -> bool {
    cluster
        .running_nodes()
        .into_iter()
        .all(|node| !cluster.replica(node).status().initialised)
}

/// Returns the cluster's members, with the addresses of `node` replaced by `addresses`.
fn members_with_address(
    cluster: &TestCluster,
    node: u64,
    addresses: NodeAddresses,
) -> BTreeMap<NodeId, NodeAddresses> {
    let mut members = cluster.members();
    members.insert(NodeId(node), addresses);
    members
}

#[tokio::test(flavor = "multi_thread")]
async fn init_fails_until_absent_member_starts() {
    let mut cluster = TestCluster::start_uninitialized(3).await;
    cluster.stop(3).await;

    let rejected = expect_ineligible_members(cluster.replica(1).init_cluster(cluster.members()).await);

    assert_eq!(rejected.len(), 1, "{rejected:?}");
    assert_eq!(rejected[0].node, NodeId(3));
    assert_eq!(rejected[0].address, cluster.members()[&NodeId(3)].peer);
    assert!(rejected[0].reason.contains("does not respond"), "{rejected:?}");
    assert!(is_uninitialized(&cluster));

    cluster.start(3).await;
    cluster.replica(1).init_cluster(cluster.members()).await.unwrap();
    cluster.wait_until_all_joined().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn init_rejects_member_with_wrong_node_id() {
    let cluster = TestCluster::start_uninitialized(3).await;
    let swapped = members_with_address(&cluster, 2, cluster.members()[&NodeId(3)].clone());
    let swapped = swapped
        .into_iter()
        .filter(|(node, _)| *node != NodeId(3))
        .collect();

    let rejected = expect_ineligible_members(cluster.replica(1).init_cluster(swapped).await);

    assert_eq!(rejected[0].node, NodeId(2));
    assert!(rejected[0].reason.contains("is node 3"), "{rejected:?}");
    assert!(is_uninitialized(&cluster));
    cluster.replica(1).init_cluster(cluster.members()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn init_rejects_wrong_own_address() {
    let cluster = TestCluster::start_uninitialized(3).await;

    let rejected = expect_ineligible_members(
        cluster
            .replica(1)
            .init_cluster(members_with_address(&cluster, 1, free_addresses()))
            .await,
    );

    assert_eq!(rejected[0].node, NodeId(1));
    assert!(is_uninitialized(&cluster));
}

#[tokio::test(flavor = "multi_thread")]
async fn init_rejects_member_of_other_cluster() {
    let other = TestCluster::start_three_nodes().await;
    let cluster = TestCluster::start_uninitialized(3).await;
    let with_foreign = members_with_address(&cluster, 3, other.members()[&NodeId(3)].clone());

    let rejected = expect_ineligible_members(cluster.replica(1).init_cluster(with_foreign).await);

    assert_eq!(rejected[0].node, NodeId(3));
    assert!(rejected[0].reason.contains("belongs to cluster"), "{rejected:?}");
    assert!(is_uninitialized(&cluster));
    create_tenant(&other.replica(3), "acme").await;
    cluster.replica(1).init_cluster(cluster.members()).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_inits_never_form_two_clusters() {
    let cluster = TestCluster::start_uninitialized(3).await;
    let without = |node| {
        let mut members = cluster.members();
        members.remove(&NodeId(node));
        members
    };

    let first = cluster.replica(1);
    let third = cluster.replica(3);
    let (first_result, third_result) =
        tokio::join!(first.init_cluster(without(3)), third.init_cluster(without(1)));

    assert!(
        first_result.is_err() || third_result.is_err(),
        "node 2 belongs to one cluster: {first_result:?} {third_result:?}"
    );
}

/// Copies all files under `from` to `to`.
pub(crate) fn copy_dir(from: &Path, to: &Path) {
    fs::create_dir(to).unwrap();
    for entry in fs::read_dir(from).unwrap() {
        let path = entry.unwrap().path();
        let target = to.join(path.file_name().unwrap());
        if path.is_dir() {
            copy_dir(&path, &target);
        } else {
            fs::copy(&path, target).unwrap();
        }
    }
}

/// Copies a node's data directory and returns a configuration to start the copy at another address.
fn config_for_copied_dir(cluster: &TestCluster, node: u64) -> ReplicaConfig {
    let mut config = cluster.config(node);
    let copied = config.data_dir.with_extension("copied");
    copy_dir(&config.data_dir, &copied);
    config.data_dir = copied;
    config.peer_listen = free_addresses().peer.parse().unwrap();
    config
}

async fn start_replica(cluster: &TestCluster, config: ReplicaConfig) -> Result<Replica, StartError> {
    let clock = Arc::clone(&cluster.clock) as Arc<dyn Clock>;
    Replica::start(config, clock).await
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_copy_of_running_nodes_directory() {
    let mut cluster = TestCluster::start_three_nodes().await;
    cluster.stop(3).await;
    let config = config_for_copied_dir(&cluster, 3);
    cluster.start(3).await;

    let beside = start_replica(&cluster, config.clone()).await.err();
    create_tenant(&cluster.replica(3), "acme").await;
    cluster.stop(3).await;
    let alone = start_replica(&cluster, config).await.err();

    for rejected in [beside, alone] {
        let Some(StartError::Damaged { reason, .. }) = rejected else {
            panic!("{rejected:?}");
        };
        assert!(reason.contains("node 3 is already running at"), "{reason}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_one_of_node_and_its_copy_keeps_running() {
    let mut cluster = TestCluster::start_three_nodes().await;
    cluster.stop(3).await;
    let config = config_for_copied_dir(&cluster, 3);
    let copy = start_replica(&cluster, config).await.unwrap();
    let leader = cluster.replica(cluster.leader().await);
    eventually("the leader hears the copy", || {
        leader.leader_view().is_some_and(|leadership| {
            leadership.members.iter().any(|member| {
                member
                    .report
                    .as_ref()
                    .is_some_and(|report| report.boot == copy.boot_id())
            })
        })
    })
    .await;

    cluster.start(3).await;

    let failed = cluster.replica(3).wait_for_failure();
    let reason = tokio::time::timeout(Duration::from_secs(10), failed)
        .await
        .unwrap();
    assert!(
        reason
            .reason
            .contains("another process is or was running as node 3"),
        "{reason}"
    );
    copy.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wiped_node_votes_again_after_catching_up() {
    let mut cluster = TestCluster::start_three_nodes().await;
    create_tenant(&cluster.replica(1), "before").await;
    for node in [1, 2, 3] {
        cluster.stop(node).await;
    }
    fs::remove_dir_all(cluster.config(3).data_dir).unwrap();
    cluster.start(1).await;
    cluster.start(3).await;
    // Two of three nodes are running, but one has lost its votes and entries, so they must not form a majority.
    let wiped = cluster.replica(3);
    let rejected = send_pre_vote(&cluster, 1, 3).await.unwrap_err();
    assert_eq!(rejected.code(), Code::FailedPrecondition, "{rejected}");

    cluster.start(2).await;
    eventually("the wiped one is let in again", || wiped.lease().is_held()).await;
    eventually("and votes", || wiped.status().can_vote).await;
    cluster.stop(1).await;

    create_tenant(&wiped, "after").await;
    assert!(has_tenant(&wiped.view(), "before"));
}

/// Sends node `to` a pre-vote request that names node `from` as the candidate.
async fn send_pre_vote(cluster: &TestCluster, from: u64, to: u64) -> Result<proto::VoteResponse, Status> {
    let address = cluster.members()[&NodeId(to)].peer.clone();
    let mut client = PeerClient::connect(format!("http://{address}")).await.unwrap();
    let candidate = cluster.replica(from).status();
    let mut request = Request::new(proto::VoteRequest {
        vote: Some(proto::Vote {
            term: candidate.term + 1,
            node: from,
            committed: false,
        }),
        last: Some(proto::LogId {
            term: candidate.term,
            node: from,
            index: candidate.last_log.0,
        }),
        leadership_transfer: false,
        leadership_transfer_from: None,
    });
    let metadata = request.metadata_mut();
    // Send the request as the unknown node 9. A request from a real node ID would be rejected as a duplicate, because
    // this test does not know that node's random process ID (`pushrail-run`).
    metadata.insert("pushrail-source", 9.into());
    metadata.insert("pushrail-boot", 1.into());
    metadata.insert("pushrail-run", 1.into());
    metadata.insert("pushrail-target", to.into());
    let cluster = format!("{:032x}", candidate.cluster.unwrap());
    metadata.insert("pushrail-cluster", cluster.parse().unwrap());
    client.pre_vote(request).await.map(tonic::Response::into_inner)
}
