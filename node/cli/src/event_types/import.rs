//! `pushrail event-types import`: sends a document to a node, and reports what happened to each of its event types.

use std::path::PathBuf;
use std::time::Duration;

use clap::Args;
use pushrail_api::json::of;
use pushrail_api::v1::{ImportEventTypesRequest, ImportOutcome, ImportedEventType};
use pushrail_model::limits::IMPORT_BYTES_MAX;

use crate::error::{CliError, ExitKind};
use crate::node_release::client_for_release_0_3;
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::table::format_table;
use crate::{format, input};

/// How long to wait for the result. This is slightly longer than a node's own limit for an import.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

/// The document to import.
#[derive(Debug, Args)]
pub(crate) struct ImportEventTypesArgs {
    /// A JSON or YAML file, or - for stdin. It must contain either an OpenAPI document with webhooks, or a list named
    /// `event_types`
    file: PathBuf,
    /// Show what would change, without saving anything
    #[arg(long)]
    dry_run: bool,
    /// Name each webhook after the constant that its schema has in a field such as `type`, instead of after its key
    #[arg(long)]
    names_from_schema: bool,
}

/// Imports the document. Fails if any of its event types was skipped.
pub(super) async fn run(session: &Session, import: ImportEventTypesArgs) -> Result<(), CliError> {
    let action = || format!("import event types from {}", import.file.display());
    let document = input::read_file_or_stdin(&import.file)?;
    if document.len() > IMPORT_BYTES_MAX {
        let reason = format!(
            "the file has {} bytes; the limit is {} MiB",
            document.len(),
            IMPORT_BYTES_MAX >> 20
        );
        return Err(CliError::usage(action(), reason));
    }
    let request = ImportEventTypesRequest {
        document: document.into(),
        dry_run: import.dry_run,
        names_from_schema: import.names_from_schema,
    };
    let client = if import.names_from_schema {
        client_for_release_0_3(session, "--names-from-schema").await?
    } else {
        session.client.clone()
    };
    let client = client.waiting(RESPONSE_TIMEOUT);
    let response = client.import_event_types(request).await.with_action(action)?;

    let with = |outcome: ImportOutcome| {
        response
            .results
            .iter()
            .filter(move |result| result.outcome() == outcome)
    };
    let row = |result: &ImportedEventType, label: &str| vec![result.event_type.clone(), label.to_owned()];
    let created = with(ImportOutcome::Created).map(|result| row(result, "new"));
    let rows: Vec<_> = created
        .chain(with(ImportOutcome::Updated).map(|result| row(result, "changed")))
        .collect();
    let names = rows.iter().filter_map(|row| row.first().cloned()).collect();
    let mut text = if rows.is_empty() {
        String::new()
    } else {
        format_table(&["event type", "result"], rows)
    };
    let skipped = with(ImportOutcome::Skipped).count();
    text.push_str(&format!(
        "{} new, {} changed, {} unchanged, {skipped} skipped{}\n",
        with(ImportOutcome::Created).count(),
        with(ImportOutcome::Updated).count(),
        with(ImportOutcome::Unchanged).count(),
        if import.dry_run {
            " (dry run: nothing was saved)"
        } else {
            ""
        },
    ));
    session.print_output(&CommandOutput {
        text,
        json: of(&response),
        names,
    })?;
    for result in response
        .results
        .iter()
        .filter(|result| !result.warning.is_empty())
    {
        let warning = result
            .warning
            .replace("`names_from_schema`", "--names-from-schema");
        session.warn(&format!("warning: {}: {warning}", result.event_type));
    }
    for result in with(ImportOutcome::Skipped) {
        session.warn(&format!("skipped {}: {}", result.event_type, result.why));
    }
    if skipped == 0 {
        return Ok(());
    }
    let reason = format!(
        "{} of {} skipped",
        format::count_with_noun(skipped, "type", "types"),
        response.results.len()
    );
    let exit = if skipped < response.results.len() {
        ExitKind::PartialSuccess
    } else {
        ExitKind::Failed
    };
    Err(CliError::new("import every event type", reason).with_exit_kind(exit))
}
