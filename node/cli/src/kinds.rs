//! `pushrail kinds`: shows the settings, setup steps and response rules of each destination type.

use clap::{Args, Subcommand};
use pushrail_api::json::of;
use pushrail_api::v1::{
    GetKindRequest, Kind, KindField, KindRule, ListKindsRequest, Presence, RuleClass, SetupKindRequest,
    SetupStep,
};
use serde_json::json;

use crate::connection_args::{ConnectionArgs, parse_id_or_address, parse_non_empty};
use crate::destinations::setting_args::SettingArgs;
use crate::error::CliError;
use crate::format;
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::table::{format_pairs, format_table};

/// Show the destination types
#[derive(Debug, Args)]
pub struct KindsArgs {
    #[command(flatten)]
    pub(crate) connection: ConnectionArgs,
    #[command(subcommand)]
    pub(crate) verb: KindsCommand,
}

/// The subcommands of `pushrail kinds`.
#[derive(Debug, Subcommand)]
pub(crate) enum KindsCommand {
    /// Show a destination type's settings, credential fields and response rules
    #[command(alias = "get")]
    Show {
        /// The destination type, such as webhook
        #[arg(value_parser = parse_non_empty)]
        kind: String,
    },
    /// List all destination types
    List,
    /// Show what to create in the receiving system, with the names from your settings filled in
    #[command(after_help = SETUP_EXAMPLES)]
    Setup(Box<SetupArgs>),
}

const SETUP_EXAMPLES: &str = "\
Examples:
  pushrail kinds setup postgres --set table=audit.events --user loader
  pushrail kinds setup s3 --set bucket=acme-events";

/// The arguments of `kinds setup`.
#[derive(Debug, Args)]
pub(crate) struct SetupArgs {
    /// The destination type, such as postgres
    #[arg(value_parser = parse_non_empty)]
    kind: String,
    #[command(flatten)]
    setting_args: SettingArgs,
    /// Name of the user that the setup steps create. Use it instead of passing a credential
    #[arg(long, value_parser = parse_non_empty, conflicts_with_all = ["credential_file", "secret_file"])]
    user: Option<String>,
    /// ID of the tenant, which replaces `{tenant}` in the settings
    #[arg(long, value_name = "TENANT", env = "PUSHRAIL_TENANT", value_parser = parse_id_or_address)]
    tenant: Option<String>,
    /// An event type, which replaces `{type}` in the name of a table or topic [default: order.paid]
    #[arg(long = "type", value_name = "TYPE", value_parser = parse_non_empty)]
    event_type: Option<String>,
}

pub(crate) async fn run(session: &mut Session, command: KindsCommand) -> Result<(), CliError> {
    match command {
        KindsCommand::Show { kind } => {
            let request = GetKindRequest { kind: kind.clone() };
            let response = session.client.get_kind(request).await;
            let response = response.with_action(|| format!("show destination type {kind}"))?;
            let kind = response.kind.unwrap_or_default();
            session.print_output(&CommandOutput {
                text: format_details(&kind),
                json: json!({ "kind": of(&kind) }),
                names: vec![kind.kind],
            })
        }
        KindsCommand::Setup(arguments) => print_setup_steps(session, *arguments).await,
        KindsCommand::List => {
            let response = session.client.list_kinds(ListKindsRequest {}).await;
            let kinds = response
                .with_action(|| "list destination types".to_owned())?
                .kinds;
            let rows = kinds
                .iter()
                .map(|kind| vec![kind.kind.clone(), kind.family.clone(), kind.description.clone()]);
            session.print_output(&CommandOutput {
                text: format_table(&["kind", "family", "description"], rows),
                json: json!({ "kinds": kinds.iter().map(of).collect::<Vec<_>>() }),
                names: kinds.iter().map(|kind| kind.kind.clone()).collect(),
            })
        }
    }
}

async fn print_setup_steps(session: &Session, setup: SetupArgs) -> Result<(), CliError> {
    let request = SetupKindRequest {
        kind: setup.kind.clone(),
        settings: setup.setting_args.settings_json(&setup.kind)?,
        credential: match setup.user {
            Some(user) => json!({ "user": user }).to_string(),
            None => setup.setting_args.credential_json()?,
        },
        tenant_name: setup.tenant.unwrap_or_default(),
        event_type: setup.event_type.unwrap_or_default(),
    };
    let response = session.client.setup_kind(request).await;
    let response = response.with_action(|| format!("show the setup steps of {}", setup.kind))?;
    for warning in &response.warnings {
        session.warn(&format!("{warning}; the steps use an example value instead"));
    }
    let step = |(number, step): (u32, &SetupStep)| match step.code.as_str() {
        "" => format!("{number}. {}\n", step.text),
        code => format!("{number}. {}\n\n{code}\n", step.text),
    };
    session.print_output(&CommandOutput {
        text: (1..)
            .zip(&response.steps)
            .map(step)
            .collect::<Vec<_>>()
            .join("\n"),
        json: of(&response),
        names: vec![setup.kind],
    })
}

fn format_details(kind: &Kind) -> String {
    let mut text = format_pairs(&[
        ("kind", kind.kind.clone()),
        ("family", kind.family.clone()),
        ("description", kind.description.clone()),
        ("repeats", kind.repeats.clone()),
        ("request", describe_batching(kind)),
    ]);
    text.push_str("\nsettings\n");
    text.push_str(&format_fields(&kind.settings));
    text.push_str("\ncredential\n");
    text.push_str(&format_fields(&kind.credential));
    text.push_str(&format_response_rules(&kind.rules));
    text
}

/// Formats response rules as a table with a heading.
pub(crate) fn format_response_rules(rules: &[KindRule]) -> String {
    let mut text = "\nresponse rules (the first matching rule applies)\n".to_owned();
    let rows = rules.iter().map(|rule| {
        let delivered = rule.class() == RuleClass::Delivered;
        let mut reason = rule.why.clone();
        if rule.disables_destination {
            reason.push_str("; disables the destination");
        }
        if rule.floors {
            reason.push_str(
                "; the retry delay is at least --retry-floor, unless the response specifies a delay",
            );
        }
        vec![
            rule.on.clone(),
            format::rule_class(rule.class),
            if delivered {
                "-".to_owned()
            } else {
                format::humanize_enum_name(&format::cause(rule.cause))
            },
            reason,
        ]
    });
    text.push_str(&format_table(&["on", "class", "cause", "why"], rows));
    text
}

fn describe_batching(kind: &Kind) -> String {
    let events = usize::try_from(kind.batch_events_max).unwrap_or_default();
    if kind.settings.iter().any(|field| field.name == "batch") {
        format!("up to {events} events, unless `batch.events` sets another limit")
    } else {
        format::count_with_noun(events, "event", "events at most")
    }
}

fn format_fields(fields: &[KindField]) -> String {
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
    format_table(&["field", "presence", "form", "meaning"], rows)
}
