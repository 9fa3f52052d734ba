//! Tests nodes whose stderr is full, closed or not being read. Log lines are dropped and counted, the nodes keep
//! serving and stop on request, and no command panics.

use std::fs::File;
use std::io::{Write as _, pipe};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

use harness::api_client::event;
use harness::behaviour::Behaviour;
use harness::cluster::{Cluster, Shape};
use harness::eventually::eventually;
use harness::http::get;
use harness::process::{OnHarnessExit, Process, pushrail_binary};
use tempfile::TempDir;

use crate::world::{SOON, World};

/// A named pipe and its reader.
struct Pipe {
    directory: TempDir,
    reader: Process,
}

impl Pipe {
    /// Creates a named pipe, and starts the shell command `reader` with the pipe as its stdin.
    fn to(reader: &str) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("pipe");
        let made = Command::new("mkfifo").arg(&path).status().unwrap();
        assert!(made.success());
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
async fn serves(mut world: World) {
    let hook = world.webhook("acme", "orders", Behaviour::default()).await;
    world
        .api()
        .publish(event("acme", "orders.paid", "1"))
        .await
        .unwrap();
    world.arrived(&hook, 1).await;

    let leader = world.cluster.leader().await;
    world.cluster.kill(leader);
    eventually("the others go on", SOON, || async {
        let published = world.api().publish(event("acme", "orders.paid", "2")).await;
        published.map(drop).map_err(|status| status.to_string())
    })
    .await;
    world.arrived(&hook, 2).await;

    for address in world.cluster.http_addresses() {
        eventually("dropped lines are counted", SOON, || async {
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
    for id in world.cluster.running() {
        let asked = Instant::now();
        let ended = world.cluster.node(id).terminate(SOON).await;
        assert_eq!(ended.code(), Some(0));
        let took = asked.elapsed();
        assert!(took < Duration::from_secs(20), "node {id} took {took:?} to end");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_serve_while_their_log_has_no_room() {
    serves(World::of(Shape::three().stderr("/dev/full")).await).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_serve_when_the_reader_of_their_log_has_ended() {
    let mut pipe = Pipe::to("cat");
    let world = World::of(Shape::three().stderr(pipe.path())).await;

    pipe.reader.kill();

    serves(world).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nodes_serve_while_the_reader_of_their_log_reads_nothing() {
    // The reader keeps the pipe open, so a writer blocks once the pipe is full.
    let pipe = Pipe::to("sleep 1000");
    let shape = Shape::three().stderr(pipe.path()).set("log.level=trace");

    serves(World::of(shape).await).await;
}

/// Returns two outputs that reject writes: a full device and a closed pipe.
fn outputs() -> [Stdio; 2] {
    let full = File::options().write(true).open("/dev/full").unwrap();
    let (reader, closed) = pipe().unwrap();
    drop(reader);
    [full.into(), closed.into()]
}

#[tokio::test(flavor = "multi_thread")]
async fn no_command_panics_where_its_output_is_not_taken() {
    let mut cluster = Cluster::start(Shape::three().nodes(1)).await;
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
        for ((stdout, stderr), code) in outputs().into_iter().zip(outputs()).zip(codes) {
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
fn a_node_that_cannot_start_ends_also_where_its_reason_is_not_read() {
    let (reader, mut stuck) = pipe().unwrap();
    let stderr = stuck.try_clone().unwrap();
    // Write more than the pipe can hold, so that the pipe stays full until its read end is closed.
    std::thread::spawn(move || stuck.write_all(&[b'x'; 1 << 20]));

    let asked = Instant::now();
    let ended = Command::new(pushrail_binary())
        .args(["serve", "--set", "nothing=1"])
        .stdout(Stdio::null())
        .stderr(stderr)
        .status()
        .unwrap();

    assert_eq!(ended.code(), Some(2));
    assert!(asked.elapsed() < Duration::from_secs(10), "{:?}", asked.elapsed());
    drop(reader);
}
