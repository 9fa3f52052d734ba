//! Runs the commands of the README and of the manual's Start pages, exactly as they are written there. Every command
//! must be either run by a test or listed in `SKIPPED`.

use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::net::SocketAddr;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::eventually::eventually;
use harness::http::post_json;
use harness::ports::ReservedPort;
use harness::process::{OnHarnessExit, Process, Signal, log_tail, pushrail_binary};
use serde_json::Value;
use tempfile::TempDir;

use crate::sandbox::wait_for_request;
use crate::terminal::assert_contains;
use crate::test_env::WAIT_TIMEOUT;
use crate::tidy::repo_root;

const README: &str = "README.md";
const INSTALL: &str = "node/docs/install.md";
const FIRST_EVENT: &str = "node/docs/first-event.md";
const CONCEPTS: &str = "node/docs/concepts.md";

/// The commands that these tests do not run.
const SKIPPED: &[&str] = &[
    // These commands install packages and build Pushrail.
    ". deploy/build-tools.sh && need_build_tools",
    "cargo build --release --locked --bin pushrail",
    "cargo install --locked --git \"$REPOSITORY_URL\" pushrail-server",
    "./deploy/demo",
    "./tests/run",
    // The tests in `application.rs` run these commands.
    "python3 -m venv ~/shop/venv",
    ". ~/shop/venv/bin/activate",
    "pip install --quiet ./node/sdk/python",
];

