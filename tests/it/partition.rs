//! Tests a network partition. The isolated node stops sending before its lease expires, even if it was the leader. The
//! other nodes continue, and no delivery that they completed is sent again.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use harness::api_client::{event, linearizable, local_consistency};
use harness::audit::wait_until_drained;
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::load::{AcknowledgedEvent, LoadGenerator};
use harness::response_script::ResponseScript;
use pushrail_api::Accepted;
use pushrail_api::failure::accepted;
use tonic::Code;

use crate::health::check_readyz;
use crate::replicas::assert_replicas_identical;
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// How long an isolated node may keep sending: the duration of a lease, plus one attempt (the receiver takes 40 ms),
/// plus a margin for a loaded machine.
const LEASE_AND_SLACK: Duration = Duration::from_millis(2600);

#[tokio::test(flavor = "multi_thread")]
async fn isolated_leader_stops_sending_within_lease() {
    let env = TestEnv::start(ClusterOptions::three_nodes().with_network_faults()).await;
    let leader = env.cluster.leader().await;
    let outcome = run_partition_scenario(env, leader).await;

    assert_ne!(outcome.leader_during_partition, leader);
}

#[tokio::test(flavor = "multi_thread")]
async fn isolated_follower_stops_sending_within_lease() {
    let env = TestEnv::start(ClusterOptions::three_nodes().with_network_faults()).await;
    let leader = env.cluster.leader().await;
    let follower = env.cluster.follower().await;
    let outcome = run_partition_scenario(env, follower).await;

    assert_eq!(outcome.leader_during_partition, leader);
}

#[tokio::test(flavor = "multi_thread")]
async fn one_way_partition_removes_shards_and_readiness() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_network_faults()).await;
    let leader = env.cluster.leader().await;
    let unreachable = env.cluster.follower().await;
    let hook = env
        .create_webhook_owned_by(unreachable, "acme", ResponseScript::default(), |_| ())
        .await;
    let api = env.cluster.api(leader);

    // Block only the leader's requests to the node. The node's own requests still reach the leader and get responses.
    env.cluster.network().cut_link(leader, unreachable);
    let kind = format!("{}.made", hook.destination);
    api.publish(event("acme", &kind, "{}")).await.unwrap();

    eventually("another one delivers", WAIT_TIMEOUT, || async {
        let seen = env.receiver.requests_to(&hook.path).len();
        (seen > 0).then_some(()).ok_or("it did not arrive".to_owned())
    })
    .await;
    let address = env.cluster.node(unreachable).http_address();
    eventually("it is not ready", WAIT_TIMEOUT, || check_readyz(address, 503)).await;
    env.cluster.network().heal();
    eventually("it is ready again", WAIT_TIMEOUT, || check_readyz(address, 200)).await;
    env.cluster.wait_for_shard_share(unreachable).await;
}

struct PartitionOutcome {
    leader_during_partition: u64,
}

