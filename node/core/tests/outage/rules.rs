//! The rules of order, cause, health and throttling, which are checked after each round. They state what is promised to
//! a customer, and leave room wherever the node has a choice.

use pushrail_api::v1::next_step::{self, Step};
use pushrail_api::v1::{Cause, DeadLetter, DeathReason, ExplainedDelivery, Health, HealthStatus, WaitReason};

use crate::model::{AttemptKind, Event, Model, RETRY_WAIT_MAX, RETRY_WAITS, Request, State};
use crate::node::from_timestamp;
use crate::report::{Report, Rule};
use crate::steps::{Action, EventKind};
use crate::{HOUR, MINUTE};

/// A 429 has no effect on other events after this time.
const SLOWED_FOR_MAX: u64 = 2 * MINUTE;
/// The documented number of consecutive failures that open the circuit breaker.
const BREAKER_FAILURES: usize = 20;
/// The node measures a request's duration in real time, so requests that start this close together may overlap.
const OVERLAP_MAX: u64 = 20;
/// A little more than the documented period over which health is rated.
const HEALTH_PERIOD: u64 = 17 * MINUTE;

pub(crate) fn check_order(model: &Model, report: &mut Report) {
    let requests = model.new_requests();
    let is_selected = |event: &Event| event.queued_round == model.round;
    for (position, request) in requests.iter().enumerate() {
        let event = &model.events[request.event];
        for earlier in model.events.iter().filter(|earlier| earlier.precedes(event)) {
            let rule = match (model.action, is_selected(earlier), is_selected(event)) {
                (Some(Action::Recover { .. }), true, false) => Rule::RecoveryPutsDeadLettersFirst,
                // Other jobs order only what they select.
                (_, true, false) => continue,
                (Some(Action::ReplayDeadLetters { .. } | Action::ReplayRange), true, true) => {
                    Rule::ReplayIsOrdered
                }
                (Some(Action::Backfill), true, true) => Rule::BackfillIsOrdered,
                _ => Rule::KeyIsSentInOrder,
            };
            let sent = requests.iter().rposition(|other| other.event == earlier.number);
            let is_overtaken = earlier.state == State::Waiting || sent > Some(position);
            report.require(rule, !is_overtaken, (request, "overtook", earlier));
            report.mark_exercised(rule, sent.is_some());
        }
    }
}

/// Checks a dead letter that has appeared in this round.
pub(crate) fn check_dead_letter(model: &Model, report: &mut Report, event: &Event, letter: &DeadLetter) {
    let is_own = |request: &&Request| request.event == event.number && request.round >= event.queued_round;
    let own: Vec<&Request> = model.requests.iter().filter(is_own).collect();
    let has_cause_of = |request: &Request| {
        let causes = [
            (400, Cause::Rejected),
            (429, Cause::Throttle),
            (500, Cause::Server),
        ];
        letter.status == Some(request.status) && causes.contains(&(request.status, letter.cause()))
    };
    let window_left = (event.accepted_at + model.settings.retry_window).saturating_sub(model.now);
    let evidence = (event, letter);
    if own.is_empty() {
        report.check(
            Rule::UnsentDeadLetterIsMarked,
            letter.not_sent && letter.attempts_made == 0,
            evidence,
        );
    }
    if let Some(last) = own
        .last()
        .filter(|last| last.round == model.round && letter.cause() != Cause::Expired)
    {
        let has_reason = match letter.reason() {
            DeathReason::Permanent => last.status == 400,
            DeathReason::AttemptsExhausted => last.status != 400 && own.len() > RETRY_WAITS.len(),
            DeathReason::WindowExhausted => last.status != 400 && window_left <= RETRY_WAIT_MAX,
            DeathReason::Unspecified => false,
        };
        report.check(
            Rule::DeadLetterHasOwnCause,
            has_reason && has_cause_of(last) && !letter.not_sent,
            evidence,
        );
    } else if !(letter.cause() == Cause::Expired && model.has_expired(event)) {
        let latest = model.requests_since(model.last_at(|request| request.round < model.round).unwrap_or(0));
        let has_status = |status| latest.iter().any(|request| request.status == status);
        report.require(Rule::SlowingMakesNoDeadLetter, has_status(500), evidence);
        // If a success is recorded first, the destination has no last failure.
        let has_cause = latest.iter().any(has_cause_of) || has_status(200);
        let has_reason = letter.reason() == DeathReason::WindowExhausted && window_left == 0;
        report.require(
            Rule::DeadLetterHasDestinationCause,
            has_cause && has_reason,
            evidence,
        );
        report.mark_exercised(
            Rule::DeadLetterHasDestinationCause,
            own.is_empty() && !has_status(200),
        );
    }
}

