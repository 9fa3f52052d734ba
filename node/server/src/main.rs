//! The entry point of the `pushrail` binary. It runs the command line or, when a node starts it as a child process, the
//! script worker.

use std::process::ExitCode;

use pushrail_server::commands;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    if std::env::args_os()
        .nth(1)
        .is_some_and(|first| first == pushrail_scripts::WORKER_ARGUMENT)
    {
        return pushrail_scripts::work();
    }
    commands::main()
}
