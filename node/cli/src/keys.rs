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

use crate::change_args::{Confirm, removed};
use crate::connection_args::{ConnectionArgs, Fresh, Pages, bare, text};
use crate::error::CliError;
use crate::free_text::FreeText;
use crate::resource::{Detailed, Resource};
use crate::session::{Output, Session, Trying as _};
use crate::times::{self, Times};

/// Manage API keys
#[derive(Debug, Args)]
pub struct Noun {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The command.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Create a key and print its secret, which is not shown again
    Create {
        /// The key's id: letters, digits, -, _ and ., at most 128 [default: generated]
        #[arg(value_parser = text)]
        key: Option<String>,
        /// What the key allows
        #[arg(long, value_enum)]
        role: RoleName,
        /// The tenant of a key with the role tenant, publisher or reader
        #[arg(long, value_name = "TENANT", value_parser = bare)]
        tenant: Option<String>,
        /// How long the key is valid, such as 90d [default: until it is revoked]
        #[arg(long, value_name = "DURATION", value_parser = times::span_above_nothing)]
        ttl: Option<Duration>,
        /// A description
        #[arg(long, allow_hyphen_values = true, value_parser = FreeText(StringValueParser::new()))]
        description: Option<String>,
    },
    /// Make a link that opens the console for one tenant, without a key
    Link(LinkArgs),
    /// Show a key without its secret
    Get {
        /// The key's id
        #[arg(value_parser = text)]
        key: String,
        #[command(flatten)]
        fresh: Fresh,
    },
    /// List keys without their secrets
    List {
        /// Only keys of this tenant
        #[arg(long, value_name = "TENANT", value_parser = bare)]
        tenant: Option<String>,
        #[command(flatten)]
        pages: Pages,
        #[command(flatten)]
        fresh: Fresh,
    },
    /// Revoke a key; once this returns, no node accepts it
    Revoke {
        /// The key's id
        #[arg(value_parser = text)]
        key: String,
        #[command(flatten)]
        confirm: Confirm,
    },
    /// List refused calls of the last 90 days, counted by key, node and minute
    Denied {
        #[command(flatten)]
        pages: Pages,
        #[command(flatten)]
        fresh: Fresh,
    },
}

/// The flags of `keys link`.
#[derive(Debug, Args)]
pub(crate) struct LinkArgs {
    /// The tenant
    #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = bare)]
    tenant: String,
    /// What the link allows
    #[arg(long, value_parser = ["tenant", "reader"])]
    role: String,
    /// When its sessions end, at most 24h [default: 1h]
    #[arg(long, value_name = "DURATION", value_parser = times::span_above_nothing)]
    ttl: Option<Duration>,
    /// An origin whose pages may embed it. Can be repeated
    #[arg(long = "embed-origin", value_name = "ORIGIN", value_parser = text)]
    embed_origins: Vec<String>,
    /// Where browsers reach the nodes' HTTP port [default: the link begins with its path]
    #[arg(long, value_name = "URL", value_parser = text)]
    base_url: Option<String>,
}

/// What a key allows.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
pub(crate) enum RoleName {
    /// Everything: the cluster, its keys and all tenants
    Admin,
    /// Everything with all tenants
    Operator,
    /// Everything with one tenant's destinations, routes, events and deliveries
    Tenant,
    /// Publish events of one tenant
    Publisher,
    /// Read what one tenant has
    Reader,
}

impl RoleName {
    fn message(self) -> Role {
        match self {
            Self::Admin => Role::Admin,
            Self::Operator => Role::Operator,
            Self::Tenant => Role::Tenant,
            Self::Publisher => Role::Publisher,
            Self::Reader => Role::Reader,
        }
    }
}

