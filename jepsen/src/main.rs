//! The `pushrail-jepsen` binary.

use std::process::ExitCode;

use clap::Parser as _;
use pushrail_jepsen::cli::{self, Cli};

fn main() -> ExitCode {
    cli::main(Cli::parse())
}
