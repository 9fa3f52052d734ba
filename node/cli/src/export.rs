//! Exports a list as NDJSON or CSV, page by page, to stdout or a file. An export to a file can be interrupted and
//! resumed. A position file next to it records how many bytes are complete and where the list continues.
//!
//! Invariant: the position is written only after the rows before it are on disk. On resuming, the file is truncated to
//! that position and the remaining rows are fetched again.

use std::io;
use std::path::PathBuf;
use std::time::Duration;

use clap::{Args, ValueEnum};
use prost_types::Timestamp;
use pushrail_api::v1::{Consistency, consistency};
use pushrail_api::{Client, ClientError};

use crate::change_args::linearizable;
use crate::error::CliError;
use crate::export::target::{Position, Target};
use crate::filter_args::moment;
use crate::follow::Nodes;
use crate::format;
use crate::session::Session;
use crate::stdout::{self, Reader};

mod csv;
mod target;

/// Rows of a page.
const PAGE: u32 = 1000;
/// How long nodes may be silent before an export gives up.
const PATIENCE: Duration = Duration::from_secs(60);

/// How an export is written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Form {
    /// One JSON object a line
    #[default]
    Ndjson,
    /// For spreadsheets: in front of text that begins with =, +, - or @ stands an apostrophe, so that none is a formula
    Csv,
}

/// Which span of time, and where to.
#[derive(Debug, Args)]
pub(crate) struct Export {
    /// At or after this time, such as 2026-11-24 10:00, 2026-11-24, yesterday, or 2h (ago) [default: the beginning]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    since: Option<String>,
    /// Before this time, in the same forms [default: all that is there]
    #[arg(long, value_name = "TIME", allow_hyphen_values = true)]
    until: Option<String>,
    /// Write to this file. If the export is interrupted, the same command goes on where it ended [default: stdout]
    #[arg(long, value_name = "FILE")]
    file: Option<PathBuf>,
    /// How to write it
    #[arg(long, value_enum, default_value_t)]
    format: Form,
    /// Begin CSV with a byte-order mark, by which some spreadsheets know that it is UTF-8
    #[arg(long)]
    bom: bool,
}

/// A row of an export.
pub(crate) trait Exported {
    /// The heads of the columns of CSV.
    const HEADS: &'static [&'static str];

    /// One JSON object on one line.
    fn line(&self) -> String;
    /// The texts under the heads.
    fn cells(&self) -> Vec<String>;
}

/// What is asked of a node.
#[derive(Clone, Debug, Default)]
pub(crate) struct Asked {
    pub(crate) since: Option<Timestamp>,
    pub(crate) until: Option<Timestamp>,
    pub(crate) page_size: u32,
    pub(crate) page_token: String,
    pub(crate) consistency: Option<Consistency>,
}

/// What it answers.
pub(crate) struct Page<R> {
    pub(crate) rows: Vec<R>,
    pub(crate) next_page_token: String,
    pub(crate) applied: String,
}

/// Exports all rows that `fetch` gives. `which` tells one export from another; `names` are the singular and the plural.
pub(crate) async fn run<R: Exported>(
    session: &Session,
    export: &Export,
    which: &str,
    names: [&str; 2],
    fetch: impl AsyncFn(&Client, Asked) -> Result<Page<R>, ClientError>,
) -> Result<(), CliError> {
    if export.bom && export.format != Form::Csv {
        return Err(CliError::usage(
            "export",
            "--bom needs --format csv: JSON has no byte-order mark",
        ));
    }
    let (mut target, position) = Target::open(export.file.as_deref(), || begin(session, export, which))?;
    if export.file.is_some() && position.bytes > 0 {
        session.warn("going on where the export was interrupted");
    }
    let mut nodes = Nodes::new(session, "export").giving_up_after(PATIENCE);
    let mut position = position;
    let to_terminal = export.file.is_none() && stdout::is_terminal();
    let mut asked = Asked {
        since: time(&position.since)?,
        until: time(&position.until)?,
        page_size: PAGE,
        page_token: position.page_token.clone(),
        consistency: linearizable(),
    };
    loop {
        let page = nodes.answer(async |client| fetch(client, asked.clone()).await);
        let page = page.await.map_err(|error| match export.file {
            Some(_) => error.helping("the same command, which goes on where this one has ended"),
            None => error,
        })?;
        let mut text = String::new();
        if export.format == Form::Csv && position.bytes == 0 {
            text.push_str(if export.bom { "\u{feff}" } else { "" });
            csv::line(&mut text, R::HEADS.iter().copied());
        }
        for row in &page.rows {
            match export.format {
                Form::Ndjson => {
                    text.push_str(&row.line());
                    text.push('\n');
                }
                // A line break within a cell would look like another row.
                Form::Csv if to_terminal => {
                    let cells: Vec<String> = row.cells().iter().map(|cell| format::one_line(cell)).collect();
                    csv::line(&mut text, cells.iter().map(String::as_str));
                }
                Form::Csv => csv::line(&mut text, row.cells().iter().map(String::as_str)),
            }
        }
        if target.write(&text)? == Reader::Gone {
            return Ok(());
        }
        position.bytes += u64::try_from(text.len()).unwrap_or(u64::MAX);
        position.rows += page.rows.len();
        if page.next_page_token.is_empty() {
            break;
        }
        position.page_token.clone_from(&page.next_page_token);
        target.save(&position)?;
        asked.page_token = page.next_page_token;
        // Another node may be behind the one that has answered.
        asked.consistency = Some(Consistency {
            level: Some(consistency::Level::AtLeast(page.applied)),
        });
    }
    target.finish()?;
    if let Some(file) = &export.file {
        let count = format::count(position.rows, names[0], names[1]);
        session.note(&format!("{count} in {}", file.display()));
    }
    Ok(())
}

/// Where an export begins. Times that were given as distances are fixed here, and stay so when it goes on.
fn begin(session: &Session, export: &Export, which: &str) -> Result<Position, CliError> {
    let read = |flag: &str, text: &Option<String>| match text {
        Some(text) => moment(session, flag, text).map(|moment| Some(moment.to_string())),
        None => Ok(None),
    };
    let Export {
        since,
        until,
        file: _,
        format,
        bom,
    } = export;
    Ok(Position {
        export: format!("{which}, since {since:?}, until {until:?}, {format:?}, byte-order mark: {bom}"),
        since: read("--since", since)?,
        until: read("--until", until)?,
        ..Position::default()
    })
}

fn time(text: &Option<String>) -> Result<Option<Timestamp>, CliError> {
    let read = text.as_deref().map(str::parse::<Timestamp>).transpose();
    read.map_err(|error| CliError::failed("read the position of the export", error.to_string()))
}

/// An error of a file.
fn failed(tried: String) -> impl FnOnce(io::Error) -> CliError {
    move |error| CliError::failed(tried, error.to_string())
}
