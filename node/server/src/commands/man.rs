//! `pushrail man`: writes a manual page for each command, generated from the command line's definition.

use std::fs;
use std::path::{Path, PathBuf};

use clap::{Args, CommandFactory as _};
use pushrail_cli::error::CliError;
use pushrail_cli::session::write_stdout;

use crate::commands::Cli;

/// Write the manual pages
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  pushrail man /usr/local/share/man/man1    # for all users
  pushrail man ~/.local/share/man/man1      # for the current user

Then read them with `man pushrail` or, for example, `man pushrail-events-explain`.")]
pub(super) struct ManArgs {
    /// The output directory; created if it does not exist
    #[arg(value_name = "DIR")]
    directory: PathBuf,
}

pub(super) fn run(man: &ManArgs) -> Result<(), CliError> {
    let directory = &man.directory;
    generate(directory).map_err(|error| {
        CliError::new(
            format!("write the manual pages to {}", directory.display()),
            error.to_string(),
        )
        .with_advice("choose a directory that you can write to")
    })?;
    write_stdout(format!("{}\n", directory.join("pushrail.1").display()).as_bytes())
}

fn generate(directory: &Path) -> std::io::Result<()> {
    fs::create_dir_all(directory)?;
    clap_mangen::generate_to(Cli::command(), directory)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_subcommand_has_man_page() {
        let directory = tempfile::tempdir().unwrap();

        generate(directory.path()).unwrap();

        let page = |name: &str| fs::read_to_string(directory.path().join(format!("{name}.1"))).unwrap();
        assert!(page("pushrail").contains("124 timeout"), "{}", page("pushrail"));
        for noun in Cli::command().get_subcommands() {
            let name = format!("pushrail-{}", noun.get_name());
            assert!(page(&name).contains("SYNOPSIS"), "{name}");
            for verb in noun.get_subcommands() {
                page(&format!("{name}-{}", verb.get_name()));
            }
        }
    }
}
