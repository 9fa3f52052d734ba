//! Rejects a portal session's calls if they use a destination type, a filter or a transform that the portal does not
//! offer. A stored filter or transform may be sent back unchanged, so that its route or destination can still be
//! edited.
//!
//! Invariant: `check_portal_restrictions` lists every method whose request can set a destination type, a filter or a transform.

use prost::Message;
use pushrail_api::v1;
use pushrail_machine::query::{config, portal};
use pushrail_machine::store::StoreReader;
use pushrail_model::portal::PortalSettings;
use pushrail_model::tenant::Tenant;

use crate::operations::error::ApiError;

/// Checks an encoded request to the gRPC method at `path`. `tenant` is the session's tenant.
pub(crate) fn check_portal_restrictions(
    view: &dyn StoreReader,
    tenant: &str,
    path: &str,
    request: &[u8],
) -> Result<(), ApiError> {
    let restrictions = || PortalRestrictions::read(view, tenant);
    match path.trim_start_matches("/pushrail.v1.") {
        "Destinations/Create" => {
            let restrictions = restrictions()?;
            let request = decode_request::<v1::CreateDestinationRequest>(request)?;
            restrictions.check_kind(&request.kind)?;
            restrictions.check_transform("", Some(&request.transform))?;
            let filter = request.subscription.as_ref().map(|route| &route.filter);
            restrictions.check_filter("subscription.filter", "", filter)
        }
        "Destinations/TestDraft" => {
            restrictions()?.check_kind(&decode_request::<v1::TestDraftRequest>(request)?.kind)
        }
        "Destinations/Update" => {
            let request: v1::UpdateDestinationRequest = decode_request(request)?;
            restrictions()?.check_transform(&request.destination, request.transform.as_ref())
        }
        "Destinations/Preview" => {
            let request: v1::PreviewTransformRequest = decode_request(request)?;
            restrictions()?.check_transform(&request.destination, request.transform.as_ref())
        }
        "Routes/Create" => {
            let request: v1::CreateRouteRequest = decode_request(request)?;
            restrictions()?.check_filter("filter", "", Some(&request.filter))
        }
        "Routes/Update" => {
            let request: v1::UpdateRouteRequest = decode_request(request)?;
            restrictions()?.check_filter("filter", &request.route, request.filter.as_ref())
        }
        "Routes/Test" => {
            let request: v1::TestRouteRequest = decode_request(request)?;
            restrictions()?.check_filter("filter", &request.route, request.filter.as_ref())
        }
        _ => Ok(()),
    }
}

fn decode_request<M: Message + Default>(request: &[u8]) -> Result<M, ApiError> {
    M::decode(request)
        .map_err(|_| ApiError::invalid("request", "is not a valid request message for this method"))
}

/// What the portal offers to one tenant.
struct PortalRestrictions<'a> {
    view: &'a dyn StoreReader,
    settings: PortalSettings,
    tenant: Option<Tenant>,
}

impl<'a> PortalRestrictions<'a> {
    fn read(view: &'a dyn StoreReader, tenant: &str) -> Result<Self, ApiError> {
        Ok(Self {
            view,
            settings: portal::settings(view)?,
            tenant: match tenant.parse() {
                Ok(id) => config::tenant(view, &id)?,
                Err(_) => None,
            },
        })
    }

    fn check_kind(&self, kind: &str) -> Result<(), ApiError> {
        let offered = &self.settings.kinds;
        if offered.is_empty() || offered.iter().any(|item| item == kind) {
            Ok(())
        } else {
            Err(ApiError::invalid(
                "kind",
                "this destination type is not available",
            ))
        }
    }

    /// Checks the filter that a request sets on a route. `route` is empty for a new route.
    fn check_filter(&self, field: &str, route: &str, filter: Option<&String>) -> Result<(), ApiError> {
        let Some(filter) = filter else {
            return Ok(());
        };
        if self.settings.filters {
            return Ok(());
        }
        let routes = self
            .tenant
            .as_ref()
            .map(|tenant| config::routes(self.view, tenant));
        let routes = routes.transpose()?.unwrap_or_default();
        let stored = routes.iter().find(|item| item.id.as_str() == route);
        if filter == stored.map_or("", |route| route.filter.as_str()) {
            Ok(())
        } else {
            Err(ApiError::invalid(
                field,
                "filters cannot be added or changed in this portal",
            ))
        }
    }

    /// Checks the transform that a request sets on a destination. `destination` is empty for a new destination.
    fn check_transform(&self, destination: &str, transform: Option<&String>) -> Result<(), ApiError> {
        let Some(transform) = transform else {
            return Ok(());
        };
        if self.settings.transforms {
            return Ok(());
        }
        let stored = match (&self.tenant, destination.parse()) {
            (Some(tenant), Ok(id)) => config::destination(self.view, tenant, &id)?,
            _ => None,
        };
        if *transform == stored.map(|item| item.spec.transform).unwrap_or_default() {
            Ok(())
        } else {
            Err(ApiError::invalid(
                "transform",
                "transforms cannot be added or changed in this portal",
            ))
        }
    }
}

#[cfg(test)]
mod tests {
    use prost_types::{FieldDescriptorProto, FileDescriptorSet};

    use super::*;

    /// Returns whether a message, or a message within it, has a text field for a destination type or a script.
    fn has_restricted_field(files: &FileDescriptorSet, name: &str) -> bool {
        let is_choice = |field: &FieldDescriptorProto| match field.type_name() {
            "" => ["kind", "filter", "transform"].contains(&field.name()),
            inner => has_restricted_field(files, inner),
        };
        let mut messages = files.file.iter().flat_map(|file| &file.message_type);
        let message = messages.find(|item| name.strip_prefix(".pushrail.v1.") == Some(item.name()));
        message.is_some_and(|message| message.field.iter().any(is_choice))
    }

    #[test]
    fn checks_all_methods_with_kind_or_script() {
        let files = FileDescriptorSet::decode(pushrail_api::FILE_DESCRIPTOR_SET).unwrap();
        let reads = ["Destinations/List", "Kinds/Get", "Kinds/Setup", "Stats/Get"];
        let mut checked = 0;

        for service in files.file.iter().flat_map(|file| &file.service) {
            for method in &service.method {
                let path = format!("{}/{}", service.name(), method.name());
                if has_restricted_field(&files, method.input_type()) && !reads.contains(&path.as_str()) {
                    assert!(
                        include_str!("offer.rs").contains(&format!("{path:?} =>")),
                        "{path}"
                    );
                    checked += 1;
                }
            }
        }

        assert_eq!(checked, 7);
    }
}
