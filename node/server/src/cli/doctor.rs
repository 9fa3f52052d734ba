//! `pushrail doctor`: says what is wrong with a cluster or a directory, and what to do. It changes nothing.

mod cluster;
mod directory;
mod report;

use std::path::PathBuf;

use clap::Args;

use crate::cli::connection_args::ConnectionArgs;
use crate::cli::error::CliError;
use crate::cli::format;
use crate::cli::session::Session;

/// Say what is wrong, and what to do
#[derive(Debug, Args)]
pub struct Doctor {
    #[command(flatten)]
    pub(super) connection: ConnectionArgs,
    /// Read this directory of a stopped node, or this backup, instead of asking the cluster
    #[arg(long, value_name = "DIR")]
    pub(super) data_dir: Option<PathBuf>,
}

pub(super) async fn run(session: &mut Session, data_dir: Option<PathBuf>) -> Result<(), CliError> {
    let report = match data_dir {
        Some(dir) => directory::examine(&dir),
        None => cluster::examine(&session.client).await?,
    };
    session.show(&report.output())?;
    match report.errors() {
        0 => Ok(()),
        errors => Err(CliError::failed(
            "confirm that all is well",
            format!("found {}", format::count(errors, "error", "errors")),
        )),
    }
}
