//! The entry point of the `pushrail` binary.

use std::process::ExitCode;

use pushrail_server::commands;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    commands::main()
}
