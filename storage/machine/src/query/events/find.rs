//! Finds events from incomplete information, without a dedicated index. It finds the tenant that an event id belongs
//! to, and the attribute names under which a given value is indexed.

use std::collections::BTreeSet;

use pushrail_model::event::Event;
use pushrail_model::ids::{EventId, TenantId, TenantNo};
use pushrail_model::limits;
use pushrail_model::search::strip_number_sign;
use pushrail_model::shard::Partition;

use crate::event_index::SearchTerm;
use crate::keys::{EventKey, TenantKey, prefix};
use crate::query::events::position::stored_range;
use crate::query::events::search::first_match;
use crate::query::events::{EventFilter, list};
use crate::query::page::PageBudget;
use crate::store::{Direction, KeyRange, StoreError, StoreReader};
use crate::tables::{self, continue_if};

/// The maximum number of attribute names under which a value is looked up. Each name costs up to three index seeks.
const NAMES_MAX: usize = 64;

/// The result of looking for an event's tenant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TenantLookup {
    /// This tenant has the event.
    Tenant(TenantId),
    /// No tenant has the event, or its tenant was removed.
    Missing,
    /// The search reached its limit without finding the event, because the event's partition has too many tenants.
    TooManyTenants,
}

/// Looks for an event in each tenant of the partition that its id names, newest tenant first.
pub fn find_tenant(read: &dyn StoreReader, id: EventId) -> Result<TenantLookup, StoreError> {
    let mut lookup = TenantLookup::Missing;
    let mut probes = 0;
    let tenants = KeyRange::prefix(&prefix(&[&id.partition])).descending();
    tables::scan_keys(read, tenants, |key: TenantKey| {
        if probes == limits::SEARCH_TENANTS_MAX {
            lookup = TenantLookup::TooManyTenants;
            return Ok(continue_if(false));
        }
        probes += 1;
        if !tables::exists(read, &EventKey::from_id(key.tenant, id))? {
            return Ok(continue_if(true));
        }
        let tenant = tables::get(read, &key)?.filter(|tenant| tenant.removed.is_none());
        lookup = tenant.map_or(TenantLookup::Missing, |tenant| TenantLookup::Tenant(tenant.id));
        Ok(continue_if(false))
    })?;
    Ok(lookup)
}

/// Returns the queries, such as `order=17`, that match indexed events for `text`, a value without an attribute name.
/// The search index is keyed by name and value, so the value is looked up under each attribute name of the tenant's
/// newest events.
pub fn attribute_queries_for_value(
    read: &dyn StoreReader,
    tenant_key: (Partition, TenantNo),
    text: &str,
) -> Result<Vec<String>, StoreError> {
    let mut budget = PageBudget {
        rows: limits::LIST_READS_MAX,
        reads: limits::LIST_READS_MAX,
    };
    let mut names = BTreeSet::new();
    let note = |event: Event| {
        let remaining = NAMES_MAX - names.len();
        names.extend(event.new.details.attributes.into_keys().take(remaining));
        Some(())
    };
    let any = EventFilter::default();
    list(
        read,
        tenant_key,
        &any,
        Direction::Descending,
        None,
        &mut budget,
        note,
    )?;

    let all = stored_range(read, tenant_key)?.descending();
    let lowercase = text.to_ascii_lowercase();
    let mut queries = Vec::new();
    for value in BTreeSet::from([text, strip_number_sign(text), lowercase.as_str()]) {
        for name in &names {
            if first_match(read, tenant_key, SearchTerm::Attribute(name, value).hash(), &all)?.is_some() {
                queries.push(format!("{name}={value}"));
            }
        }
        if first_match(read, tenant_key, SearchTerm::IdempotencyKey(value).hash(), &all)?.is_some() {
            queries.push(format!("key:{value}"));
        }
    }
    Ok(queries)
}
