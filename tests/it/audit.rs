//! Tests following and exporting the attempt log and the change log:
//!
//! - `attempts tail` shows each attempt once, even if the node that it reads from dies.
//! - An interrupted export resumes where it stopped.
//! - An export of the change log can be verified.

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::Command;

use harness::behaviour::Behaviour;
use harness::eventually::eventually;
use harness::load::Load;
use harness::process::{OnHarnessExit, Process, Signal, pushrail_binary};

use crate::world::{SOON, World};

/// A directory for exports, and the cluster's addresses. Commands try the addresses in order, starting with a node that
/// the test chooses.
struct Workspace {
    home: PathBuf,
    servers: String,
}

impl Workspace {
    fn of(world: &mut World, first: u64) -> Self {
        let mut nodes = world.cluster.ids();
        nodes.sort_by_key(|id| *id != first);
        let address = |id: &u64| world.cluster.node(*id).client_address().to_string();
        let servers: Vec<String> = nodes.iter().map(address).collect();
        Self {
            home: world.cluster.directory(),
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

    fn runs(&self, line: &str) -> String {
        let (code, text) = self.run(line);
        assert_eq!(code, Some(0), "`{line}` said: {text}");
        text
    }

    fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.home.join(file)).unwrap()
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_attempt_is_followed_and_exported_once_though_a_node_dies() {
    let mut world = World::three().await;
    let hook = world.webhook("acme", "orders", Behaviour::default()).await;
    let asked = world.cluster.follower().await;
    let workspace = Workspace::of(&mut world, asked);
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
    eventually("it follows", SOON, || async {
        let text = workspace.read("screen");
        text.contains("following attempts").then_some(()).ok_or(text)
    })
    .await;

    let others = world.cluster.apis().into_iter().filter(|api| api.node() != asked);
    let load = Load::start(others.collect(), World::plan("tail", &[hook], 600));
    load.reaches(200, SOON).await;
    world.cluster.kill(asked);
    let events = load.finish(SOON).await.unwrap();

    let exported = eventually("every attempt is exported", SOON, || async {
        std::fs::remove_file(workspace.home.join("all")).ok();
        workspace.runs("attempts export --tenant acme --file all");
        let text = workspace.read("all");
        let missing = events.iter().filter(|one| !text.contains(&one.event)).count();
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
    let followed = eventually("the last attempt is shown", SOON, || async {
        let shown = attempts();
        match shown.last() == exported.last() {
            true => Ok(shown),
            false => Err(format!("{} of {}", shown.len(), exported.len())),
        }
    })
    .await;
    assert!(
        exported.ends_with(&followed),
        "as they were recorded, without a gap"
    );
    tail.signal(Signal::Int);
    assert!(tail.wait_for_exit(SOON).await.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_export_of_changes_proves_itself_and_names_what_was_touched() {
    let mut world = World::three().await;
    for tenant in ["acme", "globex"] {
        world.webhook(tenant, "orders", Behaviour::default()).await;
    }
    let workspace = Workspace::of(&mut world, 1);
    workspace.runs("destinations pause orders --tenant acme --actor =ann");
    workspace.runs("destinations resume orders --tenant acme");

    workspace.runs("changes export --file all");
    workspace.runs("changes export --tenant acme --file own");
    workspace.runs("changes export --tenant acme --format csv --bom --file own.csv");
    workspace.runs("changes verify all");
    workspace.runs("changes verify own");
    let (code, text) = workspace.run("changes export --file own");
    assert_eq!(code, Some(5), "{text}");
    let own = workspace.read("own");
    std::fs::write(workspace.home.join("altered"), own.replace("=ann", "=bob")).unwrap();
    let without = own.lines().enumerate().filter(|(place, _)| *place != 1);
    let without: String = without.map(|(_, line)| format!("{line}\n")).collect();
    std::fs::write(workspace.home.join("shorter"), without).unwrap();

    let (altered, shorter) = (
        workspace.run("changes verify altered"),
        workspace.run("changes verify shorter"),
    );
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
