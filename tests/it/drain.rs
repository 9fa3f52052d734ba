//! Tests `pushrail node drain`. A node hands over its leadership and shards, and gets none back until it is resumed.
//! The last node in service cannot be drained.

use std::process::{Command, Output};

use harness::api_client::event;
use harness::cluster::{format_status, member_id};
use harness::eventually::eventually;
use harness::http::get;
use harness::process::pushrail_binary;
use harness::response_script::ResponseScript;
use pushrail_api::v1;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// Runs `pushrail node` against all nodes.
fn run_node_command(env: &mut TestEnv, args: &[&str]) -> Output {
    let addresses: Vec<String> = env
        .cluster
        .ids()
        .into_iter()
        .map(|id| env.cluster.node(id).client_address().to_string())
        .collect();
    let mut command = Command::new(pushrail_binary());
    command
        .arg("node")
        .args(args)
        .args(["--server", &addresses.join(",")]);
    command.output().unwrap()
}

fn combined_output(output: &Output) -> String {
    let out = &output.stdout;
    let err = &output.stderr;
    format!("{}{}", String::from_utf8_lossy(out), String::from_utf8_lossy(err))
}

async fn member_status(env: &TestEnv, node: u64) -> v1::Member {
    let status = env.api().status().await.unwrap();
    let mut members = status.members.into_iter();
    members.find(|member| member_id(member) == node).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn drained_leader_hands_over_and_keeps_serving() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let leader = env.cluster.leader().await;
    let number = leader.to_string();

    let drained = run_node_command(&mut env, &["drain", &number]);
    let again = run_node_command(&mut env, &["drain", &number]);

    assert!(drained.status.success(), "{}", combined_output(&drained));
    assert!(combined_output(&drained).contains(&format!("node {leader} is drained")));
    assert!(again.status.success(), "{}", combined_output(&again));
    assert_ne!(env.cluster.leader().await, leader);
    let shown = member_status(&env, leader).await;
    assert!(
        shown.drained && !shown.leader && shown.shards_owned == 0,
        "{shown:?}"
    );
    let (code, body) = get(env.cluster.node(leader).http_address(), "/readyz")
        .await
        .unwrap();
    assert!(code == 503 && body.contains("drained"), "{code} {body}");
    let api = env.cluster.api(leader);
    let receipt = api.publish(event("acme", "orders.made", "{}")).await.unwrap();
    assert_eq!(receipt.deliveries, 1);

    // If the new leader fails, the third node takes over its leadership and shards. The drained node gets neither.
    let next = env.cluster.leader().await;
    let mut ids = env.cluster.ids();
    ids.retain(|id| ![leader, next].contains(id));
    let third = ids[0];
    env.cluster.kill(next);
    eventually("the third node leads and owns all", WAIT_TIMEOUT, || async {
        let status = api.status().await.map_err(|status| status.to_string())?;
        let owns = |member: &v1::Member| member_id(member) == third && member.shards_owned == 1024;
        let over = status.leader_node == third && status.members.iter().any(owns);
        over.then_some(()).ok_or_else(|| format_status(&status))
    })
    .await;
    env.cluster.restart(next);
    env.cluster.wait_until_ready().await;

    let resumed = run_node_command(&mut env, &["resume", &number]);

    assert!(resumed.status.success(), "{}", combined_output(&resumed));
    env.cluster.wait_for_shard_share(leader).await;
    assert!(!member_status(&env, leader).await.drained);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_draining_last_active_node() {
    let mut env = TestEnv::start_three_nodes().await;
    assert!(run_node_command(&mut env, &["drain", "1"]).status.success());
    env.cluster.kill(2);
    let rejected = eventually("the silence of node 2 is noticed", WAIT_TIMEOUT, || async {
        let api = env.cluster.api(3);
        let status = api.status().await.map_err(|status| status.to_string())?;
        let silent = |member: &v1::Member| member_id(member) == 2 && member.live == Some(false);
        let known = status.leader_node == 3 && status.members.iter().any(silent);
        known.then_some(()).ok_or_else(|| format_status(&status))
    });
    rejected.await;

    let rejected = run_node_command(&mut env, &["drain", "3"]);

    assert_eq!(rejected.status.code(), Some(5), "{}", combined_output(&rejected));
    let printed = combined_output(&rejected);
    assert!(
        printed.contains("node 1 at") && printed.contains("is drained"),
        "{printed}"
    );
    assert!(
        printed.contains("node 2 at") && printed.contains("is not responding"),
        "{printed}"
    );
    assert!(!member_status(&env, 3).await.drained);
}
