//! `pushrail contacts`: manages the addresses that get emails about a tenant's destinations.

use clap::{Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{Contacts, GetContactsRequest, SetContactsRequest};
use serde_json::Value;

use crate::connection_args::{ConnectionArgs, ConsistencyFlag, RequestIdFlag, TenantFlag};
use crate::error::CliError;
use crate::resource::{DetailedResource, Resource};
use crate::session::{ErrorContext as _, Session};
use crate::times::TimeFormatter;

/// Manage a tenant's contacts
#[derive(Debug, Args)]
pub struct ContactsArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: ContactsCommand,
}

/// The subcommands of `pushrail contacts`.
#[derive(Debug, Subcommand)]
pub(crate) enum ContactsCommand {
    /// Show a tenant's contacts
    #[command(alias = "show")]
    Get {
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// Replace a tenant's contacts
    #[command(after_help = "\
Examples:
  pushrail contacts set --tenant acme ops@acme.example ann@acme.example")]
    Set {
        #[command(flatten)]
        tenant: TenantFlag,
        /// Up to 5 email addresses
        #[arg(value_name = "ADDRESS", required = true)]
        addresses: Vec<String>,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Remove all of a tenant's contacts, so that it gets no emails
    Clear {
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        request: RequestIdFlag,
    },
}

pub(crate) async fn run(session: &mut Session, command: ContactsCommand) -> Result<(), CliError> {
    match command {
        ContactsCommand::Get {
            tenant: TenantFlag { tenant },
            fresh,
        } => {
            let action = format!("show the contacts of tenant {tenant}");
            let consistency = Some(fresh.consistency);
            let response = session
                .client
                .get_contacts(GetContactsRequest { tenant, consistency })
                .await;
            session.show_resource(response.with_action(|| action)?)
        }
        ContactsCommand::Set {
            tenant,
            addresses,
            request,
        } => set(session, tenant.tenant, addresses, &request).await,
        ContactsCommand::Clear { tenant, request } => set(session, tenant.tenant, Vec::new(), &request).await,
    }
}

async fn set(
    session: &Session,
    tenant: String,
    addresses: Vec<String>,
    request: &RequestIdFlag,
) -> Result<(), CliError> {
    let action = format!("set the contacts of tenant {tenant}");
    let send = |request_id| {
        session.client.set_contacts(SetContactsRequest {
            tenant,
            addresses,
            request_id,
        })
    };
    session.show_write_result(session.send_write_request(|| action, request, send).await?)
}

impl Resource for Contacts {
    const SINGULAR: &'static str = "contacts";
    const PLURAL: &'static str = "contacts";
    const HEADERS: &'static [&'static str] = &["tenant", "addresses"];

    fn id(&self) -> String {
        self.tenant.clone()
    }

    fn table_row(&self, _: &TimeFormatter) -> Vec<String> {
        let addresses = match self.addresses.as_slice() {
            [] => "none".to_owned(),
            addresses => addresses.join(", "),
        };
        vec![self.tenant.clone(), addresses]
    }

    fn to_json(&self) -> Value {
        of(self)
    }
}

impl DetailedResource for Contacts {
    fn details(&self, times: &TimeFormatter) -> Vec<(&'static str, String)> {
        Self::HEADERS.iter().copied().zip(self.table_row(times)).collect()
    }
}
