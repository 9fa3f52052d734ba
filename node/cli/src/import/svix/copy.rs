//! Creates the objects that the cluster does not have yet.
//!
//! Invariant: the import only creates objects. It never updates or deletes one, so it cannot undo a change.
//! Order: an endpoint's main route is created last. Its ID is the endpoint's ID in Svix, and it marks the endpoint as
//! imported. If an import is interrupted before that step, the next one finishes the endpoint.

use std::collections::BTreeSet;

use indicatif::ProgressBar;
use pushrail_api::v1::{
    CreateDestinationRequest, CreateRouteRequest, GetTenantRequest, PreviewTransformRequest, Tenant,
};
use pushrail_api::{Client, ClientError, failure, reasons};
use pushrail_model::limits::ROUTES_PER_TENANT_MAX;

use super::history::{self, Deleted, Inventory};
use super::objects::{Application, Endpoint, EventType};
use super::plan::{self, ORIGIN_LABEL, Planner};
use super::report::{Entry, Object, Outcome, Report};
use super::source::Source;
use crate::change_args::linearizable;
use crate::error::CliError;

/// The error reasons that concern only the object being created. Any other error ends the import.
const REJECTIONS: [&str; 6] = [
    reasons::FIELD_INVALID.name,
    reasons::REQUEST_TOO_LARGE.name,
    reasons::LIMIT_REACHED.name,
    reasons::ALREADY_EXISTS.name,
    reasons::TENANT_DELETING.name,
    reasons::DESTINATION_NOT_FOUND.name,
];

/// Copies objects from Svix to the cluster.
pub(super) struct Copier<'a> {
    pub(super) client: &'a Client,
    pub(super) source: Source,
    pub(super) planner: Planner,
    pub(super) deleted: Deleted,
    pub(super) dry_run: bool,
    pub(super) report: Report,
}

