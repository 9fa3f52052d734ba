//! Tracks requests that are still pending when a command exits early, because of Ctrl-C or a closed output. The error
//! message then explains how to repeat or check them.

use crate::error::CliError;

/// A request that may still take effect.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Pending {
    /// A write. With this flag a repeat of the command takes effect once.
    Write {
        /// The flag.
        flag: &'static str,
        /// Its value, which may be generated and not printed yet.
        value: String,
    },
    /// A change of the cluster's members, which continues.
    Members,
    /// The tenant of a benchmark, which stays.
    Tenant(String),
    /// The tenants of a benchmark, whose ids begin with this prefix.
    Tenants(String),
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
                .noting(["what was sent may have been accepted all the same".to_owned()].into_iter())
                .helping(&repeat(flag, value)),
            Self::Members => error
                .noting(["the change goes on by itself".to_owned()].into_iter())
                .helping("pushrail cluster status"),
            Self::Tenant(tenant) => error
                .noting([format!("tenant {tenant} may be left behind")].into_iter())
                .helping(&format!("pushrail tenants delete {tenant} --yes")),
            Self::Tenants(prefix) => error
                .noting([format!("tenants whose ids begin with {prefix} may remain")].into_iter())
                .helping("pushrail tenants list"),
            Self::Job { tenant, job } => error
                .noting([format!("job {job} goes on by itself")].into_iter())
                .helping(&format!("pushrail dlq jobs get {job} --tenant {tenant}")),
            Self::Drain { node } => error
                .noting([format!("node {node} goes on handing over")].into_iter())
                .helping("the same command again, which goes on waiting; or pushrail node resume"),
        }
    }
}

/// Returns the command that repeats only what was not done.
pub(crate) fn repeat(flag: &str, value: &str) -> String {
    format!("the same command with {flag} {value}: what was accepted already is not done twice")
}
