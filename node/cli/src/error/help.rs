//! Advice that is printed after an error message: `try:` suggests a command, and `help:` gives an explanation.

use pushrail_api::reasons::{self, Reason};
use pushrail_api::{TlsProblem, Try, Violation};

/// The most common destination type.
pub(super) const USUAL_KIND: &str = "webhook";
/// If an error message contains one of these phrases, it already states which values are allowed, so it needs no
/// further advice.
const ALLOWANCES: [&str; 6] = [
    "valid types:",
    "valid fields:",
    "known:",
    "must ",
    "may have",
    "at most",
];

/// Advice for an error.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Help {
    /// A command, or several separated by `; `.
    Command(String),
    /// An explanation.
    Words(String),
}

impl Help {
    /// Returns the printed line.
    pub(super) fn line(&self) -> String {
        match self {
            Self::Command(command) => format!("try: {command}"),
            Self::Words(words) => format!("help: {words}"),
        }
    }

    /// Returns advice for when no node could be reached.
    pub(super) fn against_silence(tries: &[Try]) -> Self {
        let with = |problem| tries.iter().find(|one| one.tls == Some(problem));
        if let Some(one) = with(TlsProblem::PlainText) {
            return Self::Command(format!(
                "the same command with --server http://{}",
                bare(&one.address)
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
            return Self::Words(
                "renew the node's certificate in tls.certificate_file, or correct this machine's clock"
                    .to_owned(),
            );
        }
        if with(TlsProblem::OtherName).is_some() {
            return Self::Words(
                "in --server, use a host name from the node's certificate, or issue the node a new certificate \
                 that covers this address"
                    .to_owned(),
            );
        }
        Self::Words(
            "set --server or PUSHRAIL_SERVER to the address of a running node; to start a node, see `pushrail \
             serve --help`"
                .to_owned(),
        )
    }

    /// Suggests connecting with TLS.
    pub(super) fn use_tls(address: &str) -> Self {
        Self::Command(format!(
            "the same command with --server https://{}; add --ca-file PATH if a private CA signed the node's \
             certificate",
            bare(address)
        ))
    }

    /// Suggests looking up a destination type.
    pub(super) fn kind(kind: &str) -> Self {
        Self::Command(format!("pushrail kinds show {kind}"))
    }

    /// Returns advice for an error about invalid fields. If the destination type, a setting or a credential field is
    /// invalid, suggests a `pushrail kinds` command that shows the allowed values. Returns no advice if the message
    /// already says what is allowed.
    pub(super) fn against_fields(wrong: &[Violation]) -> Option<Self> {
        let said = |one: &Violation| ALLOWANCES.iter().any(|words| one.description.contains(words));
        let of_kind = |one: &Violation| {
            let section = one.field.split_once('.').map(|(section, _)| section);
            matches!(section, Some("settings" | "credential"))
        };
        if wrong.iter().any(|one| one.field == "kind" && !said(one)) {
            return Some(Self::Command("pushrail kinds list".to_owned()));
        }
        let unsaid = wrong.iter().any(|one| of_kind(one) && !said(one));
        unsaid.then(|| Self::kind(USUAL_KIND))
    }

    /// Returns the advice for an API error reason. By default this is the reason's remedy from `pushrail_api::reasons`.
    /// Those remedies are written for API callers, so for many reasons this function suggests a command to run instead.
    pub(super) fn against(reason: &str) -> Option<Self> {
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
                return Some(Self::Words("if the event is new, add --consistency linearizable; if it may belong to another tenant, omit \
                 --tenant and unset PUSHRAIL_TENANT; an old event may have been deleted after its retention period".to_owned()));
            }
            reasons::DEAD_LETTER_NOT_FOUND => {
                return Some(Self::Words(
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
                return Some(Self::Words(
                    "use a different idempotency key for each event".to_owned(),
                ));
            }
            reasons::FENCE_PENDING => {
                return Some(Self::Words(
                    "run the command again with the same request ID to continue waiting for the confirmation"
                        .to_owned(),
                ));
            }
            _ => return Some(Self::Words(fragment(reason.remedy))),
        };
        Some(Self::Command(command.to_owned()))
    }
}

/// An address without its scheme.
fn bare(address: &str) -> &str {
    address.split_once("://").map_or(address, |(_, rest)| rest)
}

/// Converts a sentence to the style of CLI messages, with a lowercase start and no full stop. Text with several
/// sentences is left unchanged.
fn fragment(sentence: &str) -> String {
    let sentence = sentence.trim();
    let bare = sentence.strip_suffix('.').unwrap_or(sentence);
    if bare.contains(". ") {
        return sentence.to_owned();
    }
    let mut letters = bare.chars();
    let first = letters.next().map(|letter| letter.to_lowercase().to_string());
    first.unwrap_or_default() + letters.as_str()
}

#[cfg(test)]
mod tests {
    use super::*;
    use pushrail_api::reasons::{ALL, ALREADY_EXISTS};

    #[test]
    fn what_is_to_be_tried_is_a_command_and_words_are_called_help() {
        for reason in ALL {
            match Help::against(reason.name) {
                None => {}
                Some(Help::Command(command)) => assert!(
                    command.starts_with("pushrail ") || command.starts_with("the same command "),
                    "{}: {command}",
                    reason.name
                ),
                Some(Help::Words(words)) => {
                    // The advice must not mention these API terms, which users of the command line never see.
                    for unheard in ["metadata", "token", "page", "Nothing"] {
                        assert!(!words.contains(unheard), "{}: {words}", reason.name);
                    }
                }
            }
        }
        assert_eq!(
            Help::against("ALREADY_EXISTS").unwrap().line(),
            format!("help: {}", fragment(ALREADY_EXISTS.remedy))
        );
        assert_eq!(
            Help::against("REMOVED_SINCE").unwrap().line(),
            "try: the same command with a new --request-id to run it again"
        );
        assert_eq!(Help::against("A_REASON_OF_A_LATER_VERSION"), None);
    }

    #[test]
    fn a_kind_is_looked_at_where_its_fields_are_wrong_and_not_said_what_they_may_be() {
        let against = |wrong: &[(&str, &str)]| {
            let violations = wrong.iter().map(|(field, description)| Violation {
                field: (*field).to_owned(),
                description: (*description).to_owned(),
            });
            let help = Help::against_fields(&violations.collect::<Vec<_>>());
            help.map(|help| help.line())
        };
        let show = Some("try: pushrail kinds show webhook".to_owned());

        assert_eq!(against(&[("settings.url", "required")]), show);
        assert_eq!(
            against(&[("retry.window", "0 s"), ("credential.secret", "not base64")]),
            show
        );
        assert_eq!(
            against(&[("kind", "not a kind")]),
            Some("try: pushrail kinds list".to_owned())
        );
        for (field, said) in [
            ("kind", "unknown destination type; valid types: webhook"),
            ("settings.uri", "unknown field; valid fields: url, headers"),
            ("settings.url", "must not be longer than 2048 bytes"),
            ("settings", "nothing to update: specify at least one field"),
            ("event.event_type", "an empty segment"),
        ] {
            assert_eq!(against(&[(field, said)]), None, "{field}: {said}");
        }
    }

    #[test]
    fn sentences_stay_sentences_where_there_are_several() {
        assert_eq!(fragment("Ask another node."), "ask another node");
        assert_eq!(fragment("Ask another. Give it."), "Ask another. Give it.");
    }
}
