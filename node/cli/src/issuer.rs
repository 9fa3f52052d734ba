//! `pushrail issuer`: manages the cluster's OpenID Connect issuer, and shows a tenant's subject.

use std::time::Duration;

use clap::{Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{
    DisableIssuerRequest, GetIssuerRequest, GetSubjectRequest, IssuerKey, IssuerKeyState, IssuerSettings,
    RotateIssuerKeyRequest, SetIssuerRequest,
};
use serde_json::Value;

use crate::change_args::ConfirmFlag;
use crate::connection_args::{ConnectionArgs, ConsistencyFlag, RequestIdFlag, TenantFlag, parse_non_empty};
use crate::error::CliError;
use crate::resource::{DetailedResource, Resource};
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::table::format_pairs;
use crate::times::{self, TimeFormatter};

/// Manage the OpenID Connect issuer
#[derive(Debug, Args)]
pub struct IssuerArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: IssuerCommand,
}

/// The subcommands of `pushrail issuer`.
#[derive(Debug, Subcommand)]
pub(crate) enum IssuerCommand {
    /// Show the issuer's URL and signing keys
    #[command(alias = "show")]
    Get {
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// Turn the issuer on, or change its URL
    #[command(after_help = "\
Examples:
  pushrail issuer set --url https://events.example.com

Customers enter this URL in their clouds. If you change it, all of them have to update their trust settings.")]
    Set {
        /// The public URL at which clouds reach the nodes' HTTP port. It can have a path
        #[arg(long, value_parser = parse_non_empty)]
        url: String,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Replace the signing key
    #[command(after_help = "\
Examples:
  pushrail issuer rotate
  pushrail issuer rotate --revoke")]
    Rotate {
        /// How long the new key is published before it signs, up to 7d [default: 24h]
        #[arg(long, value_name = "DURATION", value_parser = times::parse_duration)]
        overlap: Option<Duration>,
        /// Sign with the new key immediately, and withdraw all other keys. Use this if a key has leaked
        #[arg(long, conflicts_with = "overlap")]
        revoke: bool,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Turn the issuer off and delete its keys; keyless destinations stop working
    Disable {
        #[command(flatten)]
        confirm: ConfirmFlag,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Show the issuer and the subject that a tenant's cloud has to trust
    Subject {
        #[command(flatten)]
        tenant: TenantFlag,
    },
}

pub(crate) async fn run(session: &mut Session, command: IssuerCommand) -> Result<(), CliError> {
    let session = &*session;
    match command {
        IssuerCommand::Get { fresh } => {
            let consistency = Some(fresh.consistency);
            let response = session.client.get_issuer(GetIssuerRequest { consistency }).await;
            session.show_resource(response.with_action(|| "show the issuer".to_owned())?)
        }
        IssuerCommand::Set { url, request } => {
            let send = |request_id| session.client.set_issuer(SetIssuerRequest { url, request_id });
            let action = || "set the issuer's URL".to_owned();
            session.show_write_result(session.send_write_request(action, &request, send).await?)
        }
        IssuerCommand::Rotate {
            overlap,
            revoke,
            request,
        } => {
            let send = |request_id| {
                session.client.rotate_issuer_key(RotateIssuerKeyRequest {
                    overlap: overlap.map(times::duration_to_proto),
                    revoke,
                    request_id,
                })
            };
            let action = || "rotate the issuer's key".to_owned();
            session.show_write_result(session.send_write_request(action, &request, send).await?)
        }
        IssuerCommand::Disable { confirm, request } => {
            let action = "turn the issuer off";
            confirm.require_yes(action)?;
            let send = |request_id| session.client.disable_issuer(DisableIssuerRequest { request_id });
            session.show_write_result(
                session
                    .send_write_request(|| action.to_owned(), &request, send)
                    .await?,
            )
        }
        IssuerCommand::Subject {
            tenant: TenantFlag { tenant },
        } => {
            let action = format!("show the subject of tenant {tenant}");
            let found = session.client.get_subject(GetSubjectRequest { tenant }).await;
            let found = found.with_action(|| action)?;
            session.print_output(&CommandOutput {
                text: format_pairs(&[
                    ("issuer", found.issuer.clone()),
                    ("subject", found.subject.clone()),
                ]),
                json: of(&found),
                names: vec![found.subject],
            })
        }
    }
}

impl Resource for IssuerSettings {
    const SINGULAR: &'static str = "issuer";
    const PLURAL: &'static str = "issuers";
    const HEADERS: &'static [&'static str] = &["url"];

    fn id(&self) -> String {
        self.url.clone()
    }

    fn table_row(&self, _: &TimeFormatter) -> Vec<String> {
        vec![self.url.clone()]
    }

    fn to_json(&self) -> Value {
        of(self)
    }
}

impl DetailedResource for IssuerSettings {
    fn details(&self, times: &TimeFormatter) -> Vec<(&'static str, String)> {
        if self.url.is_empty() {
            return vec![("url", "none; the issuer is off".to_owned())];
        }
        let keys = self.keys.iter().map(|key| describe_key(key, times));
        [("url", self.url.clone())].into_iter().chain(keys).collect()
    }
}

fn describe_key(key: &IssuerKey, times: &TimeFormatter) -> (&'static str, String) {
    let (name, relation, time) = match key.state() {
        IssuerKeyState::Pending => ("pending key", "signs from", key.signs_from),
        IssuerKeyState::Retired => ("retired key", "published until", key.published_until),
        IssuerKeyState::Active | IssuerKeyState::Unspecified => ("active key", "signs since", key.signs_from),
    };
    let id = &key.key_id;
    let time = times.format_time(time);
    let ring = &key.encrypted_with;
    (
        name,
        format!("{id}, {relation} {time}, encrypted with key `{ring}`"),
    )
}
