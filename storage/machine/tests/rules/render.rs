//! Formats responses, hints and rows as the text output of scenario tests. Events and destinations appear by name, and
//! times are relative to the start of the scenario.

use std::ops::ControlFlow;

use pushrail_machine::command::Command;
use pushrail_machine::query;
use pushrail_machine::query::page::PageBudget;
use pushrail_machine::store::{Direction, KeyRange, StoreReader, Table};
use pushrail_machine::{ApplyResult, BatchResult};
use pushrail_model::attempt::AttemptRecord;
use pushrail_model::change::{ChangeDetails, ObjectState};
use pushrail_model::delivery::{Delivery, DeliveryState};
use pushrail_model::destination::Destination;
use pushrail_model::hint::{DestinationRef, Hint, QueueKey};
use pushrail_model::ids::{EventId, JobId, TenantId};
use pushrail_model::job::Job;
use pushrail_model::outcome::Outcome;
use pushrail_model::response::{AcceptResult, Response};
use pushrail_model::shard::{Ownership, Partition};
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};

use crate::test_machine::{START_TIME, TestMachine};

/// Renders the result of an entry.
pub(crate) fn format_apply_result(machine: &TestMachine, applied: &ApplyResult) -> Vec<String> {
    let mut lines = Vec::new();
    for response in &applied.results {
        match response {
            BatchResult::Retired => lines.push("retired".to_owned()),
            BatchResult::Applied(responses) => {
                lines.extend(
                    responses
                        .responses
                        .iter()
                        .map(|response| format_response(machine, response)),
                );
            }
        }
    }
    lines.extend(
        applied
            .hints
            .iter()
            .map(|hint| format!("  hint: {}", format_hint(machine, hint))),
    );
    lines
}

fn format_response(machine: &TestMachine, response: &Response) -> String {
    match response {
        Response::Done => "done".to_owned(),
        Response::Events(responses) => {
            let responses: Vec<_> = responses
                .iter()
                .map(|response| format_accept_result(machine, response))
                .collect();
            responses.join("; ")
        }
        Response::Attempts(responses) => format!("{responses:?}").to_lowercase(),
        Response::Tenant { number, version } => format!("tenant {number}, version {version}"),
        Response::Destination {
            number,
            version,
            shard,
        } => format!("destination {number}, version {version}, shard {shard}"),
        Response::Route { version, .. } => format!("route, version {version}"),
        Response::Replay(responses) => format!("replay {responses:?}").to_lowercase(),
        Response::Discards(responses) => format!("discard {responses:?}").to_lowercase(),
        Response::Job { number, state } => format!("{}: {state:?}", JobId(*number)).to_lowercase(),
        Response::Shards(count) => format!("{count} shards changed"),
        Response::Swept {
            dropped,
            retained,
            more,
        } => {
            let more = if *more { ", more to do" } else { "" };
            format!("{dropped} dropped, {retained} carried{more}")
        }
        Response::Advanced { rows, done } => {
            format!("{rows} rows, {}", if *done { "done" } else { "more to do" })
        }
        Response::Rejected(rejection) => format!("rejected: {rejection}"),
    }
}

fn format_accept_result(machine: &TestMachine, response: &AcceptResult) -> String {
    match response {
        AcceptResult::Accepted {
            event,
            deliveries,
            duplicate,
        } => {
            let label = if *duplicate { "accepted before" } else { "accepted" };
            format!("{} {label}, {deliveries} deliveries", event_name(machine, *event))
        }
        AcceptResult::KeyConflict { event } => format!("the key belongs to {}", event_name(machine, *event)),
        AcceptResult::RoutingChanged(index) => format!("routing moved at {index}"),
        AcceptResult::UnknownTenant => "unknown tenant".to_owned(),
    }
}

fn format_hint(machine: &TestMachine, hint: &Hint) -> String {
    match hint {
        Hint::Due { queue, due, .. } => {
            format!("due {} at {}", queue_name(machine, *queue), format_time(*due))
        }
        Hint::Health {
            destination: destination_ref,
            ..
        } => format!("health {}", destination_name(machine, *destination_ref)),
        Hint::Destination { queue } => format!("destination {}", queue_name(machine, *queue)),
        Hint::Shard(shard) => format!("shard {shard}"),
    }
}

