//! Runs a destination's current routes and filters on stored events, as if the events were published now. The same code
//! counts a backfill and plans its steps, so the count matches what is sent.

use std::time::Duration;

use pushrail_adapters::payload;
use pushrail_machine::command::SelectedEvent;
use pushrail_machine::query::backfill::{self, BackfillCandidates};
use pushrail_machine::store::StoreReader;
use pushrail_model::event::Event;
use pushrail_model::ids::{DestinationNo, EventSeq, LogIndex, TenantId};
use pushrail_model::job::{SkipCounts, SkipReason};
use pushrail_model::limits;
use pushrail_model::route::DecisionReason;
use pushrail_model::tenant::Tenant;
use pushrail_raft::state::view::Freshness;
use pushrail_scripts::{ScriptError, ScriptEvent, ScriptPriority};
use tokio::time::Instant;

use crate::operations::ApiOperations;
use crate::operations::error::ApiError;
use crate::operations::routing::{FilterResults, TenantRouting};
use crate::transform;

/// The number of events that are read and filtered at a time.
const CHUNK_EVENTS: usize = 64;

/// The events to examine, and when to stop.
#[derive(Clone, Copy, Debug)]
pub(crate) struct BackfillSearch {
    pub(crate) destination: DestinationNo,
    /// The log positions to search. The start is inclusive and the end is exclusive.
    pub(crate) range: (EventSeq, EventSeq),
    /// The maximum number of events to select.
    pub(crate) events_max: usize,
    /// The search stops once the selected events' payloads have this size.
    pub(crate) bytes_max: usize,
    /// The search stops after this time, but examines at least one event.
    pub(crate) time_limit: Duration,
}

impl BackfillSearch {
    /// Returns a search for counting, which covers as many events as it can within `time_limit`.
    pub(crate) fn for_count(
        destination: DestinationNo,
        range: (EventSeq, EventSeq),
        time_limit: Duration,
    ) -> Self {
        Self {
            destination,
            range,
            events_max: limits::COUNT_READS_MAX,
            bytes_max: usize::MAX,
            time_limit,
        }
    }
}

/// The result of examining consecutive events.
#[derive(Debug, Default)]
pub(crate) struct BackfillSelection {
    /// The routing revision with which all of the events were examined.
    pub(crate) revision: Option<LogIndex>,
    pub(crate) events: Vec<SelectedEvent>,
    pub(crate) skipped: SkipCounts,
    /// The position after the last examined event.
    pub(crate) next: EventSeq,
    /// Whether the end of the range was reached.
    pub(crate) last: bool,
}

impl ApiOperations {
    /// Like [`ApiOperations::select_backfill_events`], but for an API call. Only a few such calls may run filters at a time.
    pub(crate) async fn count_backfill_events(
        &self,
        tenant: &TenantId,
        search: BackfillSearch,
    ) -> Result<BackfillSelection, ApiError> {
        let slot = self.inner.previews.try_acquire(tenant.as_str(), 1);
        let _slot = slot.ok_or(ApiError::Busy {
            resource: "backfill counts, previews and route tests in progress (at most 8 for one tenant)",
        })?;
        self.select_backfill_events(tenant, search).await
    }

    /// Examines events from the start of the range, until the range ends or the search reaches one of its limits.
    pub(crate) async fn select_backfill_events(
        &self,
        id: &TenantId,
        search: BackfillSearch,
    ) -> Result<BackfillSelection, ApiError> {
        let until = Instant::now() + search.time_limit;
        let mut found = BackfillSelection {
            next: search.range.0,
            ..BackfillSelection::default()
        };
        let mut bytes = 0;
        loop {
            let (routing, chunk) = self.read_backfill_candidates(id, search, found.next).await?;
            if *found.revision.get_or_insert(routing.revision) != routing.revision {
                return Ok(found);
            }
            let filtered = self.run_backfill_filters(id, &routing, &chunk, until).await?;
            let is_complete = filtered.len() == chunk.events.len();
            for ((event, skip_reason), filtered) in chunk.events.iter().zip(filtered) {
                if found.events.len() >= search.events_max || bytes >= search.bytes_max {
                    return Ok(found);
                }
                match select_route(&routing, event, *skip_reason, filtered) {
                    Ok(selected) => {
                        bytes += event.new.payload.bytes.len();
                        found.events.push(selected);
                    }
                    Err(reason) => found.skipped.increment(reason),
                }
                found.next = EventSeq {
                    position: event.id.seq.position + 1,
                    ..event.id.seq
                };
            }
            found.last = chunk.last && is_complete;
            if found.last || Instant::now() >= until {
                return Ok(found);
            }
        }
    }

