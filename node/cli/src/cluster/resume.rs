//! `pushrail cluster resume`: shows what a restored cluster would send and, once confirmed, lets it start delivering.

use clap::Args;
use pushrail_api::v1::{
    ClusterStatusRequest, PreviewResumeRequest, PreviewResumeResponse, ResumeClusterRequest,
};

use crate::connection_args::OutputFormat;
use crate::error::CliError;
use crate::format;
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::table::{format_pairs, format_table};

/// The options for resuming a restored cluster.
#[derive(Debug, Args)]
pub struct ResumeArgs {
    /// Show what would be sent, without resuming the cluster
    #[arg(long, conflicts_with = "yes")]
    dry_run: bool,
    /// Confirm that the cluster from which the backup was taken is permanently shut down, and resume this cluster. This
    /// cannot be undone
    #[arg(long)]
    yes: bool,
}

pub(super) async fn run(session: &Session, args: ResumeArgs) -> Result<(), CliError> {
    let action = || "resume the cluster".to_owned();
    let preview = session
        .client
        .preview_resume(PreviewResumeRequest {})
        .await
        .with_action(action)?;
    let mut output = CommandOutput {
        text: String::new(),
        json: pushrail_api::json::of(&preview),
        names: Vec::new(),
    };
    output.json["resumed"] = false.into();
    if !preview.awaits_resume {
        output
            .text
            .push_str("the cluster is already in service: there is nothing to resume\n");
        return session.print_output(&output);
    }
    if session.format == OutputFormat::Table {
        session.write_stdout(format::escape_controls(&format_preview(session, &preview)).as_bytes())?;
    }
    if preview.dead_letters_expire {
        session.warn(
            "warning: some dead letters are past their retention period and will expire when you resume; to keep \
             them, first extend that period with `pushrail tenants update --keep-dead-letters`",
        );
    }
    let status = session
        .client
        .cluster_status(ClusterStatusRequest {})
        .await
        .with_action(action)?;
    if status.members.iter().filter(|member| !member.joining).count() < 3 {
        session
            .warn("warning: the cluster has fewer than three nodes; add nodes with `pushrail cluster add`");
    }
    if args.yes {
        session
            .client
            .resume_cluster(ResumeClusterRequest {})
            .await
            .with_action(action)?;
        output.text.push_str("\nthe cluster has resumed\n");
        output.json["resumed"] = true.into();
        output.json["awaits_resume"] = false.into();
    }
    session.print_output(&output)?;
    if args.yes || args.dry_run {
        return Ok(());
    }
    let error = CliError::usage(
        action(),
        "resuming sends the restored deliveries to the real destinations, and cannot be undone",
    );
    Err(error
        .with_suggested_command("the same command with --yes, once the old cluster is permanently shut down"))
}

fn format_preview(session: &Session, preview: &PreviewResumeResponse) -> String {
    let keys = if preview.api_keys.is_empty() {
        "none".to_owned()
    } else {
        preview.api_keys.join(", ")
    };
    let totals = format_pairs(&[
        ("restored from cluster", preview.source_cluster.clone()),
        (
            "data as of",
            session.times.format_with_relative(preview.data_time),
        ),
        ("deliveries to send", preview.deliveries.to_string()),
        ("deliveries paused", preview.deliveries_paused.to_string()),
        ("dead letters", preview.dead_letters.to_string()),
        ("jobs to continue", preview.running_jobs.to_string()),
        ("API keys valid again", keys),
    ]);
    if preview.destinations.is_empty() {
        return totals;
    }
    let rows = preview.destinations.iter().cloned().map(|backlog| {
        let state = if backlog.paused { "paused" } else { "active" };
        vec![
            backlog.tenant,
            backlog.destination,
            backlog.kind,
            state.to_owned(),
            backlog.deliveries.to_string(),
        ]
    });
    format!(
        "{totals}\n{}",
        format_table(&["tenant", "destination", "kind", "state", "deliveries"], rows)
    )
}
