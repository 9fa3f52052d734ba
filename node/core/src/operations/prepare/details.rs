//! Validates an event's optional fields: its attributes, ordering key and timestamps.

use pushrail_api::v1::NewEvent;
use pushrail_model::event::EventDetails;
use pushrail_model::limits::{DELIVER_AHEAD_MAX, ORDERING_KEY_BYTES_MAX};
use pushrail_model::time::Timestamp;

use crate::convert;
use crate::operations::error::FieldError;
use crate::operations::settings::validator::check_texts;

/// The latest accepted time: the end of the year 9999, which is the last year that date formats support.
const LAST: Timestamp = Timestamp(253_402_300_799_999_999);

/// Validates and returns an event's optional fields. `now` is the time on the replicated state's clock.
pub(super) fn details(event: &NewEvent, now: Timestamp, errors: &mut Vec<FieldError>) -> EventDetails {
    check_texts("attributes", &event.attributes, errors);
    let key = &event.ordering_key;
    if key.len() > ORDERING_KEY_BYTES_MAX || key.chars().any(char::is_control) {
        let why = format!(
            "must be at most {ORDERING_KEY_BYTES_MAX} bytes and contain no control characters, got {} bytes",
            key.len()
        );
        errors.push(FieldError::new("ordering_key", why));
    }
    let mut moment = |field: &str, at: Option<&prost_types::Timestamp>| {
        let at = at.map(convert::moment_of)?;
        if at > LAST {
            errors.push(FieldError::new(field, "must not be later than the year 9999"));
        }
        Some(at)
    };
    let time = moment("time", event.time.as_ref());
    let deliver_at = moment("deliver_at", event.deliver_at.as_ref());
    let expires_at = moment("expires_at", event.expires_at.as_ref());
    if deliver_at.is_some_and(|at| at > now.plus(DELIVER_AHEAD_MAX)) {
        errors.push(FieldError::new(
            "deliver_at",
            "must be at most 30 days in the future",
        ));
    }
    if expires_at.is_some_and(|at| at <= deliver_at.unwrap_or(now).max(now)) {
        let why = "must be in the future and later than `deliver_at`, or the event would never be sent";
        errors.push(FieldError::new("expires_at", why));
    }
    EventDetails {
        attributes: event.attributes.clone(),
        ordering_key: event.ordering_key.clone(),
        time,
        deliver_at,
        expires_at,
        trace: None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: Timestamp = Timestamp(1_800_000_000_000_000);

    fn at(seconds_ahead: i64) -> Option<prost_types::Timestamp> {
        Some(prost_types::Timestamp {
            seconds: 1_800_000_000 + seconds_ahead,
            nanos: 0,
        })
    }

    fn fields(event: &NewEvent) -> Vec<String> {
        let mut errors = Vec::new();
        details(event, NOW, &mut errors);
        errors.into_iter().map(|errors| errors.field).collect()
    }

    fn with(pairs: &[(&str, &str)]) -> NewEvent {
        let pairs = pairs.iter();
        NewEvent {
            attributes: pairs
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
            ..NewEvent::default()
        }
    }

    #[test]
    fn what_is_within_the_limits_is_taken() {
        let event = NewEvent {
            ordering_key: "customer 7".to_owned(),
            time: at(-86_400 * 365),
            deliver_at: at(60),
            expires_at: at(3600),
            ..with(&[("source", "shop.de/käse"), ("order_id", "")])
        };

        assert_eq!(fields(&event), [""; 0]);
    }

    #[test]
    fn what_is_beyond_them_is_named() {
        let many: Vec<String> = (0..33).map(|number| format!("a{number}")).collect();
        let many: Vec<(&str, &str)> = many.iter().map(|name| (name.as_str(), "")).collect();
        for (event, field) in [
            (with(&[("order id", "1")]), "attributes.order id"),
            (with(&[("", "1")]), "attributes."),
            (with(&[("a", &"x".repeat(513))]), "attributes.a"),
            (with(&[("a", "line\nbreak")]), "attributes.a"),
            (with(&many), "attributes"),
            (
                NewEvent {
                    ordering_key: "x".repeat(129),
                    ..NewEvent::default()
                },
                "ordering_key",
            ),
            (
                NewEvent {
                    deliver_at: at(86_400 * 31),
                    ..NewEvent::default()
                },
                "deliver_at",
            ),
            (
                NewEvent {
                    expires_at: at(-1),
                    ..NewEvent::default()
                },
                "expires_at",
            ),
            (
                NewEvent {
                    deliver_at: at(60),
                    expires_at: at(60),
                    ..NewEvent::default()
                },
                "expires_at",
            ),
        ] {
            assert_eq!(fields(&event), [field]);
        }
    }
}
