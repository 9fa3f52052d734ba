//! The flags for an event's optional fields.

use std::collections::BTreeMap;

use clap::Args;
use pushrail_api::v1::NewEvent;

use crate::connection_args::parse_non_empty;
use crate::error::CliError;
use crate::input::parse_name_value;
use crate::times::TimeFormatter;

/// The flags of `pushrail publish` that set an event's optional fields.
#[derive(Debug, Default, Args)]
pub(super) struct EventDetailFlags {
    /// An attribute that receivers get and that you can search by, such as order=4711. Can be repeated
    #[arg(long = "attribute", value_name = "NAME=VALUE", value_parser = parse_name_value, conflicts_with = "batch_file")]
    attributes: Vec<(String, String)>,
    /// Events with the same ordering key are delivered to each destination in the order in which they were accepted
    #[arg(long, value_name = "KEY", value_parser = parse_non_empty, conflicts_with = "batch_file")]
    ordering_key: Option<String>,
    /// When the event happened [default: now]
    #[arg(long, value_name = "TIME", conflicts_with = "batch_file")]
    time: Option<String>,
    /// Deliver the event at this time, or after a duration such as 2h; at most 30 days from now
    #[arg(long, value_name = "TIME", conflicts_with = "batch_file")]
    deliver_at: Option<String>,
    /// Do not deliver the event after this time, or after a duration such as 2h
    #[arg(long, value_name = "TIME", conflicts_with = "batch_file")]
    expires_at: Option<String>,
}

impl EventDetailFlags {
    /// Returns `event` with its optional fields set from the flags.
    pub(super) fn apply_to(self, event: NewEvent, times: &TimeFormatter) -> Result<NewEvent, CliError> {
        let read = |flag: &str, text: Option<String>, ahead: bool| {
            let Some(text) = text else {
                return Ok(None);
            };
            let from_now = ahead
                .then(|| times.parse_time(&format!("in {text}")).ok())
                .flatten();
            let read = from_now.map_or_else(|| times.parse_time(&text), Ok);
            let invalid =
                |invalid| CliError::usage(format!("parse {flag} {text}"), format!("expected {invalid}"));
            read.map(Some).map_err(invalid)
        };
        Ok(NewEvent {
            time: read("--time", self.time, false)?,
            deliver_at: read("--deliver-at", self.deliver_at, true)?,
            expires_at: read("--expires-at", self.expires_at, true)?,
            attributes: self.attributes.into_iter().collect::<BTreeMap<_, _>>(),
            ordering_key: self.ordering_key.unwrap_or_default(),
            ..event
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_count_forward_for_future_times() {
        let details = EventDetailFlags {
            deliver_at: Some("2h".to_owned()),
            time: Some("2h".to_owned()),
            ..EventDetailFlags::default()
        };

        let event = details
            .apply_to(NewEvent::default(), &TimeFormatter::new(true))
            .unwrap();

        let sent = event.deliver_at.unwrap().seconds;
        let happened = event.time.unwrap().seconds;
        assert_eq!(sent - happened, 4 * 3600);
    }
}
