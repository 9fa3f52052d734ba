//! Formats an event as a message for the incoming webhooks of Slack, Microsoft Teams or Discord.
//!
//! Invariant: text from a payload appears only where the service displays it literally, so it can neither mention
//! anyone nor add markup.

mod summary;

use bytes::Bytes;
use http::StatusCode;
use serde_json::{Value, json};
use url::Url;

use crate::adapter::OutgoingEvent;
use crate::settings::Settings;
use crate::settings::value_type::ValueType;
use crate::spec::{FieldRequirement, FieldSpec};
use crate::webhooks::chat::summary::EventSummary;

/// The media type of a message.
pub(super) const CONTENT_TYPE: &str = "application/json";
/// The default rate limit of a chat. It is Slack's limit for an incoming webhook.
pub(crate) const MESSAGES_PER_SECOND: u32 = 1;

/// The setting that selects the service.
pub(super) const FORMAT: FieldSpec = FieldSpec {
    name: "format",
    form: ValueType::Choice(&["payload", "slack", "teams", "discord"]),
    presence: FieldRequirement::Default("payload"),
    docs: "What the requests contain. `payload` sends each payload unchanged. The other formats send a readable \
         message to a channel in Slack, Microsoft Teams or Discord, and turn on `secret_url` by default.",
    example: "slack",
};

/// A service that displays messages.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ChatService {
    Slack,
    Teams,
    Discord,
}

impl ChatService {
    /// Returns the service that a value of `format` selects, if any.
    pub(crate) fn from_name(format: &str) -> Option<Self> {
        match format.to_ascii_lowercase().as_str() {
            "slack" => Some(Self::Slack),
            "teams" => Some(Self::Teams),
            "discord" => Some(Self::Discord),
            _ => None,
        }
    }

    /// Returns the service that a webhook's stored settings select, if any.
    pub(crate) fn from_settings(settings: &[u8]) -> Option<Self> {
        // The delivery loop calls this often, so avoid parsing the settings of ordinary webhooks.
        memchr::memmem::find(settings, br#""format":"#)?;
        Self::from_name(Settings::parse(settings).ok()?.text(FORMAT.name))
    }

    /// Returns the request body for an event.
    pub(super) fn format_message(self, event: &OutgoingEvent<'_>) -> Bytes {
        let message = match self {
            Self::Slack => slack_message(&EventSummary::new(event, escape_for_slack)),
            Self::Teams => teams_message(&EventSummary::new(event, escape_for_teams)),
            Self::Discord => discord_message(&EventSummary::new(event, escape_for_discord)),
        };
        message.to_string().into()
    }

    /// Adds to a webhook's URL what the service needs in order to report failures correctly.
    pub(super) fn complete_url(self, url: &mut Url) {
        if self != Self::Discord {
            return;
        }
        // Without this parameter, Discord reports success even if it does not save the message.
        if !url.query_pairs().any(|(name, _)| name == "wait") {
            url.query_pairs_mut().append_pair("wait", "true");
        }
        // A copied URL has no version, and Discord's default version sends `Retry-After` in milliseconds.
        let host = url.host_str().unwrap_or_default();
        let host = host.trim_start_matches("ptb.").trim_start_matches("canary.");
        if matches!(host, "discord.com" | "discordapp.com")
            && let Some(webhook) = url.path().strip_prefix("/api/webhooks/")
        {
            url.set_path(&format!("/api/v10/webhooks/{webhook}"));
        }
    }

    /// Returns the status of an error that a Teams connector reports in the body of a 200 response.
    pub(super) fn status_in_body(self, body: &[u8]) -> Option<StatusCode> {
        const PREFIX: &[u8] = b"Microsoft Teams endpoint returned HTTP error ";
        if self != Self::Teams {
            return None;
        }
        let start = memchr::memmem::find(body, PREFIX)? + PREFIX.len();
        let status = StatusCode::from_bytes(body.get(start..start + 3)?).ok()?;
        (status.is_client_error() || status.is_server_error()).then_some(status)
    }
}

fn slack_message(summary: &EventSummary) -> Value {
    let plain = |text: &str| json!({ "type": "plain_text", "text": text, "emoji": false });
    json!({
        // Notifications show this text instead of the blocks.
        "text": summary.title,
        "mrkdwn": false,
        "unfurl_links": false,
        "unfurl_media": false,
        "blocks": [
            { "type": "header", "text": plain(&summary.title) },
            { "type": "section", "text": plain(&summary.lines.join("\n")) },
            { "type": "context", "elements": [plain(&summary.footer)] },
        ],
    })
}

/// Slack writes mentions and links between angle brackets.
fn escape_for_slack(text: &str) -> String {
    text.replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
}

/// Builds an Adaptive Card. It uses `TextRun`, because `TextBlock` and `FactSet` interpret Markdown.
fn teams_message(summary: &EventSummary) -> Value {
    let block =
        |spacing: &str, run: Value| json!({ "type": "RichTextBlock", "spacing": spacing, "inlines": [run] });
    let title = json!({ "type": "TextRun", "text": summary.title, "size": "medium", "weight": "bolder" });
    let footer = json!({ "type": "TextRun", "text": summary.footer, "size": "small", "isSubtle": true });
    let mut body = vec![block("default", title)];
    for line in &summary.lines {
        body.push(block("small", json!({ "type": "TextRun", "text": line })));
    }
    body.push(block("default", footer));
    json!({
        "type": "message",
        "attachments": [{
            "contentType": "application/vnd.microsoft.card.adaptive",
            "contentUrl": null,
            "content": {
                "$schema": "http://adaptivecards.io/schemas/adaptive-card.json",
                "type": "AdaptiveCard",
                "version": "1.2",
                "body": body,
            },
        }],
    })
}

/// Cards have no escape syntax, so a zero-width space breaks up mentions (`<at>`) and functions (`{{DATE()}}`).
fn escape_for_teams(text: &str) -> String {
    text.replace('<', "<\u{200b}").replace('{', "{\u{200b}")
}

fn discord_message(summary: &EventSummary) -> Value {
    json!({
        "allowed_mentions": { "parse": [] },
        "embeds": [{
            // An underscore is the only Markdown character that an event type can contain.
            "title": summary.title.replace('_', "\\_"),
            "description": format!("```\n{}\n```", summary.lines.join("\n")),
            "footer": { "text": summary.footer },
        }],
    })
}

/// Only backticks can end a code block. They cannot be escaped there, so a similar character replaces them.
fn escape_for_discord(text: &str) -> String {
    text.replace('`', "\u{2cb}")
}

#[cfg(test)]
mod fuzz;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn discord_url_gets_version_and_confirmation() {
        for (copied, expected) in [
            (
                "ptb.discord.com/api/webhooks/1/x?thread_id=2",
                "ptb.discord.com/api/v10/webhooks/1/x?thread_id=2&wait=true",
            ),
            (
                "discord.com/api/v9/webhooks/1/x?wait=false",
                "discord.com/api/v9/webhooks/1/x?wait=false",
            ),
            (
                "example.com/api/webhooks/1/x",
                "example.com/api/webhooks/1/x?wait=true",
            ),
        ] {
            let mut url = Url::parse(&format!("https://{copied}")).unwrap();

            ChatService::Discord.complete_url(&mut url);

            assert_eq!(url.as_str(), format!("https://{expected}"));
        }
    }
}
