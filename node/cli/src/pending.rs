//! Tracks requests that are still pending when a command exits early, for example because of Ctrl-C or a closed output.
//! The command's error message then explains how to repeat the request or check its result.

use crate::error::CliError;

/// A request that may still take effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum PendingRequest {
    /// A write that may have been accepted. If the user repeats the command with `flag` set to `value`, the write takes
    /// effect only once.
    Write {
        /// The flag that identifies the write: `--request-id` or `--idempotency-key`.
        flag: &'static str,
        /// The flag's value. The command may have generated it, in which case the user has not seen it yet.
        value: String,
    },
    /// A change of the cluster's members, which continues after the command exits.
    Members,
    /// A tenant that `pushrail bench` has created and not yet deleted.
    Tenant(String),
    /// A job, which continues after the command exits.
    Job {
        /// The job's tenant.
        tenant: String,
        /// The job's id.
        job: String,
    },
    /// The drain of a node, which continues after the command exits.
    Drain {
        /// The id of the node that is being drained.
        node: u64,
    },
}

impl PendingRequest {
    /// Adds a note about this pending request to the command's error, and suggests how to repeat or check the request.
    pub(crate) fn annotate_error(&self, error: CliError) -> CliError {
        match self {
            Self::Write { flag, value } => error
                .with_notes(
                    ["the request was already sent and may have been accepted".to_owned()].into_iter(),
                )
                .with_suggested_command(&retry_hint(flag, value)),
            Self::Members => error
                .with_notes(["the membership change continues in the background".to_owned()].into_iter())
                .with_suggested_command("pushrail cluster status"),
            Self::Tenant(tenant) => error
                .with_notes([format!("tenant {tenant} may still exist")].into_iter())
                .with_suggested_command(&format!("pushrail tenants delete {tenant} --yes")),
            Self::Job { tenant, job } => error
                .with_notes([format!("job {job} continues in the background")].into_iter())
                .with_suggested_command(&format!("pushrail dlq jobs get {job} --tenant {tenant}")),
            Self::Drain { node } => error
                .with_notes([format!("node {node} continues to drain")].into_iter())
                .with_suggested_command(
                    "the same command again to keep waiting, or `pushrail node resume` to cancel the drain",
                ),
        }
    }
}

/// Returns a suggestion for how to retry the command safely.
pub(crate) fn retry_hint(flag: &str, value: &str) -> String {
    format!("the same command with {flag} {value}: anything already accepted is not repeated")
}