#[test]
fn tests_cover_all_start_pages_and_skips_exist() {
    let index = read_repo_file("node/docs/README.md");
    let start = index.split("\n## ").find(|part| part.starts_with("Start\n"));

    let links = start.unwrap().split("](").skip(1);
    let pages: Vec<String> = links
        .map(|link| format!("node/docs/{}", link.split_once(')').unwrap().0))
        .collect();

    assert_eq!(pages, [INSTALL, FIRST_EVENT, CONCEPTS]);
    let text = [README, INSTALL, FIRST_EVENT, CONCEPTS]
        .map(read_repo_file)
        .join("\n");
    for skipped in SKIPPED {
        assert!(shell_commands(&text).contains(skipped), "no page has `{skipped}`");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn start_page_commands_work_in_order() {
    let shell = TutorialShell::new();

    let mut page = DocPage::open(INSTALL);
    shell.run(&page.next_command("export PATH="));
    assert_contains(
        &shell.run(&page.next_command("pushrail --version")),
        env!("CARGO_PKG_VERSION"),
    );
    page.assert_all_commands_run();

    let mut page = DocPage::open(FIRST_EVENT);
    let sandbox = SandboxProcess::start(&shell, &page.next_command("pushrail sandbox")).await;
    publish_and_explain(&shell, &sandbox, &mut page).await;
    fail_and_replay(&shell, &sandbox, &mut page).await;
    page.assert_all_commands_run();

    let mut page = DocPage::open(CONCEPTS);
    assert_contains(&shell.run(&page.next_command("pushrail tenants create")), "acme");
    page.assert_all_commands_run();

    sandbox.stop().await;
}

/// Follows steps 2 and 3 of "Send your first event".
async fn publish_and_explain(shell: &TutorialShell, sandbox: &SandboxProcess, page: &mut DocPage) {
    let receipt: Value = serde_json::from_str(&shell.run(&page.next_command("curl"))).unwrap();
    let shown: Value = serde_json::from_str(code_blocks(&page.text, "json")[0]).unwrap();
    let fields = |object: &Value| {
        object
            .as_object()
            .unwrap()
            .keys()
            .cloned()
            .collect::<BTreeSet<_>>()
    };
    assert_eq!(fields(&receipt), fields(&shown));
    assert_eq!(receipt["deliveries"], shown["deliveries"]);
    assert_eq!(receipt["duplicate"], shown["duplicate"]);
    let request = wait_for_request(sandbox.receiver, receipt["event"].as_str().unwrap(), 200).await;
    assert_contains(&page.text, request["body"].as_str().unwrap());
    assert_contains(&request["headers"].to_string(), "webhook-signature");

    shell.run(&page.next_command("event=$(pushrail publish"));
    let explain = page.next_command("pushrail events explain");
    let explanation = shell.run_until(&explain, "200 delivered").await;
    for shown in [
        "routing    1 of 1 route matched",
        "** → receiver  matched",
        "→ receiver  (webhook http://127.0.0.1:",
        "200 delivered, took ",
    ] {
        assert_contains(&page.text, shown);
        assert_contains(&explanation, shown);
    }
}

/// Follows steps 4 and 5 of "Send your first event".
async fn fail_and_replay(shell: &TutorialShell, sandbox: &SandboxProcess, page: &mut DocPage) {
    sandbox.respond_with(401).await;
    let receipt = shell.run(&page.next_command("pushrail publish"));
    let event = word_starting_with(&receipt, "evt_");
    let rejected = wait_for_request(sandbox.receiver, event, 401).await;
    // A delivery's id begins like its event's id, but with `dlv_` in place of `evt_`.
    let delivery = event.replace("evt_", "dlv_");
    shell
        .run_until(&page.next_command("pushrail dlq list"), &delivery)
        .await;

    sandbox.respond_with(200).await;
    assert_contains(&shell.run(&page.next_command("pushrail dlq replay")), "done");
    let replayed = wait_for_request(sandbox.receiver, event, 200).await;
    assert_eq!(replayed["body"], rejected["body"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn readme_first_event_is_delivered_and_explained() {
    let shell = TutorialShell::new();
    let mut page = DocPage::open(README);
    shell.run(&page.next_command("export PATH="));
    assert_contains(&shell.run("command -v pushrail"), "/target/debug/pushrail");
    let sandbox = SandboxProcess::start(&shell, &page.next_command("pushrail sandbox")).await;

    let receipt: Value = serde_json::from_str(&shell.run(&page.next_command("curl"))).unwrap();
    let event = receipt["event"].as_str().unwrap();
    let explain = page.next_command("curl").replace("evt_…", event);
    let explanation = shell.run_until(&explain, "\"attempts\":[{").await;

    let explanation: Value = serde_json::from_str(&explanation).unwrap();
    assert_eq!(
        explanation["decisions"][0]["destination"], "receiver",
        "{explanation}"
    );
    wait_for_request(sandbox.receiver, event, 200).await;
    sandbox.stop().await;

    // This tarball has the layout of a release's, with a link in place of the binary.
    shell.run(
        "mkdir -p pushrail-0/bin; cp -P target/release/pushrail pushrail-0/bin
         tar -czf pushrail-0-linux-x86_64.tar.gz pushrail-0",
    );
    shell.run(&page.next_command("mkdir -p ~/.local && tar"));
    shell.run(&page.next_command("export PATH="));
    assert_contains(&shell.run("command -v pushrail"), "/.local/bin/pushrail");
    start_single_node(&shell, &page.next_command("pushrail serve")).await;
    page.assert_all_commands_run();
}

/// Runs `command` on free ports, and calls the node with the key from the file that the README names.
async fn start_single_node(shell: &TutorialShell, command: &str) {
    let ports = [
        ReservedPort::reserve(),
        ReservedPort::reserve(),
        ReservedPort::reserve(),
    ];
    let [client, peer, http] = ports.each_ref().map(ReservedPort::address);
    shell.run(&format!(
        "export PUSHRAIL_LISTEN={client} PUSHRAIL_PEER_LISTEN={peer} PUSHRAIL_HTTP_LISTEN={http}"
    ));
    let log = shell.directory.path().join("node.log");
    let _node = shell.start(command, &log);

    shell.run_until("cat node.log", "the single node is ready").await;

    shell.run(&format!(
        "pushrail tenants create acme --server {client} --api-key-file pushrail-data/secrets/first-key"
    ));
}

/// A documentation page, with the commands on it that the test has not run yet.
struct DocPage {
    path: &'static str,
    text: String,
    remaining: VecDeque<String>,
}

impl DocPage {
    fn open(path: &'static str) -> Self {
        let text = read_repo_file(path);
        let remaining = shell_commands(&text)
            .into_iter()
            .filter(|command| !SKIPPED.contains(command))
            .map(str::to_owned)
            .collect();
        Self {
            path,
            text,
            remaining,
        }
    }

    /// Returns the next command, which must start with `prefix`.
    #[track_caller]
    fn next_command(&mut self, prefix: &str) -> String {
        let command = self.remaining.pop_front().unwrap_or_default();
        assert!(
            command.starts_with(prefix),
            "{}: expected `{prefix}…`, found `{command}`; update the test or `SKIPPED`",
            self.path
        );
        command
    }

    /// Checks that no command is left.
    #[track_caller]
    fn assert_all_commands_run(self) {
        assert!(
            self.remaining.is_empty(),
            "{}: run these commands in the test, or add them to `SKIPPED`: {:?}",
            self.path,
            self.remaining
        );
    }
}

/// Simulates the terminal of someone who follows the documentation. Its directory has the binary under test in
/// `target/debug` and `target/release`, as if it had just been built.
struct TutorialShell {
    directory: TempDir,
}

impl TutorialShell {
    fn new() -> Self {
        let directory = tempfile::tempdir().unwrap();
        for profile in ["target/debug", "target/release"] {
            let folder = directory.path().join(profile);
            fs::create_dir_all(&folder).unwrap();
            symlink(pushrail_binary(), folder.join("pushrail")).unwrap();
        }
        fs::write(directory.path().join("variables"), "").unwrap();
        Self { directory }
    }

    /// Runs a command that must succeed, and returns its stdout.
    #[track_caller]
    fn run(&self, command: &str) -> String {
        // Each command runs in a new shell, so the file `variables` carries the shell variables to the next command.
        let script = r#". ./variables; eval "$1"
            declare -p $(compgen -v | grep -E '^(PATH$|PUSHRAIL_|[[:lower:]])') >variables"#;
        let output = Command::new("bash")
            .args(["-e", "-o", "pipefail", "-c", script, "bash", command])
            .current_dir(self.directory.path())
            .env_clear()
            .env("HOME", self.directory.path())
            .env("PATH", std::env::var_os("PATH").unwrap())
            .output()
            .unwrap();
        assert!(output.status.success(), "`{command}`: {output:?}");
        String::from_utf8(output.stdout).unwrap()
    }

    /// Starts a command that keeps running, as if in another terminal.
    fn start(&self, command: &str, log: &Path) -> Process {
        let directory = self.directory.path().display().to_string();
        // `exec` keeps the process ID, so that signals reach the command.
        let script = r#"cd "$1"; . ./variables; export TMPDIR="$1"; eval "exec $2""#;
        let args = ["-ec", script, "bash", directory.as_str(), command].map(str::to_owned);
        Process::spawn(Path::new("bash"), &args, OnHarnessExit::Kill, log).unwrap()
    }

    /// Repeats a command until its stdout contains `expected`, and returns that output.
    async fn run_until(&self, command: &str, expected: &str) -> String {
        eventually(command, WAIT_TIMEOUT, || async {
            let output = self.run(command);
            if output.contains(expected) {
                Ok(output)
            } else {
                Err(output)
            }
        })
        .await
    }
}

/// A sandbox that runs in another terminal.
struct SandboxProcess {
    process: Process,
    log: PathBuf,
    receiver: SocketAddr,
}

impl SandboxProcess {
    /// Starts a sandbox with `command`, and pastes the `export` lines that it prints into `shell`.
    async fn start(shell: &TutorialShell, command: &str) -> Self {
        let log = shell.directory.path().join("sandbox.log");
        let process = shell.start(command, &log);
        let output = eventually("the sandbox starts", WAIT_TIMEOUT, || async {
            let output = log_tail(&log, 100);
            if output.contains("Ctrl-C") {
                Ok(output)
            } else {
                Err(output)
            }
        })
        .await;

        let printed = export_lines(&output);
        let without_digits = |lines: &[&str]| lines.join("\n").replace(char::is_numeric, "");
        assert_eq!(
            without_digits(&printed),
            without_digits(&export_lines(&read_repo_file(FIRST_EVENT)))
        );
        shell.run(&printed.join("\n"));

        let line = output.lines().find(|line| line.starts_with("  receiver "));
        let url = word_starting_with(line.unwrap(), "http://");
        let receiver = url
            .trim_start_matches("http://")
            .trim_end_matches('/')
            .parse()
            .unwrap();
        Self {
            process,
            log,
            receiver,
        }
    }

    /// Selects a response, as the buttons on the receiver's page do.
    async fn respond_with(&self, status: u16) {
        let choice = format!(r#"{{"answer":"{status}"}}"#);
        let response = post_json(self.receiver, "/api/answer", &choice).await.unwrap();
        assert_eq!(response.0, 204, "{response:?}");
    }

    /// Presses Ctrl-C.
    async fn stop(mut self) {
        self.process.signal(Signal::Int);
        let status = self.process.wait_for_exit(WAIT_TIMEOUT).await.unwrap();
        assert!(status.success(), "{status}: {}", log_tail(&self.log, 50));
    }
}

fn read_repo_file(path: &str) -> String {
    fs::read_to_string(repo_root().join(path)).unwrap()
}

/// Returns the lines of all shell blocks, without comments.
fn shell_commands(text: &str) -> Vec<&str> {
    ["sh", "bash", "shell", "console"]
        .into_iter()
        .flat_map(|language| code_blocks(text, language))
        .flat_map(str::lines)
        .map(|line| line.split(" #").next().unwrap().trim())
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .collect()
}

/// Returns the contents of the code blocks in one language.
fn code_blocks<'a>(text: &'a str, language: &str) -> Vec<&'a str> {
    let all = text.split("```").skip(1).step_by(2);
    all.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n'))
        .collect()
}

fn export_lines(text: &str) -> Vec<&str> {
    let lines = text.lines().map(str::trim);
    lines.filter(|line| line.starts_with("export ")).collect()
}

fn word_starting_with<'a>(text: &'a str, prefix: &str) -> &'a str {
    let word = text.split_whitespace().find(|word| word.starts_with(prefix));
    word.unwrap_or_else(|| panic!("no `{prefix}…` in:\n{text}"))
}