async fn run_partition_scenario(mut env: TestEnv, isolated: u64) -> PartitionOutcome {
    env.receiver.record_senders();
    // Given: the node delivers at a steady rate, and has a backlog that outlasts the test.
    let slow = ResponseScript::respond_after(Duration::from_millis(40));
    let hook = env
        .create_webhook_owned_by(isolated, "acme", slow, |hook| hook.concurrency = 1)
        .await;
    let pid = env.cluster.node(isolated).process().pid();
    let others: Vec<u64> = env
        .cluster
        .ids()
        .into_iter()
        .filter(|id| *id != isolated)
        .collect();
    let backlog = LoadGenerator::start(
        env.cluster.apis(),
        TestEnv::load_plan("backlog", std::slice::from_ref(&hook), 300),
    );
    let mut acknowledged = backlog.finish(WAIT_TIMEOUT).await.unwrap();
    env.cluster.wait_for_catch_up().await;
    let sent_by = |pid: u32, env: &TestEnv| -> Vec<(Instant, String)> {
        let requests = env.receiver.requests_to(&hook.path);
        let by = requests.into_iter().filter(|request| request.sender == Some(pid));
        by.map(|request| (request.at, request.webhook_id)).collect()
    };
    eventually("it delivers", WAIT_TIMEOUT, || async {
        let sent = sent_by(pid, &env).len();
        (sent > 3).then_some(()).ok_or(format!("{sent} sent"))
    })
    .await;

    // When: the node is cut off from the other nodes.
    let cut = Instant::now();
    env.cluster.network().isolate(isolated);
    let rejected = env
        .cluster
        .api(isolated)
        .publish(event("acme", "hook-0.made", "{}"))
        .await
        .unwrap_err();
    let rejected_after = cut.elapsed();
    let leader_during_partition = env.cluster.leader_among(&others).await;
    let apis = others.iter().map(|id| env.cluster.api(*id)).collect();
    let meanwhile = LoadGenerator::start(
        apis,
        TestEnv::load_plan("meanwhile", std::slice::from_ref(&hook), 100),
    );
    let during: Vec<AcknowledgedEvent> = meanwhile.finish(WAIT_TIMEOUT).await.unwrap();
    acknowledged.extend(during.iter().cloned());
    let stale = env
        .cluster
        .api(isolated)
        .explain("acme", &during[0].event, local_consistency())
        .await
        .unwrap_err();
    let cut_read = env
        .cluster
        .api(isolated)
        .explain("acme", &acknowledged[0].event, linearizable())
        .await
        .unwrap_err();
    let old_read = env
        .cluster
        .api(isolated)
        .explain("acme", &acknowledged[0].event, local_consistency())
        .await;
    env.receiver.set_script(&hook.path, ResponseScript::default());
    let all = acknowledged.len();
    env.wait_for_events(&hook, all).await;
    wait_until_drained(&env.cluster.api(others[0]), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();
    let isolated_sent = sent_by(pid, &env);
    let accepted_before = env.receiver.accepted_counts(&hook.path);
    env.cluster.network().heal();
    env.cluster.wait_until_ready().await;
    env.cluster.wait_until_applied().await;

    // Then: the isolated node stopped sending within its lease.
    let last = isolated_sent.iter().map(|(at, _)| *at).max().unwrap();
    let kept_sending_for = last.saturating_duration_since(cut);
    assert!(
        kept_sending_for < LEASE_AND_SLACK,
        "it sent for {kept_sending_for:?} after it was cut off"
    );
    // The isolated node accepted no events, and did not claim to be up to date.
    assert_eq!(rejected.code(), Code::Unavailable, "{rejected:?}");
    assert!(accepted(&rejected).is_some(), "{rejected:?}");
    assert!(rejected_after < Duration::from_millis(5500), "{rejected_after:?}");
    assert_eq!(stale.code(), Code::NotFound, "{stale:?}");
    assert_eq!(cut_read.code(), Code::Unavailable, "{cut_read:?}");
    assert_eq!(old_read.unwrap().event.unwrap().event, acknowledged[0].event);
    // The other nodes delivered the isolated node's backlog, and repeated only the attempts that it could not record.
    let audit = env
        .audit_deliveries(&env.cluster.api(isolated), &acknowledged)
        .await;
    audit.assert_clean();
    assert_eq!(audit.delivered, all);
    let unrecorded: BTreeSet<String> = isolated_sent
        .iter()
        .filter(|(at, _)| *at > cut - Duration::from_millis(500))
        .map(|(_, id)| id.clone())
        .collect();
    let twice: BTreeSet<String> = accepted_before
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
    let mut accepted_counts = env.receiver.accepted_counts(&hook.path);
    let surfaced = accepted_counts
        .keys()
        .filter(|id| !accepted_before.contains_key(*id))
        .count();
    let allowed = usize::from(accepted(&rejected) == Some(Accepted::Unknown));
    assert!(
        surfaced <= allowed,
        "{surfaced} events surfaced, after {rejected:?}"
    );
    accepted_counts.retain(|id, _| accepted_before.contains_key(id));
    assert_eq!(accepted_counts, accepted_before);
    assert_replicas_identical(&mut env.cluster).await;
    PartitionOutcome {
        leader_during_partition,
    }
}
