//! `pushrail publish`: publishes one event or a file of events. It generates an idempotency key for events that have
//! none, so that the client can retry on another node. Error messages include the key, so that the user can retry
//! safely.

use std::path::PathBuf;

use clap::builder::StringValueParser;
use clap::{ArgGroup, Args};
use pushrail_api::event_lines::{self, Defaults, Fault, fits};
use pushrail_api::v1::{NewEvent, PublishRequest};
use pushrail_api::{content, random_id};

use crate::connection_args::{ConnectionArgs, bare, text};
use crate::error::CliError;
use crate::free_text::FreeText;
use crate::publish::details::Details;
use crate::session::{Output, Session, Trying as _};
use crate::table::pairs;
use crate::{input, json as to_json};

mod batch;
mod details;
mod tally;

/// The help text that describes the format of a batch file.
const FORM: &str = "a batch file must contain one JSON object per line, such as \
                    {\"type\":\"order.paid\",\"data\":{\"total\":12}}, or one JSON array of such objects";

/// Publish events
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  pushrail publish --tenant acme --type order.paid --data '{\"total\": 12}'
  pushrail publish --tenant acme --type order.paid --data-file order.json --idempotency-key 4711
  pushrail publish --tenant acme --batch-file events.ndjson")]
pub struct Publish {
    #[command(flatten)]
    pub(crate) what: What,
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

/// The arguments that describe the events to publish.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("payload").required(true).args(["data", "data_file", "batch_file"])))]
pub(crate) struct What {
    /// The tenant
    #[arg(
        long,
        value_name = "TENANT",
        env = "PUSHRAIL_TENANT",
        value_parser = bare,
        required_unless_present = "batch_file"
    )]
    tenant: Option<String>,
    /// The event's type, such as order.paid
    #[arg(long = "type", value_name = "TYPE", value_parser = text, required_unless_present = "batch_file")]
    event_type: Option<String>,
    /// The payload
    #[arg(long, allow_hyphen_values = true, value_parser = FreeText(StringValueParser::new()))]
    data: Option<String>,
    /// Read the payload from this file, or - for stdin
    #[arg(long, value_name = "FILE")]
    data_file: Option<PathBuf>,
    /// Content type of the payload
    #[arg(long, default_value = "application/json", value_parser = text)]
    content_type: String,
    /// Key that prevents a duplicate event if you retry. It is remembered for 24 hours by default. With --batch-file, a
    /// line that has no key of its own uses this key followed by the line's number, such as KEY.17. If you omit this
    /// flag, a key is generated, and it is printed if you may need it to retry
    #[arg(long, value_name = "KEY", allow_hyphen_values = true, value_parser = FreeText(text))]
    idempotency_key: Option<String>,
    #[command(flatten)]
    details: Details,
    /// Publish the events in this file, or - for stdin. The file contains one JSON object per line, or one JSON array.
    /// An event's fields are `type`, `tenant`, `content_type`, `idempotency_key`, `attributes` (an object),
    /// `ordering_key`, `time`, `deliver_at` and `expires_at`. Its payload is in one of `data` (any JSON), `text` (a
    /// string) or `base64`. With -o json, the command prints one result per line, in input order
    #[arg(long, value_name = "FILE", conflicts_with = "event_type")]
    batch_file: Option<PathBuf>,
}

pub(crate) async fn run(session: &mut Session, what: What) -> Result<(), CliError> {
    let drawn = || random_id("cli");
    let key = what.idempotency_key.clone().unwrap_or_else(drawn);
    if let Some(path) = &what.batch_file {
        let text = input::read_text(path)?;
        let defaults = Defaults {
            tenant: what.tenant.as_deref(),
            content_type: &what.content_type,
            key: Some(&key),
        };
        let batch = event_lines::read(&text, defaults).map_err(unreadable)?;
        return batch::publish(session, batch, &key).await;
    }
    let payload = match (what.data, &what.data_file) {
        (Some(data), _) => data.into_bytes(),
        (None, Some(path)) => input::read(path)?,
        (None, None) => Vec::new(),
    };
    fits(payload.len()).map_err(|wrong| CliError::usage("publish", wrong))?;
    let event = NewEvent {
        tenant: what.tenant.unwrap_or_default(),
        event_type: what.event_type.unwrap_or_default(),
        content_type: what.content_type,
        payload: payload.into(),
        idempotency_key: key.clone(),
        ..NewEvent::default()
    };
    let event = what.details.of(event, &session.times)?;
    if let Some(fault) = content::fault(&event) {
        session.warn(&not_json("the payload", &fault));
    }
    let tried = format!("publish {} for {}", event.event_type, event.tenant);
    let request = PublishRequest { event: Some(event) };
    session.set_pending_write("--idempotency-key", &key);
    let answer = session.client.publish(request).await.trying(|| tried);
    let answer = answer.map_err(|error| error.repeating("--idempotency-key", &key))?;
    let receipt = answer.receipt.unwrap_or_default();
    session.show(&Output {
        text: pairs(&[
            ("event", receipt.event.clone()),
            ("deliveries", receipt.deliveries.to_string()),
            (
                "duplicate",
                if receipt.duplicate { "yes" } else { "no" }.to_owned(),
            ),
            ("token", receipt.token.clone()),
        ]),
        json: to_json::receipt(&receipt),
        names: vec![receipt.event],
    })
}

/// Returns the warning for payloads that are not valid JSON. `which` names the affected payloads or lines.
fn not_json(which: &str, fault: &str) -> String {
    format!(
        "warning: {which}: not valid JSON ({fault}); publishing it unchanged. If it is not meant to be JSON, set \
         --content-type, for example to text/plain"
    )
}

fn unreadable(fault: Fault) -> CliError {
    let tried = match fault.place {
        Some(place) => format!("read {place} of the batch"),
        None => "read the batch".to_owned(),
    };
    let error = CliError::usage(tried, fault.wrong);
    if fault.is_form {
        error.advising(FORM)
    } else {
        error
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct Line {
        #[command(flatten)]
        what: What,
    }

    fn refused(line: &[&str]) -> String {
        let fixed = ["x", "--tenant", "acme", "--type", "order.paid"];
        let line = Line::try_parse_from(fixed.iter().chain(line));
        line.unwrap_err().to_string()
    }

    #[test]
    fn what_is_missing_or_empty_is_named() {
        let nothing = refused(&[]);
        assert!(nothing.contains("--data <DATA>|--data-file <FILE>"), "{nothing}");
        let empty = refused(&["--data", "{}", "--idempotency-key", ""]);
        assert!(
            empty.contains("--idempotency-key") && empty.contains("must not be empty"),
            "{empty}"
        );
    }
}
