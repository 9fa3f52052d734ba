//! Prints the explanation of an event: its routing, each delivery with every attempt, and what happens next.

mod attempt;

use pushrail_api::v1::{
    DecisionReason, DestinationState, Event, ExplainEventResponse, ExplainedDelivery, Owner, RoutingDecision,
    next_step,
};

use crate::explain::attempt::one_attempt;
use crate::times::Times;
use crate::{destinations, format, identity};

/// Which routing decisions are shown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Routes {
    /// Shows only the routes whose pattern matched, and the number of other routes.
    Matched,
    /// All routes.
    All,
}

/// Formats the explanation of an event as text. The current time in `times` should come from the cluster's clock, so
/// that relative times are correct.
pub(crate) fn render(story: &ExplainEventResponse, routes: Routes, times: &Times) -> String {
    let nothing = Event::default();
    let event = story.event.as_ref().unwrap_or(&nothing);
    let size = usize::try_from(story.payload_bytes).unwrap_or_default();
    let mut text = format!(
        "{}  {}  ({}, {})\n",
        event.event,
        event.event_type,
        event.content_type,
        format::bytes(size)
    );
    text.push_str(&format!("tenant     {}\n", event.tenant));
    text.push_str(&format!(
        "accepted   {}, through node {}\n",
        times.with_distance(event.accepted),
        event.door_node
    ));
    for (name, value) in details(event, times) {
        text.push_str(&format!("{name:10} {}\n", format::one_line(&value)));
    }
    text.push_str(&format!(
        "key        {}\n",
        format::one_line(&key(&event.idempotency_key))
    ));
    routing(&mut text, &story.decisions, routes);
    for delivery in &story.deliveries {
        text.push('\n');
        one_delivery(&mut text, &event.tenant, delivery, times);
    }
    text
}

/// Returns the name and value of each optional field that is set on the event.
pub(crate) fn details(event: &Event, times: &Times) -> Vec<(&'static str, String)> {
    let attributes = event.attributes.iter();
    let attributes: Vec<String> = attributes
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    let moment = |at: Option<_>| at.map(|at| times.with_distance(Some(at))).unwrap_or_default();
    let payload = match event.payload_dropped {
        Some(_) => format!(
            "erased, or deleted after its retention period, at {}",
            moment(event.payload_dropped)
        ),
        None if event.sealed => identity::sealed("get", &event.tenant, &event.event),
        None => String::new(),
    };
    let all = [
        ("payload", payload),
        ("happened", moment(event.time)),
        ("deliver at", moment(event.deliver_at)),
        ("expires at", moment(event.expires_at)),
        ("attributes", attributes.join(", ")),
        ("order by", event.ordering_key.clone()),
    ];
    all.into_iter().filter(|(_, value)| !value.is_empty()).collect()
}

/// Formats an idempotency key in quotes, or returns "none" if the key is empty.
pub(crate) fn key(key: &str) -> String {
    if key.is_empty() {
        "none".to_owned()
    } else {
        format!("\"{key}\"")
    }
}

fn routing(text: &mut String, decisions: &[RoutingDecision], routes: Routes) {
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
        Routes::Matched => decisions.iter().filter(matches).collect(),
        Routes::All => decisions.iter().collect(),
    };
    let hidden = match decisions.len() - shown.len() {
        0 => String::new(),
        hidden => format!("; --all shows the other {hidden}"),
    };
    text.push_str(&format!(
        "routing    {matched} of {} matched{hidden}\n",
        format::count(decisions.len(), "route", "routes")
    ));
    let widest = |part: fn(&RoutingDecision) -> &str| {
        shown
            .iter()
            .map(|decision| part(decision).chars().count())
            .max()
            .unwrap_or_default()
    };
    let (ids, patterns, targets) = (
        widest(|decision| &decision.route),
        widest(|decision| &decision.pattern),
        widest(|decision| &decision.destination),
    );
    for decision in shown {
        let (mark, why) = match decision.reason() {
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
            "  {mark} {:ids$}  {:patterns$} → {:targets$}  {why}\n",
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
            text.push_str(&format!("      {}\n", format::one_line(&decision.filter_error)));
        }
    }
}

