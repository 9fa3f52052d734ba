//! `pushrail import`: copies the configuration of another webhook service into the cluster.

mod svix;

use clap::{Args, Subcommand};

use crate::connection_args::ConnectionArgs;
use crate::error::CliError;
use crate::session::Session;

/// Copy the configuration of another webhook service
#[derive(Debug, Args)]
pub struct ImportArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: ImportCommand,
}

/// The subcommands of `pushrail import`.
#[derive(Debug, Subcommand)]
pub(crate) enum ImportCommand {
    /// Copy event types, applications and endpoints from Svix. A second run adds only what is new
    #[command(after_help = "\
Examples:
  pushrail import svix --from https://api.eu.svix.com --token-file svix-token --dry-run
  pushrail import svix --from http://localhost:8071 --token-file svix-token --app acme")]
    Svix(svix::SvixArgs),
}

pub(crate) async fn run(session: &mut Session, command: ImportCommand) -> Result<(), CliError> {
    match command {
        ImportCommand::Svix(import) => svix::run(session, import).await,
    }
}
