//! Benchmarks the searches that support staff run: for an event with a known property, and for failed attempts.

use std::collections::BTreeMap;

use pushrail_machine::query::page::Page;
use pushrail_machine::query::{attempts, events};
use pushrail_machine::store::{Direction, Read};
use pushrail_model::limits;
use pushrail_model::outcome::Cause;
use pushrail_model::time::{Span, Timestamp};

use crate::filled::RARE;
use crate::{Asker, Question, budget};

impl Asker<'_> {
    pub(crate) fn searches(&self) -> Vec<(&'static str, Question<'_>)> {
        let any = attempts::Filter::default;
        let filters = [
            (
                "search for attempts: failed",
                attempts::Filter {
                    outcome: Some(attempts::Came::Failed),
                    ..any()
                },
            ),
            (
                "search for attempts: a frequent status",
                attempts::Filter {
                    status: Some(401),
                    ..any()
                },
            ),
            (
                "search for attempts: a rare status",
                attempts::Filter {
                    status: Some(500),
                    ..any()
                },
            ),
            (
                "search for attempts: a cause of none",
                attempts::Filter {
                    cause: Some(Cause::Throttle),
                    ..any()
                },
            ),
            (
                "search for attempts: a rare destination",
                attempts::Filter {
                    destination: Some(RARE),
                    ..any()
                },
            ),
            (
                "search for attempts: failed there",
                attempts::Filter {
                    destination: Some(RARE),
                    outcome: Some(attempts::Came::Failed),
                    ..any()
                },
            ),
        ];
        let mut searches: Vec<(&'static str, Question<'_>)> = Vec::new();
        for (what, filter) in filters {
            searches.push((what, Box::new(move |view, _| self.search(view, &filter))));
        }
        searches.push((
            "search for attempts: the last 5 minutes",
            Box::new(|view, _| {
                let now = pushrail_machine::query::clock(view).unwrap();
                let since = now.minus(Span::from_secs(300));
                let newest = attempts::Filter {
                    since,
                    ..attempts::Filter::default()
                };
                self.search(view, &newest);
            }),
        ));
        searches.push((
            "search for events: an attribute",
            Box::new(|view, number| {
                let (order, accepted) = self.known(view, number);
                let found = self.events(
                    view,
                    &events::Filter {
                        attributes: BTreeMap::from([("order".to_owned(), order)]),
                        ..events::Filter::default()
                    },
                );
                assert_eq!(found, [accepted]);
            }),
        ));
        searches.push((
            "search for events: an idempotency key",
            Box::new(|view, number| {
                let (order, accepted) = self.known(view, number);
                let found = self.events(
                    view,
                    &events::Filter {
                        idempotency_key: Some(order),
                        ..events::Filter::default()
                    },
                );
                assert_eq!(found, [accepted]);
            }),
        ));
        searches.push((
            "search for events: no route matched",
            Box::new(|view, _| {
                let unrouted = events::Filter {
                    unrouted: true,
                    ..events::Filter::default()
                };
                self.events(view, &unrouted);
            }),
        ));
        searches
    }

    /// Returns the attribute value and acceptance time of a pseudo-random event.
    fn known(&self, view: &dyn Read, number: u64) -> (String, Timestamp) {
        let event = pushrail_machine::query::event::event(view, self.of.1, self.event(number));
        let event = event.unwrap().unwrap();
        (event.new.details.attributes["order"].clone(), event.accepted)
    }

    fn search(&self, view: &dyn Read, filter: &attempts::Filter) {
        whole(|from| {
            attempts::list(view, self.of, filter, Direction::Descending, from, &mut budget()).unwrap()
        });
    }

    fn events(&self, view: &dyn Read, filter: &events::Filter) -> Vec<Timestamp> {
        whole(|from| {
            let show = |event: pushrail_model::event::Event| Some(event.accepted);
            events::list(
                view,
                self.of,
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

/// Fetches pages with `ask` until a default page's worth of rows has been collected or the list ends.
fn whole<T>(mut ask: impl FnMut(Option<&[u8]>) -> Page<T>) -> Vec<T> {
    let (mut found, mut next) = (Vec::new(), None::<Vec<u8>>);
    loop {
        let page = ask(next.as_deref());
        found.extend(page.rows);
        next = page.next;
        if next.is_none() || found.len() >= limits::PAGE_DEFAULT {
            return found;
        }
    }
}
