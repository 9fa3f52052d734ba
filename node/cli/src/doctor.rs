//! `pushrail doctor`: reports problems and their remedies. It changes nothing.

mod certificates;
mod cluster;
pub(crate) mod health;
pub mod report;
mod survey;
pub(crate) mod unreported;

pub use crate::doctor::cluster::{diagnose, diagnose_before_stopping};
use crate::doctor::report::DoctorReport;
use crate::error::CliError;
use crate::format;
use crate::session::Session;

/// Prints a report, and fails if it contains an error.
pub fn print_report_and_fail_on_error(session: &Session, report: &DoctorReport) -> Result<(), CliError> {
    session.print_output(&report.to_output())?;
    match report.error_count() {
        0 => Ok(()),
        errors => Err(CliError::new(
            "pass the health check",
            format!("found {}", format::count_with_noun(errors, "error", "errors")),
        )),
    }
}
