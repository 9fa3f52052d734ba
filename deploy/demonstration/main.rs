//! The demo that `deploy/demo` runs. It starts three nodes and simulated customer endpoints, and kills the leader while
//! 2,000 events are published. It prints a report, and fails if any acknowledged event is unaccounted for.

mod keep;
mod out;
mod report;
mod scene;
mod show;

use std::process::ExitCode;

use tokio::signal::unix::{SignalKind, signal};

use crate::out::say;

const USAGE: &str = "\
Usage: pushrail-demo [--keep]
       pushrail-demo receive PORT

Starts three Pushrail nodes on this machine, publishes 2,000 events through them,
kills the leader halfway through, and reports the outcome of every delivery.

  --keep         Keep the nodes and receivers running, and print commands to try
  receive PORT   Run only a webhook receiver on 127.0.0.1:PORT, and print each request
  --help         Print this help";

enum Wish {
    Show(After),
    Receive(u16),
    Help,
}

/// What happens to the cluster when the demo ends.
#[derive(Clone, Copy, PartialEq, Eq)]
enum After {
    Clean,
    Keep,
}

fn wish(args: &[String]) -> Option<Wish> {
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    match args.as_slice() {
        [] => Some(Wish::Show(After::Clean)),
        ["--keep"] => Some(Wish::Show(After::Keep)),
        ["--help" | "-h"] => Some(Wish::Help),
        // Users can run the `receive` command themselves. `--keep` also runs it, to start the receivers that outlive
        // the demo.
        ["receive", port] => port.parse().ok().filter(|port| *port > 0).map(Wish::Receive),
        _ => None,
    }
}

fn main() -> ExitCode {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let runtime = tokio::runtime::Runtime::new().expect("a runtime");
    match wish(&args) {
        Some(Wish::Show(after)) => runtime.block_on(until_interrupted(after)),
        Some(Wish::Receive(port)) => runtime.block_on(keep::receive(port)),
        Some(Wish::Help) => {
            say(USAGE);
            ExitCode::SUCCESS
        }
        None => {
            say(USAGE);
            ExitCode::from(2)
        }
    }
}

/// Runs the demo until it ends or a signal arrives. On a signal, the demo's future is dropped, which kills the demo's
/// processes and deletes their files.
async fn until_interrupted(after: After) -> ExitCode {
    let mut interrupted = signal(SignalKind::interrupt()).expect("a handler for Ctrl-C");
    let mut terminated = signal(SignalKind::terminate()).expect("a handler for SIGTERM");
    tokio::select! {
        code = show::show(after) => code,
        _ = interrupted.recv() => {
            say("\ninterrupted; stopped all processes and deleted their files");
            ExitCode::from(130)
        }
        _ = terminated.recv() => ExitCode::from(143),
    }
}
