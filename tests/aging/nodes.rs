//! Controls the nodes' clocks and disks, and reads what the nodes use. A running cluster does not follow a clock that
//! jumps, so time advances only while all nodes are stopped.

use std::collections::HashMap;
use std::fs::{self, File};
use std::os::unix::fs::{MetadataExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use harness::api_client::{ApiClient, linearizable};
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::http;
use harness::process::{Signal, status_kib};
use harness::shim::IoCounts;
use pushrail_api::v1;

use crate::{Options, TIMEOUT};

/// The node that is measured and backed up. It is never away and never loses its disk.
pub(crate) const MEASURED: u64 = 1;
pub(crate) const KEY_RING: &str = "age:MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";
pub(crate) const DAY_SECONDS: u32 = 86_400;

pub(crate) struct Nodes {
    pub(crate) cluster: Cluster,
    /// The real time of the last midnight, which begins day 0.
    pub(crate) origin: SystemTime,
}

impl Nodes {
    /// Creates the nodes without starting them. Their logs are named after `name`.
    pub(crate) async fn new(options: &Options, name: &str, count: u64) -> Self {
        let settings = ClusterOptions::three_nodes()
            .with_nodes(count)
            .with_program(&options.program())
            .with_node_faults()
            .with_setting(&format!("credentials.keys={KEY_RING}"));
        let mut cluster = Cluster::new_unstarted(settings).await;
        for id in cluster.ids() {
            let log = options.out.join(format!("{name}-{id}.log"));
            File::create(&log).unwrap();
            symlink(log, cluster.node(id).log_path()).unwrap();
        }
        let now = UNIX_EPOCH.elapsed().unwrap().as_secs();
        let origin = UNIX_EPOCH + Duration::from_secs(now - now % u64::from(DAY_SECONDS));
        Self { cluster, origin }
    }

    /// Starts the nodes at the beginning of day 1, and forms the cluster.
    pub(crate) async fn form_cluster(&mut self) {
        self.set_clocks(1, 0.0);
        for id in self.cluster.ids() {
            self.cluster.restart(id);
        }
        self.cluster.initialize().await;
        self.cluster.wait_until_ready().await;
    }

    pub(crate) fn set_clocks(&self, day: u32, hour: f64) {
        let time = self.origin + Duration::from_secs_f64((f64::from(day) * 24.0 + hour) * 3600.0);
        let ahead = time.duration_since(SystemTime::now()).unwrap_or_default();
        for id in self.cluster.ids() {
            self.cluster.faults(id).set_clock(ahead, Duration::ZERO).unwrap();
        }
    }

    /// Adds a setting to every node, from its next start on.
    pub(crate) fn configure(&mut self, setting: &str) {
        for id in self.cluster.ids() {
            self.cluster.node(id).add_setting(setting.to_owned());
        }
    }

    /// Starts these nodes, and waits until all running nodes have caught up.
    pub(crate) async fn start(&mut self, ids: &[u64]) {
        for id in ids {
            self.cluster.restart(*id);
        }
        self.wait_for_catch_up().await;
    }

    pub(crate) async fn wait_for_catch_up(&mut self) {
        for id in self.cluster.running_nodes() {
            eventually(&format!("node {id} catches up"), TIMEOUT, || {
                self.cluster.assert_no_crashes();
                read_state(self.cluster.api(id), linearizable())
            })
            .await;
        }
    }

    /// Stops all nodes gracefully.
    pub(crate) async fn stop(&mut self) {
        self.cluster.assert_no_crashes();
        for id in self.cluster.running_nodes() {
            self.cluster.node(id).process().signal(Signal::Term);
        }
        for id in self.cluster.running_nodes() {
            self.cluster
                .node(id)
                .process()
                .wait_for_exit(TIMEOUT)
                .await
                .unwrap();
            self.cluster.kill(id);
        }
    }

    /// Gives a stopped node an empty disk. `tests/age` provides the mount namespace.
    pub(crate) fn replace_disk(&mut self, id: u64, bytes: f64) {
        let path = self.cluster.node(id).data_dir();
        if path.exists() {
            run_command(Command::new("umount").arg(&path));
        }
        fs::create_dir_all(&path).unwrap();
        mount(&path, &format!("mode=700,size={bytes:.0}"));
    }

    pub(crate) fn resize_disks(&mut self, bytes: f64) {
        for id in self.cluster.ids() {
            mount(
                &self.cluster.node(id).data_dir(),
                &format!("remount,size={bytes:.0}"),
            );
        }
    }

    /// Copies the disk of each stopped node to a disk of the same kind.
    pub(crate) fn copy_disks(&mut self) {
        for (disk, copy) in self.disks_and_copies() {
            fs::create_dir(&copy).unwrap();
            mount(&copy, "mode=700");
            run_command(Command::new("cp").arg("-aT").args([disk, copy]));
        }
    }

    /// Hides the disks of the stopped nodes behind their copies. The nodes keep their addresses, which are stored.
    pub(crate) fn mount_copies(&mut self) {
        for (disk, copy) in self.disks_and_copies() {
            run_command(Command::new("mount").arg("--bind").args([copy, disk]));
        }
    }

    pub(crate) fn unmount_copies(&mut self) {
        for (disk, _) in self.disks_and_copies() {
            run_command(Command::new("umount").arg(disk));
        }
    }

    fn disks_and_copies(&mut self) -> Vec<(PathBuf, PathBuf)> {
        let ids = self.cluster.ids().into_iter();
        ids.map(|id| self.cluster.node(id).data_dir())
            .map(|disk| (disk.clone(), disk.with_added_extension("copy")))
            .collect()
    }

    pub(crate) fn api(&self) -> ApiClient {
        self.cluster.api(MEASURED)
    }

    /// Returns the metric `pushrail_<name>`, or `None` if this version does not have it.
    pub(crate) async fn metric(&mut self, id: u64, name: &str) -> Option<f64> {
        self.wait_for_metric(id, name, |_| true).await
    }

    /// Waits until a metric meets a condition on all running nodes, unless this version does not have it.
    pub(crate) async fn wait_for_all(&mut self, name: &str, condition: impl Fn(f64) -> bool) {
        for id in self.cluster.running_nodes() {
            self.wait_for_metric(id, name, &condition).await;
        }
    }

    async fn wait_for_metric(&mut self, id: u64, name: &str, condition: impl Fn(f64) -> bool) -> Option<f64> {
        let address = self.cluster.node(id).http_address();
        let prefix = format!("pushrail_{name} ");
        eventually(name, TIMEOUT, || async {
            let (_, page) = http::get(address, "/metrics").await?;
            let value = page
                .lines()
                .find_map(|line| line.strip_prefix(&prefix)?.parse().ok());
            value
                .is_none_or(&condition)
                .then_some(value)
                .ok_or(format!("{value:?} on node {id}"))
        })
        .await
    }

    /// Waits until sealing has replaced the blob files among `files`, unless this version has no eras. The metric of
    /// unsealed eras would not do, because it may not show a new era yet.
    pub(crate) async fn wait_until_sealed(&mut self, files: &Files) {
        if self.metric(MEASURED, "state_eras").await.is_none() {
            return;
        }
        eventually("the previous era is sealed", TIMEOUT, || async {
            let mut paths = files.0.values().map(|(path, _)| path);
            let blob =
                paths.find(|path| path.extension().is_some_and(|kind| kind == "blob") && path.exists());
            blob.map_or(Ok(()), |path| Err(path.display().to_string()))
        })
        .await;
    }

    /// Counts the lines of a node's log that contain all of these strings.
    pub(crate) fn count_log_lines(&mut self, id: u64, parts: &[&str]) -> usize {
        let log = fs::read_to_string(self.cluster.node(id).log_path()).unwrap();
        log.lines()
            .filter(|line| parts.iter().all(|part| line.contains(part)))
            .count()
    }

    pub(crate) fn io_counts(&self) -> IoCounts {
        self.cluster.faults(MEASURED).io_counts().unwrap()
    }

    /// Returns the most memory that a running node uses, without its program's code and the page cache.
    pub(crate) fn memory_bytes(&mut self) -> f64 {
        let ids = self.cluster.running_nodes().into_iter();
        let sizes = ids.map(|id| status_kib(self.cluster.node(id).process().pid(), "RssAnon"));
        sizes.max().unwrap() as f64 * 1024.0
    }

    pub(crate) fn files(&mut self) -> Files {
        Files::list(&self.cluster.node(MEASURED).data_dir())
    }
}

/// The paths and sizes of files, by inode and time of modification, so that hard links count once.
#[derive(Default)]
pub(crate) struct Files(HashMap<(u64, SystemTime), (PathBuf, u64)>);

impl Files {
    /// Lists the files below a directory, and skips those that are deleted meanwhile.
    pub(crate) fn list(directory: &Path) -> Self {
        let mut files = HashMap::new();
        for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
            let Ok(file) = entry.metadata() else { continue };
            if file.is_dir() {
                files.extend(Self::list(&entry.path()).0);
            } else {
                files.insert((file.ino(), file.modified().unwrap()), (entry.path(), file.len()));
            }
        }
        Self(files)
    }

    /// Keeps only the state's table and blob files.
    pub(crate) fn into_state(mut self) -> Self {
        self.0.retain(|_, (path, _)| {
            path.extension()
                .is_some_and(|kind| kind == "sst" || kind == "blob")
        });
        self
    }

    pub(crate) fn count(&self) -> f64 {
        self.0.len() as f64
    }

    pub(crate) fn bytes(&self) -> f64 {
        self.bytes_since(&Self::default())
    }

    pub(crate) fn bytes_since(&self, earlier: &Self) -> f64 {
        let new = self.0.iter().filter(|(key, _)| !earlier.0.contains_key(key));
        new.map(|(_, (_, bytes))| bytes).sum::<u64>() as f64
    }
}

/// Makes a small read, to check that a node serves its state.
pub(crate) async fn read_state(api: ApiClient, consistency: v1::Consistency) -> Result<(), String> {
    let request = v1::ListTenantsRequest {
        page_size: 1,
        consistency: Some(consistency),
        ..Default::default()
    };
    api.tenants()
        .list(request)
        .await
        .map(drop)
        .map_err(|status| status.to_string())
}

/// Repeats an idempotent call until it succeeds, because a busy machine can cause an election at any time.
pub(crate) async fn retry<T>(description: &str, call: impl AsyncFn() -> Result<T, tonic::Status>) -> T {
    eventually(description, TIMEOUT, || async {
        call().await.map_err(|status| status.to_string())
    })
    .await
}

/// Runs a command that must succeed, and returns its output.
pub(crate) fn run_command(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}

fn mount(path: &Path, options: &str) {
    run_command(
        Command::new("mount")
            .args(["-t", "tmpfs", "-o", options, "none"])
            .arg(path),
    );
}
