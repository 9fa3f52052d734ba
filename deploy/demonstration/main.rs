//! The demo that `deploy/demo` runs. It starts three nodes and simulated customer endpoints, and kills the leader while
//! 2,000 events are published. It prints a report, and fails if any acknowledged event is unaccounted for.

mod keep;
mod output;
mod report;
mod run;
mod scenario;

use std::process::ExitCode;

use tokio::signal::unix::{SignalKind, signal};

use crate::output::print_line;

const USAGE: &str = "\
Usage: pushrail-demo [--keep]
       pushrail-demo receive PORT

Starts three Pushrail nodes on this machine, publishes 2,000 events through them,
kills the leader halfway through, and reports the outcome of every delivery.

  --keep         Keep the nodes and receivers running, and print commands to try
  receive PORT   Run only a webhook receiver on 127.0.0.1:PORT, and print each request
  --help         Print this help";

enum DemoCommand {
    Run(CleanupMode),
    Receive(u16),
    Help,
}

/// What happens to the cluster when the demo ends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum CleanupMode {
    Clean,
    Keep,
}

fn parse_args(args: &[String]) -> Option<DemoCommand> {
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    match args.as_slice() {
        [] => Some(DemoCommand::Run(CleanupMode::Clean)),
        ["--keep"] => Some(DemoCommand::Run(CleanupMode::Keep)),
        ["--help" | "-h"] => Some(DemoCommand::Help),
        // Users can run the `receive` command themselves. `--keep` also runs it, to start the receivers that outlive
        // the demo.
        ["receive", port] => port
            .parse()
            .ok()
            .filter(|port| *port > 0)
            .map(DemoCommand::Receive),
        _ => None,
    }
}

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    match parse_args(&args) {
        Some(DemoCommand::Run(after)) => runtime.block_on(run_until_interrupted(after)),
        Some(DemoCommand::Receive(port)) => runtime.block_on(keep::serve_receivers(port)),
        Some(DemoCommand::Help) => {
            print_line(USAGE);
            ExitCode::SUCCESS
        }
        None => {
            print_line(USAGE);
            ExitCode::from(2)
        }
    }
}

/// Runs the demo until it ends or a signal arrives. On a signal, the demo's future is dropped, which kills the demo's
/// processes and deletes their files.
async fn run_until_interrupted(after: CleanupMode) -> ExitCode {
    let mut interrupted = signal(SignalKind::interrupt()).expect("a handler for Ctrl-C");
    let mut terminated = signal(SignalKind::terminate()).expect("a handler for SIGTERM");
    tokio::select! {
        code = run::run_demo(after) => code,
        _ = interrupted.recv() => {
            print_line("\ninterrupted; stopped all processes and deleted their files");
            ExitCode::from(130)
        }
        _ = terminated.recv() => ExitCode::from(143),
    }
}
