//! Tests that deliveries are spread over the nodes, even if all tenants give their destinations the same name.

use std::collections::BTreeMap;

use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::load::{LoadGenerator, LoadPlan};
use harness::process::pushrail_binary;
use harness::released::{NEWEST_RELEASE, unpack_binary};
use harness::response_script::ResponseScript;

use crate::replicas::assert_replicas_identical;
use crate::terminal::CliTerminal;
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

const TENANTS: usize = 48;

async fn start_with_same_named_webhooks(options: ClusterOptions) -> TestEnv {
    let mut env = TestEnv::start(options).await;
    for number in 0..TENANTS {
        let tenant = format!("tenant-{number}");
        env.create_webhook(&tenant, "webhook", ResponseScript::default())
            .await;
    }
    env
}

/// Returns how many webhooks each node owns. Nodes that own no webhook are omitted.
async fn webhooks_per_owner(env: &TestEnv) -> BTreeMap<u64, usize> {
    let mut counts = BTreeMap::new();
    for endpoint in &env.endpoints {
        *counts.entry(env.owner_node(endpoint).await).or_default() += 1;
    }
    counts
}

async fn upgrade_node(env: &mut TestEnv, node: u64) {
    env.cluster.node(node).terminate(WAIT_TIMEOUT).await;
    env.cluster.node(node).set_program(&pushrail_binary());
    env.cluster.restart(node);
    env.cluster.wait_until_ready().await;
}

async fn wait_until_balanced(env: &TestEnv) {
    eventually("each node owns some of the webhooks", WAIT_TIMEOUT, || async {
        let counts = webhooks_per_owner(env).await;
        let is_spread = counts.len() == 3 && counts.values().all(|count| *count >= TENANTS / 8);
        is_spread.then_some(()).ok_or_else(|| format!("{counts:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn same_named_webhooks_spread_across_nodes() {
    let mut env = start_with_same_named_webhooks(ClusterOptions::three_nodes()).await;
    wait_until_balanced(&env).await;
    let terminal = CliTerminal::new(&mut env);
    let plan = LoadPlan {
        callers: 1,
        ..TestEnv::load_plan("balance", &env.endpoints, usize::MAX)
    };

    let load = LoadGenerator::start(env.cluster.apis(), plan);

    eventually("every node reports deliveries", WAIT_TIMEOUT, || async {
        let status: serde_json::Value =
            serde_json::from_str(&terminal.run_ok("pushrail cluster status -o json")).unwrap();
        let delivers = |node: usize| status["members"][node]["deliveries_per_second"].as_u64() > Some(0);
        (0..3)
            .all(delivers)
            .then_some(())
            .ok_or_else(|| status.to_string())
    })
    .await;
    load.stop(WAIT_TIMEOUT).await;
}

/// Tests that need a released binary.
mod mixed_versions {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn upgraded_leader_rebalances_without_duplicates() {
        let scratch_dir = tempfile::tempdir().unwrap();
        let old = unpack_binary("9aaaee1", scratch_dir.path());
        let mut env = start_with_same_named_webhooks(ClusterOptions::three_nodes().with_program(&old)).await;
        assert_eq!(webhooks_per_owner(&env).await.len(), 1);
        let plan = LoadPlan {
            callers: 1,
            batch: 1,
            ..TestEnv::load_plan("upgrade", &env.endpoints, usize::MAX)
        };
        let load = LoadGenerator::start(env.cluster.apis(), plan);

        for node in [1, 2, 3] {
            upgrade_node(&mut env, node).await;
        }

        wait_until_balanced(&env).await;
        let acknowledged = load.stop(WAIT_TIMEOUT).await;
        let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
        audit.assert_clean();
        assert_eq!((audit.delivered, audit.duplicates), (acknowledged.len(), 0));
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn released_binary_stores_identical_rows() {
        assert_same_rows("9aaaee1").await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn newest_release_stores_same_rows() {
        assert_same_rows(NEWEST_RELEASE).await;
    }

    async fn assert_same_rows(release: &str) {
        let scratch_dir = tempfile::tempdir().unwrap();
        let old = unpack_binary(release, scratch_dir.path());
        let mut env = start_with_same_named_webhooks(ClusterOptions::three_nodes().with_program(&old)).await;
        env.create_webhook("flaky", "webhook", ResponseScript::fail_first(1, 503))
            .await;
        for node in [1, 2] {
            upgrade_node(&mut env, node).await;
        }
        let plan = LoadPlan {
            callers: 2,
            ..TestEnv::load_plan("mixed", &env.endpoints, 1000)
        };

        let load = LoadGenerator::start(env.cluster.apis(), plan);
        load.wait_for_acknowledged(1000, WAIT_TIMEOUT).await;
        let acknowledged = load.stop(WAIT_TIMEOUT).await;

        env.audit_deliveries(&env.api(), &acknowledged)
            .await
            .assert_clean();
        env.wait_until_idle().await;
        assert_replicas_identical(&mut env.cluster).await;
    }
}
