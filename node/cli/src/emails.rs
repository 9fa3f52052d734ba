//! `pushrail emails`: lists the emails to tenants' contacts, with the reason for each failure.

use clap::{Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{Email, EmailState, ListEmailsRequest};
use serde_json::Value;

use crate::connection_args::{ConnectionArgs, ConsistencyFlag, PagingFlags, parse_id_or_address};
use crate::error::CliError;
use crate::resource::Resource;
use crate::session::Session;
use crate::times::TimeFormatter;

/// List emails
#[derive(Debug, Args)]
pub struct EmailsArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: EmailsCommand,
}

/// The subcommands of `pushrail emails`.
#[derive(Debug, Subcommand)]
pub(crate) enum EmailsCommand {
    /// List the emails of the last 7 days, newest first
    #[command(after_help = "\
Examples:
  pushrail emails list --tenant acme
  pushrail emails list --state failed")]
    List {
        /// Only this tenant's emails
        #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = parse_id_or_address)]
        tenant: Option<String>,
        /// Only emails in this state
        #[arg(long, value_parser = ["pending", "sent", "failed", "cancelled"])]
        state: Option<String>,
        #[command(flatten)]
        pages: PagingFlags,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
}

pub(crate) async fn run(session: &mut Session, command: EmailsCommand) -> Result<(), CliError> {
    let session = &*session;
    let EmailsCommand::List {
        tenant,
        state,
        pages,
        fresh,
    } = command;
    let state =
        state.and_then(|name| EmailState::from_str_name(&format!("EMAIL_STATE_{}", name.to_uppercase())));
    let page = |page_size, page_token| {
        session.client.list_emails(ListEmailsRequest {
            tenant: tenant.clone().unwrap_or_default(),
            state: state.unwrap_or_default().into(),
            page_size,
            page_token,
            consistency: Some(fresh.consistency.clone()),
        })
    };
    session
        .list_and_print(&pages, || "list emails".to_owned(), page)
        .await
}

impl Resource for Email {
    const SINGULAR: &'static str = "email";
    const PLURAL: &'static str = "emails";
    const HEADERS: &'static [&'static str] = &[
        "created",
        "tenant",
        "destination",
        "topic",
        "to",
        "state",
        "error",
    ];
    const WIDE_HEADERS: &'static [&'static str] = &["attempts", "email"];
    const OPTIONAL_COLUMNS: &'static [&'static str] = &["destination", "tenant", "topic"];

    fn id(&self) -> String {
        self.email.clone()
    }

    fn table_row(&self, times: &TimeFormatter) -> Vec<String> {
        let label = |name: &str, prefix: &str| name.trim_start_matches(prefix).to_lowercase();
        vec![
            times.format_time(self.created),
            self.tenant.clone(),
            self.destination.clone(),
            label(self.topic().as_str_name(), "EMAIL_TOPIC_"),
            self.address.clone(),
            label(self.state().as_str_name(), "EMAIL_STATE_"),
            self.error.clone(),
        ]
    }

    fn wide_cells(&self) -> Vec<String> {
        vec![self.attempts.to_string(), self.email.clone()]
    }

    fn to_json(&self) -> Value {
        of(self)
    }
}
