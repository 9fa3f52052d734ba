//! Measures list and explain queries on RocksDB while entries are being applied, with 10,000 and with 1,000,000 stored
//! attempts (set `ATTEMPTS=…` for another number). The times depend on the machine. On any machine, they should hardly
//! grow with the stored data, and a filter that matches nothing should read a bounded number of rows. A "search"
//! follows cursors, as the command line does, until it has a full page or reaches the end.

#![allow(
    clippy::print_stdout,
    clippy::unwrap_used,
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a benchmark prints its results"
)]

mod populated_store;
mod searches;

use std::collections::BTreeMap;
use std::hint::black_box;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use pushrail_machine::query::page::{Page, PageBudget};
use pushrail_machine::query::{attempts, config, dead_letters, deliveries, event};
use pushrail_machine::store::{Direction, StoreReader};
use pushrail_model::ids::{DestinationNo, EventId, TenantNo};
use pushrail_model::limits;
use pushrail_model::outcome::Cause;
use pushrail_model::shard::Partition;
use pushrail_model::time::Span;

use crate::populated_store::PopulatedStore;

/// How often each query is run.
const RUNS_PER_QUERY: u64 = 200;
/// The number of attempts in the small baseline store.
const BASELINE_ATTEMPTS: usize = 10_000;
/// The interval between the writes that run in the background during the measurement. Each write stores
/// [`BACKGROUND_WRITE_EVENTS`] events and as many attempts.
const BACKGROUND_WRITE_INTERVAL: Duration = Duration::from_millis(50);
const BACKGROUND_WRITE_EVENTS: usize = 64;

fn main() {
    if std::env::args().any(|argument| argument == "--list") {
        // Test runners call every binary with `--list` to discover its tests. This benchmark has no tests to list.
        return;
    }
    let many = std::env::var("ATTEMPTS").map_or(1_000_000, |number| number.parse().unwrap());
    let few = measure(BASELINE_ATTEMPTS);
    let many_latencies = measure(many);
    println!(
        "{:<44} {:>12} {:>12} {:>12} {:>8}",
        "median of a call, while entries are applied",
        format!("{BASELINE_ATTEMPTS}"),
        format!("{many}"),
        "99 % below",
        "ratio"
    );
    for (label, (median, high)) in &many_latencies {
        let (before, _) = few[label];
        println!(
            "{label:<44} {:>12} {:>12} {:>12} {:>8.1}",
            format!("{before:.1?}"),
            format!("{median:.1?}"),
            format!("{high:.1?}"),
            median.as_secs_f64() / before.as_secs_f64()
        );
    }
}

type QueryLatencies = BTreeMap<&'static str, (Duration, Duration)>;

fn measure(count: usize) -> QueryLatencies {
    let started_at = Instant::now();
    let mut filled = PopulatedStore::with_attempts(count);
    println!("{count} attempts stored in {:.1?}", started_at.elapsed());
    let store = filled.store.clone();
    let tenant_key = filled.tenant_key();
    let ids = filled.ids.clone();
    let ended = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            while !ended.load(Ordering::Relaxed) {
                let started_at = Instant::now();
                filled.accept_and_record(BACKGROUND_WRITE_EVENTS);
                thread::sleep(BACKGROUND_WRITE_INTERVAL.saturating_sub(started_at.elapsed()));
            }
        });
        let runner = QueryRunner {
            tenant_key,
            ids: &ids,
        };
        let mut latencies = QueryLatencies::new();
        for (label, run_query) in runner.list_queries().into_iter().chain(runner.search_queries()) {
            let mut times: Vec<Duration> = (0..RUNS_PER_QUERY)
                .map(|number| {
                    let view = store.view();
                    let started_at = Instant::now();
                    run_query(&view, number);
                    started_at.elapsed()
                })
                .collect();
            times.sort();
            let at = |percent: usize| times[times.len() * percent / 100];
            latencies.insert(label, (at(50), at(99)));
        }
        ended.store(true, Ordering::Relaxed);
        latencies
    })
}

/// Runs queries as the API does: it fetches one page of the default size, and makes the additional lookups for each
/// row.
struct QueryRunner<'a> {
    tenant_key: (Partition, TenantNo),
    ids: &'a [EventId],
}

type BenchQuery<'a> = Box<dyn Fn(&dyn StoreReader, u64) + 'a>;

