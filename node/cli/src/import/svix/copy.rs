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

use super::history::{self, DeletedObjectPolicy, TenantInventory};
use super::objects::{Application, Endpoint, EventType};
use super::plan::{self, EndpointPlanner, ORIGIN_LABEL};
use super::report::{ImportReport, ObjectKind, ObjectOutcome, ReportEntry};
use super::source::SvixClient;
use crate::change_args::linearizable_consistency;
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
pub(super) struct SvixCopier<'a> {
    pub(super) client: &'a Client,
    pub(super) source: SvixClient,
    pub(super) planner: EndpointPlanner,
    pub(super) deleted: DeletedObjectPolicy,
    pub(super) dry_run: bool,
    pub(super) report: ImportReport,
}

impl SvixCopier<'_> {
    /// Registers the event types that are new.
    pub(super) async fn copy_event_types(
        &self,
        types: &[EventType],
        bar: &ProgressBar,
    ) -> Result<(), CliError> {
        let existing = history::list_event_types(self.client).await?;
        let deleted = if types.iter().all(|item| existing.contains(&item.name)) {
            BTreeSet::new()
        } else {
            history::deleted_event_types(self.client, self.deleted).await?
        };
        for item in types {
            let mut entry = ReportEntry::new(
                ObjectKind::EventType,
                &item.name,
                &item.name,
                ObjectOutcome::Created,
            );
            if existing.contains(&item.name) {
                entry.outcome = ObjectOutcome::Existing;
            } else if deleted.contains(&item.name) {
                entry.outcome = ObjectOutcome::Deleted;
            } else {
                match plan::convert_event_type(item, &mut entry.problems) {
                    Ok(request) => {
                        self.create_unless_dry_run(&mut entry, self.client.create_event_type(request))
                            .await?
                    }
                    Err(reason) => entry.mark_skipped(reason),
                }
            }
            self.report.add(entry);
            bar.inc(1);
        }
        Ok(())
    }

    /// Copies an application and its endpoints.
    pub(super) async fn copy_application(&self, application: &Application) -> Result<(), CliError> {
        let mut problems = Vec::new();
        let request = plan::convert_application(application, &mut problems);
        let id = request.tenant.clone();
        let mut entry = ReportEntry::new(ObjectKind::Tenant, &id, &application.id, ObjectOutcome::Created);
        let mut inventory = TenantInventory::default();
        if let Some(tenant) = self.fetch_tenant(&id).await? {
            let origin = tenant.labels.get(ORIGIN_LABEL);
            if tenant.deleting {
                entry.outcome = ObjectOutcome::Deleted;
            } else if let Some(other) = origin.filter(|origin| **origin != application.id) {
                entry.mark_skipped(format!(
                    "a tenant with this ID was imported from another application, {other}"
                ));
            } else {
                entry.outcome = ObjectOutcome::Existing;
                inventory = history::read_inventory(self.client, &tenant, self.deleted).await?;
            }
        } else if history::tenant_was_deleted(self.client, &id, self.deleted).await? {
            entry.outcome = ObjectOutcome::Deleted;
        } else {
            entry.problems = problems;
            self.create_unless_dry_run(&mut entry, self.client.create_tenant(request))
                .await?;
        }
        let exists = matches!(entry.outcome, ObjectOutcome::Created | ObjectOutcome::Existing);
        self.report.add(entry);

        if exists {
            let mut route_count = inventory.routes.len();
            for endpoint in self.source.list_endpoints(&application.id).await? {
                let copy = self.copy_endpoint(application, &id, &endpoint, &inventory, &mut route_count);
                let entry = Box::pin(copy).await?;
                self.report.add(entry);
            }
        }
        Ok(())
    }

    async fn fetch_tenant(&self, id: &str) -> Result<Option<Tenant>, CliError> {
        let request = GetTenantRequest {
            tenant: id.to_owned(),
            consistency: linearizable_consistency(),
        };
        match self.client.get_tenant(request).await {
            Ok(response) => Ok(response.tenant),
            Err(error) if error_reason(&error) == reasons::TENANT_NOT_FOUND.name => Ok(None),
            Err(error) => Err(CliError::from_client_error(
                format!("read the tenant {id}"),
                &error,
            )),
        }
    }

    /// Copies an endpoint, and adds its new routes to `route_count`, which counts the routes of the tenant.
    async fn copy_endpoint(
        &self,
        application: &Application,
        tenant: &str,
        endpoint: &Endpoint,
        inventory: &TenantInventory,
        route_count: &mut usize,
    ) -> Result<ReportEntry, CliError> {
        let (destination, progress) = endpoint_import_state(endpoint, inventory);
        let id = format!("{tenant}/{destination}");
        let mut entry = ReportEntry::new(ObjectKind::Destination, &id, &endpoint.id, ObjectOutcome::Created);
        match progress {
            EndpointImportState::New | EndpointImportState::LacksRoute => {}
            EndpointImportState::SwitchedOff => {
                (entry.outcome, entry.switched_off) = (ObjectOutcome::Existing, true)
            }
            EndpointImportState::Done => {
                return Ok(ReportEntry {
                    outcome: ObjectOutcome::Existing,
                    ..entry
                });
            }
            EndpointImportState::Deleted => {
                return Ok(ReportEntry {
                    outcome: ObjectOutcome::Deleted,
                    ..entry
                });
            }
            EndpointImportState::IdTaken => {
                entry.mark_skipped("the tenant already has another destination with this ID".to_owned());
                return Ok(entry);
            }
        }

        let details = self
            .source
            .get_endpoint_details(&application.id, &endpoint.id)
            .await?;
        let mut plan = self.planner.plan_endpoint(application, endpoint, &details);
        if let Some(reason) = self.fetch_transform_rejection(&plan.destination).await? {
            plan.remove_transform(&reason);
        }
        entry.switched_off |= plan.routes.iter().all(|route| route.disabled);
        entry.problems = plan.blockers;
        if progress == EndpointImportState::SwitchedOff {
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
        if progress == EndpointImportState::New {
            self.create_unless_dry_run(&mut entry, self.client.create_destination(plan.destination))
                .await?;
        } else if plan.routes.is_empty() {
            entry.outcome = ObjectOutcome::Existing;
        }
        for route in plan.routes {
            if entry.outcome == ObjectOutcome::Created {
                let route = CreateRouteRequest {
                    destination: destination.clone(),
                    ..route
                };
                self.create_unless_dry_run(&mut entry, self.client.create_route(route))
                    .await?;
                *route_count += usize::from(entry.outcome == ObjectOutcome::Created);
            }
        }
        Ok(entry)
    }

    /// Returns why the cluster rejects a destination's transform, if it does. Every run asks again, so an import that
    /// was interrupted before the route was created still switches that route off.
    async fn fetch_transform_rejection(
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
            Err(error) if self.dry_run && error_reason(&error) == reasons::TENANT_NOT_FOUND.name => Ok(None),
            Err(error) => {
                let id = format!("{}/{}", destination.tenant, destination.destination);
                rejection_message(&id, &error).map(Some)
            }
        }
    }

    /// Runs a call, unless this is a dry run. If the cluster rejects the object, the entry records the reason.
    fn create_unless_dry_run<T>(
        &self,
        entry: &mut ReportEntry,
        call: impl Future<Output = Result<T, ClientError>>,
    ) -> impl Future<Output = Result<(), CliError>> {
        let call = Box::pin(call);
        async move {
            if self.dry_run {
                return Ok(());
            }
            if let Err(error) = call.await {
                let reason = rejection_message(&entry.id, &error)?;
                entry.mark_skipped(reason);
            }
            Ok(())
        }
    }
}