pub(crate) async fn run(session: &mut Session, verb: Verb) -> Result<(), CliError> {
    let client = &session.client;
    match verb {
        Verb::Create {
            key,
            role,
            tenant,
            ttl,
            description,
        } => {
            let request = CreateApiKeyRequest {
                api_key: key.clone().unwrap_or_default(),
                role: role.message().into(),
                tenant: tenant.unwrap_or_default(),
                description: description.unwrap_or_default(),
                ttl: ttl.map(times::duration),
            };
            let tried = || match &key {
                Some(key) => format!("create API key {key}"),
                None => "create an API key".to_owned(),
            };
            let answer = client.create_api_key(request).await.trying(tried)?;
            let secret = answer.secret.clone();
            session.show_change_with(answer, &[("secret", secret.clone(), json!(secret))])?;
            session.note("the secret is shown this once: keep it, and send it as PUSHRAIL_API_KEY or `authorization: Bearer …`");
            Ok(())
        }
        Verb::Link(args) => link(session, args).await,
        Verb::Get { key, fresh } => {
            let request = GetApiKeyRequest {
                api_key: key.clone(),
                consistency: Some(fresh.consistency),
            };
            let answer = client.get_api_key(request).await;
            session.show_one(answer.trying(|| format!("show API key {key}"))?)
        }
        Verb::List { tenant, pages, fresh } => {
            let page = |page_size, page_token| {
                client.list_api_keys(ListApiKeysRequest {
                    tenant: tenant.clone().unwrap_or_default(),
                    page_size,
                    page_token,
                    consistency: Some(fresh.consistency.clone()),
                })
            };
            session.list(&pages, || "list API keys".to_owned(), page).await
        }
        Verb::Revoke { key, confirm } => {
            let tried = format!("revoke API key {key}");
            confirm.check(&tried)?;
            let request = RevokeApiKeyRequest { api_key: key.clone() };
            let answer = client.revoke_api_key(request).await.trying(|| tried)?;
            removed(session, "API key", &key, &answer.token)
        }
        Verb::Denied { pages, fresh } => {
            let page = |page_size, page_token| {
                client.list_denied(ListDeniedRequest {
                    page_size,
                    page_token,
                    consistency: Some(fresh.consistency.clone()),
                })
            };
            session
                .list(&pages, || "list refused calls".to_owned(), page)
                .await
        }
    }
}

async fn link(session: &Session, args: LinkArgs) -> Result<(), CliError> {
    let tried = format!("make a portal link for {}", args.tenant);
    let role = if args.role == "tenant" {
        Role::Tenant
    } else {
        Role::Reader
    };
    let request = CreatePortalLinkRequest {
        tenant: args.tenant,
        role: role.into(),
        ttl: args.ttl.map(times::duration),
        embed_origins: args.embed_origins,
        base_url: args.base_url.unwrap_or_default(),
    };
    let link = session
        .client
        .create_portal_link(request)
        .await
        .trying(|| tried)?;
    session.show(&Output {
        text: format!("{}\n", link.url),
        json: of(&link),
        names: vec![link.url],
    })?;
    session.note("the link is a secret: anybody who opens it within 10 minutes is let in");
    Ok(())
}

impl Resource for ApiKey {
    const ONE: &'static str = "api_key";
    const MANY: &'static str = "api_keys";
    const HEADS: &'static [&'static str] = &["key", "role", "tenant", "expires", "description"];

    fn id(&self) -> String {
        self.api_key.clone()
    }

    fn row(&self, times: &Times) -> Vec<String> {
        vec![
            self.api_key.clone(),
            role(self),
            self.tenant.clone(),
            expiry(self, times),
            self.description.clone(),
        ]
    }

    fn json(&self) -> Value {
        of(self)
    }
}

impl Detailed for ApiKey {
    fn details(&self, times: &Times) -> Vec<(&'static str, String)> {
        vec![
            ("key", self.api_key.clone()),
            ("role", role(self)),
            ("tenant", self.tenant.clone()),
            ("description", self.description.clone()),
            ("created", times.with_distance(self.created)),
            ("expires", expiry(self, times)),
        ]
    }
}

fn role(key: &ApiKey) -> String {
    let role = of(key).get("role").and_then(Value::as_str).map(str::to_owned);
    role.unwrap_or_default()
}

fn expiry(key: &ApiKey, times: &Times) -> String {
    match (key.expires.is_some(), key.expired) {
        (false, _) => "never".to_owned(),
        (true, false) => times.with_distance(key.expires),
        (true, true) => format!("{}, over", times.moment(key.expires)),
    }
}

impl Resource for DeniedRequests {
    const ONE: &'static str = "denied";
    const MANY: &'static str = "denied";
    const HEADS: &'static [&'static str] = &["minute", "node", "key", "calls", "last one", "from", "why"];

    fn id(&self) -> String {
        self.api_key.clone()
    }

    fn row(&self, times: &Times) -> Vec<String> {
        vec![
            times.moment(self.minute),
            self.node.to_string(),
            self.api_key.clone(),
            self.count.to_string(),
            self.method.clone(),
            self.address.clone(),
            self.why.clone(),
        ]
    }

    fn json(&self) -> Value {
        of(self)
    }
}