pub(crate) fn check_explanation(
    model: &Model,
    report: &mut Report,
    event: &Event,
    explained: &ExplainedDelivery,
) {
    let shown = explained.attempts.iter().filter(|attempt| !attempt.not_sent);
    let shown: Vec<_> = shown.map(|attempt| attempt.status).collect();
    let seen = model
        .requests
        .iter()
        .filter(|request| request.event == event.number);
    let is_same = seen.map(|request| Some(request.status)).eq(shown.iter().copied());
    report.require(Rule::AttemptsMatchRequests, is_same, (event, &shown));
    report.mark_exercised(
        Rule::AttemptsMatchRequests,
        event.state == State::Dead && shown.is_empty(),
    );
    if event.state != State::Waiting {
        return;
    }
    let step = explained.next.as_ref().and_then(|next| next.step.as_ref());
    let evidence = (event, step);
    match (step, model.blocker(event)) {
        (Some(Step::Held(_)), _) => report.check(Rule::ExplainsPause, model.is_paused, evidence),
        (Some(Step::Waiting(waiting)), Some(blocker)) => {
            // An event that has just failed has a known time for its retry.
            let has_failed = model
                .new_requests()
                .iter()
                .any(|request| request.event == blocker.number);
            let has_time = !has_failed || model.action.is_some() || from_timestamp(waiting.until) > model.now;
            report.check(
                Rule::ExplainsEarlierEvent,
                waiting.event == blocker.id && has_time,
                evidence,
            );
        }
        (Some(Step::Attempt(attempt)), None) if !model.is_paused => check_wait(model, report, event, attempt),
        _ => report.require(Rule::ExplanationIsTrue, false, evidence),
    }
}

/// The node estimates why it holds back a due delivery. It must name a reason whenever the log leaves no doubt.
fn check_wait(model: &Model, report: &mut Report, event: &Event, attempt: &next_step::Attempt) {
    let (reason, due, evidence) = (attempt.waits_for(), from_timestamp(attempt.due), (event, attempt));
    let is_possible = match reason {
        WaitReason::Unspecified => true,
        WaitReason::CircuitBreaker => {
            model.last_status_at(500).map(|at| at + OVERLAP_MAX) > model.last_status_at(200)
        }
        WaitReason::Throttling => model.is_recent(model.last_status_at(429), SLOWED_FOR_MAX),
        WaitReason::RateLimit => model.is_rate_limited(),
        WaitReason::Batch | WaitReason::Concurrency | WaitReason::Recovery => false,
    };
    let until = from_timestamp(attempt.waits_until);
    report.require(
        Rule::ExplanationIsTrue,
        is_possible && until <= model.now + MINUTE,
        evidence,
    );
    let is_named = reason != WaitReason::Unspecified;
    report.mark_exercised(Rule::ExplanationIsTrue, is_named);
    if due > model.now {
        let is_retry = !model.due_events().contains(&event.number) && due <= model.now + RETRY_WAIT_MAX + 1;
        report.check(Rule::ExplainsRetry, is_retry, evidence);
    } else if is_throttled(model) {
        report.require(Rule::ExplainsThrottling, is_named, evidence);
        report.mark_exercised(
            Rule::ExplainsThrottling,
            reason == WaitReason::Throttling && until > model.now,
        );
    } else if is_down(model) {
        report.check(
            Rule::ExplainsCircuitBreaker,
            reason == WaitReason::CircuitBreaker,
            evidence,
        );
    } else if model.settings.has_rate_limit && !model.new_requests().is_empty() {
        report.require(Rule::ExplainsRateLimit, is_named, evidence);
        report.mark_exercised(
            Rule::ExplainsRateLimit,
            reason == WaitReason::RateLimit && until >= model.now,
        );
    }
}

pub(crate) fn check_health(model: &Model, report: &mut Report, health: &Health) {
    let is_healthy = health.status() == HealthStatus::Healthy;
    let is_unhealthy = !is_healthy && !health.why.is_empty();
    let failed_at = model.last_at(|request| request.status != 200);
    let has_worked = model.is_recent(model.last_success_at(), HEALTH_PERIOD);
    if !has_worked && model.is_recent(failed_at, 10 * MINUTE) {
        report.check(Rule::UnhealthyIfAllFailed, is_unhealthy, health);
    } else if !has_worked
        && model
            .events_in(State::Dead)
            .any(|event| model.is_recent(Some(event.since), 10 * MINUTE))
    {
        report.check(Rule::UnhealthyIfAllExpired, is_unhealthy, health);
    }
    if let Some(oldest) = model.events_in(State::Waiting).min_by_key(|event| event.since) {
        let (rule, limit) = if model.is_paused {
            (Rule::UnhealthyAfterLongPause, HOUR)
        } else {
            (Rule::UnhealthyAfterLongWait, 5 * MINUTE)
        };
        if model.now > oldest.since + limit {
            report.require(rule, is_unhealthy, (oldest, health));
            report.mark_exercised(rule, health.failures == 0);
        }
        return;
    }
    let fault_at = failed_at.max(model.last_death_at);
    if model.test_passed_at > fault_at {
        report.require(Rule::TestEventClearsFault, is_healthy, health);
        report.mark_exercised(Rule::TestEventClearsFault, model.previous_failures >= 3);
    } else if fault_at.is_none()
        || (model.last_success_at() > fault_at && !model.is_recent(fault_at, HEALTH_PERIOD))
    {
        report.check(Rule::HealthyIfWorking, is_healthy, health);
    }
}