fn event_name(machine: &TestMachine, id: EventId) -> String {
    let index = machine.events.iter().position(|(_, other)| *other == id);
    index.map_or_else(|| id.to_string(), |index| format!("e{}", index + 1))
}

fn queue_name(machine: &TestMachine, queue: QueueKey) -> String {
    destination_name(machine, queue.destination_ref())
}

fn destination_name(machine: &TestMachine, (partition, tenant, destination): DestinationRef) -> String {
    let destination =
        query::config::destination_by_number(&machine.store, partition, tenant, destination).unwrap();
    let tenant = query::config::tenant_by_number(&machine.store, partition, tenant).unwrap();
    let destination = destination.map_or("(deleted)".to_owned(), |destination| destination.id.to_string());
    format!("{}/{destination}", tenant.unwrap().id)
}

fn format_time(at: Timestamp) -> String {
    format_span(at.since(START_TIME))
}

fn format_span(span: Span) -> String {
    let seconds = span.0 / 1_000_000;
    let parts = [(86_400, "d"), (3600, "h"), (60, "m"), (1, "s")];
    let mut rest = seconds;
    let mut text = String::new();
    for (length, unit) in parts {
        if rest >= length {
            text.push_str(&format!("{}{unit}", rest / length));
            rest %= length;
        }
    }
    if text.is_empty() { "0s".to_owned() } else { text }
}

/// Runs a `show` command: `show e1`, `show acme/hook`, `show due acme/hook`, `show dead acme`, `show causes acme`,
/// `show jobs acme`, `show shard acme/hook`, `show sessions`, `show changes acme`, `show changes`,
/// `show credentials acme/hook` or `show clock`.
pub(crate) fn run_show_command(machine: &TestMachine, args: &[&str]) -> Vec<String> {
    match *args {
        ["clock"] => vec![format!("clock {}", format_time(machine.clock()))],
        ["sessions"] => format_sessions(machine),
        ["rows"] => vec![format_data_row_counts(machine)],
        ["requests"] => vec![format_request_row_counts(machine)],
        ["due", name] => format_due_queue(machine, name),
        ["dead", tenant] => format_dead_letters(machine, tenant),
        ["causes", tenant] => format_cause_counts(machine, tenant),
        ["jobs", tenant] => format_jobs(machine, tenant),
        ["shard", name] => vec![format_shard(machine, name)],
        ["changes", tenant] => format_changes(machine, Some(tenant)),
        ["changes"] => format_changes(machine, None),
        ["credentials", name] => format_credentials(machine, name),
        [name] if name.contains('/') => vec![format_destination(machine, name)],
        [event] => format_event_timeline(machine, event),
        _ => panic!("show {args:?}"),
    }
}

fn resolve_destination(machine: &TestMachine, name: &str) -> (Tenant, Destination) {
    let (tenant, destination) = name.split_once('/').unwrap();
    let tenant = query::config::tenant(&machine.store, &tenant.parse().unwrap())
        .unwrap()
        .unwrap();
    let destination = query::config::destination(&machine.store, &tenant, &destination.parse().unwrap());
    (tenant, destination.unwrap().unwrap())
}

fn format_destination(machine: &TestMachine, name: &str) -> String {
    let (tenant, destination) = resolve_destination(machine, name);
    let partition = Partition::for_tenant(&tenant.id);
    let counts =
        query::counts::for_destination(&machine.store, partition, tenant.number, destination.number).unwrap();
    format!(
        "{:?}, held {}, version {}: {} scheduled, {} dead, {} delivered{}",
        destination.state,
        format_span(destination.total_paused_or_disabled_time(machine.clock())),
        destination.version,
        counts.scheduled,
        counts.dead,
        counts.delivered,
        match counts.expired {
            0 => String::new(),
            expired => format!(", {expired} expired"),
        },
    ) + &match counts.discarded {
        0 => String::new(),
        discarded => format!(", {discarded} discarded"),
    }
}

fn format_due_queue(machine: &TestMachine, name: &str) -> Vec<String> {
    let (tenant, destination) = resolve_destination(machine, name);
    let queue = QueueKey {
        shard: destination.shard,
        tenant: tenant.number,
        destination: destination.number,
    };
    let from = (Timestamp::ZERO, pushrail_model::ids::EventSeq::ZERO);
    let rows = query::due::list_after(&machine.store, queue, from, Timestamp::MAX, usize::MAX).unwrap();
    let partition = destination.shard.partition();
    rows.into_iter()
        .map(|(due, seq)| {
            format!(
                "{} at {}",
                event_name(machine, EventId { partition, seq }),
                format_time(due)
            )
        })
        .collect()
}

