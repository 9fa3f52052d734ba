//! Parses the patterns of a route in a request, and warns about patterns that match no known event type.

use std::collections::{BTreeMap, BTreeSet};

use pushrail_model::event::EventType;
use pushrail_model::ids::TenantId;
use pushrail_model::limits::{ROUTE_PATTERNS_BYTES_MAX, ROUTE_PATTERNS_MAX, ROUTE_WILDCARDS_MAX};
use pushrail_model::route::{Pattern, Patterns};
use pushrail_raft::state::view::Freshness;

use crate::operations::ApiOperations;
use crate::operations::event_types::known_types;
use crate::operations::routing::is_notice_pattern;
use crate::operations::settings::validator::FieldValidator;

/// The maximum number of warnings for one route.
const WARNINGS_MAX: usize = 10;
/// The maximum number of different wildcard patterns that one call checks. Each is compared with every known type.
const WILDCARDS_CHECKED_MAX: usize = 64;

/// Parses a list of patterns, in which an entry may hold several patterns separated by commas. Duplicates are removed.
pub(super) fn parse(validator: &mut FieldValidator, field: &str, entries: &[String]) -> Option<Patterns> {
    let texts = entries.iter().flat_map(|entry| entry.split(',')).map(str::trim);
    let texts = texts.filter(|text| !text.is_empty());
    let count = texts.clone().count();
    if count > ROUTE_PATTERNS_MAX {
        let reason = format!(
            "must have at most {ROUTE_PATTERNS_MAX} patterns, got {count}; use a wildcard such as `order.*`, or \
             `**` for all events"
        );
        validator.add_error(field, reason);
        return None;
    }
    let mut patterns: Vec<Pattern> = Vec::new();
    for text in texts {
        let pattern = validator.parse_id(field, text)?;
        if !patterns.contains(&pattern) {
            patterns.push(pattern);
        }
    }
    let bytes: usize = patterns.iter().map(|pattern| pattern.as_str().len()).sum();
    let wildcards = patterns.iter().filter(|pattern| pattern.has_wildcard()).count();
    let reason = if patterns.is_empty() {
        "must have at least one event type, such as `order.paid`, or `**` for all events".to_owned()
    } else if bytes > ROUTE_PATTERNS_BYTES_MAX {
        format!("must be at most {ROUTE_PATTERNS_BYTES_MAX} bytes in total, got {bytes}")
    } else if wildcards > ROUTE_WILDCARDS_MAX {
        format!("must have at most {ROUTE_WILDCARDS_MAX} patterns with a wildcard, got {wildcards}")
    } else {
        return Patterns::new(patterns);
    };
    validator.add_error(field, reason);
    None
}

/// Parses the `pattern` and `patterns` fields of a request, and returns the route's new patterns. Returns `None` if
/// neither field is set, or after reporting an error.
///
/// `current` is the route's existing list if the request is an update. A client that supports only `pattern` reads the
/// route's first pattern and writes it back. Such an update must not remove the other patterns.
pub(super) fn from_request(
    validator: &mut FieldValidator,
    pattern: Option<String>,
    patterns: &[String],
    current: Option<&Patterns>,
) -> Option<Patterns> {
    let pattern = pattern.filter(|pattern| !pattern.is_empty() || patterns.is_empty());
    let single = pattern.and_then(|pattern| parse(validator, "pattern", &[pattern]));
    let is_first_of =
        |single: &Patterns, list: &Patterns| single.as_slice() == std::slice::from_ref(list.first());
    let single = single.map(|single| match current {
        Some(current) if is_first_of(&single, current) => current.clone(),
        Some(_) | None => single,
    });
    if patterns.is_empty() {
        return single;
    }
    let list = parse(validator, "patterns", patterns)?;
    // A client that supports only `pattern` may also write back the whole route that it has read, with `pattern`
    // changed and `patterns` unchanged. In that case, `pattern` takes precedence.
    if single.is_some() && Some(&list) == current {
        return single;
    }
    if single.is_some_and(|single| single != list && !is_first_of(&single, &list) && Some(&single) != current)
    {
        validator.add_error(
            "pattern",
            "differs from the first entry of `patterns`; set only one of the two fields",
        );
    }
    Some(list)
}

impl ApiOperations {
    /// Builds a check from the tenant's known event types. If they cannot be read, the check uses an empty list,
    /// because a call must not fail only because its warnings are unavailable.
    pub(crate) async fn pattern_checker(&self, tenant: &TenantId) -> PatternChecker {
        let known = self.query_tenant(Freshness::Local, tenant, known_types).await;
        PatternChecker::new(known.map(|known| known.value).unwrap_or_default())
    }
}

/// Checks patterns against the event types that a tenant is known to have.
pub(crate) struct PatternChecker {
    known: BTreeSet<EventType>,
    /// For each wildcard pattern that was checked, whether it matches a known type.
    wildcards: BTreeMap<String, bool>,
}

impl PatternChecker {
    pub(crate) fn new(known: impl IntoIterator<Item = EventType>) -> Self {
        Self {
            known: known.into_iter().collect(),
            wildcards: BTreeMap::new(),
        }
    }

