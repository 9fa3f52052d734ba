//! Tests the disk reserve, and nodes on small file systems that really fill up.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::PathBuf;
use std::process::Command;

use futures::future::join_all;
use harness::api_client::{event, incompressible_bytes};
use harness::audit::wait_until_drained;
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::http;
use harness::process::{OnHarnessExit, Process};
use harness::receiver::WebhookReceiver;
use harness::response_script::ResponseScript;
use pushrail_api::{Accepted, failure, v1};
use tonic::Code;

use crate::retention::set_clocks_seconds_ahead;
use crate::snapshots::{
    SHORT_LOG, downloaded_snapshot_bytes, http_addresses_except, publish_large_events, read_metric,
    write_until_log_purged,
};
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT, wait_for_log, wait_for_nonzero_metric};

const MISSING_BYTES: &str = "pushrail_snapshot_missing_bytes";
const PUBLISH: &str = "pushrail publish --type hook.made --data 1";

#[tokio::test(flavor = "multi_thread")]
async fn rejects_publishes_only_if_majority_lacks_space() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_setting("disk.reserve=1MiB")).await;
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::default())
        .await;
    env.api().pause("acme", "hook").await.unwrap();
    let terminal = CliTerminal::new(&mut env);

    for id in [1, 2] {
        terminal.publish("{}");
        env.cluster.node(id).terminate(WAIT_TIMEOUT).await;
        env.cluster
            .node(id)
            .add_setting("disk.reserve=1048576GiB".to_owned());
        env.cluster.restart(id);
        env.cluster.wait_until_ready().await;
        terminal
            .wait_for_output("pushrail doctor", &format!("error: node {id} has"))
            .await;
    }

    for id in env.cluster.ids() {
        wait_for_nonzero_metric(&mut env.cluster, id, "pushrail_disk_reserve_reached").await;
        let rejected = env
            .cluster
            .api(id)
            .publish(event("acme", "hook.made", "{}"))
            .await
            .unwrap_err();
        assert_eq!(rejected.code(), Code::ResourceExhausted);
        assert_eq!(failure::reason(&rejected).as_deref(), Some("DISK_RESERVE"));
        assert_eq!(failure::accepted(&rejected), Some(Accepted::No));
    }
    let (_, page) = http::get(env.cluster.node(3).http_address(), "/console/cluster")
        .await
        .unwrap();
    assert_contains(&page, "Disk free");
    assert_contains(&page, "disk nearly full");
    env.api().resume("acme", "hook").await.unwrap();
    env.wait_for_events(&hook, 2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_starting_below_reserve_reject_events() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_setting("disk.reserve=1MiB")).await;
    env.api().create_tenant("acme").await.unwrap();
    for id in env.cluster.ids() {
        env.cluster.node(id).terminate(WAIT_TIMEOUT).await;
        env.cluster
            .node(id)
            .add_setting("disk.reserve=1048576GiB".to_owned());
    }

    for id in env.cluster.ids() {
        env.cluster.restart(id);
    }

    let apis = env.cluster.apis();
    let publish_until_ready = apis.iter().map(|api| {
        eventually("all members have a lease", WAIT_TIMEOUT, || async {
            let status = api.status().await;
            let rejected = api.publish(event("acme", "hook.made", "{}")).await.unwrap_err();
            let members = status.map_err(|status| status.to_string())?.members;
            let ready = members.iter().all(|member| member.lease_remaining.is_some());
            (ready && rejected.code() == Code::ResourceExhausted)
                .then_some(())
                .ok_or(rejected.to_string())
        })
    });
    let first_publish = apis.iter().map(|api| {
        eventually("the node responds", WAIT_TIMEOUT, || async {
            let rejected = api.publish(event("acme", "hook.made", "{}")).await.unwrap_err();
            failure::reason(&rejected).ok_or(rejected.to_string())
        })
    });
    let (_, reasons) = tokio::join!(join_all(publish_until_ready), join_all(first_publish));
    assert_eq!(reasons, ["DISK_RESERVE"; 3]);
}

