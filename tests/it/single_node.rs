//! Tests `pushrail serve --single-node`: its first start, restarts, crashes, and the directories that it must reject.
//! `tests/deploy/single.py` tests it with the packaged configuration, and grows it to three nodes.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::time::Instant;

use harness::eventually::eventually;
use harness::http::{Method, get, request, send};
use harness::ports::ReservedPort;
use harness::process::{OnHarnessExit, Process, Signal, log_tail, pushrail_binary};
use harness::receiver::Receiver;
use serde_json::Value;
use tempfile::TempDir;

use crate::terminal::{Terminal, has};
use crate::world::SOON;

const FLAG: &str = "--single-node";

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_volume_becomes_a_protected_cluster_that_a_restart_reuses() {
    let volume = Volume::new();
    let receiver = Receiver::start().await;
    fs::create_dir_all(volume.path("lost+found")).unwrap();
    volume.cli(&format!("config check {FLAG} --data-dir data"));

    let mut node = volume.start_ready(&[FLAG]).await;

    let secrets = ["first-key", "credential-keys"].map(|name| volume.secret(name));
    for name in ["secrets/first-key", "secrets/credential-keys"] {
        let mode = fs::metadata(volume.path(name)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{name}");
    }
    assert_eq!(get(volume.http.address(), "/v1/tenants").await.unwrap().0, 401);
    let listing = request(Method::GET, volume.http.address(), "/v1/tenants").bearer_auth(&secrets[0]);
    assert_eq!(send(listing).await.unwrap().0, 200);
    volume.cli("tenants create acme");
    volume.cli(&format!(
        "destinations create shop --url {}",
        receiver.url("/shop")
    ));
    volume.cli("routes create --pattern '**' --destination shop");
    has(&volume.cli("destinations get shop"), "key-1");
    has(&volume.cli("doctor"), "the cluster is a single node");
    let cluster = volume.status()["cluster"].clone();
    has(
        &volume.twin().rejects(&[FLAG], 1).await,
        "another process is using",
    );

    node.kill();
    let mut node = volume.start_ready(&[FLAG]).await;

    let event = volume.cli("publish --type order.paid --data '{}' -o name");
    eventually("the event arrives", SOON, || async {
        receiver
            .taken("/shop")
            .get(&event)
            .copied()
            .ok_or("not yet".to_owned())
    })
    .await;
    assert_eq!(volume.status()["cluster"], cluster);
    assert_eq!(
        ["first-key", "credential-keys"].map(|name| volume.secret(name)),
        secrets
    );
    let log = log_tail(&volume.log(), 10_000);
    has(&log, "secrets/first-key");
    for secret in &secrets {
        assert!(!log.contains(secret.trim_start_matches("key-1:")), "{log}");
    }

    // Deleting the first key revokes it permanently.
    node.signal(Signal::Term);
    assert!(node.wait_for_exit(SOON).await.unwrap().success());
    fs::remove_file(volume.path("secrets/first-key")).unwrap();
    let _node = volume.start_ready(&[FLAG]).await;
    assert!(!volume.path("secrets/first-key").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_first_start_that_is_killed_keeps_its_key_and_is_continued() {
    for file in ["secrets", "secrets/first-key", "identity", "state", "seals"] {
        let volume = Volume::new();
        let mut node = volume.start(&[FLAG]);
        // Poll without pausing, because each step of the first start takes only milliseconds.
        let until = Instant::now() + SOON;
        while !volume.path(file).exists() {
            assert!(
                Instant::now() < until,
                "no {file}: {}",
                log_tail(&volume.log(), 20)
            );
            std::thread::yield_now();
        }
        node.kill();
        let key = fs::read_to_string(volume.path("secrets/first-key"));

        let _node = volume.start_ready(&[FLAG]).await;

        volume.cli("tenants create acme");
        if let Ok(key) = key {
            assert_eq!(volume.secret("first-key"), key.trim(), "killed at {file}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_restore_does_not_read_the_api_key_file_that_was_lost_with_the_data() {
    let volume = Volume::new();
    let mut node = volume.start_ready(&[FLAG]).await;
    volume.cli("cluster backup --to backup");
    node.kill();
    volume.terminal().runs("mv data lost");

    volume.cli("doctor --data-dir backup");
    let restored = volume.cli("cluster restore --from backup --data-dir data --member 1=a:1,a:2,a:3");

    has(&restored, "new cluster");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_partly_deleted_directory_never_gets_a_new_cluster() {
    let volume = Volume::new();
    volume.start_ready(&[FLAG]).await.kill();
    let terminal = volume.terminal();
    terminal.runs("mv data whole");

    for (deleted, code, error) in [
        ("secrets", 2, "credential-keys is missing"),
        ("identity", 2, "is not empty"),
        (
            "identity log seals snapshots state watermark LOCK",
            2,
            "it contains `secrets`",
        ),
        ("log", 65, "restore a backup"),
    ] {
        terminal.runs(&format!(
            "rm -rf data; cp -a whole data; cd data; rm -r {deleted}"
        ));
        let before = terminal.runs("find data | sort");

        let log = volume.rejects(&[FLAG], code).await;

        has(&log, error);
        assert_eq!(terminal.runs("find data | sort"), before);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_waits_for_its_cluster_does_not_form_one() {
    let volume = Volume::new();
    let mut node = volume.start(&["--node-id=1"]);
    volume.logs("node started").await;
    node.kill();
    fs::remove_file(volume.log()).unwrap();
    volume
        .terminal()
        .runs("echo k:$(head -c 32 /dev/urandom | base64) >ring");
    let ring = format!(
        "--set=credentials.keys_file={}",
        volume.home.join("ring").display()
    );

    let _node = volume.start(&[FLAG, &ring]);

    has(&volume.logs("node started").await, "no cluster is formed");
    has(
        &get(volume.http.address(), "/readyz").await.unwrap().1,
        "not in a cluster",
    );
    assert!(!volume.path("secrets").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn the_flag_starts_a_member_of_a_grown_cluster_with_a_warning() {
    let (first, second) = (Volume::new(), Volume::new());
    let mut node = first.start_ready(&[FLAG]).await;
    let ring = format!(
        "--set=credentials.keys_file={}",
        first.path("secrets/credential-keys").display()
    );
    let _second = second.start(&["--node-id=2", &ring]);
    second.logs("node started").await;
    let addresses = [&second.peer, &second.client, &second.http].map(|port| port.address().to_string());
    first.cli(&format!("cluster add --member 2={}", addresses.join(",")));
    let cluster = first.status()["cluster"].clone();

    node.kill();
    let _node = first.start(&[FLAG]);

    first.logs("remove --single-node").await;
    let status = first.status();
    assert_eq!(status["cluster"], cluster);
    assert_eq!(status["members"].as_array().unwrap().len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_configuration_file_can_name_the_key_file_and_the_certificates_names() {
    let volume = Volume::new();
    let [file, key] = ["node.toml", "key"].map(|name| volume.home.join(name).display().to_string());
    let text =
        format!("single_node = true\nauth.bootstrap_key_file = \"{key}\"\ntls.names = [\"events.test\"]\n");
    fs::write(&file, text).unwrap();
    volume.cli("config check --config node.toml --data-dir data");

    let _node = volume.start_ready(&["--config", &file]).await;

    let port = volume.http.address().port();
    let curl = |host: &str| {
        format!(
            "curl -fsS --noproxy '*' --cacert data/secrets/ca.crt --resolve {host}:{port}:127.0.0.1 \
             -H \"authorization: Bearer $(cat key)\" https://{host}:{port}/v1/tenants"
        )
    };
    volume.terminal().runs(&curl("events.test"));
    volume.terminal().runs(&curl("localhost"));
    // With this exit code, curl reports that the certificate is not valid for the name.
    volume.terminal().exits(60, &curl("other.test"));
    assert!(!volume.path("secrets/first-key").exists());
}

/// The data directory and the ports of one node. The data directory is `data` in `home`.
struct Volume {
    home: PathBuf,
    client: ReservedPort,
    peer: ReservedPort,
    http: ReservedPort,
    _directory: Option<TempDir>,
}

impl Volume {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self::at(directory.path().to_owned(), Some(directory))
    }

    /// Returns the same directory with other ports.
    fn twin(&self) -> Self {
        Self::at(self.home.clone(), None)
    }

    fn at(home: PathBuf, directory: Option<TempDir>) -> Self {
        Self {
            home,
            client: ReservedPort::reserve(),
            peer: ReservedPort::reserve(),
            http: ReservedPort::reserve(),
            _directory: directory,
        }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.home.join("data").join(name)
    }

    fn secret(&self, name: &str) -> String {
        let text = fs::read_to_string(self.path("secrets").join(name)).unwrap();
        text.trim().to_owned()
    }

    fn log(&self) -> PathBuf {
        self.home.join(format!("{}.log", self.http.address().port()))
    }

    fn start(&self, flags: &[&str]) -> Process {
        let mut args = vec![
            "serve".to_owned(),
            format!("--data-dir={}", self.home.join("data").display()),
            format!("--listen={}", self.client.address()),
            format!("--peer-listen={}", self.peer.address()),
            format!("--http-listen={}", self.http.address()),
            "--set=delivery.allowed_networks=127.0.0.0/8".to_owned(),
            "--set=disk.reserve=16MiB".to_owned(),
        ];
        args.extend(flags.iter().map(|flag| (*flag).to_owned()));
        Process::spawn(&pushrail_binary(), &args, OnHarnessExit::Kill, &self.log()).unwrap()
    }

    async fn start_ready(&self, flags: &[&str]) -> Process {
        let announcements = || {
            let log = fs::read_to_string(self.log()).unwrap_or_default();
            log.matches("the single node is ready").count()
        };
        let before = announcements();
        let node = self.start(flags);
        eventually("the node is ready", SOON, || async {
            (announcements() > before)
                .then_some(())
                .ok_or_else(|| log_tail(&self.log(), 20))
        })
        .await;
        node
    }

    /// Starts a node that must exit with this code, and returns its log.
    async fn rejects(&self, flags: &[&str], code: i32) -> String {
        fs::write(self.log(), "").unwrap();
        let status = self.start(flags).wait_for_exit(SOON).await.unwrap();
        let log = log_tail(&self.log(), 20);
        assert_eq!(status.code(), Some(code), "{log}");
        log
    }

    /// Waits until the log contains this string, and returns the log.
    async fn logs(&self, message: &str) -> String {
        eventually(message, SOON, || async {
            let log = log_tail(&self.log(), 1000);
            if log.contains(message) { Ok(log) } else { Err(log) }
        })
        .await
    }

    fn terminal(&self) -> Terminal {
        Terminal::without_cluster(&self.home)
    }

    /// Runs the command line with the first key, and returns its output.
    fn cli(&self, command: &str) -> String {
        let server = self.client.address();
        let variables = format!("PUSHRAIL_SERVER={server} PUSHRAIL_API_KEY_FILE=data/secrets/first-key");
        self.terminal().runs(&format!("{variables} pushrail {command}"))
    }

    fn status(&self) -> Value {
        serde_json::from_str(&self.cli("cluster status -o json")).unwrap()
    }
}
