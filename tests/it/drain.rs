//! Tests `pushrail node drain`. A node hands over its leadership and shards, and gets none back until it is resumed.
//! The last node in service cannot be drained.

use std::process::{Command, Output};

use harness::api_client::event;
use harness::behaviour::Behaviour;
use harness::cluster::{brief, node_of};
use harness::eventually::eventually;
use harness::http::get;
use harness::process::pushrail_binary;
use pushrail_api::v1;

use crate::world::{SOON, World};

/// Runs `pushrail node` against all nodes.
fn node(world: &mut World, args: &[&str]) -> Output {
    let addresses: Vec<String> = world
        .cluster
        .ids()
        .into_iter()
        .map(|id| world.cluster.node(id).client_address().to_string())
        .collect();
    let mut command = Command::new(pushrail_binary());
    command
        .arg("node")
        .args(args)
        .args(["--server", &addresses.join(",")]);
    command.output().unwrap()
}

fn said(output: &Output) -> String {
    let (out, err) = (&output.stdout, &output.stderr);
    format!("{}{}", String::from_utf8_lossy(out), String::from_utf8_lossy(err))
}

async fn member(world: &World, node: u64) -> v1::Member {
    let status = world.api().status().await.unwrap();
    let mut members = status.members.into_iter();
    members.find(|member| node_of(member) == node).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_drained_leader_hands_everything_over_and_goes_on_answering() {
    let mut world = World::three().await;
    world.webhook("acme", "orders", Behaviour::default()).await;
    let leader = world.cluster.leader().await;
    let number = leader.to_string();

    let drained = node(&mut world, &["drain", &number]);
    let again = node(&mut world, &["drain", &number]);

    assert!(drained.status.success(), "{}", said(&drained));
    assert!(said(&drained).contains(&format!("node {leader} is drained")));
    assert!(again.status.success(), "{}", said(&again));
    assert_ne!(world.cluster.leader().await, leader);
    let shown = member(&world, leader).await;
    assert!(
        shown.drained && !shown.leader && shown.shards_owned == 0,
        "{shown:?}"
    );
    let (code, body) = get(world.cluster.node(leader).http_address(), "/readyz")
        .await
        .unwrap();
    assert!(code == 503 && body.contains("drained"), "{code} {body}");
    let api = world.cluster.api(leader);
    let receipt = api.publish(event("acme", "orders.made", "{}")).await.unwrap();
    assert_eq!(receipt.deliveries, 1);

    // If the new leader fails, the third node takes over its leadership and shards. The drained node gets neither.
    let next = world.cluster.leader().await;
    let mut ids = world.cluster.ids();
    ids.retain(|id| ![leader, next].contains(id));
    let third = ids[0];
    world.cluster.kill(next);
    eventually("the third node leads and owns all", SOON, || async {
        let status = api.status().await.map_err(|status| status.to_string())?;
        let owns = |member: &v1::Member| node_of(member) == third && member.shards_owned == 1024;
        let over = status.leader_node == third && status.members.iter().any(owns);
        over.then_some(()).ok_or_else(|| brief(&status))
    })
    .await;
    world.cluster.restart(next);
    world.cluster.ready().await;

    let resumed = node(&mut world, &["resume", &number]);

    assert!(resumed.status.success(), "{}", said(&resumed));
    world.cluster.has_its_share(leader).await;
    assert!(!member(&world, leader).await.drained);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_last_node_in_service_is_not_drained() {
    let mut world = World::three().await;
    assert!(node(&mut world, &["drain", "1"]).status.success());
    world.cluster.kill(2);
    let refused = eventually("the silence of node 2 is noticed", SOON, || async {
        let api = world.cluster.api(3);
        let status = api.status().await.map_err(|status| status.to_string())?;
        let silent = |member: &v1::Member| node_of(member) == 2 && member.live == Some(false);
        let known = status.leader_node == 3 && status.members.iter().any(silent);
        known.then_some(()).ok_or_else(|| brief(&status))
    });
    refused.await;

    let refused = node(&mut world, &["drain", "3"]);

    assert_eq!(refused.status.code(), Some(5), "{}", said(&refused));
    let said = said(&refused);
    assert!(
        said.contains("node 1 at") && said.contains("is drained"),
        "{said}"
    );
    assert!(
        said.contains("node 2 at") && said.contains("is not responding"),
        "{said}"
    );
    assert!(!member(&world, 3).await.drained);
}