/// Tests that mount a file system. `tests/run` skips this module if the machine does not allow that.
mod small_disk {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn full_disk_stops_one_node_until_space_is_freed() {
        let mut cluster =
            Cluster::new_unstarted(ClusterOptions::three_nodes().with_setting("disk.reserve=32MiB")).await;
        let second = SmallDisk::mount_for_node(&mut cluster, 2).await;
        let third = SmallDisk::mount_for_node(&mut cluster, 3).await;
        cluster.ids().into_iter().for_each(|id| cluster.restart(id));
        cluster.initialize().await;
        cluster.wait_until_ready().await;
        let mut env = TestEnv {
            cluster,
            receiver: WebhookReceiver::start().await.into(),
            endpoints: Vec::new(),
        };
        env.create_webhook("acme", "hook", ResponseScript::default())
            .await;
        let terminal = CliTerminal::new(&mut env);

        third.fill(64);
        // This publish makes node 3 write to its full disk. The call may fail if node 3 is the leader.
        env.api()
            .publish(event("acme", "hook.made", incompressible_bytes(1, 100_000)))
            .await
            .ok();
        assert_eq!(
            env.cluster
                .node(3)
                .process()
                .wait_for_exit(WAIT_TIMEOUT)
                .await
                .unwrap()
                .code(),
            Some(74)
        );
        env.cluster.kill(3);
        assert_contains(
            &terminal.run_expecting_code(1, "pushrail doctor --data-dir node-3"),
            "the disk has only",
        );
        terminal.wait_for_output(PUBLISH, "evt_").await;
        // Restart the node while its disk is still full, as a supervisor would.
        env.cluster.restart(3);
        assert_eq!(
            env.cluster
                .node(3)
                .process()
                .wait_for_exit(WAIT_TIMEOUT)
                .await
                .unwrap()
                .code(),
            Some(74)
        );
        env.cluster.kill(3);
        second.fill(33);
        terminal.wait_for_output(PUBLISH, "disk.reserve").await;