fn format_dead_letters(machine: &TestMachine, tenant: &str) -> Vec<String> {
    let id: TenantId = tenant.parse().unwrap();
    let tenant = query::config::tenant(&machine.store, &id).unwrap().unwrap();
    let partition = Partition::for_tenant(&tenant.id);
    let page = query::dead_letters::list(
        &machine.store,
        (partition, tenant.number),
        &query::dead_letters::DeadLetterFilter::default(),
        Direction::Descending,
        None,
        &mut PageBudget {
            rows: 100,
            reads: 100,
        },
    );
    let page = page.unwrap();
    let lines = page.rows.into_iter().map(|letter| {
        let event = EventId {
            partition,
            seq: letter.delivery.seq,
        };
        format!(
            "{} died at {} in run {} after {} attempts: {:?}, {:?} {}",
            event_name(machine, event),
            format_time(letter.died),
            letter.run,
            letter.attempts_made,
            letter.reason,
            letter.cause,
            letter.status.unwrap_or_default(),
        )
    });
    lines.collect()
}

fn format_cause_counts(machine: &TestMachine, tenant: &str) -> Vec<String> {
    let tenant = find_tenant(machine, tenant);
    let tenant_key = (Partition::for_tenant(&tenant.id), tenant.number);
    let page = query::dead_letters::count_by_cause(&machine.store, tenant_key, None, None, 100).unwrap();
    let lines = page.rows.into_iter().map(|group| {
        format!(
            "destination {}: {} dead of {:?}",
            group.destination, group.dead, group.cause
        )
    });
    let counted = query::dead_letters::cause_count_backfill_cursor(&machine.store)
        .unwrap()
        .is_none();
    lines
        .chain((!counted).then(|| "not all are counted".to_owned()))
        .collect()
}

fn format_jobs(machine: &TestMachine, tenant: &str) -> Vec<String> {
    let tenant = find_tenant(machine, tenant);
    let jobs = query::jobs::list(&machine.store, Partition::for_tenant(&tenant.id), tenant.number).unwrap();
    jobs.iter().map(format_job).collect()
}

fn format_job(job: &Job) -> String {
    let cause = job
        .cause
        .map_or_else(String::new, |cause| format!(" of {cause:?}"));
    let total = job
        .total
        .map_or_else(|| "?".to_owned(), |total| total.to_string());
    let ended = job
        .ended
        .map_or_else(String::new, |at| format!(" at {}", format_time(at)));
    let by = |name: &str| match name {
        "" => String::new(),
        name => format!(" by {name}"),
    };
    format!(
        "{}: {:?}{cause} to destination {}{}: {} of {total} taken, {} passed, {:?}{ended}{}",
        JobId(job.number),
        job.kind,
        job.destination,
        by(&job.actor),
        job.taken,
        job.passed,
        job.state,
        by(&job.ended_by),
    )
}

fn find_tenant(machine: &TestMachine, tenant: &str) -> Tenant {
    let id: TenantId = tenant.parse().unwrap();
    query::config::tenant(&machine.store, &id).unwrap().unwrap()
}

fn format_shard(machine: &TestMachine, name: &str) -> String {
    let (_, destination) = resolve_destination(machine, name);
    match query::assignment::for_shard(&machine.store, destination.shard).unwrap() {
        None => format!("shard {} has no owner", destination.shard),
        Some(Ownership {
            owner,
            epoch,
            moving_to,
        }) => {
            let moving = moving_to.map_or_else(String::new, |to| format!(", moving to node {to}"));
            format!("shard {}: node {owner}, epoch {epoch}{moving}", destination.shard)
        }
    }
}

/// Renders the row counts of the tables that retention deletes from.
fn format_data_row_counts(machine: &TestMachine) -> String {
    let tables = [
        (Table::Events, "events"),
        (Table::RetainedEvents, "carried"),
        (Table::Deliveries, "deliveries"),
        (Table::Attempts, "attempts"),
        (Table::DeadLetters, "dead letters"),
        (Table::Idempotency, "keys"),
    ];
    format_row_counts(machine, &tables)
}

