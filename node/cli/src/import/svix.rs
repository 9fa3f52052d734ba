//! `pushrail import svix`: copies event types, applications and endpoints from a Svix server.
//!
//! `source` reads from Svix, `plan` converts its objects to requests, and `copy` sends the requests that are needed.

mod copy;
mod history;
mod objects;
mod plan;
mod report;
mod source;

use std::collections::BTreeSet;
use std::path::PathBuf;

use clap::Args;
use futures::{StreamExt as _, stream};
use indicatif::{ProgressBar, ProgressFinish, ProgressStyle};

use self::copy::Copier;
use self::history::Deleted;
use self::plan::Planner;
use self::report::Report;
use self::source::Source;
use crate::connection_args::{bare, text};
use crate::error::{CliError, Exit};
use crate::session::Session;
use crate::{format, input};

/// The number of applications that are copied concurrently. It is low, because Svix limits the rate of requests.
const APPLICATIONS_AT_ONCE: usize = 4;

/// What to import, and from where.
#[derive(Debug, Args)]
pub(crate) struct Import {
    /// URL of the Svix server, without /api/v1
    #[arg(long, value_name = "URL", value_parser = bare)]
    from: String,
    /// File that contains a Svix API token, or - for stdin
    #[arg(long, value_name = "FILE")]
    token_file: PathBuf,
    /// Import only the application with this UID or ID. Repeat the flag for several applications [default: all]
    #[arg(long = "app", value_name = "APPLICATION", value_parser = text)]
    applications: Vec<String>,
    /// Prefix of the signature headers. Use webhook- if Svix sends webhook-signature instead of svix-signature
    #[arg(long, value_name = "PREFIX", default_value = "svix-", value_parser = text)]
    header_prefix: String,
    /// Also create the objects that were deleted in Pushrail, for example after a trial import
    #[arg(long)]
    recreate_deleted: bool,
    /// Show what would be created, without saving anything
    #[arg(long)]
    dry_run: bool,
}

/// Runs the import, and prints its report even if an error ends it early.
pub(super) async fn run(session: &Session, import: Import) -> Result<(), CliError> {
    let token = input::read_text(&import.token_file)?;
    let copier = Copier {
        client: &session.client,
        source: Source::open(&import.from, token.trim())?,
        planner: Planner::new(&import.header_prefix)?,
        deleted: match import.recreate_deleted {
            true => Deleted::Recreate,
            false => Deleted::Skip,
        },
        dry_run: import.dry_run,
        report: Report::default(),
    };
    let outcome = copy_all(&copier, &import.applications).await;

    let report = &copier.report;
    if outcome.is_ok() || !report.is_empty() {
        session.show(&report.output(import.dry_run))?;
    }
    outcome?;
    match report.problems() {
        0 => Ok(()),
        count => {
            let why = format!("found {}", format::count(count, "problem", "problems"));
            Err(CliError::failed("import everything from Svix", why).exiting(Exit::Partly))
        }
    }
}

async fn copy_all(copier: &Copier<'_>, names: &[String]) -> Result<(), CliError> {
    let mut applications = Vec::new();
    for name in names {
        applications.push(copier.source.application(name).await?);
    }
    if names.is_empty() {
        applications = copier.source.applications().await?;
    }
    let mut seen = BTreeSet::new();
    applications.retain(|application| seen.insert(application.id.clone()));

    let event_types = copier.source.event_types().await?;
    let bar = progress("event types", event_types.len());
    copier.event_types(&event_types, &bar).await?;
    drop(bar);

    let bar = progress("applications", applications.len());
    let mut copies = stream::iter(&applications)
        .map(|application| Box::pin(copier.application(application)))
        .buffer_unordered(APPLICATIONS_AT_ONCE);
    while let Some(outcome) = copies.next().await {
        outcome?;
        bar.inc(1);
    }
    Ok(())
}

/// Creates a progress bar, which is drawn only if stderr is a terminal and is erased when it is dropped.
fn progress(what: &'static str, total: usize) -> ProgressBar {
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len} {msg}  {eta}")
        .unwrap_or_else(|_| ProgressStyle::default_bar());
    let bar = ProgressBar::new(u64::try_from(total).unwrap_or(u64::MAX))
        .with_style(style)
        .with_message(what)
        .with_finish(ProgressFinish::AndClear);
    bar.tick();
    bar
}
