//! `pushrail completion`: prints a shell's completion script, generated from the command line's definition.

use clap::{Args, CommandFactory as _};
use clap_complete::Shell;
use pushrail_cli::error::CliError;
use pushrail_cli::session::write_stdout;

use crate::commands::Cli;

/// Print a shell completion script
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  pushrail completion bash >~/.local/share/bash-completion/completions/pushrail
  pushrail completion zsh >\"${fpath[1]}/_pushrail\"
  pushrail completion fish >~/.config/fish/completions/pushrail.fish")]
pub(super) struct CompletionArgs {
    /// The shell
    #[arg(value_enum)]
    shell: Shell,
}

pub(super) fn run(completion: &CompletionArgs) -> Result<(), CliError> {
    let mut script = Vec::new();
    clap_complete::generate(completion.shell, &mut Cli::command(), "pushrail", &mut script);
    write_stdout(&script)
}

#[cfg(test)]
mod tests {
    use clap::ValueEnum as _;

    use super::*;

    #[test]
    fn completions_list_all_subcommands() {
        for shell in Shell::value_variants() {
            let mut script = Vec::new();

            clap_complete::generate(*shell, &mut Cli::command(), "pushrail", &mut script);

            let script = String::from_utf8(script).unwrap();
            for verb in Cli::command().get_subcommands() {
                assert!(script.contains(verb.get_name()), "{shell}: {}", verb.get_name());
            }
        }
    }
}
