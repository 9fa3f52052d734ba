//! The `pushrail.v1.Changes` service, which lists changes to settings along with the fields that changed. Secrets are
//! never included.

mod fields;

use hmac::{Hmac, KeyInit, Mac};
use prost::Message as _;
use pushrail_api::v1::changes_server;
use pushrail_api::v1::{self, ChangeFact, ListChangesRequest, ListChangesResponse};
use pushrail_machine::change_record::{self, to_hex};
use pushrail_machine::query::{self, changes, config};
use pushrail_machine::store::Direction;
use pushrail_model::change::{Action, Change};
use pushrail_model::ids::{ChangeId, EventSeq, JobId, TenantId};
use pushrail_model::time::Timestamp;
use sha2::Sha256;
use tonic::Request;

use crate::convert;
use crate::grpc::page::{PAGE_BYTES_TARGET, PageRequest};
use crate::grpc::rpc::{RpcResult, read_result_to_response};
use crate::grpc::{caller, service};
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::parse;
use crate::operations::settings::name_reuse;

service!(
    /// Lists changes.
    ChangesService
);

#[tonic::async_trait]
impl changes_server::Changes for ChangesService {
    async fn list(&self, request: Request<ListChangesRequest>) -> RpcResult<ListChangesResponse> {
        let own_tenant = caller::tenant_scope(&request);
        let can_view_cluster = caller::can_view_cluster(&request);
        read_result_to_response(
            self.list_page(request.into_inner(), own_tenant, can_view_cluster)
                .await,
        )
    }
}

