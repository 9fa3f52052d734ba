//! Tests a rolling upgrade under load, and a rollback, which is possible until the data format is raised.

use std::path::Path;

use harness::behaviour::Behaviour;
use harness::cluster::{Shape, node_of};
use harness::eventually::eventually;
use harness::load::{Load, Plan};
use harness::process::pushrail_binary;
use harness::released::{NEWEST_RELEASE, data_format, program};
use pushrail_api::v1::ClusterStatusResponse;
use tonic::Code;

use crate::replicas::same_state_everywhere;
use crate::world::{SOON, World};

const VERSION: &str = env!("CARGO_PKG_VERSION");
/// The version that the newest release reports.
const RELEASED_VERSION: &str = "0.2.0";

/// Tests that need a released binary.
mod mixed_versions {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_cluster_of_the_first_release_is_upgraded_under_load_and_back_until_its_format_is_raised() {
        let aside = tempfile::tempdir().unwrap();
        let old = program("2d739e8", aside.path());
        let mut world = World::of(Shape::three().program(&old)).await;
        world.webhook("acme", "orders", Behaviour::default()).await;
        world.webhook("acme", "flaky", Behaviour::first(1, 503)).await;
        // Use one caller, because the old binary is optimised and accepts events faster than the test build applies
        // them.
        let plan = Plan {
            callers: 1,
            ..World::plan("upgrade", &world.endpoints, usize::MAX)
        };
        let load = Load::start(world.cluster.apis(), plan);
        load.reaches(200, SOON).await;

        // During the upgrade, the data stays in the format that the old version reads.
        restart_with(&mut world, &load, &pushrail_binary(), &[1]).await;
        let held = world.cluster.api(1).raise_format().await.unwrap_err();
        assert_eq!(held.code(), Code::FailedPrecondition, "{held}");
        assert!(
            held.message().contains("node 2") && held.message().contains("node 3"),
            "{held}"
        );
        assert!(!held.message().contains("node 1"), "{held}");
        restart_with(&mut world, &load, &pushrail_binary(), &[2, 3]).await;
        let refused = world.api().create_tenant("cus_9s6XKzk").await.unwrap_err();
        assert_eq!(refused.code(), Code::FailedPrecondition, "{refused}");

        // An operator rolls back, and then upgrades again.
        restart_with(&mut world, &load, &old, &[1, 2, 3]).await;
        restart_with(&mut world, &load, &pushrail_binary(), &[3, 2, 1]).await;

        let status = world.api().status().await.unwrap();
        assert_eq!(status.format, 1);
        assert!(
            status.members.iter().all(|member| member.format > 1),
            "{status:?}"
        );
        let format = world.api().raise_format().await.unwrap();
        assert!(format > 1);
        assert_eq!(
            world.api().raise_format().await.unwrap(),
            format,
            "a repeat changes nothing"
        );
        eventually("all nodes know the new format", SOON, || async {
            for api in world.cluster.apis() {
                let status = api.status().await.map_err(|status| status.to_string())?;
                if status.format != format {
                    return Err(format!("node {} has format {}", api.node(), status.format));
                }
            }
            Ok(())
        })
        .await;
        world.api().create_tenant("cus_9s6XKzk").await.unwrap();
        load.reaches(load.acknowledged() + 200, SOON).await;

        refuses_its_directory(&mut world, &old).await;

