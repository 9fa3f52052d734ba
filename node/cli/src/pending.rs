//! Tracks requests that are still pending when a command exits early, because of Ctrl-C or a closed output. The error
//! message then explains how to repeat or check them.

use crate::error::CliError;

/// A request that may still take effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Pending {
    /// A write. If the command is repeated with this flag, the write takes effect only once.
    Write {
        /// The flag.
        flag: &'static str,
        /// Its value, which may be generated and not printed yet.
        value: String,
    },
    /// A change of the cluster's members, which continues.
    Members,
    /// A benchmark's tenant, which has not been deleted.
    Tenant(String),
    /// A job, which continues.
    Job {
        /// Its tenant.
        tenant: String,
        /// Its id.
        job: String,
    },
    /// A drain, which continues.
    Drain {
        /// The node.
        node: u64,
    },
}

impl Pending {
    /// Adds the pending request to the command's error.
    pub(crate) fn tell(&self, error: CliError) -> CliError {
        match self {
            Self::Write { flag, value } => error
                .noting(["the request was already sent and may have been accepted".to_owned()].into_iter())
                .helping(&repeat(flag, value)),
            Self::Members => error
                .noting(["the membership change continues in the background".to_owned()].into_iter())
                .helping("pushrail cluster status"),
            Self::Tenant(tenant) => error
                .noting([format!("tenant {tenant} may still exist")].into_iter())
                .helping(&format!("pushrail tenants delete {tenant} --yes")),
            Self::Job { tenant, job } => error
                .noting([format!("job {job} continues in the background")].into_iter())
                .helping(&format!("pushrail dlq jobs get {job} --tenant {tenant}")),
            Self::Drain { node } => error
                .noting([format!("node {node} continues to drain")].into_iter())
                .helping(
                    "the same command again to keep waiting, or pushrail node resume to cancel the drain",
                ),
        }
    }
}

/// Returns a suggestion for how to retry the command safely.
pub(crate) fn repeat(flag: &str, value: &str) -> String {
    format!("the same command with {flag} {value}: anything already accepted is not repeated")
}
