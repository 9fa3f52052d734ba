//! Writes the process log to stderr, as JSON lines or, on a terminal, as readable text. `serve` sets it up once. A node
//! writes to stderr only through this log, because a direct write could block or fail.

mod queue;
mod targets;

use std::error::Error;
use std::io::{self, IsTerminal as _, Write};
use std::panic::PanicHookInfo;
use std::sync::Once;
use std::time::Duration;

use tracing_subscriber::EnvFilter;
use tracing_subscriber::util::SubscriberInitExt as _;

use crate::config::{LogConfig, LogFormat};
use crate::telemetry::queue::LogQueue;

/// The metric that counts log lines which stderr did not accept.
pub const LOG_LINES_DROPPED_TOTAL: &str = "pushrail_log_lines_dropped_total";

/// How long an exiting process waits for stderr to accept the remaining log lines.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);

static QUEUE: LogQueue = LogQueue::new();

/// Starts the process log. Does nothing if the log is already running.
pub fn start_logging(config: &LogConfig) {
    start_writer();
    std::panic::set_hook(Box::new(log_panic));
    let terminal = io::stderr().is_terminal();
    let json = match config.format {
        LogFormat::Json => true,
        LogFormat::Human => false,
        LogFormat::Auto => !terminal,
    };
    let filter = EnvFilter::try_new(targets::with_moved_module_directives(&config.level));
    let filter = filter.unwrap_or_else(|_| EnvFilter::new("info"));
    let lines = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(|| LogQueueWriter)
        // Turn off the subscriber's own error reports. It would print them directly to stderr, and panic if that write
        // fails.
        .log_internal_errors(false)
        .with_ansi(terminal && std::env::var_os("NO_COLOR").is_none());
    let started = if json {
        lines
            .json()
            .flatten_event(true)
            .with_current_span(false)
            .with_span_list(false)
            .finish()
            .try_init()
    } else {
        lines.finish().try_init()
    };
    // The only possible error is that a subscriber is already installed. Ignore it, because several nodes in one
    // process share one log.
    started.ok();
}

/// Prints text that is not a log line, such as an error before the log starts.
pub fn print_plain(text: &str) {
    start_writer();
    QUEUE.push(text.as_bytes());
}

/// Waits a limited time until all queued log lines are written. Call this before the process exits.
pub(crate) fn flush() {
    QUEUE.flush(FLUSH_TIMEOUT);
}

/// The number of dropped lines since the start.
pub(crate) fn dropped_lines() -> u64 {
    QUEUE.dropped_count()
}

fn start_writer() {
    static STARTED: Once = Once::new();
    STARTED.call_once(|| {
        let thread = std::thread::Builder::new().name("log".to_owned());
        // Ignore a failure to spawn the thread. A node cannot run without threads anyway, and its exit code then
        // reports the failure.
        drop(thread.spawn(|| QUEUE.run_write_loop(io::stderr())));
    });
}

/// A writer that adds each log line to the queue.
struct LogQueueWriter;

impl Write for LogQueueWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        QUEUE.push(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Logs a panic through the log queue. The standard library's hook writes directly to stderr, which could block the
/// thread.
fn log_panic(panic: &PanicHookInfo<'_>) {
    let thread = std::thread::current();
    let location = panic.location().map(ToString::to_string).unwrap_or_default();
    // The backtrace is empty unless `RUST_BACKTRACE` enables it.
    let trace = std::backtrace::Backtrace::capture();
    let trace = (trace.status() == std::backtrace::BacktraceStatus::Captured).then(|| trace.to_string());
    tracing::error!(
        thread = thread.name().unwrap_or_default(),
        place = location,
        why = panic.payload_as_str().unwrap_or_default(),
        trace,
        "panicked"
    );
}

/// Returns an error and its causes on one line.
pub fn error_chain(error: &dyn Error) -> String {
    let mut text = error.to_string();
    let mut cause = error.source();
    while let Some(error) = cause {
        text.push_str(": ");
        text.push_str(&error.to_string());
        cause = error.source();
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug, thiserror::Error)]
    #[error("outer")]
    struct OuterError(#[source] std::io::Error);

    #[test]
    fn error_chain_lists_each_cause_once() {
        let error = OuterError(std::io::Error::other("inner"));

        assert_eq!(error_chain(&error), "outer: inner");
    }
}
