//! Tracks a search that needs several calls: shows its progress on a terminal and stops it at the timeout.

use std::future::Future;
use std::io::{self, IsTerminal as _, Write as _};

use prost_types::Timestamp;
use tokio::time::Instant;

use crate::error::{CliError, ExitKind};
use crate::format;
use crate::session::Session;
use crate::times::TimeFormatter;

/// The progress and the deadline of a search that spans several pages.
pub(crate) struct SearchProgress<'a> {
    times: &'a TimeFormatter,
    deadline: Option<Instant>,
    searched_to: Option<Timestamp>,
    // Whether to show a progress line. True only if stderr is a terminal.
    prints: bool,
    has_printed: bool,
    is_timed_out: bool,
}

impl<'a> SearchProgress<'a> {
    /// Starts tracking a search. Its `--timeout` is counted from now.
    pub(crate) fn start(session: &'a Session) -> Self {
        Self {
            times: &session.times,
            deadline: session.timeout.map(|timeout| Instant::now() + timeout),
            searched_to: None,
            prints: io::stderr().is_terminal(),
            has_printed: false,
            is_timed_out: false,
        }
    }

    /// Records the timestamp that the search has reached, as reported by the latest page.
    pub(crate) fn record_position(&mut self, searched_to: Option<Timestamp>) {
        self.searched_to = searched_to.or(self.searched_to);
    }

    /// Waits for the next page. Returns `None` if the timeout expires first.
    pub(crate) async fn await_page<T>(&mut self, page: impl Future<Output = T>) -> Option<T> {
        self.print();
        let Some(deadline) = self.deadline else {
            return Some(page.await);
        };
        let page = tokio::time::timeout_at(deadline, page).await.ok();
        self.is_timed_out = page.is_none();
        page
    }

    fn print(&mut self) {
        if let Some(position) = self.position_text()
            && self.prints
        {
            self.has_printed = true;
            // Ignore write errors, because a closed stderr must not fail the command.
            drop(write!(io::stderr().lock(), "\r\x1b[K{position} …"));
        }
    }

    fn position_text(&self) -> Option<String> {
        let searched_to = self.searched_to?;
        Some(format!(
            "searched to {}",
            self.times.format_time(Some(searched_to))
        ))
    }

    /// Removes the progress from the terminal.
    pub(crate) fn clear_progress_line(&self) {
        if self.has_printed {
            drop(write!(io::stderr().lock(), "\r\x1b[K"));
        }
    }

    /// Whether the timeout expired before the search finished.
    pub(crate) fn is_timed_out(&self) -> bool {
        self.is_timed_out
    }

    /// Returns the error for a search that timed out.
    pub(crate) fn timeout_error(&self, action: String, found: usize) -> CliError {
        let found = format!("{} found so far", format::count_with_noun(found, "row", "rows"));
        CliError::new(action, "the search timed out before it was complete")
            .with_exit_kind(ExitKind::TimedOut)
            .with_notes(self.position_text().into_iter().chain([found]))
            .with_suggested_command("the same command with a longer --timeout, or with --since and --until")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn timed_out_search_reports_position() {
        let times = TimeFormatter::new(true);
        let mut search = SearchProgress {
            times: &times,
            deadline: Some(Instant::now()),
            searched_to: None,
            prints: false,
            has_printed: false,
            is_timed_out: false,
        };
        search.record_position(Some(Timestamp {
            seconds: 1_700_000_000,
            nanos: 0,
        }));
        search.record_position(None);

        let page = search.await_page(std::future::pending::<()>()).await;

        let error = search.timeout_error("list attempts".to_owned(), 1);
        assert!(page.is_none() && search.is_timed_out());
        assert_eq!(error.exit_kind(), ExitKind::TimedOut);
        let text = error.render();
        assert!(
            text.contains("searched to 2023-11-14 22:13:20 +00:00\n  1 row found so far"),
            "{text}"
        );
    }
}