    /// Returns a message for each pattern that is probably a mistake.
    pub(crate) fn warnings(&mut self, patterns: &Patterns) -> Vec<String> {
        let warnings = patterns
            .as_slice()
            .iter()
            .filter_map(|pattern| self.warning(pattern));
        warnings.take(WARNINGS_MAX).collect()
    }

    fn warning(&mut self, pattern: &Pattern) -> Option<String> {
        if pattern.as_str() == "*" {
            let matches_all = !self.known.is_empty() && self.known.iter().all(|known| pattern.matches(known));
            let reason = "`*` matches only event types without a dot; use `**` for all events";
            return (!matches_all).then(|| reason.to_owned());
        }
        // Do not warn if the tenant has no known types to compare with yet. Do not warn about patterns for notices
        // either, because notices are not in the catalogue.
        if self.known.is_empty() || is_notice_pattern(pattern) || self.matches_any(pattern) {
            return None;
        }
        let advice = match self.suggest_alternative(pattern) {
            Some(suggested) => format!("did you mean `{suggested}`?"),
            None => "check its spelling".to_owned(),
        };
        Some(format!("`{pattern}` matches no known event type; {advice}"))
    }

    fn matches_any(&mut self, pattern: &Pattern) -> bool {
        if let Ok(exact) = pattern.as_str().parse::<EventType>() {
            return self.known.contains(&exact);
        }
        if let Some(matches) = self.wildcards.get(pattern.as_str()) {
            return *matches;
        }
        if self.wildcards.len() >= WILDCARDS_CHECKED_MAX {
            return true;
        }
        let matches = self.known.iter().any(|known| pattern.matches(known));
        self.wildcards.insert(pattern.to_string(), matches);
        matches
    }

    /// Returns a wider pattern or a known type that the author may have meant.
    fn suggest_alternative(&self, pattern: &Pattern) -> Option<String> {
        let text = pattern.as_str();
        let stem = text.strip_suffix(".*").unwrap_or(text);
        // Compare only the names that are closest to the pattern in sort order, so that the cost does not grow with the
        // catalogue.
        let name: EventType = stem.parse().ok()?;
        let after = self.known.range(name.clone()..).take(8).map(EventType::as_str);
        let is_child = |known: &str| known.strip_prefix(stem).is_some_and(|rest| rest.starts_with('.'));
        if after.clone().any(is_child) {
            return Some(format!("{stem}.**"));
        }
        let before = self.known.range(..name).rev().take(8).map(EventType::as_str);
        let near = after
            .chain(before)
            .map(|known| (differing_part_length(known, text), known));
        let (size, nearest) = near.min().filter(|_| !pattern.has_wildcard())?;
        (size <= 2).then(|| nearest.to_owned())
    }
}

/// Returns the length of the part in which two names differ, ignoring letter case.
fn differing_part_length(name: &str, other: &str) -> usize {
    let is_same = |(a, b): &(u8, u8)| a.eq_ignore_ascii_case(b);
    let start = name.bytes().zip(other.bytes()).take_while(is_same).count();
    let end = name
        .bytes()
        .rev()
        .zip(other.bytes().rev())
        .take_while(is_same)
        .count();
    name.len().max(other.len()) - (start + end).min(name.len().min(other.len()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn resubmitting_first_pattern_keeps_list() {
        let current: Patterns = "a,b".parse().unwrap();
        for (pattern, patterns, expected) in [
            (Some("a"), &[][..], Some("a,b")),
            (Some("b"), &[], Some("b")),
            (Some(" a, c,a, "), &[], Some("a,c")),
            (Some("a"), &["a"], Some("a")),
            (Some("a"), &["c", "d,e"], Some("c,d,e")),
            (Some(""), &["c"], Some("c")),
            (Some("x"), &["a", "b"], Some("x")),
            (Some("a"), &["a", "b"], Some("a,b")),
            (Some("x"), &["c"], None),
            (Some(""), &[], None),
            (None, &["c", "d e"], None),
        ] {
            let mut validator = FieldValidator::default();
            let patterns: Vec<String> = patterns.iter().map(|text| (*text).to_owned()).collect();

            let read = from_request(
                &mut validator,
                pattern.map(str::to_owned),
                &patterns,
                Some(&current),
            );

            let read = validator.into_result(read).ok().map(|read| read.to_string());
            assert_eq!(read.as_deref(), expected, "{pattern:?} {patterns:?}");
        }
    }

    #[test]
    fn warns_about_unmatched_pattern() {
        let known = ["order.paid", "user.address.changed", "ping"];
        let mut check = PatternChecker::new(known.map(|name| name.parse().unwrap()));
        let mut warnings = |patterns: &str| check.warnings(&patterns.parse().unwrap()).join("\n");

        assert_eq!(
            warnings("**,order.paid,order.*,*.paid,pushrail.destination.*"),
            ""
        );
        for (pattern, advice) in [
            ("*", "use `**`"),
            ("order.payed", "mean `order.paid`"),
            ("Order.Paid", "mean `order.paid`"),
            ("order", "mean `order.**`"),
            ("user.*", "mean `user.**`"),
            ("invoice.*", "check its spelling"),
        ] {
            assert!(warnings(pattern).contains(advice), "{}", warnings(pattern));
        }
    }
}