pub(crate) fn check_pace(model: &Model, report: &mut Report) {
    let (sent, held) = (model.new_requests(), model.due_events());
    if model.is_rate_limited() {
        return;
    }
    let throttled_at = model.last_status_at(429);
    if is_throttled(model) && sent.len() + held.len() > 2 {
        let rule = if sent.is_empty() {
            Rule::ThrottlingSlowsDestination
        } else {
            Rule::SpeedsUpGradually
        };
        report.check(rule, sent.len() <= 2, sent);
    }
    if !held.is_empty() {
        report.require(
            Rule::TriesAnotherEventWithinMinute,
            model.is_recent(model.last_at(|_| true), MINUTE),
            &held,
        );
        report.mark_exercised(
            Rule::TriesAnotherEventWithinMinute,
            is_throttled(model) && !sent.is_empty(),
        );
    }
    let is_up = model
        .last_status_at(500)
        .is_none_or(|at| model.last_status_at(200) > Some(at));
    if is_up && !model.is_recent(throttled_at, SLOWED_FOR_MAX) {
        report.require(Rule::ReturnsToFullSpeed, held.is_empty(), &held);
    }
    if is_up && throttled_at.is_some() && model.action.is_none() {
        let is_late = |request: &Request| {
            model.now > model.events[request.event].accepted_at + model.settings.retry_window
        };
        report.mark_exercised(Rule::ReturnsToFullSpeed, sent.len() > 5);
        report.mark_exercised(Rule::SlowingMakesNoDeadLetter, sent.iter().any(is_late));
    }
    if let Some(failures) = failures_of_bad_events(model) {
        report.require(Rule::FailingEventsHoldNothingBack, held.is_empty(), &held);
        report.mark_exercised(
            Rule::FailingEventsHoldNothingBack,
            failures > BREAKER_FAILURES && sent.iter().any(is_new_success),
        );
    }
}

/// Whether a new event got a 429 shortly before this round. A 429 for a retry may concern only that event.
fn is_throttled(model: &Model) -> bool {
    let throttled_at = model.last_at(|request| {
        let applies = Some(request.round) > model.reset_round && request.round < model.round;
        applies && request.status == 429 && request.kind == AttemptKind::First
    });
    model.is_recent(throttled_at, MINUTE)
}

/// Whether so many new events have met an unbroken series of 500s that the circuit breaker must be open.
fn is_down(model: &Model) -> bool {
    let series = model.requests_since(
        model
            .last_at(|request| request.status != 500)
            .map_or(0, |at| at + OVERLAP_MAX),
    );
    let is_counted =
        |request: &&Request| Some(request.round) > model.reset_round && request.kind == AttemptKind::First;
    let counted: Vec<&Request> = series.iter().filter(is_counted).collect();
    counted.len() >= BREAKER_FAILURES && model.last_status_at(500) >= Some(counted[0].at + OVERLAP_MAX)
}

/// If a new event succeeded at full speed, and nothing but retries of always-failing events has failed since, returns
/// the number of those failures.
fn failures_of_bad_events(model: &Model) -> Option<usize> {
    let worked_at = model.last_at(|request| is_new_success(request) && request.round < model.round)?;
    let throttled_at = model.last_at(|request| request.status == 429 && request.at <= worked_at);
    let others: Vec<_> = model
        .requests_since(worked_at)
        .iter()
        .filter(|request| !is_new_success(request))
        .collect();
    let is_bad_retry = |request: &&Request| {
        let always_fails = model.events[request.event].kind == EventKind::AlwaysFails(request.status);
        always_fails && request.kind == AttemptKind::Retry && request.status != 400
    };
    (throttled_at.is_none_or(|at| at + SLOWED_FOR_MAX <= worked_at) && others.iter().all(is_bad_retry))
        .then_some(others.len())
}

fn is_new_success(request: &Request) -> bool {
    request.status == 200 && request.kind == AttemptKind::First
}
