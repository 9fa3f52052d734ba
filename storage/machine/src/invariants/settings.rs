//! Checks tenants, destinations and routes, the rows that remain after they are removed, and the change log.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::limits;
use pushrail_model::shard::Partition;

use crate::invariants::{DestinationShards, InvariantChecker, all_keys, all_rows, key_set};
use crate::keys::{
    ChangeByTimeKey, ChangeKey, DeadLetterKey, DestinationCountsKey, DestinationKey, DestinationNameKey,
    DueKey, PreviousRouteKey, RemovalKey, RequestExpiryKey, RequestKey, RouteKey, TenantKey, TenantNameKey,
    TenantRemovalKey,
};
use crate::query::{api_keys, removals};
use crate::store::{KeyRange, StoreError, StoreReader};
use crate::tables::cluster::{cluster_time, next_tenant_initial_values};
use crate::tables::names::DestinationNameRow;

/// Checks that ids map to the right objects and that the tenants' counts are correct. Returns each destination's shard.
pub(super) fn check_destinations(
    check: &mut InvariantChecker,
    read: &dyn StoreReader,
) -> Result<DestinationShards, StoreError> {
    check_tenants(check, read)?;
    check_tenant_removals(check, read)?;
    check_previous_settings(check, read)?;
    let mut targets = DestinationShards::new();
    let mut expected = BTreeMap::new();
    let restored = crate::query::restore_origin(read)?.is_some();
    for (key, destination) in all_rows::<DestinationKey>(read)? {
        check.record_violation_unless(
            destination.state.is_on_hold() == destination.held_since.is_some()
                || (restored && !destination.state.is_on_hold()),
            || {
                format!(
                    "destination {} must have `held_since` set if and only if it is not active",
                    destination.id
                )
            },
        );
        check.record_violation_unless(
            destination.previous.len() <= limits::PREVIOUS_CREDENTIALS_MAX,
            || format!("destination {} has too many previous credentials", destination.id),
        );
        targets.insert((key.partition, key.tenant, key.destination), destination.shard);
        if destination.is_removed() {
            let bare = destination.spec.credential.is_empty() && destination.previous.is_empty();
            check.record_violation_unless(bare, || {
                format!("removed destination {} still has a credential", destination.id)
            });
            continue;
        }
        let name = DestinationNameKey {
            partition: key.partition,
            tenant: key.tenant,
            id: destination.id,
        };
        expected.insert(name, key.destination);
    }
    let found = all_rows::<DestinationNameKey>(read)?;
    let found: BTreeMap<_, _> = found
        .into_iter()
        .map(|(name, DestinationNameRow(number))| (name, number))
        .collect();
    check.record_violation_unless(found == expected, || {
        "the `DestinationNames` table does not match the stored destinations".to_owned()
    });
    Ok(targets)
}

fn check_tenants(check: &mut InvariantChecker, read: &dyn StoreReader) -> Result<(), StoreError> {
    let destinations = all_rows::<DestinationKey>(read)?;
    let routes = all_rows::<RouteKey>(read)?;
    let mut names = BTreeSet::new();
    for (key, tenant) in &all_rows::<TenantKey>(read)? {
        let counted = (
            destinations
                .iter()
                .filter(|(other, row)| {
                    (other.partition, other.tenant) == (key.partition, key.tenant) && !row.is_removed()
                })
                .count(),
            routes
                .iter()
                .filter(|(other, _)| (other.partition, other.tenant) == (key.partition, key.tenant))
                .count(),
        );
        check.record_violation_unless(
            counted == (tenant.destinations as usize, tenant.routes as usize),
            || {
                format!(
                    "the counters of tenant {} differ from its actual numbers of destinations and routes, {counted:?}",
                    tenant.id
                )
            },
        );
        check.record_violation_unless(Partition::for_tenant(&tenant.id) == key.partition, || {
            format!("tenant {} is stored in the wrong partition", tenant.id)
        });
        match tenant.removed {
            None => {
                names.insert(TenantNameKey {
                    id: tenant.id.clone(),
                });
            }
            Some(_) => check.record_violation_unless(counted == (0, 0), || {
                format!(
                    "tenant {} was removed, but still has destinations or routes",
                    tenant.id
                )
            }),
        }
    }
    check.expect_same_keys(
        "tenant names",
        &names,
        &key_set(&all_rows::<TenantNameKey>(read)?),
    );
    Ok(())
}

