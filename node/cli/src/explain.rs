//! Prints the explanation of an event: its routing, each delivery with every attempt, and what happens next.

mod attempt;

use pushrail_api::v1::{
    DeathReason, DecisionReason, DestinationState, Event, ExplainEventResponse, ExplainedDelivery, Owner,
    RoutingDecision, next_step,
};

use crate::explain::attempt::write_attempt;
use crate::times::TimeFormatter;
use crate::{destinations, format, identity};

/// Which routing decisions are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RoutingDecisionFilter {
    /// Shows only the routes whose pattern matched, and the number of other routes.
    Matched,
    /// All routes.
    All,
}

/// Formats the explanation of an event as text. The current time in `times` should come from the cluster's clock, so
/// that relative times are correct.
pub(crate) fn render(
    explanation: &ExplainEventResponse,
    routes: RoutingDecisionFilter,
    times: &TimeFormatter,
) -> String {
    let empty = Event::default();
    let event = explanation.event.as_ref().unwrap_or(&empty);
    let size = usize::try_from(explanation.payload_bytes).unwrap_or_default();
    let mut text = format!(
        "{}  {}  ({}, {})\n",
        event.event,
        event.event_type,
        event.content_type,
        format::format_bytes(size)
    );
    text.push_str(&format!("tenant     {}\n", event.tenant));
    text.push_str(&format!(
        "accepted   {}, through node {}\n",
        times.format_with_relative(event.accepted),
        event.door_node
    ));
    for (name, value) in optional_event_fields(event, times) {
        text.push_str(&format!("{name:10} {}\n", format::escape_to_one_line(&value)));
    }
    text.push_str(&format!(
        "key        {}\n",
        format::escape_to_one_line(&format_idempotency_key(&event.idempotency_key))
    ));
    write_routing(&mut text, &explanation.decisions, routes);
    for delivery in &explanation.deliveries {
        text.push('\n');
        write_delivery(&mut text, &event.tenant, delivery, times);
    }
    text
}

/// Returns the name and value of each optional field that is set on the event.
pub(crate) fn optional_event_fields(event: &Event, times: &TimeFormatter) -> Vec<(&'static str, String)> {
    let attributes = event.attributes.iter();
    let attributes: Vec<String> = attributes
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    let format_time = |at: Option<_>| {
        at.map(|at| times.format_with_relative(Some(at)))
            .unwrap_or_default()
    };
    let payload = match event.payload_dropped {
        Some(_) => format!(
            "erased, or deleted after its retention period, at {}",
            format_time(event.payload_dropped)
        ),
        None if event.sealed => identity::encrypted_placeholder("get", &event.tenant, &event.event),
        None => String::new(),
    };
    let all = [
        ("payload", payload),
        ("happened", format_time(event.time)),
        ("deliver at", format_time(event.deliver_at)),
        ("expires at", format_time(event.expires_at)),
        ("attributes", attributes.join(", ")),
        ("order by", event.ordering_key.clone()),
    ];
    all.into_iter().filter(|(_, value)| !value.is_empty()).collect()
}

/// Formats an idempotency key in quotes, or returns "none" if the key is empty.
pub(crate) fn format_idempotency_key(key: &str) -> String {
    if key.is_empty() {
        "none".to_owned()
    } else {
        format!("\"{key}\"")
    }
}

fn write_routing(text: &mut String, decisions: &[RoutingDecision], routes: RoutingDecisionFilter) {
    if decisions.is_empty() {
        text.push_str("routing    the tenant had no routes\n");
        return;
    }
    let matches = |decision: &&RoutingDecision| decision.reason() != DecisionReason::TypeDiffers;
    let sends = |decision: &&RoutingDecision| {
        matches!(
            decision.reason(),
            DecisionReason::Matched | DecisionReason::AlreadyChosen
        )
    };
    let matched = decisions.iter().filter(sends).count();
    let shown: Vec<&RoutingDecision> = match routes {
        RoutingDecisionFilter::Matched => decisions.iter().filter(matches).collect(),
        RoutingDecisionFilter::All => decisions.iter().collect(),
    };
    let hidden = match decisions.len() - shown.len() {
        0 => String::new(),
        hidden => format!("; --all shows the other {hidden}"),
    };
    text.push_str(&format!(
        "routing    {matched} of {} matched{hidden}\n",
        format::count_with_noun(decisions.len(), "route", "routes")
    ));
    let widest = |part: fn(&RoutingDecision) -> &str| {
        shown
            .iter()
            .map(|decision| part(decision).chars().count())
            .max()
            .unwrap_or_default()
    };
    let ids = widest(|decision| &decision.route);
    let patterns = widest(|decision| &decision.pattern);
    let targets = widest(|decision| &decision.destination);
    for decision in shown {
        let (mark, reason) = match decision.reason() {
            DecisionReason::Matched => ("+", "matched"),
            DecisionReason::AlreadyChosen => {
                ("+", "matched; another route already selected this destination")
            }
            DecisionReason::TypeDiffers => ("-", "the type does not match"),
            DecisionReason::FilterFalse => ("-", "its filter returned false"),
            DecisionReason::FilterFailed => ("!", "its filter failed"),
            DecisionReason::RouteDisabled => ("-", "the route was disabled"),
            DecisionReason::Unspecified => ("?", "the reason is unknown to this version of pushrail"),
        };
        text.push_str(&format!(
            "  {mark} {:ids$}  {:patterns$} → {:targets$}  {reason}\n",
            decision.route, decision.pattern, decision.destination
        ));
        if decision.reason() == DecisionReason::TypeDiffers && decision.pattern_count > 1 {
            let more = (decision.pattern_count as usize).saturating_sub(decision.patterns.len());
            let more = if more > 0 {
                format!(" and {more} more")
            } else {
                String::new()
            };
            text.push_str(&format!(
                "      its patterns: {}{more}\n",
                decision.patterns.join(", ")
            ));
        }
        if !decision.backfill_job.is_empty() {
            text.push_str(&format!(
                "      added later by the backfill job {}\n",
                decision.backfill_job
            ));
        }
        if !decision.filter_error.is_empty() {
            text.push_str(&format!(
                "      {}\n",
                format::escape_to_one_line(&decision.filter_error)
            ));
        }
    }
}

