//! Tests when the warning about an expiring client certificate is due, and that it is due only once.

use std::cell::Cell;

use pushrail_machine::command::{
    Command, RecordCertificateWarning, RemoveDestination, RotateCredential, UpdateDestination,
};
use pushrail_machine::query::config;
use pushrail_machine::query::notices::{NoticeDetails, certificate_expiry_notices};
use pushrail_model::destination::{Destination, DestinationSpec};
use pushrail_model::format;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::health::{machine_in_format, tenant};
use crate::notices::CountingStore;
use crate::samples;
use crate::test_machine::{START_TIME, TestMachine};

pub(crate) fn create_command(id: &str, expires: Timestamp) -> Command {
    let mut command = samples::destination("acme", id, id);
    if let Command::PutDestination(put) = &mut command {
        put.spec.certificate_expires = Some(expires);
    }
    command
}

pub(crate) fn rotate_command(id: &str, certificate_expires: Option<Timestamp>) -> Command {
    Command::RotateCredential(RotateCredential {
        tenant: "acme".parse().unwrap(),
        id: id.parse().unwrap(),
        credential: "rotated".into(),
        certificate_expires,
        keeps_secret: false,
        overlap: Span::ZERO,
        version: 0,
        request_id: String::new(),
        actor: None,
    })
}

pub(crate) fn warning_command(destination: u32, expires: Timestamp) -> Command {
    Command::RecordCertificateWarning(RecordCertificateWarning {
        partition: Partition::for_tenant(&"acme".parse().unwrap()),
        tenant: TenantNo(1),
        destination: DestinationNo(destination),
        expires,
    })
}

fn day_timestamp(number: u64) -> Timestamp {
    START_TIME.plus(Span(number * Span::DAY.0))
}

fn destination(machine: &TestMachine, id: &str) -> Destination {
    let found = config::destination(&machine.store, &tenant(machine), &id.parse().unwrap());
    found.unwrap().unwrap()
}

/// Returns the commands that record the warnings that are due at `now`.
fn due_warnings(machine: &TestMachine, now: Timestamp) -> Vec<Command> {
    let notices = certificate_expiry_notices(&machine.store, now, 10).unwrap();
    let recorded = notices.into_iter().map(|notice| {
        let NoticeDetails::CertificateExpiring {
            destination_ref,
            expires,
        } = notice.details
        else {
            panic!("{notice:?}");
        };
        Command::RecordCertificateWarning(RecordCertificateWarning {
            partition: destination_ref.0,
            tenant: destination_ref.1,
            destination: destination_ref.2,
            expires,
        })
    });
    recorded.collect()
}

#[test]
fn warning_is_due_14_days_before_expiry() {
    let mut machine = machine_in_format(format::FORMAT_V3);
    for number in 0..20 {
        machine.run(create_command(
            &format!("secure-{number}"),
            day_timestamp(30 + number),
        ));
    }

    let early = CountingStore(&machine.store, Cell::new(0));
    let notices = certificate_expiry_notices(&early, day_timestamp(16), 10).unwrap();

    assert_eq!((notices, early.1.get()), (Vec::new(), 0));
    assert_eq!(
        due_warnings(&machine, day_timestamp(16).plus(Span::from_secs(1))).len(),
        1
    );
    assert_eq!(due_warnings(&machine, day_timestamp(100)).len(), 10);
}

#[test]
fn warns_once_despite_destination_updates() {
    let mut machine = machine_in_format(format::FORMAT_V3);
    machine.run(create_command("secure", day_timestamp(5)));

    machine.run(due_warnings(&machine, day_timestamp(0)).remove(0));
    machine.run(rotate_command("secure", Some(day_timestamp(5))));
    machine.run(Command::UpdateDestination(UpdateDestination {
        tenant: "acme".parse().unwrap(),
        id: "secure".parse().unwrap(),
        spec: DestinationSpec::default(),
        version: destination(&machine, "secure").version,
        request_id: String::new(),
        content_hash: 0,
        actor: None,
    }));

    assert_eq!(due_warnings(&machine, day_timestamp(100)), []);
    assert_eq!(
        destination(&machine, "secure").spec.certificate_expires,
        Some(day_timestamp(5))
    );
}

#[test]
fn stale_record_keeps_next_certificate_warning() {
    let mut machine = machine_in_format(format::FORMAT_V3);
    machine.run(create_command("secure", day_timestamp(5)));
    let late = due_warnings(&machine, day_timestamp(0)).remove(0);

    machine.run(rotate_command("secure", Some(day_timestamp(50))));
    machine.run(late);

    assert_eq!(due_warnings(&machine, day_timestamp(0)), []);
    assert_eq!(due_warnings(&machine, day_timestamp(40)).len(), 1);
}

#[test]
fn removal_cancels_certificate_warning() {
    let mut machine = machine_in_format(format::FORMAT_V3);
    machine.run(create_command("one", day_timestamp(5)));
    machine.run(create_command("two", day_timestamp(5)));

    machine.run(rotate_command("one", None));
    machine.run(Command::RemoveDestination(RemoveDestination {
        tenant: "acme".parse().unwrap(),
        id: "two".parse().unwrap(),
        version: 0,
        request_id: String::new(),
        actor: None,
    }));

    let counting = CountingStore(&machine.store, Cell::new(0));
    certificate_expiry_notices(&counting, day_timestamp(0), 10).unwrap();
    assert_eq!(counting.1.get(), 0);
}
