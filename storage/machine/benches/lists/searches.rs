//! Benchmarks the searches that support staff run: for an event with a known property, and for failed attempts.

use std::collections::BTreeMap;

use pushrail_machine::query::page::Page;
use pushrail_machine::query::{attempts, events};
use pushrail_machine::store::{Direction, StoreReader};
use pushrail_model::limits;
use pushrail_model::outcome::Cause;
use pushrail_model::time::{Span, Timestamp};

use crate::populated_store::RARE_DESTINATION;
use crate::{BenchQuery, QueryRunner, budget};

impl QueryRunner<'_> {
    pub(crate) fn search_queries(&self) -> Vec<(&'static str, BenchQuery<'_>)> {
        let any = attempts::AttemptFilter::default;
        let filters = [
            (
                "search for attempts: failed",
                attempts::AttemptFilter {
                    outcome: Some(attempts::OutcomeKind::Failed),
                    ..any()
                },
            ),
            (
                "search for attempts: a frequent status",
                attempts::AttemptFilter {
                    status: Some(401),
                    ..any()
                },
            ),
            (
                "search for attempts: a rare status",
                attempts::AttemptFilter {
                    status: Some(500),
                    ..any()
                },
            ),
            (
                "search for attempts: a cause of none",
                attempts::AttemptFilter {
                    cause: Some(Cause::Throttle),
                    ..any()
                },
            ),
            (
                "search for attempts: a rare destination",
                attempts::AttemptFilter {
                    destination: Some(RARE_DESTINATION),
                    ..any()
                },
            ),
            (
                "search for attempts: failed there",
                attempts::AttemptFilter {
                    destination: Some(RARE_DESTINATION),
                    outcome: Some(attempts::OutcomeKind::Failed),
                    ..any()
                },
            ),
        ];
        let mut searches: Vec<(&'static str, BenchQuery<'_>)> = Vec::new();
        for (label, filter) in filters {
            searches.push((
                label,
                Box::new(move |view, _| self.search_attempts(view, &filter)),
            ));
        }
        searches.push((
            "search for attempts: the last 5 minutes",
            Box::new(|view, _| {
                let now = pushrail_machine::query::cluster_time(view).unwrap();
                let since = now.minus(Span::from_secs(300));
                let newest = attempts::AttemptFilter {
                    since,
                    ..attempts::AttemptFilter::default()
                };
                self.search_attempts(view, &newest);
            }),
        ));
        searches.push((
            "search for events: an attribute",
            Box::new(|view, number| {
                let (order, accepted) = self.pick_attribute_and_time(view, number);
                let found = self.search_events(
                    view,
                    &events::EventFilter {
                        attributes: BTreeMap::from([("order".to_owned(), order)]),
                        ..events::EventFilter::default()
                    },
                );
                assert_eq!(found, [accepted]);
            }),
        ));
        searches.push((
            "search for events: an idempotency key",
            Box::new(|view, number| {
                let (order, accepted) = self.pick_attribute_and_time(view, number);
                let found = self.search_events(
                    view,
                    &events::EventFilter {
                        idempotency_key: Some(order),
                        ..events::EventFilter::default()
                    },
                );
                assert_eq!(found, [accepted]);
            }),
        ));
        searches.push((
            "search for events: no route matched",
            Box::new(|view, _| {
                let unrouted = events::EventFilter {
                    unrouted: true,
                    ..events::EventFilter::default()
                };
                self.search_events(view, &unrouted);
            }),
        ));
        searches
    }

    /// Returns the attribute value and acceptance time of a pseudo-random event.
    fn pick_attribute_and_time(&self, view: &dyn StoreReader, number: u64) -> (String, Timestamp) {
        let event = pushrail_machine::query::event::event(view, self.tenant_key.1, self.pick_event(number));
        let event = event.unwrap().unwrap();
        (event.new.details.attributes["order"].clone(), event.accepted)
    }

    fn search_attempts(&self, view: &dyn StoreReader, filter: &attempts::AttemptFilter) {
        collect_full_page(|from| {
            attempts::list(
                view,
                self.tenant_key,
                filter,
                Direction::Descending,
                from,
                &mut budget(),
            )
            .unwrap()
        });
    }

    fn search_events(&self, view: &dyn StoreReader, filter: &events::EventFilter) -> Vec<Timestamp> {
        collect_full_page(|from| {
            let show = |event: pushrail_model::event::Event| Some(event.accepted);
            events::list(
                view,
                self.tenant_key,
                filter,
                Direction::Descending,
                from,
                &mut budget(),
                show,
            )
            .unwrap()
        })
    }
}

/// Fetches pages with `fetch_page` until a default page's worth of rows has been collected or the list ends.
fn collect_full_page<T>(mut fetch_page: impl FnMut(Option<&[u8]>) -> Page<T>) -> Vec<T> {
    let mut found = Vec::new();
    let mut next = None::<Vec<u8>>;
    loop {
        let page = fetch_page(next.as_deref());
        found.extend(page.rows);
        next = page.next;
        if next.is_none() || found.len() >= limits::PAGE_DEFAULT {
            return found;
        }
    }
}
