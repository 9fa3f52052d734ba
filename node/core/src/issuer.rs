//! Issues the tokens with which destinations access a customer's cloud. Each token is built from this node's current
//! state, so open destinations follow a key rotation or a new URL without being reopened.

use std::sync::Arc;

use pushrail_adapters::identity::{TenantTokenIssuer, signing};
use pushrail_adapters::net::OutboundNetwork;
use pushrail_machine::query::{self, config};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::ids::TenantNo;
use pushrail_model::issuer::TOKEN_LIFETIME;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};
use pushrail_raft::replica::Replica;
use serde_json::json;
use tracing::error;

use crate::keyring::Keyring;
use crate::telemetry::error_chain;

/// How long a token is valid before it is issued, in case a cloud's clock is behind.
const CLOCK_SKEW_ALLOWANCE: Span = Span::from_secs(60);

/// Returns a copy of `net` whose destinations get this tenant's tokens and its share of DNS lookups. The tenant is
/// identified by its number, because its id can be reused.
pub(crate) fn network_with_tenant_identity(
    net: &OutboundNetwork,
    replica: &Replica,
    keyring: &Arc<Keyring>,
    tenant: (Partition, TenantNo),
) -> OutboundNetwork {
    net.with_token_issuer(Arc::new(TenantIdentity {
        replica: replica.clone(),
        keyring: Arc::clone(keyring),
        tenant,
    }))
    .with_tenant(tenant)
}

/// Returns the cluster time that decides which keys sign and are published. It is never earlier than the last change in
/// `view`, even if this node has not heard from the leader since.
pub(crate) fn key_selection_time(replica: &Replica, view: &dyn StoreReader) -> Result<Timestamp, StoreError> {
    Ok(query::cluster_time(view)?.max(replica.lease().state_time_now()))
}

struct TenantIdentity {
    replica: Replica,
    keyring: Arc<Keyring>,
    tenant: (Partition, TenantNo),
}

impl TenantTokenIssuer for TenantIdentity {
    fn issue_token(&self, audience: &str) -> Result<String, String> {
        let view = self.replica.view();
        let issuer = query::issuer(&view).map_err(report_read_error)?;
        let key = issuer.signing_key(key_selection_time(&self.replica, &view).map_err(report_read_error)?);
        let key = key.ok_or("an operator has turned keyless access off")?;
        let tenant =
            config::tenant_by_number(&view, self.tenant.0, self.tenant.1).map_err(report_read_error)?;
        let tenant = tenant.filter(|tenant| tenant.removed.is_none());
        let subject = tenant.ok_or("the tenant has been deleted")?.subject;
        if subject.is_empty() {
            return Err(
                "no subject has been generated yet; follow the destination's setup steps first".to_owned(),
            );
        }
        // The cause names keys of the key ring, so it is logged instead of being shown to the tenant.
        let private = self.keyring.open_signing_key(key).map_err(|locked| {
            error!(error = %locked, "failed to decrypt the issuer's signing key");
            "the signing key cannot be decrypted"
        })?;

        let now = self.replica.lease().wall_time_now();
        let claims = json!({
            "iss": issuer.url,
            "sub": subject,
            "aud": audience,
            "iat": unix_seconds(now),
            "nbf": unix_seconds(now.minus(CLOCK_SKEW_ALLOWANCE)),
            "exp": unix_seconds(now.plus(TOKEN_LIFETIME)),
            "jti": format!("{:032x}", rand::random::<u128>()),
        });
        signing::sign_token(&key.id, &private, &claims)
    }
}

fn report_read_error(error: StoreError) -> String {
    error!(error = %error_chain(&error), "failed to read this node's state");
    "the signing key cannot be read".to_owned()
}

fn unix_seconds(time: Timestamp) -> u64 {
    time.since(Timestamp::ZERO).as_duration().as_secs()
}