/// Prints one delivery with every attempt and the next step.
pub(crate) fn write_delivery(
    text: &mut String,
    tenant: &str,
    explained: &ExplainedDelivery,
    times: &TimeFormatter,
) {
    let delivery = explained.delivery.clone().unwrap_or_default();
    let target = explained
        .destination
        .as_ref()
        .map(|destination| format::escape_to_one_line(&destinations::format_url_or_settings(destination)))
        .unwrap_or_default();
    let kind = explained
        .destination
        .as_ref()
        .map(|destination| destination.kind.as_str())
        .unwrap_or_default();
    text.push_str(&format!(
        "{} → {}  ({kind} {target})\n",
        delivery.delivery, delivery.destination
    ));
    let settings = explained
        .destination
        .as_ref()
        .map_or("", |explained| explained.settings.as_str());
    let has_url = pushrail_model::json::parse(settings).is_ok_and(|settings| settings["url"].is_string());
    let mut run = 0;
    let mut previous = None;
    for attempt in &explained.attempts {
        if attempt.run != run {
            run = attempt.run;
            if run > 1 {
                text.push_str(&format!("  replayed: run {run}\n"));
            }
        }
        // A request line is printed for the first attempt, and then whenever it changes.
        let request = attempt::request_line(attempt).filter(|_| has_url);
        let changed = request.as_deref().filter(|_| request != previous);
        write_attempt(text, tenant, attempt, changed, times);
        previous = request;
    }
    if explained.attempts.is_empty() {
        text.push_str(match delivery.attempts_made {
            0 if delivery.ended.is_some() => "  nothing was sent\n",
            0 => "  no attempt recorded yet\n",
            _ => "  the records of its attempts were deleted after their retention period\n",
        });
    } else if delivery.run > run {
        text.push_str(&format!(
            "  replayed: run {}, no attempt recorded yet\n",
            delivery.run
        ));
    }
    text.push_str(&format!(
        "  ⇒ {}\n",
        format::escape_to_one_line(&describe_next_step(tenant, explained, times))
    ));
}