impl QueryRunner<'_> {
    fn list_queries(&self) -> Vec<(&'static str, BenchQuery<'_>)> {
        let destination = |number: u64| {
            Some(DestinationNo(
                u32::try_from(number % populated_store::DESTINATIONS).unwrap() + 1,
            ))
        };
        let none = attempts::AttemptFilter::default;
        let pending = deliveries::DeliveryFilter::default;
        let letters = dead_letters::DeadLetterFilter::default;
        vec![
            (
                "events explain",
                Box::new(|view, number| self.explain(view, number)),
            ),
            (
                "attempts list, of a tenant",
                Box::new(move |view, _| self.list_attempts(view, none())),
            ),
            (
                "attempts list, of a destination",
                Box::new(move |view, number| {
                    self.list_attempts(
                        view,
                        attempts::AttemptFilter {
                            destination: destination(number),
                            ..none()
                        },
                    );
                }),
            ),
            (
                "attempts list, in a span of time",
                Box::new(move |view, number| {
                    let since = self.accepted_at(view, number);
                    self.list_attempts(
                        view,
                        attempts::AttemptFilter {
                            since,
                            until: since.plus(Span::HOUR),
                            ..none()
                        },
                    );
                }),
            ),
            (
                "attempts list, one in twenty matches",
                Box::new(move |view, _| {
                    self.list_attempts(
                        view,
                        attempts::AttemptFilter {
                            cause: Some(Cause::Auth),
                            ..none()
                        },
                    );
                }),
            ),
            (
                "attempts list, nothing matches",
                Box::new(move |view, _| {
                    self.list_attempts(
                        view,
                        attempts::AttemptFilter {
                            cause: Some(Cause::Throttle),
                            ..none()
                        },
                    );
                }),
            ),
            (
                "attempts list, no event of the type",
                Box::new(move |view, _| {
                    let event_type = Some("no.such".parse().unwrap());
                    self.list_attempts(view, attempts::AttemptFilter { event_type, ..none() });
                }),
            ),
            (
                "deliveries list, of a tenant",
                Box::new(move |view, _| self.list_deliveries(view, pending())),
            ),
            (
                "deliveries list, of a destination",
                Box::new(move |view, number| {
                    self.list_deliveries(
                        view,
                        deliveries::DeliveryFilter {
                            destination: destination(number),
                            ..pending()
                        },
                    );
                }),
            ),
            (
                "deliveries list, in a span of time",
                Box::new(move |view, number| {
                    let since = self.accepted_at(view, number);
                    self.list_deliveries(
                        view,
                        deliveries::DeliveryFilter {
                            since,
                            until: since.plus(Span::HOUR),
                            ..pending()
                        },
                    );
                }),
            ),
            (
                "deliveries list, the dead of a destination",
                Box::new(move |view, number| {
                    let state = Some(deliveries::DeliveryStatus::Dead);
                    self.list_deliveries(
                        view,
                        deliveries::DeliveryFilter {
                            destination: destination(number),
                            state,
                            ..pending()
                        },
                    );
                }),
            ),
            (
                "deliveries list, nothing matches",
                Box::new(move |view, _| {
                    let state = Some(deliveries::DeliveryStatus::Discarded);
                    self.list_deliveries(view, deliveries::DeliveryFilter { state, ..pending() });
                }),
            ),
            (
                "dlq list, of a tenant",
                Box::new(move |view, _| self.list_dead_letters(view, letters())),
            ),
            (
                "dlq list, of a destination and a cause",
                Box::new(move |view, number| {
                    let cause = Some(Cause::Missing);
                    self.list_dead_letters(
                        view,
                        dead_letters::DeadLetterFilter {
                            destination: destination(number),
                            cause,
                            ..letters()
                        },
                    );
                }),
            ),
            (
                "dlq list, nothing matches",
                Box::new(move |view, _| {
                    self.list_dead_letters(
                        view,
                        dead_letters::DeadLetterFilter {
                            cause: Some(Cause::Throttle),
                            ..letters()
                        },
                    );
                }),
            ),
            (
                "dlq list, by cause",
                Box::new(|view, _| {
                    let page =
                        dead_letters::count_by_cause(view, self.tenant_key, None, None, limits::PAGE_DEFAULT)
                            .unwrap();
                    assert!(!page.rows.is_empty(), "causes are counted");
                }),
            ),
        ]
    }

    /// Returns a pseudo-random event. Consecutive values of `number` select events that are far apart in the store.
    fn pick_event(&self, number: u64) -> EventId {
        let index = number.wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 16;
        self.ids[usize::try_from(index).unwrap() % self.ids.len()]
    }

    fn accepted_at(&self, view: &dyn StoreReader, number: u64) -> pushrail_model::time::Timestamp {
        event::event(view, self.tenant_key.1, self.pick_event(number))
            .unwrap()
            .unwrap()
            .accepted
    }

    fn explain(&self, view: &dyn StoreReader, number: u64) {
        let explained =
            event::load_with_delivery_history(view, self.tenant_key.1, self.pick_event(number), usize::MAX)
                .unwrap()
                .unwrap();
        assert_eq!(explained.deliveries[0].attempts.len(), 1);
        black_box(explained);
    }

    fn list_attempts(&self, view: &dyn StoreReader, filter: attempts::AttemptFilter) {
        let page = attempts::list(
            view,
            self.tenant_key,
            &filter,
            Direction::Descending,
            None,
            &mut budget(),
        )
        .unwrap();
        for record in &page.rows {
            let key = record.attempt.delivery;
            black_box(pushrail_machine::query::delivery::delivery(view, &key).unwrap());
        }
        self.look_up_destinations(view, &page);
    }

    fn list_deliveries(&self, view: &dyn StoreReader, filter: deliveries::DeliveryFilter) {
        let page = deliveries::list(
            view,
            self.tenant_key,
            &filter,
            Direction::Descending,
            None,
            &mut budget(),
        )
        .unwrap();
        self.look_up_destinations(view, &page);
    }

    fn list_dead_letters(&self, view: &dyn StoreReader, filter: dead_letters::DeadLetterFilter) {
        let page = dead_letters::list(
            view,
            self.tenant_key,
            &filter,
            Direction::Descending,
            None,
            &mut budget(),
        )
        .unwrap();
        assert!(page.rows.iter().all(|letter| letter.event_type.is_some()));
        self.look_up_destinations(view, &page);
    }

    /// Looks up the destinations' names, as a service does to display a page.
    fn look_up_destinations<T>(&self, view: &dyn StoreReader, page: &Page<T>) {
        let (partition, tenant) = self.tenant_key;
        for number in 1..=populated_store::DESTINATIONS {
            let number = DestinationNo(u32::try_from(number).unwrap());
            black_box(config::destination_by_number(view, partition, tenant, number).unwrap());
        }
        black_box(page);
    }
}

fn budget() -> PageBudget {
    PageBudget {
        rows: limits::PAGE_DEFAULT,
        reads: limits::LIST_READS_MAX,
    }
}
