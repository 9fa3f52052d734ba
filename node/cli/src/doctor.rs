//! `pushrail doctor`: reports problems and their remedies. It changes nothing.

mod certificates;
mod cluster;
pub(crate) mod health;
pub mod report;
mod survey;

pub use crate::doctor::cluster::{diagnose, diagnose_before_stopping};
use crate::doctor::report::DoctorReport;
use crate::error::CliError;
use crate::format;
use crate::session::Session;

/// Prints a report, and fails if it contains an error.
pub fn print_and_check(session: &Session, report: &DoctorReport) -> Result<(), CliError> {
    session.show(&report.to_output())?;
    match report.error_count() {
        0 => Ok(()),
        errors => Err(CliError::new(
            "pass the health check",
            format!("found {}", format::pluralize(errors, "error", "errors")),
        )),
    }
}
