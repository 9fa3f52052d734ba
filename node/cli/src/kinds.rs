//! `pushrail kinds`: shows the settings of each destination type and the rules that classify its responses.

use clap::{Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{GetKindRequest, Kind, KindField, ListKindsRequest, Presence, RuleClass};
use serde_json::json;

use crate::connection_args::{ConnectionArgs, text};
use crate::error::CliError;
use crate::format;
use crate::session::{Output, Session, Trying as _};
use crate::table::{pairs, table};

/// Show the destination types
#[derive(Debug, Args)]
pub struct Noun {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: Verb,
}

/// The subcommands of `pushrail kinds`.
#[derive(Debug, Subcommand)]
pub(crate) enum Verb {
    /// Show a destination type's settings, credential fields and response rules
    #[command(alias = "get")]
    Show {
        /// The destination type, such as webhook
        #[arg(value_parser = text)]
        kind: String,
    },
    /// List all destination types
    List,
}

pub(crate) async fn run(session: &mut Session, verb: Verb) -> Result<(), CliError> {
    match verb {
        Verb::Show { kind } => {
            let request = GetKindRequest { kind: kind.clone() };
            let answer = session.client.get_kind(request).await;
            let answer = answer.trying(|| format!("show destination type {kind}"))?;
            let kind = answer.kind.unwrap_or_default();
            session.show(&Output {
                text: details(&kind),
                json: json!({ "kind": of(&kind) }),
                names: vec![kind.kind],
            })
        }
        Verb::List => {
            let answer = session.client.list_kinds(ListKindsRequest {}).await;
            let kinds = answer.trying(|| "list destination types".to_owned())?.kinds;
            let rows = kinds
                .iter()
                .map(|kind| vec![kind.kind.clone(), kind.family.clone(), kind.description.clone()]);
            session.show(&Output {
                text: table(&["kind", "family", "description"], rows),
                json: json!({ "kinds": kinds.iter().map(of).collect::<Vec<_>>() }),
                names: kinds.iter().map(|kind| kind.kind.clone()).collect(),
            })
        }
    }
}

fn details(kind: &Kind) -> String {
    let mut text = pairs(&[
        ("kind", kind.kind.clone()),
        ("family", kind.family.clone()),
        ("description", kind.description.clone()),
        ("repeats", kind.repeats.clone()),
        ("request", request(kind)),
    ]);
    text.push_str("\nsettings\n");
    text.push_str(&fields(&kind.settings));
    text.push_str("\ncredential\n");
    text.push_str(&fields(&kind.credential));
    text.push_str("\nresponse rules (the first matching rule applies)\n");
    let rows = kind.rules.iter().map(|rule| {
        let delivered = rule.class() == RuleClass::Delivered;
        let mut why = rule.why.clone();
        if rule.disables_destination {
            why.push_str("; disables the destination");
        }
        if rule.floors {
            why.push_str("; the retry waits at least --retry-floor, unless the response specifies a delay");
        }
        vec![
            rule.on.clone(),
            format::rule_class(rule.class),
            if delivered {
                "-".to_owned()
            } else {
                format::plain(&format::cause(rule.cause))
            },
            why,
        ]
    });
    text.push_str(&table(&["on", "class", "cause", "why"], rows));
    text
}

fn request(kind: &Kind) -> String {
    let events = usize::try_from(kind.batch_events_max).unwrap_or_default();
    match kind.settings.iter().any(|field| field.name == "batch") {
        true => format!("up to {events} events, unless `batch.events` sets another limit"),
        false => format::count(events, "event", "events at most"),
    }
}

fn fields(fields: &[KindField]) -> String {
    let rows = fields.iter().map(|field| {
        let presence = match field.presence() {
            Presence::Required => "required".to_owned(),
            Presence::Made => "generated if omitted".to_owned(),
            Presence::Default if field.default_value.is_empty() => "optional".to_owned(),
            Presence::Default => format!("default {}", field.default_value),
            Presence::Unspecified => String::new(),
        };
        vec![
            field.name.clone(),
            presence,
            field.form.clone(),
            field.description.clone(),
        ]
    });
    table(&["field", "presence", "form", "meaning"], rows)
}
