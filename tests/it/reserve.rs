//! Tests the disk reserve, and nodes on small file systems that really fill up.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use futures::future::join_all;
use harness::api_client::{event, incompressible};
use harness::audit::settled;
use harness::behaviour::Behaviour;
use harness::cluster::{Cluster, Shape};
use harness::eventually::eventually;
use harness::http;
use harness::process::{OnHarnessExit, Process};
use harness::receiver::Receiver;
use pushrail_api::{Accepted, failure, v1};
use tonic::Code;

use crate::retention::seconds_later;
use crate::snapshots::{SHORT_LOG, arriving, figure, others, outlast_the_log};
use crate::terminal::{Terminal, has};
use crate::world::{SOON, World, logs, metric_rises};

const PUBLISH: &str = "pushrail publish --type hook.made --data 1";

#[tokio::test(flavor = "multi_thread")]
async fn publishes_are_refused_only_where_the_nodes_with_room_are_no_majority() {
    let mut world = World::of(Shape::three().set("disk.reserve=1MiB")).await;
    let hook = world.webhook("acme", "hook", Behaviour::default()).await;
    world.api().pause("acme", "hook").await.unwrap();
    let terminal = Terminal::of(&mut world);

    for id in [1, 2] {
        terminal.publish("{}");
        world.cluster.node(id).terminate(SOON).await;
        world.cluster.node(id).set("disk.reserve=1048576GiB".to_owned());
        world.cluster.restart(id);
        world.cluster.ready().await;
        terminal
            .says("pushrail doctor", &format!("error: node {id} has"))
            .await;
    }

    for id in world.cluster.ids() {
        metric_rises(&mut world.cluster, id, "pushrail_disk_reserve_reached").await;
        let refused = world
            .cluster
            .api(id)
            .publish(event("acme", "hook.made", "{}"))
            .await
            .unwrap_err();
        assert_eq!(refused.code(), Code::ResourceExhausted);
        assert_eq!(failure::reason(&refused).as_deref(), Some("DISK_RESERVE"));
        assert_eq!(failure::accepted(&refused), Some(Accepted::No));
    }
    let (_, page) = http::get(world.cluster.node(3).http_address(), "/console/cluster")
        .await
        .unwrap();
    has(&page, "Disk free");
    has(&page, "disk nearly full");
    world.api().resume("acme", "hook").await.unwrap();
    world.arrived(&hook, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_that_start_below_their_reserve_accept_no_event() {
    let mut world = World::of(Shape::three().set("disk.reserve=1MiB")).await;
    world.api().create_tenant("acme").await.unwrap();
    for id in world.cluster.ids() {
        world.cluster.node(id).terminate(SOON).await;
        world.cluster.node(id).set("disk.reserve=1048576GiB".to_owned());
    }

    for id in world.cluster.ids() {
        world.cluster.restart(id);
    }

    let apis = world.cluster.apis();
    let publish_until_ready = apis.iter().map(|api| {
        eventually("all members have a lease", SOON, || async {
            let status = api.status().await;
            let refused = api.publish(event("acme", "hook.made", "{}")).await.unwrap_err();
            let members = status.map_err(|status| status.to_string())?.members;
            let ready = members.iter().all(|member| member.lease_remaining.is_some());
            (ready && refused.code() == Code::ResourceExhausted)
                .then_some(())
                .ok_or(refused.to_string())
        })
    });
    let first_publish = apis.iter().map(|api| {
        eventually("the node responds", SOON, || async {
            let refused = api.publish(event("acme", "hook.made", "{}")).await.unwrap_err();
            failure::reason(&refused).ok_or(refused.to_string())
        })
    });
    let (_, reasons) = tokio::join!(join_all(publish_until_ready), join_all(first_publish));
    assert_eq!(reasons, ["DISK_RESERVE"; 3]);
}

/// Tests that mount a file system. `tests/run` skips this module if the machine does not allow that.
mod small_disk {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_full_disk_stops_only_its_node_and_everything_comes_back_with_the_space() {
        let mut cluster = Cluster::unformed(Shape::three().set("disk.reserve=32MiB")).await;
        let (second, third) = (
            SmallDisk::under(&mut cluster, 2).await,
            SmallDisk::under(&mut cluster, 3).await,
        );
        cluster.ids().into_iter().for_each(|id| cluster.restart(id));
        cluster.form().await;
        cluster.ready().await;
        let mut world = World {
            cluster,
            receiver: Receiver::start().await.into(),
            endpoints: Vec::new(),
        };
        world.webhook("acme", "hook", Behaviour::default()).await;
        let terminal = Terminal::of(&mut world);

        third.fill(64);
        // This publish makes node 3 write to its full disk. The call may fail if node 3 is the leader.
        world
            .api()
            .publish(event("acme", "hook.made", incompressible(1, 100_000)))
            .await
            .ok();
        assert_eq!(
            world
                .cluster
                .node(3)
                .process()
                .wait_for_exit(SOON)
                .await
                .unwrap()
                .code(),
            Some(74)
        );
        world.cluster.kill(3);
        has(
            &terminal.exits(1, "pushrail doctor --data-dir node-3"),
            "the disk has only",
        );
        terminal.says(PUBLISH, "evt_").await;
        // Restart the node while its disk is still full, as a supervisor would.
        world.cluster.restart(3);
        assert_eq!(
            world
                .cluster
                .node(3)
                .process()
                .wait_for_exit(SOON)
                .await
                .unwrap()
                .code(),
            Some(74)
        );
        world.cluster.kill(3);
        second.fill(33);
        terminal.says(PUBLISH, "disk.reserve").await;

        second.fill(0);
        terminal.says(PUBLISH, "evt_").await;
        third.fill(0);
        world.cluster.restart(3);
        world.cluster.ready().await;
        assert_eq!(terminal.json("pushrail cluster verify")["outcome"], "agreed");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn deleted_events_free_their_space_while_the_disk_is_at_its_reserve() {
        const EVENTS: usize = 16;
        let shape = Shape::three().nodes(1).settable_walls();
        let (mut world, disk) = on_a_small_disk(shape.set("disk.reserve=1MiB"), 1).await;
        let kept = world.webhook("acme", "hook", Behaviour::default()).await;
        world.webhook("expired", "hook", Behaviour::default()).await;
        world.webhook("discarded", "hook", Behaviour::always(401)).await;
        world.webhook("removed", "hook", Behaviour::default()).await;
        let (api, terminal) = (world.api(), Terminal::of(&mut world));
        for tenant in ["acme", "removed"] {
            api.pause(tenant, "hook").await.unwrap();
        }
        // Publish 4 MiB for each tenant, interleaved, so that the tenants' payloads share the same files.
        let tenants = ["acme", "expired", "discarded", "removed"];
        for (seed, tenant) in (0..).zip(tenants.repeat(EVENTS)) {
            let large = event(tenant, "hook.made", incompressible(seed, 256 * 1024));
            api.publish(large).await.unwrap();
        }
        settled(&api, &world.endpoints[1..3], SOON).await.unwrap();
        for tenant in ["discarded", "removed"] {
            terminal.runs(&format!("pushrail tenants update {tenant} --keep-events 1d"));
        }
        world.cluster.node(1).terminate(SOON).await;
        disk.leave(16);
        world.cluster.node(1).set("disk.reserve=20MiB".to_owned());
        seconds_later(&mut world, 3 * 86_400).await;
        has(&terminal.fails(PUBLISH), "disk.reserve");

        terminal.runs("pushrail tenants update expired --keep-events 1d");
        terminal.runs("pushrail destinations delete hook --tenant removed --yes");
        terminal.runs("pushrail tenants delete removed --yes");
        let discard = v1::StartDeadLetterJobRequest {
            tenant: "discarded".to_owned(),
            kind: v1::DeadLetterJobKind::Discard.into(),
            destination: "hook".to_owned(),
            ..v1::StartDeadLetterJobRequest::default()
        };
        world.api().dead_letters().start_job(discard).await.unwrap();

        let address = world.cluster.node(1).http_address();
        eventually("only the kept payloads are on disk", SOON, || async {
            let bytes = figure(address, "pushrail_rocksdb_blob_bytes").await?;
            (bytes >> 20 == 4).then_some(()).ok_or(format!("{bytes} bytes"))
        })
        .await;
        terminal.says(PUBLISH, "evt_").await;
        world.api().resume("acme", "hook").await.unwrap();
        world.arrived(&kept, EVENTS + 1).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_snapshot_that_does_not_fit_is_rejected_and_offered_again_later() {
        let shape = Shape::three().set("disk.reserve=1MiB").set(SHORT_LOG);
        let (mut world, disk) = on_a_small_disk(shape, 3).await;
        world.cluster.node(3).terminate(SOON).await;
        let leader = world.cluster.leader().await;
        let api = world.cluster.api(leader);
        api.create_tenant("acme").await.unwrap();
        for seed in 0..40 {
            let large = event("acme", "hook.made", incompressible(seed, 256 * 1024));
            api.publish(large).await.unwrap();
        }
        outlast_the_log(&api, &others(&mut world, &[3])).await;
        disk.leave(8);

        world.cluster.restart(3);

        let cause = "the snapshot does not fit on the disk";
        logs(&mut world.cluster, 3, cause).await;
        let log = logs(&mut world.cluster, leader, r#""retry_in_seconds":2"#).await;
        has(&log, cause);
        let address = world.cluster.node(leader).http_address();
        assert_eq!(figure(address, "pushrail_snapshot_sent_bytes_total").await, Ok(0));
        assert_eq!(arriving(&world.cluster.node(3).data_dir()), 0);
        disk.fill(0);
        world.cluster.ready().await;
        metric_rises(&mut world.cluster, 3, "pushrail_snapshots_installed_total").await;
    }
}

/// Starts a cluster in which one node has a small disk.
async fn on_a_small_disk(shape: Shape, id: u64) -> (World, SmallDisk) {
    let mut cluster = Cluster::unformed(shape).await;
    let disk = SmallDisk::under(&mut cluster, id).await;
    cluster.ids().into_iter().for_each(|id| cluster.restart(id));
    cluster.form().await;
    cluster.ready().await;
    let world = World {
        cluster,
        receiver: Receiver::start().await.into(),
        endpoints: Vec::new(),
    };
    (world, disk)
}

/// A file system of 64 MiB, mounted in the namespace of a helper process. It disappears when that process exits.
struct SmallDisk {
    root: PathBuf,
    _holder: Process,
}

impl SmallDisk {
    /// Puts a node's data directory on a new small disk.
    async fn under(cluster: &mut Cluster, id: u64) -> Self {
        let probe = Command::new("unshare").args(["-rm", "true"]).output().unwrap();
        assert!(probe.status.success(), "this test needs `unshare -rm`: {probe:?}");
        let point = cluster.directory().join(format!("disk-{id}"));
        fs::create_dir(&point).unwrap();
        let script = r#"mount -t tmpfs -o size=64m none "$0" && mkdir "$0/data" && exec tail -f /dev/null"#;
        let args = ["-rm", "sh", "-c", script, point.to_str().unwrap()].map(String::from);
        let holder = Process::spawn(
            "unshare".as_ref(),
            &args,
            OnHarnessExit::Kill,
            &point.with_extension("log"),
        )
        .unwrap();
        let root = PathBuf::from(format!("/proc/{}/root{}", holder.pid(), point.display()));
        eventually("the disk is mounted", SOON, || async {
            fs::metadata(root.join("data")).map_err(|error| error.to_string())
        })
        .await;
        symlink(root.join("data"), cluster.node(id).data_dir()).unwrap();
        Self {
            root,
            _holder: holder,
        }
    }

    /// Fills the disk until only this much space is free.
    fn leave(&self, mebibytes: u64) {
        self.fill(64);
        let filler = fs::File::options().write(true).open(self.root.join("filler"));
        let filler = filler.unwrap();
        let length = filler.metadata().unwrap().len();
        filler.set_len(length - (mebibytes << 20)).unwrap();
    }

    /// Writes a filler file of this size, or fills the disk if less space is free.
    fn fill(&self, mebibytes: usize) {
        if let Err(error) = fs::write(self.root.join("filler"), vec![1; mebibytes << 20]) {
            assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
        }
    }
}
