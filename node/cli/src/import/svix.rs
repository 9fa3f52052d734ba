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

use self::copy::SvixCopier;
use self::history::DeletedObjectPolicy;
use self::plan::EndpointPlanner;
use self::report::ImportReport;
use self::source::SvixClient;
use crate::connection_args::{parse_id_or_address, parse_non_empty};
use crate::error::{CliError, ExitKind};
use crate::session::Session;
use crate::{format, input};

/// The number of applications that are copied concurrently. It is low, because Svix limits the rate of requests.
const CONCURRENT_APPLICATIONS: usize = 4;

/// What to import, and from where.
#[derive(Debug, Args)]
pub(crate) struct SvixArgs {
    /// URL of the Svix server, without /api/v1
    #[arg(long, value_name = "URL", value_parser = parse_id_or_address)]
    from: String,
    /// File that contains a Svix API token, or - for stdin
    #[arg(long, value_name = "FILE")]
    token_file: PathBuf,
    /// Import only the application with this UID or ID. Repeat the flag for several applications [default: all]
    #[arg(long = "app", value_name = "APPLICATION", value_parser = parse_non_empty)]
    applications: Vec<String>,
    /// Prefix of the signature headers. Use webhook- if Svix sends webhook-signature instead of svix-signature
    #[arg(long, value_name = "PREFIX", default_value = "svix-", value_parser = parse_non_empty)]
    header_prefix: String,
    /// Also create the objects that were deleted in Pushrail, for example after a trial import
    #[arg(long)]
    recreate_deleted: bool,
    /// Show what would be created, without saving anything
    #[arg(long)]
    dry_run: bool,
}

/// Runs the import, and prints its report even if an error ends it early.
pub(super) async fn run(session: &Session, import: SvixArgs) -> Result<(), CliError> {
    let token = input::read_text(&import.token_file)?;
    let copier = SvixCopier {
        client: &session.client,
        source: SvixClient::new(&import.from, token.trim())?,
        planner: EndpointPlanner::new(&import.header_prefix)?,
        deleted: if import.recreate_deleted {
            DeletedObjectPolicy::Recreate
        } else {
            DeletedObjectPolicy::Skip
        },
        dry_run: import.dry_run,
        report: ImportReport::default(),
    };
    let outcome = copy_all(&copier, &import.applications).await;

    let report = &copier.report;
    if outcome.is_ok() || !report.is_empty() {
        session.print_output(&report.to_output(import.dry_run))?;
    }
    outcome?;
    match report.problem_count() {
        0 => Ok(()),
        count => {
            let reason = format!("found {}", format::count_with_noun(count, "problem", "problems"));
            Err(CliError::new("import everything from Svix", reason).with_exit_kind(ExitKind::PartialSuccess))
        }
    }
}

async fn copy_all(copier: &SvixCopier<'_>, names: &[String]) -> Result<(), CliError> {
    let mut applications = Vec::new();
    for name in names {
        applications.push(copier.source.get_application(name).await?);
    }
    if names.is_empty() {
        applications = copier.source.list_applications().await?;
    }
    let mut seen = BTreeSet::new();
    applications.retain(|application| seen.insert(application.id.clone()));

    let event_types = copier.source.list_event_types().await?;
    let bar = progress_bar("event types", event_types.len());
    copier.copy_event_types(&event_types, &bar).await?;
    drop(bar);

    let bar = progress_bar("applications", applications.len());
    let mut copies = stream::iter(&applications)
        .map(|application| Box::pin(copier.copy_application(application)))
        .buffer_unordered(CONCURRENT_APPLICATIONS);
    while let Some(outcome) = copies.next().await {
        outcome?;
        bar.inc(1);
    }
    Ok(())
}

/// Creates a progress bar, which is drawn only if stderr is a terminal and is erased when it is dropped.
fn progress_bar(label: &'static str, total: usize) -> ProgressBar {
    let style = ProgressStyle::with_template("{bar:40} {pos}/{len} {msg}  {eta}")
        .unwrap_or_else(|_| ProgressStyle::default_bar());
    let bar = ProgressBar::new(u64::try_from(total).unwrap_or(u64::MAX))
        .with_style(style)
        .with_message(label)
        .with_finish(ProgressFinish::AndClear);
    bar.tick();
    bar
}
