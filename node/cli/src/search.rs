//! Tracks a search that needs several calls: shows its progress on a terminal and stops it at the timeout.

use std::future::Future;
use std::io::{self, IsTerminal as _, Write as _};

use prost_types::Timestamp;
use tokio::time::Instant;

use crate::error::{CliError, Exit};
use crate::format;
use crate::session::Session;
use crate::times::Times;

/// The progress and the deadline of a search that spans several pages.
pub(crate) struct Search<'a> {
    times: &'a Times,
    deadline: Option<Instant>,
    searched_to: Option<Timestamp>,
    // Whether to show a progress line. True only if stderr is a terminal.
    prints: bool,
    has_printed: bool,
    is_out_of_time: bool,
}

impl<'a> Search<'a> {
    /// Starts tracking a search. Its `--timeout` is counted from now.
    pub(crate) fn begin(session: &'a Session) -> Self {
        Self {
            times: &session.times,
            deadline: session.timeout.map(|timeout| Instant::now() + timeout),
            searched_to: None,
            prints: io::stderr().is_terminal(),
            has_printed: false,
            is_out_of_time: false,
        }
    }

    /// Records the timestamp that the search has reached, as reported by the latest page.
    pub(crate) fn has_come(&mut self, searched_to: Option<Timestamp>) {
        self.searched_to = searched_to.or(self.searched_to);
    }

    /// Waits for the next page. Returns `None` if the timeout expires first.
    pub(crate) async fn within_time<T>(&mut self, page: impl Future<Output = T>) -> Option<T> {
        self.print();
        let Some(deadline) = self.deadline else {
            return Some(page.await);
        };
        let page = tokio::time::timeout_at(deadline, page).await.ok();
        self.is_out_of_time = page.is_none();
        page
    }

    fn print(&mut self) {
        if let Some(place) = self.place().filter(|_| self.prints) {
            self.has_printed = true;
            // Ignore write errors, because a closed stderr must not fail the command.
            drop(write!(io::stderr().lock(), "\r\x1b[K{place} …"));
        }
    }

    fn place(&self) -> Option<String> {
        let searched_to = self.searched_to?;
        Some(format!("searched to {}", self.times.moment(Some(searched_to))))
    }

    /// Removes the progress from the terminal.
    pub(crate) fn end(&self) {
        if self.has_printed {
            drop(write!(io::stderr().lock(), "\r\x1b[K"));
        }
    }

    /// Whether the timeout expired before the search finished.
    pub(crate) fn is_out_of_time(&self) -> bool {
        self.is_out_of_time
    }

    /// Returns the error for a search that timed out.
    pub(crate) fn out_of_time(&self, tried: String, found: usize) -> CliError {
        let found = format!("{} found so far", format::count(found, "row", "rows"));
        CliError::failed(tried, "the search timed out before it was complete")
            .exiting(Exit::TimeOut)
            .noting(self.place().into_iter().chain([found]))
            .helping("the same command with a longer --timeout, or with --since and --until")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_search_whose_time_is_over_says_how_far_it_has_come() {
        let times = Times::new(true);
        let mut search = Search {
            times: &times,
            deadline: Some(Instant::now()),
            searched_to: None,
            prints: false,
            has_printed: false,
            is_out_of_time: false,
        };
        search.has_come(Some(Timestamp {
            seconds: 1_700_000_000,
            nanos: 0,
        }));
        search.has_come(None);

        let page = search.within_time(std::future::pending::<()>()).await;

        let error = search.out_of_time("list attempts".to_owned(), 1);
        assert!(page.is_none() && search.is_out_of_time());
        assert_eq!(error.exit(), Exit::TimeOut);
        let text = error.text();
        assert!(
            text.contains("searched to 2023-11-14 22:13:20 +00:00\n  1 row found so far"),
            "{text}"
        );
    }
}