impl ChangesService {
    /// Returns a page of changes. A caller who is limited to `own_tenant` does not see the changes of deleted tenants
    /// that had the same name. Changes to the cluster and its API keys are included only if `can_view_cluster` is true.
    async fn list_page(
        &self,
        request: ListChangesRequest,
        own_tenant: Option<TenantId>,
        can_view_cluster: bool,
    ) -> Result<ListChangesResponse, ApiError> {
        let tenant: Option<TenantId> = match request.tenant.as_str() {
            "" => None,
            text => Some(parse::id("tenant", text)?),
        };
        if !request.destination.is_empty() && !request.route.is_empty() {
            return Err(ApiError::invalid(
                "route",
                "cannot be combined with `destination`",
            ));
        }
        let direction = match request.order() {
            v1::Order::Unspecified | v1::Order::NewestFirst => Direction::Descending,
            v1::Order::OldestFirst => Direction::Ascending,
        };
        let timestamp =
            |timestamp: Option<prost_types::Timestamp>| timestamp.as_ref().map(convert::moment_of);
        let mut change_filter = changes::ChangeQuery {
            tenant,
            since: timestamp(request.since).unwrap_or(Timestamp::ZERO),
            until: timestamp(request.until).unwrap_or(Timestamp::MAX),
            direction,
        };
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let filter = [
            "changes",
            &request.tenant,
            &request.destination,
            &request.route,
            &request.actor,
            &change_filter.since.0.to_string(),
            &change_filter.until.0.to_string(),
            &format!("{direction:?}"),
        ];
        let page_request = PageRequest::parse(request.page_size, &request.page_token, &filter)?;
        let rows = page_request.rows;
        let after = page_request.after.clone();
        let records = request.records;
        let to_message = move |id: ChangeId, change: &Change, hash_key| v1::Change {
            record: if records {
                change_record::to_json(id, change)
            } else {
                String::new()
            },
            ..change_to_proto(id, change, hash_key)
        };
        let query = move |view: &dyn pushrail_machine::store::StoreReader| {
            let hash_key = query::cluster_identity(view)?.map_or(0, |row| row.hash_key);
            let keep = |change: &Change| {
                (can_view_cluster || change.details.tenant != TenantId::cluster_scope())
                    && matches_filter(&request, change)
            };
            let mut count = 0;
            let mut bytes = 0;
            let full = |change: &Change| {
                count += 1;
                bytes += to_message(ChangeId(EventSeq::ZERO), change, hash_key).encoded_len();
                count >= rows || bytes >= PAGE_BYTES_TARGET
            };
            let Some(own_tenant) = own_tenant else {
                return Ok(Ok((
                    changes::list(view, &change_filter, after.as_deref(), keep, full)?,
                    hash_key,
                )));
            };
            let Some(tenant) = config::tenant(view, &own_tenant)? else {
                return Ok(Err(own_tenant));
            };
            change_filter.since = change_filter.since.max(tenant.created);
            change_filter.until = change_filter.until.max(change_filter.since);
            let mut page = changes::list(view, &change_filter, after.as_deref(), keep, full)?;
            page.rows = name_reuse::exclude_deleted_tenant_changes(view, &tenant, page.rows)?;
            Ok(Ok((page, hash_key)))
        };
        let queried = self.operations.query(freshness, query).await?;
        let (page, hash_key) = queried.value.map_err(|tenant| ApiError::NotFound {
            object_type: ObjectType::Tenant,
            id: tenant.to_string(),
        })?;
        Ok(ListChangesResponse {
            next_page_token: page_request.next_token(page.next.as_deref()),
            changes: page
                .rows
                .iter()
                .map(|(id, change)| to_message(*id, change, hash_key))
                .collect(),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }
}

fn matches_filter(request: &ListChangesRequest, change: &Change) -> bool {
    let (destination, route) = changed_destination_and_route(change);
    // If an API key was used, the name starts with the key's id, as in `backend/ann@host`.
    let key = change.actor.name.split('/').next();
    (request.actor.is_empty() || request.actor == change.actor.name || key == Some(&request.actor))
        && (request.destination.is_empty() || request.destination == destination)
        && (request.route.is_empty() || request.route == route)
}

/// Returns the ids of the destination and the route that a change affected. At least one of the two is empty.
fn changed_destination_and_route(change: &Change) -> (&str, &str) {
    let object = change.details.object.as_str();
    match change.details.action {
        Action::TenantCreated
        | Action::TenantUpdated
        | Action::TenantRemoved
        | Action::TenantRemovalStarted
        | Action::EventExpunged
        | Action::ExpungeStarted
        | Action::ExpungeDone
        | Action::EventTypeCreated
        | Action::EventTypeUpdated
        | Action::EventTypeRemoved
        | Action::MemberAdded
        | Action::ClusterResumed
        | Action::ContactsUpdated
        | Action::PortalUpdated
        | Action::IssuerUpdated
        | Action::IssuerKeyRotated
        | Action::MemberMoved
        | Action::MemberRemoved
        | Action::ApiKeyCreated
        | Action::ApiKeyRevoked => ("", ""),
        Action::DestinationCreated
        | Action::DestinationUpdated
        | Action::DestinationPaused
        | Action::DestinationResumed
        | Action::DestinationRemoved
        | Action::DeliveriesCancelled
        | Action::CredentialRotated
        | Action::DeadLettersReplayed
        | Action::DeadLettersDiscarded
        | Action::DeadLettersExpired
        | Action::JobStarted
        | Action::JobDone
        | Action::JobCancelled
        | Action::JobPaused
        | Action::JobResumed
        | Action::DeliveriesRetransformed
        | Action::DeliveriesReplayed
        | Action::DeliveriesRetried
        | Action::DestinationDisabled => (object, ""),
        Action::RouteCreated | Action::RouteUpdated | Action::RouteRemoved => ("", object),
    }
}

/// Returns the node id of the member that a change affected (0 if none), and the id of the API key that it affected
/// (empty if none).
fn changed_member_and_api_key(change: &Change) -> (u64, String) {
    let object = &change.details.object;
    // A change without a tenant has a node id as its object only if it is a change to the cluster's membership.
    if matches!(
        change.details.action,
        Action::ApiKeyCreated | Action::ApiKeyRevoked
    ) {
        (0, object.clone())
    } else if change.details.tenant == TenantId::cluster_scope() && changed_event_type(change).is_empty() {
        (object.parse().unwrap_or_default(), String::new())
    } else {
        (0, String::new())
    }
}

/// Returns the name of the changed event type, or an empty string if the change affected none.
fn changed_event_type(change: &Change) -> &str {
    let is_of_type = matches!(
        change.details.action,
        Action::EventTypeCreated | Action::EventTypeUpdated | Action::EventTypeRemoved
    );
    if is_of_type { &change.details.object } else { "" }
}

fn action_to_proto(fact: Action) -> ChangeFact {
    match fact {
        Action::TenantCreated => ChangeFact::TenantCreated,
        Action::TenantUpdated => ChangeFact::TenantUpdated,
        Action::TenantRemoved => ChangeFact::TenantRemoved,
        Action::TenantRemovalStarted => ChangeFact::TenantRemovalStarted,
        Action::DestinationCreated => ChangeFact::DestinationCreated,
        Action::DestinationUpdated => ChangeFact::DestinationUpdated,
        Action::DestinationPaused => ChangeFact::DestinationPaused,
        Action::DestinationResumed => ChangeFact::DestinationResumed,
        Action::DestinationRemoved => ChangeFact::DestinationRemoved,
        Action::DeliveriesCancelled => ChangeFact::DeliveriesCancelled,
        Action::CredentialRotated => ChangeFact::CredentialRotated,
        Action::RouteCreated => ChangeFact::RouteCreated,
        Action::RouteUpdated => ChangeFact::RouteUpdated,
        Action::RouteRemoved => ChangeFact::RouteRemoved,
        Action::DeadLettersReplayed => ChangeFact::DeadLettersReplayed,
        Action::DeadLettersDiscarded => ChangeFact::DeadLettersDiscarded,
        Action::DeadLettersExpired => ChangeFact::DeadLettersExpired,
        Action::JobStarted => ChangeFact::JobStarted,
        Action::JobDone => ChangeFact::JobDone,
        Action::JobCancelled => ChangeFact::JobCancelled,
        Action::DestinationDisabled => ChangeFact::DestinationDisabled,
        Action::EventTypeCreated => ChangeFact::EventTypeCreated,
        Action::EventTypeUpdated => ChangeFact::EventTypeUpdated,
        Action::EventTypeRemoved => ChangeFact::EventTypeRemoved,
        Action::MemberAdded => ChangeFact::MemberAdded,
        Action::ClusterResumed => ChangeFact::ClusterResumed,
        Action::ContactsUpdated => ChangeFact::ContactsUpdated,
        Action::PortalUpdated => ChangeFact::PortalUpdated,
        Action::IssuerUpdated => ChangeFact::IssuerUpdated,
        Action::IssuerKeyRotated => ChangeFact::IssuerKeyRotated,
        Action::MemberMoved => ChangeFact::MemberMoved,
        Action::MemberRemoved => ChangeFact::MemberRemoved,
        Action::ApiKeyCreated => ChangeFact::ApiKeyCreated,
        Action::ApiKeyRevoked => ChangeFact::ApiKeyRevoked,
        Action::DeliveriesReplayed => ChangeFact::DeliveriesReplayed,
        Action::DeliveriesRetried => ChangeFact::DeliveriesRetried,
        Action::JobPaused => ChangeFact::JobPaused,
        Action::JobResumed => ChangeFact::JobResumed,
        Action::DeliveriesRetransformed => ChangeFact::DeliveriesRetransformed,
        Action::EventExpunged => ChangeFact::EventExpunged,
        Action::ExpungeStarted => ChangeFact::ExpungeStarted,
        Action::ExpungeDone => ChangeFact::ExpungeDone,
    }
}

/// Returns a tag that is the same for all changes that one request made.
///
/// The tag must not reveal the request id, because anyone who repeated the request with that id would get the
/// credential from the original response. A short id could be guessed from a plain hash, so the tag is an HMAC with the
/// cluster's key.
fn request_correlation_tag(change: &Change, hash_key: u64) -> String {
    if change.request_id.is_empty() {
        return String::new();
    }
    let mut mac =
        Hmac::<Sha256>::new_from_slice(&hash_key.to_be_bytes()).expect("HMAC takes keys of any length");
    mac.update(change.request_id.as_bytes());
    let digest = mac.finalize().into_bytes();
    let prefix = digest.first_chunk().copied().unwrap_or_default();
    format!("{:016x}", u64::from_be_bytes(prefix))
}

fn change_to_proto(id: ChangeId, change: &Change, hash_key: u64) -> v1::Change {
    let (destination, route) = changed_destination_and_route(change);
    let (node, api_key) = changed_member_and_api_key(change);
    let details = &change.details;
    v1::Change {
        change: id.to_string(),
        at: convert::moment(change.at),
        actor: Some(v1::Actor {
            name: change.actor.name.clone(),
            address: change.actor.address.clone(),
            door_node: change.actor.received_by.0,
        }),
        fact: i32::from(action_to_proto(details.action)),
        tenant: details.tenant.to_string(),
        destination: destination.to_owned(),
        route: route.to_owned(),
        version: details.version,
        fields: fields::diff_fields(change),
        deliveries_touched: details.count,
        deliveries: details.deliveries.iter().map(ToString::to_string).collect(),
        job: details.job.map_or_else(String::new, |job| JobId(job).to_string()),
        request: request_correlation_tag(change, hash_key),
        node,
        api_key,
        event_type: changed_event_type(change).to_owned(),
        event: if details.action == Action::EventExpunged {
            details.object.clone()
        } else {
            String::new()
        },
        number: change.link.as_ref().map_or(0, |link| link.number),
        hash: change
            .link
            .as_ref()
            .map(|link| to_hex(&link.hash))
            .unwrap_or_default(),
        record: String::new(),
    }
}

#[cfg(test)]
mod tests {
    use pushrail_machine::command::{Command, PutTenant, RemoveDestination, RemoveTenant};
    use pushrail_machine::query::removals;
    use pushrail_model::change::Actor;

    use super::*;
    use crate::grpc::test_state::TestState;

    #[test]
    fn hides_removal_of_earlier_same_name_tenant() {
        let mut state = TestState::new();
        let acme = state.tenant().id;
        let actor = Some(Actor::default());
        state.apply_command(Command::RemoveDestination(RemoveDestination {
            tenant: acme.clone(),
            id: "hook".parse().unwrap(),
            version: 0,
            request_id: String::new(),
            actor: actor.clone(),
        }));
        state.apply_command(Command::RemoveTenant(RemoveTenant {
            id: acme.clone(),
            version: 0,
            request_id: String::new(),
            actor: None,
        }));
        state.apply_command(Command::PutTenant(PutTenant {
            id: acme.clone(),
            description: String::new(),
            request_id: String::new(),
            retention: Default::default(),
            quota: Default::default(),
            actor,
            recipients: Vec::new(),
            profile: Default::default(),
        }));
        let step = removals::next_destination_steps(&state.store, 1)
            .unwrap()
            .remove(0);
        state.apply_command(Command::CancelDeliveries(step));
        let filter = changes::ChangeQuery {
            tenant: Some(acme),
            since: state.tenant().created,
            until: Timestamp::MAX,
            direction: Direction::Ascending,
        };
        let all = changes::list(&state.store, &filter, None, |_| true, |_| false)
            .unwrap()
            .rows;

        let own =
            name_reuse::exclude_deleted_tenant_changes(&state.store, &state.tenant(), all.clone()).unwrap();

        assert_eq!(all[1].1.details.action, Action::DeliveriesCancelled);
        assert_eq!(own, all[..1]);
    }
}
