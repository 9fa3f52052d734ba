//! Routes, which send a tenant's events to destinations by event type.

use std::fmt;
use std::str::FromStr;

use crate::event::EventType;
use crate::ids::{DestinationId, DestinationNo, InvalidId, JobNo, RouteId, RouteNo};
use crate::limits;
use crate::time::Timestamp;

/// The prefix of the event types of notices, which are the events that Pushrail publishes itself.
pub const NOTICE_PREFIX: &str = "pushrail.";

/// A pattern of event types. `*` matches one segment, `**` matches zero or more, and any other segment matches itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Pattern(Box<str>);

impl Pattern {
    /// Returns the pattern as a string.
    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Whether the pattern contains `*` or `**`.
    pub fn has_wildcard(&self) -> bool {
        self.0.contains('*')
    }

    /// Whether the pattern matches `event_type`.
    pub fn matches(&self, event_type: &EventType) -> bool {
        if !self.has_wildcard() {
            return self.as_str() == event_type.as_str();
        }
        const _: () = assert!(limits::EVENT_TYPE_SEGMENTS_MAX < 64);
        let segments = || event_type.as_str().split('.');
        // Bit i of `reached` is set if the pattern's parts so far can match the first i segments of the event type.
        let mut reached = 1_u64;
        for part in self.0.split('.') {
            reached = match part {
                // `**` matches any number of further segments, so set all bits above the lowest set bit.
                "**" => reached | reached.wrapping_neg(),
                "*" => reached << 1,
                name => {
                    let equal = segments().enumerate().filter(|(_, segment)| *segment == name);
                    (reached & equal.map(|(at, _)| 1 << at).sum::<u64>()) << 1
                }
            };
        }
        reached & (1 << segments().count()) != 0
    }
}

impl FromStr for Pattern {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        let is_allowed = |b: u8| b.is_ascii_alphanumeric() || b == b'_' || b == b'-';
        let part =
            |part: &str| matches!(part, "*" | "**") || (!part.is_empty() && part.bytes().all(is_allowed));
        if text.len() > limits::EVENT_TYPE_BYTES_MAX
            || text.split('.').count() > limits::EVENT_TYPE_SEGMENTS_MAX
            || !text.split('.').all(part)
        {
            return Err(InvalidId {
                kind: "event type pattern",
                rule: "1 to 16 dot-separated segments, up to 256 bytes in total, where each segment is a name, * (one \
                     segment) or ** (any number of segments)",
                value: text.chars().take(80).collect(),
            });
        }
        Ok(Self(text.into()))
    }
}

impl fmt::Display for Pattern {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A route's patterns. The list is never empty. Its string form joins the patterns with commas, so a single pattern is
/// stored the same way in every data format.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Patterns(Vec<Pattern>);

impl Patterns {
    /// Returns `None` if the list is empty.
    pub fn new(patterns: Vec<Pattern>) -> Option<Self> {
        (!patterns.is_empty()).then_some(Self(patterns))
    }

    /// Returns the first pattern.
    pub fn first(&self) -> &Pattern {
        &self.0[0]
    }

    /// Returns all patterns, in the order in which they were given.
    pub fn as_slice(&self) -> &[Pattern] {
        &self.0
    }

    /// Whether any of the patterns matches `event_type`.
    pub fn matches(&self, event_type: &EventType) -> bool {
        self.0.iter().any(|pattern| pattern.matches(event_type))
    }

    /// Returns the patterns as strings.
    pub fn to_strings(&self) -> Vec<String> {
        self.0.iter().map(Pattern::to_string).collect()
    }
}

impl FromStr for Patterns {
    type Err = InvalidId;

    fn from_str(text: &str) -> Result<Self, InvalidId> {
        // `split` yields at least one item, so the list is never empty.
        text.split(',')
            .map(str::parse)
            .collect::<Result<_, _>>()
            .map(Self)
    }
}

impl fmt::Display for Patterns {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.to_strings().join(","))
    }
}

/// A route.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Route {
    /// The public id.
    pub id: RouteId,
    /// The number that routing decisions refer to. Each change to the route assigns a new number, so the number
    /// identifies the exact version of the route.
    pub number: RouteNo,
    /// The event types that the route matches.
    pub patterns: Patterns,
    /// Whether the route is switched off, so that it sends no events.
    pub disabled: bool,
    /// The route's filter, a JavaScript expression that must be true for an event to be selected. Empty if there is no
    /// filter.
    pub filter: String,
    /// The route's destination.
    pub destination: DestinationNo,
    /// The public id of the route's destination.
    pub destination_id: DestinationId,
    /// The route's version, which increases by one with each change. The first version is higher than that of any
    /// object deleted from the tenant. A new route that reuses a deleted one's id therefore never repeats its versions.
    pub version: u64,
    /// When the route was created, in cluster time.
    pub created: Timestamp,
    /// The number that the route got when it was created. It never changes, and distinguishes this route from removed
    /// routes that had the same id.
    pub first: RouteNo,
}

/// Why a route did or did not send an event to its destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DecisionReason {
    /// The pattern matches the type.
    Matched,
    /// The route matches, but an earlier route has already selected its destination.
    AlreadyChosen,
    /// The pattern does not match the type.
    TypeDiffers,
    /// The pattern matches, but the filter returned false.
    FilterFalse,
    /// The pattern matches, and the filter could not be evaluated: the delivery becomes a dead letter.
    FilterFailed,
    /// A pattern matches, but the route is switched off.
    RouteDisabled,
}

/// What one route decided about one event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RoutingDecision {
    /// The route.
    pub route: RouteNo,
    /// The route's destination.
    pub destination: DestinationNo,
    /// The decision and its reason.
    pub reason: DecisionReason,
    /// The backfill that made the decision, or `None` if it was made when the event was published.
    pub backfill: Option<JobNo>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wildcards_match_one_or_many_segments() {
        let table = [
            ("order.paid", "order.paid", true),
            ("order.paid", "order.paid.late", false),
            ("order.*", "order.paid", true),
            ("order.*", "order", false),
            ("order.*", "order.paid.late", false),
            ("**", "a.b.c", true),
            ("order.**", "order", true),
            ("order.**", "order.paid.late", true),
            ("**.late", "order.paid.late", true),
            ("**.late", "late", true),
            ("*.**.late", "late", false),
            ("a.**.b.**.c", "a.x.b.b.y.c", true),
        ];
        for (pattern, event_type, expected) in table {
            let matched = pattern
                .parse::<Pattern>()
                .unwrap()
                .matches(&event_type.parse().unwrap());
            assert_eq!(matched, expected, "{pattern} on {event_type}");
        }
    }

    #[test]
    fn rejects_malformed_patterns() {
        for invalid in ["", "order.", "or*er", "***", "a..b", "a b"] {
            assert!(invalid.parse::<Pattern>().is_err(), "{invalid}");
        }
    }
}
