//! Tests input as people type it or save it in files. Ordinary input works, and errors identify the mistake.

use std::path::PathBuf;
use std::process::Command;

use harness::audit::wait_until_drained;
use harness::process::pushrail_binary;
use harness::response_script::ResponseScript;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// Runs commands whose arguments have spaces and quotes in them.
struct CliRunner {
    server: String,
    home: PathBuf,
}

impl CliRunner {
    fn new(env: &mut TestEnv) -> Self {
        Self {
            server: env.cluster.node(1).client_address().to_string(),
            home: env.cluster.directory(),
        }
    }

    /// Runs a command that must exit with this code, and returns its stdout and stderr.
    fn run_expecting_code(&self, args: &[&str], code: i32) -> (String, String) {
        let mut command = Command::new(pushrail_binary());
        command.args(args).current_dir(&self.home);
        command
            .env("PUSHRAIL_SERVER", &self.server)
            .env("PUSHRAIL_TENANT", "acme")
            .env("TZ", "<+0530>-05:30");
        let output = command.output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let data = text(&output.stdout);
        let stderr = text(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{args:?} said: {stderr}");
        (data, stderr)
    }

    fn publish_batch_file(&self, file: &[u8]) -> String {
        std::fs::write(self.home.join("events"), file).unwrap();
        self.run_expecting_code(&["publish", "--batch-file", "events"], 0)
            .1
    }
}

fn received_bodies(env: &TestEnv, path: &str) -> Vec<String> {
    let requests = env.receiver.requests_to(path);
    let text = |body: &[u8]| String::from_utf8_lossy(body).into_owned();
    let mut bodies: Vec<String> = requests.iter().map(|request| text(&request.body)).collect();
    bodies.sort();
    bodies
}

#[tokio::test(flavor = "multi_thread")]
async fn publishes_input_in_common_forms_and_encodings() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let shell = CliRunner::new(&mut env);
    let event_line = |number: usize| format!(r#"{{"type":"orders.paid","data":{number}}}"#);
    let with_bom = format!("\u{feff}{}\r\n{}\r\n", event_line(12), event_line(13));
    let utf16: Vec<u8> = with_bom.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let item = [
        "publish",
        "--type",
        "orders.paid",
        "--content-type",
        "text/plain",
        "--data",
        "- item",
    ];
    let broken = ["publish", "--type", "orders.paid", "--data", "{total:12}"];

    for file in [
        with_bom.as_bytes(),
        &utf16,
        format!("[{},{}]", event_line(14), event_line(15)).as_bytes(),
        event_line(16).replace(',', ",\n  ").as_bytes(),
        br#"{"type":"orders.paid","data":null}"#,
    ] {
        let stderr = shell.publish_batch_file(file);
        assert!(!stderr.contains("warning"), "{stderr}");
    }
    let text = shell.publish_batch_file(
        b"{\"type\":\"orders.paid\",\"data\":17}\n{\"type\":\"orders.paid\",\"text\":\"{a\"}\n",
    );
    let (_, plain) = shell.run_expecting_code(&item, 0);
    let (_, warned) = shell.run_expecting_code(&broken, 0);
    env.wait_for_events(&hook, 12).await;

    assert_eq!(
        received_bodies(&env, &hook.path),
        [
            "- item",
            "12",
            "12",
            "13",
            "13",
            "14",
            "15",
            "16",
            "17",
            "null",
            "{a",
            "{total:12}"
        ]
    );
    assert!(!plain.contains("warning"), "{plain}");
    for part in ["warning: ", "line 1 column 2", "--content-type"] {
        assert!(warned.contains(part) && text.contains(part), "{warned}{text}");
    }
    assert!(text.contains("line 2: not valid JSON"), "{text}");
    std::fs::write(shell.home.join("list"), "[\"orders.paid\",null,null,null,1]\n").unwrap();
    let (_, list) = shell.run_expecting_code(&["publish", "--batch-file", "list"], 2);
    assert!(list.contains("one JSON object per line"), "{list}");
    let (_, forgotten) =
        shell.run_expecting_code(&["publish", "--type", "orders.paid", "--data", "--utc"], 2);
    assert!(
        forgotten.contains("a value is required for '--data"),
        "{forgotten}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn time_flags_accept_dates_and_printed_times() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let shell = CliRunner::new(&mut env);
    shell.run_expecting_code(&["publish", "--type", "orders.paid", "--data", "{}"], 0);
    env.wait_for_events(&hook, 1).await;
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();
    let list = |more: &[&str]| {
        let args = [&["attempts", "list", "--consistency", "linearizable"], more].concat();
        shell.run_expecting_code(&args, 0).0
    };
    let count = |more: &[&str]| list(&[more, &["-o", "name"]].concat()).lines().count();

    for past in ["2020-01-01T23:59", "2020-01-01", "yesterday", "-2h"] {
        assert_eq!(
            (count(&["--since", past]), count(&["--until", past])),
            (1, 0),
            "{past}"
        );
    }
    for zone in [&[][..], &["--utc"]] {
        let table = list(zone);
        let row = table.lines().nth(1).unwrap();
        let (printed, _) = row.split_once("  ").unwrap_or_else(|| panic!("{table}"));

        assert_eq!(count(&[zone, &["--since", printed]].concat()), 1, "{printed}");
        assert_eq!(count(&[zone, &["--until", printed]].concat()), 0, "{printed}");
    }
    let (_, stderr) = shell.run_expecting_code(&["changes", "list", "--since", "last week"], 2);
    assert!(
        stderr.contains("--since last week") && stderr.contains("yesterday"),
        "{stderr}"
    );
}

#[test]
fn rejects_quoted_env_values_and_unknown_schemes() {
    let home = tempfile::tempdir().unwrap();
    let rejected = |args: &[&str], name: &str, value: &str, reason: &str| {
        let mut command = Command::new(pushrail_binary());
        command.args(args).current_dir(home.path()).env(name, value);
        let output = command.output().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{stderr}");
        assert!(stderr.contains(value) && stderr.contains(reason), "{stderr}");
    };

    let serve = ["serve", "--node-id", "1"];
    let list = ["tenants", "list"];
    rejected(
        &serve,
        "PUSHRAIL_DATA_DIR",
        "\"data\"",
        "quotes are treated as part of the value",
    );
    rejected(
        &list,
        "PUSHRAIL_SERVER",
        "\"127.0.0.1:1\"",
        "quotes are treated as part of the value",
    );
    rejected(
        &list,
        "PUSHRAIL_ACTOR",
        "\"ann\"",
        "quotes are treated as part of the value",
    );
    rejected(&list, "PUSHRAIL_SERVER", "ftp://127.0.0.1:1", "not supported");
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0);
}
