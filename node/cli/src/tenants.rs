//! `pushrail tenants`: manages tenants.

mod delete;

use std::collections::BTreeMap;

use clap::builder::StringValueParser;
use clap::{Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{
    CreateTenantRequest, GetTenantRequest, Labels, ListTenantsRequest, Quota, Tenant, UpdateTenantRequest,
};
use serde_json::{Value, json};

use crate::change_args::{ConfirmFlag, VersionFlag, linearizable_consistency};
use crate::connection_args::{ConnectionArgs, ConsistencyFlag, PagingFlags, RequestIdFlag, parse_non_empty};
use crate::error::CliError;
use crate::expunge;
use crate::free_text::FreeTextParser;
use crate::input::parse_name_value;
use crate::quota_args::{self, QuotaArgs};
use crate::resource::{DetailedResource, Resource};
use crate::retention_args::{self, RetentionArgs};
use crate::session::{ErrorContext as _, Session};
use crate::times::TimeFormatter;

/// Manage tenants
#[derive(Debug, Args)]
pub struct TenantsArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: TenantsCommand,
}

/// The subcommands of `pushrail tenants`.
#[derive(Debug, Subcommand)]
pub(crate) enum TenantsCommand {
    /// Create a tenant
    #[command(after_help = "\
Examples:
  pushrail tenants create acme
  pushrail tenants create cus_17 --if-not-exists --display-name 'Initech Inc.' --label plan=pro
  pushrail tenants create globex --description 'Globex Ltd' --keep-events 7d")]
    Create {
        /// The tenant's ID: up to 128 letters, digits, '-', '_' and '.' [default: generated]
        #[arg(value_parser = parse_non_empty)]
        tenant: Option<String>,
        /// If the tenant exists, show it unchanged instead of failing
        #[arg(long, requires = "tenant")]
        if_not_exists: bool,
        #[command(flatten)]
        names: NameArgs,
        /// A description of the tenant
        #[arg(long, default_value = "", allow_hyphen_values = true, value_parser = FreeTextParser(StringValueParser::new()))]
        description: String,
        #[command(flatten)]
        retention: RetentionArgs,
        #[command(flatten)]
        quota: QuotaArgs,
        /// Encrypt the payloads of new events with this public key (age1…) for the age encryption tool. Can be repeated
        #[arg(long = "recipient", value_name = "RECIPIENT", value_parser = parse_non_empty)]
        recipients: Vec<String>,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Show a tenant
    #[command(alias = "show")]
    Get {
        /// The tenant's ID
        #[arg(value_parser = parse_non_empty)]
        tenant: String,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// Update a tenant. If you shorten a retention period, older data is deleted within an hour
    Update {
        /// The tenant's ID
        #[arg(value_parser = parse_non_empty)]
        tenant: String,
        #[command(flatten)]
        names: NameArgs,
        /// A description of the tenant
        #[arg(long, allow_hyphen_values = true, value_parser = FreeTextParser(StringValueParser::new()))]
        description: Option<String>,
        #[command(flatten)]
        retention: RetentionArgs,
        #[command(flatten)]
        quota: QuotaArgs,
        /// Encrypt the payloads of new events with this public key (age1…) for the age encryption tool. Can be
        /// repeated. The keys replace all previous ones
        #[arg(long = "recipient", value_name = "RECIPIENT", value_parser = parse_non_empty)]
        recipients: Vec<String>,
        /// Stop encrypting the payloads of new events
        #[arg(long, conflicts_with = "recipients")]
        no_recipients: bool,
        /// Reset every retention period that you do not specify to its default
        #[arg(long)]
        keep_defaults: bool,
        #[command(flatten)]
        version: VersionFlag,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Delete a tenant. It must have no destinations, routes or API keys, unless you pass --cascade to delete them too
    #[command(after_help = "\
Examples:
  pushrail tenants delete acme --yes
  pushrail tenants delete globex --cascade --erase-payloads --yes")]
    Delete(delete::DeleteArgs),
    /// Erase the payloads of all of a tenant's events, and discard their scheduled deliveries and dead letters
    Expunge {
        /// The tenant's ID. It can be the ID of a deleted tenant
        #[arg(value_parser = parse_non_empty)]
        tenant: String,
        #[command(flatten)]
        confirm: ConfirmFlag,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// List tenants
    #[command(after_help = "\
Examples:
  pushrail tenants list
  pushrail tenants list --label plan=pro --all -o name")]
    List {
        /// Only tenants with this label. Can be repeated
        #[arg(long = "label", value_name = "NAME=VALUE", value_parser = parse_name_value)]
        labels: Vec<(String, String)>,
        #[command(flatten)]
        pages: PagingFlags,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
}

/// The flags that set a tenant's display name and labels.
#[derive(Debug, Args)]
pub(crate) struct NameArgs {
    /// The customer's human-readable name. An empty value removes it
    #[arg(long, value_name = "NAME", allow_hyphen_values = true, value_parser = FreeTextParser(StringValueParser::new()))]
    display_name: Option<String>,
    /// A label, such as plan=pro. An empty value removes the label. Can be repeated
    #[arg(long = "label", value_name = "NAME=VALUE", value_parser = parse_name_value)]
    labels: Vec<(String, String)>,
}

impl NameArgs {
    /// Applies the `--label` flags to `labels`. Returns `None` if there are no such flags.
    fn merge_labels(&self, mut labels: BTreeMap<String, String>) -> Option<Labels> {
        labels.extend(self.labels.iter().cloned());
        labels.retain(|_, text| !text.is_empty());
        (!self.labels.is_empty()).then_some(Labels { labels })
    }

    /// Warns if these flags set a name or a label but the saved tenant has none. This happens if the node runs an
    /// earlier version, which ignores these fields.
    fn warn_if_ignored(&self, session: &Session, saved: Option<&Tenant>) {
        let sets_name = self.display_name.as_ref().is_some_and(|name| !name.is_empty());
        let sets_label = self.labels.iter().any(|(_, text)| !text.is_empty());
        let has_none = saved.is_some_and(|saved| saved.display_name.is_empty() && saved.labels.is_empty());
        if (sets_name || sets_label) && has_none {
            session.warn("the tenant has no display name or labels, although you set them; the node may be too old to store \
                 them");
        }
    }
}

pub(crate) async fn run(session: &mut Session, command: TenantsCommand) -> Result<(), CliError> {
    let client = &session.client;
    match command {
        TenantsCommand::Create {
            tenant,
            if_not_exists,
            names,
            description,
            retention,
            quota,
            recipients,
            request,
        } => {
            let tenant = tenant.unwrap_or_default();
            let action = || format!("create tenant {tenant}").trim_end().to_owned();
            let send = |request_id| {
                client.create_tenant(CreateTenantRequest {
                    tenant: tenant.clone(),
                    description,
                    request_id,
                    retention: Some(retention.to_proto()),
                    quota: quota.apply_to(None),
                    labels: names.merge_labels(BTreeMap::new()),
                    display_name: names.display_name.clone().unwrap_or_default(),
                    if_not_exists,
                    recipients,
                })
            };
            let response = session.send_write_request(action, &request, send).await?;
            if !response.existed {
                names.warn_if_ignored(session, response.tenant.as_ref());
            }
            if !if_not_exists {
                return session.show_write_result(response);
            }
            let existed = if response.existed {
                "yes, so nothing was changed"
            } else {
                "no"
            };
            let existed = ("existed", existed.to_owned(), json!(response.existed));
            session.show_write_result_with_fields(response, &[existed])
        }
        TenantsCommand::Get { tenant, fresh } => {
            let request = GetTenantRequest {
                tenant: tenant.clone(),
                consistency: Some(fresh.consistency),
            };
            let response = client.get_tenant(request).await;
            session.show_resource(response.with_action(|| format!("show tenant {tenant}"))?)
        }
        TenantsCommand::Update {
            tenant,
            names,
            description,
            retention,
            quota,
            recipients,
            keep_defaults,
            no_recipients,
            version,
            request,
        } => {
            let action = || format!("update tenant {tenant}");
            let seen = client.get_tenant(GetTenantRequest {
                tenant: tenant.clone(),
                consistency: linearizable_consistency(),
            });
            let seen = seen.await.with_action(action)?.tenant.unwrap_or_default();
            let update = |request_id| {
                client.update_tenant(UpdateTenantRequest {
                    tenant: tenant.clone(),
                    version: version.version.unwrap_or(seen.version),
                    description,
                    retention: Some(retention.to_proto()),
                    retention_reset: keep_defaults,
                    quota: quota.apply_to(seen.quota),
                    labels: names.merge_labels(seen.labels.clone()),
                    display_name: names.display_name.clone(),
                    recipients,
                    recipients_reset: no_recipients,
                    request_id,
                })
            };
            let response = session.send_write_request(action, &request, update).await?;
            let saved = response.tenant.as_ref().and_then(|saved| saved.retention);
            if let Some((before, after)) = seen.retention.zip(saved) {
                for warning in retention_args::describe_deletions(&before, &after) {
                    session.warn(&warning);
                }
            }
            names.warn_if_ignored(session, response.tenant.as_ref());
            session.show_write_result(response)
        }
        TenantsCommand::Delete(args) => delete::run(session, args).await,
        TenantsCommand::Expunge {
            tenant,
            confirm,
            request,
        } => expunge::expunge_tenant(session, tenant, confirm, &request).await,
        TenantsCommand::List { labels, pages, fresh } => {
            let action = || "list tenants".to_owned();
            let labels: &BTreeMap<String, String> = &labels.into_iter().collect();
            let page = |page_size, page_token| {
                let page = client.list_tenants(ListTenantsRequest {
                    labels: labels.clone(),
                    page_size,
                    page_token,
                    consistency: Some(fresh.consistency.clone()),
                });
                async move {
                    page.await.map(|mut page| {
                        // A node of an earlier version ignores the label filter and returns tenants without labels, so
                        // remove those tenants here.
                        page.tenants
                            .retain(|tenant| labels.is_empty() || !tenant.labels.is_empty());
                        page
                    })
                }
            };
            session.list_and_print(&pages, action, page).await
        }
    }
}

impl Resource for Tenant {
    const SINGULAR: &'static str = "tenant";
    const PLURAL: &'static str = "tenants";
    const HEADERS: &'static [&'static str] = &[
        "tenant",
        "destinations",
        "routes",
        "created",
        "name",
        "description",
    ];
    const WIDE_HEADERS: &'static [&'static str] = &["labels"];

    fn id(&self) -> String {
        self.tenant.clone()
    }

    fn table_row(&self, times: &TimeFormatter) -> Vec<String> {
        vec![
            self.tenant.clone(),
            self.destinations.to_string(),
            self.routes.to_string(),
            times.format_time(self.created),
            if self.deleting {
                format!("(being deleted) {}", self.display_name)
            } else {
                self.display_name.clone()
            },
            self.description.clone(),
        ]
    }

    fn wide_cells(&self) -> Vec<String> {
        vec![format_labels(self)]
    }

    fn to_json(&self) -> Value {
        of(self)
    }
}

impl DetailedResource for Tenant {
    fn details(&self, times: &TimeFormatter) -> Vec<(&'static str, String)> {
        let mut details = vec![
            ("tenant", self.tenant.clone()),
            ("description", self.description.clone()),
            (
                "keeps",
                self.retention
                    .as_ref()
                    .map(retention_args::format_retention)
                    .unwrap_or_default(),
            ),
            ("destinations", self.destinations.to_string()),
            ("routes", self.routes.to_string()),
            ("created", times.format_with_relative(self.created)),
            ("version", self.version.to_string()),
        ];
        if !self.labels.is_empty() {
            details.insert(2, ("labels", format_labels(self)));
        }
        if !self.display_name.is_empty() {
            details.insert(1, ("name", self.display_name.clone()));
        }
        if self.deleting {
            details.push(("state", "being deleted".to_owned()));
        }
        if let Some(quota) = self.quota.filter(|quota| *quota != Quota::default()) {
            details.push(("quota", quota_args::format_quota(&quota)));
        }
        details.extend(
            self.recipients
                .iter()
                .map(|recipient| ("sealed for", recipient.clone())),
        );
        details
    }
}

fn format_labels(tenant: &Tenant) -> String {
    let labels = tenant.labels.iter().map(|(name, text)| format!("{name}={text}"));
    labels.collect::<Vec<_>>().join(", ")
}
