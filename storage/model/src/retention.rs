//! How long a tenant's data is kept. A tenant's row stores only the periods that were set explicitly. For the other
//! periods, the default is looked up on each use, so it never has to be written to the row.

use std::fmt;

use crate::limits;
use crate::time::Span;

/// A tenant's retention settings. `None` selects the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Retention {
    /// The retention of attempts, counted from their start.
    pub attempts: Option<Span>,
    /// The retention of events and their payloads, counted from their acceptance.
    pub events: Option<Span>,
    /// The retention of dead letters, counted from their final failure.
    pub dead_letters: Option<Span>,
    /// The retention of idempotency keys, counted from their first use.
    pub idempotency_keys: Option<Span>,
}

/// A retention setting is outside the allowed range.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("must be between {} and {}, got {}", DisplayDuration(*min), DisplayDuration(*max), DisplayDuration(*found))]
pub struct RetentionOutOfBounds {
    /// The name of the setting.
    pub field: &'static str,
    /// The requested value.
    pub found: Span,
    /// The minimum.
    pub min: Span,
    /// The maximum.
    pub max: Span,
}

impl Retention {
    /// How long attempts are kept.
    pub fn attempts(&self) -> Span {
        self.attempts.unwrap_or(limits::ATTEMPT_RETENTION)
    }

    /// How long events and their payloads are kept, unless a delivery still needs them.
    pub fn events(&self) -> Span {
        self.events.unwrap_or(limits::EVENT_RETENTION)
    }

    /// How long dead letters are kept.
    pub fn dead_letters(&self) -> Span {
        self.dead_letters.unwrap_or(limits::DEAD_LETTER_RETENTION)
    }

    /// How long an idempotency key is remembered.
    pub fn idempotency_keys(&self) -> Span {
        self.idempotency_keys.unwrap_or(limits::IDEMPOTENCY_WINDOW)
    }

    /// Returns these settings, and fills in each unset field from the tenant's current settings (`current`).
    #[must_use]
    pub fn with_fallback(self, current: Self) -> Self {
        Self {
            attempts: self.attempts.or(current.attempts),
            events: self.events.or(current.events),
            dead_letters: self.dead_letters.or(current.dead_letters),
            idempotency_keys: self.idempotency_keys.or(current.idempotency_keys),
        }
    }

    /// Returns an error for each setting that is outside its allowed range.
    pub fn bounds_violations(&self) -> Vec<RetentionOutOfBounds> {
        let day = limits::RETENTION_MIN;
        let letters_max = limits::DEAD_LETTER_RETENTION_MAX;
        let keys_min = limits::IDEMPOTENCY_WINDOW_MIN;
        let keys_max = limits::IDEMPOTENCY_WINDOW_MAX;
        let rows = [
            ("attempts", self.attempts, day, limits::ATTEMPT_RETENTION_MAX),
            ("events", self.events, day, limits::EVENT_RETENTION_MAX),
            ("dead_letters", self.dead_letters, day, letters_max),
            ("idempotency_keys", self.idempotency_keys, keys_min, keys_max),
        ];
        let violations = rows.into_iter().filter_map(|(field, requested, min, max)| {
            let found = requested.filter(|requested| !(min..=max).contains(requested))?;
            Some(RetentionOutOfBounds {
                field,
                found,
                min,
                max,
            })
        });
        violations.collect()
    }
}

/// Displays a duration in whole days or hours where possible.
struct DisplayDuration(Span);

impl fmt::Display for DisplayDuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self(span) = self;
        match (span.0 % Span::DAY.0, span.0 % Span::HOUR.0) {
            (0, _) => write_plural(f, span.0 / Span::DAY.0, "day"),
            (_, 0) => write_plural(f, span.0 / Span::HOUR.0, "hour"),
            _ => write!(f, "{span}"),
        }
    }
}

fn write_plural(f: &mut fmt::Formatter<'_>, count: u64, unit: &str) -> fmt::Result {
    let plural = if count == 1 { "" } else { "s" };
    write!(f, "{count} {unit}{plural}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unset_periods_use_defaults() {
        let explicit = Retention {
            events: Some(Span(2 * Span::DAY.0)),
            ..Retention::default()
        };

        assert_eq!(explicit.events(), Span(2 * Span::DAY.0));
        assert_eq!(explicit.attempts(), limits::ATTEMPT_RETENTION);
        assert_eq!(explicit.bounds_violations(), []);
    }

    #[test]
    fn update_keeps_omitted_periods() {
        let days = |days| Some(Span(days * Span::DAY.0));
        let current = Retention {
            events: days(2),
            attempts: days(5),
            ..Retention::default()
        };
        let change = Retention {
            events: days(3),
            dead_letters: days(4),
            ..Retention::default()
        };

        let changed = change.with_fallback(current);

        assert_eq!((changed.events, changed.attempts), (days(3), days(5)));
        assert_eq!((changed.dead_letters, changed.idempotency_keys), (days(4), None));
    }

    #[test]
    fn retention_bounds_are_inclusive() {
        let keys = |span| Retention {
            idempotency_keys: Some(span),
            ..Retention::default()
        };
        let inside = [limits::IDEMPOTENCY_WINDOW_MIN, limits::IDEMPOTENCY_WINDOW_MAX];
        let below = Span(limits::IDEMPOTENCY_WINDOW_MIN.0 - 1);
        let above = Span(limits::IDEMPOTENCY_WINDOW_MAX.0 + Span::HOUR.0);

        assert!(
            inside
                .into_iter()
                .all(|span| keys(span).bounds_violations().is_empty())
        );
        assert_eq!(keys(below).bounds_violations()[0].field, "idempotency_keys");
        assert_eq!(
            keys(above).bounds_violations()[0].to_string(),
            "must be between 1 hour and 7 days, got 169 hours"
        );
    }

    #[test]
    fn reports_all_out_of_bounds_fields() {
        let invalid = Retention {
            attempts: Some(Span::HOUR),
            events: Some(Span(366 * Span::DAY.0)),
            dead_letters: Some(Span(91 * Span::DAY.0)),
            idempotency_keys: None,
        };

        let fields: Vec<_> = invalid
            .bounds_violations()
            .iter()
            .map(|invalid| invalid.field)
            .collect();

        assert_eq!(fields, ["attempts", "events", "dead_letters"]);
    }
}
