//! Tests when the warning about an expiring client certificate is due, and that it is due only once.

use std::cell::Cell;

use pushrail_machine::command::{
    Command, RecordCertificateWarning, RemoveDestination, RotateCredential, UpdateDestination,
};
use pushrail_machine::query::config;
use pushrail_machine::query::notices::{Happened, expiring_certificates};
use pushrail_model::destination::{Destination, DestinationSpec};
use pushrail_model::format;
use pushrail_model::ids::{DestinationNo, TenantNo};
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};

use crate::health::{tenant, world};
use crate::notices::Counting;
use crate::samples;
use crate::world::{BEGINNING, World};

pub(crate) fn creation(id: &str, expires: Timestamp) -> Command {
    let mut command = samples::destination("acme", id, id);
    if let Command::PutDestination(put) = &mut command {
        put.spec.certificate_expires = Some(expires);
    }
    command
}

pub(crate) fn rotation(id: &str, certificate_expires: Option<Timestamp>) -> Command {
    Command::RotateCredential(RotateCredential {
        tenant: "acme".parse().unwrap(),
        id: id.parse().unwrap(),
        credential: "rotated".into(),
        certificate_expires,
        overlap: Span::ZERO,
        version: 0,
        request_id: String::new(),
        actor: None,
    })
}

pub(crate) fn warning(destination: u32, expires: Timestamp) -> Command {
    Command::RecordCertificateWarning(RecordCertificateWarning {
        partition: Partition::for_tenant(&"acme".parse().unwrap()),
        tenant: TenantNo(1),
        destination: DestinationNo(destination),
        expires,
    })
}

fn day(number: u64) -> Timestamp {
    BEGINNING.plus(Span(number * Span::DAY.0))
}

fn destination(world: &World, id: &str) -> Destination {
    let found = config::destination(&world.store, &tenant(world), &id.parse().unwrap());
    found.unwrap().unwrap()
}

/// Returns the commands that record the warnings that are due at `now`.
fn due(world: &World, now: Timestamp) -> Vec<Command> {
    let notices = expiring_certificates(&world.store, now, 10).unwrap();
    let recorded = notices.into_iter().map(|notice| {
        let Happened::CertificateExpiring { of, expires } = notice.happened else {
            panic!("{notice:?}");
        };
        Command::RecordCertificateWarning(RecordCertificateWarning {
            partition: of.0,
            tenant: of.1,
            destination: of.2,
            expires,
        })
    });
    recorded.collect()
}

#[test]
fn a_warning_is_due_14_days_before_the_expiry_and_no_row_is_read_earlier() {
    let mut world = world(format::FORMAT_V3);
    for number in 0..20 {
        world.run(creation(&format!("secure-{number}"), day(30 + number)));
    }

    let early = Counting(&world.store, Cell::new(0));
    let notices = expiring_certificates(&early, day(16), 10).unwrap();

    assert_eq!((notices, early.1.get()), (Vec::new(), 0));
    assert_eq!(due(&world, day(16).plus(Span::from_secs(1))).len(), 1);
    assert_eq!(due(&world, day(100)).len(), 10);
}

#[test]
fn a_certificate_gets_one_warning_however_often_the_destination_changes() {
    let mut world = world(format::FORMAT_V3);
    world.run(creation("secure", day(5)));

    world.run(due(&world, day(0)).remove(0));
    world.run(rotation("secure", Some(day(5))));
    world.run(Command::UpdateDestination(UpdateDestination {
        tenant: "acme".parse().unwrap(),
        id: "secure".parse().unwrap(),
        spec: DestinationSpec::default(),
        version: destination(&world, "secure").version,
        request_id: String::new(),
        content_hash: 0,
        actor: None,
    }));

    assert_eq!(due(&world, day(100)), []);
    assert_eq!(
        destination(&world, "secure").spec.certificate_expires,
        Some(day(5))
    );
}

#[test]
fn a_late_record_of_the_previous_certificates_warning_does_not_cancel_the_next_warning() {
    let mut world = world(format::FORMAT_V3);
    world.run(creation("secure", day(5)));
    let late = due(&world, day(0)).remove(0);

    world.run(rotation("secure", Some(day(50))));
    world.run(late);

    assert_eq!(due(&world, day(0)), []);
    assert_eq!(due(&world, day(40)).len(), 1);
}

#[test]
fn removing_the_certificate_or_the_destination_cancels_the_warning() {
    let mut world = world(format::FORMAT_V3);
    world.run(creation("one", day(5)));
    world.run(creation("two", day(5)));

    world.run(rotation("one", None));
    world.run(Command::RemoveDestination(RemoveDestination {
        tenant: "acme".parse().unwrap(),
        id: "two".parse().unwrap(),
        version: 0,
        request_id: String::new(),
        actor: None,
    }));

    let counting = Counting(&world.store, Cell::new(0));
    expiring_certificates(&counting, day(0), 10).unwrap();
    assert_eq!(counting.1.get(), 0);
}
