//! The `outbound` fault, which cuts one node off from all receivers. The node still reaches the other nodes.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use pushrail_api::v1;

use crate::context::RunContext;
use crate::faults::{Fault, FaultError, lasting, machine_error};
use crate::plan::TENANTS;
use crate::rng::SeededRng;
use crate::shim::OutboundFault;

const FAILURES: [(OutboundFault, &str); 4] = [
    (OutboundFault::LookupsFail, "name lookups fail"),
    (OutboundFault::LookupsTimeOut, "name lookups time out"),
    (OutboundFault::ConnectionsFail, "connections to receivers fail"),
    (
        OutboundFault::ConnectionsTimeOut,
        "connections to receivers time out",
    ),
];

/// Breaks one node's connections to the receivers, and makes new ones fail.
pub(super) struct OutboundNetworkFault;

#[async_trait]
impl Fault for OutboundNetworkFault {
    fn name(&self) -> &'static str {
        "outbound"
    }

    fn description(&self) -> &'static str {
        "makes one node's name lookups or connections to receivers fail or time out"
    }

    fn is_lasting(&self) -> bool {
        true
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        // A node suspects its own network only if several tenants are affected.
        let owners = rng.shuffle(tenants_by_owner(context).await.into_iter().collect());
        let Some((id, tenants)) = owners.into_iter().max_by_key(|(_, tenants)| tenants.len()) else {
            return Ok(());
        };
        let (Some(nodes), Some((failure, effect))) =
            (context.cluster.try_lock_nodes(&[id]), rng.pick(&FAILURES))
        else {
            return Ok(());
        };
        let text = format!(
            "{effect} on node {id}, which delivers for {} of the tenants",
            tenants.len()
        );
        let mut active = context.begin_fault(self.name(), text);
        for node in &nodes {
            node.shim()
                .set_outbound_fault(Some(failure))
                .map_err(machine_error)?;
            node.shim().break_outbound_connections().map_err(machine_error)?;
        }
        active.fault.no_outbound = Some(id);
        if tenants.len() == TENANTS.len() {
            lasting::hold(context, rng, &mut active, &[id]).await;
        } else {
            lasting::hold_briefly(rng).await;
        }
        for node in &nodes {
            node.shim().set_outbound_fault(None).map_err(machine_error)?;
        }
        Ok(())
    }
}

/// Returns the tenants for which each node delivers. A destination that cannot be read is skipped.
async fn tenants_by_owner(context: &RunContext) -> BTreeMap<u64, BTreeSet<&'static str>> {
    let mut owners: BTreeMap<u64, BTreeSet<_>> = BTreeMap::new();
    let Ok(client) = context.cluster.cluster_client() else {
        return owners;
    };
    for tenant in TENANTS {
        for spec in &context.destinations {
            let request = v1::GetDestinationRequest {
                tenant: tenant.to_owned(),
                destination: spec.destination.to_owned(),
                consistency: None,
            };
            if let Some(found) = client
                .get_destination(request)
                .await
                .unwrap_or_default()
                .destination
            {
                owners.entry(found.owner_node).or_default().insert(tenant);
            }
        }
    }
    owners
}
