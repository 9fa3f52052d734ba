//! Reads a publisher's trace context from the headers `traceparent` and `tracestate`, as W3C Trace Context defines
//! them. A malformed header is ignored, and never causes an error.

use std::sync::Arc;

use axum::http::HeaderMap;
use pushrail_adapters::trace_forwarding::{TRACEPARENT, TRACESTATE};
use pushrail_model::trace::TraceContext;

/// The length of a `traceparent` of version `00`.
const PARENT_BYTES: usize = 55;
/// The flags that the specification defines: *sampled* and *random trace id*. The others must not be passed on.
const KNOWN_FLAGS: u8 = 0b11;
/// The most bytes of `tracestate` that are stored with an event. The specification asks for at least this many.
const STATE_BYTES_MAX: usize = 512;
/// The specification's limit on the entries of a `tracestate`.
const ENTRIES_MAX: usize = 32;
/// The specification's limit on the length of a key, and of a value.
const PART_BYTES_MAX: usize = 256;
/// Entries above this length are the first to be removed from a `tracestate` that is too long.
const LONG_ENTRY_BYTES: usize = 128;

/// Returns the trace context of a request, if it has exactly one valid `traceparent`.
pub(crate) fn from_headers(headers: &HeaderMap) -> Option<Arc<TraceContext>> {
    let mut parents = headers.get_all(TRACEPARENT).iter();
    let mut context = parse_traceparent(parents.next()?.to_str().ok()?)?;
    if parents.next().is_some() {
        return None;
    }
    context.state = parse_tracestate(headers).unwrap_or_default();
    Some(Arc::new(context))
}

fn parse_traceparent(text: &str) -> Option<TraceContext> {
    let (known, rest) = text.trim_matches([' ', '\t']).split_at_checked(PARENT_BYTES)?;
    let mut parts = known.split('-');
    let mut number = |digits: usize| {
        let is_digit = |byte: u8| matches!(byte, b'0'..=b'9' | b'a'..=b'f');
        let part = parts
            .next()
            .filter(|part| part.len() == digits && part.bytes().all(is_digit))?;
        u128::from_str_radix(part, 16).ok()
    };
    let version = number(2)?;
    let trace_id = number(32)?;
    let span_id = number(16)?;
    let flags = number(2)?;
    // A later version may append fields.
    let is_complete = rest.is_empty() || (version > 0 && rest.starts_with('-'));
    if version == 0xff || trace_id == 0 || span_id == 0 || !is_complete {
        return None;
    }
    Some(TraceContext {
        trace_id,
        span_id: u64::try_from(span_id).ok()?,
        flags: u8::try_from(flags).ok()? & KNOWN_FLAGS,
        state: String::new(),
    })
}

/// Combines the `tracestate` headers, and removes whole entries until the rest fits. Returns `None` if they are
/// invalid.
fn parse_tracestate(headers: &HeaderMap) -> Option<String> {
    let mut entries = Vec::new();
    let mut keys = Vec::new();
    for header in headers.get_all(TRACESTATE) {
        let listed = header
            .to_str()
            .ok()?
            .split(',')
            .map(|entry| entry.trim_matches([' ', '\t']));
        for entry in listed.filter(|entry| !entry.is_empty()) {
            let (key, value) = entry.split_once('=')?;
            if entries.len() == ENTRIES_MAX
                || !is_valid_tracestate_key(key)
                || !is_valid_tracestate_value(value)
                || keys.contains(&key)
            {
                return None;
            }
            keys.push(key);
            entries.push(entry);
        }
    }
    while entries.iter().map(|entry| entry.len() + 1).sum::<usize>() > STATE_BYTES_MAX + 1 {
        let long = entries.iter().rposition(|entry| entry.len() > LONG_ENTRY_BYTES);
        entries.remove(long.unwrap_or(entries.len() - 1));
    }
    Some(entries.join(","))
}

fn is_valid_tracestate_key(key: &str) -> bool {
    let is_plain = |next: char| next.is_ascii_lowercase() || next.is_ascii_digit();
    key.len() <= PART_BYTES_MAX
        && key.starts_with(is_plain)
        && key.chars().all(|next| is_plain(next) || "_-*/@".contains(next))
}

