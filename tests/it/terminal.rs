//! The command line as the tenant `acme` uses it, with arguments that hold spaces.

use std::path::PathBuf;
use std::process::{Command, Output};

use harness::eventually::eventually;
use harness::process::pushrail;

use crate::world::{SOON, World};

pub(crate) struct Terminal {
    pub(crate) home: PathBuf,
    servers: String,
}

impl Terminal {
    pub(crate) fn of(world: &mut World) -> Self {
        Self {
            home: world.cluster.directory(),
            servers: world.cluster.node(1).client_address().to_string(),
        }
    }

    /// Runs a line of the shell, in which `pushrail` is the binary under test.
    pub(crate) fn output(&self, line: &str) -> Output {
        let path = format!(
            "{}:{}",
            pushrail().parent().unwrap().display(),
            std::env::var("PATH").unwrap()
        );
        let mut command = Command::new("bash");
        command
            .args(["-e", "-o", "pipefail", "-c", line])
            .current_dir(&self.home);
        command.envs([
            ("PATH", path.as_str()),
            ("PUSHRAIL_SERVER", &self.servers),
            ("PUSHRAIL_TENANT", "acme"),
        ]);
        command.output().unwrap()
    }

    /// What a line prints that succeeds.
    pub(crate) fn runs(&self, line: &str) -> String {
        let output = self.output(line);
        assert!(output.status.success(), "`{line}`: {output:?}");
        String::from_utf8(output.stdout).unwrap().trim_end().to_owned()
    }

    /// The error of a line that fails.
    pub(crate) fn fails(&self, line: &str) -> String {
        let output = self.output(line);
        assert!(!output.status.success(), "`{line}`: {output:?}");
        String::from_utf8(output.stderr).unwrap()
    }

    /// Publishes an event of the type `hook.made`; returns its id.
    pub(crate) fn publish(&self, payload: &str) -> String {
        self.runs(&format!(
            "pushrail publish --type hook.made --data '{payload}' -o name"
        ))
    }

    /// Waits until an event's story has these words, and returns it.
    pub(crate) async fn story_says(&self, event: &str, words: &str) -> String {
        eventually(words, SOON, || async {
            let story = self.output(&format!(
                "pushrail events explain {event} --consistency linearizable"
            ));
            let story = String::from_utf8([story.stdout, story.stderr].concat()).unwrap();
            if story.contains(words) {
                Ok(story)
            } else {
                Err(story)
            }
        })
        .await
    }
}

#[track_caller]
pub(crate) fn has(text: &str, words: &str) {
    assert!(text.contains(words), "no `{words}` in:\n{text}");
}
