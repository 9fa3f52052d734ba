//! Reads a person's identity and groups from claims. The functions do no I/O.

use serde_json::{Map, Value};

use crate::sign_on::error::{ProviderError, sanitize_message};

/// The maximum length of a subject, as OpenID Connect defines it.
const SUBJECT_BYTES_MAX: usize = 255;

/// The claims of an ID token or of a response from the UserInfo endpoint.
pub(super) type Claims = Map<String, Value>;

/// What the provider reports about a person.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct OidcIdentity {
    pub(super) subject: String,
    /// The email address, or empty. It is only logged, because a subject alone often means nothing to an operator.
    pub(super) email: String,
    /// The Google Workspace domain that manages the account, or empty.
    pub(super) hosted_domain: String,
    /// The groups, or `None` if the claim is missing.
    pub(super) groups: Option<Vec<String>>,
    /// Whether the provider left the groups out because of their number, as Entra ID does.
    pub(super) has_too_many_groups: bool,
}

/// Reads an identity whose groups are in the claim `groups_claim`.
pub(super) fn parse_identity(claims: &Claims, groups_claim: &str) -> Result<OidcIdentity, ProviderError> {
    let text = |name: &str| claims.get(name).and_then(Value::as_str).unwrap_or_default();
    let subject = text("sub");
    if !(1..=SUBJECT_BYTES_MAX).contains(&subject.len()) || subject.contains(char::is_control) {
        let reason = format!(
            "the claim sub must be a string of 1 to {SUBJECT_BYTES_MAX} bytes without control characters"
        );
        return Err(ProviderError::with_reason("identify the person", &reason));
    }
    let elsewhere = claims.get("_claim_names");
    Ok(OidcIdentity {
        subject: subject.to_owned(),
        email: sanitize_message(text("email")),
        hosted_domain: text("hd").to_owned(),
        groups: parse_groups(claims, groups_claim),
        has_too_many_groups: elsewhere.is_some_and(|names| names.get(groups_claim).is_some()),
    })
}

fn parse_groups(claims: &Claims, name: &str) -> Option<Vec<String>> {
    // Many providers let people enter any address, so only a verified one may grant a role.
    let is_verified = claims.get("email_verified").is_some_and(|value| {
        value.as_bool() == Some(true)
            || value
                .as_str()
                .is_some_and(|text| text.eq_ignore_ascii_case("true"))
    });
    // With several addresses, it is unknown which of them was verified.
    let is_ambiguous = claims.get("email").is_some_and(|email| email.get(1).is_some());
    if name == "email" && (!is_verified || is_ambiguous) {
        return None;
    }
    // A name with dots is either a URL, as in Auth0, or a path into an object, as in Keycloak.
    let nested = || {
        let mut path = name.split('.');
        let first = claims.get(path.next()?)?;
        path.try_fold(first, |value, part| value.get(part))
    };
    match claims.get(name).or_else(nested)? {
        Value::Array(groups) => Some(
            groups
                .iter()
                .filter_map(Value::as_str)
                .map(str::to_owned)
                .collect(),
        ),
        // A string is one group. Splitting it would give the members of "former ops" the role of "ops".
        Value::String(group) => Some(vec![group.clone()]),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::Object(_) => None,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn parses_common_group_claim_formats() {
        let url = "https://example.com/groups";
        for (name, claims, expected) in [
            ("groups", json!({"groups": ["a", 7, "b"]}), Some("a|b")),
            ("groups", json!({"groups": "former ops,a"}), Some("former ops,a")),
            ("groups", json!({"groups": null}), None),
            ("groups", json!({"roles": ["a"]}), None),
            (url, json!({url: ["a"]}), Some("a")),
            (
                "realm_access.roles",
                json!({"realm_access": {"roles": ["a"]}}),
                Some("a"),
            ),
            (
                "email",
                json!({"email": "a@b", "email_verified": true}),
                Some("a@b"),
            ),
            (
                "email",
                json!({"email": "a@b", "email_verified": "True"}),
                Some("a@b"),
            ),
            ("email", json!({"email": "a@b", "email_verified": false}), None),
            ("email", json!({"email": "a@b"}), None),
            ("email", json!({"email": "a@b", "email_verified": "False"}), None),
            (
                "email",
                json!({"email": ["a@b", "c@d"], "email_verified": true}),
                None,
            ),
        ] {
            let found = parse_groups(claims.as_object().unwrap(), name);

            assert_eq!(
                found.map(|found| found.join("|")).as_deref(),
                expected,
                "{claims}"
            );
        }
    }

    #[test]
    fn subject_must_be_one_short_line() {
        let is_accepted =
            |subject: Value| parse_identity(json!({"sub": subject}).as_object().unwrap(), "groups").is_ok();

        assert!(is_accepted(json!("auth0|5f7c")) && is_accepted(json!("a".repeat(255))));
        for invalid in [json!(""), json!(7), json!("a\nb"), json!("a".repeat(256))] {
            assert!(!is_accepted(invalid.clone()), "{invalid}");
        }
    }
}
