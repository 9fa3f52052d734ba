//! Tests that `pushrail sandbox` starts and leaves no files behind. Its receiver must show deliveries on its web page,
//! and respond with the status that is selected on that page.

use std::fs;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::eventually::eventually;
use harness::http::{Method, get, post_json, request, send};
use harness::process::{OnHarnessExit, Process, Signal, log_tail, pushrail_binary};
use serde_json::Value;
use tempfile::TempDir;

use crate::test_env::WAIT_TIMEOUT;

const LATEST: &str = "--consistency=linearizable";

struct SandboxProcess {
    process: Process,
    info: Value,
    /// The parent directory in which the sandbox creates its temporary directory.
    parent_dir: TempDir,
}

impl SandboxProcess {
    async fn start(args: &[&str]) -> Self {
        let parent_dir = tempfile::tempdir().unwrap();
        let log = parent_dir.path().join("said");
        let temporary = parent_dir.path().join("tmp");
        fs::create_dir(&temporary).unwrap();
        // Set `TMPDIR` through `env`, which executes the program under the same process ID, so signals still reach it.
        let mut all = vec![
            format!("TMPDIR={}", temporary.display()),
            pushrail_binary().display().to_string(),
            "sandbox".to_owned(),
            "--output=json".to_owned(),
        ];
        all.extend(args.iter().map(|arg| (*arg).to_owned()));
        let mut process = Process::spawn(Path::new("env"), &all, OnHarnessExit::Kill, &log).unwrap();
        let info = eventually("the sandbox starts", WAIT_TIMEOUT, || {
            let ended = process.exit_status();
            let text = log_tail(&log, 50);
            async move {
                let line = text.lines().find(|line| line.starts_with('{'));
                let info = line.and_then(|line| serde_json::from_str(line).ok());
                info.ok_or(format!("exit status: {ended:?}; output: {text}"))
            }
        })
        .await;
        Self {
            process,
            info,
            parent_dir,
        }
    }

    fn info_field(&self, field: &str) -> &str {
        self.info[field].as_str().unwrap()
    }

    fn page_address(&self) -> SocketAddr {
        let page = self.info_field("page").strip_prefix("http://").unwrap();
        page.trim_end_matches('/').parse().unwrap()
    }

    fn directory(&self) -> PathBuf {
        PathBuf::from(self.info_field("directory"))
    }

    /// Runs `pushrail` with the variables that the sandbox prints, and returns its stdout.
    fn run(&self, args: &[&str]) -> String {
        let servers: Vec<&str> = self.info["servers"]
            .as_array()
            .unwrap()
            .iter()
            .map(|server| server.as_str().unwrap())
            .collect();
        let output = Command::new(pushrail_binary())
            .args(args)
            .env("PUSHRAIL_SERVER", servers.join(","))
            .env("PUSHRAIL_TENANT", self.info_field("tenant"))
            .output()
            .unwrap();
        assert!(output.status.success(), "{args:?}: {output:?}");
        String::from_utf8(output.stdout).unwrap().trim().to_owned()
    }

    fn publish(&self, data: &str) -> String {
        self.run(&["publish", "--type", "order.paid", "--data", data, "-o", "name"])
    }

    async fn wait_for_delivery(&self, event: &str, status: u16) -> Value {
        wait_for_request(self.page_address(), event, status).await
    }

    async fn interrupt(&mut self) {
        self.process.signal(Signal::Int);
        let ended = self.process.wait_for_exit(WAIT_TIMEOUT).await.unwrap();
        assert!(
            ended.success(),
            "{ended:?}: {}",
            log_tail(&self.parent_dir.path().join("said"), 50)
        );
    }
}

