//! Tests how the portal's settings are stored and changed.

use bytes::Bytes;

use pushrail_machine::command::{Command, UpdatePortal};
use pushrail_machine::query::portal;
use pushrail_model::change::Actor;
use pushrail_model::portal::{Logo, PortalSettings, Theme};
use pushrail_model::response::{Rejection, Response};

use crate::test_machine::TestMachine;

/// Returns a command that sets every setting.
pub(crate) fn full_portal_update() -> UpdatePortal {
    UpdatePortal {
        name: Some("Acme".to_owned()),
        logo: Some(Logo {
            content_type: "image/png".to_owned(),
            size: 5,
            digest: "ab01".to_owned(),
        }),
        image: Bytes::from_static(b"image"),
        accent: Some("#0a7d55".to_owned()),
        theme: Some(Theme::Light),
        kinds: vec!["s3".to_owned(), "webhook".to_owned()],
        filters: Some(false),
        transforms: Some(false),
        request_id: "r1".to_owned(),
        actor: Some(Actor::default()),
        ..UpdatePortal::default()
    }
}

#[test]
fn portal_update_keeps_omitted_settings() {
    let mut machine = TestMachine::new();
    machine.run(Command::UpdatePortal(full_portal_update()));
    let branded = portal::settings(&machine.store).unwrap();
    assert_eq!(portal::logo_image(&machine.store).unwrap().unwrap(), "image");

    let response = machine.run(Command::UpdatePortal(UpdatePortal {
        logo_reset: true,
        kinds_reset: true,
        filters: Some(true),
        version: 2,
        ..UpdatePortal::default()
    }));

    let expected = PortalSettings {
        logo: None,
        kinds: Vec::new(),
        filters: true,
        version: 3,
        ..branded
    };
    assert_eq!(response, Response::Done);
    assert_eq!(portal::settings(&machine.store).unwrap(), expected);
    assert_eq!(portal::logo_image(&machine.store).unwrap(), None);
}

#[test]
fn repeated_or_stale_portal_update_is_noop() {
    let mut machine = TestMachine::new();
    let rename = |version, request_id: &str| {
        Command::UpdatePortal(UpdatePortal {
            name: Some("Globex".to_owned()),
            version,
            request_id: request_id.to_owned(),
            ..UpdatePortal::default()
        })
    };
    machine.run(Command::UpdatePortal(full_portal_update()));
    machine.run(rename(2, "r2"));

    let repeated = machine.run(Command::UpdatePortal(full_portal_update()));
    let stale = machine.run(rename(2, "r3"));
    let reused = machine.run(rename(0, "r1"));

    assert_eq!(repeated, Response::Done);
    assert_eq!(stale, Response::Rejected(Rejection::VersionMoved { current: 3 }));
    assert!(matches!(
        reused,
        Response::Rejected(Rejection::AlreadyExists { .. })
    ));
    let settings = portal::settings(&machine.store).unwrap();
    assert_eq!((settings.name.as_str(), settings.version), ("Globex", 3));
}
