//! Masks secrets in printed configuration values. A key's name determines whether it holds a secret. Rejected values
//! are checked too, because they may be secrets entered in the wrong place.

/// The string that is printed in place of a secret.
pub const MASK: &str = "***";
/// A configuration key or section holds a secret if its name ends in one of these words, in the singular or the plural.
/// A `…_file` key is the exception, because it holds only a path.
const SECRET_SUFFIXES: [&str; 5] = ["secret", "token", "password", "credential", "key"];
/// A sequence of letters and digits of at least this length is treated as a random secret. That many characters encode
/// 18 bytes in base64, or 12 bytes in hex.
const RANDOM_LENGTH_MIN: usize = 24;

/// Returns a configuration value with its secrets masked.
pub(super) fn redact(key: &str, value: &str) -> String {
    if !value.is_empty() && is_secret_config_key(key) {
        MASK.to_owned()
    } else {
        strip_url_credentials(value)
    }
}

/// Formats a rejected configuration value for an error message. The value is masked if it may be a secret that was
/// entered in the wrong place.
pub(super) fn redact_rejected_value(key: &str, value: &str) -> String {
    let misplaced = is_file_key(key) && !value.is_empty() && !looks_like_file_path(value);
    let password = last_word(key) == "proxy" && ends_in_password(value);
    if misplaced || password || looks_random(value) {
        MASK.to_owned()
    } else {
        redact(key, value)
    }
}

/// Whether a string looks like the name of a configuration key. If the text before an `=` does not look like one, it
/// must not be shown. It may be a base64 secret, and the `=` may be its padding.
pub(super) fn looks_like_config_key(text: &str) -> bool {
    let written = |c: char| c.is_ascii_lowercase() || c.is_ascii_digit() || matches!(c, '_' | '-' | '.');
    !text.is_empty() && text.chars().all(written)
}

/// Whether a key holds a secret, by its name.
pub(super) fn is_secret_config_key(key: &str) -> bool {
    let secret = |name: &str| {
        let word = last_word(name);
        SECRET_SUFFIXES.contains(&word.strip_suffix('s').unwrap_or(word))
    };
    !is_file_key(key) && key.split('.').any(secret)
}

/// Whether a string is clearly a file's path, rather than file contents that were given by mistake.
pub(super) fn looks_like_file_path(value: &str) -> bool {
    // A base64-encoded secret may also begin with a slash, so a value that ends with the base64 padding `=` does not
    // count as a path.
    !value.ends_with('=') && ["/", "./", "../"].iter().any(|start| value.starts_with(start))
}

/// Whether the end of a string has the form `user:password`, with no host after it.
fn ends_in_password(value: &str) -> bool {
    let last = value.rsplit_once(':').map(|(_, last)| last);
    last.is_some_and(|last| !last.starts_with("//") && !last.bytes().all(|byte| byte.is_ascii_digit()))
}

fn is_file_key(key: &str) -> bool {
    last_word(key) == "file"
}

fn last_word(name: &str) -> &str {
    name.rsplit(['_', '.']).next().unwrap_or_default()
}

/// Whether part of a string looks random, as keys and tokens do.
fn looks_random(value: &str) -> bool {
    let parts = value.split(|c: char| !c.is_ascii_alphanumeric() && !"+/=".contains(c));
    let mut long = parts.filter(|part| part.len() >= RANDOM_LENGTH_MIN);
    !looks_like_file_path(value)
        && long.any(|part| {
            part.contains(|c: char| c.is_ascii_digit()) && part.contains(|c: char| c.is_ascii_alphabetic())
        })
}

/// Removes user name and password from a URL, even without a scheme.
fn strip_url_credentials(value: &str) -> String {
    let Some((before, rest)) = value.rsplit_once('@') else {
        return value.to_owned();
    };
    match before.split_once("://") {
        Some((scheme, _)) => format!("{scheme}://…@{rest}"),
        None if before.contains(':') => format!("…@{rest}"),
        None => value.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn masks_secret_by_key_name() {
        for (key, masked) in [
            ("auth.admin_token", true),
            ("password", true),
            ("cipher.key", true),
            ("cipher.key_file", false),
            ("auth.token_file", false),
            ("credentials.keys.main", true),
            ("credentials.keys_file", false),
            ("egress.proxy_credentials", true),
            ("delivery.concurrency", false),
            ("monkey", false),
        ] {
            assert_eq!(redact(key, "/hidden") == MASK, masked, "{key}");
        }
        assert_eq!(redact("password", ""), "", "there is nothing to hide");
    }

    #[test]
    fn masks_misplaced_secret_in_rejected_value() {
        for (key, value, masked) in [
            ("credentials.keys_file", "k1:AQEBAQEBAQEBAQEBAQEBAQE=", true),
            ("egress.proxy_credentials_file", "node:hunter2", true),
            ("egress.proxy_credentials_file", "hunter2", true),
            ("egress.proxy_credentials_file", "/run/secrets/proxy", false),
            (
                "delivery.concurrency",
                "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw",
                true,
            ),
            (
                "credentials.keys_file",
                "/AEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=",
                true,
            ),
            ("egress.proxy", "node:hunter2", true),
            ("egress.proxy", "http://node:hunter2", true),
            ("egress.proxy", "https://proxy.internal:3128", false),
            ("listen", "3f0a9c1be77d4f5580a1c2d3e4f50617", true),
            ("delivery.concurrency", "-5", false),
            (
                "log.level",
                "info,pushrail_raft=loud,pushrail_server::delivery=debug",
                false,
            ),
            (
                "delivery.allowed_networks",
                "2001:db8:85a3::8a2e:370:7334/999",
                false,
            ),
        ] {
            assert_eq!(
                redact_rejected_value(key, value) == MASK,
                masked,
                "{key} = {value}"
            );
        }
    }

    #[test]
    fn masks_url_password_with_or_without_scheme() {
        for (value, expected) in [
            ("http://node:hunter2@proxy:3128", "http://…@proxy:3128"),
            ("node:hunter2@proxy:3128", "…@proxy:3128"),
            ("http://proxy:3128", "http://proxy:3128"),
            ("/var/lib/pushrail@1", "/var/lib/pushrail@1"),
        ] {
            assert_eq!(redact("egress.proxy", value), expected);
        }
    }
}
