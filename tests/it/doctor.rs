//! `pushrail doctor` reports what is wrong with a cluster or a directory, and changes nothing.

use std::fs;
use std::path::Path;

use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::http;

use crate::replicas::current_database_dir;
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::WAIT_TIMEOUT;

/// Flips a bit in the largest data file in `dir`, and returns the file's name.
pub(crate) fn corrupt_largest_file(dir: &Path) -> String {
    let names = fs::read_dir(dir)
        .unwrap()
        .map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let data_files = names.filter(|name| !name.starts_with(char::is_uppercase));
    let name = data_files
        .max_by_key(|name| fs::metadata(dir.join(name)).unwrap().len())
        .unwrap();
    let mut bytes = fs::read(dir.join(&name)).unwrap();
    bytes[200] ^= 1;
    fs::write(dir.join(&name), bytes).unwrap();
    name
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_reports_outages_and_corrupt_files() {
    let mut cluster = Cluster::start_three_nodes().await;
    let terminal = CliTerminal::for_node(&mut cluster, 1);
    assert_eq!(terminal.run_json("pushrail doctor")["healthy"], true);
    assert_contains(
        &terminal.run_expecting_code(1, "pushrail doctor --data-dir node-3"),
        "another process",
    );

    cluster.node(3).terminate(WAIT_TIMEOUT).await;
    assert_contains(
        &terminal
            .wait_for_output("pushrail doctor", "node 3 is not responding")
            .await,
        "cluster replace 3",
    );
    cluster.kill(2);
    assert_contains(
        &terminal
            .wait_for_output("pushrail doctor", "cluster restore")
            .await,
        "no leader has a majority",
    );

    let sums = "find node-2 node-3 -type f | sort | xargs cksum";
    let before = terminal.run_ok(sums);
    for node in [2, 3] {
        let report = terminal.run_json(&format!("pushrail doctor --data-dir node-{node}"));
        assert!(report["facts"]["log_index"].as_u64() > Some(0), "{report}");
        assert!(
            matches!(report["facts"]["log_leader"].as_u64(), Some(1..=3)),
            "{report}"
        );
    }
    assert_eq!(terminal.run_ok(sums), before);
    let dir = cluster.node(3).data_dir();
    let damaged = [dir.join("log"), current_database_dir(&dir)].map(|part| corrupt_largest_file(&part));
    let report = terminal.run_expecting_code(1, "pushrail doctor --data-dir node-3");
    damaged.iter().for_each(|name| assert_contains(&report, name));
    assert_contains(&report, "start the node on an empty one");
}

#[tokio::test(flavor = "multi_thread")]
async fn reports_broken_link_between_followers() {
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_network_faults()).await;
    let leader = cluster.leader().await;
    let followers: Vec<u64> = cluster.ids().into_iter().filter(|id| *id != leader).collect();
    let (first, second) = (followers[0], followers[1]);
    let terminal = CliTerminal::for_node(&mut cluster, leader);
    let check = |node: u64| format!("pushrail doctor --before-stopping {node} && echo passed");

    cluster.network().cut_link(first, second);
    cluster.network().cut_link(second, first);

    let problem = format!("the network link between node {first} and node {second} is broken");
    terminal
        .wait_for_output("pushrail cluster status", &problem)
        .await;
    let error = format!("error: {problem}");
    terminal.wait_for_output("pushrail doctor", &error).await;
    let report = terminal.wait_for_output(&check(leader), &error).await;
    assert!(!report.contains("passed"), "{report}");
    let drain = "pushrail node resume; pushrail node drain --within 1s";
    terminal
        .wait_for_output(drain, &format!("cannot reach node {second}"))
        .await;
    cluster.network().heal();
    terminal.wait_for_output(&check(leader), "passed").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn readiness_gives_advice_if_only_leader_has_data() {
    let cluster = Cluster::start_three_nodes().await;
    let survivor = cluster.leader().await;

    check_advice_after_wiping_all_but(cluster, survivor).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn readiness_gives_advice_if_one_follower_has_data() {
    let cluster = Cluster::start_three_nodes().await;
    let survivor = cluster.follower().await;

    check_advice_after_wiping_all_but(cluster, survivor).await;
}

async fn check_advice_after_wiping_all_but(mut cluster: Cluster, survivor: u64) {
    let wiped: Vec<u64> = cluster.ids().into_iter().filter(|id| *id != survivor).collect();
    wiped.iter().for_each(|id| cluster.kill(*id));
    let terminal = CliTerminal::for_node(&mut cluster, survivor);
    let report = terminal
        .wait_for_output("pushrail doctor", "cluster restore")
        .await;
    let advice = report.lines().find(|line| line.contains("cluster restore"));
    let (_, advice) = advice.unwrap().split_once("to do: ").unwrap();

    for id in &wiped {
        fs::remove_dir_all(cluster.node(*id).data_dir()).unwrap();
        cluster.restart(*id);
    }

    for address in cluster.http_addresses() {
        let reason = eventually("the node gives the doctor's advice", WAIT_TIMEOUT, || async {
            match http::get(address, "/readyz").await? {
                (503, reason) if reason.contains(advice) => Ok(reason),
                (_, reason) => Err(reason),
            }
        })
        .await;
        assert!(!reason.contains("cluster init"), "{reason}");
    }
    let report = CliTerminal::for_node(&mut cluster, wiped[0]).run_expecting_code(1, "pushrail doctor");
    assert_contains(&report, "if this node has lost its data");
}
