//! Decides the verdict for an attempt from its outcome: mark the delivery as delivered, retry it after a delay, or make
//! it a dead letter. The functions are pure: time and randomness are passed as arguments. The command that records the
//! attempt includes the verdict, so replicas never evaluate a retry policy.

use pushrail_machine::query::due::DueDelivery;
use pushrail_model::delivery::Delivery;
use pushrail_model::destination::Destination;
use pushrail_model::ids::AttemptNumber;
use pushrail_model::outcome::{Failure, FailureClass, Outcome};
use pushrail_model::retry::{Jitter, RetryPolicy};
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::verdict::{DeathReason, Verdict};

/// If a receiver's `Retry-After` reaches beyond the retry window, the last attempt is due this long before the window
/// ends. The margin is at most a tenth of the window.
///
/// The state machine counts the retry delay from when the failure is recorded, which can take as long as a leader
/// election. Without the margin, the retry could fall beyond the window, and the state machine would reject it.
const MARGIN_MAX: Span = Span::from_secs(10);

/// What the verdict depends on besides the outcome.
#[derive(Clone, Copy, Debug)]
pub(crate) struct VerdictInput<'a> {
    /// The destination's policy.
    pub(crate) policy: &'a RetryPolicy,
    /// The number of this attempt within its run.
    pub(crate) number: AttemptNumber,
    /// How much of the retry window has elapsed.
    pub(crate) window_used: Span,
    /// The delay that the receiver asked for.
    pub(crate) retry_after: Option<Span>,
    /// Random jitter.
    pub(crate) jitter: Jitter,
}

/// Returns the verdict on `outcome`.
pub(crate) fn decide(outcome: &Outcome, input: &VerdictInput<'_>) -> Verdict {
    match outcome {
        Outcome::Delivered => Verdict::Settle,
        Outcome::Failed(failure) => match failure.class {
            FailureClass::Permanent => Verdict::DeadLetter(DeathReason::Permanent),
            FailureClass::Transient => decide_retry(failure, input),
        },
    }
}

fn decide_retry(failure: &Failure, input: &VerdictInput<'_>) -> Verdict {
    let policy = input.policy;
    let Some(delay) = policy.delay_after_attempt(input.number, input.jitter) else {
        return Verdict::DeadLetter(DeathReason::AttemptsExhausted);
    };
    let remaining = Span(policy.window.0.saturating_sub(input.window_used.0));
    let margin = Span(policy.window.0 / 10).min(MARGIN_MAX);
    let last = Span(remaining.0.saturating_sub(margin.0));
    // If the receiver requested a delay that fits in the retry window, wait that long, or for the policy's delay if
    // that is longer. If the receiver requested no delay but the failure is a signal to slow down, wait at least the
    // policy's minimum delay.
    let after = match input
        .retry_after
        .or(failure.slow_down.then_some(policy.min_delay))
    {
        // That delay is too long for the retry window, so schedule one last attempt shortly before the window ends.
        // This happens only once, because the time left (`last`) is zero after that attempt.
        Some(requested) if requested > last && last > delay => last,
        Some(requested) => delay.max(requested),
        None => delay,
    };
    if after > remaining {
        return Verdict::DeadLetter(DeathReason::WindowExhausted);
    }
    Verdict::Retry {
        after,
        window: policy.window,
        retries_max: policy.retries_max(),
    }
}

/// Returns whether a delivery has used up its retry window.
pub(crate) fn is_retry_window_over(due: &DueDelivery, now: Timestamp) -> bool {
    retry_window_used(&due.delivery, &due.destination, now) > due.destination.spec.retry.window
}

/// Returns how much of its retry window a delivery has used at `now`. The window is paused while the destination is
/// paused or disabled.
pub(crate) fn retry_window_used(delivery: &Delivery, destination: &Destination, now: Timestamp) -> Span {
    let held = destination
        .total_paused_or_disabled_time(now)
        .0
        .saturating_sub(delivery.held_before.0);
    Span(now.since(delivery.first_due).0.saturating_sub(held))
}

