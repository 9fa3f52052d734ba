//! Parses the filters of list requests: causes, statuses, event types, time ranges and sort order.

use prost_types::Timestamp;
use pushrail_api::v1;
use pushrail_machine::store::Direction;
use pushrail_model::limits::LIST_PATTERNS_MAX;
use pushrail_model::outcome::Cause;
use pushrail_model::route::Patterns;
use pushrail_model::time;

use crate::convert;
use crate::operations::error::ApiError;
use crate::operations::parse;

/// The largest status code that a filter accepts. It covers HTTP and all other supported protocols.
const STATUS_MAX: u32 = 999;

/// Parses a cause; unspecified means any.
pub(super) fn parse_cause(number: i32) -> Result<Option<Cause>, ApiError> {
    let Ok(cause) = v1::Cause::try_from(number) else {
        return Err(ApiError::invalid(
            "cause",
            format!("{number} is not a valid cause"),
        ));
    };
    Ok(match cause {
        v1::Cause::Unspecified => None,
        v1::Cause::Duplicate => Some(Cause::Duplicate),
        v1::Cause::Network => Some(Cause::Network),
        v1::Cause::Timeout => Some(Cause::Timeout),
        v1::Cause::Throttle => Some(Cause::Throttle),
        v1::Cause::Server => Some(Cause::Server),
        v1::Cause::Auth => Some(Cause::Auth),
        v1::Cause::Missing => Some(Cause::Missing),
        v1::Cause::Rejected => Some(Cause::Rejected),
        v1::Cause::TooLarge => Some(Cause::TooLarge),
        v1::Cause::Bystander => Some(Cause::FailedWithBatch),
        v1::Cause::Script => Some(Cause::Script),
        v1::Cause::Expired => Some(Cause::Expired),
        v1::Cause::Unknown => Some(Cause::Unknown),
    })
}

/// Parses a status; 0 means any.
pub(super) fn parse_status(status: u32) -> Result<Option<u16>, ApiError> {
    match u16::try_from(status) {
        Ok(0) => Ok(None),
        Ok(known) if status <= STATUS_MAX => Ok(Some(known)),
        Ok(_) | Err(_) => Err(ApiError::invalid(
            "status",
            format!("must be between 1 and {STATUS_MAX}, or 0 for any, got {status}"),
        )),
    }
}

/// Parses patterns of event types that are separated by commas; empty means any.
pub(super) fn parse_event_type(text: &str) -> Result<Option<Patterns>, ApiError> {
    if text.is_empty() {
        return Ok(None);
    }
    let count = text.split(',').count();
    if count > LIST_PATTERNS_MAX {
        let reason = format!("must have at most {LIST_PATTERNS_MAX} patterns, got {count}");
        return Err(ApiError::invalid("event_type", reason));
    }
    let patterns = text
        .split(',')
        .map(|pattern| parse::id("event_type", pattern.trim()));
    patterns.collect::<Result<_, _>>().map(Patterns::new)
}

/// Parses an id; empty means any.
pub(super) fn parse_optional_id<T>(field: &str, text: &str) -> Result<Option<T>, ApiError>
where
    T: std::str::FromStr<Err = pushrail_model::ids::InvalidId>,
{
    match text {
        "" => Ok(None),
        text => parse::id(field, text).map(Some),
    }
}

/// Parses a time range. An omitted bound leaves that end of the range open.
pub(super) fn parse_time_range(
    since: Option<&Timestamp>,
    until: Option<&Timestamp>,
) -> (time::Timestamp, time::Timestamp) {
    (
        since.map_or(time::Timestamp::ZERO, convert::moment_of),
        until.map_or(time::Timestamp::MAX, convert::moment_of),
    )
}

/// Replaces an unspecified sort order with the default order. A page token then stays valid whether a request omits the
/// order or explicitly asks for the default.
pub(super) fn order_or_default(order: i32) -> i32 {
    match v1::Order::try_from(order) {
        Ok(v1::Order::Unspecified) => v1::Order::NewestFirst.into(),
        Ok(_) | Err(_) => order,
    }
}

/// Parses the order.
pub(super) fn parse_direction(order: i32) -> Result<Direction, ApiError> {
    match v1::Order::try_from(order) {
        Ok(v1::Order::Unspecified | v1::Order::NewestFirst) => Ok(Direction::Descending),
        Ok(v1::Order::OldestFirst) => Ok(Direction::Ascending),
        Err(_) => Err(ApiError::invalid(
            "order",
            format!("{order} is not a valid order"),
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn invalid_field<T: std::fmt::Debug>(rejected: Result<T, ApiError>) -> String {
        match rejected {
            Err(ApiError::Invalid(errors)) => errors[0].field.clone(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn accepts_empty_and_names_invalid_filters() {
        assert_eq!(parse_cause(0), Ok(None));
        assert_eq!(parse_cause(v1::Cause::Auth.into()), Ok(Some(Cause::Auth)));
        assert_eq!((parse_status(0), parse_status(503)), (Ok(None), Ok(Some(503))));
        assert_eq!(parse_direction(0), Ok(Direction::Descending));
        assert_eq!(parse_direction(2), Ok(Direction::Ascending));
        assert_eq!(parse_event_type(""), Ok(None));
        assert_eq!(
            parse_time_range(None, None),
            (time::Timestamp::ZERO, time::Timestamp::MAX)
        );
        assert_eq!(invalid_field(parse_cause(99)), "cause");
        assert_eq!(invalid_field(parse_status(1000)), "status");
        assert_eq!(invalid_field(parse_status(70_000)), "status");
        assert_eq!(invalid_field(parse_direction(7)), "order");
        assert_eq!(invalid_field(parse_event_type("a b")), "event_type");
    }
}