        second.fill(0);
        terminal.wait_for_output(PUBLISH, "evt_").await;
        third.fill(0);
        env.cluster.restart(3);
        env.cluster.wait_until_ready().await;
        assert_eq!(terminal.run_json("pushrail cluster verify")["outcome"], "agreed");
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn deletion_frees_space_at_disk_reserve() {
        const EVENTS: usize = 16;
        let options = ClusterOptions::three_nodes().with_nodes(1).with_fake_clocks();
        let (mut env, disk) = start_with_small_disk(options.with_setting("disk.reserve=1MiB"), 1).await;
        let kept = env
            .create_webhook("acme", "hook", ResponseScript::default())
            .await;
        env.create_webhook("expired", "hook", ResponseScript::default())
            .await;
        env.create_webhook("discarded", "hook", ResponseScript::always(401))
            .await;
        env.create_webhook("removed", "hook", ResponseScript::default())
            .await;
        let api = env.api();
        let terminal = CliTerminal::new(&mut env);
        for tenant in ["acme", "removed"] {
            api.pause(tenant, "hook").await.unwrap();
        }
        // Publish 4 MiB for each tenant, interleaved, so that the tenants' payloads share the same files.
        let tenants = ["acme", "expired", "discarded", "removed"];
        for (seed, tenant) in (0..).zip(tenants.repeat(EVENTS)) {
            let large = event(tenant, "hook.made", incompressible_bytes(seed, 256 * 1024));
            api.publish(large).await.unwrap();
        }
        wait_until_drained(&api, &env.endpoints[1..3], WAIT_TIMEOUT)
            .await
            .unwrap();
        for tenant in ["discarded", "removed"] {
            terminal.run_ok(&format!("pushrail tenants update {tenant} --keep-events 1d"));
        }
        env.cluster.node(1).terminate(WAIT_TIMEOUT).await;
        disk.fill_until_free(16);
        env.cluster.node(1).add_setting("disk.reserve=20MiB".to_owned());
        set_clocks_seconds_ahead(&mut env, 3 * 86_400).await;
        assert_contains(&terminal.run_failing(PUBLISH), "disk.reserve");

        terminal.run_ok("pushrail tenants update expired --keep-events 1d");
        terminal.run_ok("pushrail destinations delete hook --tenant removed --yes");
        terminal.run_ok("pushrail tenants delete removed --yes");
        let discard = v1::StartDeadLetterJobRequest {
            tenant: "discarded".to_owned(),
            kind: v1::DeadLetterJobKind::Discard.into(),
            destination: "hook".to_owned(),
            ..v1::StartDeadLetterJobRequest::default()
        };
        env.api().dead_letters().start_job(discard).await.unwrap();

        let address = env.cluster.node(1).http_address();
        eventually("only the kept payloads are on disk", WAIT_TIMEOUT, || async {
            let bytes = read_metric(address, "pushrail_rocksdb_blob_bytes").await?;
            (bytes >> 20 == 4).then_some(()).ok_or(format!("{bytes} bytes"))
        })
        .await;
        terminal.wait_for_output(PUBLISH, "evt_").await;
        env.api().resume("acme", "hook").await.unwrap();
        env.wait_for_events(&kept, EVENTS + 1).await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn snapshot_too_large_for_disk_is_retried_later() {
        let options = ClusterOptions::three_nodes()
            .with_setting("disk.reserve=1MiB")
            .with_setting(SHORT_LOG);
        let (mut env, disk) = start_with_small_disk(options, 3).await;
        env.cluster.node(3).terminate(WAIT_TIMEOUT).await;
        let leader = env.cluster.leader().await;
        let api = env.cluster.api(leader);
        api.create_tenant("acme").await.unwrap();
        for seed in 0..40 {
            let large = event("acme", "hook.made", incompressible_bytes(seed, 256 * 1024));
            api.publish(large).await.unwrap();
        }
        write_until_log_purged(&api, &http_addresses_except(&mut env, &[3])).await;
        disk.fill_until_free(8);

        env.cluster.restart(3);

        let cause = "the snapshot does not fit on the disk";
        wait_for_log(&mut env.cluster, 3, cause).await;
        let log = wait_for_log(&mut env.cluster, leader, r#""retry_in_seconds":2"#).await;
        assert_contains(&log, cause);
        let address = env.cluster.node(leader).http_address();
        assert_eq!(
            read_metric(address, "pushrail_snapshot_sent_bytes_total").await,
            Ok(0)
        );
        assert_eq!(downloaded_snapshot_bytes(&env.cluster.node(3).data_dir()), 0);
        wait_for_nonzero_metric(&mut env.cluster, 3, MISSING_BYTES).await;
        disk.fill(0);
        env.cluster.wait_until_ready().await;
        wait_for_nonzero_metric(&mut env.cluster, 3, "pushrail_snapshots_installed_total").await;
        assert_eq!(
            read_metric(env.cluster.node(3).http_address(), MISSING_BYTES).await,
            Ok(0)
        );
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn emptied_node_receives_snapshot_that_did_not_fit() {
        let options = ClusterOptions::three_nodes()
            .with_setting("disk.reserve=1MiB")
            .with_setting(SHORT_LOG);
        let (mut env, disk) = start_with_small_disk(options, 3).await;
        let terminal = CliTerminal::new(&mut env);
        let api = env.cluster.api(1);
        env.create_webhook("acme", "hook", ResponseScript::default())
            .await;
        api.pause("acme", "hook").await.unwrap();
        let erased = terminal.publish("4711");
        publish_large_events(&api, 0..24).await;
        env.cluster.wait_until_applied().await;
        env.cluster.node(3).terminate(WAIT_TIMEOUT).await;
        publish_large_events(&api, 24..32).await;
        terminal.run_ok(&format!("pushrail events expunge {erased} --yes"));
        write_until_log_purged(&api, &http_addresses_except(&mut env, &[3])).await;
        // The snapshot needs 8 MiB and a margin of 16 MiB. The node's log and state take 6 MiB each.
        disk.fill_until_free(17);
        env.cluster.restart(3);
        wait_for_nonzero_metric(&mut env.cluster, 3, MISSING_BYTES).await;

        let cause = "needs a snapshot that does not fit on its disk";
        for command in ["pushrail doctor 2>&1; true", "pushrail cluster status 2>&1"] {
            terminal.wait_for_output(command, cause).await;
        }
        terminal.run_failing("pushrail doctor");
        let outdated = env.cluster.node(3).http_address();
        let event_path = format!("/v1/tenants/acme/events/{erased}");
        for (path, status, words) in [
            ("/readyz", 503, cause),
            ("/v1/tenants/acme/destinations", 200, "hook"),
            (event_path.as_str(), 503, "waiting for a snapshot"),
        ] {
            let response = http::get(outdated, path).await.unwrap();
            assert_contains(&response.1, words);
            assert_eq!(response.0, status, "{path}");
        }

        // These are the steps of the runbook.
        terminal
            .wait_for_output("pushrail doctor --before-stopping 3 && echo proceed", "proceed")
            .await;
        env.cluster.node(3).terminate(WAIT_TIMEOUT).await;
        terminal.run_ok("ls node-3/state/db-1/CURRENT && find node-3/ -mindepth 1 -delete");
        env.cluster.restart(3);

        env.cluster.wait_until_ready().await;
        wait_for_nonzero_metric(&mut env.cluster, 3, "pushrail_snapshots_installed_total").await;
        terminal
            .wait_for_output("pushrail cluster verify -o json", "agreed")
            .await;
        assert_eq!(
            http::get(outdated, &format!("{event_path}:explain"))
                .await
                .unwrap()
                .0,
            200
        );
    }
}

/// Starts a cluster in which one node has a small disk.
async fn start_with_small_disk(options: ClusterOptions, id: u64) -> (TestEnv, SmallDisk) {
    let mut cluster = Cluster::new_unstarted(options).await;
    let disk = SmallDisk::mount_for_node(&mut cluster, id).await;
    cluster.ids().into_iter().for_each(|id| cluster.restart(id));
    cluster.initialize().await;
    cluster.wait_until_ready().await;
    let env = TestEnv {
        cluster,
        receiver: WebhookReceiver::start().await.into(),
        endpoints: Vec::new(),
    };
    (env, disk)
}

/// A file system of 64 MiB, mounted in the namespace of a helper process. It disappears when that process exits.
struct SmallDisk {
    root: PathBuf,
    _holder: Process,
}

impl SmallDisk {
    /// Puts a node's data directory on a new small disk.
    async fn mount_for_node(cluster: &mut Cluster, id: u64) -> Self {
        let probe = Command::new("unshare").args(["-rm", "true"]).output().unwrap();
        assert!(probe.status.success(), "this test needs `unshare -rm`: {probe:?}");
        let mount_point = cluster.directory().join(format!("disk-{id}"));
        fs::create_dir(&mount_point).unwrap();
        let script = r#"mount -t tmpfs -o size=64m none "$0" && mkdir "$0/data" && exec tail -f /dev/null"#;
        let args = ["-rm", "sh", "-c", script, mount_point.to_str().unwrap()].map(String::from);
        let holder = Process::spawn(
            "unshare".as_ref(),
            &args,
            OnHarnessExit::Kill,
            &mount_point.with_extension("log"),
        )
        .unwrap();
        let root = PathBuf::from(format!("/proc/{}/root{}", holder.pid(), mount_point.display()));
        eventually("the disk is mounted", WAIT_TIMEOUT, || async {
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
    fn fill_until_free(&self, mebibytes: u64) {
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
