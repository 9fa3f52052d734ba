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
  pushrail routes create --tenant acme --pattern '**' --destination shop --filter 'data.total > 9'")]
    Create {
        /// The route's ID: up to 128 letters, digits, '-', '_' and '.' [default: generated]
        #[arg(value_parser = text)]
        route: Option<String>,
        #[command(flatten)]
        tenant: TenantFlag,
        /// Pattern of event types, such as order.paid or 'order.*'. A * matches one segment, and ** matches any number
        /// of segments
        #[arg(long, value_parser = text)]
        pattern: String,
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
        /// of segments
        #[arg(long, value_parser = text)]
        pattern: Option<String>,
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
    /// Delete a route; its existing deliveries continue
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
            route,
            tenant,
            pattern,
            filter,
            destination,
            request,
        } => {
            let tried = || format!("create route {pattern} → {destination}");
            let make = |request_id| {
                client.create_route(CreateRouteRequest {
                    tenant: tenant.tenant,
                    route: route.unwrap_or_default(),
                    pattern: pattern.clone(),
                    destination: destination.clone(),
                    filter: filter.source().unwrap_or_default(),
                    request_id,
                })
            };
            session.show_change(session.change(tried, &request, make).await?)
        }
        Verb::Test(test) => preview::route(session, test).await,
        Verb::Get { route, tenant, fresh } => {
            let request = GetRouteRequest {
                tenant: tenant.tenant,
                route: route.clone(),
                consistency: Some(fresh.consistency),
            };
            let answer = client.get_route(request).await;
            session.show_one(answer.trying(|| format!("show route {route}"))?)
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
            let tried = || format!("update route {route}");
            let version = match version.version {
                Some(version) => version,
                None => {
                    let seen = client.get_route(GetRouteRequest {
                        tenant: tenant.tenant.clone(),
                        route: route.clone(),
                        consistency: linearizable(),
                    });
                    seen.await.trying(tried)?.route.unwrap_or_default().version
                }
            };
            let update = |request_id| {
                client.update_route(UpdateRouteRequest {
                    tenant: tenant.tenant,
                    route: route.clone(),
                    version,
                    pattern,
                    filter: filter.source(),
                    destination,
                    request_id,
                })
            };
            session.show_change(session.change(tried, &request, update).await?)
        }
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
        Verb::List { tenant, pages, fresh } => {
            let tried = || format!("list routes of {}", tenant.tenant);
            let page = |page_size, page_token| {
                client.list_routes(ListRoutesRequest {
                    tenant: tenant.tenant.clone(),
                    page_size,
                    page_token,
                    consistency: Some(fresh.consistency.clone()),
                })
            };
            session.list(&pages, tried, page).await
        }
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
        vec![
            self.route.clone(),
            self.pattern.clone(),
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
            ("pattern", self.pattern.clone()),
            ("destination", self.destination.clone()),
            ("created", times.with_distance(self.created)),
            ("version", self.version.to_string()),
        ]
        .into_iter()
        .chain((!self.filter.is_empty()).then(|| ("filter", self.filter.clone())))
        .collect()
    }
}
