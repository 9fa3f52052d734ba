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
use crate::grpc::page::{PAGE_BYTES_WANTED, PageRequest};
use crate::grpc::rpc::{RpcResult, read_response};
use crate::grpc::{caller, service};
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::parse;
use crate::operations::settings::namesakes;

service!(
    /// Lists changes.
    Changes
);

#[tonic::async_trait]
impl changes_server::Changes for Changes {
    async fn list(&self, request: Request<ListChangesRequest>) -> RpcResult<ListChangesResponse> {
        let own_tenant = caller::own_tenant(&request);
        let operates = caller::operates(&request);
        read_response(self.list_page(request.into_inner(), own_tenant, operates).await)
    }
}

impl Changes {
    /// Returns a page of changes. A caller who is limited to `own_tenant` does not see the changes of deleted tenants
    /// that had the same name. Changes to the cluster and its API keys are included only if `operates` is true.
    async fn list_page(
        &self,
        request: ListChangesRequest,
        own_tenant: Option<TenantId>,
        operates: bool,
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
        let moment = |moment: Option<prost_types::Timestamp>| moment.as_ref().map(convert::moment_of);
        let mut sought = changes::ChangeQuery {
            tenant,
            since: moment(request.since).unwrap_or(Timestamp::ZERO),
            until: moment(request.until).unwrap_or(Timestamp::MAX),
            direction,
        };
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let filter = [
            "changes",
            &request.tenant,
            &request.destination,
            &request.route,
            &request.actor,
            &sought.since.0.to_string(),
            &sought.until.0.to_string(),
            &format!("{direction:?}"),
        ];
        let page_request = PageRequest::read(request.page_size, &request.page_token, &filter)?;
        let (rows, after) = (page_request.rows, page_request.after.clone());
        let records = request.records;
        let shown = move |id: ChangeId, change: &Change, hash_key| v1::Change {
            record: match records {
                true => change_record::to_json(id, change),
                false => String::new(),
            },
            ..message(id, change, hash_key)
        };
        let query = move |view: &dyn pushrail_machine::store::StoreReader| {
            let hash_key = query::cluster(view)?.map_or(0, |row| row.hash_key);
            let keep = |change: &Change| {
                (operates || change.details.tenant != TenantId::none()) && matches(&request, change)
            };
            let (mut count, mut bytes) = (0, 0);
            let full = |change: &Change| {
                count += 1;
                bytes += shown(ChangeId(EventSeq::ZERO), change, hash_key).encoded_len();
                count >= rows || bytes >= PAGE_BYTES_WANTED
            };
            let Some(own_tenant) = own_tenant else {
                return Ok(Ok((
                    changes::list(view, &sought, after.as_deref(), keep, full)?,
                    hash_key,
                )));
            };
            let Some(tenant) = config::tenant(view, &own_tenant)? else {
                return Ok(Err(own_tenant));
            };
            sought.since = sought.since.max(tenant.created);
            sought.until = sought.until.max(sought.since);
            let mut page = changes::list(view, &sought, after.as_deref(), keep, full)?;
            page.rows = namesakes::own_changes(view, &tenant, page.rows)?;
            Ok(Ok((page, hash_key)))
        };
        let answered = self.operations.query(freshness, query).await?;
        let (page, hash_key) = answered.value.map_err(|tenant| ApiError::NotFound {
            object_type: ObjectType::Tenant,
            id: tenant.to_string(),
        })?;
        Ok(ListChangesResponse {
            next_page_token: page_request.next(page.next.as_deref()),
            changes: page
                .rows
                .iter()
                .map(|(id, change)| shown(*id, change, hash_key))
                .collect(),
            applied: answered.token.to_string(),
            age: answered.age.and_then(convert::length),
        })
    }
}

fn matches(request: &ListChangesRequest, change: &Change) -> bool {
    let (destination, route) = changed_objects(change);
    // If an API key was used, the name starts with the key's id, as in `backend/ann@host`.
    let key = change.actor.name.split('/').next();
    (request.actor.is_empty() || request.actor == change.actor.name || key == Some(&request.actor))
        && (request.destination.is_empty() || request.destination == destination)
        && (request.route.is_empty() || request.route == route)
}

/// Returns the ids of the destination and the route that a change affected. At least one of the two is empty.
fn changed_objects(change: &Change) -> (&str, &str) {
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
fn cluster_objects(change: &Change) -> (u64, String) {
    let object = &change.details.object;
    // A change without a tenant has a node id as its object only if it is a change to the cluster's membership.
    if matches!(
        change.details.action,
        Action::ApiKeyCreated | Action::ApiKeyRevoked
    ) {
        (0, object.clone())
    } else if change.details.tenant == TenantId::none() && changed_event_type(change).is_empty() {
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

fn change_fact(fact: Action) -> ChangeFact {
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
fn request_tag(change: &Change, hash_key: u64) -> String {
    if change.request_id.is_empty() {
        return String::new();
    }
    let mut mac =
        Hmac::<Sha256>::new_from_slice(&hash_key.to_be_bytes()).expect("HMAC takes keys of any length");
    mac.update(change.request_id.as_bytes());
    let digest = mac.finalize().into_bytes();
    let shown = digest.first_chunk().copied().unwrap_or_default();
    format!("{:016x}", u64::from_be_bytes(shown))
}

fn message(id: ChangeId, change: &Change, hash_key: u64) -> v1::Change {
    let (destination, route) = changed_objects(change);
    let (node, api_key) = cluster_objects(change);
    let details = &change.details;
    v1::Change {
        change: id.to_string(),
        at: convert::moment(change.at),
        actor: Some(v1::Actor {
            name: change.actor.name.clone(),
            address: change.actor.address.clone(),
            door_node: change.actor.received_by.0,
        }),
        fact: i32::from(change_fact(details.action)),
        tenant: details.tenant.to_string(),
        destination: destination.to_owned(),
        route: route.to_owned(),
        version: details.version,
        fields: fields::differences(change),
        deliveries_touched: details.count,
        deliveries: details.deliveries.iter().map(ToString::to_string).collect(),
        job: details.job.map_or_else(String::new, |job| JobId(job).to_string()),
        request: request_tag(change, hash_key),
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
    use crate::grpc::test_state::State;

    #[test]
    fn a_tenant_does_not_see_the_end_of_an_earlier_tenants_removal() {
        let mut state = State::new();
        let (acme, actor) = (state.tenant().id, Some(Actor::default()));
        state.run(Command::RemoveDestination(RemoveDestination {
            tenant: acme.clone(),
            id: "hook".parse().unwrap(),
            version: 0,
            request_id: String::new(),
            actor: actor.clone(),
        }));
        state.run(Command::RemoveTenant(RemoveTenant {
            id: acme.clone(),
            version: 0,
            request_id: String::new(),
            actor: None,
        }));
        state.run(Command::PutTenant(PutTenant {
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
        state.run(Command::CancelDeliveries(step));
        let wanted = changes::ChangeQuery {
            tenant: Some(acme),
            since: state.tenant().created,
            until: Timestamp::MAX,
            direction: Direction::Ascending,
        };
        let all = changes::list(&state.store, &wanted, None, |_| true, |_| false)
            .unwrap()
            .rows;

        let own = namesakes::own_changes(&state.store, &state.tenant(), all.clone()).unwrap();

        assert_eq!(all[1].1.details.action, Action::DeliveriesCancelled);
        assert_eq!(own, all[..1]);
    }
}
