//! Shared by commands that follow new events or attempts. They run until Ctrl-C, print each item immediately, and
//! switch to another node if the current one stops responding.

use std::io;
use std::time::{Duration, Instant};

use pushrail_api::{Client, ClientError};
use tokio::signal::unix::{SignalKind, signal};

use crate::error::{CliError, Exit};
use crate::session::Session;
use crate::stdout::{self, Reader};

/// How long a node may wait for something new before it answers that there is nothing.
pub(crate) const WAIT: Duration = Duration::from_secs(20);
/// Time for its answer: it may first have to catch up with the node before.
const ANSWER_TIME: Duration = Duration::from_secs(28);
/// Time between two rounds over nodes that do not answer.
const PAUSE: Duration = Duration::from_millis(500);

/// Prints a line at once.
pub(crate) fn print(line: &str) -> Result<Reader, CliError> {
    stdout::write(format!("{line}\n").as_bytes())
}

/// Does the work until it ends or somebody asks the command to.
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

/// The nodes that are asked again and again. Once one of them has answered, the others are waited for.
pub(crate) struct Nodes<'a> {
    session: &'a Session,
    /// The client to ask with.
    pub(crate) client: Client,
    tried: &'static str,
    has_answer: bool,
    patience: Option<Duration>,
}

impl<'a> Nodes<'a> {
    /// For calls that do what `tried` says.
    pub(crate) fn new(session: &'a Session, tried: &'static str) -> Self {
        Self {
            session,
            client: session.client.waiting(ANSWER_TIME),
            tried,
            has_answer: false,
            patience: None,
        }
    }

    /// Gives up where no node answers for so long.
    #[must_use]
    pub(crate) fn giving_up_after(mut self, patience: Duration) -> Self {
        self.patience = Some(patience);
        self
    }

    /// Asks until there is an answer, or an error that time does not heal.
    pub(crate) async fn answer<P>(
        &mut self,
        ask: impl AsyncFn(&Client) -> Result<P, ClientError>,
    ) -> Result<P, CliError> {
        let (mut silent_since, mut is_told) = (None, false);
        loop {
            match ask(&self.client).await {
                Ok(answer) => {
                    if silent_since.is_some() {
                        self.session
                            .warn("a node answers again: nothing was left out meanwhile");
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
                            .warn(&format!("{}; trying again until a node answers", error.wrong()));
                    }
                    is_told = true;
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }
}

/// Whether an error is one of nodes, and not of what was asked.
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