/// Renders the row counts of replay results, jobs and stored request results.
fn format_request_row_counts(machine: &TestMachine) -> String {
    let tables = [
        (Table::Replays, "replays"),
        (Table::Jobs, "jobs"),
        (Table::Requests, "known"),
    ];
    format_row_counts(machine, &tables)
}

fn format_row_counts(machine: &TestMachine, tables: &[(Table, &str)]) -> String {
    let counts = tables.iter().map(|(table, name)| {
        let mut rows = 0;
        machine
            .store
            .scan(*table, KeyRange::prefix(&[]), &mut |_, _| {
                rows += 1;
                Ok(ControlFlow::Continue(()))
            })
            .unwrap();
        format!("{rows} {name}")
    });
    counts.collect::<Vec<_>>().join(", ")
}

/// Renders a maintenance command and its response.
pub(crate) fn format_upkeep(machine: &TestMachine, (command, response): &(Command, Response)) -> String {
    let name = if let Command::DropBuckets(drop) = command {
        format!("{:?}", drop.rows).to_lowercase()
    } else if matches!(command, Command::ExpireDeadLetters(_)) {
        "letters".to_owned()
    } else if matches!(command, Command::DropEvents(_)) {
        "events".to_owned()
    } else if matches!(command, Command::DropRequests(_)) {
        "requests".to_owned()
    } else {
        "carried".to_owned()
    };
    format!("{name}: {}", format_response(machine, response))
}

fn format_changes(machine: &TestMachine, tenant: Option<&str>) -> Vec<String> {
    let query = query::changes::ChangeQuery {
        tenant: tenant.map(|tenant| tenant.parse().unwrap()),
        since: Timestamp::ZERO,
        until: Timestamp::MAX,
        direction: Direction::Ascending,
    };
    let page = query::changes::list(&machine.store, &query, None, |_| true, |_| false).unwrap();
    let lines = page.rows.into_iter().map(|(_, change)| {
        let ChangeDetails {
            tenant,
            object,
            action,
            version,
            before,
            after,
            count,
            deliveries,
            overlap_until,
            overlap_before,
            job,
            refilter,
        } = change.details;
        let mut line = format!(
            "{} {}: {action:?} {tenant} {object} version {version}, request {}",
            format_time(change.at),
            change.actor.name,
            change.request_id,
        );
        for (label, object) in [("before", before), ("after", after)] {
            if let Some(object) = object {
                line.push_str(&format!(", {label} {}", format_snapshot(&object)));
            }
        }
        if count > 0 {
            line.push_str(&format!(", {count} deliveries, {} named", deliveries.len()));
        }
        if let Some(job) = job {
            line.push_str(&format!(", {}", JobId(job)));
        }
        if refilter {
            line.push_str(", refilter");
        }
        if let Some(until) = overlap_until {
            line.push_str(&format!(", overlap until {}", format_time(until)));
        }
        if let Some(until) = overlap_before {
            line.push_str(&format!(", after one until {}", format_time(until)));
        }
        line
    });
    lines.collect()
}

fn format_snapshot(object: &ObjectState) -> String {
    match object {
        ObjectState::Tenant {
            description,
            retention,
            ..
        } => {
            let periods = [
                ("attempts", retention.attempts),
                ("events", retention.events),
                ("dead", retention.dead_letters),
                ("keys", retention.idempotency_keys),
            ];
            let periods = periods
                .into_iter()
                .filter_map(|(label, kept)| Some(format!(" {label}={}", format_span(kept?))));
            format!("({description}{})", periods.collect::<String>())
        }
        ObjectState::Destination { spec, state } => {
            assert!(spec.credential.is_empty(), "no credential is in the change log");
            format!("({} at a time, {state:?})", spec.concurrency)
        }
        ObjectState::Route {
            patterns,
            destination,
            ..
        } => format!("({patterns} to {destination})"),
        ObjectState::EventType(registered) => format!("({})", registered.description),
        ObjectState::Portal(settings) => format!("({})", settings.name),
        ObjectState::Issuer { url, .. } => format!("({url})"),
        ObjectState::Member { addresses } => format!("({})", addresses.peer),
        ObjectState::ApiKey(key) => format!("({:?})", key.role),
        ObjectState::Job {
            kind,
            cause,
            state,
            total,
            taken,
            passed,
            window,
            ..
        } => {
            let cause = cause.map_or_else(|| "any".to_owned(), |cause| format!("{cause:?}"));
            let total = total.map_or_else(|| "?".to_owned(), |total| total.to_string());
            let window = window.map_or_else(String::new, |window| {
                format!(", {} to {}", format_time(window.since), format_time(window.until))
            });
            format!("({kind:?} of {cause}, {taken} of {total} taken, {passed} passed, {state:?}{window})")
        }
    }
}