        let acknowledged = load.stop(SOON).await;
        let audit = world.audit(&world.api(), &acknowledged).await;
        audit.assert_clean();
        assert_eq!(audit.delivered, acknowledged.len());
        same_state_everywhere(&mut world.cluster).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_cluster_of_the_second_release_is_upgraded_under_load_and_back() {
        let aside = tempfile::tempdir().unwrap();
        let old = program("9aaaee1", aside.path());
        let mut world = World::of(Shape::three().program(&old)).await;
        world.webhook("acme", "orders", Behaviour::default()).await;
        world.webhook("acme", "flaky", Behaviour::first(1, 503)).await;
        let plan = Plan {
            callers: 1,
            ..World::plan("upgrade", &world.endpoints, usize::MAX)
        };
        let load = Load::start(world.cluster.apis(), plan);
        load.reaches(200, SOON).await;

        // The old release does not report its version. An upgraded node shows its own version, whichever node is the
        // leader.
        restart_with(&mut world, &load, &pushrail_binary(), &[1]).await;
        assert_eq!(
            versions(&world.cluster.api(1).status().await.unwrap()),
            [VERSION, "", ""]
        );
        restart_with(&mut world, &load, &pushrail_binary(), &[2, 3]).await;
        restart_with(&mut world, &load, &old, &[1, 2, 3]).await;
        restart_with(&mut world, &load, &pushrail_binary(), &[3, 2, 1]).await;

        let status = world.api().status().await.unwrap();
        assert_eq!((status.format, versions(&status)), (2, vec![VERSION; 3]));
        assert_eq!(world.api().raise_format().await.unwrap(), 3);
        load.reaches(load.acknowledged() + 200, SOON).await;
        refuses_its_directory(&mut world, &old).await;
        let acknowledged = load.stop(SOON).await;
        let audit = world.audit(&world.api(), &acknowledged).await;
        audit.assert_clean();
        assert_eq!(audit.delivered, acknowledged.len());
        same_state_everywhere(&mut world.cluster).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn upgrades_and_rolls_back_newest_release() {
        let directory = tempfile::tempdir().unwrap();
        let old = program(NEWEST_RELEASE, directory.path());
        let mut world = World::of(Shape::three().program(&old)).await;
        world.webhook("acme", "orders", Behaviour::default()).await;
        world.webhook("acme", "flaky", Behaviour::first(1, 503)).await;
        let plan = Plan {
            callers: 1,
            ..World::plan("upgrade", &world.endpoints, usize::MAX)
        };
        let load = Load::start(world.cluster.apis(), plan);
        load.reaches(200, SOON).await;

        restart_with(&mut world, &load, &pushrail_binary(), &[1]).await;
        wait_for_versions(&world, [VERSION, RELEASED_VERSION, RELEASED_VERSION]).await;
        restart_with(&mut world, &load, &pushrail_binary(), &[2, 3]).await;
        wait_for_versions(&world, [VERSION; 3]).await;
        // Both versions have the same data format, so even a finished upgrade can be rolled back.
        assert_eq!(
            world.api().raise_format().await.unwrap(),
            data_format(NEWEST_RELEASE)
        );
        restart_with(&mut world, &load, &old, &[3, 2, 1]).await;
        wait_for_versions(&world, [RELEASED_VERSION; 3]).await;

        let acknowledged = load.stop(SOON).await;
        let audit = world.audit(&world.api(), &acknowledged).await;
        audit.assert_clean();
        assert_eq!(audit.delivered, acknowledged.len());
        same_state_everywhere(&mut world.cluster).await;
    }
}

/// Waits until every node reports these versions for the members.
async fn wait_for_versions(world: &World, expected: [&str; 3]) {
    for api in world.cluster.apis() {
        eventually("the members report their versions", SOON, || async {
            let status = api.status().await.map_err(|status| status.to_string())?;
            let found = versions(&status);
            (found == expected)
                .then_some(())
                .ok_or_else(|| format!("{found:?}"))
        })
        .await;
    }
}

/// Checks that a rollback is impossible once the format is raised, and that the old version reports this.
async fn refuses_its_directory(world: &mut World, old: &Path) {
    world.cluster.catch_up().await;
    let refusing = world.cluster.follower().await;
    world.cluster.node(refusing).terminate(SOON).await;
    world.cluster.node(refusing).run_with(old);
    world.cluster.restart(refusing);
    let ended = world
        .cluster
        .node(refusing)
        .process()
        .wait_for_exit(SOON)
        .await
        .unwrap();
    assert!(!ended.success());
    let said = world.cluster.node(refusing).tail();
    assert!(said.contains("written by a later version"), "{said}");
    world.cluster.kill(refusing);
    world.cluster.node(refusing).run_with(&pushrail_binary());
    world.cluster.restart(refusing);
    world.cluster.ready().await;
}

fn versions(status: &ClusterStatusResponse) -> Vec<&str> {
    status
        .members
        .iter()
        .map(|member| member.version.as_str())
        .collect()
}

/// Restarts the nodes gracefully, one at a time, while callers publish.
async fn restart_with(world: &mut World, load: &Load, program: &Path, nodes: &[u64]) {
    for &id in nodes {
        world.cluster.node(id).terminate(SOON).await;
        world.cluster.node(id).run_with(program);
        world.cluster.restart(id);
        world.cluster.ready().await;
        let status = world.cluster.api(id).status().await.unwrap();
        assert!(
            status
                .members
                .iter()
                .any(|member| node_of(member) == id && member.live == Some(true))
        );
        load.reaches(load.acknowledged() + 50, SOON).await;
    }
}
