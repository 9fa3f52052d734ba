//! The process of `pushrail serve`: it loads the configuration, runs a node until a signal or a failure, and exits.

use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use pushrail_raft::error::FailureCause;
use pushrail_raft::status::BuildInfo;
use tokio::signal::unix::{SignalKind, signal};
use tracing::{error, info, warn};

use crate::config::Config;
use crate::config::load::{self, NodeFlags};
use crate::serve::{NodeEnvironment, ServeError, exit, open_files, remedy, single_node, start, systemd};
use crate::telemetry::{self, error_chain};
use crate::traces;

/// How long closing the log and the state may take, in addition to the configured limit on a shutdown.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(15);
/// How long an idle thread for blocking work is kept. Such threads take turns, and each builds up about 2 MiB of its own
/// heap. With Tokio's 10 seconds, a few disk reads per second keep all threads of an earlier burst alive.
const IDLE_THREAD_TIMEOUT: Duration = Duration::from_millis(200);

/// Runs `pushrail serve`. The node runs until SIGTERM, Ctrl-C or a failure, and then the process exits.
pub fn main(flags: &NodeFlags, build: BuildInfo) -> ! {
    let config = match load::load(flags, std::env::vars_os()) {
        Ok(config) => config,
        Err(error) => {
            // Print the error directly, because logging is not set up yet.
            telemetry::print_plain(&format!("error: {}\n", error_chain(&error)));
            exit::flush_and_exit(exit::MISCONFIGURED);
        }
    };
    telemetry::start_logging(&config.log);
    traces::start_span_export(config.node_id);
    open_files::raise_limit();
    if config.insecure_listen && !config.requires_api_keys() {
        warn!(
            "insecure_listen = true: no API key is required, so anyone who can reach this node's ports controls \
             the cluster"
        );
    }
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder.enable_all().thread_keep_alive(IDLE_THREAD_TIMEOUT);
    let runtime = match builder.build() {
        Ok(runtime) => runtime,
        Err(error) => {
            error!(%error, "failed to start the runtime's threads");
            exit::flush_and_exit(exit::FAILED);
        }
    };
    let is_single_node = config.single_node;
    // A panic was already logged where it occurred, so only the exit code is set here.
    let code =
        catch_unwind(AssertUnwindSafe(|| runtime.block_on(run(config, build)))).unwrap_or(exit::INTERNAL);
    if is_single_node {
        single_node::log_recovery_advice(code);
    }
    // Shut the runtime down without waiting for abandoned tasks.
    runtime.shutdown_background();
    traces::flush();
    exit::flush_and_exit(code)
}

async fn run(config: Config, build: BuildInfo) -> u8 {
    let signals = (signal(SignalKind::terminate()), signal(SignalKind::interrupt()));
    let (Ok(mut terminate), Ok(mut interrupt)) = signals else {
        error!("failed to install signal handlers");
        return exit::FAILED;
    };
    let mut stop_signal = async || {
        tokio::select! {
            _ = terminate.recv() => {}
            _ = interrupt.recv() => {}
        }
    };
    let stop_within = config.shutdown.limit.saturating_add(CLOSE_TIMEOUT);
    let environment = NodeEnvironment {
        build: Some(build),
        ..NodeEnvironment::default()
    };
    let started = tokio::select! {
        started = start(config, environment) => started,
        () = stop_signal() => return exit::STOPPED,
    };
    let running = match started {
        Ok(running) => running,
        Err(error) => {
            let code = match &error {
                ServeError::Replica(error) => exit::exit_code_for(error.cause()),
                ServeError::SingleNode(error) => error.exit_code(),
                ServeError::Egress(_)
                | ServeError::Net(_)
                | ServeError::Keyring(_)
                | ServeError::Email(_)
                | ServeError::SignOn(_)
                | ServeError::Certificates(_) => exit::MISCONFIGURED,
                ServeError::Listen { .. } | ServeError::Delivery(_) => exit::FAILED,
            };
            error!(error = %error_chain(&error), help = %remedy::suggest_fix(&error), "node cannot start");
            return code;
        }
    };
    // Report readiness to systemd without waiting for a leader. The first of three nodes to start cannot elect a leader
    // alone, so it would otherwise never become ready.
    systemd::notify("READY=1");
    let code = tokio::select! {
        failure = running.wait_for_failure() => {
            if failure.cause != FailureCause::Removed {
                error!(why = %failure, "{}", exit::exit_message_for(failure.cause));
                return exit::exit_code_for(failure.cause);
            }
            // This node was removed from the cluster on purpose, so shut down gracefully. Clients may still have calls
            // in progress.
            info!(why = %failure, "{}", exit::exit_message_for(failure.cause));
            exit::exit_code_for(failure.cause)
        }
        () = stop_signal() => exit::STOPPED,
    };
    systemd::notify("STOPPING=1");
    let failed = running.wait_for_failure();
    // The Raft core is expected to exit during shutdown, so that is not a failure. A failed write to disk or a panic
    // still is.
    let broken = async {
        let failure = failed.await;
        if matches!(failure.cause, FailureCause::Other | FailureCause::Removed) {
            std::future::pending::<()>().await;
        }
        failure
    };
    tokio::select! {
        () = running.stop() => code,
        () = tokio::time::sleep(stop_within) => {
            error!("the node could not close its files in time, so its disk may be hung; exiting anyway");
            exit::exit_code_for(FailureCause::Disk)
        }
        failure = broken => {
            error!(why = %failure, "{}", exit::exit_message_for(failure.cause));
            exit::exit_code_for(failure.cause)
        }
        () = stop_signal() => {
            warn!("received a second stop signal; exiting immediately");
            exit::FAILED
        }
    }
}
