//! `pushrail keys`: manages the API keys that authenticate callers, and creates portal links.

use std::time::Duration;

use clap::builder::StringValueParser;
use clap::{Args, Subcommand, ValueEnum};
use pushrail_api::json::of;
use pushrail_api::v1::{
    ApiKey, CreateApiKeyRequest, CreatePortalLinkRequest, DeniedRequests, GetApiKeyRequest,
    ListApiKeysRequest, ListDeniedRequest, RevokeApiKeyRequest, Role,
};
use serde_json::{Value, json};

use crate::change_args::{ConfirmFlag, print_removed_with_message};
use crate::connection_args::{
    ConnectionArgs, ConsistencyFlag, PagingFlags, parse_id_or_address, parse_non_empty,
};
use crate::error::CliError;
use crate::free_text::FreeTextParser;
use crate::portal::{self, ThemeName};
use crate::resource::{DetailedResource, Resource};
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::times::{self, TimeFormatter};

/// Manage API keys
#[derive(Debug, Args)]
pub struct KeysArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: KeysCommand,
}

/// The subcommands of `pushrail keys`.
#[derive(Debug, Subcommand)]
pub(crate) enum KeysCommand {
    /// Create an API key and print its secret, which is shown only once
    #[command(after_help = "\
Examples:
  pushrail keys create ann --role admin
  pushrail keys create shop --role backend
  pushrail keys create prometheus --role metrics
  pushrail keys create support --role reader --all-tenants
  pushrail keys create acme-orders --role publisher --tenant acme --ttl 90d")]
    Create {
        /// The key's ID: up to 128 letters, digits, '-', '_' and '.' [default: generated]
        #[arg(value_parser = parse_non_empty)]
        key: Option<String>,
        /// The key's role, which determines its permissions
        #[arg(long, value_enum)]
        role: RoleName,
        /// The tenant to limit the key to. Applies to the roles `tenant`, `publisher` and `reader`
        #[arg(long, value_name = "TENANT", value_parser = parse_id_or_address)]
        tenant: Option<String>,
        /// Make a publisher or reader key valid for all tenants, including future ones
        #[arg(long, conflicts_with = "tenant")]
        all_tenants: bool,
        /// How long the key is valid, such as 90d [default: until it is revoked]
        #[arg(long, value_name = "DURATION", value_parser = times::parse_nonzero_duration)]
        ttl: Option<Duration>,
        /// A description of the key
        #[arg(long, allow_hyphen_values = true, value_parser = FreeTextParser(StringValueParser::new()))]
        description: Option<String>,
    },
    /// Create a portal link, which opens the console for one tenant without an API key
    #[command(after_help = "\
Examples:
  pushrail keys link --tenant acme --role reader --base-url https://events.example.com")]
    Link(LinkArgs),
    /// Show a key without its secret
    #[command(alias = "show")]
    Get {
        /// The key's ID
        #[arg(value_parser = parse_non_empty)]
        key: String,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// List keys without their secrets
    List {
        /// Only keys of this tenant
        #[arg(long, value_name = "TENANT", value_parser = parse_id_or_address)]
        tenant: Option<String>,
        #[command(flatten)]
        pages: PagingFlags,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// Revoke a key; once this returns, no node accepts it
    Revoke {
        /// The key's ID
        #[arg(value_parser = parse_non_empty)]
        key: String,
        #[command(flatten)]
        confirm: ConfirmFlag,
    },
    /// List the calls denied in the last 90 days, grouped by key, node and minute
    Denied {
        #[command(flatten)]
        pages: PagingFlags,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
}

/// The flags of `keys link`.
#[derive(Debug, Args)]
pub(crate) struct LinkArgs {
    /// The tenant
    #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = parse_id_or_address)]
    tenant: String,
    /// The link's role: `tenant` can make changes, and `reader` can only read
    #[arg(long, value_parser = ["tenant", "reader"])]
    role: String,
    /// How long the link's sessions remain valid, counted from now. At most 24h [default: 1h]
    #[arg(long, value_name = "DURATION", value_parser = times::parse_nonzero_duration)]
    ttl: Option<Duration>,
    /// An origin that may embed the portal, such as https://app.example.com. Can be repeated
    #[arg(long = "embed-origin", value_name = "ORIGIN", value_parser = parse_non_empty)]
    embed_origins: Vec<String>,
    /// The URL at which browsers reach the nodes' HTTP port [default: print only the link's path]
    #[arg(long, value_name = "URL", value_parser = parse_non_empty)]
    base_url: Option<String>,
    /// The theme of the link's sessions [default: the theme in the portal's settings]
    #[arg(long, value_enum, ignore_case = true)]
    theme: Option<ThemeName>,
    /// The page that the link opens, such as destinations or events/evt_… [default: live]
    #[arg(long, value_name = "PAGE", value_parser = parse_non_empty)]
    start_page: Option<String>,
    /// Hide the name, logo and navigation, so that your product can provide its own
    #[arg(long)]
    hide_navigation: bool,
    /// A URL in your product to which the visitor returns when the link or its session has expired
    #[arg(long, value_name = "URL", value_parser = parse_non_empty)]
    return_url: Option<String>,
}

/// The role of a key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RoleName {
    /// Full access to the cluster, API keys and all tenants
    Admin,
    /// Manage all tenants and their data, and read metrics
    Operator,
    /// Publish events, create tenants and create portal links, for all tenants
    Backend,
    /// Manage one tenant's destinations, routes, events and deliveries
    Tenant,
    /// Publish events for one tenant, or for all
    Publisher,
    /// Read the data of one tenant, or of all
    Reader,
    /// Only read the nodes' metrics
    Metrics,
    /// Only take backups, which contain the data of all tenants
    Backup,
}

impl RoleName {
    fn to_proto(self) -> Role {
        match self {
            Self::Admin => Role::Admin,
            Self::Operator => Role::Operator,
            Self::Tenant => Role::Tenant,
            Self::Publisher => Role::Publisher,
            Self::Reader => Role::Reader,
            Self::Backend => Role::Backend,
            Self::Metrics => Role::Metrics,
            Self::Backup => Role::Backup,
        }
    }

    /// Returns an error message if the role does not allow this combination of `--tenant` and `--all-tenants`.
    fn tenant_scope_error(self, tenant: Option<&str>, all_tenants: bool) -> Option<&'static str> {
        match (self, tenant, all_tenants) {
            (Self::Publisher | Self::Reader, None, false) => Some("give `--tenant` or `--all-tenants`"),
            (Self::Tenant, None, false) => Some("give `--tenant`"),
            (Self::Tenant, None, true) => {
                Some("the role `tenant` is for one tenant; give `--tenant`, or use the role `operator`")
            }
            (Self::Admin | Self::Operator | Self::Backend | Self::Metrics | Self::Backup, Some(_), _) => {
                Some("this role is for all tenants, so it does not accept `--tenant`")
            }
            (Self::Admin | Self::Operator | Self::Backend | Self::Metrics | Self::Backup, None, _)
            | (Self::Publisher | Self::Reader, None, true)
            | (Self::Tenant | Self::Publisher | Self::Reader, Some(_), _) => None,
        }
    }
}

pub(crate) async fn run(session: &mut Session, command: KeysCommand) -> Result<(), CliError> {
    let client = &session.client;
    match command {
        KeysCommand::Create {
            key,
            role,
            tenant,
            all_tenants,
            ttl,
            description,
        } => {
            let action = || match &key {
                Some(key) => format!("create API key {key}"),
                None => "create an API key".to_owned(),
            };
            if let Some(problem) = role.tenant_scope_error(tenant.as_deref(), all_tenants) {
                return Err(CliError::usage(action(), problem));
            }
            let request = CreateApiKeyRequest {
                api_key: key.clone().unwrap_or_default(),
                role: role.to_proto().into(),
                tenant: tenant.unwrap_or_default(),
                all_tenants,
                description: description.unwrap_or_default(),
                ttl: ttl.map(times::duration_to_proto),
            };
            let response = client.create_api_key(request).await.with_action(action)?;
            let secret = response.secret.clone();
            session.show_write_result_with_fields(response, &[("secret", secret.clone(), json!(secret))])?;
            session.print_note(
                "save the secret now, because it is not shown again; to use the key, pass the secret in \
                 PUSHRAIL_API_KEY or in the header `authorization: Bearer …`",
            );
            Ok(())
        }
        KeysCommand::Link(args) => create_portal_link(session, args).await,
        KeysCommand::Get { key, fresh } => {
            let request = GetApiKeyRequest {
                api_key: key.clone(),
                consistency: Some(fresh.consistency),
            };
            let response = client.get_api_key(request).await;
            session.show_resource(response.with_action(|| format!("show API key {key}"))?)
        }
        KeysCommand::List { tenant, pages, fresh } => {
            let page = |page_size, page_token| {
                client.list_api_keys(ListApiKeysRequest {
                    tenant: tenant.clone().unwrap_or_default(),
                    page_size,
                    page_token,
                    consistency: Some(fresh.consistency.clone()),
                })
            };
            session
                .list_and_print(&pages, || "list API keys".to_owned(), page)
                .await
        }
        KeysCommand::Revoke { key, confirm } => {
            let action = format!("revoke API key {key}");
            confirm.require_yes(&action)?;
            let request = RevokeApiKeyRequest { api_key: key.clone() };
            let response = client.revoke_api_key(request).await.with_action(|| action)?;
            print_removed_with_message(session, format!("API key {key} revoked\n"), &key, &response.token)
        }
        KeysCommand::Denied { pages, fresh } => {
            let page = |page_size, page_token| {
                client.list_denied(ListDeniedRequest {
                    page_size,
                    page_token,
                    consistency: Some(fresh.consistency.clone()),
                })
            };
            session
                .list_and_print(&pages, || "list denied calls".to_owned(), page)
                .await
        }
    }
}

async fn create_portal_link(session: &Session, args: LinkArgs) -> Result<(), CliError> {
    let action = format!("create a portal link for {}", args.tenant);
    let role = if args.role.eq_ignore_ascii_case("tenant") {
        Role::Tenant
    } else {
        Role::Reader
    };
    let has_options = args.theme.is_some()
        || args.start_page.is_some()
        || args.hide_navigation
        || args.return_url.is_some();
    let request = CreatePortalLinkRequest {
        tenant: args.tenant,
        role: role.into(),
        ttl: args.ttl.map(times::duration_to_proto),
        embed_origins: args.embed_origins,
        base_url: args.base_url.unwrap_or_default(),
        theme: portal::theme_to_proto(args.theme),
        start_page: args.start_page.unwrap_or_default(),
        hide_navigation: args.hide_navigation,
        return_url: args.return_url.unwrap_or_default(),
    };
    let link = session
        .client
        .create_portal_link(request)
        .await
        .with_action(|| action.clone())?;
    if has_options && link.start_page.is_empty() {
        let reason = "the node's version does not support --theme, --start-page, --hide-navigation or --return-url; \
                   upgrade the node, or omit these flags";
        return Err(CliError::new(action, reason));
    }
    session.print_output(&CommandOutput {
        text: format!("{}\n", link.url),
        json: of(&link),
        names: vec![link.url],
    })?;
    session.print_note("keep this link secret: anyone who opens it within 10 minutes is signed in");
    Ok(())
}

impl Resource for ApiKey {
    const SINGULAR: &'static str = "api_key";
    const PLURAL: &'static str = "api_keys";
    const HEADERS: &'static [&'static str] = &["key", "role", "tenant", "expires", "description"];

