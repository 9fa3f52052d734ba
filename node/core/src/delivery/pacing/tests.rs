//! Tests pacing with a sender that starts each request as early as it may.

use std::ops::Range;

use pushrail_model::limits::FAILING_FOR;

use super::*;
use crate::delivery::request_result::RequestSignal::{Failed, Succeeded, Throttled, Unreachable};

const LIMITS: PacingLimits = PacingLimits {
    rate: 0,
    longest_delay: Span::HOUR,
};

#[derive(Default)]
struct Sender {
    pacer: Pacer,
    now: Timestamp,
    tried: BTreeSet<u64>,
}

impl Sender {
    fn start(&mut self, index: u64, signal: RequestSignal) -> RequestResult {
        self.now = self.now.max(self.pacer.next_allowed_at());
        self.pacer.record_sent(1, LIMITS, self.now);
        RequestResult {
            signal,
            started: self.now,
            ended: self.now.plus(Span(1)),
            events: vec![EventSeq { index, position: 0 }],
            is_retry: !self.tried.insert(index),
        }
    }

    /// Returns the milliseconds until the next request is allowed.
    fn finish(&mut self, result: &RequestResult) -> u64 {
        self.now = result.ended;
        self.pacer.record_result(Some(result));
        self.pacer.next_allowed_at().since(self.now).0.div_ceil(1000)
    }

    fn send(&mut self, events: Range<u64>, signal: RequestSignal) -> Vec<u64> {
        let send_one = |index| {
            let result = self.start(index, signal);
            self.finish(&result)
        };
        events.map(send_one).collect()
    }

    fn keep_failing(&mut self, events: Range<u64>, signal: RequestSignal) {
        self.send(events.clone(), signal);
        self.now = self.now.plus(FAILING_FOR);
        self.send(events, signal);
    }
}

#[test]
fn rate_limit_holds_on_average() {
    let mut pacer = Pacer::default();
    let limits = PacingLimits { rate: 10, ..LIMITS };

    pacer.record_sent(1, limits, Timestamp::ZERO);
    pacer.record_sent(20, limits, Timestamp::ZERO);

    assert_eq!(pacer.next_allowed_at(), Timestamp(2_100_000));
    assert!(!pacer.is_idle(Timestamp(2_000_000)) && pacer.is_idle(Timestamp(3_000_000)));
}

#[test]
fn probes_failing_destination_until_success() {
    let mut sender = Sender::default();

    let burst = sender.send(0..40, Failed);
    sender.now = sender.now.plus(FAILING_FOR);
    let pauses = sender.send(40..47, Failed);

    assert_eq!(burst, [0; 40]);
    assert_eq!(pauses, [1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]);
    assert!(sender.pacer.prefers_untried_event());
    sender.send(47..48, Failed);
    assert!(!sender.pacer.prefers_untried_event());
    assert_eq!(sender.send(48..49, Succeeded), [0]);
    assert!(sender.pacer.is_idle(sender.now));
}

#[test]
fn only_untried_event_skips_pause_after_failed_retry() {
    let mut sender = Sender::default();
    sender.keep_failing(0..25, Failed);

    let pauses = [true, false].map(|lacks| {
        sender.pacer.lacks_untried_event = lacks;
        sender.pacer.next_allowed_at().since(sender.now)
    });

    assert_eq!(pauses, [Span::from_secs(30), Span::ZERO]);
    assert!(sender.pacer.prefers_untried_event());
    assert_eq!(sender.send(25..26, Failed), [30_000]);
}

#[test]
fn few_failing_events_do_not_hold_destination_again() {
    for (events, signal, is_held) in [
        (100, Failed, false),
        (100, Throttled(Some(Span::HOUR)), false),
        (101, Failed, true),
        (101, Throttled(None), true),
        (25, Unreachable, true),
    ] {
        let mut sender = Sender::default();
        sender.keep_failing(0..events, signal);
        sender.send(1000..1001, Succeeded);
        sender.now = sender.now.plus(Span::HOUR);

        sender.keep_failing(0..events, signal);

        let found = sender.pacer.is_probing() || sender.pacer.is_slowed(sender.now);
        assert_eq!(found, is_held, "{events} events, {signal:?}");
    }
}

#[test]
fn requests_in_flight_neither_end_nor_deepen_slowdown() {
    let mut sender = Sender::default();
    let signals = [
        Throttled(None),
        Throttled(Some(Span::HOUR)),
        Throttled(None),
        Succeeded,
    ];
    let requests = signals.map(|signal| sender.start(0, signal));

    let pauses = requests.map(|result| sender.finish(&result));

    assert_eq!(pauses, [500, 30_000, 30_000, 30_000]);
    assert_eq!(sender.send(1..4, Succeeded), [445, 400, 364]);
}

#[test]
fn endless_throttling_never_opens_circuit_breaker() {
    let mut sender = Sender::default();

    let pauses = sender.send(0..50, Throttled(None));

    assert_eq!(pauses[..8], [500, 1000, 2000, 4000, 8000, 16_000, 30_000, 30_000]);
    assert!(!sender.pacer.is_probing());
}

#[test]
fn rate_settles_near_receivers_limit() {
    const SECONDS: u64 = 300;
    for limit in [5, 50, 500] {
        let mut sender = Sender::default();
        let (mut second, mut used, mut accepted, mut requests) = (0, 0, 0, 0);

        while second < SECONDS {
            let mut result = sender.start(requests, Throttled(None));
            if std::mem::replace(&mut second, result.started.0 / 1_000_000) != second {
                used = 0;
            }
            if used < limit {
                (result.signal, used, accepted) = (Succeeded, used + 1, accepted + 1);
            }
            sender.finish(&result);
            requests += 1;
        }

        let summary = format!("limit {limit}: {accepted} of {requests}");
        assert!(accepted * 2 > limit * SECONDS, "{summary}");
        assert!(accepted * 100 > requests * 85, "{summary}");
    }
}