impl Copier<'_> {
    /// Registers the event types that are new.
    pub(super) async fn event_types(&self, types: &[EventType], bar: &ProgressBar) -> Result<(), CliError> {
        let existing = history::event_types(self.client).await?;
        let deleted = match types.iter().all(|one| existing.contains(&one.name)) {
            true => BTreeSet::new(),
            false => history::deleted_event_types(self.client, self.deleted).await?,
        };
        for one in types {
            let mut entry = Entry::new(Object::EventType, &one.name, &one.name, Outcome::Created);
            if existing.contains(&one.name) {
                entry.outcome = Outcome::Existing;
            } else if deleted.contains(&one.name) {
                entry.outcome = Outcome::Deleted;
            } else {
                match plan::event_type(one, &mut entry.problems) {
                    Ok(request) => {
                        self.create(&mut entry, self.client.create_event_type(request))
                            .await?
                    }
                    Err(why) => entry.skip(why),
                }
            }
            self.report.add(entry);
            bar.inc(1);
        }
        Ok(())
    }

    /// Copies an application and its endpoints.
    pub(super) async fn application(&self, application: &Application) -> Result<(), CliError> {
        let mut problems = Vec::new();
        let request = plan::tenant(application, &mut problems);
        let id = request.tenant.clone();
        let mut entry = Entry::new(Object::Tenant, &id, &application.id, Outcome::Created);
        let mut inventory = Inventory::default();
        if let Some(tenant) = self.tenant(&id).await? {
            let origin = tenant.labels.get(ORIGIN_LABEL);
            if tenant.deleting {
                entry.outcome = Outcome::Deleted;
            } else if let Some(other) = origin.filter(|origin| **origin != application.id) {
                entry.skip(format!(
                    "a tenant with this ID was imported from another application, {other}"
                ));
            } else {
                entry.outcome = Outcome::Existing;
                inventory = history::inventory(self.client, &tenant, self.deleted).await?;
            }
        } else if history::tenant_was_deleted(self.client, &id, self.deleted).await? {
            entry.outcome = Outcome::Deleted;
        } else {
            entry.problems = problems;
            self.create(&mut entry, self.client.create_tenant(request))
                .await?;
        }
        let exists = matches!(entry.outcome, Outcome::Created | Outcome::Existing);
        self.report.add(entry);

        if exists {
            let mut route_count = inventory.routes.len();
            for endpoint in self.source.endpoints(&application.id).await? {
                let copy = self.endpoint(application, &id, &endpoint, &inventory, &mut route_count);
                let entry = Box::pin(copy).await?;
                self.report.add(entry);
            }
        }
        Ok(())
    }

    async fn tenant(&self, id: &str) -> Result<Option<Tenant>, CliError> {
        let request = GetTenantRequest {
            tenant: id.to_owned(),
            consistency: linearizable(),
        };
        match self.client.get_tenant(request).await {
            Ok(response) => Ok(response.tenant),
            Err(error) if reason(&error) == reasons::TENANT_NOT_FOUND.name => Ok(None),
            Err(error) => Err(CliError::of(format!("read the tenant {id}"), &error)),
        }
    }

    /// Copies an endpoint, and adds its new routes to `route_count`, which counts the routes of the tenant.
    async fn endpoint(
        &self,
        application: &Application,
        tenant: &str,
        endpoint: &Endpoint,
        inventory: &Inventory,
        route_count: &mut usize,
    ) -> Result<Entry, CliError> {
        let (destination, progress) = progress(endpoint, inventory);
        let id = format!("{tenant}/{destination}");
        let mut entry = Entry::new(Object::Destination, &id, &endpoint.id, Outcome::Created);
        match progress {
            Progress::New | Progress::LacksRoute => {}
            Progress::SwitchedOff => (entry.outcome, entry.switched_off) = (Outcome::Existing, true),
            Progress::Done => {
                return Ok(Entry {
                    outcome: Outcome::Existing,
                    ..entry
                });
            }
            Progress::Deleted => {
                return Ok(Entry {
                    outcome: Outcome::Deleted,
                    ..entry
                });
            }
            Progress::IdTaken => {
                entry.skip("the tenant already has another destination with this ID".to_owned());
                return Ok(entry);
            }
        }

        let details = self.source.details(&application.id, &endpoint.id).await?;
        let mut plan = self.planner.endpoint(application, endpoint, &details);
        if let Some(why) = self.transform_rejection(&plan.destination).await? {
            plan.remove_transform(&why);
        }
        entry.switched_off |= plan.routes.iter().all(|route| route.disabled);
        entry.problems = plan.blockers;
        if progress == Progress::SwitchedOff {
            // Each run lists the reasons again, until the user switches the route on.
            return Ok(entry);
        }
        entry.problems.extend(plan.omissions);
        plan.routes
            .retain(|route| !inventory.known_routes.contains(&route.route));
        let needed = *route_count + plan.routes.len();
        if needed > ROUTES_PER_TENANT_MAX {
            // With only some of its routes, the receiver would get only some of its events.
            plan.routes.clear();
            entry.switched_off = true;
            entry.problems.push(format!(
                "no route was created, because a tenant can have at most {ROUTES_PER_TENANT_MAX} routes and this one \
                 would have {needed}"
            ));
        }
        if progress == Progress::New {
            self.create(&mut entry, self.client.create_destination(plan.destination))
                .await?;
        } else if plan.routes.is_empty() {
            entry.outcome = Outcome::Existing;
        }
        for route in plan.routes {
            if entry.outcome == Outcome::Created {
                let route = CreateRouteRequest {
                    destination: destination.clone(),
                    ..route
                };
                self.create(&mut entry, self.client.create_route(route)).await?;
                *route_count += usize::from(entry.outcome == Outcome::Created);
            }
        }
        Ok(entry)
    }

    /// Returns why the cluster rejects a destination's transform, if it does. Every run asks again, so an import that
    /// was interrupted before the route was created still switches that route off.
    async fn transform_rejection(
        &self,
        destination: &CreateDestinationRequest,
    ) -> Result<Option<String>, CliError> {
        if destination.transform.is_empty() {
            return Ok(None);
        }
        let request = PreviewTransformRequest {
            tenant: destination.tenant.clone(),
            transform: Some(destination.transform.clone()),
            ..PreviewTransformRequest::default()
        };
        match Box::pin(self.client.preview_transform(request)).await {
            Ok(_) => Ok(None),
            // A dry run has not created the tenant that a preview needs.
            Err(error) if self.dry_run && reason(&error) == reasons::TENANT_NOT_FOUND.name => Ok(None),
            Err(error) => {
                let id = format!("{}/{}", destination.tenant, destination.destination);
                rejection(&id, &error).map(Some)
            }
        }
    }

    /// Runs a call, unless this is a dry run. If the cluster rejects the object, the entry records the reason.
    fn create<T>(
        &self,
        entry: &mut Entry,
        call: impl Future<Output = Result<T, ClientError>>,
    ) -> impl Future<Output = Result<(), CliError>> {
        let call = Box::pin(call);
        async move {
            if self.dry_run {
                return Ok(());
            }
            if let Err(error) = call.await {
                let why = rejection(&entry.id, &error)?;
                entry.skip(why);
            }
            Ok(())
        }
    }
}

