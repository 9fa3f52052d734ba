//! Validates an event's optional fields: its attributes, ordering key and timestamps.

use pushrail_api::v1::NewEvent;
use pushrail_model::event::EventDetails;
use pushrail_model::limits::{DELIVER_AHEAD_MAX, ORDERING_KEY_BYTES_MAX};
use pushrail_model::time::Timestamp;

use crate::convert;
use crate::operations::error::FieldError;
use crate::operations::settings::validator::validate_string_map;

/// The latest accepted time: the end of the year 9999, which is the last year that date formats support.
const TIMESTAMP_MAX: Timestamp = Timestamp(253_402_300_799_999_999);

/// Validates and returns an event's optional fields. `now` is the time on the replicated state's clock.
pub(super) fn validate_optional_fields(
    event: &NewEvent,
    now: Timestamp,
    errors: &mut Vec<FieldError>,
) -> EventDetails {
    validate_string_map("attributes", &event.attributes, errors);
    let key = &event.ordering_key;
    if key.len() > ORDERING_KEY_BYTES_MAX || key.chars().any(char::is_control) {
        let reason = format!(
            "must be at most {ORDERING_KEY_BYTES_MAX} bytes and contain no control characters, got {} bytes",
            key.len()
        );
        errors.push(FieldError::new("ordering_key", reason));
    }
    let mut parse_timestamp = |field: &str, at: Option<&prost_types::Timestamp>| {
        let at = at.map(convert::moment_of)?;
        if at > TIMESTAMP_MAX {
            errors.push(FieldError::new(field, "must not be later than the year 9999"));
        }
        Some(at)
    };
    let time = parse_timestamp("time", event.time.as_ref());
    let deliver_at = parse_timestamp("deliver_at", event.deliver_at.as_ref());
    let expires_at = parse_timestamp("expires_at", event.expires_at.as_ref());
    if deliver_at.is_some_and(|at| at > now.plus(DELIVER_AHEAD_MAX)) {
        errors.push(FieldError::new(
            "deliver_at",
            "must be at most 30 days in the future",
        ));
    }
    if expires_at.is_some_and(|at| at <= deliver_at.unwrap_or(now).max(now)) {
        let reason = "must be in the future and later than `deliver_at`, or the event would never be sent";
        errors.push(FieldError::new("expires_at", reason));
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

    fn seconds_from_now(seconds_ahead: i64) -> Option<prost_types::Timestamp> {
        Some(prost_types::Timestamp {
            seconds: 1_800_000_000 + seconds_ahead,
            nanos: 0,
        })
    }

    fn invalid_fields(event: &NewEvent) -> Vec<String> {
        let mut errors = Vec::new();
        validate_optional_fields(event, NOW, &mut errors);
        errors.into_iter().map(|errors| errors.field).collect()
    }

    fn event_with_attributes(pairs: &[(&str, &str)]) -> NewEvent {
        let pairs = pairs.iter();
        NewEvent {
            attributes: pairs
                .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
                .collect(),
            ..NewEvent::default()
        }
    }

    #[test]
    fn accepts_details_within_limits() {
        let event = NewEvent {
            ordering_key: "customer 7".to_owned(),
            time: seconds_from_now(-86_400 * 365),
            deliver_at: seconds_from_now(60),
            expires_at: seconds_from_now(3600),
            ..event_with_attributes(&[("source", "shop.de/käse"), ("order_id", "")])
        };

        assert_eq!(invalid_fields(&event), [""; 0]);
    }

    #[test]
    fn reports_details_over_limits() {
        let many: Vec<String> = (0..33).map(|number| format!("a{number}")).collect();
        let many: Vec<(&str, &str)> = many.iter().map(|name| (name.as_str(), "")).collect();
        for (event, field) in [
            (event_with_attributes(&[("order id", "1")]), "attributes.order id"),
            (event_with_attributes(&[("", "1")]), "attributes."),
            (event_with_attributes(&[("a", &"x".repeat(513))]), "attributes.a"),
            (event_with_attributes(&[("a", "line\nbreak")]), "attributes.a"),
            (event_with_attributes(&many), "attributes"),
            (
                NewEvent {
                    ordering_key: "x".repeat(129),
                    ..NewEvent::default()
                },
                "ordering_key",
            ),
            (
                NewEvent {
                    deliver_at: seconds_from_now(86_400 * 31),
                    ..NewEvent::default()
                },
                "deliver_at",
            ),
            (
                NewEvent {
                    expires_at: seconds_from_now(-1),
                    ..NewEvent::default()
                },
                "expires_at",
            ),
            (
                NewEvent {
                    deliver_at: seconds_from_now(60),
                    expires_at: seconds_from_now(60),
                    ..NewEvent::default()
                },
                "expires_at",
            ),
        ] {
            assert_eq!(invalid_fields(&event), [field]);
        }
    }
}