/// How far earlier imports got with an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum EndpointImportState {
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
fn endpoint_import_state(endpoint: &Endpoint, inventory: &TenantInventory) -> (String, EndpointImportState) {
    if let Some(route) = inventory.routes.iter().find(|route| route.route == endpoint.id) {
        let progress = if route.disabled {
            EndpointImportState::SwitchedOff
        } else {
            EndpointImportState::Done
        };
        return (route.destination.clone(), progress);
    }
    let had_route = inventory.known_routes.contains(&endpoint.id);
    let mut destinations = inventory.destinations.iter();
    if let Some((id, _)) = destinations.find(|(_, labels)| labels.get(ORIGIN_LABEL) == Some(&endpoint.id)) {
        let mut routes = inventory.routes.iter().filter(|route| route.destination == *id);
        let has_users_route = routes.any(|route| !route.route.starts_with(&endpoint.id));
        let progress = if had_route || has_users_route {
            EndpointImportState::Done
        } else {
            EndpointImportState::LacksRoute
        };
        return (id.clone(), progress);
    }
    let id = plan::imported_id(endpoint.uid.as_deref(), &endpoint.id);
    let progress = match (inventory.destinations.contains_key(id), had_route) {
        (true, true) => EndpointImportState::Done,
        (true, false) => EndpointImportState::IdTaken,
        (false, _) if had_route || inventory.known_destinations.contains(id) => EndpointImportState::Deleted,
        (false, _) => EndpointImportState::New,
    };
    (id.to_owned(), progress)
}

/// Returns why the cluster rejected an object. Fails if the error does not concern only that object.
fn rejection_message(id: &str, error: &ClientError) -> Result<String, CliError> {
    let failed = CliError::from_client_error(format!("import {id}"), error);
    if !matches!(error, ClientError::TooLarge { .. }) && !REJECTIONS.contains(&error_reason(error).as_str()) {
        return Err(failed);
    }
    // If several fields are invalid, the error's message only counts them.
    let violations = error.status().map(failure::violations).unwrap_or_default();
    if violations.len() < 2 {
        return Ok(failed.message().to_owned());
    }
    let fields = violations
        .iter()
        .map(|item| format!("{}: {}", item.field, item.description));
    Ok(fields.collect::<Vec<_>>().join("; "))
}

fn error_reason(error: &ClientError) -> String {
    error.status().and_then(failure::reason).unwrap_or_default()
}
