//! An interrupted command prints the idempotency key with which it can be retried safely.

use std::fs::File;
use std::io::Read as _;
use std::net::TcpListener;
use std::process::{Command, Output, Stdio};

use harness::process::pushrail_binary;
use harness::response_script::ResponseScript;

use crate::test_env::TestEnv;

fn stderr_text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stderr).into_owned()
}

/// Extracts the value of `--idempotency-key` from the retry command that an error message suggests.
fn parse_idempotency_key(stderr: &str) -> String {
    let (_, key) = stderr
        .split_once("try: the same command with --idempotency-key ")
        .unwrap_or_else(|| panic!("no key is named: {stderr}"));
    key.split(':').next().unwrap().to_owned()
}

#[test]
fn ctrl_c_prints_generated_idempotency_key() {
    let unresponsive = TcpListener::bind("127.0.0.1:0").unwrap();
    let command = Command::new(pushrail_binary())
        .args([
            "publish",
            "--tenant",
            "acme",
            "--type",
            "order.paid",
            "--data",
            "{}",
        ])
        .env("PUSHRAIL_SERVER", unresponsive.local_addr().unwrap().to_string())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    // Wait until the command has connected and sent its first bytes. It then waits for a response that never comes.
    let (mut connection, _) = unresponsive.accept().unwrap();
    connection.read_exact(&mut [0; 24]).unwrap();

    let sent = Command::new("kill")
        .args(["-INT", &command.id().to_string()])
        .status()
        .unwrap();
    let output = command.wait_with_output().unwrap();

    assert!(sent.success());
    assert_eq!(output.status.code(), Some(130), "{}", stderr_text(&output));
    assert!(
        parse_idempotency_key(&stderr_text(&output)).starts_with("cli-"),
        "{}",
        stderr_text(&output)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_output_error_prints_key_for_safe_retry() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let file = env.cluster.directory().join("batch.ndjson");
    std::fs::write(&file, "{\"type\":\"orders.paid\",\"data\":1}\n").unwrap();
    let server = env.cluster.node(1).client_address().to_string();
    let publish = |more: &[&str], out: Stdio| {
        Command::new(pushrail_binary())
            .args(["publish", "--tenant", "acme", "-o", "json", "--batch-file"])
            .arg(&file)
            .args(more)
            .env("PUSHRAIL_SERVER", &server)
            .stdout(out)
            .stderr(Stdio::piped())
            .spawn()
            .and_then(std::process::Child::wait_with_output)
            .unwrap()
    };

    let full = File::options().write(true).open("/dev/full").unwrap();
    let first = publish(&[], Stdio::from(full));
    let key = parse_idempotency_key(&stderr_text(&first));
    let second = publish(&["--idempotency-key", &key], Stdio::piped());

    assert_eq!(first.status.code(), Some(1), "{}", stderr_text(&first));
    assert!(second.status.success(), "{}", stderr_text(&second));
    let result: serde_json::Value = serde_json::from_slice(&second.stdout).unwrap();
    assert_eq!(result["duplicate"], true, "{result}");
    env.wait_for_events(&hook, 1).await;
}
