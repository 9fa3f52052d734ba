//! `pushrail tenants`: manages tenants.

use clap::builder::StringValueParser;
use clap::{Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{
    CreateTenantRequest, DeleteTenantRequest, GetTenantRequest, ListTenantsRequest, Quota, Tenant,
    UpdateTenantRequest,
};
use serde_json::Value;

use crate::change_args::{Confirm, Version, linearizable, removed};
use crate::connection_args::{ConnectionArgs, Fresh, Pages, RequestId, text};
use crate::error::CliError;
use crate::expunge;
use crate::free_text::FreeText;
use crate::quota_args::{self, QuotaArgs};
use crate::resource::{Detailed, Resource};
use crate::retention_args::{self, RetentionArgs};
use crate::session::{Session, Trying as _};
use crate::times::Times;

/// Manage tenants
#[derive(Debug, Args)]
pub struct Noun {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The subcommands of `pushrail tenants`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Create a tenant
    #[command(after_help = "\
Examples:
  pushrail tenants create acme
  pushrail tenants create globex --description 'Globex Ltd' --keep-events 7d")]
    Create {
        /// The tenant's ID: up to 128 letters, digits, '-', '_' and '.' [default: generated]
        #[arg(value_parser = text)]
        tenant: Option<String>,
        /// A description of the tenant
        #[arg(long, default_value = "", allow_hyphen_values = true, value_parser = FreeText(StringValueParser::new()))]
        description: String,
        #[command(flatten)]
        retention: RetentionArgs,
        #[command(flatten)]
        quota: QuotaArgs,
        /// Encrypt the payloads of new events for this age recipient (public key, age1…). Can be repeated
        #[arg(long = "recipient", value_name = "RECIPIENT", value_parser = text)]
        recipients: Vec<String>,
        #[command(flatten)]
        request: RequestId,
    },
    /// Show a tenant
    Get {
        /// The tenant's ID
        #[arg(value_parser = text)]
        tenant: String,
        #[command(flatten)]
        fresh: Fresh,
    },
    /// Update a tenant; a shorter retention period also applies to existing data within an hour
    Update {
        /// The tenant's ID
        #[arg(value_parser = text)]
        tenant: String,
        /// A description of the tenant
        #[arg(long, allow_hyphen_values = true, value_parser = FreeText(StringValueParser::new()))]
        description: Option<String>,
        #[command(flatten)]
        retention: RetentionArgs,
        #[command(flatten)]
        quota: QuotaArgs,
        /// Encrypt the payloads of new events for this age recipient (public key, age1…). Can be repeated; the list
        /// replaces the previous recipients
        #[arg(long = "recipient", value_name = "RECIPIENT", value_parser = text)]
        recipients: Vec<String>,
        /// Stop encrypting the payloads of new events
        #[arg(long, conflicts_with = "recipients")]
        no_recipients: bool,
        /// Reset every retention period that you do not specify to its default
        #[arg(long)]
        keep_defaults: bool,
        #[command(flatten)]
        version: Version,
        #[command(flatten)]
        request: RequestId,
    },
    /// Delete a tenant; it must have no destinations or routes
    Delete {
        /// The tenant's ID
        #[arg(value_parser = text)]
        tenant: String,
        #[command(flatten)]
        version: Version,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        request: RequestId,
    },
    /// Erase the payloads of all of a tenant's events, and discard their scheduled deliveries and dead letters
    Expunge {
        /// The tenant's ID; this also works for a deleted tenant
        #[arg(value_parser = text)]
        tenant: String,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        request: RequestId,
    },
    /// List all tenants
    #[command(after_help = "\
Examples:
  pushrail tenants list
  pushrail tenants list --all -o name")]
    List {
        #[command(flatten)]
        pages: Pages,
        #[command(flatten)]
        fresh: Fresh,
    },
}

pub(crate) async fn run(session: &mut Session, verb: Verb) -> Result<(), CliError> {
    let client = &session.client;
    match verb {
        Verb::Create {
            tenant,
            description,
            retention,
            quota,
            recipients,
            request,
        } => {
            let tenant = tenant.unwrap_or_default();
            let tried = || format!("create tenant {tenant}").trim_end().to_owned();
            let make = |request_id| {
                client.create_tenant(CreateTenantRequest {
                    tenant: tenant.clone(),
                    description,
                    request_id,
                    retention: Some(retention.to_message()),
                    quota: quota.over(None),
                    recipients,
                })
            };
            session.show_change(session.change(tried, &request, make).await?)
        }
        Verb::Get { tenant, fresh } => {
            let request = GetTenantRequest {
                tenant: tenant.clone(),
                consistency: Some(fresh.consistency),
            };
            let answer = client.get_tenant(request).await;
            session.show_one(answer.trying(|| format!("show tenant {tenant}"))?)
        }
        Verb::Update {
            tenant,
            description,
            retention,
            quota,
            recipients,
            keep_defaults,
            no_recipients,
            version,
            request,
        } => {
            let tried = || format!("update tenant {tenant}");
            let seen = client.get_tenant(GetTenantRequest {
                tenant: tenant.clone(),
                consistency: linearizable(),
            });
            let seen = seen.await.trying(tried)?.tenant.unwrap_or_default();
            let update = |request_id| {
                client.update_tenant(UpdateTenantRequest {
                    tenant: tenant.clone(),
                    version: version.version.unwrap_or(seen.version),
                    description,
                    retention: Some(retention.to_message()),
                    retention_reset: keep_defaults,
                    quota: quota.over(seen.quota),
                    recipients,
                    recipients_reset: no_recipients,
                    request_id,
                })
            };
            session.show_change(session.change(tried, &request, update).await?)
        }
        Verb::Delete {
            tenant,
            version,
            confirm,
            request,
        } => {
            let tried = format!("delete tenant {tenant}");
            confirm.check(&tried)?;
            let delete = |request_id| {
                client.delete_tenant(DeleteTenantRequest {
                    tenant: tenant.clone(),
                    version: version.version.unwrap_or_default(),
                    request_id,
                })
            };
            let answer = session.change(|| tried, &request, delete).await?;
            removed(session, "tenant", &tenant, &answer.token)
        }
        Verb::Expunge {
            tenant,
            confirm,
            request,
        } => expunge::tenant(session, tenant, confirm, &request).await,
        Verb::List { pages, fresh } => {
            let tried = || "list tenants".to_owned();
            let page = |page_size, page_token| {
                client.list_tenants(ListTenantsRequest {
                    page_size,
                    page_token,
                    consistency: Some(fresh.consistency.clone()),
                })
            };
            session.list(&pages, tried, page).await
        }
    }
}

impl Resource for Tenant {
    const ONE: &'static str = "tenant";
    const MANY: &'static str = "tenants";
    const HEADS: &'static [&'static str] = &["tenant", "destinations", "routes", "created", "description"];

    fn id(&self) -> String {
        self.tenant.clone()
    }

    fn row(&self, times: &Times) -> Vec<String> {
        vec![
            self.tenant.clone(),
            self.destinations.to_string(),
            self.routes.to_string(),
            times.moment(self.created),
            self.description.clone(),
        ]
    }

    fn json(&self) -> Value {
        of(self)
    }
}

impl Detailed for Tenant {
    fn details(&self, times: &Times) -> Vec<(&'static str, String)> {
        let mut details = vec![
            ("tenant", self.tenant.clone()),
            ("description", self.description.clone()),
            (
                "keeps",
                self.retention
                    .as_ref()
                    .map(retention_args::in_words)
                    .unwrap_or_default(),
            ),
            ("destinations", self.destinations.to_string()),
            ("routes", self.routes.to_string()),
            ("created", times.with_distance(self.created)),
            ("version", self.version.to_string()),
        ];
        if let Some(quota) = self.quota.filter(|quota| *quota != Quota::default()) {
            details.push(("quota", quota_args::in_words(&quota)));
        }
        details.extend(
            self.recipients
                .iter()
                .map(|recipient| ("sealed for", recipient.clone())),
        );
        details
    }
}
