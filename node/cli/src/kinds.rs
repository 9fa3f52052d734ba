//! `pushrail kinds`: shows the settings, setup steps and response rules of each destination type.

use clap::{Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{
    GetKindRequest, Kind, KindField, KindRule, ListKindsRequest, Presence, RuleClass, SetupKindRequest,
    SetupStep,
};
use serde_json::json;

use crate::connection_args::{ConnectionArgs, bare, text};
use crate::destinations::setting_args::SettingArgs;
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
    /// Show what to create in the receiving system, with the names from your settings filled in
    #[command(after_help = SETUP_EXAMPLES)]
    Setup(Box<Setup>),
}

const SETUP_EXAMPLES: &str = "\
Examples:
  pushrail kinds setup postgres --set table=audit.events --user loader
  pushrail kinds setup s3 --set bucket=acme-events";

/// The arguments of `kinds setup`.
#[derive(Debug, Args)]
pub(crate) struct Setup {
    /// The destination type, such as postgres
    #[arg(value_parser = text)]
    kind: String,
    #[command(flatten)]
    given: SettingArgs,
    /// Name of the user that the setup steps create. Use it instead of passing a credential
    #[arg(long, value_parser = text, conflicts_with_all = ["credential_file", "secret_file"])]
    user: Option<String>,
    /// ID of the tenant, which replaces `{tenant}` in the settings
    #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = bare)]
    tenant: Option<String>,
    /// An event type, which replaces `{type}` in the name of a table or topic [default: order.paid]
    #[arg(long = "type", value_name = "TYPE", value_parser = text)]
    event_type: Option<String>,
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
        Verb::Setup(arguments) => setup(session, *arguments).await,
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

async fn setup(session: &Session, setup: Setup) -> Result<(), CliError> {
    let request = SetupKindRequest {
        kind: setup.kind.clone(),
        settings: setup.given.settings(&setup.kind)?,
        credential: match setup.user {
            Some(user) => json!({ "user": user }).to_string(),
            None => setup.given.credential()?,
        },
        tenant_name: setup.tenant.unwrap_or_default(),
        event_type: setup.event_type.unwrap_or_default(),
    };
    let answer = session.client.setup_kind(request).await;
    let answer = answer.trying(|| format!("show the setup steps of {}", setup.kind))?;
    for warning in &answer.warnings {
        session.warn(&format!("{warning}; the steps use an example value instead"));
    }
    let step = |(number, step): (u32, &SetupStep)| match step.code.as_str() {
        "" => format!("{number}. {}\n", step.text),
        code => format!("{number}. {}\n\n{code}\n", step.text),
    };
    session.show(&Output {
        text: (1..).zip(&answer.steps).map(step).collect::<Vec<_>>().join("\n"),
        json: of(&answer),
        names: vec![setup.kind],
    })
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
    text.push_str(&rules(&kind.rules));
    text
}

/// Formats response rules as a table with a heading.
pub(crate) fn rules(rules: &[KindRule]) -> String {
    let mut text = "\nresponse rules (the first matching rule applies)\n".to_owned();
    let rows = rules.iter().map(|rule| {
        let delivered = rule.class() == RuleClass::Delivered;
        let mut why = rule.why.clone();
        if rule.disables_destination {
            why.push_str("; disables the destination");
        }
        if rule.floors {
            why.push_str(
                "; the retry delay is at least --retry-floor, unless the response specifies a delay",
            );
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
