//! Tests a rolling upgrade under load, and a rollback, which is possible until the data format is raised.
//! Also tests each part of the Raft protocol between this version and the newest release.

use std::path::Path;

use harness::cluster::{ClusterOptions, member_id};
use harness::eventually::eventually;
use harness::load::{LoadGenerator, LoadPlan};
use harness::process::pushrail_binary;
use harness::released::{NEWEST_RELEASE, data_format, unpack_binary};
use harness::response_script::ResponseScript;
use pushrail_api::Client;
use pushrail_api::v1::{ClusterStatusResponse, ResumeNodeRequest};
use tonic::Code;

use crate::replicas::assert_replicas_identical;
use crate::rolling::drain_node;
use crate::snapshots::{SHORT_LOG, http_addresses_except, write_until_log_purged};
use crate::terminal::CliTerminal;
use crate::test_env::{TestEnv, WAIT_TIMEOUT, wait_for_nonzero_metric};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The newest data format of this version.
const NEWEST_FORMAT: u32 = 4;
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
        assert_eq!(env.api().raise_format().await.unwrap(), NEWEST_FORMAT);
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
        assert_eq!(
            env.api().status().await.unwrap().format,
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

    /// One node is down during most steps, so each vote and each commit needs both versions.
    #[tokio::test(flavor = "multi_thread")]
    async fn newest_release_interoperates_until_format_is_raised() {
        let directory = tempfile::tempdir().unwrap();
        let released = unpack_binary(NEWEST_RELEASE, directory.path());
        // Long timeouts keep a busy machine from starting elections of its own.
        let options = ClusterOptions::three_nodes()
            .with_program(&released)
            .with_setting(SHORT_LOG)
            .with_setting("raft.election_min=4s")
            .with_setting("raft.election_max=6s");
        let mut env = TestEnv::start(options).await;
        env.api().create_tenant("acme").await.unwrap();
        let old = env.cluster.leader().await;
        let new = old % 3 + 1;
        let third = new % 3 + 1;
        restart_with(&mut env, new, &pushrail_binary()).await;

        for (from, to, receiver) in [(old, new, released.clone()), (new, old, pushrail_binary())] {
            env.cluster.node(third).terminate(WAIT_TIMEOUT).await;
            write_until_log_purged(&env.cluster.api(to), &http_addresses_except(&mut env, &[third])).await;

            assert_hands_over(&mut env, from, to).await;

            // The new leader sends a snapshot to a node of the other version.
            env.cluster.node(third).set_program(&receiver);
            env.cluster.restart(third);
            wait_for_nonzero_metric(&mut env.cluster, third, "pushrail_snapshots_installed_total").await;
            env.cluster.wait_until_ready().await;
            assert_eq!(env.cluster.leader().await, to);
        }

        let terminal = CliTerminal::for_node(&mut env.cluster, new);
        assert_eq!(terminal.run_json("pushrail cluster verify")["outcome"], "agreed");

        // The third node rolls back, and then elects a leader together with the upgraded one.
        for (id, program) in [(third, &released), (new, &pushrail_binary())] {
            for setting in ["raft.election_min=1s", "raft.election_max=2s"] {
                env.cluster.node(id).add_setting(setting.to_owned());
            }
            restart_with(&mut env, id, program).await;
        }
        env.cluster.kill(old);
        env.cluster.leader_among(&[new, third]).await;
        env.cluster.node(old).set_program(&pushrail_binary());
        env.cluster.restart(old);
        env.cluster.wait_until_ready().await;
        let rejected = env.cluster.api(new).raise_format().await.unwrap_err();
        assert!(
            rejected.message().contains(&format!("node {third}")),
            "{rejected}"
        );

        restart_with(&mut env, third, &pushrail_binary()).await;
        wait_for_versions(&env, [VERSION; 3]).await;
        assert_eq!(env.api().raise_format().await.unwrap(), NEWEST_FORMAT);
        assert_old_binary_rejects_directory(&mut env, &released).await;
    }
}

/// Drains and resumes the leader `from`, and checks that `to` leads in the very next term.
async fn assert_hands_over(env: &mut TestEnv, from: u64, to: u64) {
    let before = env.cluster.api(from).status().await.unwrap();
    assert_eq!(before.leader_node, from);

    drain_node(env, from).await;

    assert_eq!(env.cluster.leader_among(&[from, to]).await, to);
    assert_eq!(env.cluster.api(to).status().await.unwrap().term, before.term + 1);
    let client = Client::new([env.cluster.node(from).client_address().to_string()]).unwrap();
    client
        .resume_node(ResumeNodeRequest { node: from })
        .await
        .unwrap();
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
    // The file starts with its version, which the node raises shortly after the format.
    let identity = env.cluster.node(downgraded).data_dir().join("identity");
    eventually("the directory records the format", WAIT_TIMEOUT, || async {
        let version = u32::from(std::fs::read(&identity).unwrap()[0]);
        (version == NEWEST_FORMAT + 2)
            .then_some(())
            .ok_or(version.to_string())
    })
    .await;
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
        restart_with(env, id, program).await;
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

async fn restart_with(env: &mut TestEnv, id: u64, program: &Path) {
    env.cluster.node(id).terminate(WAIT_TIMEOUT).await;
    env.cluster.node(id).set_program(program);
    env.cluster.restart(id);
    env.cluster.wait_until_ready().await;
}
