//! Tests contacts and emails: their commands, their rows and their limits.

use std::ops::ControlFlow;

use pushrail_machine::codec::{decode_batch, encode_batch};
use pushrail_machine::command::{
    Command, DropEmails, QueueEmail, RecordEmail, SetContacts, StartTenantRemoval,
};
use pushrail_machine::query::emails::{self, StoredEmail};
use pushrail_machine::store::{KeyRange, StoreReader, Table};
use pushrail_model::change::Actor;
use pushrail_model::email::{
    EmailContent, EmailKey, EmailProgress, EmailState, EmailTopic, RECORD_RETENTION,
};
use pushrail_model::format::FORMAT_V4;
use pushrail_model::ids::TenantNo;
use pushrail_model::outcome::Cause;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use super::{assert_golden, command_name, single_command_batch};
use crate::health::machine_in_format;
use crate::test_machine::{START_TIME, TestMachine};

#[test]
fn email_encoding_is_stable() {
    let machine = machine_with_two_emails();
    let key = pending(&machine)[1].key;

    assert_golden("email-rows.bin", &rows(&machine));
    for command in [
        set_contacts(&["ann@example.com"], "r"),
        queue(7, EmailTopic::Failing),
        record(key, EmailState::Failed),
        Command::DropEmails(DropEmails { keys: vec![key] }),
    ] {
        assert_eq!(command.required_format(), FORMAT_V4);
        let name = format!("command-{}.bin", command_name(&command));
        let batch = single_command_batch(command);
        assert_eq!(
            decode_batch(assert_golden(&name, &encode_batch(&batch))).unwrap(),
            batch
        );
    }
}

#[test]
fn each_topic_has_its_own_daily_limit() {
    let mut machine = machine_with_two_emails();

    for key in (1..=10).chain(1..=10) {
        assert_eq!(machine.run(queue(key, EmailTopic::Failing)), Response::Done);
    }

    assert_ne!(machine.run(queue(11, EmailTopic::Failing)), Response::Done);
    let reached: Vec<bool> = pending(&machine)
        .iter()
        .map(|stored| stored.email.reaches_limit)
        .collect();
    assert_eq!(reached, [[false; 18].as_slice(), &[true; 2]].concat());
    machine.run(queue(12, EmailTopic::DisableWarning));
    machine.time = machine.time.plus(Span::DAY).plus(Span::HOUR);
    machine.run(queue(13, EmailTopic::Failing));
    assert_eq!(pending(&machine).len(), 24);
}

#[test]
fn recovery_cancels_unsent_failure_permanently() {
    let mut machine = machine_with_two_emails();
    let in_flight = pending(&machine)[0].key;

    machine.run(queue(2, EmailTopic::Recovered));
    machine.run(record(in_flight, EmailState::Pending));

    let topics: Vec<_> = pending(&machine)
        .iter()
        .map(|stored| stored.email.content.topic)
        .collect();
    assert_eq!(topics, [EmailTopic::Recovered; 2]);
}

#[test]
fn message_over_limit_still_cancels_contradicted_one() {
    let mut machine = machine_with_two_emails();
    for key in 2..=10 {
        machine.run(queue(key, EmailTopic::Failing));
    }
    machine.run(queue(11, EmailTopic::Recovered));

    machine.run(queue(12, EmailTopic::Failing));

    assert!(pending(&machine).is_empty());
}

#[test]
fn removed_contact_gets_no_pending_email() {
    let mut machine = machine_with_two_emails();

    machine.run(set_contacts(&["bob@example.com"], "second"));
    machine.run(set_contacts(&["ann@example.com", "bob@example.com"], "first"));

    let applies = |stored: &StoredEmail| stored.still_applies(&machine.store).unwrap();
    assert_eq!(
        pending(&machine).iter().map(applies).collect::<Vec<_>>(),
        [false, true]
    );
}

#[test]
fn retention_and_tenant_removal_delete_addresses() {
    let mut machine = machine_with_two_emails();
    machine.time = machine.time.plus(RECORD_RETENTION).plus(Span::HOUR);
    machine.run(queue(2, EmailTopic::Failing));

    let keys = emails::expired(&machine.store, machine.time).unwrap();
    machine.run(Command::DropEmails(DropEmails { keys }));
    let kept: Vec<u64> = pending(&machine)
        .iter()
        .map(|stored| stored.email.occurrence)
        .collect();
    machine.run(Command::StartTenantRemoval(StartTenantRemoval {
        id: "acme".parse().unwrap(),
        version: 0,
        erase_payloads: false,
        request_id: String::new(),
        actor: Actor::default(),
    }));
    machine.run(queue(3, EmailTopic::Failing));

    assert_eq!((kept, rows(&machine)), (vec![2, 2], vec![]));
}

fn machine_with_two_emails() -> TestMachine {
    let mut machine = machine_in_format(FORMAT_V4);
    machine.run(set_contacts(&["ann@example.com", "bob@example.com"], "first"));
    machine.run(queue(1, EmailTopic::Failing));
    machine
}

fn pending(machine: &TestMachine) -> Vec<StoredEmail> {
    emails::pending(&machine.store, Timestamp::ZERO, usize::MAX)
        .unwrap()
        .0
}

fn rows(machine: &TestMachine) -> Vec<u8> {
    let mut rows = Vec::new();
    for tag in 180..=183 {
        let scanned = machine
            .store
            .scan(Table::Meta, KeyRange::prefix(&[tag]), &mut |key, value| {
                rows.extend([key, value].concat());
                Ok(ControlFlow::Continue(()))
            });
        scanned.unwrap();
    }
    rows
}

fn set_contacts(addresses: &[&str], request_id: &str) -> Command {
    Command::SetContacts(SetContacts {
        tenant: "acme".parse().unwrap(),
        addresses: addresses.iter().map(ToString::to_string).collect(),
        request_id: request_id.to_owned(),
        actor: Some(Actor::default()),
    })
}

fn queue(key: u64, topic: EmailTopic) -> Command {
    Command::QueueEmail(QueueEmail {
        partition: Partition::for_tenant(&"acme".parse().unwrap()),
        tenant: TenantNo(1),
        key,
        content: EmailContent {
            topic,
            destination: "hook".to_owned(),
            cause: Some(Cause::Server),
            status: 500,
            waiting: 3,
            dead_letters: 4,
            deadline: Some(START_TIME),
        },
    })
}

fn record(key: EmailKey, state: EmailState) -> Command {
    let progress = EmailProgress {
        state,
        at: START_TIME,
        attempts: 1,
        error: "busy".to_owned(),
    };
    Command::RecordEmail(RecordEmail { key, progress })
}
