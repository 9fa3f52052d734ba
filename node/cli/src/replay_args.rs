//! The flags that all replay commands share.

use clap::Args;

use crate::error::CliError;
use crate::node_release::require_format_v3;
use crate::session::Session;

/// Which of a destination's scripts a replay runs again.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct RerunFlags {
    /// Run the destination's current transform instead of resending the same payload
    #[arg(long)]
    pub(crate) retransform: bool,
    /// For events whose filter failed with an error, run the current routes and filters, and send only the events that
    /// pass. By default, these events are sent without running a filter
    #[arg(long)]
    pub(crate) refilter: bool,
}

impl RerunFlags {
    /// Fails if the node would ignore `--refilter`, and so send events that the filters exclude.
    pub(crate) async fn check_supported(self, session: &Session, tenant: &str) -> Result<(), CliError> {
        if self.refilter {
            require_format_v3(session, tenant, "--refilter").await
        } else {
            Ok(())
        }
    }
}
