//! Interprets the text that people type or paste to find an event. Any input is a valid search, so parsing never fails.

use crate::event::Event;
use crate::ids::{AttemptId, DeliveryId, EventId};
use crate::limits;
use crate::route::Pattern;

/// The prefix of each kind of id that identifies an event, and the number of characters after the prefix.
const ID_FORMS: [(&str, usize); 3] = [("evt_", 23), ("dlv_", 26), ("att_", 52)];

/// What a search looks for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SearchQuery {
    /// The event with this id.
    Event(EventId),
    /// The events with all of these attributes, as names and values.
    Attributes(Vec<(String, String)>),
    /// The events with this idempotency key.
    IdempotencyKey(String),
    /// The events that have this text as an attribute's value, as a key or as their type.
    Text {
        /// The text, without surrounding spaces and quotes.
        text: String,
        /// Each word of the text, parsed as an event type pattern. Empty unless every word is a valid pattern.
        patterns: Vec<Pattern>,
    },
}

impl SearchQuery {
    /// Interprets a search. Returns `None` if it is blank.
    pub fn parse(input: &str) -> Option<Self> {
        let text = strip_quotes(input);
        if text.is_empty() {
            return None;
        }
        if let Some(key) = text.strip_prefix("key:") {
            return Some(Self::IdempotencyKey(strip_quotes(key).to_owned()));
        }
        let several: Option<Vec<_>> = text.split_whitespace().map(parse_attribute).collect();
        let several = several.filter(|pairs| pairs.len() <= limits::TEXTS_MAX);
        if let Some(pairs) = several.or_else(|| parse_attribute(text).map(|pair| vec![pair])) {
            return Some(Self::Attributes(pairs));
        }
        if let Some(id) = extract_event_id(text) {
            return Some(Self::Event(id));
        }
        let words = text.split([' ', ',']).filter(|word| !word.is_empty());
        let patterns: Option<Vec<Pattern>> = words.map(|word| word.parse().ok()).collect();
        let patterns = patterns.filter(|patterns| patterns.len() <= limits::LIST_PATTERNS_MAX);
        Some(Self::Text {
            text: text.to_owned(),
            patterns: patterns.unwrap_or_default(),
        })
    }

    /// Whether the search finds this event.
    pub fn matches(&self, event: &Event) -> bool {
        let new = &event.new;
        let attributes = &event.new.details.attributes;
        let idempotency_key = new.idempotency.as_ref().map(|key| key.key.as_str());
        match self {
            Self::Event(id) => event.id == *id,
            Self::Attributes(pairs) => pairs
                .iter()
                .all(|(name, value)| attributes.get(name) == Some(value)),
            Self::IdempotencyKey(key) => idempotency_key == Some(key.as_str()),
            Self::Text { text, patterns } => {
                let needle = strip_number_sign(text);
                let others = [new.details.ordering_key.as_str(), new.event_type.as_str()];
                let values = attributes.values().map(String::as_str);
                let mut values = values.chain(idempotency_key).chain(others);
                values.any(|value| strip_number_sign(value).eq_ignore_ascii_case(needle))
                    || patterns.iter().any(|pattern| pattern.matches(&new.event_type))
            }
        }
    }
}

/// Finds an event, delivery or attempt id in `text`, and returns the event that it refers to. Pasted ids are often
/// untidy, so the id may be uppercase, contain spaces, or be surrounded by other text.
pub fn extract_event_id(text: &str) -> Option<EventId> {
    if text.len() > limits::SEARCH_QUERY_BYTES_MAX {
        return None;
    }
    let text = text.to_ascii_lowercase();
    ID_FORMS.into_iter().find_map(|(prefix, length)| {
        let mut rest = text.split_once(prefix)?.1.chars();
        let code: String = rest
            .by_ref()
            .filter(|character| !is_blank(*character))
            .take(length)
            .collect();
        if rest.next().is_some_and(|next| next.is_ascii_alphanumeric()) {
            return None;
        }
        let id = format!("{prefix}{code}");
        let from_delivery = || Some(id.parse::<DeliveryId>().ok()?.event);
        let from_attempt = || AttemptId::parse_event_id(&id);
        id.parse().ok().or_else(from_delivery).or_else(from_attempt)
    })
}

