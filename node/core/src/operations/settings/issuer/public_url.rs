//! Validates and normalizes the issuer's URL. Clouds compare it with a token's `iss` claim byte by byte, and it is
//! inserted into policies and shell commands, so it may only have characters that need no escaping.

use pushrail_model::issuer::URL_BYTES_MAX;
use url::{Host, Url};

use crate::operations::settings::validator::too_long_message;

/// Returns the URL as it is stored, without a default port or a trailing slash. An error never repeats a password.
pub(super) fn parse(text: &str) -> Result<String, String> {
    if text.len() > URL_BYTES_MAX {
        return Err(too_long_message(text, URL_BYTES_MAX));
    }
    let url = Url::parse(text)
        .map_err(|error| format!("must be a URL such as https://events.example.com: {error}"))?;
    if !url.username().is_empty() || url.password().is_some() || url.query().or(url.fragment()).is_some() {
        return Err("must not have a user name, a password, a query or a fragment".to_owned());
    }
    if url.path().contains("/.well-known") {
        return Err("must not contain `/.well-known`, because clouds add that path themselves".to_owned());
    }
    let is_loopback = match url.host() {
        Some(Host::Domain(name)) => name == "localhost",
        Some(Host::Ipv4(address)) => address.is_loopback(),
        Some(Host::Ipv6(address)) => address.is_loopback(),
        None => false,
    };
    if url.scheme() != "https" && !(url.scheme() == "http" && is_loopback) {
        let scheme = url.scheme();
        return Err(format!(
            "must use https unless its host is a loopback address, got {scheme}"
        ));
    }
    let is_plain = |character: &char| character.is_ascii_alphanumeric() || "-._/".contains(*character);
    let mut characters = url.domain().unwrap_or_default().chars().chain(url.path().chars());
    if let Some(other) = characters.find(|character| !is_plain(character)) {
        return Err(format!(
            "can only have letters, digits, `-`, `.`, `_` and `/` in its host and path, got `{other}`"
        ));
    }
    // An international host name can become longer when it is converted to ASCII.
    match url.as_str().trim_end_matches('/') {
        stored if stored.len() > URL_BYTES_MAX => Err(too_long_message(stored, URL_BYTES_MAX)),
        stored => Ok(stored.to_owned()),
    }
}

#[cfg(test)]
mod tests {
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    #[test]
    fn normalizes_or_rejects_issuer_url() {
        for (input, stored) in [
            ("HTTPS://Events.Example.com:443/", "https://events.example.com"),
            ("https://example.com:8443/a/B/", "https://example.com:8443/a/B"),
            ("http://[::1]:7480", "http://[::1]:7480"),
        ] {
            assert_eq!(parse(input).as_deref(), Ok(stored));
        }
        for (input, reason) in [
            ("", "must be a URL"),
            ("http://example.com", "https"),
            ("http://localhost.example.com", "https"),
            ("https://ann:hunter2@example.com", "password"),
            ("https://example.com?", "query"),
            ("https://example.com/.well-known/jwks.json", "well-known"),
            ("https://example.com/$(id)", "got `$`"),
        ] {
            let message = parse(input).unwrap_err();
            assert!(
                message.contains(reason) && !message.contains("hunter2"),
                "{input}: {message}"
            );
        }
    }

    #[test]
    fn parses_any_issuer_url_within_limits() {
        Fuzzer::new(["https://events.example.com/oidc/", "http://[::1]:7480"]).run_text(|text| {
            if let Ok(stored) = parse(text) {
                assert!(stored.len() <= URL_BYTES_MAX && !stored.ends_with('/'));
                assert!(stored.parse::<axum::http::Uri>().is_ok(), "{stored}");
            }
        });
    }
}
