//! Tests nodes whose stderr is full, closed or not being read. Log lines are dropped and counted, the nodes keep
//! serving and stop on request, and no command panics.

use std::fs::File;
use std::io::{Write as _, pipe};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use harness::api_client::event;
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::http::get;
use harness::process::{OnHarnessExit, Process, pushrail_binary};
use harness::response_script::ResponseScript;
use tempfile::TempDir;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// A named pipe and its reader.
struct NamedPipe {
    directory: TempDir,
    reader: Process,
}

impl NamedPipe {
    /// Creates a named pipe, and starts the shell command `reader` with the pipe as its stdin.
    fn with_reader(reader: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("pipe");
        let created = Command::new("mkfifo").arg(&path).status().unwrap();
        assert!(created.success());
        let script = format!("exec {reader} <'{}'", path.display());
        let args = ["-c".to_owned(), script];
        let log = directory.path().join("log");
        let reader = Process::spawn(Path::new("sh"), &args, OnHarnessExit::Kill, &log).unwrap();
        Self { directory, reader }
    }

    fn path(&self) -> PathBuf {
        self.directory.path().join("pipe")
    }
}

/// Checks that events arrive even after the leader has died, and that the other nodes report dropped lines and exit
/// soon after SIGTERM.
async fn assert_cluster_keeps_serving(mut env: TestEnv) {
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    env.api()
        .publish(event("acme", "orders.paid", "1"))
        .await
        .unwrap();
    env.wait_for_events(&hook, 1).await;

    let leader = env.cluster.leader().await;
    env.cluster.kill(leader);
    eventually("the others go on", WAIT_TIMEOUT, || async {
        let published = env.api().publish(event("acme", "orders.paid", "2")).await;
        published.map(drop).map_err(|status| status.to_string())
    })
    .await;
    env.wait_for_events(&hook, 2).await;

    for address in env.cluster.http_addresses() {
        eventually("dropped lines are counted", WAIT_TIMEOUT, || async {
            let (_, text) = get(address, "/metrics").await?;
            let name = "pushrail_log_lines_dropped_total ";
            let count = text.lines().find_map(|line| line.strip_prefix(name));
            count
                .is_some_and(|count| count != "0")
                .then_some(())
                .ok_or(format!("{count:?}"))
        })
        .await;
    }
    for id in env.cluster.running_nodes() {
        let requested_at = Instant::now();
        let ended = env.cluster.node(id).terminate(WAIT_TIMEOUT).await;
        assert_eq!(ended.code(), Some(0));
        let took = requested_at.elapsed();
        assert!(took < Duration::from_secs(20), "node {id} took {took:?} to end");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_serve_when_stderr_is_full() {
    assert_cluster_keeps_serving(
        TestEnv::start(ClusterOptions::three_nodes().with_stderr("/dev/full")).await,
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_serve_when_stderr_is_closed() {
    let mut pipe = NamedPipe::with_reader("cat");
    let env = TestEnv::start(ClusterOptions::three_nodes().with_stderr(pipe.path())).await;

    pipe.reader.kill();

    assert_cluster_keeps_serving(env).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_serve_when_stderr_is_not_read() {
    // The reader keeps the pipe open, so a writer blocks once the pipe is full.
    let pipe = NamedPipe::with_reader("sleep 1000");
    let options = ClusterOptions::three_nodes()
        .with_stderr(pipe.path())
        .with_setting("log.level=trace");

    assert_cluster_keeps_serving(TestEnv::start(options).await).await;
}

/// Returns two outputs that reject writes: a full device and a closed pipe.
fn unwritable_outputs() -> [Stdio; 2] {
    let full = File::options().write(true).open("/dev/full").unwrap();
    let (reader, closed) = pipe().unwrap();
    drop(reader);
    [full.into(), closed.into()]
}

#[tokio::test(flavor = "multi_thread")]
async fn commands_do_not_panic_on_unwritable_output() {
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    cluster.api(1).create_tenant("acme").await.unwrap();
    let server = cluster.node(1).client_address().to_string();
    for (line, codes) in [
        ("--help", [0, 0]),
        ("--version", [0, 0]),
        ("serve --help", [0, 0]),
        ("serve --node-id none", [2, 2]),
        ("serve --set nothing=1", [2, 2]),
        ("completion bash", [1, 0]),
        ("config print --node-id 1 --data-dir d", [1, 0]),
        ("kinds list", [1, 0]),
        ("tenants get acme", [1, 0]),
        ("tenants list", [1, 0]),
        ("cluster status", [1, 0]),
        ("publish --tenant acme --type a.b --data 1", [1, 0]),
        ("events get evt_1 --tenant acme", [2, 2]),
    ] {
        for ((stdout, stderr), code) in unwritable_outputs()
            .into_iter()
            .zip(unwritable_outputs())
            .zip(codes)
        {
            let ended = Command::new(pushrail_binary())
                .args(line.split_whitespace())
                .env("PUSHRAIL_SERVER", &server)
                .stdin(Stdio::null())
                .stdout(stdout)
                .stderr(stderr)
                .status()
                .unwrap();

            assert_eq!(ended.code(), Some(code), "`{line}`");
        }
    }
}

#[test]
fn failed_start_exits_even_if_stderr_blocks() {
    let (reader, mut stuck) = pipe().unwrap();
    let stderr = stuck.try_clone().unwrap();
    // Write more than the pipe can hold, so that the pipe stays full until its read end is closed.
    std::thread::spawn(move || stuck.write_all(&[b'x'; 1 << 20]));

    let requested_at = Instant::now();
    let ended = Command::new(pushrail_binary())
        .args(["serve", "--set", "nothing=1"])
        .stdout(Stdio::null())
        .stderr(stderr)
        .status()
        .unwrap();

    assert_eq!(ended.code(), Some(2));
    assert!(
        requested_at.elapsed() < Duration::from_secs(10),
        "{:?}",
        requested_at.elapsed()
    );
    drop(reader);
}
