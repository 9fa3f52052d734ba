//! Validates the custom headers that a destination adds to its requests.

use http::{HeaderMap, HeaderName, HeaderValue};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use serde_json::{Map, Value};

use crate::settings::InvalidField;

/// The most headers in one list.
pub(crate) const HEADERS_MAX: usize = 32;
/// The maximum length of a header's name.
pub(crate) const NAME_BYTES_MAX: usize = 128;
/// The maximum length of a header's value. It is large, because tokens from identity providers are long.
pub(crate) const VALUE_BYTES_MAX: usize = 4096;
/// The maximum total size of all custom header names and values. Together with Pushrail's own headers, this fits the
/// common server limit of 8 KiB.
pub(crate) const TOTAL_BYTES_MAX: usize = 6 * 1024;

/// The header names that a destination cannot use, because Pushrail or the HTTP client sets them.
const RESERVED: &[(&str, &str)] = &[
    ("accept-encoding", "Pushrail must be able to decode the response"),
    ("connection", CONNECTION),
    (
        "content-encoding",
        "Pushrail sends the payload byte for byte, without encoding it",
    ),
    ("content-length", CONNECTION),
    ("content-type", "Pushrail sets it to the event's content type"),
    ("expect", CONNECTION),
    ("host", "Pushrail sets it to the URL's host"),
    ("keep-alive", CONNECTION),
    ("te", CONNECTION),
    ("trailer", CONNECTION),
    ("transfer-encoding", CONNECTION),
    ("upgrade", CONNECTION),
    ("user-agent", "Pushrail sets it to its own name and version"),
];
const CONNECTION: &str = "it is managed by Pushrail's HTTP client";
const RESERVED_PREFIXES: &[(&str, &str)] = &[
    (
        "webhook-",
        "names that start with `webhook-` are used for the signature headers",
    ),
    (
        "proxy-",
        "names that start with `proxy-` are meant for proxies, not for the receiver",
    ),
];
/// The headers that carry credentials. They are not allowed in the settings, which are readable.
const SECRET: &[&str] = &["authorization", "cookie"];

/// Who can read a list of headers.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HeaderVisibility {
    /// The list is in the settings, so anyone who can view the destination can read it.
    Public,
    /// The list is in the credential, which is never shown.
    Secret,
}

/// Parses and validates a map of header names to values. An error about a single header includes that header's name.
pub(crate) fn parse(
    members: &Map<String, Value>,
    visibility: HeaderVisibility,
) -> Result<HeaderMap, Vec<InvalidField>> {
    let mut headers = HeaderMap::new();
    let mut errors = Vec::new();
    let mut bytes = 0;
    for (raw_name, value) in members {
        match parse_header(raw_name, value, visibility, &headers) {
            Ok((name, value)) => {
                bytes += name.as_str().len() + value.len();
                headers.insert(name, value);
            }
            Err(reason) => errors.push(InvalidField {
                field: format!(".{}", raw_name.chars().take(NAME_BYTES_MAX).collect::<String>()),
                reason,
            }),
        }
    }
    let mut add_list_error = |reason: String| {
        errors.push(InvalidField {
            field: String::new(),
            reason,
        });
    };
    if members.len() > HEADERS_MAX {
        add_list_error(format!(
            "must have at most {HEADERS_MAX} headers, not {}",
            members.len()
        ));
    }
    if bytes > TOTAL_BYTES_MAX {
        add_list_error(format!(
            "header names and values may have at most {TOTAL_BYTES_MAX} bytes in total, not {bytes}"
        ));
    }
    if errors.is_empty() {
        Ok(headers)
    } else {
        Err(errors)
    }
}

fn parse_header(
    raw_name: &str,
    value: &Value,
    visibility: HeaderVisibility,
    before: &HeaderMap,
) -> Result<(HeaderName, HeaderValue), String> {
    if raw_name.is_empty() || raw_name.len() > NAME_BYTES_MAX {
        return Err(format!(
            "a header name must have 1 to {NAME_BYTES_MAX} bytes, not {}",
            raw_name.len()
        ));
    }
    let name = HeaderName::from_bytes(raw_name.as_bytes())
        .map_err(|_| "a header name may contain only letters, digits and !#$%&'*+-.^_`|~".to_owned())?;
    let reserved = RESERVED.iter().find(|(known, _)| name.as_str() == *known);
    let by_prefix = RESERVED_PREFIXES
        .iter()
        .find(|(prefix, _)| name.as_str().starts_with(prefix));
    if let Some((_, reason)) = reserved.or(by_prefix) {
        return Err(format!("this header is reserved: {reason}"));
    }
    if visibility == HeaderVisibility::Public && SECRET.contains(&name.as_str()) {
        return Err(
            "anyone who can view the destination could read this header; set it in `credential.headers`"
                .to_owned(),
        );
    }
    if before.contains_key(&name) {
        return Err("this header is given twice; header names are case-insensitive".to_owned());
    }
    let Value::String(text) = value else {
        return Err("a header value must be a string".to_owned());
    };
    if text.len() > VALUE_BYTES_MAX {
        return Err(format!(
            "a header value may have at most {VALUE_BYTES_MAX} bytes, not {}",
            text.len()
        ));
    }
    let visible = text.bytes().all(|byte| (b' '..=b'~').contains(&byte));
    if !visible || text.trim() != text {
        return Err(
            "a header value may contain only visible ASCII and spaces, and may not start or end with a space"
                .to_owned(),
        );
    }
    let mut value = HeaderValue::from_str(text).map_err(|_| "not a valid header value".to_owned())?;
    value.set_sensitive(visibility == HeaderVisibility::Secret);
    Ok((name, value))
}

