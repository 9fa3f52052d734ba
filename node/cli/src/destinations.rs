//! `pushrail destinations`: manages destinations. Credentials are read from a file or stdin, never from the command
//! line. A generated credential is shown only once.

use clap::{Args, Subcommand};
use pushrail_api::v1::{
    CreateDestinationRequest, DeleteDestinationRequest, GetDestinationRequest, PauseDestinationRequest,
    ResumeDestinationRequest,
};

use crate::change_args::{ConfirmFlag, VersionFlag, print_removed};
use crate::connection_args::{ConnectionArgs, ConsistencyFlag, RequestIdFlag, TenantFlag, parse_non_empty};
use crate::error::CliError;
use crate::preview;
use crate::session::{ErrorContext as _, Session};

mod change;
mod create;
mod field_args;
mod health;
mod retry;
mod send_test;
pub(crate) mod setting_args;
mod show;

pub(crate) use show::format_url_or_settings;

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
pub struct DestinationsArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: DestinationsCommand,
}

/// The subcommands of `pushrail destinations`.
#[derive(Debug, Subcommand)]
pub(crate) enum DestinationsCommand {
    /// Create a destination. For a webhook, this generates a signing secret and shows it once
    #[command(after_help = CREATE_EXAMPLES)]
    Create(Box<create::CreateArgs>),
    /// Show a destination
    #[command(alias = "show")]
    Get {
        /// Also show the response rules, which determine whether a failed attempt is retried
        #[arg(long)]
        rules: bool,
        /// ID of the destination
        #[arg(value_parser = parse_non_empty)]
        destination: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// List the destinations of one tenant or of all tenants
    #[command(after_help = LIST_EXAMPLES)]
    List(field_args::ListArgs),
    /// Update a destination. Fields that you omit keep their values
    #[command(after_help = UPDATE_EXAMPLES)]
    Update(Box<change::UpdateArgs>),
    /// Replace a destination's credential. A generated signing secret is shown once
    #[command(after_help = ROTATE_EXAMPLES)]
    Rotate(change::RotateArgs),
    /// Delete a destination and its routes, and cancel its deliveries. Once this returns, no new attempt starts
    Delete {
        /// ID of the destination
        #[arg(value_parser = parse_non_empty)]
        destination: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        version: VersionFlag,
        #[command(flatten)]
        confirm: ConfirmFlag,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Pause a destination and queue its deliveries. Once this returns, no new attempt starts
    Pause {
        /// ID of the destination
        #[arg(value_parser = parse_non_empty)]
        destination: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Resume a paused or disabled destination
    Resume {
        /// ID of the destination
        #[arg(value_parser = parse_non_empty)]
        destination: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Send a test event and show the request and the response. Also works while the destination is paused
    #[command(after_help = TEST_EXAMPLES)]
    Test(send_test::SendTestArgs),
    /// Try a transform on one event and on the last 100 events, without saving or sending anything
    Preview(preview::PreviewArgs),
}

pub(crate) async fn run(session: &mut Session, command: DestinationsCommand) -> Result<(), CliError> {
    let client = &session.client;
    match command {
        DestinationsCommand::Create(create) if create.test_only => {
            send_test::test_unsaved_destination(session, &create).await
        }
        DestinationsCommand::Create(create) => create_destination(session, &create).await,
        DestinationsCommand::Get {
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
            let response = client.get_destination(request).await;
            let response = response.with_action(|| format!("show destination {destination}"))?;
            show::print_destination(session, response, rules)
        }
        DestinationsCommand::Preview(args) => preview::preview_transform(session, args).await,
        DestinationsCommand::List(list) => field_args::list(session, list).await,
        DestinationsCommand::Update(update) => change::update(session, *update).await,
        DestinationsCommand::Rotate(rotate) => change::rotate_credential(session, rotate).await,
        DestinationsCommand::Delete {
            destination,
            tenant,
            version,
            confirm,
            request,
        } => {
            let action = format!("delete destination {destination}");
            confirm.require_yes(&action)?;
            let delete = |request_id| {
                client.delete_destination(DeleteDestinationRequest {
                    tenant: tenant.tenant,
                    destination: destination.clone(),
                    version: version.version.unwrap_or_default(),
                    request_id,
                })
            };
            let response = session.send_write_request(|| action, &request, delete).await?;
            print_removed(session, "destination", &destination, &response.token)
        }
        DestinationsCommand::Pause {
            destination,
            tenant,
            request,
        } => {
            let action = || format!("pause destination {destination}");
            let pause = |request_id| {
                client.pause_destination(PauseDestinationRequest {
                    tenant: tenant.tenant,
                    destination: destination.clone(),
                    request_id,
                })
            };
            session.show_write_result(session.send_write_request(action, &request, pause).await?)
        }
        DestinationsCommand::Resume {
            destination,
            tenant,
            request,
        } => {
            let action = || format!("resume destination {destination}");
            let resume = |request_id| {
                client.resume_destination(ResumeDestinationRequest {
                    tenant: tenant.tenant,
                    destination: destination.clone(),
                    request_id,
                })
            };
            session.show_write_result(session.send_write_request(action, &request, resume).await?)
        }
        DestinationsCommand::Test(args) => send_test::run(session, args).await,
    }
}

async fn create_destination(session: &Session, create: &create::CreateArgs) -> Result<(), CliError> {
    let request = create.build_request()?;
    let action = || {
        let tenant = &create.tenant.tenant;
        match &create.destination {
            Some(id) => format!("create destination {id} for tenant {tenant}"),
            None => format!("create a destination for tenant {tenant}"),
        }
    };
    let is_subscribed = request.subscription.is_some();
    if is_subscribed {
        crate::node_release::require_format_v3(session, &create.tenant.tenant, "--pattern").await?;
    }
    let send = |request_id| {
        session.client.create_destination(CreateDestinationRequest {
            request_id,
            ..request
        })
    };
    let response = session.send_write_request(action, &create.request, send).await;
    let response = response.map_err(|error| error.with_kind_in_suggested_command(&create.kind))?;
    let credential = response.credential.clone();
    let route = response.route.clone();
    if is_subscribed && route.is_none() {
        session.warn(
            "warning: the destination has no route for --pattern, so it does not receive the matching events; \
             add a route with `pushrail routes create`",
        );
    }
    create::print_with_credential(session, response, &create.kind, &credential, route.as_ref())
}
