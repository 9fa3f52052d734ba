//! The command line prints only data to stdout and everything else to stderr, and has exit codes that scripts can use.

use std::path::PathBuf;
use std::process::{Command, Output};
use std::sync::Arc;
use std::time::{Duration, Instant};

use harness::audit::wait_until_drained;
use harness::process::pushrail_binary;
use harness::receiver::SignatureCheck;
use harness::response_script::ResponseScript;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// A shell with the cluster's addresses in its environment.
struct CliRunner {
    servers: String,
    home: PathBuf,
}

impl CliRunner {
    fn new(env: &mut TestEnv) -> Self {
        // Nothing listens at the first address; the client tries the next one.
        let mut servers = vec![String::from("127.0.0.1:1")];
        for id in env.cluster.ids() {
            servers.push(env.cluster.node(id).client_address().to_string());
        }
        Self {
            servers: servers.join(","),
            home: env.cluster.directory(),
        }
    }

    fn run(&self, line: &str) -> Output {
        let mut command = Command::new(pushrail_binary());
        command.args(line.split_whitespace()).current_dir(&self.home);
        command
            .env("PUSHRAIL_SERVER", &self.servers)
            .env("PUSHRAIL_TENANT", "acme");
        command.output().unwrap()
    }

    /// Returns a copy of the shell that uses only these addresses.
    fn with_servers(&self, servers: &str) -> Self {
        Self {
            servers: servers.to_owned(),
            home: self.home.clone(),
        }
    }

