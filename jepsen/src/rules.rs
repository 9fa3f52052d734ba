//! What must hold of every history. One file each, and each with doctored histories that it has to find.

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

/// A promise, and how it is checked.
pub trait Rule {
    /// The promise, in a line.
    fn promise(&self) -> &'static str;

    /// Looks for whatever breaks it.
    fn check(&self, evidence: &Evidence<'_>) -> Finding;
}

/// All of them.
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