/// Checks that a tenant has a removal progress row if and only if it is being removed. Also checks that no step skipped
/// an object, and that no API key outlives its tenant.
fn check_tenant_removals(check: &mut InvariantChecker, read: &dyn StoreReader) -> Result<(), StoreError> {
    let range = KeyRange::prefix(&[removals::TENANT_REMOVALS_TAG]);
    let running: BTreeMap<_, _> = crate::tables::read_rows::<TenantRemovalKey>(read, range, usize::MAX)?
        .into_iter()
        .map(|(key, removal)| ((key.partition, key.tenant), removal))
        .collect();
    let mut may_have_keys = BTreeSet::new();
    for (key, tenant) in all_rows::<TenantKey>(read)? {
        let removal = running.get(&(key.partition, key.tenant));
        let is_valid = tenant.deleting == removal.is_some() && !(tenant.deleting && tenant.removed.is_some());
        check.record_violation_unless(is_valid, || {
            format!("the deletion state of {tenant:?} does not match its removal row {removal:?}")
        });
        if tenant.removed.is_none() && removal.is_none_or(|removal| !removal.keys_revoked) {
            may_have_keys.insert(tenant.id);
        }
    }
    for (key, destination) in all_rows::<DestinationKey>(read)? {
        let removal = running.get(&(key.partition, key.tenant));
        let is_ahead = removal.is_none_or(|removal| key.destination >= removal.next_destination);
        check.record_violation_unless(is_ahead || destination.is_removed(), || {
            format!("the destination {key:?} was skipped by the removal of its tenant")
        });
    }
    for key in api_keys::list_all(read)? {
        let is_valid = key.tenant.as_ref().is_none_or(|id| may_have_keys.contains(id));
        check.record_violation_unless(is_valid, || format!("API key {} still exists, although its tenant is missing, was removed or has had its keys revoked", key.id));
    }
    Ok(())
}

/// Checks that each `DestinationRemoval` row belongs to a removed destination, and that a removed destination without
/// such a row has no open deliveries. Also checks that the numbers of objects are not reused, and that the change log
/// matches its index by time.
pub(super) fn check_removals_and_changes(
    check: &mut InvariantChecker,
    read: &dyn StoreReader,
) -> Result<(), StoreError> {
    let removals: BTreeSet<_> = key_set(&all_rows::<RemovalKey>(read)?);
    let mut removed = BTreeSet::new();
    for (key, _) in all_rows::<DestinationKey>(read)?
        .into_iter()
        .filter(|(_, row)| row.is_removed())
    {
        let removal = RemovalKey {
            partition: key.partition,
            tenant: key.tenant,
            destination: key.destination,
        };
        let counts = DestinationCountsKey {
            partition: key.partition,
            tenant: key.tenant,
            destination: key.destination,
        };
        let counts = crate::tables::get(read, &counts)?.unwrap_or_default();
        let is_drained = (counts.scheduled, counts.dead) == (0, 0);
        check.record_violation_unless(is_drained || removals.contains(&removal), || {
            format!("{key:?} was removed and still has scheduled or dead deliveries, but has no `DestinationRemoval` row to get \
                 them cancelled")
        });
        removed.insert(removal);
    }
    for removal in removals.difference(&removed) {
        check
            .violations
            .push(format!("{removal:?} does not belong to a removed destination"));
    }
    check_removal_cursors(check, read)?;

    let current: BTreeSet<_> = all_rows::<RouteKey>(read)?
        .into_iter()
        .map(|(key, route)| (key.partition, key.tenant, route.number))
        .collect();
    for key in key_set(&all_rows::<PreviousRouteKey>(read)?) {
        check.record_violation_unless(!current.contains(&(key.partition, key.tenant, key.route)), || {
            format!("the former route {key:?} has the same number as a current route")
        });
    }
    check_removed_object_versions(check, read)?;
    check_request_expiry_index(check, read)?;

    let changes = key_set(&all_rows::<ChangeKey>(read)?);
    let expected = changes.iter().map(ChangeKey::time_index_key).collect();
    check.expect_same_keys("changes by time", &expected, &all_keys::<ChangeByTimeKey>(read)?);
    Ok(())
}

