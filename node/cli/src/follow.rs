//! Helpers for the commands that follow new events or attempts. Such commands run until Ctrl-C, print each item
//! immediately, and switch to another node if the current node stops responding.

use std::io;
use std::time::{Duration, Instant};

use pushrail_api::{Client, ClientError};
use tokio::signal::unix::{SignalKind, signal};

use crate::error::{CliError, Exit};
use crate::session::Session;
use crate::stdout::{self, Reader};

/// How long a node waits for new items before it returns an empty page.
pub(crate) const WAIT: Duration = Duration::from_secs(20);
/// The timeout of a call that waits for new items. It exceeds `WAIT` because, after a switch of nodes, the new node may
/// first have to catch up with the previous node.
const ANSWER_TIME: Duration = Duration::from_secs(28);
/// The delay before trying again after no node responded.
const PAUSE: Duration = Duration::from_millis(500);

/// Prints a line and flushes it.
pub(crate) fn print(line: &str) -> Result<Reader, CliError> {
    stdout::write(format!("{line}\n").as_bytes())
}

/// Runs the command's future until it finishes or the process receives SIGINT or SIGTERM.
pub(crate) async fn until_asked_to_end(
    work: impl Future<Output = Result<(), CliError>>,
) -> Result<(), CliError> {
    tokio::select! {
        ended = work => ended,
        ended = asked_to_end() => ended,
    }
}

async fn asked_to_end() -> Result<(), CliError> {
    let failed = |error: io::Error| CliError::failed("wait for Ctrl-C", error.to_string());
    let mut terminate = signal(SignalKind::terminate()).map_err(failed)?;
    tokio::select! {
        interrupted = tokio::signal::ctrl_c() => interrupted.map_err(failed),
        _ = terminate.recv() => Ok(()),
    }
}

/// Sends repeated calls to the cluster. Once one call has succeeded, transient failures of later calls are retried
/// instead of being returned.
pub(crate) struct Nodes<'a> {
    session: &'a Session,
    /// The client, whose timeout is long enough for calls that wait for new items.
    pub(crate) client: Client,
    tried: &'static str,
    has_answer: bool,
    patience: Option<Duration>,
}

impl<'a> Nodes<'a> {
    /// Creates a `Nodes` that calls the session's cluster. `tried` describes the operation in error messages.
    pub(crate) fn new(session: &'a Session, tried: &'static str) -> Self {
        Self {
            session,
            client: session.client.waiting(ANSWER_TIME),
            tried,
            has_answer: false,
            patience: None,
        }
    }

    /// Stops retrying if no node responds for this long.
    #[must_use]
    pub(crate) fn giving_up_after(mut self, patience: Duration) -> Self {
        self.patience = Some(patience);
        self
    }

    /// Repeats a call until it succeeds or fails permanently.
    pub(crate) async fn answer<P>(
        &mut self,
        ask: impl AsyncFn(&Client) -> Result<P, ClientError>,
    ) -> Result<P, CliError> {
        let (mut silent_since, mut is_told) = (None, false);
        loop {
            match ask(&self.client).await {
                Ok(answer) => {
                    if silent_since.is_some() {
                        self.session.warn("reconnected; nothing was missed");
                    }
                    self.has_answer = true;
                    return Ok(answer);
                }
                Err(error) => {
                    let error = CliError::of(self.tried, &error);
                    let since = *silent_since.get_or_insert_with(Instant::now);
                    let gives_up = self.patience.is_some_and(|patience| since.elapsed() > patience);
                    if !self.has_answer || gives_up || !may_pass(&error) {
                        return Err(error);
                    }
                    if !is_told {
                        self.session
                            .warn(&format!("{}; retrying until a node responds", error.wrong()));
                    }
                    is_told = true;
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }
}

/// Whether an error was caused by the nodes rather than by the request, so that a retry may succeed.
fn may_pass(error: &CliError) -> bool {
    match error.exit() {
        Exit::Failed | Exit::Unavailable | Exit::TimeOut => true,
        Exit::Usage
        | Exit::NotFound
        | Exit::NotAllowed
        | Exit::Conflict
        | Exit::Partly
        | Exit::Interrupted => false,
    }
}
