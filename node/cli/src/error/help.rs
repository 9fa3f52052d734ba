//! Advice that is printed after an error message: `try:` suggests a command, and `help:` gives an explanation.

use pushrail_api::reasons::{self, Reason};
use pushrail_api::{TlsProblem, Try, Violation};

/// The most common destination type.
pub(super) const DEFAULT_KIND: &str = "webhook";
/// If an error message contains one of these phrases, it already states which values are allowed, so it needs no
/// further advice.
const ALLOWED_VALUE_PHRASES: [&str; 6] = [
    "valid types:",
    "valid fields:",
    "known:",
    "must ",
    "may have",
    "at most",
];

/// Advice for an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum ErrorHint {
    /// A command, or several separated by `; `.
    Command(String),
    /// An explanation.
    Advice(String),
}

impl ErrorHint {
    /// Returns the printed line.
    pub(super) fn render(&self) -> String {
        match self {
            Self::Command(command) => format!("try: {command}"),
            Self::Advice(text) => format!("help: {text}"),
        }
    }

    /// Returns advice for when no node could be reached.
    pub(super) fn for_unreachable(tries: &[Try]) -> Self {
        let with = |problem| tries.iter().find(|item| item.tls == Some(problem));
        if let Some(item) = with(TlsProblem::PlainText) {
            return Self::Command(format!(
                "the same command with --server http://{}",
                strip_scheme(&item.address)
            ));
        }
        if with(TlsProblem::UnknownAuthority).is_some() {
            return Self::Command(
                "the same command with --ca-file PATH, where PATH is the certificate of the CA that signed the \
                 nodes' certificates"
                    .to_owned(),
            );
        }
        if with(TlsProblem::Expired).is_some() {
            return Self::Advice(
                "renew the node's certificate in tls.certificate_file, or correct this machine's clock"
                    .to_owned(),
            );
        }
        if with(TlsProblem::OtherName).is_some() {
            return Self::Advice(
                "in --server, use a host name from the node's certificate, or issue the node a new certificate \
                 that covers this address"
                    .to_owned(),
            );
        }
        Self::Advice(
            "set --server or PUSHRAIL_SERVER to the address of a running node; to start a node, see `pushrail \
             serve --help`"
                .to_owned(),
        )
    }

    /// Suggests connecting with TLS.
    pub(super) fn suggest_tls(address: &str) -> Self {
        Self::Command(format!(
            "the same command with --server https://{}; add --ca-file PATH if a private CA signed the node's \
             certificate",
            strip_scheme(address)
        ))
    }

    /// Suggests looking up a destination type.
    pub(super) fn for_destination_kind(kind: &str) -> Self {
        Self::Command(format!("pushrail kinds show {kind}"))
    }

    /// Returns advice for an error about invalid fields. If the destination type, a setting or a credential field is
    /// invalid, suggests a `pushrail kinds` command that shows the allowed values. Returns no advice if the message
    /// already says what is allowed.
    pub(super) fn for_invalid_fields(invalid: &[Violation]) -> Option<Self> {
        let lists_allowed = |item: &Violation| {
            ALLOWED_VALUE_PHRASES
                .iter()
                .any(|text| item.description.contains(text))
        };
        let is_kind_specific = |item: &Violation| {
            let section = item.field.split_once('.').map(|(section, _)| section);
            matches!(section, Some("settings" | "credential"))
        };
        if invalid
            .iter()
            .any(|item| item.field == "kind" && !lists_allowed(item))
        {
            return Some(Self::Command("pushrail kinds list".to_owned()));
        }
        let needs_hint = invalid
            .iter()
            .any(|item| is_kind_specific(item) && !lists_allowed(item));
        needs_hint.then(|| Self::for_destination_kind(DEFAULT_KIND))
    }