    fn id(&self) -> String {
        self.api_key.clone()
    }

    fn table_row(&self, times: &TimeFormatter) -> Vec<String> {
        vec![
            self.api_key.clone(),
            format_role(self),
            format_tenant_scope(self),
            format_expiry(self, times),
            self.description.clone(),
        ]
    }

    fn to_json(&self) -> Value {
        of(self)
    }
}

impl DetailedResource for ApiKey {
    fn details(&self, times: &TimeFormatter) -> Vec<(&'static str, String)> {
        vec![
            ("key", self.api_key.clone()),
            ("role", format_role(self)),
            ("tenant", format_tenant_scope(self)),
            ("description", self.description.clone()),
            ("created", times.format_with_relative(self.created)),
            ("expires", format_expiry(self, times)),
        ]
    }
}

fn format_role(key: &ApiKey) -> String {
    let role = of(key).get("role").and_then(Value::as_str).map(str::to_owned);
    role.unwrap_or_default()
}

/// Returns the key's tenant for display. A key for all tenants gets a label that cannot be mistaken for a tenant's ID.
fn format_tenant_scope(key: &ApiKey) -> String {
    match key.tenant.as_str() {
        "" => "(all)".to_owned(),
        tenant => tenant.to_owned(),
    }
}

fn format_expiry(key: &ApiKey, times: &TimeFormatter) -> String {
    match (key.expires.is_some(), key.expired) {
        (false, _) => "never".to_owned(),
        (true, false) => times.format_with_relative(key.expires),
        (true, true) => format!("{}, expired", times.format_time(key.expires)),
    }
}

impl Resource for DeniedRequests {
    const SINGULAR: &'static str = "denied";
    const PLURAL: &'static str = "denied";
    const HEADERS: &'static [&'static str] = &["minute", "node", "key", "calls", "last one", "from", "why"];

    fn id(&self) -> String {
        self.api_key.clone()
    }

    fn table_row(&self, times: &TimeFormatter) -> Vec<String> {
        vec![
            times.format_time(self.minute),
            self.node.to_string(),
            self.api_key.clone(),
            self.count.to_string(),
            self.method.clone(),
            self.address.clone(),
            self.why.clone(),
        ]
    }

    fn to_json(&self) -> Value {
        of(self)
    }
}