/// Checks that the cancellation of a removed destination's deliveries has not left an open delivery behind its saved
/// position. That position only moves forward, so such a delivery would never be cancelled.
fn check_removal_cursors(check: &mut InvariantChecker, read: &dyn StoreReader) -> Result<(), StoreError> {
    let removals: BTreeMap<_, _> = all_rows::<RemovalKey>(read)?.into_iter().collect();
    let removal_of = |partition, tenant, destination| {
        removals.get(&RemovalKey {
            partition,
            tenant,
            destination,
        })
    };
    for key in all_keys::<DueKey>(read)? {
        let removal = removal_of(key.shard.partition(), key.tenant, key.destination);
        let ahead = removal.is_none_or(|removal| (key.due, key.seq) >= removal.waiting);
        check.record_violation_unless(ahead, || {
            format!(
                "the delivery {key:?} is still scheduled, because the removal of its destination skipped it"
            )
        });
    }
    for key in key_set(&all_rows::<DeadLetterKey>(read)?) {
        let removal = removal_of(key.partition, key.tenant, key.destination);
        let ahead = removal.is_none_or(|removal| (key.died, key.seq) >= removal.dead);
        check.record_violation_unless(ahead, || {
            format!("the dead letter {key:?} still exists, because the removal of its destination skipped it")
        });
    }
    Ok(())
}

/// Checks that replaced settings belong to an earlier version of a destination, and to a tenant that still exists.
fn check_previous_settings(check: &mut InvariantChecker, read: &dyn StoreReader) -> Result<(), StoreError> {
    for key in crate::tables::previous_settings::all_keys(read)? {
        let destination_key = DestinationKey {
            partition: key.partition,
            tenant: key.tenant,
            destination: key.destination,
        };
        let is_earlier =
            crate::tables::get(read, &destination_key)?.is_some_and(|now| key.version < now.version);
        let owner = TenantKey {
            partition: key.partition,
            tenant: key.tenant,
        };
        let has_tenant = crate::tables::get(read, &owner)?.is_some_and(|tenant| tenant.removed.is_none());
        check.record_violation_unless(is_earlier && has_tenant, || {
            format!(
                "{key:?} belongs to a removed tenant, or is not an earlier version of a stored destination"
            )
        });
    }
    Ok(())
}

/// Checks that `spent_version` covers the versions of all removed objects. A new object starts above `spent_version`,
/// so it never repeats a version of an earlier object with the same id.
fn check_removed_object_versions(
    check: &mut InvariantChecker,
    read: &dyn StoreReader,
) -> Result<(), StoreError> {
    let mut spent = BTreeMap::new();
    for (key, tenant) in all_rows::<TenantKey>(read)? {
        let next = next_tenant_initial_values(read, key.partition)?;
        check.record_violation_unless(key.tenant < next.number, || {
            format!("the number of {key:?} would be assigned again to a new tenant")
        });
        let highest = tenant.version.max(tenant.spent_version);
        check.record_violation_unless(tenant.removed.is_none() || highest <= next.spent_version, || {
            format!(
                "the removed tenant {key:?} used versions up to {highest}, above `spent_version` in {next:?}"
            )
        });
        spent.insert((key.partition, key.tenant), tenant.spent_version);
    }
    let spent_version = |tenant_key| spent.get(&tenant_key).copied().unwrap_or_default();
    for (key, destination) in all_rows::<DestinationKey>(read)? {
        let is_valid = destination.credential_version <= destination.version
            && (!destination.is_removed()
                || destination.version <= spent_version((key.partition, key.tenant)));
        check.record_violation_unless(is_valid, || {
            format!(
                "{key:?} has version {}, which is below its credential's version {}, or is above its tenant's \
                 `spent_version` although the destination was removed",
                destination.version, destination.credential_version
            )
        });
    }
    for (key, route) in all_rows::<RouteKey>(read)? {
        check.record_violation_unless(route.first <= route.number, || {
            format!(
                "the route {key:?} has the number {}, which is below the number {} that it was created with",
                route.number, route.first
            )
        });
    }
    Ok(())
}

