//! The rules that every history must satisfy. Each rule has its own file, with tests which check that the rule detects
//! deliberately broken histories.

use crate::judge::{Evidence, Finding};

mod due;
mod foreign;
mod lost;
mod once;
mod paused;
mod reads;
mod records;
mod repeats;
mod rest;
mod restored;
mod together;

#[cfg(test)]
pub(crate) mod sound_history;

/// One of Pushrail's guarantees, together with a check that finds violations of it in a history.
pub trait Rule {
    /// Returns a one-line statement of the promise.
    fn promise(&self) -> &'static str;

    /// Searches the history for violations.
    fn check(&self, evidence: &Evidence<'_>) -> Finding;
}

/// Returns all rules.
pub fn all() -> Vec<Box<dyn Rule>> {
    vec![
        Box::new(lost::NothingLost),
        Box::new(foreign::NothingForeign),
        Box::new(records::Records),
        Box::new(together::Together),
        Box::new(once::Once),
        Box::new(due::NotBeforeDue),
        Box::new(paused::Paused),
        Box::new(reads::Reads),
        Box::new(repeats::Repeats),
        Box::new(restored::Restores),
        Box::new(rest::Rest),
    ]
}
