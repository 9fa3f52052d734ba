//! `pushrail destinations`: manages destinations. Credentials are read from a file or stdin, never from the command
//! line. A generated credential is shown only once.

use clap::{Args, Subcommand};
use pushrail_api::v1::{
    CreateDestinationRequest, DeleteDestinationRequest, GetDestinationRequest, PauseDestinationRequest,
    ResumeDestinationRequest,
};

use crate::change_args::{Confirm, Version, removed};
use crate::connection_args::{ConnectionArgs, Fresh, RequestId, TenantFlag, text};
use crate::error::CliError;
use crate::preview;
use crate::session::{Session, Trying as _};

mod change;
mod create;
mod field_args;
mod health;
mod retry;
mod send_test;
pub(crate) mod setting_args;
mod show;

pub(crate) use show::target;

const CREATE_EXAMPLES: &str = "\
Examples:
  pushrail destinations create shop --tenant acme --url https://example.com/hooks
  pushrail destinations create billing --tenant acme --url https://example.com/billing \\
    --pattern order.paid,invoice.sent --filter 'data.total > 100'
  pushrail destinations create --tenant acme --url https://example.com/hooks --test-only
  pushrail destinations create orders --tenant acme --kind postgres --set table=events \\
    --url postgres://db.example.com/shop --credential-file credential.json";
const LIST_EXAMPLES: &str = "\
Examples:
  pushrail destinations list --tenant acme
  pushrail destinations list --health failing,degraded";
const UPDATE_EXAMPLES: &str = "\
Examples:
  pushrail destinations update shop --tenant acme --url https://example.com/v2/hooks
  pushrail destinations update shop --tenant acme --retries 20 --retry-window 3d";
const ROTATE_EXAMPLES: &str = "\
Examples:
  pushrail destinations rotate shop --tenant acme --overlap 1h
  pushrail destinations rotate orders --tenant acme --credential-file credential.json";
const TEST_EXAMPLES: &str = "\
Examples:
  pushrail destinations test shop --tenant acme
  pushrail destinations test orders --tenant acme --type order.paid";

/// Manage destinations
#[derive(Debug, Args)]
pub struct Noun {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The subcommands of `pushrail destinations`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Create a destination. For a webhook, this generates a signing secret and shows it once
    #[command(after_help = CREATE_EXAMPLES)]
    Create(Box<create::Create>),
    /// Show a destination
    Get {
        /// Also show the response rules, which determine whether a failed attempt is retried
        #[arg(long)]
        rules: bool,
        /// ID of the destination
        #[arg(value_parser = text)]
        destination: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        fresh: Fresh,
    },
    /// List the destinations of one tenant or of all tenants
    #[command(after_help = LIST_EXAMPLES)]
    List(field_args::List),
    /// Update a destination. Fields that you omit keep their values
    #[command(after_help = UPDATE_EXAMPLES)]
    Update(Box<change::Update>),
    /// Replace a destination's credential. A generated signing secret is shown once
    #[command(after_help = ROTATE_EXAMPLES)]
    Rotate(change::Rotate),
    /// Delete a destination and its routes, and cancel its deliveries. Once this returns, no new attempt starts
    Delete {
        /// ID of the destination
        #[arg(value_parser = text)]
        destination: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        version: Version,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        request: RequestId,
    },
    /// Pause a destination and queue its deliveries. Once this returns, no new attempt starts
    Pause {
        /// ID of the destination
        #[arg(value_parser = text)]
        destination: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        request: RequestId,
    },
    /// Resume a paused or disabled destination
    Resume {
        /// ID of the destination
        #[arg(value_parser = text)]
        destination: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        request: RequestId,
    },
    /// Send a test event and show the request and the response. Also works while the destination is paused
    #[command(after_help = TEST_EXAMPLES)]
    Test(send_test::SendTest),
    /// Try a transform on one event and on the last 100 events, without saving or sending anything
    Preview(preview::Preview),
}

pub(crate) async fn run(session: &mut Session, verb: Verb) -> Result<(), CliError> {
    let client = &session.client;
    match verb {
        Verb::Create(create) if create.test_only => send_test::draft(session, &create).await,
        Verb::Create(create) => make(session, &create).await,
        Verb::Get {
            destination,
            rules,
            tenant,
            fresh,
        } => {
            let request = GetDestinationRequest {
                tenant: tenant.tenant,
                destination: destination.clone(),
                consistency: Some(fresh.consistency),
            };
            let answer = client.get_destination(request).await;
            let answer = answer.trying(|| format!("show destination {destination}"))?;
            show::one(session, answer, rules)
        }
        Verb::Preview(what) => preview::transform(session, what).await,
        Verb::List(list) => field_args::list(session, list).await,
        Verb::Update(update) => change::update(session, *update).await,
        Verb::Rotate(rotate) => change::rotate(session, rotate).await,
        Verb::Delete {
            destination,
            tenant,
            version,
            confirm,
            request,
        } => {
            let tried = format!("delete destination {destination}");
            confirm.check(&tried)?;
            let delete = |request_id| {
                client.delete_destination(DeleteDestinationRequest {
                    tenant: tenant.tenant,
                    destination: destination.clone(),
                    version: version.version.unwrap_or_default(),
                    request_id,
                })
            };
            let answer = session.change(|| tried, &request, delete).await?;
            removed(session, "destination", &destination, &answer.token)
        }
        Verb::Pause {
            destination,
            tenant,
            request,
        } => {
            let tried = || format!("pause destination {destination}");
            let pause = |request_id| {
                client.pause_destination(PauseDestinationRequest {
                    tenant: tenant.tenant,
                    destination: destination.clone(),
                    request_id,
                })
            };
            session.show_change(session.change(tried, &request, pause).await?)
        }
        Verb::Resume {
            destination,
            tenant,
            request,
        } => {
            let tried = || format!("resume destination {destination}");
            let resume = |request_id| {
                client.resume_destination(ResumeDestinationRequest {
                    tenant: tenant.tenant,
                    destination: destination.clone(),
                    request_id,
                })
            };
            session.show_change(session.change(tried, &request, resume).await?)
        }
        Verb::Test(trial) => send_test::run(session, trial).await,
    }
}

async fn make(session: &Session, create: &create::Create) -> Result<(), CliError> {
    let request = create.request()?;
    let tried = || {
        let tenant = &create.tenant.tenant;
        match &create.destination {
            Some(id) => format!("create destination {id} for tenant {tenant}"),
            None => format!("create a destination for tenant {tenant}"),
        }
    };
    let is_subscribed = request.subscription.is_some();
    if is_subscribed {
        crate::node_release::require_third(session, &create.tenant.tenant, "--pattern").await?;
    }
    let make = |request_id| {
        session.client.create_destination(CreateDestinationRequest {
            request_id,
            ..request
        })
    };
    let answer = session.change(tried, &create.request, make).await;
    let answer = answer.map_err(|error| error.of_kind(&create.kind))?;
    let credential = answer.credential.clone();
    let route = answer.route.clone();
    if is_subscribed && route.is_none() {
        session.warn(
            "warning: the destination has no route for --pattern, so it does not receive the matching events; \
             add a route with `pushrail routes create`",
        );
    }
    create::once(session, answer, &create.kind, &credential, route.as_ref())
}