/// Returns the time at which the delivery's event expires. After that time, the delivery is no longer sent. The expiry
/// does not apply to a replay that started after the event had expired.
pub(crate) fn event_expiry(due: &DueDelivery) -> Option<Timestamp> {
    let expires_at = due.event.new.details.expires_at;
    expires_at.filter(|at| due.delivery.run.0 == 1 || due.delivery.first_due < *at)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use pushrail_model::delivery::DeliveryState;
    use pushrail_model::delivery::{FilteringState, PayloadState};
    use pushrail_model::destination::{DestinationSpec, DestinationState};
    use pushrail_model::ids::{DestinationNo, Run};
    use pushrail_model::outcome::Cause;
    use pushrail_model::retry::RetryDelays;
    use pushrail_model::shard::ShardId;

    use super::*;

    fn transient_failure(slow_down: bool) -> Outcome {
        Outcome::Failed(Failure {
            class: FailureClass::Transient,
            cause: Cause::Server,
            disables: false,
            slow_down,
            why: String::new(),
        })
    }

    fn permanent_failure() -> Outcome {
        Outcome::Failed(Failure {
            class: FailureClass::Permanent,
            cause: Cause::Auth,
            disables: false,
            slow_down: false,
            why: String::new(),
        })
    }

    fn secs(secs: u64) -> Span {
        Span::from_secs(secs)
    }

    #[test]
    fn maps_each_outcome_to_verdict() {
        let standard = RetryPolicy::default();
        let explicit = RetryPolicy {
            waits: RetryDelays::Explicit(vec![secs(7), secs(90_000)]),
            ..RetryPolicy::default()
        };
        let retry = |after, policy: &RetryPolicy| Verdict::Retry {
            after,
            window: policy.window,
            retries_max: policy.retries_max(),
        };
        let dead_letter = Verdict::DeadLetter;
        // Each row has the outcome, the policy, the attempt number, the elapsed part of the retry window,
        // `Retry-After`, and the expected verdict.
        let table = [
            (Outcome::Delivered, &standard, 1, secs(0), None, Verdict::Settle),
            (
                Outcome::Delivered,
                &standard,
                99,
                secs(99_999),
                None,
                Verdict::Settle,
            ),
            (
                permanent_failure(),
                &standard,
                1,
                secs(0),
                None,
                dead_letter(DeathReason::Permanent),
            ),
            (
                permanent_failure(),
                &standard,
                1,
                secs(0),
                Some(secs(5)),
                dead_letter(DeathReason::Permanent),
            ),
            (
                transient_failure(false),
                &standard,
                1,
                secs(0),
                None,
                retry(secs(5), &standard),
            ),
            (
                transient_failure(false),
                &standard,
                2,
                secs(9),
                None,
                retry(secs(20), &standard),
            ),
            (
                transient_failure(true),
                &standard,
                1,
                secs(0),
                None,
                retry(secs(60), &standard),
            ),
            (
                transient_failure(true),
                &standard,
                4,
                secs(0),
                None,
                retry(secs(320), &standard),
            ),
            // A delay that the receiver requests replaces the minimum delay, but never shortens the policy's regular
            // delay.
            (
                transient_failure(true),
                &standard,
                1,
                secs(0),
                Some(secs(0)),
                retry(secs(5), &standard),
            ),
            (
                transient_failure(true),
                &standard,
                1,
                secs(0),
                Some(secs(30)),
                retry(secs(30), &standard),
            ),
            (
                transient_failure(false),
                &standard,
                1,
                secs(0),
                Some(secs(3)),
                retry(secs(5), &standard),
            ),
            // A requested delay is honored in full, even beyond the cap of six hours.
            (
                transient_failure(true),
                &standard,
                1,
                secs(0),
                Some(secs(80_000)),
                retry(secs(80_000), &standard),
            ),
            (
                transient_failure(false),
                &standard,
                10,
                secs(64_800),
                None,
                retry(secs(21_600), &standard),
            ),
            (
                transient_failure(false),
                &standard,
                10,
                secs(64_801),
                None,
                dead_letter(DeathReason::WindowExhausted),
            ),
            (
                transient_failure(false),
                &standard,
                11,
                secs(0),
                None,
                dead_letter(DeathReason::AttemptsExhausted),
            ),
            (
                transient_failure(false),
                &standard,
                11,
                secs(0),
                Some(secs(1)),
                dead_letter(DeathReason::AttemptsExhausted),
            ),
            // The minimum delay is shortened to fit the window, so that slowing down alone makes no dead letter.
            (
                transient_failure(true),
                &standard,
                1,
                secs(86_370),
                None,
                retry(secs(20), &standard),
            ),
            // An explicit list of delays is followed exactly.
            (
                transient_failure(false),
                &explicit,
                1,
                secs(0),
                None,
                retry(secs(7), &explicit),
            ),
            (
                transient_failure(false),
                &explicit,
                1,
                secs(0),
                Some(secs(9)),
                retry(secs(9), &explicit),
            ),
            (
                transient_failure(false),
                &explicit,
                2,
                secs(0),
                None,
                dead_letter(DeathReason::WindowExhausted),
            ),
            (
                transient_failure(false),
                &explicit,
                3,
                secs(0),
                None,
                dead_letter(DeathReason::AttemptsExhausted),
            ),
        ];
        for (row, (outcome, policy, number, window_used, retry_after, expected)) in
            table.into_iter().enumerate()
        {
            let verdict = decide(
                &outcome,
                &VerdictInput {
                    policy,
                    number: AttemptNumber(number),
                    window_used,
                    retry_after,
                    jitter: Jitter::FULL,
                },
            );

            assert_eq!(verdict, expected, "row {row}");
        }
    }

    #[test]
    fn clamps_retry_after_to_retry_window() {
        let after = |requested, used, window| {
            let policy = RetryPolicy {
                waits: RetryDelays::Explicit(vec![secs(1)]),
                window: secs(window),
                ..RetryPolicy::default()
            };
            let verdict = decide(
                &transient_failure(true),
                &VerdictInput {
                    policy: &policy,
                    number: AttemptNumber(1),
                    window_used: secs(used),
                    retry_after: Some(requested),
                    jitter: Jitter::FULL,
                },
            );
            match verdict {
                Verdict::Retry { after, .. } => Some(after),
                Verdict::Cancel | Verdict::Exclude | Verdict::Settle | Verdict::DeadLetter(_) => None,
            }
        };
        let day = 86_400;

        // Each row has the requested delay, the elapsed part of the retry window, the window's length, and the expected
        // delay.
        for (requested, used, window, expected) in [
            (secs(day), 0, day, Some(86_390)),
            (secs(day), 400, day, Some(85_990)),
            (Span(u64::MAX), 0, day, Some(86_390)),
            // The delay fits the window now, but would no longer fit once the failure is recorded.
            (secs(86_399), 0, day, Some(86_390)),
            (secs(60), 0, 30, Some(27)),
            // There is no time left for another attempt.
            (secs(day), 86_390, day, None),
            (secs(day), 86_500, day, None),
            (secs(60), 27, 30, None),
            // A requested delay that fits in the retry window is used unchanged.
            (secs(5), 86_391, day, Some(5)),
        ] {
            assert_eq!(
                after(requested, used, window),
                expected.map(secs),
                "{requested} after {used} s of {window} s"
            );
        }
    }

    #[test]
    fn jitter_never_shortens_retry_after() {
        let policy = RetryPolicy::default();
        let shortest = VerdictInput {
            policy: &policy,
            number: AttemptNumber(1),
            window_used: Span::ZERO,
            retry_after: None,
            jitter: Jitter::from_random(0),
        };
        let after = |verdict| match verdict {
            Verdict::Retry { after, .. } => Some(after),
            Verdict::Cancel | Verdict::Exclude | Verdict::Settle | Verdict::DeadLetter(_) => None,
        };

        let policy_delay = after(decide(&transient_failure(false), &shortest));
        let requested = after(decide(
            &transient_failure(false),
            &VerdictInput {
                retry_after: Some(secs(4)),
                ..shortest
            },
        ));

        assert_eq!(policy_delay, Some(Span::from_millis(2500)));
        assert_eq!(requested, Some(secs(4)));
    }

    #[test]
    fn retry_window_excludes_paused_time() {
        let delivery = Delivery {
            destination_index: 0,
            state: DeliveryState::Scheduled { due: Timestamp(0) },
            run: Run(1),
            attempts_made: 0,
            first_due: Timestamp::ZERO.plus(secs(100)),
            held_before: secs(5),
            retries_max: 0,
            marks: Vec::new(),
            discarded_by: String::new(),
            order_group: None,
            cancelled_by_transform: false,
            filtering: FilteringState::AsPublished,
            content: PayloadState::Plain,
            transformed_by: None,
            tracked_by: None,
            waiting_since: None,
        };
        let mut destination = Destination {
            id: "hooks".parse().unwrap(),
            number: DestinationNo(1),
            shard: ShardId::default(),
            spec: DestinationSpec {
                kind: "webhook".to_owned(),
                settings: Bytes::new(),
                credential: Bytes::new(),
                retry: RetryPolicy::default(),
                concurrency: 1,
                ..DestinationSpec::default()
            },
            state: DestinationState::Active,
            held: secs(35),
            held_since: None,
            version: 1,
            created: Timestamp::ZERO,
            credential_version: 1,
            credential_revision: 0,
            previous: Vec::new(),
        };
        let now = Timestamp::ZERO.plus(secs(200));

        assert_eq!(retry_window_used(&delivery, &destination, now), secs(70));
        destination.held_since = Some(Timestamp::ZERO.plus(secs(190)));
        assert_eq!(retry_window_used(&delivery, &destination, now), secs(60));
    }
}
