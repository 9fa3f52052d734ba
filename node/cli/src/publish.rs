//! `pushrail publish`: publishes one event or a file of events. It generates an idempotency key for events that have
//! none, so that the client can retry on another node. Error messages include the key, so that the user can retry
//! safely.

use std::path::PathBuf;

use clap::builder::StringValueParser;
use clap::{ArgGroup, Args};
use pushrail_api::event_lines::{self, Defaults, Fault, fits};
use pushrail_api::v1::{NewEvent, PublishRequest};
use pushrail_api::{content, random_id};

use crate::connection_args::{ConnectionArgs, parse_id_or_address, parse_non_empty};
use crate::error::CliError;
use crate::free_text::FreeTextParser;
use crate::publish::details::EventDetailFlags;
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::table::format_pairs;
use crate::{input, json as to_json};

mod batch;
mod details;
mod tally;

/// The help text that describes the format of a batch file.
const BATCH_FORMAT_HELP: &str = "a batch file must contain one JSON object per line, such as \
                    {\"type\":\"order.paid\",\"data\":{\"total\":12}}, or one JSON array of such objects";

/// Publish events
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  pushrail publish --tenant acme --type order.paid --data '{\"total\": 12}'
  pushrail publish --tenant acme --type order.paid --data-file order.json --idempotency-key 4711
  pushrail publish --tenant acme --batch-file events.ndjson")]
pub struct PublishArgs {
    #[command(flatten)]
    pub(crate) options: PublishOptions,
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
}

/// The arguments that describe the events to publish.
#[derive(Debug, Args)]
#[command(group(ArgGroup::new("payload").required(true).args(["data", "data_file", "batch_file"])))]
pub(crate) struct PublishOptions {
    /// The tenant
    #[arg(
        long,
        value_name = "TENANT",
        env = "PUSHRAIL_TENANT",
        value_parser = parse_id_or_address,
        required_unless_present = "batch_file"
    )]
    tenant: Option<String>,
    /// The event's type, such as order.paid
    #[arg(long = "type", value_name = "TYPE", value_parser = parse_non_empty, required_unless_present = "batch_file")]
    event_type: Option<String>,
    /// The payload
    #[arg(long, allow_hyphen_values = true, value_parser = FreeTextParser(StringValueParser::new()))]
    data: Option<String>,
    /// Read the payload from this file, or - for stdin
    #[arg(long, value_name = "FILE")]
    data_file: Option<PathBuf>,
    /// Content type of the payload
    #[arg(long, default_value = "application/json", value_parser = parse_non_empty)]
    content_type: String,
    /// Key that prevents a duplicate event if you retry. It is remembered for 24 hours by default. With --batch-file, a
    /// line that has no key of its own uses this key followed by the line's number, such as KEY.17. If you omit this
    /// flag, a key is generated, and it is printed if you may need it to retry
    #[arg(long, value_name = "KEY", allow_hyphen_values = true, value_parser = FreeTextParser(parse_non_empty))]
    idempotency_key: Option<String>,
    #[command(flatten)]
    details: EventDetailFlags,
    /// Publish the events in this file, or - for stdin. The file contains one JSON object per line, or one JSON array.
    /// An event's fields are `type`, `tenant`, `content_type`, `idempotency_key`, `attributes` (an object),
    /// `ordering_key`, `time`, `deliver_at` and `expires_at`. Its payload is in one of `data` (any JSON), `text` (a
    /// string) or `base64`. With -o json, the command prints one result per line, in input order
    #[arg(long, value_name = "FILE", conflicts_with = "event_type")]
    batch_file: Option<PathBuf>,
}

pub(crate) async fn run(session: &mut Session, args: PublishOptions) -> Result<(), CliError> {
    let generate_key = || random_id("cli");
    let key = args.idempotency_key.clone().unwrap_or_else(generate_key);
    if let Some(path) = &args.batch_file {
        let text = input::read_text(path)?;
        let defaults = Defaults {
            tenant: args.tenant.as_deref(),
            content_type: &args.content_type,
            key: Some(&key),
        };
        let batch = event_lines::read(&text, defaults).map_err(batch_read_error)?;
        return batch::publish(session, batch, &key).await;
    }
    let payload = match (args.data, &args.data_file) {
        (Some(data), _) => data.into_bytes(),
        (None, Some(path)) => input::read_file_or_stdin(path)?,
        (None, None) => Vec::new(),
    };
    fits(payload.len()).map_err(|message| CliError::usage("publish", message))?;
    let event = NewEvent {
        tenant: args.tenant.unwrap_or_default(),
        event_type: args.event_type.unwrap_or_default(),
        content_type: args.content_type,
        payload: payload.into(),
        idempotency_key: key.clone(),
        ..NewEvent::default()
    };
    let event = args.details.apply_to(event, &session.times)?;
    if let Some(fault) = content::fault(&event) {
        session.warn(&invalid_json_warning("the payload", &fault));
    }
    let action = format!("publish {} for {}", event.event_type, event.tenant);
    let request = PublishRequest { event: Some(event) };
    session.set_pending_write("--idempotency-key", &key);
    let response = session.client.publish(request).await.with_action(|| action);
    let response = response.map_err(|error| error.with_retry_hint("--idempotency-key", &key))?;
    let receipt = response.receipt.unwrap_or_default();
    session.print_output(&CommandOutput {
        text: format_pairs(&[
            ("event", receipt.event.clone()),
            ("deliveries", receipt.deliveries.to_string()),
            (
                "duplicate",
                if receipt.duplicate { "yes" } else { "no" }.to_owned(),
            ),
            ("token", receipt.token.clone()),
        ]),
        json: to_json::from_receipt(&receipt),
        names: vec![receipt.event],
    })
}

/// Returns the warning for payloads that are not valid JSON. `subject` names the affected payloads or lines.
fn invalid_json_warning(subject: &str, fault: &str) -> String {
    format!(
        "warning: {subject}: not valid JSON ({fault}); publishing it unchanged. If it is not meant to be JSON, set \
         --content-type, for example to text/plain"
    )
}

fn batch_read_error(fault: Fault) -> CliError {
    let action = match fault.place {
        Some(position) => format!("read {position} of the batch"),
        None => "read the batch".to_owned(),
    };
    let error = CliError::usage(action, fault.wrong);
    if fault.is_form {
        error.with_advice(BATCH_FORMAT_HELP)
    } else {
        error
    }
}

#[cfg(test)]
mod tests {
    use clap::Parser;

    use super::*;

    #[derive(Debug, Parser)]
    struct TestCli {
        #[command(flatten)]
        options: PublishOptions,
    }

    fn parse_error(line: &[&str]) -> String {
        let fixed = ["x", "--tenant", "acme", "--type", "order.paid"];
        let line = TestCli::try_parse_from(fixed.iter().chain(line));
        line.unwrap_err().to_string()
    }

    #[test]
    fn error_names_missing_or_empty_flag() {
        let missing = parse_error(&[]);
        assert!(missing.contains("--data <DATA>|--data-file <FILE>"), "{missing}");
        let empty = parse_error(&["--data", "{}", "--idempotency-key", ""]);
        assert!(
            empty.contains("--idempotency-key") && empty.contains("must not be empty"),
            "{empty}"
        );
    }
}
