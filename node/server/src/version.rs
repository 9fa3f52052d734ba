//! The version and commit of this binary.

use pushrail_raft::status::BuildInfo;

/// The text that `--version` prints after the program's name.
pub(crate) const TEXT: &str = concat!(env!("CARGO_PKG_VERSION"), " (", env!("GIT_COMMIT"), ")");

/// Returns this binary's version and commit, which a node reports to its cluster.
pub(crate) fn build_info() -> BuildInfo {
    BuildInfo {
        version: env!("CARGO_PKG_VERSION").to_owned(),
        commit: env!("GIT_COMMIT").to_owned(),
    }
}
