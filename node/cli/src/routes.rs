//! `pushrail routes`: manages routes, which send the events of matching types to a destination.

use clap::{Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{
    CreateRouteRequest, DeleteRouteRequest, GetRouteRequest, ListRoutesRequest, Route, UpdateRouteRequest,
};
use serde_json::Value;

use crate::change_args::{Confirm, Version, linearizable, removed};
use crate::connection_args::{ConnectionArgs, Fresh, Pages, RequestId, TenantFlag, text};
use crate::error::CliError;
use crate::format;
use crate::node_release::require_third;
use crate::preview::{self, FilterFlags};
use crate::resource::{Detailed, Resource};
use crate::session::{Session, Trying as _};
use crate::times::Times;

/// Manage routes from event types to destinations
#[derive(Debug, Args)]
pub struct Noun {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The subcommands of `pushrail routes`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Create a route, which sends matching events to a destination from now on
    #[command(after_help = "\
Examples:
  pushrail routes create orders --tenant acme --pattern 'order.*' --destination shop
  pushrail routes create --tenant acme --pattern order.paid,invoice.sent --destination shop
  pushrail routes create --tenant acme --pattern '**' --destination shop --filter 'data.total > 9'")]
    Create {
        /// The route's ID: up to 128 letters, digits, '-', '_' and '.' [default: generated]
        #[arg(value_parser = text)]
        route: Option<String>,
        #[command(flatten)]
        tenant: TenantFlag,
        /// Pattern of event types, such as order.paid or 'order.*'. A * matches one segment, and ** matches any number
        /// of segments. Repeat the flag, or separate several patterns with commas
        #[arg(long, required = true, value_parser = text)]
        pattern: Vec<String>,
        /// Create the route switched off
        #[arg(long)]
        disabled: bool,
        /// The destination's ID
        #[arg(long, value_parser = text)]
        destination: String,
        #[command(flatten)]
        filter: FilterFlags,
        #[command(flatten)]
        request: RequestId,
    },
    /// Test a pattern and a filter against one event and the last 100 events, without saving anything
    #[command(after_help = "\
Examples:
  pushrail routes test --tenant acme --pattern 'order.*' --type order.paid
  pushrail routes test orders --tenant acme --filter 'data.total > 100'")]
    Test(preview::TestRoute),
    /// Show a route
    Get {
        /// The route's ID
        #[arg(value_parser = text)]
        route: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        fresh: Fresh,
    },
    /// Update a route; the change applies to events that are published from now on
    #[command(group(clap::ArgGroup::new("what").required(true).multiple(true).args(["pattern", "destination", "filter", "filter_file", "no_filter"])))]
    Update {
        /// The route's ID
        #[arg(value_parser = text)]
        route: String,
        #[command(flatten)]
        tenant: TenantFlag,
        /// Pattern of event types, such as order.paid or 'order.*'. A * matches one segment, and ** matches any number
        /// of segments. Repeat the flag, or separate several patterns with commas. Replaces all current patterns
        #[arg(long, value_parser = text)]
        pattern: Vec<String>,
        /// The destination's ID
        #[arg(long, value_parser = text)]
        destination: Option<String>,
        #[command(flatten)]
        filter: FilterFlags,
        #[command(flatten)]
        version: Version,
        #[command(flatten)]
        request: RequestId,
    },
    /// Disable a route. It will never send the events that are published while it is disabled
    Disable(Switch),
    /// Enable a disabled route. It applies to events that are published from now on
    Enable(Switch),
    /// Delete a route. Deliveries that it has already created are still sent
    Delete {
        /// The route's ID
        #[arg(value_parser = text)]
        route: String,
        #[command(flatten)]
        tenant: TenantFlag,
        #[command(flatten)]
        version: Version,
        #[command(flatten)]
        confirm: Confirm,
        #[command(flatten)]
        request: RequestId,
    },
    /// List a tenant's routes
    List {
        #[command(flatten)]
        tenant: TenantFlag,
        /// Only routes to this destination
        #[arg(long, value_parser = text)]
        destination: Option<String>,
        #[command(flatten)]
        pages: Pages,
        #[command(flatten)]
        fresh: Fresh,
    },
}

/// The route to switch on or off.
#[derive(Debug, Args)]
pub(crate) struct Switch {
    /// The route's ID
    #[arg(value_parser = text)]
    route: String,
    #[command(flatten)]
    tenant: TenantFlag,
    #[command(flatten)]
    version: Version,
    #[command(flatten)]
    request: RequestId,
}

pub(crate) async fn run(session: &mut Session, verb: Verb) -> Result<(), CliError> {
    let client = &session.client;
    match verb {
        Verb::Create {
            route,
            tenant,
            pattern,
            disabled,
            filter,
            destination,
            request,
        } => {
            if disabled {
                require_third(session, &tenant.tenant, "--disabled").await?;
            }
            let pattern = pattern.join(",");
            let tried = || format!("create route {pattern} → {destination}");
            let make = |request_id| {
                client.create_route(CreateRouteRequest {
                    tenant: tenant.tenant,
                    route: route.unwrap_or_default(),
                    pattern: pattern.clone(),
                    destination: destination.clone(),
                    filter: filter.source().unwrap_or_default(),
                    patterns: Vec::new(),
                    disabled,
                    request_id,
                })
            };
            let answer = session.change(tried, &request, make).await?;
            warn(session, answer.route.iter().flat_map(|route| &route.warnings));
            session.show_change(answer)
        }
        Verb::Test(test) => preview::route(session, test).await,
        Verb::Get { route, tenant, fresh } => {
            let request = GetRouteRequest {
                tenant: tenant.tenant,
                route: route.clone(),
                consistency: Some(fresh.consistency),
            };
            let answer = client.get_route(request).await;
            let answer = answer.trying(|| format!("show route {route}"))?;
            warn(session, answer.route.iter().flat_map(|route| &route.warnings));
            session.show_one(answer)
        }
        Verb::Update {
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
                filter: filter.source(),
                destination,
                ..UpdateRouteRequest::default()
            };
            update(session, changes, &version, &request).await
        }
        Verb::Disable(which) => switch(session, which, true).await,
        Verb::Enable(which) => switch(session, which, false).await,
        Verb::Delete {
            route,
            tenant,
            version,
            confirm,
            request,
        } => {
            let tried = format!("delete route {route}");
            confirm.check(&tried)?;
            let delete = |request_id| {
                client.delete_route(DeleteRouteRequest {
                    tenant: tenant.tenant,
                    route: route.clone(),
                    version: version.version.unwrap_or_default(),
                    request_id,
                })
            };
            let answer = session.change(|| tried, &request, delete).await?;
            removed(session, "route", &route, &answer.token)
        }
        Verb::List {
            tenant,
            destination,
            pages,
            fresh,
        } => {
            if destination.is_some() {
                require_third(session, &tenant.tenant, "--destination").await?;
            }
            let tried = || format!("list routes of {}", tenant.tenant);
            let page = |page_size, page_token| {
                client.list_routes(ListRoutesRequest {
                    tenant: tenant.tenant.clone(),
                    destination: destination.clone().unwrap_or_default(),
                    page_size,
                    page_token,
                    consistency: Some(fresh.consistency.clone()),
                })
            };
            session.list(&pages, tried, page).await
        }
    }
}

