//! Runs the maintenance commands that a leader would propose, such as deleting expired rows, on a test state.

use pushrail_machine::command::{BucketKind, Command};
use pushrail_machine::query::upkeep;
use pushrail_model::response::Response;

use crate::samples;
use crate::test_machine::TestMachine;

/// Runs the leader's maintenance queries once, and returns the commands that they suggest for deleting expired rows.
pub(crate) fn proposed_commands(machine: &TestMachine) -> Vec<Command> {
    let read = &machine.store;
    let now = machine.time.max(machine.clock());
    let retentions = upkeep::tenant_retentions(read).unwrap();
    let mut found = Vec::new();
    let letters =
        upkeep::expired_dead_letters::plan_dead_letter_expiry(read, &retentions, now, &mut Vec::new())
            .unwrap();
    found.extend(letters.into_iter().map(Command::ExpireDeadLetters));
    for rows in [
        BucketKind::IdempotencyKeys,
        BucketKind::Attempts,
        BucketKind::Requests,
        BucketKind::Minutes,
    ] {
        let buckets = upkeep::buckets::plan_expired_bucket_drops(read, rows, &retentions, now, 16).unwrap();
        found.extend(buckets.into_iter().map(Command::DropBuckets));
    }
    for tenant_retention in &retentions {
        let events = upkeep::events::ExpiredEventSearch::new(now)
            .next_step(read, tenant_retention)
            .unwrap()
            .map(|step| step.command);
        found.extend(events.map(Command::DropEvents));
        let retained =
            upkeep::retained::scan_retained_events(read, tenant_retention, None, usize::MAX, now).unwrap();
        found.extend(retained.command.map(Command::DropRetained));
    }
    let mut cursor = Some(upkeep::requests::ScanCursor::default());
    while let Some(from) = cursor {
        let scan = upkeep::requests::scan_expired(read, &from, 3, now).unwrap();
        found.extend(scan.command.map(Command::DropRequests));
        cursor = scan.next;
    }
    found
}

/// Runs maintenance until no expired rows are left. Returns each command with its response.
pub(crate) fn run_upkeep(machine: &mut TestMachine) -> Vec<(Command, Response)> {
    run_upkeep_filtered(machine, None, |_| true)
}

/// Like `run_upkeep`, with `actor` as the actor.
pub(crate) fn run_upkeep_as(machine: &mut TestMachine, actor: Option<&str>) -> Vec<(Command, Response)> {
    run_upkeep_filtered(machine, actor, |_| true)
}

/// Like `run_upkeep_as`, but runs only the commands that satisfy `predicate`.
pub(crate) fn run_upkeep_filtered(
    machine: &mut TestMachine,
    actor: Option<&str>,
    predicate: impl Fn(&Command) -> bool,
) -> Vec<(Command, Response)> {
    let mut done = Vec::new();
    loop {
        let mut found = proposed_commands(machine);
        found.retain(&predicate);
        if found.is_empty() {
            return done;
        }
        for command in found {
            let command = match actor {
                Some(name) => samples::with_actor(command, name),
                None => command,
            };
            let response = machine.run(command.clone());
            done.push((command, response));
            assert!(done.len() < 10_000, "upkeep comes to no end: {:?}", done.last());
        }
    }
}
