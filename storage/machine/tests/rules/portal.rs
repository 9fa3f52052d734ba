//! Tests how the portal's settings are stored and changed.

use bytes::Bytes;

use pushrail_machine::command::{Command, UpdatePortal};
use pushrail_machine::query::portal;
use pushrail_model::change::Actor;
use pushrail_model::portal::{Logo, PortalSettings, Theme};
use pushrail_model::response::{Rejection, Response};

use crate::world::World;

/// Returns a command that sets every setting.
pub(crate) fn branding() -> UpdatePortal {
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
fn an_update_of_the_portal_keeps_the_settings_that_it_omits() {
    let mut world = World::new();
    world.run(Command::UpdatePortal(branding()));
    let branded = portal::settings(&world.store).unwrap();
    assert_eq!(portal::image(&world.store).unwrap().unwrap(), "image");

    let response = world.run(Command::UpdatePortal(UpdatePortal {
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
    assert_eq!(portal::settings(&world.store).unwrap(), expected);
    assert_eq!(portal::image(&world.store).unwrap(), None);
}

#[test]
fn a_repeated_or_stale_update_of_the_portal_changes_nothing() {
    let mut world = World::new();
    let rename = |version, request_id: &str| {
        Command::UpdatePortal(UpdatePortal {
            name: Some("Globex".to_owned()),
            version,
            request_id: request_id.to_owned(),
            ..UpdatePortal::default()
        })
    };
    world.run(Command::UpdatePortal(branding()));
    world.run(rename(2, "r2"));

    let repeated = world.run(Command::UpdatePortal(branding()));
    let stale = world.run(rename(2, "r3"));
    let reused = world.run(rename(0, "r1"));

    assert_eq!(repeated, Response::Done);
    assert_eq!(stale, Response::Rejected(Rejection::VersionMoved { current: 3 }));
    assert!(matches!(
        reused,
        Response::Rejected(Rejection::AlreadyExists { .. })
    ));
    let settings = portal::settings(&world.store).unwrap();
    assert_eq!((settings.name.as_str(), settings.version), ("Globex", 3));
}