async fn switch(session: &Session, which: Switch, disabled: bool) -> Result<(), CliError> {
    let changes = UpdateRouteRequest {
        tenant: which.tenant.tenant,
        route: which.route,
        disabled: Some(disabled),
        ..UpdateRouteRequest::default()
    };
    update(session, changes, &which.version, &which.request).await
}

/// Applies `changes` to the given version of the route, or else to its current version.
async fn update(
    session: &Session,
    changes: UpdateRouteRequest,
    version: &Version,
    request: &RequestId,
) -> Result<(), CliError> {
    let (client, route) = (&session.client, changes.route.clone());
    let tried = || format!("update route {route}");
    let version = match version.version {
        Some(version) => version,
        None => {
            let seen = client.get_route(GetRouteRequest {
                tenant: changes.tenant.clone(),
                route: route.clone(),
                consistency: linearizable(),
            });
            seen.await.trying(tried)?.route.unwrap_or_default().version
        }
    };
    let send = |request_id| {
        client.update_route(UpdateRouteRequest {
            version,
            request_id,
            ..changes
        })
    };
    let answer = session.change(tried, request, send).await?;
    warn(session, answer.route.iter().flat_map(|route| &route.warnings));
    session.show_change(answer)
}

/// Prints the warnings about a route's patterns to stderr.
pub(crate) fn warn<'a>(session: &Session, warnings: impl IntoIterator<Item = &'a String>) {
    for warning in warnings {
        session.warn(&format!("warning: {warning}"));
    }
}

/// Returns a route's patterns as one line. A node of an earlier release returns only `pattern`.
pub(crate) fn patterns(route: &Route) -> String {
    match route.patterns.is_empty() {
        true => route.pattern.clone(),
        false => route.patterns.join(", "),
    }
}

impl Resource for Route {
    const ONE: &'static str = "route";
    const MANY: &'static str = "routes";
    const HEADS: &'static [&'static str] = &["route", "pattern", "destination", "created", "filter"];

    fn id(&self) -> String {
        self.route.clone()
    }

    fn row(&self, times: &Times) -> Vec<String> {
        let mut pattern = match self.patterns.len() {
            0..=3 => patterns(self),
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
            times.moment(self.created),
            format::beginning(&self.filter),
        ]
    }

    fn json(&self) -> Value {
        of(self)
    }
}

impl Detailed for Route {
    fn details(&self, times: &Times) -> Vec<(&'static str, String)> {
        vec![
            ("route", self.route.clone()),
            ("tenant", self.tenant.clone()),
            ("pattern", patterns(self)),
            ("destination", self.destination.clone()),
            ("created", times.with_distance(self.created)),
            ("version", self.version.to_string()),
        ]
        .into_iter()
        .chain((!self.filter.is_empty()).then(|| ("filter", self.filter.clone())))
        .chain(self.disabled.then(|| ("state", "disabled".to_owned())))
        .collect()
    }
}
