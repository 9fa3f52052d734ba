//! Helpers for the commands that change or remove objects: the `--version` and `--yes` flags, and the output that
//! reports a removal.

use clap::Args;
use pushrail_api::v1::{Consistency, consistency};
use serde_json::json;

use crate::error::CliError;
use crate::resource::index;
use crate::session::{Output, Session};

/// The `--version` flag. A change fails if the object's version differs from the given one.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Version {
    /// Fail unless the object has this version, to detect concurrent changes [default: the current version]
    #[arg(long, value_name = "NUMBER", value_parser = clap::value_parser!(u64).range(1..))]
    pub(crate) version: Option<u64>,
}

/// The `--yes` flag, which confirms an irreversible command.
#[derive(Clone, Copy, Debug, Args)]
pub(crate) struct Confirm {
    /// Confirm this command, which cannot be undone
    #[arg(long)]
    yes: bool,
}

impl Confirm {
    /// Fails unless `--yes` was given.
    pub(crate) fn check(self, tried: &str) -> Result<(), CliError> {
        if self.yes {
            return Ok(());
        }
        Err(
            CliError::usage(tried, "this is irreversible and needs confirmation")
                .helping("the same command with --yes"),
        )
    }
}

/// Returns the consistency level that reads the latest state. Commands use it to read an object before changing it.
pub(crate) fn linearizable() -> Option<Consistency> {
    let level = consistency::Level::Linearizable(consistency::Linearizable {});
    Some(Consistency { level: Some(level) })
}

/// Reports that an object was removed.
pub(crate) fn removed(session: &Session, what: &str, id: &str, token: &str) -> Result<(), CliError> {
    removed_saying(session, format!("{what} {id} removed\n"), id, token)
}

/// Like [`removed`], but prints `text` instead of the standard message. The JSON output is unchanged.
pub(crate) fn removed_saying(session: &Session, text: String, id: &str, token: &str) -> Result<(), CliError> {
    session.show(&Output {
        text,
        json: json!({ "removed": id, "token": token, "token_index": index(token) }),
        names: vec![id.to_owned()],
    })
}
