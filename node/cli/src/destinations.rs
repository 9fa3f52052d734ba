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
mod show;

pub(crate) use show::target;

/// Manage destinations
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
    /// Create a destination; a webhook's signing secret is generated and shown only now
    Create(Box<create::Create>),
    /// Show a destination
    Get {
        /// The destination's id
        #[arg(value_parser = text)]
        destination: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        fresh: Fresh,
    },
    /// List destinations: a tenant's, or those of all tenants with --health failing
    List(field_args::List),
    /// Change a destination; omitted fields stay as they are
    Update(Box<change::Update>),
    /// Replace a destination's credential; both sign during the overlap, and the new one is shown only now
    Rotate(change::Rotate),
    /// Remove a destination and its routes, and cancel its deliveries; when this returns, no new attempt starts
    Delete {
        /// The destination's id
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
    /// Pause a destination; when this returns, no node starts a new attempt
    Pause {
        /// The destination's id
        #[arg(value_parser = text)]
        destination: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        request: RequestId,
    },
    /// Resume a paused or disabled destination
    Resume {
        /// The destination's id
        #[arg(value_parser = text)]
        destination: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        request: RequestId,
    },
    /// Send a signed test event, also to a paused destination, and show request and response
    Test(send_test::SendTest),
    /// Show what a transform makes of an event and of the last 100, before it is saved; sends nothing
    Preview(preview::Preview),
}

pub(crate) async fn run(session: &mut Session, verb: Verb) -> Result<(), CliError> {
    let client = &session.client;
    match verb {
        Verb::Create(create) => make(session, &create).await,
        Verb::Get {
            destination,
            tenant,
            fresh,
        } => {
            let request = GetDestinationRequest {
                tenant: tenant.tenant,
                destination: destination.clone(),
                consistency: Some(fresh.consistency),
            };
            let answer = client.get_destination(request).await;
            session.show_one(answer.trying(|| format!("show destination {destination}"))?)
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
            let tried = format!("remove destination {destination}");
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
            Some(id) => format!("create destination {id} of {tenant}"),
            None => format!("create a destination of {tenant}"),
        }
    };
    let make = |request_id| {
        session.client.create_destination(CreateDestinationRequest {
            request_id,
            ..request
        })
    };
    let answer = session.change(tried, &create.request, make).await;
    let answer = answer.map_err(|error| error.of_kind(&create.kind))?;
    let credential = answer.credential.clone();
    create::once(session, answer, &create.kind, &credential)
}