fn describe_next_step(tenant: &str, explained: &ExplainedDelivery, times: &TimeFormatter) -> String {
    let owner = explained.owner.unwrap_or_default();
    match explained.next.as_ref().and_then(|next| next.step.as_ref()) {
        Some(next_step::Step::Attempt(attempt)) => {
            format!(
                "{}, {}{}",
                describe_due_attempt(attempt, times),
                describe_owner(&owner),
                blocked_or_in_flight_note(attempt, &owner, times)
            )
        }
        Some(next_step::Step::Waiting(waiting)) => {
            let state = explained
                .destination
                .as_ref()
                .map(|destination| destination.state());
            let note = match (state, waiting.until) {
                (Some(DestinationState::Paused), _) => "; the destination is paused".to_owned(),
                (Some(DestinationState::Disabled), _) => "; the destination is disabled".to_owned(),
                (_, None) => String::new(),
                (_, until) => format!(", which is due at {}", times.format_with_relative(until)),
            };
            let hold = match waiting.dead_letter.as_str() {
                "" => String::new(),
                id => format!(
                    "; that event is a dead letter, and holds back this one until it is replayed, is discarded or \
                     expires at {}; to replay it: pushrail dlq replay {id} --tenant {tenant}",
                    times.format_time(waiting.dead_letter_kept_until)
                ),
            };
            format!(
                "waiting for {}, an earlier event with the same ordering key{note}{hold}",
                waiting.event
            )
        }
        Some(next_step::Step::Held(held)) => {
            let state = match held.state() {
                DestinationState::Disabled => format!("disabled ({})", held.why),
                DestinationState::Removed => "deleted".to_owned(),
                DestinationState::Paused | DestinationState::Active | DestinationState::Unspecified => {
                    "paused".to_owned()
                }
            };
            let then = held.then.as_ref().map(attempt_label).unwrap_or_default();
            format!(
                "on hold: the destination has been {state} since {}; next when resumed: {then}",
                times.format_with_relative(held.since)
            )
        }
        Some(next_step::Step::Delivered(delivered)) => {
            format!("delivered at {}", times.format_with_relative(delivered.at))
        }
        Some(next_step::Step::Dead(dead)) => format!(
            "dead since {}: {}; kept until {}; to replay it: pushrail dlq replay {} --tenant {tenant}",
            times.format_with_relative(dead.at),
            describe_death(explained, dead.reason()),
            times.format_time(dead.kept_until),
            explained
                .delivery
                .as_ref()
                .map(|delivery| delivery.delivery.as_str())
                .unwrap_or_default()
        ),
        Some(next_step::Step::Expired(expired)) => format!(
            "expired {}: dead since {} ({}), and not replayed within its retention period",
            times.format_with_relative(expired.at),
            times.format_time(expired.died),
            describe_death(explained, expired.reason()),
        ),
        Some(next_step::Step::Discarded(discarded)) => {
            let by = match discarded.by.as_str() {
                "" => String::new(),
                by => format!(" by {by}"),
            };
            format!("discarded{by} at {}", times.format_with_relative(discarded.at))
        }
        Some(next_step::Step::Cancelled(cancelled)) if cancelled.by_filter => format!(
            "excluded at {}: a replay ran the current routes and filters, and none selected the event for this \
             destination",
            times.format_with_relative(cancelled.at)
        ),
        Some(next_step::Step::Cancelled(cancelled)) if cancelled.by_transform => format!(
            "cancelled by its transform at {}",
            times.format_with_relative(cancelled.at)
        ),
        Some(next_step::Step::Cancelled(cancelled)) => {
            let by = match cancelled.by.as_str() {
                "" => String::new(),
                name => format!(" by {name}"),
            };
            let removed = times.format_with_relative(cancelled.removed);
            match cancelled.at {
                Some(at) => format!(
                    "cancelled at {}: its destination was deleted{by}, {removed}",
                    times.format_time(Some(at))
                ),
                None => format!("about to be cancelled: its destination was deleted{by}, {removed}"),
            }
        }
        None => "the next step is unknown to this version of pushrail".to_owned(),
    }
}

/// Describes why a delivery is dead.
pub(crate) fn describe_death(explained: &ExplainedDelivery, reason: DeathReason) -> &'static str {
    explained
        .describe_death_while_waiting(reason)
        .unwrap_or_else(|| format::describe_dead_letter_reason(reason.into()))
}

/// Returns a remark to print if the delivery's next attempt is blocked or may already be running. Attempts are recorded
/// only when they finish, so the command cannot tell whether a due attempt has started.
fn blocked_or_in_flight_note(attempt: &next_step::Attempt, owner: &Owner, times: &TimeFormatter) -> String {
    if !attempt.locked.is_empty() {
        format!(
            "; blocked until the credential can be decrypted: {}",
            attempt.locked
        )
    } else if let Some(reason) = attempt.waits_for().description() {
        let until = match attempt.waits_until {
            None => String::new(),
            until => format!(" (until about {})", times.format_with_relative(until)),
        };
        format!("; waiting for {reason}{until}")
    } else if owner.node != 0 && times.is_past(attempt.due) {
        "; it may be in progress, as attempts are recorded only when they finish, or wait for a limit of the node \
         that `pushrail cluster status` names"
            .to_owned()
    } else {
        String::new()
    }
}

fn describe_due_attempt(attempt: &next_step::Attempt, times: &TimeFormatter) -> String {
    if times.is_past(attempt.due) {
        format!(
            "{}, due since {}",
            attempt_label(attempt),
            times.format_with_relative(attempt.due)
        )
    } else {
        format!(
            "{}, next at {}",
            attempt_label(attempt),
            times.format_with_relative(attempt.due)
        )
    }
}

fn attempt_label(attempt: &next_step::Attempt) -> String {
    match attempt.retry {
        0 => "first attempt".to_owned(),
        retry => format!("retry {retry} of {}", attempt.retries_max),
    }
}

fn describe_owner(owner: &Owner) -> String {
    let moving = match owner.moving_to {
        0 => String::new(),
        node => format!(", moving to node {node}"),
    };
    match owner.node {
        0 => format!("not yet assigned to a node (shard {} has no owner)", owner.shard),
        node => format!(
            "by node {node} (shard {}, epoch {}{moving})",
            owner.shard, owner.epoch
        ),
    }
}

#[cfg(test)]
mod tests;