/// Percent-encodes a header value as CloudEvents requires. This encodes double quotes, percent signs, and every
/// character that is not visible ASCII.
pub(crate) fn percent_encode_value(text: &str) -> String {
    const OTHERS: &AsciiSet = &CONTROLS.add(b' ').add(b'"').add(b'%');
    utf8_percent_encode(text, OTHERS).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn header_map(pairs: &[(&str, &str)]) -> Map<String, Value> {
        let pairs = pairs.iter();
        pairs
            .map(|(name, value)| ((*name).to_owned(), Value::String((*value).to_owned())))
            .collect()
    }

    fn validation_errors(pairs: &[(&str, &str)], visibility: HeaderVisibility) -> Vec<(String, String)> {
        let errors = parse(&header_map(pairs), visibility).unwrap_err();
        errors
            .into_iter()
            .map(|error| (error.field, error.reason))
            .collect()
    }

    #[test]
    fn accepts_custom_header_unchanged() {
        let headers = parse(
            &header_map(&[
                ("X-Tenant", "acme"),
                ("x-empty", ""),
                ("accept", "application/json"),
            ]),
            HeaderVisibility::Public,
        )
        .unwrap();

        assert_eq!(headers["x-tenant"], "acme");
        assert_eq!(headers["x-empty"], "");
        assert_eq!(headers["accept"], "application/json");
    }

    #[test]
    fn rejects_reserved_name_in_any_case() {
        for name in [
            "Host",
            "HOST",
            "Content-Length",
            "content-type",
            "Content-Encoding",
            "Accept-Encoding",
            "Transfer-Encoding",
            "Connection",
            "Keep-Alive",
            "Upgrade",
            "TE",
            "Trailer",
            "Expect",
            "User-Agent",
            "webhook-id",
            "Webhook-Signature",
            "webhook-timestamp",
            "webhook-anything",
            "Proxy-Authorization",
            "proxy-connection",
        ] {
            for visibility in [HeaderVisibility::Public, HeaderVisibility::Secret] {
                let rejected = validation_errors(&[(name, "x")], visibility);

                assert_eq!(rejected.len(), 1);
                assert_eq!(rejected[0].0, format!(".{name}"));
                assert!(rejected[0].1.contains("is reserved"), "{rejected:?}");
            }
        }
    }

    #[test]
    fn secret_headers_require_credential() {
        for name in ["Authorization", "cookie"] {
            assert!(
                validation_errors(&[(name, "Bearer x")], HeaderVisibility::Public)[0]
                    .1
                    .contains("credential.headers")
            );
            assert!(
                parse(&header_map(&[(name, "Bearer x")]), HeaderVisibility::Secret).unwrap()[name]
                    .is_sensitive()
            );
        }
    }

    #[test]
    fn rejects_invalid_header_names_and_values() {
        for name in ["", "x y", "x:y", "x\r\ny", "ä", &"x".repeat(129)] {
            assert_eq!(
                validation_errors(&[(name, "x")], HeaderVisibility::Public).len(),
                1,
                "{name:?}"
            );
        }
        for value in [
            " x",
            "x ",
            "x\r\nx-evil: 1",
            "x\ny",
            "\0",
            "\t",
            "\u{7f}",
            "ä",
            &"x".repeat(4097),
        ] {
            let rejected = validation_errors(&[("x-one", value)], HeaderVisibility::Public);
            assert_eq!(rejected.len(), 1, "{value:?}");
            assert_eq!(rejected[0].0, ".x-one");
            assert!(!rejected[0].1.contains("evil"), "a value is never repeated");
        }
        let mut numbers = Map::new();
        numbers.insert("x-one".to_owned(), Value::from(7));
        assert!(
            parse(&numbers, HeaderVisibility::Public).unwrap_err()[0]
                .reason
                .contains("string")
        );
        assert!(
            validation_errors(&[("X-One", "a"), ("x-one", "b")], HeaderVisibility::Public)[0]
                .1
                .contains("twice")
        );
    }

    #[test]
    fn limits_header_count_and_size() {
        let many: Vec<String> = (0..33).map(|number| format!("x-{number}")).collect();
        let many: Vec<(&str, &str)> = many.iter().map(|name| (name.as_str(), "")).collect();
        let long = "x".repeat(4000);

        assert!(parse(&header_map(&many[..32]), HeaderVisibility::Public).is_ok());
        assert!(
            validation_errors(&many, HeaderVisibility::Public)[0]
                .1
                .contains("32")
        );
        assert!(
            validation_errors(&[("x-a", &long), ("x-b", &long)], HeaderVisibility::Public)[0]
                .1
                .contains("6144")
        );
    }
}
