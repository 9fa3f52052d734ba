//! The flags that all replay commands share.

use clap::Args;

/// Which of a destination's scripts a replay runs again.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Rerun {
    /// Run the destination's current transform instead of resending the same payload
    #[arg(long)]
    pub(crate) retransform: bool,
    /// Run the current routes and filters on events whose filter failed, and send only those that pass. By default,
    /// these events are sent without a check
    #[arg(long)]
    pub(crate) refilter: bool,
}
