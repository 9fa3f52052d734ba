//! Runs the command line for the tenant `acme`, with arguments that may contain spaces.

use std::path::{Path, PathBuf};
use std::process::{Command, Output};

use harness::cluster::Cluster;
use harness::eventually::eventually;
use harness::process::pushrail_binary;
use serde_json::Value;

use crate::world::{SOON, World};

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

pub(crate) struct Terminal {
    pub(crate) home: PathBuf,
    servers: String,
}

impl Terminal {
    pub(crate) fn of(world: &mut World) -> Self {
        Self::at(&mut world.cluster, 1)
    }

    /// Creates a terminal that calls one node of a cluster.
    pub(crate) fn at(cluster: &mut Cluster, node: u64) -> Self {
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

    /// Runs a shell command, in which `pushrail_binary` is the binary under test and reads the latest state.
    pub(crate) fn output(&self, line: &str) -> Output {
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
    pub(crate) fn runs(&self, line: &str) -> String {
        let output = self.output(line);
        assert!(output.status.success(), "`{line}`: {output:?}");
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }

    /// Runs a command that must fail, and returns its error.
    pub(crate) fn fails(&self, line: &str) -> String {
        let output = self.output(line);
        assert!(!output.status.success(), "`{line}`: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    }

    /// Runs a command that must succeed, and returns its output as JSON.
    pub(crate) fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.runs(&format!("{line} -o json"))).unwrap()
    }

    /// Runs a command that must exit with this code, and returns all of its output.
    pub(crate) fn exits(&self, code: i32, line: &str) -> String {
        let output = self.output(line);
        assert_eq!(output.status.code(), Some(code), "`{line}`: {output:?}");
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    }

    /// Repeats a command until it prints this string, and returns all of its output.
    pub(crate) async fn says(&self, line: &str, words: &str) -> String {
        eventually(words, SOON, || async {
            let output = self.output(line);
            let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
            if text.contains(words) { Ok(text) } else { Err(text) }
        })
        .await
    }

    /// Publishes an event of the type `hook.made`; returns its id.
    pub(crate) fn publish(&self, payload: &str) -> String {
        self.runs(&format!(
            "pushrail publish --type hook.made --data '{payload}' -o name"
        ))
    }

    /// Waits until an event's explanation contains this string, and returns the explanation.
    pub(crate) async fn story_says(&self, event: &str, words: &str) -> String {
        self.says(&format!("pushrail events explain {event}"), words)
            .await
    }
}

#[track_caller]
pub(crate) fn has(text: &str, words: &str) {
    assert!(text.contains(words), "no `{words}` in:\n{text}");
}