    /// Returns the advice for an API error reason. By default this is the reason's remedy from `pushrail_api::reasons`.
    /// Those remedies are written for API callers, so for many reasons this function suggests a command to run instead.
    pub(super) fn for_reason(reason: &str) -> Option<Self> {
        let reason = Reason::named(reason)?;
        let command = match *reason {
            // This error needs no advice, because its message has all the details.
            reasons::FIELD_INVALID => return None,
            reasons::NOT_EMPTY => "the same command with --cascade, to delete everything in the tenant too",
            reasons::PAGE_TOKEN_INVALID | reasons::ROUTING_UNSETTLED => "the same command again",
            reasons::TENANT_NOT_FOUND => "pushrail tenants list; pushrail tenants create <id>",
            reasons::DESTINATION_NOT_FOUND => "pushrail destinations list --tenant <tenant>",
            reasons::ROUTE_NOT_FOUND => "pushrail routes list --tenant <tenant>",
            reasons::EVENT_TYPE_NOT_FOUND => "pushrail event-types list",
            reasons::EVENT_NOT_FOUND => {
                return Some(Self::Advice("if the event is new, add --consistency linearizable; if it may belong to another tenant, omit \
                 --tenant and unset PUSHRAIL_TENANT; an old event may have been deleted after its retention period".to_owned()));
            }
            reasons::DEAD_LETTER_NOT_FOUND => {
                return Some(Self::Advice(
                    "the dead letter may have been replayed or discarded, or may have expired (see `pushrail \
                     events explain <event>`); if the delivery has only just failed, use --consistency \
                     linearizable to read the latest data"
                        .to_owned(),
                ));
            }
            reasons::JOB_NOT_FOUND => "pushrail dlq jobs list --tenant <tenant>",
            reasons::KIND_NOT_FOUND => "pushrail kinds list",
            reasons::REMOVED_SINCE => "the same command with a new --request-id to run it again",
            reasons::CLUSTER_NOT_FORMED => "pushrail cluster init --member 1=<peer>,<client>,<http> …",
            reasons::CLUSTER_EXISTS
            | reasons::NO_QUORUM
            | reasons::MEMBERS_OUTDATED
            | reasons::QUORUM_AT_RISK
            | reasons::LAST_NODE_IN_SERVICE => "pushrail cluster status",
            reasons::FORMAT_NEEDED => "pushrail cluster raise-format, once every node runs the new version",
            reasons::IDEMPOTENCY_KEY_CONFLICT => {
                return Some(Self::Advice(
                    "use a different idempotency key for each event".to_owned(),
                ));
            }
            reasons::FENCE_PENDING => {
                return Some(Self::Advice(
                    "run the command again with the same request ID to continue waiting for the confirmation"
                        .to_owned(),
                ));
            }
            _ => return Some(Self::Advice(to_cli_message_style(reason.remedy))),
        };
        Some(Self::Command(command.to_owned()))
    }
}

/// An address without its scheme.
fn strip_scheme(address: &str) -> &str {
    address.split_once("://").map_or(address, |(_, rest)| rest)
}

/// Converts a sentence to the style of CLI messages, with a lowercase start and no full stop. Text with several
/// sentences is left unchanged.
fn to_cli_message_style(sentence: &str) -> String {
    let sentence = sentence.trim();
    let bare = sentence.strip_suffix('.').unwrap_or(sentence);
    if bare.contains(". ") {
        return sentence.to_owned();
    }
    let mut chars = bare.chars();
    let first = chars.next().map(|character| character.to_lowercase().to_string());
    first.unwrap_or_default() + chars.as_str()
}

#[cfg(test)]
mod tests {
    use super::*;
    use pushrail_api::reasons::{ALL, ALREADY_EXISTS};

    #[test]
    fn commands_use_try_and_advice_uses_help() {
        for reason in ALL {
            match ErrorHint::for_reason(reason.name) {
                None => {}
                Some(ErrorHint::Command(command)) => assert!(
                    command.starts_with("pushrail ") || command.starts_with("the same command "),
                    "{}: {command}",
                    reason.name
                ),
                Some(ErrorHint::Advice(text)) => {
                    // The advice must not mention these API terms, which users of the command line never see.
                    for forbidden in ["metadata", "token", "page", "Nothing"] {
                        assert!(!text.contains(forbidden), "{}: {text}", reason.name);
                    }
                }
            }
        }
        assert_eq!(
            ErrorHint::for_reason("ALREADY_EXISTS").unwrap().render(),
            format!("help: {}", to_cli_message_style(ALREADY_EXISTS.remedy))
        );
        assert_eq!(
            ErrorHint::for_reason("REMOVED_SINCE").unwrap().render(),
            "try: the same command with a new --request-id to run it again"
        );
        assert_eq!(ErrorHint::for_reason("A_REASON_OF_A_LATER_VERSION"), None);
    }

    #[test]
    fn suggests_kind_unless_values_are_listed() {
        let hint_for = |invalid: &[(&str, &str)]| {
            let violations = invalid.iter().map(|(field, description)| Violation {
                field: (*field).to_owned(),
                description: (*description).to_owned(),
            });
            let help = ErrorHint::for_invalid_fields(&violations.collect::<Vec<_>>());
            help.map(|help| help.render())
        };
        let show = Some("try: pushrail kinds show webhook".to_owned());

        assert_eq!(hint_for(&[("settings.url", "required")]), show);
        assert_eq!(
            hint_for(&[("retry.window", "0 s"), ("credential.secret", "not base64")]),
            show
        );
        assert_eq!(
            hint_for(&[("kind", "not a kind")]),
            Some("try: pushrail kinds list".to_owned())
        );
        for (field, description) in [
            ("kind", "unknown destination type; valid types: webhook"),
            ("settings.uri", "unknown field; valid fields: url, headers"),
            ("settings.url", "must not be longer than 2048 bytes"),
            ("settings", "nothing to update: specify at least one field"),
            ("event.event_type", "an empty segment"),
        ] {
            assert_eq!(hint_for(&[(field, description)]), None, "{field}: {description}");
        }
    }

    #[test]
    fn multiple_sentences_keep_their_style() {
        assert_eq!(to_cli_message_style("Ask another node."), "ask another node");
        assert_eq!(
            to_cli_message_style("Ask another. Give it."),
            "Ask another. Give it."
        );
    }
}
