//! The disk reserve, and small file systems that really fill up.

use std::fs;
use std::io::Write as _;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use harness::api_client::{event, incompressible};
use harness::behaviour::Behaviour;
use harness::cluster::{Cluster, Shape};
use harness::eventually::eventually;
use harness::http;
use harness::process::{Outlives, Process};
use harness::receiver::Receiver;
use pushrail_api::{Accepted, failure};
use tonic::Code;

use crate::terminal::{Terminal, has};
use crate::world::{SOON, World, metric_rises};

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
async fn a_full_disk_stops_only_its_node_and_everything_comes_back_with_the_space() {
    let can_mount = Command::new("unshare").args(["-rm", "true"]).status();
    if !can_mount.is_ok_and(|status| status.success()) {
        // A closed stderr is no error.
        return drop(writeln!(
            std::io::stderr(),
            "skipped: `unshare -rm` does not work here"
        ));
    }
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
    // It may be refused, if node 3 leads.
    world
        .api()
        .publish(event("acme", "hook.made", incompressible(1, 100_000)))
        .await
        .ok();
    assert_eq!(
        world.cluster.node(3).process().end(SOON).await.unwrap().code(),
        Some(74)
    );
    world.cluster.kill(3);
    has(
        &terminal.exits(1, "pushrail doctor --data-dir node-3"),
        "the disk has only",
    );
    terminal.says(PUBLISH, "evt_").await;
    // A supervisor tries again while the disk is still full.
    world.cluster.restart(3);
    assert_eq!(
        world.cluster.node(3).process().end(SOON).await.unwrap().code(),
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

/// A file system of 64 MiB in the mount namespace of a process, with which it ends.
struct SmallDisk {
    root: PathBuf,
    _holder: Process,
}

impl SmallDisk {
    /// Puts a node's data directory on a new one.
    async fn under(cluster: &mut Cluster, id: u64) -> Self {
        let point = cluster.directory().join(format!("disk-{id}"));
        fs::create_dir(&point).unwrap();
        let script = r#"mount -t tmpfs -o size=64m none "$0" && mkdir "$0/data" && exec tail -f /dev/null"#;
        let args = ["-rm", "sh", "-c", script, point.to_str().unwrap()].map(String::from);
        let holder = Process::spawn(
            "unshare".as_ref(),
            &args,
            Outlives::Nothing,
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

    /// Lets another file take so much of it, or all that is left.
    fn fill(&self, mebibytes: usize) {
        if let Err(error) = fs::write(self.root.join("filler"), vec![1; mebibytes << 20]) {
            assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
        }
    }
}