    async fn read_backfill_candidates(
        &self,
        id: &TenantId,
        search: BackfillSearch,
        from: EventSeq,
    ) -> Result<(TenantRouting, BackfillCandidates), ApiError> {
        let this = self.clone();
        let now = self.replica().lease().state_time_now();
        let query = move |view: &dyn StoreReader, tenant: &Tenant| {
            let routing = this.inner.routing.get_for_tenant(view, tenant)?;
            let range = (from, search.range.1);
            let chunk =
                backfill::read_candidates(view, tenant, search.destination, range, CHUNK_EVENTS, now)?;
            Ok((routing.for_destination(search.destination), chunk))
        };
        Ok(self.query_tenant(Freshness::Local, id, query).await?.value)
    }

    /// Returns the results of each event's filters, or only those of the first events if `until` passes. No filter runs
    /// on an event that cannot be backfilled.
    async fn run_backfill_filters(
        &self,
        tenant: &TenantId,
        routing: &TenantRouting,
        chunk: &BackfillCandidates,
        until: Instant,
    ) -> Result<Vec<FilterResults>, ApiError> {
        let mut results = vec![FilterResults::new(); chunk.events.len()];
        let mut indexes = Vec::new();
        let mut events = Vec::new();
        for (index, (event, skip_reason)) in chunk.events.iter().enumerate() {
            let filters = routing.filters_for_type(&event.new.event_type, event.new.is_notice());
            if skip_reason.is_some() || filters.is_empty() {
                continue;
            }
            let Ok(payload) = payload::decompress(&event.new.payload) else {
                results[index] = vec![Err("the payload cannot be read".to_owned()); filters.len()];
                continue;
            };
            // As at publishing, filters do not see the event's id.
            let event = ScriptEvent {
                id: String::new(),
                ..transform::to_script_event(event, payload)
            };
            indexes.push(index);
            events.push((event, filters));
        }
        if events.is_empty() {
            return Ok(results);
        }
        let filter_results = self
            .inner
            .scripts
            .run_filters_until(tenant.as_str(), events, ScriptPriority::Background, until)
            .await;
        if let Some(unfinished) = indexes.get(filter_results.len()) {
            results.truncate(*unfinished);
        }
        for (index, filter_results) in indexes.into_iter().zip(filter_results) {
            for response in filter_results {
                results[index].push(match response {
                    Ok(passes) => Ok(passes),
                    Err(ScriptError::Unavailable(reason)) => return Err(ApiError::NotAccepted { reason }),
                    Err(error @ ScriptError::Failed { .. }) => Err(error.to_string()),
                });
            }
        }
        Ok(results)
    }
}

/// Returns the route that selects an event, or why the event is skipped. `routing` has only one destination's routes.
fn select_route(
    routing: &TenantRouting,
    event: &Event,
    skip_reason: Option<SkipReason>,
    filtered: FilterResults,
) -> Result<SelectedEvent, SkipReason> {
    let event_type = &event.new.event_type;
    let is_notice = event.new.is_notice();
    if skip_reason != Some(SkipReason::AlreadyRouted) && !routing.matches_type(event_type, is_notice) {
        return Err(SkipReason::NoRoute);
    }
    if let Some(reason) = skip_reason {
        return Err(reason);
    }
    let routed = routing.route_event(event_type, is_notice, filtered);
    let first = |reason| routed.decisions.iter().find(|decision| decision.reason == reason);
    let (decision, filter_error) = match (
        first(DecisionReason::Matched),
        first(DecisionReason::FilterFailed),
    ) {
        (Some(matched), _) => (matched, None),
        (None, Some(failed)) => (failed, routed.filter_errors.first().cloned()),
        (None, None) => return Err(SkipReason::Filtered),
    };
    Ok(SelectedEvent {
        seq: event.id.seq,
        route: decision.route,
        filter_error,
    })
}
