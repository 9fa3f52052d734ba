//! Helpers for the commands that follow new events or attempts. Such commands run until Ctrl-C, print each item
//! immediately, and switch to another node if the current node stops responding.

use std::io;
use std::time::{Duration, Instant};

use pushrail_api::{Client, ClientError};
use tokio::signal::unix::{SignalKind, signal};

use crate::error::{CliError, ExitKind};
use crate::session::Session;
use crate::stdout::{self, PipeState};

/// How long a node waits for new items before it returns an empty page.
pub(crate) const LONG_POLL_WAIT: Duration = Duration::from_secs(20);
/// The timeout of a call that waits for new items. It exceeds `LONG_POLL_WAIT` because, after a switch of nodes, the
/// new node may first have to catch up with the previous node.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(28);
/// The delay before trying again after no node responded.
const RETRY_DELAY: Duration = Duration::from_millis(500);

/// Prints a line and flushes it.
pub(crate) fn print_line(line: &str) -> Result<PipeState, CliError> {
    stdout::write(format!("{line}\n").as_bytes())
}

/// Runs the command's future until it finishes or the process receives SIGINT or SIGTERM.
pub(crate) async fn run_until_signal(
    work: impl Future<Output = Result<(), CliError>>,
) -> Result<(), CliError> {
    tokio::select! {
        ended = work => ended,
        ended = wait_for_signal() => ended,
    }
}

async fn wait_for_signal() -> Result<(), CliError> {
    let failed = |error: io::Error| CliError::new("wait for Ctrl-C", error.to_string());
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    tokio::select! {
        interrupted = tokio::signal::ctrl_c() => interrupted.map_err(failed),
        _ = terminate.recv() => Ok(()),
    }
}

/// Sends repeated calls to the cluster. Once one call has succeeded, transient failures of later calls are retried
/// instead of being returned.
pub(crate) struct RetryingCaller<'a> {
    session: &'a Session,
    /// The client, whose timeout is long enough for calls that wait for new items.
    pub(crate) client: Client,
    action: &'static str,
    has_response: bool,
    timeout: Option<Duration>,
}

impl<'a> RetryingCaller<'a> {
    /// Creates a `RetryingCaller` that calls the session's cluster. `action` describes the operation in error messages.
    pub(crate) fn new(session: &'a Session, action: &'static str) -> Self {
        Self {
            session,
            client: session.client.waiting(RESPONSE_TIMEOUT),
            action,
            has_response: false,
            timeout: None,
        }
    }

    /// Stops retrying if no node responds for this long.
    #[must_use]
    pub(crate) fn with_timeout(mut self, timeout: Duration) -> Self {
        self.timeout = Some(timeout);
        self
    }

    /// Repeats a call until it succeeds or fails permanently.
    pub(crate) async fn call<P>(
        &mut self,
        send: impl AsyncFn(&Client) -> Result<P, ClientError>,
    ) -> Result<P, CliError> {
        let mut silent_since = None;
        let mut has_warned = false;
        loop {
            match send(&self.client).await {
                Ok(response) => {
                    if silent_since.is_some() {
                        self.session.warn("reconnected; nothing was missed");
                    }
                    self.has_response = true;
                    return Ok(response);
                }
                Err(error) => {
                    let error = CliError::from_client_error(self.action, &error);
                    let since = *silent_since.get_or_insert_with(Instant::now);
                    let gives_up = self.timeout.is_some_and(|timeout| since.elapsed() > timeout);
                    if !self.has_response || gives_up || !is_transient(&error) {
                        return Err(error);
                    }
                    if !has_warned {
                        self.session
                            .warn(&format!("{}; retrying until a node responds", error.message()));
                    }
                    has_warned = true;
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }
}

/// Whether an error was caused by the nodes rather than by the request, so that a retry may succeed.
fn is_transient(error: &CliError) -> bool {
    match error.exit_kind() {
        ExitKind::Failed | ExitKind::Unavailable | ExitKind::TimedOut => true,
        ExitKind::Usage
        | ExitKind::NotFound
        | ExitKind::NotAllowed
        | ExitKind::Conflict
        | ExitKind::PartialSuccess
        | ExitKind::Interrupted => false,
    }
}