/// Waits until the receiver at `page` has responded to this event with this status, and returns the request.
pub(crate) async fn wait_for_request(page: SocketAddr, event: &str, status: u16) -> Value {
    eventually("the page shows the request", WAIT_TIMEOUT, || async {
        let (_, text) = get(page, "/api/requests?since=0").await?;
        let listing: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        let requests = listing["requests"].as_array().ok_or(text.clone())?;
        let found = requests
            .iter()
            .find(|request| request["event"] == event && request["answered"] == status);
        found.cloned().ok_or(text.clone())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn sandbox_shows_deliveries_and_cleans_up() {
    let mut sandbox = SandboxProcess::start(&[]).await;
    let page = sandbox.page_address();
    assert!(sandbox.directory().starts_with(sandbox.parent_dir.path()));

    let event = sandbox.publish("{\"total\": \"<script>12</script>\"}");
    let shown = sandbox.wait_for_delivery(&event, 200).await;

    assert_eq!(shown["body"], "{\"total\": \"<script>12</script>\"}");
    let (status, html) = get(page, "/").await.unwrap();
    assert!(status == 200 && html.contains("/page.js"), "{status} {html}");
    let status: Value = serde_json::from_str(&sandbox.run(&["cluster", "status", "-o", "json"])).unwrap();
    assert_eq!(status["members"].as_array().map(Vec::len), Some(3), "{status}");
    sandbox.interrupt().await;
    let remaining: Vec<_> = fs::read_dir(sandbox.parent_dir.path().join("tmp"))
        .unwrap()
        .collect();
    assert!(remaining.is_empty(), "{remaining:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn only_own_page_can_change_receiver_response() {
    let mut sandbox = SandboxProcess::start(&[]).await;
    let page = sandbox.page_address();

    let chosen = post_json(page, "/api/answer", "{\"answer\":\"500\"}")
        .await
        .unwrap();
    let retried = sandbox.publish("1");
    sandbox.wait_for_delivery(&retried, 500).await;
    post_json(page, "/api/answer", "{\"answer\":\"401\"}")
        .await
        .unwrap();
    let rejected = sandbox.publish("2");
    sandbox.wait_for_delivery(&rejected, 401).await;
    let form = request(Method::POST, page, "/api/answer").header("content-type", "text/plain");
    let from_form = send(form.body(r#"{"answer":"200"}"#)).await.unwrap();
    let rebound = request(Method::GET, page, "/api/requests").header("host", "evil.example");
    let rebound = send(rebound).await.unwrap();

    assert_eq!(chosen.0, 204);
    assert_eq!(from_form.0, 415);
    assert_eq!(rebound.0, 421);
    // The receiver still responds with 401, and the event that it rejected earlier is a dead letter. A delivery's id
    // begins like its event's id, but with `dlv_` in place of `evt_`.
    let again = sandbox.publish("3");
    sandbox.wait_for_delivery(&again, 401).await;
    eventually("the rejected event is a dead letter", WAIT_TIMEOUT, || async {
        let dead_letters = sandbox.run(&["dlq", "list", "--destination", "receiver"]);
        let delivery = rejected.replace("evt_", "dlv_");
        dead_letters.contains(&delivery).then_some(()).ok_or(dead_letters)
    })
    .await;
    sandbox.interrupt().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn persistent_sandbox_resumes_after_restart() {
    let kept = tempfile::tempdir().unwrap();
    let directory = kept.path().join("sand");
    let keep = format!("--keep={}", directory.display());

    let mut first = SandboxProcess::start(&[&keep]).await;
    let event = first.publish("{}");
    first.wait_for_delivery(&event, 200).await;
    first.interrupt().await;
    let mut second = SandboxProcess::start(&[&keep]).await;

    assert_eq!(second.info["servers"], first.info["servers"]);
    let explanation = second.run(&["events", "explain", &event, LATEST, "-o", "json"]);
    assert!(explanation.contains(&event), "{explanation}");
    let later = second.publish("{}");
    second.wait_for_delivery(&later, 200).await;
    second.interrupt().await;
    assert!(directory.join("node-1").is_dir());
}

#[tokio::test(flavor = "multi_thread")]
async fn persistent_sandbox_recreates_missing_objects() {
    let kept = tempfile::tempdir().unwrap();
    let keep = format!("--keep={}", kept.path().join("sand").display());
    let routes = |sandbox: &SandboxProcess| sandbox.run(&["routes", "list", LATEST, "-o", "name"]);

    let mut first = SandboxProcess::start(&[&keep]).await;
    first.run(&["destinations", "delete", "receiver", "--yes"]);
    first.interrupt().await;
    let mut second = SandboxProcess::start(&[&keep]).await;
    let event = second.publish("{}");
    second.wait_for_delivery(&event, 200).await;
    let created = routes(&second);
    second.run(&[
        "routes",
        "create",
        "mine",
        "--pattern",
        "order.*",
        "--destination",
        "receiver",
    ]);
    second.run(&["routes", "delete", &created, "--yes"]);
    second.interrupt().await;
    let mut third = SandboxProcess::start(&[&keep]).await;

    let log_tail = log_tail(&second.parent_dir.path().join("said"), 100);
    assert!(
        log_tail.contains("receiver had been deleted and was created again"),
        "{log_tail}"
    );
    assert_eq!(routes(&third), "mine");
    third.interrupt().await;
}