/// Removes the `#` that people write before a number, as in "order #17".
pub fn strip_number_sign(text: &str) -> &str {
    let number = text.strip_prefix('#').map(str::trim_start);
    number.filter(|number| !number.is_empty()).unwrap_or(text)
}

/// Parses `name=value`. A string that has `=` only at its end, such as padded base64, is not an attribute.
fn parse_attribute(text: &str) -> Option<(String, String)> {
    let (name, value) = text.split_once('=')?;
    let name = name.trim();
    let value = strip_quotes(value);
    let is_known = |byte: u8| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte);
    let is_name = !name.is_empty() && name.bytes().all(is_known);
    (is_name && !value.trim_matches('=').is_empty()).then(|| (name.to_owned(), value.to_owned()))
}

/// Removes surrounding blanks, and then one pair of quotes.
fn strip_quotes(text: &str) -> &str {
    let text = text.trim_matches(is_blank);
    let quotes = [('"', '"'), ('\'', '\''), ('`', '`'), ('“', '”'), ('<', '>')];
    let mut inner = quotes
        .into_iter()
        .filter_map(|(open, close)| text.strip_prefix(open)?.strip_suffix(close));
    inner.next().unwrap_or(text).trim_matches(is_blank)
}

/// Whether a character is white space, or one of the invisible characters that chat programs insert.
fn is_blank(character: char) -> bool {
    character.is_whitespace()
        || matches!(
            character,
            '\u{ad}' | '\u{200b}'..='\u{200f}' | '\u{2060}' | '\u{feff}'
        )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::ids::{AttemptNumber, Epoch, Run};

    const ID: &str = "evt_00r001k3abf8knze0000000";

    #[test]
    fn recognizes_id_in_pasted_text() {
        let event: EventId = ID.parse().unwrap();
        let delivery = DeliveryId {
            event,
            destination_index: 2,
        };
        let attempt = AttemptId {
            delivery,
            run: Run(1),
            number: AttemptNumber(3),
            epoch: Epoch(7),
        };

        for pasted in [
            format!("  {ID}\n"),
            format!("\"{ID}\","),
            format!("webhook-id: {ID} failed"),
            format!("https://example.com/console/t/acme/events/{ID}"),
            ID.to_uppercase(),
            ID.replace("k3", "k \u{200b}3"),
            delivery.to_string(),
            attempt.to_string(),
        ] {
            assert_eq!(
                SearchQuery::parse(&pasted),
                Some(SearchQuery::Event(event)),
                "{pasted}"
            );
        }
        for other in ["evt_17", "evt_", &format!("{ID}0"), "att_é"] {
            assert_eq!(extract_event_id(other), None, "{other}");
        }
    }

    #[test]
    fn distinguishes_attributes_keys_and_text() {
        let attributes = |pairs: &[(&str, &str)]| {
            let owned = |(name, value): &(&str, &str)| ((*name).to_owned(), (*value).to_owned());
            Some(SearchQuery::Attributes(pairs.iter().map(owned).collect()))
        };

        assert_eq!(SearchQuery::parse("order = 17"), attributes(&[("order", "17")]));
        assert_eq!(
            SearchQuery::parse("a=1 b=2"),
            attributes(&[("a", "1"), ("b", "2")])
        );
        assert_eq!(
            SearchQuery::parse("name=\"Ann Lee\""),
            attributes(&[("name", "Ann Lee")])
        );
        assert_eq!(
            SearchQuery::parse(&format!("parent={ID}")),
            attributes(&[("parent", ID)])
        );
        assert_eq!(
            SearchQuery::parse("key: a=b"),
            Some(SearchQuery::IdempotencyKey("a=b".to_owned()))
        );
        assert_eq!(SearchQuery::parse(" \u{200b}"), None);
        for text in [
            "17",
            "#",
            "ann@example.com",
            "YQ==",
            "=",
            "https://a.example/?b=c",
            "\"",
        ] {
            assert!(
                matches!(SearchQuery::parse(text), Some(SearchQuery::Text { .. })),
                "{text}"
            );
        }
    }
}