/// Prints one delivery with every attempt and the next step.
pub(crate) fn one_delivery(text: &mut String, tenant: &str, one: &ExplainedDelivery, times: &Times) {
    let delivery = one.delivery.clone().unwrap_or_default();
    let target = one
        .destination
        .as_ref()
        .map(|destination| format::one_line(&destinations::target(destination)))
        .unwrap_or_default();
    let kind = one
        .destination
        .as_ref()
        .map(|destination| destination.kind.as_str())
        .unwrap_or_default();
    text.push_str(&format!(
        "{} → {}  ({kind} {target})\n",
        delivery.delivery, delivery.destination
    ));
    let settings = one.destination.as_ref().map_or("", |one| one.settings.as_str());
    let has_url = pushrail_model::json::parse(settings).is_ok_and(|settings| settings["url"].is_string());
    let (mut run, mut previous) = (0, None);
    for attempt in &one.attempts {
        if attempt.run != run {
            run = attempt.run;
            if run > 1 {
                text.push_str(&format!("  replayed: run {run}\n"));
            }
        }
        // A request line is printed for the first attempt, and then whenever it changes.
        let request = attempt::request_line(attempt).filter(|_| has_url);
        let changed = request.as_deref().filter(|_| request != previous);
        one_attempt(text, tenant, attempt, changed, times);
        previous = request;
    }
    if one.attempts.is_empty() {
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
    text.push_str(&format!("  ⇒ {}\n", format::one_line(&next(tenant, one, times))));
}

fn next(tenant: &str, one: &ExplainedDelivery, times: &Times) -> String {
    let owner = one.owner.unwrap_or_default();
    match one.next.as_ref().and_then(|next| next.step.as_ref()) {
        Some(next_step::Step::Attempt(attempt)) => {
            format!(
                "{}, {}{}",
                tried(attempt, times),
                by(&owner),
                under_way(attempt, &owner, times)
            )
        }
        Some(next_step::Step::Waiting(waiting)) => {
            format!(
                "waiting for {}, an earlier event with the same ordering key",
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
            let then = held.then.as_ref().map(which).unwrap_or_default();
            format!(
                "on hold: the destination has been {state} since {}; next when resumed: {then}",
                times.with_distance(held.since)
            )
        }
        Some(next_step::Step::Delivered(delivered)) => {
            format!("delivered at {}", times.with_distance(delivered.at))
        }
        Some(next_step::Step::Dead(dead)) => format!(
            "dead since {}: {}; kept until {}; to replay it: pushrail dlq replay {} --tenant {tenant}",
            times.with_distance(dead.at),
            format::death_in_words(dead.reason),
            times.moment(dead.kept_until),
            one.delivery
                .as_ref()
                .map(|delivery| delivery.delivery.as_str())
                .unwrap_or_default()
        ),
        Some(next_step::Step::Expired(expired)) => format!(
            "expired {}: dead since {} ({}), and not replayed within its retention period",
            times.with_distance(expired.at),
            times.moment(expired.died),
            format::death_in_words(expired.reason),
        ),
        Some(next_step::Step::Discarded(discarded)) => {
            let by = match discarded.by.as_str() {
                "" => String::new(),
                by => format!(" by {by}"),
            };
            format!("discarded{by} at {}", times.with_distance(discarded.at))
        }
        Some(next_step::Step::Cancelled(cancelled)) if cancelled.by_filter => format!(
            "excluded at {}: a replay ran the current routes and filters, and none selected the event for this \
             destination",
            times.with_distance(cancelled.at)
        ),
        Some(next_step::Step::Cancelled(cancelled)) if cancelled.by_transform => format!(
            "cancelled by its transform at {}",
            times.with_distance(cancelled.at)
        ),
        Some(next_step::Step::Cancelled(cancelled)) => {
            let by = match cancelled.by.as_str() {
                "" => String::new(),
                name => format!(" by {name}"),
            };
            let removed = times.with_distance(cancelled.removed);
            match cancelled.at {
                Some(at) => format!(
                    "cancelled at {}: its destination was deleted{by}, {removed}",
                    times.moment(Some(at))
                ),
                None => format!("about to be cancelled: its destination was deleted{by}, {removed}"),
            }
        }
        None => "the next step is unknown to this version of pushrail".to_owned(),
    }
}

/// Returns a remark to print if the delivery's next attempt is blocked or may already be running. Attempts are recorded
/// only when they finish, so the command cannot tell whether a due attempt has started.
fn under_way(attempt: &next_step::Attempt, owner: &Owner, times: &Times) -> String {
    if !attempt.locked.is_empty() {
        format!(
            "; blocked until the credential can be decrypted: {}",
            attempt.locked
        )
    } else if owner.node != 0 && times.is_past(attempt.due) {
        "; it may be in progress, as attempts are recorded only when they finish".to_owned()
    } else {
        String::new()
    }
}

fn tried(attempt: &next_step::Attempt, times: &Times) -> String {
    if times.is_past(attempt.due) {
        format!(
            "{}, due since {}",
            which(attempt),
            times.with_distance(attempt.due)
        )
    } else {
        format!("{}, next at {}", which(attempt), times.with_distance(attempt.due))
    }
}

fn which(attempt: &next_step::Attempt) -> String {
    match attempt.retry {
        0 => "first attempt".to_owned(),
        retry => format!("retry {retry} of {}", attempt.retries_max),
    }
}

fn by(owner: &Owner) -> String {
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
