//! Looks up the subject of a tenant's tokens, and generates it when it is first needed. Tenants that never use keyless
//! access therefore have none.

use pushrail_adapters::registry;
use pushrail_api::v1::GetSubjectResponse;
use pushrail_machine::command::{AssignSubject, Command};
use pushrail_machine::query;
use pushrail_machine::store::StoreReader;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::ids::TenantId;
use pushrail_model::response::Response;
use pushrail_model::tenant::Tenant;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::operations::ApiOperations;
use crate::operations::error::ApiError;

impl ApiOperations {
    /// Returns the issuer's URL and the tenant's subject. Fails if the issuer is off.
    pub(crate) async fn get_or_create_subject(
        &self,
        tenant: &TenantId,
        deadline: Instant,
    ) -> Result<GetSubjectResponse, ApiError> {
        let find = |view: &dyn StoreReader, tenant: &Tenant| {
            Ok(GetSubjectResponse {
                issuer: query::issuer(view)?.url,
                subject: tenant.subject.clone(),
            })
        };
        // The read is linearizable, because a stale state could return the subject of a deleted tenant with this id.
        let mut freshness = Freshness::Linearizable;
        loop {
            let found = self
                .query_tenant_until(freshness, deadline, tenant, find)
                .await?
                .value;
            if found.issuer.is_empty() {
                return Err(ApiError::IssuerOff);
            }
            if !found.subject.is_empty() {
                return Ok(found);
            }
            let command = Command::AssignSubject(AssignSubject {
                tenant: tenant.clone(),
                subject: format!("sub_{:032x}", rand::random::<u128>()),
            });
            let proposed = self.propose(command, deadline).await?;
            if proposed.response != Response::Done {
                return Err(ApiError::from_unexpected_response(&proposed.response));
            }
            freshness = Freshness::AtLeast(proposed.token);
        }
    }

    /// Makes sure that the tenant has a subject if this destination uses keyless access.
    pub(in crate::operations) async fn ensure_subject_if_keyless(
        &self,
        tenant: &TenantId,
        spec: &DestinationSpec,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let Some(field) = registry::field_requiring_issuer(spec) else {
            return Ok(());
        };
        match Box::pin(self.get_or_create_subject(tenant, deadline)).await {
            Err(ApiError::IssuerOff) => Err(keyless_disabled_error(field)),
            other => other.map(drop),
        }
    }

    /// Rejects a destination that uses keyless access while the issuer is off.
    pub(super) fn require_issuer_if_keyless(&self, spec: &DestinationSpec) -> Result<(), ApiError> {
        match registry::field_requiring_issuer(spec) {
            Some(field) if !query::issuer(&self.replica().view())?.is_enabled() => {
                Err(keyless_disabled_error(field))
            }
            Some(_) | None => Ok(()),
        }
    }
}

fn keyless_disabled_error(field: &str) -> ApiError {
    let reason = "keyless access is not enabled; an operator must first set the public URL of the OpenID Connect issuer";
    ApiError::invalid(field, reason)
}
