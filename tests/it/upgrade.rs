//! Tests a rolling upgrade under load, and a rollback, which is possible until the data format is raised.

use std::path::Path;

use harness::cluster::{ClusterOptions, member_id};
use harness::eventually::eventually;
use harness::load::{LoadGenerator, LoadPlan};
use harness::process::pushrail_binary;
use harness::released::{NEWEST_RELEASE, data_format, unpack_binary};
use harness::response_script::ResponseScript;
use pushrail_api::v1::ClusterStatusResponse;
use tonic::Code;

use crate::replicas::assert_replicas_identical;
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The version that the newest release reports.
const RELEASED_VERSION: &str = "0.2.0";

/// Tests that need a released binary.
mod mixed_versions {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn first_release_upgrades_and_rolls_back_under_load() {
        let scratch_dir = tempfile::tempdir().unwrap();
        let old = unpack_binary("2d739e8", scratch_dir.path());
        let mut env = TestEnv::start(ClusterOptions::three_nodes().with_program(&old)).await;
        env.create_webhook("acme", "orders", ResponseScript::default())
            .await;
        env.create_webhook("acme", "flaky", ResponseScript::fail_first(1, 503))
            .await;
        // Use one caller, because the old binary is optimised and accepts events faster than the test build applies
        // them.
        let plan = LoadPlan {
            callers: 1,
            ..TestEnv::load_plan("upgrade", &env.endpoints, usize::MAX)
        };
        let load = LoadGenerator::start(env.cluster.apis(), plan);
        load.wait_for_acknowledged(200, WAIT_TIMEOUT).await;

        // During the upgrade, the data stays in the format that the old version reads.
        rolling_restart_with(&mut env, &load, &pushrail_binary(), &[1]).await;
        let held = env.cluster.api(1).raise_format().await.unwrap_err();
        assert_eq!(held.code(), Code::FailedPrecondition, "{held}");
        assert!(
            held.message().contains("node 2") && held.message().contains("node 3"),
            "{held}"
        );
        assert!(!held.message().contains("node 1"), "{held}");
        rolling_restart_with(&mut env, &load, &pushrail_binary(), &[2, 3]).await;
        let rejected = env.api().create_tenant("cus_9s6XKzk").await.unwrap_err();
        assert_eq!(rejected.code(), Code::FailedPrecondition, "{rejected}");

        // An operator rolls back, and then upgrades again.
        rolling_restart_with(&mut env, &load, &old, &[1, 2, 3]).await;
        rolling_restart_with(&mut env, &load, &pushrail_binary(), &[3, 2, 1]).await;

        let status = env.api().status().await.unwrap();
        assert_eq!(status.format, 1);
        assert!(
            status.members.iter().all(|member| member.format > 1),
            "{status:?}"
        );
        let format = env.api().raise_format().await.unwrap();
        assert!(format > 1);
        assert_eq!(
            env.api().raise_format().await.unwrap(),
            format,
            "a repeat changes nothing"
        );
        eventually("all nodes know the new format", WAIT_TIMEOUT, || async {
            for api in env.cluster.apis() {
                let status = api.status().await.map_err(|status| status.to_string())?;
                if status.format != format {
                    return Err(format!("node {} has format {}", api.node(), status.format));
                }
            }
            Ok(())
        })
        .await;
        env.api().create_tenant("cus_9s6XKzk").await.unwrap();
        load.wait_for_acknowledged(load.acknowledged_count() + 200, WAIT_TIMEOUT)
            .await;

        assert_old_binary_rejects_directory(&mut env, &old).await;