fn is_valid_tracestate_value(value: &str) -> bool {
    let is_allowed = |byte: u8| (b' '..=b'~').contains(&byte) && byte != b'=';
    (1..=PART_BYTES_MAX).contains(&value.len()) && value.bytes().all(is_allowed)
}

#[cfg(test)]
mod tests {
    use axum::http::HeaderValue;
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    const PARENT: &str = "00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01";

    fn parse_headers(parents: &[&str], states: &[&str]) -> Option<Arc<TraceContext>> {
        let mut headers = HeaderMap::new();
        for (name, values) in [(TRACEPARENT, parents), (TRACESTATE, states)] {
            for value in values {
                headers.append(name, HeaderValue::from_bytes(value.as_bytes()).ok()?);
            }
        }
        from_headers(&headers)
    }

    fn stored_tracestate(states: &[&str]) -> String {
        parse_headers(&[PARENT], states).unwrap().state.clone()
    }

    #[test]
    fn normalizes_traceparent_version_and_flags() {
        for input in [
            PARENT.to_owned(),
            format!(" \t{PARENT} "),
            PARENT.replace("-01", "-f1"),
            PARENT.replace("00-", "cc-") + "-later-fields",
        ] {
            assert_eq!(
                parse_headers(&[&input], &[]).unwrap().traceparent(),
                PARENT,
                "{input}"
            );
        }
    }

    #[test]
    fn drops_malformed_traceparent() {
        for input in [
            String::new(),
            PARENT.to_uppercase(),
            PARENT.replace("00-", "ff-"),
            PARENT.replace("00-", "cc-") + ".more",
            PARENT.replace("-4b", "-+b"),
            PARENT.replace("4bf92f3577b34da6a3ce929d0e0e4736", &"0".repeat(32)),
            PARENT.replace("00f067aa0ba902b7", &"0".repeat(16)),
            PARENT.replace("-01", "-1"),
            PARENT.replace("-01", "-ä"),
            format!("{PARENT}-more"),
        ] {
            assert_eq!(parse_headers(&[&input], &["a=1"]), None, "{input}");
        }
        assert_eq!(parse_headers(&[PARENT, PARENT], &[]), None);
    }

    #[test]
    fn merges_tracestate_and_drops_it_if_invalid() {
        let many: Vec<String> = (0..=ENTRIES_MAX).map(|number| format!("k{number}=1")).collect();

        assert_eq!(stored_tracestate(&["a=1 ,, t@v= 2", "c=3"]), "a=1,t@v= 2,c=3");
        for invalid in [
            "A=1",
            "a",
            "a=",
            "=1",
            "a=1=2",
            "z=2",
            "a=ä",
            "a=1\t2",
            &many.join(","),
        ] {
            assert_eq!(stored_tracestate(&["z=1", invalid]), "", "{invalid}");
        }
    }

    #[test]
    fn tracestate_trims_long_entries_first() {
        let entry = |key: &str, bytes: usize| format!("{key}={}", "x".repeat(bytes - 2));
        let short = ["b", "c", "d", "e"].map(|key| entry(key, 127)).join(",");

        assert_eq!(stored_tracestate(&[&entry("a", 129), &short, "f=1"]), short);
        assert_eq!(stored_tracestate(&[&entry("a", 200)]), entry("a", 200));
    }

    #[test]
    fn any_context_is_bounded_and_round_trips() {
        Fuzzer::new([format!("{PARENT}|rojo=00f067aa0ba902b7, t@congo=t61rcWkgMzE")]).run_text(|text| {
            let (parent, state) = text.split_once('|').unwrap_or((text, ""));
            for context in [parent, PARENT]
                .into_iter()
                .filter_map(|parent| parse_headers(&[parent], &[state]))
            {
                assert!(context.state.len() <= STATE_BYTES_MAX);
                assert_eq!(
                    parse_headers(&[&context.traceparent()], &[&context.state]),
                    Some(context)
                );
            }
        });
    }
}