fn format_credentials(machine: &TestMachine, name: &str) -> Vec<String> {
    let (_, destination) = resolve_destination(machine, name);
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
    let mut lines = vec![format!(
        "{}, revision {}",
        text(&destination.spec.credential),
        destination.credential_revision
    )];
    lines.extend(destination.previous.iter().map(|previous| {
        format!(
            "  {} until {}",
            text(&previous.credential),
            format_time(previous.until)
        )
    }));
    lines
}

fn format_sessions(machine: &TestMachine) -> Vec<String> {
    let mut lines = Vec::new();
    let all = KeyRange::prefix(&[]);
    machine
        .store
        .scan(Table::SessionBatches, all, &mut |key, _| {
            let numbers: Vec<u64> = key
                .chunks(8)
                .map(|part| u64::from_be_bytes(part.try_into().unwrap()))
                .collect();
            lines.push(format!(
                "node {}, boot {}, batch {}",
                numbers[0], numbers[1], numbers[2]
            ));
            Ok(ControlFlow::Continue(()))
        })
        .unwrap();
    lines
}

fn format_event_timeline(machine: &TestMachine, event: &str) -> Vec<String> {
    let index: usize = event.strip_prefix('e').unwrap().parse().unwrap();
    let (tenant, id) = machine.events[index - 1];
    let Some(explained) =
        query::event::load_with_delivery_history(&machine.store, tenant, id, usize::MAX).unwrap()
    else {
        return vec![format!("{event} is gone")];
    };
    let new = &explained.event.new;
    let mut lines = vec![format!(
        "{event}: {} accepted at {} through node {}",
        new.event_type,
        format_time(explained.event.accepted),
        new.received_by
    )];
    if let Some(at) = explained.event.stripped {
        lines.push(format!("  its payload went at {}", format_time(at)));
    }
    for decision in &new.decisions {
        lines.push(format!(
            "  route {} to destination {}: {:?}",
            decision.route, decision.destination, decision.reason
        ));
    }
    for delivery in &explained.deliveries {
        lines.push(format!(
            "  {}: {}",
            delivery.destination.id,
            format_delivery_state(&delivery.delivery)
        ));
        lines.extend(delivery.attempts.iter().map(format_attempt));
    }
    lines
}

fn format_delivery_state(delivery: &Delivery) -> String {
    let state = match delivery.state {
        DeliveryState::Scheduled { due } => format!("scheduled for {}", format_time(due)),
        DeliveryState::Delivered { at } => format!("delivered at {}", format_time(at)),
        DeliveryState::Dead { at, reason } => format!("dead since {} ({reason:?})", format_time(at)),
        DeliveryState::Expired { at, died, reason } => {
            format!(
                "expired at {}, dead since {} ({reason:?})",
                format_time(at),
                format_time(died)
            )
        }
        DeliveryState::Discarded { at } => {
            format!("discarded at {} by {:?}", format_time(at), delivery.discarded_by)
        }
        DeliveryState::Cancelled { at } => format!("cancelled at {}", format_time(at)),
    };
    format!(
        "{state}, run {}, {} attempts made",
        delivery.run, delivery.attempts_made
    )
}

fn format_attempt(record: &AttemptRecord) -> String {
    let attempt = &record.attempt;
    let outcome = match &attempt.outcome {
        Outcome::Delivered => "delivered".to_owned(),
        Outcome::Failed(failure) => format!("{:?} failure", failure.class).to_lowercase(),
    };
    let effect = if record.effective { "" } else { ", late" };
    let next = record
        .next_due
        .map_or_else(String::new, |due| format!(", next at {}", format_time(due)));
    format!(
        "    run {} attempt {} epoch {} at {}: {outcome} {}{effect}{next}",
        attempt.run,
        attempt.number,
        attempt.epoch,
        format_time(attempt.start),
        attempt.observed.status.unwrap_or_default(),
    )
}