        let acknowledged = load.stop(WAIT_TIMEOUT).await;
        let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
        audit.assert_clean();
        assert_eq!(audit.delivered, acknowledged.len());
        assert_replicas_identical(&mut env.cluster).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn second_release_upgrades_and_rolls_back() {
        let scratch_dir = tempfile::tempdir().unwrap();
        let old = unpack_binary("9aaaee1", scratch_dir.path());
        let mut env = TestEnv::start(ClusterOptions::three_nodes().with_program(&old)).await;
        env.create_webhook("acme", "orders", ResponseScript::default())
            .await;
        env.create_webhook("acme", "flaky", ResponseScript::fail_first(1, 503))
            .await;
        let plan = LoadPlan {
            callers: 1,
            ..TestEnv::load_plan("upgrade", &env.endpoints, usize::MAX)
        };
        let load = LoadGenerator::start(env.cluster.apis(), plan);
        load.wait_for_acknowledged(200, WAIT_TIMEOUT).await;

        // The old release does not report its version. An upgraded node shows its own version, whichever node is the
        // leader.
        rolling_restart_with(&mut env, &load, &pushrail_binary(), &[1]).await;
        assert_eq!(
            member_versions(&env.cluster.api(1).status().await.unwrap()),
            [VERSION, "", ""]
        );
        rolling_restart_with(&mut env, &load, &pushrail_binary(), &[2, 3]).await;
        rolling_restart_with(&mut env, &load, &old, &[1, 2, 3]).await;
        rolling_restart_with(&mut env, &load, &pushrail_binary(), &[3, 2, 1]).await;

        let status = env.api().status().await.unwrap();
        assert_eq!((status.format, member_versions(&status)), (2, vec![VERSION; 3]));
        assert_eq!(env.api().raise_format().await.unwrap(), 3);
        load.wait_for_acknowledged(load.acknowledged_count() + 200, WAIT_TIMEOUT)
            .await;
        assert_old_binary_rejects_directory(&mut env, &old).await;
        let acknowledged = load.stop(WAIT_TIMEOUT).await;
        let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
        audit.assert_clean();
        assert_eq!(audit.delivered, acknowledged.len());
        assert_replicas_identical(&mut env.cluster).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn upgrades_and_rolls_back_newest_release() {
        let directory = tempfile::tempdir().unwrap();
        let old = unpack_binary(NEWEST_RELEASE, directory.path());
        let mut env = TestEnv::start(ClusterOptions::three_nodes().with_program(&old)).await;
        env.create_webhook("acme", "orders", ResponseScript::default())
            .await;
        env.create_webhook("acme", "flaky", ResponseScript::fail_first(1, 503))
            .await;
        let plan = LoadPlan {
            callers: 1,
            ..TestEnv::load_plan("upgrade", &env.endpoints, usize::MAX)
        };
        let load = LoadGenerator::start(env.cluster.apis(), plan);
        load.wait_for_acknowledged(200, WAIT_TIMEOUT).await;

        rolling_restart_with(&mut env, &load, &pushrail_binary(), &[1]).await;
        wait_for_versions(&env, [VERSION, RELEASED_VERSION, RELEASED_VERSION]).await;
        rolling_restart_with(&mut env, &load, &pushrail_binary(), &[2, 3]).await;
        wait_for_versions(&env, [VERSION; 3]).await;
        // Both versions have the same data format, so even a finished upgrade can be rolled back.
        assert_eq!(
            env.api().raise_format().await.unwrap(),
            data_format(NEWEST_RELEASE)
        );
        rolling_restart_with(&mut env, &load, &old, &[3, 2, 1]).await;
        wait_for_versions(&env, [RELEASED_VERSION; 3]).await;

        let acknowledged = load.stop(WAIT_TIMEOUT).await;
        let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
        audit.assert_clean();
        assert_eq!(audit.delivered, acknowledged.len());
        assert_replicas_identical(&mut env.cluster).await;
    }
}

/// Waits until every node reports these versions for the members.
async fn wait_for_versions(env: &TestEnv, expected: [&str; 3]) {
    for api in env.cluster.apis() {
        eventually("the members report their versions", WAIT_TIMEOUT, || async {
            let status = api.status().await.map_err(|status| status.to_string())?;
            let found = member_versions(&status);
            (found == expected)
                .then_some(())
                .ok_or_else(|| format!("{found:?}"))
        })
        .await;
    }
}

/// Checks that a rollback is impossible once the format is raised, and that the old version reports this.
async fn assert_old_binary_rejects_directory(env: &mut TestEnv, old: &Path) {
    env.cluster.wait_for_catch_up().await;
    let downgraded = env.cluster.follower().await;
    env.cluster.node(downgraded).terminate(WAIT_TIMEOUT).await;
    env.cluster.node(downgraded).set_program(old);
    env.cluster.restart(downgraded);
    let ended = env
        .cluster
        .node(downgraded)
        .process()
        .wait_for_exit(WAIT_TIMEOUT)
        .await
        .unwrap();
    assert!(!ended.success());
    let log_tail = env.cluster.node(downgraded).log_tail();
    assert!(log_tail.contains("written by a later version"), "{log_tail}");
    env.cluster.kill(downgraded);
    env.cluster.node(downgraded).set_program(&pushrail_binary());
    env.cluster.restart(downgraded);
    env.cluster.wait_until_ready().await;
}

fn member_versions(status: &ClusterStatusResponse) -> Vec<&str> {
    status
        .members
        .iter()
        .map(|member| member.version.as_str())
        .collect()
}

/// Restarts the nodes gracefully, one at a time, while callers publish.
async fn rolling_restart_with(env: &mut TestEnv, load: &LoadGenerator, program: &Path, nodes: &[u64]) {
    for &id in nodes {
        env.cluster.node(id).terminate(WAIT_TIMEOUT).await;
        env.cluster.node(id).set_program(program);
        env.cluster.restart(id);
        env.cluster.wait_until_ready().await;
        let status = env.cluster.api(id).status().await.unwrap();
        assert!(
            status
                .members
                .iter()
                .any(|member| member_id(member) == id && member.live == Some(true))
        );
        load.wait_for_acknowledged(load.acknowledged_count() + 50, WAIT_TIMEOUT)
            .await;
    }
}
