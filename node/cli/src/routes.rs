//! `pushrail routes`: manages routes, which send the events of matching types to a destination.

use clap::{Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{
    CreateRouteRequest, DeleteRouteRequest, GetRouteRequest, ListRoutesRequest, Route, UpdateRouteRequest,
};
use serde_json::Value;

use crate::change_args::{ConfirmFlag, VersionFlag, linearizable_consistency, print_removed};
use crate::connection_args::{
    ConnectionArgs, ConsistencyFlag, PagingFlags, RequestIdFlag, TenantFlag, parse_non_empty,
};
use crate::error::CliError;
use crate::format;
use crate::node_release::require_format_v3;
use crate::preview::{self, FilterFlags};
use crate::resource::{DetailedResource, Resource};
use crate::session::{ErrorContext as _, Session};
use crate::times::TimeFormatter;

/// Manage routes from event types to destinations
#[derive(Debug, Args)]
pub struct RoutesArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: RoutesCommand,
}

/// The subcommands of `pushrail routes`.
#[derive(Debug, Subcommand)]
pub(crate) enum RoutesCommand {
    /// Create a route, which sends matching events to a destination from now on
    #[command(after_help = "\
Examples:
  pushrail routes create orders --tenant acme --pattern 'order.*' --destination shop
  pushrail routes create --tenant acme --pattern order.paid,invoice.sent --destination shop
  pushrail routes create --tenant acme --pattern '**' --destination shop --filter 'data.total > 9'")]
    Create {
        /// The route's ID: up to 128 letters, digits, '-', '_' and '.' [default: generated]
        #[arg(value_parser = parse_non_empty)]
        route: Option<String>,
        #[command(flatten)]
        tenant: TenantFlag,
        /// Pattern of event types, such as order.paid or 'order.*'. A * matches one segment, and ** matches any number
        /// of segments. Repeat the flag, or separate several patterns with commas
        #[arg(long, required = true, value_parser = parse_non_empty)]
        pattern: Vec<String>,
        /// Create the route switched off
        #[arg(long)]
        disabled: bool,
        /// The destination's ID
        #[arg(long, value_parser = parse_non_empty)]
        destination: String,
        #[command(flatten)]
        filter: FilterFlags,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Test a pattern and a filter against one event and the last 100 events, without saving anything
    #[command(after_help = "\
Examples:
  pushrail routes test --tenant acme --pattern 'order.*' --type order.paid
  pushrail routes test orders --tenant acme --filter 'data.total > 100'")]
    Test(preview::TestRouteArgs),
    /// Show a route
    #[command(alias = "show")]
    Get {
        /// The route's ID
        #[arg(value_parser = parse_non_empty)]
        route: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
    /// Update a route; the change applies to events that are published from now on
    #[command(group(clap::ArgGroup::new("what").required(true).multiple(true).args(["pattern", "destination", "filter", "filter_file", "no_filter"])))]
    Update {
        /// The route's ID
        #[arg(value_parser = parse_non_empty)]
        route: String,
        #[command(flatten)]
        tenant: TenantFlag,
        /// Pattern of event types, such as order.paid or 'order.*'. A * matches one segment, and ** matches any number
        /// of segments. Repeat the flag, or separate several patterns with commas. Replaces all current patterns
        #[arg(long, value_parser = parse_non_empty)]
        pattern: Vec<String>,
        /// The destination's ID
        #[arg(long, value_parser = parse_non_empty)]
        destination: Option<String>,
        #[command(flatten)]
        filter: FilterFlags,
        #[command(flatten)]
        version: VersionFlag,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// Disable a route. It will never send the events that are published while it is disabled
    Disable(ToggleRouteArgs),
    /// Enable a disabled route. It applies to events that are published from now on
    Enable(ToggleRouteArgs),
    /// Delete a route. Deliveries that it has already created are still sent
    Delete {
        /// The route's ID
        #[arg(value_parser = parse_non_empty)]
        route: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        version: VersionFlag,
        #[command(flatten)]
        confirm: ConfirmFlag,
        #[command(flatten)]
        request: RequestIdFlag,
    },
    /// List a tenant's routes
    List {
        #[command(flatten)]
        tenant: TenantFlag,
        /// Only routes to this destination
        #[arg(long, value_parser = parse_non_empty)]
        destination: Option<String>,
        #[command(flatten)]
        pages: PagingFlags,
        #[command(flatten)]
        fresh: ConsistencyFlag,
    },
}

/// The route to switch on or off.
#[derive(Debug, Args)]
pub(crate) struct ToggleRouteArgs {
    /// The route's ID
    #[arg(value_parser = parse_non_empty)]
    route: String,
    #[command(flatten)]
    tenant: TenantFlag,
    #[command(flatten)]
    version: VersionFlag,
    #[command(flatten)]
    request: RequestIdFlag,
}

pub(crate) async fn run(session: &mut Session, command: RoutesCommand) -> Result<(), CliError> {
    let client = &session.client;
    match command {
        RoutesCommand::Create {
            route,
            tenant,
            pattern,
            disabled,
            filter,
            destination,
            request,
        } => {
            if disabled {
                require_format_v3(session, &tenant.tenant, "--disabled").await?;
            }
            let pattern = pattern.join(",");
            let action = || format!("create route {pattern} → {destination}");
            let send = |request_id| {
                client.create_route(CreateRouteRequest {
                    tenant: tenant.tenant,
                    route: route.unwrap_or_default(),
                    pattern: pattern.clone(),
                    destination: destination.clone(),
                    filter: filter.read_source_code().unwrap_or_default(),
                    patterns: Vec::new(),
                    disabled,
                    request_id,
                })
            };
            let response = session.send_write_request(action, &request, send).await?;
            print_warnings(session, response.route.iter().flat_map(|route| &route.warnings));
            session.show_write_result(response)
        }
        RoutesCommand::Test(test) => preview::test_route(session, test).await,
        RoutesCommand::Get { route, tenant, fresh } => {
            let request = GetRouteRequest {
                tenant: tenant.tenant,
                route: route.clone(),
                consistency: Some(fresh.consistency),
            };
            let response = client.get_route(request).await;
            let response = response.with_action(|| format!("show route {route}"))?;
            print_warnings(session, response.route.iter().flat_map(|route| &route.warnings));
            session.show_resource(response)
        }
        RoutesCommand::Update {
            route,
            tenant,
            pattern,
            filter,
            destination,
            version,
            request,
        } => {
            // Send both fields. If only `pattern` were sent and it equaled the route's first pattern, the node would
            // keep the existing list. If only `patterns` were sent, a node of an earlier release would ignore it.
            let changes = UpdateRouteRequest {
                tenant: tenant.tenant,
                route,
                pattern: (!pattern.is_empty()).then(|| pattern.join(",")),
                patterns: pattern,
                filter: filter.read_source_code(),
                destination,
                ..UpdateRouteRequest::default()
            };
            update(session, changes, &version, &request).await
        }
        RoutesCommand::Disable(args) => set_disabled(session, args, true).await,
        RoutesCommand::Enable(args) => set_disabled(session, args, false).await,
        RoutesCommand::Delete {
            route,
            tenant,
            version,
            confirm,
            request,
        } => {
            let action = format!("delete route {route}");
            confirm.require_yes(&action)?;
            let delete = |request_id| {
                client.delete_route(DeleteRouteRequest {
                    tenant: tenant.tenant,
                    route: route.clone(),
                    version: version.version.unwrap_or_default(),
                    request_id,
                })
            };
            let response = session.send_write_request(|| action, &request, delete).await?;
            print_removed(session, "route", &route, &response.token)
        }
        RoutesCommand::List {
            tenant,
            destination,
            pages,
            fresh,
        } => {
            if destination.is_some() {
                require_format_v3(session, &tenant.tenant, "--destination").await?;
            }
            let action = || format!("list routes of {}", tenant.tenant);
            let page = |page_size, page_token| {
                client.list_routes(ListRoutesRequest {
                    tenant: tenant.tenant.clone(),
                    destination: destination.clone().unwrap_or_default(),
                    page_size,
                    page_token,
                    consistency: Some(fresh.consistency.clone()),
                })
            };
            session.list_and_print(&pages, action, page).await
        }
    }
}

async fn set_disabled(session: &Session, args: ToggleRouteArgs, disabled: bool) -> Result<(), CliError> {
    let changes = UpdateRouteRequest {
        tenant: args.tenant.tenant,
        route: args.route,
        disabled: Some(disabled),
        ..UpdateRouteRequest::default()
    };
    update(session, changes, &args.version, &args.request).await
}

/// Applies `changes` to the given version of the route, or else to its current version.
async fn update(
    session: &Session,
    changes: UpdateRouteRequest,
    version: &VersionFlag,
    request: &RequestIdFlag,
) -> Result<(), CliError> {
    let client = &session.client;
    let route = changes.route.clone();
    let action = || format!("update route {route}");
    let version = match version.version {
        Some(version) => version,
        None => {
            let seen = client.get_route(GetRouteRequest {
                tenant: changes.tenant.clone(),
                route: route.clone(),
                consistency: linearizable_consistency(),
            });
            seen.await.with_action(action)?.route.unwrap_or_default().version
        }
    };
    let send = |request_id| {
        client.update_route(UpdateRouteRequest {
            version,
            request_id,
            ..changes
        })
    };
    let response = session.send_write_request(action, request, send).await?;
    print_warnings(session, response.route.iter().flat_map(|route| &route.warnings));
    session.show_write_result(response)
}

/// Prints the warnings about a route's patterns to stderr.
pub(crate) fn print_warnings<'a>(session: &Session, warnings: impl IntoIterator<Item = &'a String>) {
    for warning in warnings {
        session.warn(&format!("warning: {warning}"));
    }
}

/// Returns a route's patterns as one line. A node of an earlier release returns only `pattern`.
pub(crate) fn format_patterns(route: &Route) -> String {
    if route.patterns.is_empty() {
        route.pattern.clone()
    } else {
        route.patterns.join(", ")
    }
}

impl Resource for Route {
    const SINGULAR: &'static str = "route";
    const PLURAL: &'static str = "routes";
    const HEADERS: &'static [&'static str] = &["route", "pattern", "destination", "created", "filter"];

    fn id(&self) -> String {
        self.route.clone()
    }

    fn table_row(&self, times: &TimeFormatter) -> Vec<String> {
        let mut pattern = match self.patterns.len() {
            0..=3 => format_patterns(self),
            count => format!("{} and {} more", self.pattern, count - 1),
        };
        if self.disabled {
            pattern.push_str(" (disabled)");
        } else if !self.warnings.is_empty() {
            pattern.push_str(" (has warnings)");
        }
        vec![
            self.route.clone(),
            pattern,
            self.destination.clone(),
            times.format_time(self.created),
            format::script_preview(&self.filter),
        ]
    }

    fn to_json(&self) -> Value {
        of(self)
    }
}

impl DetailedResource for Route {
    fn details(&self, times: &TimeFormatter) -> Vec<(&'static str, String)> {
        vec![
            ("route", self.route.clone()),
            ("tenant", self.tenant.clone()),
            ("pattern", format_patterns(self)),
            ("destination", self.destination.clone()),
            ("created", times.format_with_relative(self.created)),
            ("version", self.version.to_string()),
        ]
        .into_iter()
        .chain((!self.filter.is_empty()).then(|| ("filter", self.filter.clone())))
        .chain(self.disabled.then(|| ("state", "disabled".to_owned())))
        .collect()
    }
}
