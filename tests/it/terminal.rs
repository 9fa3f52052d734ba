//! Runs the command line for the tenant `acme`, with arguments that may contain spaces.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use harness::cluster::Cluster;
use harness::eventually::eventually;
use harness::process::pushrail_binary;
use serde_json::Value;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// A shell function that makes the commands that read linearizable, unless they select a level themselves. A follower
/// can acknowledge a write before it has applied it, so the default level could miss the previous command's write.
const READ_LATEST: &str = r#"pushrail() {
    case "$1 $2" in
    'kinds list') ;;
    *' get' | *' list' | 'events explain' | 'dlq show')
        [[ " $* " == *' --consistency'* ]] || set -- "$@" --consistency linearizable ;;
    esac
    command pushrail "$@"
}"#;

pub(crate) struct CliTerminal {
    pub(crate) home: PathBuf,
    servers: String,
}

impl CliTerminal {
    pub(crate) fn new(env: &mut TestEnv) -> Self {
        Self::for_node(&mut env.cluster, 1)
    }

    /// Creates a terminal that calls one node of a cluster.
    pub(crate) fn for_node(cluster: &mut Cluster, node: u64) -> Self {
        Self {
            home: cluster.directory(),
            servers: cluster.node(node).client_address().to_string(),
        }
    }

    pub(crate) fn without_cluster(home: &Path) -> Self {
        Self {
            home: home.to_owned(),
            servers: "127.0.0.1:1".to_owned(),
        }
    }

    /// Runs a shell command, in which `pushrail` is the binary under test and reads the latest state.
    pub(crate) fn run(&self, line: &str) -> Output {
        let path = format!(
            "{}:{}",
            pushrail_binary().parent().unwrap().display(),
            std::env::var("PATH").unwrap()
        );
        let mut command = Command::new("bash");
        command
            .args(["-e", "-o", "pipefail", "-c"])
            .arg(format!("{READ_LATEST}\n{line}"))
            .current_dir(&self.home);
        command.envs([
            ("PATH", path.as_str()),
            ("PUSHRAIL_SERVER", &self.servers),
            ("PUSHRAIL_TENANT", "acme"),
        ]);
        command.output().unwrap()
    }

    /// Runs a command that must succeed, and returns its output.
    pub(crate) fn run_ok(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(output.status.success(), "`{line}`: {output:?}");
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }

    /// Runs a command that must fail, and returns its error.
    pub(crate) fn run_failing(&self, line: &str) -> String {
        let output = self.run(line);
        assert!(!output.status.success(), "`{line}`: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    }

    /// Runs a command that must succeed, and returns its output as JSON.
    pub(crate) fn run_json(&self, line: &str) -> Value {
        serde_json::from_str(&self.run_ok(&format!("{line} -o json"))).unwrap()
    }

    /// Runs a command that must exit with this code, and returns all of its output.
    pub(crate) fn run_expecting_code(&self, code: i32, line: &str) -> String {
        let output = self.run(line);
        assert_eq!(output.status.code(), Some(code), "`{line}`: {output:?}");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    }

    /// Repeats a command until it prints this string, and returns all of its output.
    pub(crate) async fn wait_for_output(&self, line: &str, expected: &str) -> String {
        eventually(expected, WAIT_TIMEOUT, || async {
            let output = self.run(line);
            let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            if text.contains(expected) {
                Ok(text)
            } else {
                Err(text)
            }
        })
        .await
    }

    /// Publishes an event of the type `hook.made`; returns its id.
    pub(crate) fn publish(&self, payload: &str) -> String {
        self.run_ok(&format!(
            "pushrail publish --type hook.made --data '{payload}' -o name"
        ))
    }

    /// Waits until an event's explanation contains this string, and returns the explanation.
    pub(crate) async fn wait_for_explanation(&self, event: &str, expected: &str) -> String {
        self.wait_for_output(&format!("pushrail events explain {event}"), expected)
            .await
    }
}

#[track_caller]
pub(crate) fn assert_contains(text: &str, expected: &str) {
    assert!(text.contains(expected), "no `{expected}` in:\n{text}");
}
