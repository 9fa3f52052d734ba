//! `pushrail jobs`: provides the same subcommands as `pushrail dlq jobs`.

use clap::Args;

use crate::connection_args::ConnectionArgs;
use crate::dlq::jobs;

/// Manage jobs
#[derive(Debug, Args)]
pub struct JobsArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: jobs::JobsCommand,
}
