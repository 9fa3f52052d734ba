//! Formats API values for output. For example, `CAUSE_TOO_LARGE` becomes "too large" for people and `too_large` for
//! scripts.

use pushrail_api::v1::{
    Cause, ChangeFact, DeadLetterJobKind, DeadLetterJobState, DeathReason, DeliveryState, DestinationState,
    FailureClass, HealthStatus, RuleClass, delivery_result, discard_result, replay_result,
};

macro_rules! enum_names {
    ($($name:ident, $choice:ty, $prefix:literal;)*) => {
        $(
            /// Returns the lowercase name of this enum value without its prefix, or `unspecified` if the value is
            /// unknown.
            pub(crate) fn $name(number: i32) -> String {
                let name = <$choice>::try_from(number).unwrap_or_default().as_str_name();
                name.strip_prefix($prefix).unwrap_or(name).to_lowercase()
            }
        )*
    };
}

enum_names! {
    cause, Cause, "CAUSE_";
    class, FailureClass, "FAILURE_CLASS_";
    rule_class, RuleClass, "RULE_CLASS_";
    destination_state, DestinationState, "DESTINATION_STATE_";
    delivery_state, DeliveryState, "DELIVERY_STATE_";
    health, HealthStatus, "HEALTH_STATUS_";
    replay, replay_result::Outcome, "OUTCOME_";
    discard, discard_result::Outcome, "OUTCOME_";
    again, delivery_result::Outcome, "OUTCOME_";
    job_kind, DeadLetterJobKind, "DEAD_LETTER_JOB_KIND_";
    job_state, DeadLetterJobState, "DEAD_LETTER_JOB_STATE_";
    death, DeathReason, "DEATH_REASON_";
    change, ChangeFact, "CHANGE_FACT_";
}

/// Replaces the underscores in an enum value's name with spaces, for human-readable output.
pub(crate) fn humanize_enum_name(name: &str) -> String {
    name.replace('_', " ")
}

/// Returns why a delivery is dead, as part of a sentence.
pub(crate) fn describe_dead_letter_reason(number: i32) -> &'static str {
    match DeathReason::try_from(number).unwrap_or_default() {
        DeathReason::Unspecified => "the reason is unknown",
        DeathReason::Permanent => "the failure was permanent",
        DeathReason::AttemptsExhausted => "no retries were left",
        DeathReason::WindowExhausted => "the retry window ended before the next attempt",
    }
}

/// Formats a number of bytes on disk. The largest unit used is GiB.
pub fn format_disk_bytes(count: u64) -> String {
    match usize::try_from(count) {
        Ok(small) if small < 1 << 30 => format_bytes(small),
        Ok(_) | Err(_) => format!("{:.1} GiB", count as f64 / f64::from(1 << 30)),
    }
}

/// Formats a number of bytes. The largest unit used is MiB.
pub(crate) fn format_bytes(count: usize) -> String {
    let tenths = |unit: usize| {
        let tenths = (count * 10 + unit / 2) / unit;
        format!("{}.{}", tenths / 10, tenths % 10)
    };
    if count < 1024 {
        format!("{count} B")
    } else if count < 1024 * 1024 {
        format!("{} KiB", tenths(1024))
    } else {
        format!("{} MiB", tenths(1024 * 1024))
    }
}

/// Escapes the characters that control a terminal or change the direction of text. Line feeds and tabs are kept.
pub(crate) fn escape_controls(text: &str) -> String {
    escape_controls_except(text, |character| character == '\n' || character == '\t')
}

/// Like [`escape_controls`], but also escapes line breaks and tabs.
pub(crate) fn escape_to_one_line(text: &str) -> String {
    escape_controls_except(text, |_| false)
}

/// Returns whether a character controls a terminal, separates lines or changes the direction of writing.
pub(crate) fn is_control(character: char) -> bool {
    character.is_control()
        || matches!(character, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

fn escape_controls_except(text: &str, allowed: impl Fn(char) -> bool) -> String {
    let mut safe = String::with_capacity(text.len());
    for character in text.chars() {
        if is_control(character) && !allowed(character) {
            safe.extend(character.escape_default());
        } else {
            safe.push(character);
        }
    }
    safe
}

/// Formats a number followed by the singular or plural noun, such as "1 event" or "2 events".
pub(crate) fn count_with_noun(number: usize, singular: &str, plural: &str) -> String {
    format!("{number} {}", if number == 1 { singular } else { plural })
}

/// Returns the start of a script, for a table cell.
pub(crate) fn script_preview(script: &str) -> String {
    let line = script.split_whitespace().collect::<Vec<_>>().join(" ");
    let more = if line.chars().count() > 40 { "…" } else { "" };
    format!("{line:.40}{more}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_enum_values_as_words() {
        assert_eq!(cause(i32::from(Cause::TooLarge)), "too_large");
        assert_eq!(
            humanize_enum_name(&cause(i32::from(Cause::TooLarge))),
            "too large"
        );
        assert_eq!(delivery_state(99), "unspecified");
    }

    #[test]
    fn escaping_keeps_line_breaks() {
        assert_eq!(escape_controls("a\n\tb\r\u{7}ü→\n"), "a\n\tb\\r\\u{7}ü→\n");
    }

    #[test]
    fn formats_sizes_with_units() {
        assert_eq!(format_bytes(12), "12 B");
        assert_eq!(format_bytes(1229), "1.2 KiB");
        assert_eq!(format_bytes(1024 * 1024), "1.0 MiB");
    }
}