/// How far earlier imports got with an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Progress {
    New,
    /// The destination was created, but its main route was not.
    LacksRoute,
    /// The endpoint was imported, and its main route is switched off.
    SwitchedOff,
    Done,
    Deleted,
    /// A destination that was not imported from this endpoint has the ID.
    IdTaken,
}

/// Returns the ID of the endpoint's destination, and how far earlier imports got with it. The route and the label
/// identify the destination even if the endpoint's UID has changed since.
fn progress(endpoint: &Endpoint, inventory: &Inventory) -> (String, Progress) {
    if let Some(route) = inventory.routes.iter().find(|route| route.route == endpoint.id) {
        let progress = if route.disabled {
            Progress::SwitchedOff
        } else {
            Progress::Done
        };
        return (route.destination.clone(), progress);
    }
    let had_route = inventory.known_routes.contains(&endpoint.id);
    let mut destinations = inventory.destinations.iter();
    if let Some((id, _)) = destinations.find(|(_, labels)| labels.get(ORIGIN_LABEL) == Some(&endpoint.id)) {
        let mut routes = inventory.routes.iter().filter(|route| route.destination == *id);
        let has_users_route = routes.any(|route| !route.route.starts_with(&endpoint.id));
        let progress = if had_route || has_users_route {
            Progress::Done
        } else {
            Progress::LacksRoute
        };
        return (id.clone(), progress);
    }
    let id = plan::id(endpoint.uid.as_deref(), &endpoint.id);
    let progress = match (inventory.destinations.contains_key(id), had_route) {
        (true, true) => Progress::Done,
        (true, false) => Progress::IdTaken,
        (false, _) if had_route || inventory.known_destinations.contains(id) => Progress::Deleted,
        (false, _) => Progress::New,
    };
    (id.to_owned(), progress)
}

/// Returns why the cluster rejected an object. Fails if the error does not concern only that object.
fn rejection(id: &str, error: &ClientError) -> Result<String, CliError> {
    let failed = CliError::of(format!("import {id}"), error);
    if !matches!(error, ClientError::TooLarge { .. }) && !REJECTIONS.contains(&reason(error).as_str()) {
        return Err(failed);
    }
    // If several fields are invalid, the error's message only counts them.
    let violations = error.status().map(failure::violations).unwrap_or_default();
    if violations.len() < 2 {
        return Ok(failed.wrong().to_owned());
    }
    let fields = violations
        .iter()
        .map(|one| format!("{}: {}", one.field, one.description));
    Ok(fields.collect::<Vec<_>>().join("; "))
}

fn reason(error: &ClientError) -> String {
    error.status().and_then(failure::reason).unwrap_or_default()
}