    /// Returns what a failed command prints to stdout and stderr.
    fn run_failing(&self, line: &str, code: i32) -> (String, String) {
        let output = self.run(line);
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let data = text(&output.stdout);
        let stderr = text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "`{line}` said: {stderr}");
        (data, stderr)
    }

    fn run_expecting_code(&self, line: &str, code: i32) -> Output {
        let output = self.run(line);
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "`{line}` said: {stderr}");
        if code != 0 {
            assert!(!stderr.trim().is_empty(), "`{line}` failed without a word");
            assert!(output.stdout.is_empty(), "`{line}` failed, and printed data");
        }
        output
    }

    fn run_json(&self, line: &str) -> serde_json::Value {
        let output = self.run_expecting_code(line, 0);
        let text = String::from_utf8_lossy(&output.stdout);
        serde_json::from_str(&text)
            .unwrap_or_else(|error| panic!("`{line}` printed no JSON ({error}): {text}"))
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cli_configures_publishes_and_explains() {
    let mut env = TestEnv::start_three_nodes().await;
    let shell = CliRunner::new(&mut env);
    let url = env.receiver.url("/shell");

    shell.run_expecting_code("tenants create acme", 0);
    let created = shell.run_json(&format!(
        "destinations create orders --kind webhook --url {url} -o json"
    ));
    env.receiver
        .verify_signatures("/shell", created["credential"]["secret"].as_str().unwrap());
    env.receiver
        .verify_signatures("/shell", created["credential"]["secret"].as_str().unwrap());
    shell.run_expecting_code("routes create --pattern order.** --destination orders", 0);
    let published =
        shell.run_json("publish --type order.paid --data {\"total\":12} --attribute order=4711 -o json");
    let event = published["event"].as_str().unwrap().to_owned();
    wait_for_events_at_path(&env, "/shell", 1).await;
    env.wait_until_idle().await;

    let found = shell.run_json("events list --attribute order=4711 --consistency linearizable -o json");
    assert_eq!(found["events"][0]["event"], event.as_str(), "{found}");

    let explanation = shell.run_json(&format!(
        "events explain {event} --consistency linearizable -o json"
    ));
    assert_eq!(explanation["event"]["event"], event.as_str(), "{explanation}");
    assert_eq!(
        explanation["deliveries"][0]["attempts"].as_array().map(Vec::len),
        Some(1),
        "{explanation}"
    );
    let table = String::from_utf8(
        shell
            .run_expecting_code(&format!("events explain {event}"), 0)
            .stdout,
    )
    .unwrap();
    assert!(
        table.contains(&event) && table.contains("orders") && table.contains("200"),
        "{table}"
    );
    let listed = shell.run_json("tenants list -o json");
    assert!(listed.to_string().contains("acme"), "{listed}");
    let attempts = shell.run_json("attempts list --destination orders --since 1h -o json");
    assert!(attempts.to_string().contains(&event), "{attempts}");
    let status = shell.run_json("cluster status -o json");
    assert_eq!(status["members"].as_array().map(Vec::len), Some(3), "{status}");
    let version = String::from_utf8(shell.run_expecting_code("--version", 0).stdout).unwrap();
    for member in status["members"].as_array().unwrap() {
        let [number, commit] = ["version", "commit"].map(|field| member[field].as_str().unwrap());
        assert_eq!(version, format!("pushrail {number} ({commit})\n"));
        assert_eq!(number, env!("CARGO_PKG_VERSION"));
        assert!(
            commit == "unknown" || u64::from_str_radix(commit, 16).is_ok(),
            "{commit}"
        );
    }
    let got = shell.run_json(&format!("events get {event} -o json"));
    assert!(got.to_string().contains(&event), "{got}");
    let kind = String::from_utf8(shell.run_expecting_code("kinds show webhook", 0).stdout).unwrap();
    for word in ["429", "410", "transient", "permanent", "delivered"] {
        assert!(kind.contains(word), "{word} is not in the table:\n{kind}");
    }
    let request = env.receiver.requests_to("/shell").remove(0);
    assert_eq!(request.body, r#"{"total":12}"#.as_bytes());
    assert_eq!(request.signature, SignatureCheck::Valid);
}

#[tokio::test(flavor = "multi_thread")]
async fn exit_codes_identify_error_kind() {
    let mut env = TestEnv::start_three_nodes().await;
    let shell = CliRunner::new(&mut env);
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;

    let wrong_verb = shell.run_expecting_code("tenants creat acme", 2);
    assert!(
        String::from_utf8_lossy(&wrong_verb.stderr).contains("create"),
        "the right verb is suggested"
    );
    shell.run_expecting_code("tenants get", 2);
    shell.run_expecting_code("tenants get nobody", 3);
    shell.run_expecting_code("destinations get nothing", 3);
    shell.run_expecting_code("tenants create acme", 5);
    shell.run_expecting_code("tenants list --server 127.0.0.1:1", 6);
    shell.run_expecting_code("publish --type order.paid --data {} --idempotency-key k", 0);
    shell.run_expecting_code("publish --type order.paid --data [] --idempotency-key k", 5);
    shell.run_expecting_code("publish --type order..paid --data {}", 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn cli_pauses_destination_and_replays_dead_letter() {
    let mut env = TestEnv::start_three_nodes().await;
    let shell = CliRunner::new(&mut env);
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::always(401))
        .await;
    shell.run_expecting_code("publish --type orders.paid --data {}", 0);
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    let dead_letters = shell.run_json("dlq list --destination orders --consistency linearizable -o json");
    let delivery = find_string_with_prefix(&dead_letters, "dlv_")
        .unwrap_or_else(|| panic!("no delivery in {dead_letters}"));
    env.receiver.set_script(&hook.path, ResponseScript::default());
    shell.run_expecting_code("destinations pause orders", 0);
    shell.run_expecting_code(&format!("dlq replay {delivery}"), 0);
    let paused = shell.run_json("destinations get orders --consistency linearizable -o json");
    assert!(paused.to_string().to_lowercase().contains("paused"), "{paused}");
    assert_eq!(env.receiver.request_count(&hook.path), 1);
    shell.run_expecting_code("destinations resume orders", 0);
    let accepted = env.wait_for_events(&hook, 1).await;

    assert_eq!(accepted.values().sum::<usize>(), 1);
    let remaining = shell.run_json("dlq list --destination orders --consistency linearizable -o json");
    assert_eq!(find_string_with_prefix(&remaining, "dlv_"), None, "{remaining}");
}

#[tokio::test(flavor = "multi_thread")]
async fn failed_destination_test_exits_nonzero() {
    let mut env = TestEnv::start_three_nodes().await;
    let shell = CliRunner::new(&mut env);
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;

    let text = String::from_utf8(shell.run_expecting_code("destinations test orders", 0).stdout).unwrap();
    let data = shell.run_json("destinations test orders -o json");
    // The receiver responds so slowly that any other command would time out. `destinations test` must keep waiting, and
    // must not treat the node as unresponsive.
    env.receiver
        .set_script(&hook.path, ResponseScript::respond_after(Duration::from_secs(11)));
    shell.run_expecting_code("destinations test orders", 0);
    env.receiver.set_script(&hook.path, ResponseScript::always(401));
    let (shown, stderr) = shell.run_failing("destinations test orders", 1);

    for word in [
        "> POST http://",
        "> webhook-signature: v1,",
        "< HTTP/1.1 200",
        "delivered",
    ] {
        assert!(text.contains(word), "{word} is not in:\n{text}");
    }
    assert_eq!(data["answer"]["status"], 200, "{data}");
    assert!(
        shown.contains("< HTTP/1.1 401") && shown.contains("permanent failure, auth"),
        "{shown}"
    );
    assert!(stderr.contains("credential"), "{stderr}");
    let requests = env.receiver.requests_to(&hook.path);
    assert_eq!(requests.len(), 4);
    assert!(
        requests
            .iter()
            .all(|request| request.signature == SignatureCheck::Valid)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn publish_without_quorum_fails_within_deadline() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let leader = env.cluster.leader().await;
    let remaining = env.cluster.ids().into_iter().find(|id| *id != leader).unwrap();
    let address = env.cluster.node(remaining).client_address().to_string();
    let shell = CliRunner::new(&mut env).with_servers(&address);
    for id in env.cluster.ids() {
        if id != remaining {
            env.cluster.kill(id);
        }
    }

    let started_at = Instant::now();
    let (_, stderr) = shell.run_failing("publish --type order.paid --data {}", 6);
    let usual = started_at.elapsed();
    let started_at = Instant::now();
    let (_, short_stderr) = shell.run_failing("publish --type order.paid --data {} --timeout 1s", 6);
    let short = started_at.elapsed();

    assert!(
        stderr.contains("majority") && stderr.contains("accepted"),
        "{stderr}"
    );
    assert!(usual < Duration::from_secs(12), "{usual:?}");
    // A node responds before the caller's timeout, so that the caller learns why the call failed.
    assert!(
        short_stderr.contains("a majority of the nodes") && short_stderr.contains("response from"),
        "{short_stderr}"
    );
    assert!(short < Duration::from_secs(4), "{short:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn skips_frozen_node_or_prints_retry_key() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let frozen = env.cluster.follower().await;
    let other = env.cluster.ids().into_iter().find(|id| *id != frozen).unwrap();
    let address = |env: &mut TestEnv, id| env.cluster.node(id).client_address().to_string();
    let unresponsive = address(&mut env, frozen);
    let good = address(&mut env, other);
    let shell = CliRunner::new(&mut env);
    env.cluster.freeze(frozen);

    let alone = shell.with_servers(&unresponsive);
    let (_, stderr) = alone.run_failing("publish --type orders.paid --data {} --timeout 1s", 124);
    let both = shell.with_servers(&format!("{unresponsive},{good}"));
    let started_at = Instant::now();
    let receipt = both.run_json("publish --type orders.paid --data {\"n\":1} -o json");
    let passed = started_at.elapsed();

    for part in [
        "may or may not have been accepted",
        "the node did not respond in time",
        "--idempotency-key cli-",
    ] {
        assert!(stderr.contains(part), "{stderr}");
    }
    assert!(!stderr.contains("response from 127.0.0.1"), "{stderr}");
    assert!(passed < Duration::from_secs(4), "{passed:?}");
    assert_eq!(receipt["duplicate"], false, "{receipt}");
    env.cluster.thaw(frozen);
    // The frozen node may still publish the first event when it resumes, so check only that the second event arrives
    // exactly once.
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();
    let seconds = env.receiver.requests_to(&hook.path);
    let seconds = seconds
        .iter()
        .filter(|request| request.body == r#"{"n":1}"#.as_bytes());
    assert_eq!(seconds.count(), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn error_explains_wrong_server_port() {
    let mut env = TestEnv::start_three_nodes().await;
    let shell = CliRunner::new(&mut env);
    let node = env.cluster.node(1);
    let peer = node.peer_address().to_string();
    let http = node.http_address().to_string();

    for port in [peer, http] {
        let (_, stderr) = shell.with_servers(&port).run_failing("tenants create acme", 6);
        assert!(
            stderr.contains("not the client port of a node"),
            "{port}: {stderr}"
        );
    }
    let (_, stderr) = shell.with_servers("localhost").run_failing("tenants list", 2);
    assert!(
        stderr.contains("`localhost`") && stderr.contains("the port is missing"),
        "{stderr}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_reports_each_error_once_with_line() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let shell = CliRunner::new(&mut env);
    let event = |event_type: &str| format!("{{\"type\":\"{event_type}\",\"data\":{{}}}}\n");
    let text = [
        event("orders.paid"),
        "\n".to_owned(),
        event("a..b"),
        event("c..d"),
    ]
    .concat();
    std::fs::write(shell.home.join("events.ndjson"), text).unwrap();

    let (data, stderr) = shell.run_failing("publish --batch-file events.ndjson -o json", 7);
    let (ids, _) = shell.run_failing(
        "publish --batch-file events.ndjson -o name --idempotency-key k",
        7,
    );
    let (again, _) = shell.run_failing(
        "publish --batch-file events.ndjson -o name --idempotency-key k",
        7,
    );

    let results: Vec<serde_json::Value> = data
        .lines()
        .map(|line| serde_json::from_str(line).unwrap())
        .collect();
    let lines: Vec<&serde_json::Value> = results.iter().map(|result| &result["line"]).collect();
    assert_eq!(lines, [1, 3, 4], "{data}");
    assert_eq!(results[2]["accepted"], "no", "{data}");
    assert!(
        stderr.contains("line 3") && !stderr.contains("events["),
        "{stderr}"
    );
    assert_eq!(ids, again, "the file with the same key is the same events");
}

/// Returns the first string anywhere in the value that starts with this prefix.
fn find_string_with_prefix(value: &serde_json::Value, prefix: &str) -> Option<String> {
    match value {
        serde_json::Value::String(text) => text.starts_with(prefix).then(|| text.clone()),
        serde_json::Value::Array(parts) => parts
            .iter()
            .find_map(|part| find_string_with_prefix(part, prefix)),
        serde_json::Value::Object(fields) => fields
            .values()
            .find_map(|part| find_string_with_prefix(part, prefix)),
        serde_json::Value::Null | serde_json::Value::Bool(_) | serde_json::Value::Number(_) => None,
    }
}

async fn wait_for_events_at_path(env: &TestEnv, path: &str, events: usize) {
    let receiver = Arc::clone(&env.receiver);
    harness::eventually::eventually("the events arrive", WAIT_TIMEOUT, || async {
        let accepted = receiver.accepted_counts(path).len();
        (accepted == events)
            .then_some(())
            .ok_or(format!("{accepted} of {events}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dlq_commands_list_show_discard_and_replay() {
    let mut env = TestEnv::start_three_nodes().await;
    let shell = CliRunner::new(&mut env);
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::fail_first(1, 401))
        .await;
    for _ in 0..3 {
        shell.run_expecting_code("publish --type orders.paid --data {}", 0);
    }
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    let fresh = "--consistency linearizable -o json";
    let causes = shell.run_json(&format!("dlq list --by-cause {fresh}"));
    assert_eq!(causes["causes"][0]["cause"], "auth", "{causes}");
    assert_eq!(causes["causes"][0]["dead"], 3, "{causes}");
    let none = shell.run_json(&format!("dlq list --cause missing {fresh}"));
    assert_eq!(find_string_with_prefix(&none, "dlv_"), None, "{none}");
    let dead_letters = shell.run_json(&format!("dlq list --cause auth --status 401 {fresh}"));
    let first = find_string_with_prefix(&dead_letters, "dlv_").unwrap();
    let show = format!("dlq show {first} --consistency linearizable");
    let shown = String::from_utf8(shell.run_expecting_code(&show, 0).stdout).unwrap();
    assert!(shown.contains("orders.paid") && shown.contains("401"), "{shown}");

    shell.run_expecting_code(&format!("dlq discard {first}"), 2);
    shell.run_expecting_code(&format!("dlq discard {first} --yes"), 0);
    shell.run_expecting_code(&show, 3);
    let job = shell.run_json("dlq replay --all --destination orders --wait -o json");
    assert_eq!(job["job"]["state"], "done", "{job}");
    assert_eq!(job["job"]["taken"], 2, "{job}");
    env.wait_for_events(&hook, 2).await;
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();
    let jobs = shell.run_json(&format!("dlq jobs list {fresh}"));
    assert_eq!(
        find_string_with_prefix(&jobs, "job_").as_deref(),
        Some("job_1"),
        "{jobs}"
    );
    shell.run_expecting_code("dlq jobs get job_9", 3);
    let discarded = shell.run_json(&format!("deliveries list --state discarded {fresh}"));
    assert_eq!(
        find_string_with_prefix(&discarded, "dlv_"),
        Some(first),
        "{discarded}"
    );
    let failed = shell.run_json(&format!("attempts list --outcome failed {fresh}"));
    assert_eq!(failed["attempts"].as_array().map(Vec::len), Some(3), "{failed}");
    shell.run_expecting_code("dlq discard --all", 2);
}