/// Checks that each stored request result has a row in the expiry index.
fn check_request_expiry_index(
    check: &mut InvariantChecker,
    read: &dyn StoreReader,
) -> Result<(), StoreError> {
    let now = cluster_time(read)?;
    let known = all_rows::<RequestKey>(read)?;
    for (key, request) in &known {
        let is_valid = !key.id.is_empty() && request.at <= now && request.result.version > 0;
        check.record_violation_unless(is_valid, || {
            format!("the stored request {key:?} has an empty id, a future time or version 0: {request:?}")
        });
    }
    let expected = known.iter().map(|(key, row)| key.expiry_key(row.at)).collect();
    check.expect_same_keys(
        "expiry index of requests",
        &expected,
        &all_keys::<RequestExpiryKey>(read)?,
    );
    Ok(())
}

/// Checks that the version of the object with a given id never decreases, even if a new object reuses the id.
pub(super) fn check_versions_increase(
    check: &mut InvariantChecker,
    before: &dyn StoreReader,
    after: &dyn StoreReader,
) -> Result<(), StoreError> {
    let then = versions_by_name(before)?;
    let now = versions_by_name(after)?;
    for (name, (was, old)) in then {
        let Some((is, new)) = now.get(&name) else {
            continue;
        };
        let rises = if was == *is { *new >= old } else { *new > old };
        check.record_violation_unless(rises, || {
            format!("the version of {name:?} decreased or was reused: {old} ({was:?}) became {new} ({is:?})")
        });
    }
    Ok(())
}

/// The tenant's id, the kind of object and the object's id.
type ObjectName = (String, &'static str, String);
/// The tenant's internal number, the object's internal number, and the object's version.
type ObjectVersion = ((u32, u32), u64);

/// Returns the object that currently has each id, and its version.
fn versions_by_name(read: &dyn StoreReader) -> Result<BTreeMap<ObjectName, ObjectVersion>, StoreError> {
    let mut found = BTreeMap::new();
    let mut tenants = BTreeMap::new();
    for (key, tenant) in all_rows::<TenantKey>(read)? {
        tenants.insert((key.partition, key.tenant), tenant.id.to_string());
        if tenant.removed.is_none() {
            let name = (tenant.id.to_string(), "tenant", String::new());
            found.insert(name, ((key.tenant.0, 0), tenant.version));
        }
    }
    let tenant_name = |tenant_key| tenants.get(&tenant_key).cloned().unwrap_or_default();
    for (key, destination) in all_rows::<DestinationKey>(read)? {
        if !destination.is_removed() {
            let tenant = tenant_name((key.partition, key.tenant));
            let name = (tenant, "destination", destination.id.to_string());
            found.insert(name, ((key.tenant.0, key.destination.0), destination.version));
        }
    }
    for (key, route) in all_rows::<RouteKey>(read)? {
        let name = (
            tenant_name((key.partition, key.tenant)),
            "route",
            key.id.to_string(),
        );
        found.insert(name, ((key.tenant.0, route.first.0), route.version));
    }
    Ok(found)
}
