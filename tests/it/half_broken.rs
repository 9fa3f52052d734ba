//! Tests nodes that run but cannot work. One such node gives up its work, and a cluster that is slow everywhere keeps
//! working.

use std::time::{Duration, Instant};

use futures::future::{join_all, try_join_all};
use harness::api_client::{ApiClient, event};
use harness::cluster::ClusterOptions;
use harness::eventually::{assert_holds_for, eventually};
use harness::http::get;
use harness::process::pushrail_binary;
use harness::response_script::ResponseScript;
use harness::shim::HANG;
use harness::thread_pause::{APPLY_THREAD, ThreadPauseGuard};
use tokio::time::timeout;

use crate::test_env::{TestEnv, WAIT_TIMEOUT, wait_for_nonzero_metric};

/// The promised times from a fault until publishing and deliveries resume.
const PUBLISH_WITHIN: Duration = Duration::from_secs(15);
const DELIVER_WITHIN: Duration = Duration::from_secs(30);
/// How long a slow cluster is watched. It spans several leases and election timeouts.
const OBSERVATION_TIME: Duration = Duration::from_secs(8);

/// Starts a cluster with one destination, which the leader or a follower owns. Returns that node too.
async fn start(options: ClusterOptions, on_leader: bool) -> (TestEnv, u64) {
    let mut env = TestEnv::start(options.with_node_faults()).await;
    let node = if on_leader {
        env.cluster.leader().await
    } else {
        env.cluster.follower().await
    };
    env.create_webhook_owned_by(node, "acme", ResponseScript::default(), |_| {})
        .await;
    (env, node)
}

fn others(env: &TestEnv, node: u64) -> Vec<u64> {
    env.cluster.ids().into_iter().filter(|id| *id != node).collect()
}

/// Publishes an event for the destination that `start` created, and returns the event's id.
async fn publish(env: &TestEnv, api: &ApiClient) -> Result<String, String> {
    let event_type = format!("{}.made", env.endpoints.last().unwrap().destination);
    let receipt = api.publish(event("acme", &event_type, "{}")).await;
    receipt
        .map(|receipt| receipt.event)
        .map_err(|status| status.to_string())
}

async fn wait_for_delivery(env: &TestEnv, event: &str) {
    eventually("the event arrives", WAIT_TIMEOUT, || async {
        let accepted = env.receiver.accepted_counts(&env.endpoints.last().unwrap().path);
        accepted.get(event).copied().ok_or(format!("{accepted:?}"))
    })
    .await;
}

/// Checks that `node`, whose fault has just begun, withdraws, and that the others take over in time.
async fn assert_others_take_over(env: &mut TestEnv, node: u64) {
    let since = Instant::now();
    let address = env.cluster.node(node).http_address();
    let api = env.cluster.api(others(env, node)[0]);
    let event = eventually("it withdraws, and publishing resumes", WAIT_TIMEOUT, || async {
        let published = publish(env, &api).await;
        let (code, body) = get(address, "/readyz").await?;
        if code == 503 && body.contains("given up its work") {
            published
        } else {
            Err(body)
        }
    })
    .await;
    assert!(since.elapsed() < PUBLISH_WITHIN, "{:?}", since.elapsed());
    wait_for_delivery(env, &event).await;
    eventually("it neither leads nor owns shards", WAIT_TIMEOUT, || async {
        let status = api.status().await.map_err(|status| status.to_string())?;
        let member = &status.members[usize::try_from(node).unwrap() - 1];
        (!member.leader && member.shards_owned == 0)
            .then_some(())
            .ok_or(format!("{member:?}"))
    })
    .await;
    assert!(since.elapsed() < DELIVER_WITHIN, "{:?}", since.elapsed());
    assert_eq!(get(address, "/healthz").await.unwrap().0, 200);
}

fn delay_all_syncs(env: &TestEnv, delay: Duration) {
    for node in env.cluster.ids() {
        env.cluster.faults(node).delay_syncs(delay).unwrap();
    }
}

/// Checks that the cluster keeps its leader, both while it is idle and while it delivers.
async fn assert_steady(env: &TestEnv) {
    let api = env.cluster.api(env.cluster.leader().await);
    let term = api.status().await.unwrap().term;
    assert_holds_for("the idle cluster stays ready", OBSERVATION_TIME, || async {
        for address in env.cluster.http_addresses() {
            let (code, body) = get(address, "/readyz").await?;
            (code == 200).then_some(()).ok_or(body)?;
        }
        Ok(())
    })
    .await;
    assert_holds_for("every node accepts events", OBSERVATION_TIME, || async {
        for published in join_all(env.cluster.apis().iter().map(|api| publish(env, api))).await {
            wait_for_delivery(env, &published?).await;
        }
        Ok(())
    })
    .await;
    assert_eq!(api.status().await.unwrap().term, term);
}

