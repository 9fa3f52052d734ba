//! Tests following and exporting the attempt log and the change log:
//!
//! - `attempts tail` shows each attempt once, even if the node that it reads from dies.
//! - An interrupted export resumes where it stopped.
//! - An export of the change log can be verified.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

use harness::eventually::eventually;
use harness::load::LoadGenerator;
use harness::process::{OnHarnessExit, Process, Signal, pushrail_binary};
use harness::response_script::ResponseScript;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// A directory for exports, and the cluster's addresses. Commands try the addresses in order, starting with a node that
/// the test chooses.
struct ExportWorkspace {
    home: PathBuf,
    servers: String,
}

impl ExportWorkspace {
    fn new(env: &mut TestEnv, first: u64) -> Self {
        let mut nodes = env.cluster.ids();
        nodes.sort_by_key(|id| *id != first);
        let address = |id: &u64| env.cluster.node(*id).client_address().to_string();
        let servers: Vec<String> = nodes.iter().map(address).collect();
        Self {
            home: env.cluster.directory(),
            servers: servers.join(","),
        }
    }

    /// Runs a command, and returns its exit code and output.
    fn run(&self, line: &str) -> (Option<i32>, String) {
        let mut command = Command::new(pushrail_binary());
        command.args(line.split_whitespace()).current_dir(&self.home);
        let output = command.env("PUSHRAIL_SERVER", &self.servers).output().unwrap();
        let text = [output.stdout, output.stderr].concat();
        (output.status.code(), String::from_utf8(text).unwrap())
    }

    fn run_ok(&self, line: &str) -> String {
        let (code, text) = self.run(line);
        assert_eq!(code, Some(0), "`{line}` said: {text}");
        text
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.home.join(file)).unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn attempt_tail_and_export_survive_node_crash() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let queried = env.cluster.follower().await;
    let workspace = ExportWorkspace::new(&mut env, queried);
    let screen = workspace.home.join("screen");
    let args = [
        "attempts",
        "tail",
        "--tenant",
        "acme",
        "-o",
        "name",
        "--server",
        &workspace.servers,
    ];
    let args: Vec<String> = args.map(str::to_owned).to_vec();
    let mut tail = Process::spawn(&pushrail_binary(), &args, OnHarnessExit::Kill, &screen).unwrap();
    let attempts = || {
        let text = workspace.read("screen");
        let lines = text.lines().filter(|line| line.starts_with("att_"));
        lines.map(str::to_owned).collect::<Vec<_>>()
    };
    eventually("it follows", WAIT_TIMEOUT, || async {
        let text = workspace.read("screen");
        text.contains("following attempts").then_some(()).ok_or(text)
    })
    .await;

    let others = env.cluster.apis().into_iter().filter(|api| api.node() != queried);
    let load = LoadGenerator::start(others.collect(), TestEnv::load_plan("tail", &[hook], 600));
    load.wait_for_acknowledged(200, WAIT_TIMEOUT).await;
    env.cluster.kill(queried);
    let events = load.finish(WAIT_TIMEOUT).await.unwrap();

    let exported = eventually("every attempt is exported", WAIT_TIMEOUT, || async {
        std::fs::remove_file(workspace.home.join("all")).ok();
        workspace.run_ok("attempts export --tenant acme --file all");
        let text = workspace.read("all");
        let missing = events.iter().filter(|acked| !text.contains(&acked.event)).count();
        match missing {
            0 => Ok(text),
            _ => Err(format!("{missing} events have no attempt")),
        }
    })
    .await;
    let exported: Vec<String> = exported
        .lines()
        .map(|line| serde_json::from_str::<serde_json::Value>(line).unwrap())
        .map(|attempt| attempt["attempt"].as_str().unwrap().to_owned())
        .collect();
    let once: BTreeSet<&String> = exported.iter().collect();
    assert_eq!(once.len(), exported.len());
    let followed = eventually("the last attempt is shown", WAIT_TIMEOUT, || async {
        let shown = attempts();
        if shown.last() == exported.last() {
            Ok(shown)
        } else {
            Err(format!("{} of {}", shown.len(), exported.len()))
        }
    })
    .await;
    assert!(
        exported.ends_with(&followed),
        "as they were recorded, without a gap"
    );
    tail.signal(Signal::Int);
    assert!(tail.wait_for_exit(WAIT_TIMEOUT).await.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn change_export_verification_finds_tampering() {
    let mut env = TestEnv::start_three_nodes().await;
    for tenant in ["acme", "globex"] {
        env.create_webhook(tenant, "orders", ResponseScript::default())
            .await;
    }
    let workspace = ExportWorkspace::new(&mut env, 1);
    workspace.run_ok("destinations pause orders --tenant acme --actor =ann");
    workspace.run_ok("destinations resume orders --tenant acme");

    workspace.run_ok("changes export --file all");
    workspace.run_ok("changes export --tenant acme --file own");
    workspace.run_ok("changes export --tenant acme --format csv --bom --file own.csv");
    workspace.run_ok("changes verify all");
    workspace.run_ok("changes verify own");
    let (code, text) = workspace.run("changes export --file own");
    assert_eq!(code, Some(5), "{text}");
    let own = workspace.read("own");
    std::fs::write(workspace.home.join("altered"), own.replace("=ann", "=bob")).unwrap();
    let without = own.lines().enumerate().filter(|(index, _)| *index != 1);
    let without: String = without.map(|(_, line)| format!("{line}\n")).collect();
    std::fs::write(workspace.home.join("shorter"), without).unwrap();

    let altered = workspace.run("changes verify altered");
    let shorter = workspace.run("changes verify shorter");
    assert!(
        altered.0 == Some(1) && altered.1.contains("was altered"),
        "{altered:?}"
    );
    assert!(
        shorter.0 == Some(1) && shorter.1.contains("1 change is missing"),
        "{shorter:?}"
    );
    let csv = workspace.read("own.csv");
    assert!(
        csv.starts_with("\u{feff}at,by,") && csv.contains(",'=ann,"),
        "{csv}"
    );
    assert_eq!(csv.matches("\r\n").count(), own.lines().count() + 1);
}
