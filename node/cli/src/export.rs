//! Exports a list as NDJSON or CSV, page by page, to stdout or a file. An export to a file can be interrupted and
//! resumed. For that, a position file next to the output records how many bytes are completely written, and the token
//! of the next page.
//!
//! Invariant: a position is written only after the rows before it are on disk. A resumed export truncates the output to
//! that position, and fetches the remaining rows again.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use prost_types::Timestamp;
use pushrail_api::v1::{Consistency, consistency};
use pushrail_api::{Client, ClientError};

use crate::change_args::linearizable_consistency;
use crate::error::CliError;
use crate::export::target::{ExportPosition, ExportTarget};
use crate::filter_args::parse_time_flag;
use crate::follow::RetryingCaller;
use crate::format;
use crate::session::Session;
use crate::stdout::{self, PipeState};

mod csv;
mod target;

/// The number of rows per page.
const PAGE_SIZE: u32 = 1000;
/// How long an export keeps retrying while no node responds.
const RETRY_TIMEOUT: Duration = Duration::from_secs(60);

/// The file format of an export.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum ExportFormat {
    /// One JSON object per line
    #[default]
    Ndjson,
    /// CSV for spreadsheets. Text that starts with =, +, - or @ is prefixed with an apostrophe, so that it is not run
    /// as a formula
    Csv,
}

/// The time range and the output of an export.
#[derive(Debug, Args)]
pub(crate) struct ExportFlags {
    /// Export only records at or after this time, such as '2026-11-24 10:00', 2026-11-24, yesterday, or 2h (ago)
    /// [default: the oldest record]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// Export only records before this time, in the same formats as --since [default: no limit]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    /// Write to this file. If the export is interrupted, run the same command again to resume it [default: stdout]
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// File format
    #[arg(long, value_enum, default_value_t)]
    format: ExportFormat,
    /// Start the CSV with a byte-order mark, which some spreadsheets need to recognize UTF-8
    #[arg(long)]
    bom: bool,
}

impl ExportFlags {
    /// Whether the export is written as CSV.
    pub(crate) fn is_csv(&self) -> bool {
        self.format == ExportFormat::Csv
    }
}

/// A row of an export.
pub(crate) trait ExportRow {
    /// The CSV column headings.
    const HEADERS: &'static [&'static str];

    /// Returns the row as a JSON object on one line.
    fn to_json_line(&self) -> String;
    /// The CSV cells, in the order of the headings.
    fn csv_cells(&self) -> Vec<String>;
}

/// The request for one page.
#[derive(Clone, Debug, Default)]
pub(crate) struct PageRequest {
    pub(crate) since: Option<Timestamp>,
    pub(crate) until: Option<Timestamp>,
    pub(crate) page_size: u32,
    pub(crate) page_token: String,
    pub(crate) consistency: Option<Consistency>,
}

/// One page of rows.
pub(crate) struct ExportPage<R> {
    pub(crate) rows: Vec<R>,
    pub(crate) next_page_token: String,
    pub(crate) applied: String,
}

/// Exports all rows that `fetch` returns. `description` identifies the export in the position file. `names` are the
/// singular and the plural noun for its rows.
pub(crate) async fn run<R: ExportRow>(
    session: &Session,
    export: &ExportFlags,
    description: &str,
    names: [&str; 2],
    fetch: impl AsyncFn(&Client, PageRequest) -> Result<ExportPage<R>, ClientError>,
) -> Result<(), CliError> {
    if export.bom && export.format != ExportFormat::Csv {
        return Err(CliError::usage("export", "--bom requires --format csv"));
    }
    let (mut target, position) = ExportTarget::open(export.file.as_deref(), || {
        initial_position(session, export, description)
    })?;
    if export.file.is_some() && position.bytes > 0 {
        session.warn("resuming the interrupted export");
    }
    let mut nodes = RetryingCaller::new(session, "export").with_timeout(RETRY_TIMEOUT);
    let mut position = position;
    let to_terminal = export.file.is_none() && stdout::is_terminal();
    let mut page_request = PageRequest {
        since: parse_saved_time(&position.since)?,
        until: parse_saved_time(&position.until)?,
        page_size: PAGE_SIZE,
        page_token: position.page_token.clone(),
        consistency: linearizable_consistency(),
    };
    loop {
        let page = nodes.call(async |client| fetch(client, page_request.clone()).await);
        let page = page.await.map_err(|error| match export.file {
            Some(_) => error.with_suggested_command("the same command again to resume the export"),
            None => error,
        })?;
        let mut text = String::new();
        if export.format == ExportFormat::Csv && position.bytes == 0 {
            text.push_str(if export.bom { "\u{feff}" } else { "" });
            csv::write_row(&mut text, R::HEADERS.iter().copied());
        }
        for row in &page.rows {
            match export.format {
                ExportFormat::Ndjson => {
                    text.push_str(&row.to_json_line());
                    text.push('\n');
                }
                // On a terminal, escape line breaks in cells, because the text after a line break would look like
                // another row.
                ExportFormat::Csv if to_terminal => {
                    let cells: Vec<String> = row
                        .csv_cells()
                        .iter()
                        .map(|cell| format::escape_to_one_line(cell))
                        .collect();
                    csv::write_row(&mut text, cells.iter().map(String::as_str));
                }
                ExportFormat::Csv => csv::write_row(&mut text, row.csv_cells().iter().map(String::as_str)),
            }
        }
        if target.write(&text)? == PipeState::Closed {
            return Ok(());
        }
        position.bytes += u64::try_from(text.len()).unwrap_or(u64::MAX);
        position.rows += page.rows.len();
        if page.next_page_token.is_empty() {
            break;
        }
        position.page_token.clone_from(&page.next_page_token);
        target.save_position(&position)?;
        page_request.page_token = page.next_page_token;
        // The next request may go to a node whose state is older. Require a state that is at least as recent as the
        // state that produced this page.
        page_request.consistency = Some(Consistency {
            level: Some(consistency::Level::AtLeast(page.applied)),
        });
    }
    target.finish()?;
    if let Some(file) = &export.file {
        let count = format::count_with_noun(position.rows, names[0], names[1]);
        session.print_note(&format!("exported {count} to {}", file.display()));
    }
    Ok(())
}

/// Returns the position at which a new export starts. Relative times such as `2h` are converted to absolute times here
/// and saved, so that a resumed export covers the same range.
fn initial_position(
    session: &Session,
    export: &ExportFlags,
    description: &str,
) -> Result<ExportPosition, CliError> {
    let read = |flag: &str, text: &Option<String>| match text {
        Some(text) => parse_time_flag(session, flag, text).map(|timestamp| Some(timestamp.to_string())),
        None => Ok(None),
    };
    let ExportFlags {
        since,
        until,
        file: _,
        format,
        bom,
    } = export;
    Ok(ExportPosition {
        export: format!(
            "{description}, since {since:?}, until {until:?}, {format:?}, byte-order mark: {bom}"
        ),
        since: read("--since", since)?,
        until: read("--until", until)?,
        ..ExportPosition::default()
    })
}

fn parse_saved_time(text: &Option<String>) -> Result<Option<Timestamp>, CliError> {
    let read = text.as_deref().map(str::parse::<Timestamp>).transpose();
    read.map_err(|error| {
        CliError::new(
            "read the export's position file, which records its progress",
            error.to_string(),
        )
    })
}

/// Returns a function that converts an I/O error to a `CliError`. `action` describes the operation that failed.
fn io_error_mapper(action: String) -> impl FnOnce(io::Error) -> CliError {
    move |error| CliError::new(action, error.to_string())
}