/// Kills the leader, and checks that the others elect a new one and deliver.
async fn assert_fails_over(env: &mut TestEnv, leader: u64) {
    env.cluster.kill(leader);
    let api = env.api();
    let event = eventually("publishing resumes", WAIT_TIMEOUT, || publish(env, &api)).await;
    wait_for_delivery(env, &event).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_with_hung_disk_withdraws_and_returns() {
    let (mut env, leader) = start(ClusterOptions::three_nodes(), true).await;

    env.cluster.faults(leader).delay_disk(HANG).unwrap();

    assert_others_take_over(&mut env, leader).await;
    let healthy = others(&env, leader)[0];
    let server = env.cluster.node(healthy).client_address().to_string();
    for command in ["doctor", "cluster status"] {
        let mut program = std::process::Command::new(pushrail_binary());
        let output = program
            .args(command.split(' '))
            .args(["--server", &server])
            .output()
            .unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        let names_cause = |line: &str| line.contains(&format!("node {leader}")) && line.contains("disk");
        assert!(text.lines().any(names_cause), "{text}");
        assert!(command != "doctor" || !output.status.success(), "{text}");
    }
    env.cluster.faults(leader).delay_disk(Duration::ZERO).unwrap();
    env.cluster.wait_for_shard_share(leader).await;
    env.cluster.assert_no_crashes();
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_with_stalled_apply_withdraws() {
    let (mut env, leader) = start(ClusterOptions::three_nodes().with_nodes(5), true).await;

    let _pause = ThreadPauseGuard::pause(env.cluster.node(leader).process().pid(), APPLY_THREAD).await;

    assert_others_take_over(&mut env, leader).await;
    wait_for_nonzero_metric(&mut env.cluster, leader, "pushrail_raft_applied_lag_entries").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_follower_withdraws_but_keeps_voting() {
    let (mut env, follower) = start(ClusterOptions::three_nodes(), false).await;
    let leader = env.cluster.leader().await;

    env.cluster
        .faults(follower)
        .delay_syncs(Duration::from_millis(2_500))
        .unwrap();

    assert_others_take_over(&mut env, follower).await;
    env.cluster.kill(leader);
    env.cluster.leader_among(&others(&env, leader)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn shared_stall_withdraws_no_node() {
    let (mut env, leader) = start(ClusterOptions::three_nodes(), true).await;

    delay_all_syncs(&env, HANG);
    for node in env.cluster.ids() {
        wait_for_nonzero_metric(
            &mut env.cluster,
            node,
            "pushrail_node_fault{cause=\"sync_stalled\"}",
        )
        .await;
    }
    delay_all_syncs(&env, Duration::ZERO);

    let api = env.cluster.api(leader);
    let event = eventually("publishing resumes", WAIT_TIMEOUT, || publish(&env, &api)).await;
    wait_for_delivery(&env, &event).await;
    for node in env.cluster.ids() {
        let log = std::fs::read_to_string(env.cluster.node(node).log_path()).unwrap();
        assert!(
            log.contains("keeps working") && !log.contains("giving up its work"),
            "{log}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_with_hung_reads_withdraws_and_stays_alive() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_node_faults()).await;
    let tenants: Vec<String> = (0..16).map(|number| format!("tenant-{number}")).collect();
    for tenant in &tenants {
        env.create_webhook(tenant, "orders", ResponseScript::default())
            .await;
        let api = env.api();
        let patterns: Vec<String> = (0..24).map(|number| format!("type{number:0>90}")).collect();
        try_join_all(
            patterns
                .iter()
                .map(|pattern| api.create_route(tenant, pattern, "orders")),
        )
        .await
        .unwrap();
    }
    env.wait_until_idle().await;
    // After a restart, the routes are only on disk. They fill several blocks, so other reads do not load them.
    let node = env.cluster.follower().await;
    env.cluster.node(node).terminate(WAIT_TIMEOUT).await;
    env.cluster.restart(node);
    env.cluster.wait_until_ready().await;
    let address = env.cluster.node(node).http_address();
    let api = env.cluster.api(node);

    env.cluster.faults(node).delay_state_reads(HANG).unwrap();

    eventually("it withdraws and stays alive", WAIT_TIMEOUT, || async {
        let calls = tenants
            .iter()
            .map(|tenant| api.publish(event(tenant, "orders.made", "{}")));
        let results = timeout(Duration::from_secs(2), join_all(calls)).await;
        assert_eq!(get(address, "/healthz").await.unwrap().0, 200);
        let (_, body) = get(address, "/readyz").await?;
        let is_withdrawn = body.contains("its state on disk stalled");
        is_withdrawn.then_some(()).ok_or(format!("{body} {results:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn works_and_elects_with_slow_syncs() {
    let (mut env, leader) = start(ClusterOptions::three_nodes(), true).await;

    delay_all_syncs(&env, Duration::from_millis(500));
    assert_steady(&env).await;

    delay_all_syncs(&env, Duration::from_secs(1));
    assert_fails_over(&mut env, leader).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn works_and_elects_with_long_round_trips() {
    let (mut env, leader) = start(ClusterOptions::three_nodes().with_network_faults(), true).await;

    env.cluster.network().set_round_trip(Duration::from_millis(300));

    assert_steady(&env).await;
    assert_fails_over(&mut env, leader).await;
}
