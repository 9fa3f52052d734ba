//! Helpers for the commands that change or remove objects: the `--version` and `--yes` flags, and the output that
//! reports a removal.

use clap::Args;
use pushrail_api::v1::{Consistency, consistency};
use serde_json::json;

use crate::error::CliError;
use crate::resource::token_log_index;
use crate::session::{CommandOutput, Session};

/// The `--version` flag. A change fails if the object's version differs from the given one.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct VersionFlag {
    /// Fail unless the object has this version, to detect concurrent changes [default: the current version]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) version: Option<u64>,
}

/// The `--yes` flag, which confirms an irreversible command.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct ConfirmFlag {
    /// Confirm this command, which cannot be undone
    #[arg(long)]
    yes: bool,
}

impl ConfirmFlag {
    /// Fails unless `--yes` was given.
    pub(crate) fn require_yes(self, action: &str) -> Result<(), CliError> {
        if self.yes {
            return Ok(());
        }
        Err(
            CliError::usage(action, "this is irreversible and needs confirmation")
                .with_suggested_command("the same command with --yes"),
        )
    }
}

/// Returns the consistency level that reads the latest state. Commands use it to read an object before changing it.
pub(crate) fn linearizable_consistency() -> Option<Consistency> {
    let level = consistency::Level::Linearizable(consistency::Linearizable {});
    Some(Consistency { level: Some(level) })
}

/// Reports that an object was removed.
pub(crate) fn print_removed(session: &Session, noun: &str, id: &str, token: &str) -> Result<(), CliError> {
    print_removed_with_message(session, format!("{noun} {id} removed\n"), id, token)
}

/// Like [`print_removed`], but prints `text` instead of the standard message. The JSON output is unchanged.
pub(crate) fn print_removed_with_message(
    session: &Session,
    text: String,
    id: &str,
    token: &str,
) -> Result<(), CliError> {
    session.print_output(&CommandOutput {
        text,
        json: json!({ "removed": id, "token": token, "token_index": token_log_index(token) }),
        names: vec![id.to_owned()],
    })
}
