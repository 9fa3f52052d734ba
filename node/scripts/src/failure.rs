//! The errors of running a script.
//!
//! Invariant: only the field `message` may contain payload data. The field `summary` never does.

use std::time::Duration;

use super::limits::MESSAGE_BYTES_MAX;

/// The reason why a script returned no result.
#[derive(Clone, Debug, PartialEq, thiserror::Error)]
pub enum ScriptError {
    /// The script is at fault.
    #[error("{summary}{}{message}", if .message.is_empty() { "" } else { ": " })]
    Failed {
        /// Describes the failure, such as its position in the script or the limit that was hit. It never contains
        /// payload data.
        summary: String,
        /// The exception that the script threw, as one short line. It may be empty, and may contain payload data.
        message: String,
    },
    /// The node cannot run scripts at the moment. The script is not at fault, so the caller should retry later.
    #[error("scripts cannot run on this node: {0}")]
    Unavailable(String),
}

/// A script's failure, as the child process sends it to the node.
#[derive(Clone, prost::Message)]
pub(crate) struct ScriptFailure {
    #[prost(string, tag = "1")]
    pub summary: String,
    #[prost(string, tag = "2")]
    pub message: String,
    /// Whether the script hit a time, memory or stack limit. If so, a retry in a fresh runtime may succeed.
    #[prost(bool, tag = "3")]
    pub is_limit: bool,
}

impl ScriptFailure {
    pub(crate) fn new(summary: impl Into<String>) -> Self {
        Self {
            summary: summary.into(),
            ..Self::default()
        }
    }

    pub(crate) fn limit_exceeded(summary: impl Into<String>) -> Self {
        Self {
            is_limit: true,
            ..Self::new(summary)
        }
    }

    pub(crate) fn out_of_time(budget: Duration) -> Self {
        Self::limit_exceeded(format!("the script took longer than {} ms", budget.as_millis()))
    }

    pub(crate) fn out_of_memory() -> Self {
        Self::limit_exceeded("the script used too much memory")
    }

    pub(crate) fn with_message(self, message: &str) -> Self {
        Self {
            message: truncate_to_one_line(message),
            ..self
        }
    }
}

impl From<ScriptFailure> for ScriptError {
    fn from(failure: ScriptFailure) -> Self {
        Self::Failed {
            summary: truncate_to_one_line(&failure.summary),
            message: truncate_to_one_line(&failure.message),
        }
    }
}

fn truncate_to_one_line(text: &str) -> String {
    let (start, _) = text.split_at(text.floor_char_boundary(MESSAGE_BYTES_MAX));
    start.replace(|c: char| c.is_control() || c.is_whitespace(), " ")
}
