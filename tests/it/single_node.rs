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
use harness::receiver::WebhookReceiver;
use serde_json::Value;
use tempfile::TempDir;

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::WAIT_TIMEOUT;

const FLAG: &str = "--single-node";

#[tokio::test(flavor = "multi_thread")]
async fn first_start_creates_secured_reusable_cluster() {
    let fixture = SingleNodeFixture::new();
    let receiver = WebhookReceiver::start().await;
    fs::create_dir_all(fixture.path("lost+found")).unwrap();
    fixture.run_cli(&format!("config check {FLAG} --data-dir data"));

    let mut node = fixture.start_ready(&[FLAG]).await;

    let secrets = ["first-key", "credential-keys"].map(|name| fixture.read_secret(name));
    for name in ["secrets/first-key", "secrets/credential-keys"] {
        let mode = fs::metadata(fixture.path(name)).unwrap().permissions().mode();
        assert_eq!(mode & 0o777, 0o600, "{name}");
    }
    assert_eq!(get(fixture.http.address(), "/v1/tenants").await.unwrap().0, 401);
    let listing = request(Method::GET, fixture.http.address(), "/v1/tenants").bearer_auth(&secrets[0]);
    assert_eq!(send(listing).await.unwrap().0, 200);
    fixture.run_cli("tenants create acme");
    fixture.run_cli(&format!(
        "destinations create shop --url {}",
        receiver.url("/shop")
    ));
    fixture.run_cli("routes create --pattern '**' --destination shop");
    assert_contains(&fixture.run_cli("destinations get shop"), "key-1");
    assert_contains(&fixture.run_cli("doctor"), "the cluster is a single node");
    let cluster = fixture.status()["cluster"].clone();
    assert_contains(
        &fixture.with_new_ports().start_expecting_exit(&[FLAG], 1).await,
        "another process is using",
    );

    node.kill();
    let mut node = fixture.start_ready(&[FLAG]).await;

    let event = fixture.run_cli("publish --type order.paid --data '{}' -o name");
    eventually("the event arrives", WAIT_TIMEOUT, || async {
        receiver
            .accepted_counts("/shop")
            .get(&event)
            .copied()
            .ok_or("not yet".to_owned())
    })
    .await;
    assert_eq!(fixture.status()["cluster"], cluster);
    assert_eq!(
        ["first-key", "credential-keys"].map(|name| fixture.read_secret(name)),
        secrets
    );
    let log = log_tail(&fixture.log_path(), 10_000);
    assert_contains(&log, "secrets/first-key");
    for secret in &secrets {
        assert!(!log.contains(secret.trim_start_matches("key-1:")), "{log}");
    }

    // Deleting the first key revokes it permanently.
    node.signal(Signal::Term);
    assert!(node.wait_for_exit(WAIT_TIMEOUT).await.unwrap().success());
    fs::remove_file(fixture.path("secrets/first-key")).unwrap();
    let _node = fixture.start_ready(&[FLAG]).await;
    assert!(!fixture.path("secrets/first-key").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn killed_first_start_resumes_with_same_key() {
    for file in ["secrets", "secrets/first-key", "identity", "state", "seals"] {
        let fixture = SingleNodeFixture::new();
        let mut node = fixture.start(&[FLAG]);
        // Poll without pausing, because each step of the first start takes only milliseconds.
        let until = Instant::now() + WAIT_TIMEOUT;
        while !fixture.path(file).exists() {
            assert!(
                Instant::now() < until,
                "no {file}: {}",
                log_tail(&fixture.log_path(), 20)
            );
            std::thread::yield_now();
        }
        node.kill();
        let key = fs::read_to_string(fixture.path("secrets/first-key"));

        let _node = fixture.start_ready(&[FLAG]).await;

        fixture.run_cli("tenants create acme");
        if let Ok(key) = key {
            assert_eq!(fixture.read_secret("first-key"), key.trim(), "killed at {file}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_does_not_need_api_key_file() {
    let fixture = SingleNodeFixture::new();
    let mut node = fixture.start_ready(&[FLAG]).await;
    fixture.run_cli("cluster backup --to backup");
    node.kill();
    fixture.terminal().run_ok("mv data lost");

    fixture.run_cli("doctor --data-dir backup");
    let restored = fixture.run_cli("cluster restore --from backup --data-dir data --member 1=a:1,a:2,a:3");

    assert_contains(&restored, "new cluster");
}

#[tokio::test(flavor = "multi_thread")]
async fn partly_deleted_directory_is_not_reinitialized() {
    let fixture = SingleNodeFixture::new();
    fixture.start_ready(&[FLAG]).await.kill();
    let terminal = fixture.terminal();
    terminal.run_ok("mv data whole");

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
        terminal.run_ok(&format!(
            "rm -rf data; cp -a whole data; cd data; rm -r {deleted}"
        ));
        let before = terminal.run_ok("find data | sort");

        let log = fixture.start_expecting_exit(&[FLAG], code).await;

        assert_contains(&log, error);
        assert_eq!(terminal.run_ok("find data | sort"), before);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn node_awaiting_cluster_does_not_form_its_own() {
    let fixture = SingleNodeFixture::new();
    let mut node = fixture.start(&["--node-id=1"]);
    fixture.wait_for_log("node started").await;
    node.kill();
    fs::remove_file(fixture.log_path()).unwrap();
    fixture
        .terminal()
        .run_ok("echo k:$(head -c 32 /dev/urandom | base64) >ring");
    let ring = format!(
        "--set=credentials.keys_file={}",
        fixture.home.join("ring").display()
    );

    let _node = fixture.start(&[FLAG, &ring]);

    assert_contains(
        &fixture.wait_for_log("node started").await,
        "no cluster is formed",
    );
    assert_contains(
        &get(fixture.http.address(), "/readyz").await.unwrap().1,
        "not in a cluster",
    );
    assert!(!fixture.path("secrets").exists());
}

#[tokio::test(flavor = "multi_thread")]
async fn single_node_flag_warns_in_larger_cluster() {
    let first = SingleNodeFixture::new();
    let second = SingleNodeFixture::new();
    let mut node = first.start_ready(&[FLAG]).await;
    let ring = format!(
        "--set=credentials.keys_file={}",
        first.path("secrets/credential-keys").display()
    );
    let _second = second.start(&["--node-id=2", &ring]);
    second.wait_for_log("node started").await;
    let addresses = [&second.peer, &second.client, &second.http].map(|port| port.address().to_string());
    first.run_cli(&format!("cluster add --member 2={}", addresses.join(",")));
    let cluster = first.status()["cluster"].clone();

    node.kill();
    let _node = first.start(&[FLAG]);

    first.wait_for_log("remove --single-node").await;
    let status = first.status();
    assert_eq!(status["cluster"], cluster);
    assert_eq!(status["members"].as_array().unwrap().len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn config_sets_key_file_and_certificate_names() {
    let fixture = SingleNodeFixture::new();
    let [file, key] = ["node.toml", "key"].map(|name| fixture.home.join(name).display().to_string());
    let text =
        format!("single_node = true\nauth.bootstrap_key_file = \"{key}\"\ntls.names = [\"events.test\"]\n");
    fs::write(&file, text).unwrap();
    fixture.run_cli("config check --config node.toml --data-dir data");

    let _node = fixture.start_ready(&["--config", &file]).await;

    let port = fixture.http.address().port();
    let curl = |host: &str| {
        format!(
            "curl -fsS --noproxy '*' --cacert data/secrets/ca.crt --resolve {host}:{port}:127.0.0.1 \
             -H \"authorization: Bearer $(cat key)\" https://{host}:{port}/v1/tenants"
        )
    };
    fixture.terminal().run_ok(&curl("events.test"));
    fixture.terminal().run_ok(&curl("localhost"));
    // With this exit code, curl reports that the certificate is not valid for the name.
    fixture.terminal().run_expecting_code(60, &curl("other.test"));
    assert!(!fixture.path("secrets/first-key").exists());
}

/// The data directory and the ports of one node. The data directory is `data` in `home`.
struct SingleNodeFixture {
    home: PathBuf,
    client: ReservedPort,
    peer: ReservedPort,
    http: ReservedPort,
    _directory: Option<TempDir>,
}

impl SingleNodeFixture {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        Self::in_directory(directory.path().to_owned(), Some(directory))
    }

    /// Returns the same directory with other ports.
    fn with_new_ports(&self) -> Self {
        Self::in_directory(self.home.clone(), None)
    }

    fn in_directory(home: PathBuf, directory: Option<TempDir>) -> Self {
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

    fn read_secret(&self, name: &str) -> String {
        let text = fs::read_to_string(self.path("secrets").join(name)).unwrap();
        text.trim().to_owned()
    }

    fn log_path(&self) -> PathBuf {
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
        Process::spawn(&pushrail_binary(), &args, OnHarnessExit::Kill, &self.log_path()).unwrap()
    }

    async fn start_ready(&self, flags: &[&str]) -> Process {
        let announcements = || {
            let log = fs::read_to_string(self.log_path()).unwrap_or_default();
            log.matches("the single node is ready").count()
        };
        let before = announcements();
        let node = self.start(flags);
        eventually("the node is ready", WAIT_TIMEOUT, || async {
            (announcements() > before)
                .then_some(())
                .ok_or_else(|| log_tail(&self.log_path(), 20))
        })
        .await;
        node
    }

    /// Starts a node that must exit with this code, and returns its log.
    async fn start_expecting_exit(&self, flags: &[&str], code: i32) -> String {
        fs::write(self.log_path(), "").unwrap();
        let status = self.start(flags).wait_for_exit(WAIT_TIMEOUT).await.unwrap();
        let log = log_tail(&self.log_path(), 20);
        assert_eq!(status.code(), Some(code), "{log}");
        log
    }

    /// Waits until the log contains this string, and returns the log.
    async fn wait_for_log(&self, message: &str) -> String {
        eventually(message, WAIT_TIMEOUT, || async {
            let log = log_tail(&self.log_path(), 1000);
            if log.contains(message) { Ok(log) } else { Err(log) }
        })
        .await
    }

    fn terminal(&self) -> CliTerminal {
        CliTerminal::without_cluster(&self.home)
    }

    /// Runs the command line with the first key, and returns its output.
    fn run_cli(&self, command: &str) -> String {
        let server = self.client.address();
        let variables = format!("PUSHRAIL_SERVER={server} PUSHRAIL_API_KEY_FILE=data/secrets/first-key");
        self.terminal().run_ok(&format!("{variables} pushrail {command}"))
    }

    fn status(&self) -> Value {
        serde_json::from_str(&self.run_cli("cluster status -o json")).unwrap()
    }
}
