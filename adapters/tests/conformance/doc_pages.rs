//! Generates the tables in the documentation of each destination type, and the table of shared response rules, from the
//! adapters' field and rule definitions. A golden file for each destination type records how every HTTP status and
//! fault is classified.

use std::collections::BTreeSet;
use std::fmt::Write;

use pushrail_adapters::adapter::{SendFault, SendResult};
use pushrail_adapters::registry;
use pushrail_adapters::rules::{
    BASE, OutcomeRule, RuleCondition, RuleEffect, cause_name, classify_send_result,
};
use pushrail_adapters::spec::{AdapterSpec, FieldRequirement, FieldSpec};
use pushrail_model::outcome::{Failure, FailureClass, Outcome};

use crate::assert_golden;

const BEGIN: &str = "<!-- made from the code: -->\n";
const END: &str = "<!-- end -->\n";
/// The page with the fields and codes that several destination types share, relative to the crate.
const SHARED_PAGE: &str = "../node/docs/shared-fields.md";

#[test]
#[cfg_attr(
    not(feature = "default"),
    ignore = "the shared rows depend on all destination types"
)]
fn doc_tables_match_adapter_specs() {
    for adapter in registry::all_adapters() {
        let spec = adapter.spec();
        check_generated(&format!("pages/{}.md", spec.kind), &render_spec_tables(spec));
    }
    check_generated(SHARED_PAGE, &shared_tables());
    check_generated(
        "../node/docs/response-rules.md",
        &format!("\n{}", render_rule_table(BASE.iter())),
    );
}

#[test]
fn doc_pages_have_required_sections() {
    let summary = read_file("../node/docs/destination-servers.md");
    for adapter in registry::all_adapters() {
        let kind = adapter.spec().kind;
        let page = read_file(&format!("pages/{kind}.md")).replace('\n', " ");
        for heading in [
            "## Repeats",
            " cannot store",
            "## Tested against",
            "No vendor's hosted service",
        ] {
            assert!(page.contains(heading), "{kind}.md lacks `{heading}`");
        }
        assert!(summary.contains(&format!("| [`{kind}`]")), "{kind}");
    }
}

#[test]
fn classification_matches_golden_file() {
    for adapter in registry::all_adapters() {
        let spec = adapter.spec();
        assert_golden(
            &format!("golden/{}/replies.txt", spec.kind),
            &render_classifications(spec),
        );
    }
}

fn read_file(path: &str) -> String {
    std::fs::read_to_string(std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

fn check_generated(path: &str, generated: &str) {
    check_between_markers(path, (BEGIN, END), generated);
}

/// Checks that the part of a page between two markers is the generated text.
pub(crate) fn check_between_markers(path: &str, (begin, end): (&str, &str), generated: &str) {
    let page = read_file(path);
    let (before, rest) = page.split_once(begin).unwrap();
    let (_, after) = rest.split_once(end).unwrap();
    assert_golden(path, &format!("{before}{begin}{generated}{end}{after}"));
}

fn specs() -> impl Iterator<Item = &'static AdapterSpec> {
    registry::all_adapters().iter().map(|adapter| adapter.spec())
}

fn field_groups(spec: &AdapterSpec) -> [(&'static str, &'static [FieldSpec]); 2] {
    [("Settings", spec.settings), ("Credential", spec.credential)]
}

fn own_rules(spec: &AdapterSpec) -> impl Iterator<Item = &'static OutcomeRule> {
    spec.own_rules.iter().copied().flatten()
}

/// Returns the destination types that have this field, with any default.
fn types_with_field(field: &FieldSpec) -> Vec<&'static str> {
    let key = |field: &FieldSpec| (field.name, field.docs, field.form.to_string());
    let has_field = |spec: &&AdapterSpec| {
        spec.settings
            .iter()
            .chain(spec.credential)
            .any(|other| key(other) == key(field))
    };
    specs().filter(has_field).map(|spec| spec.kind).collect()
}

/// Whether the shared page describes this field. Fields that most destinations need stay on the type's page.
fn is_shared_field(field: &FieldSpec) -> bool {
    matches!(field.presence, FieldRequirement::Default(_))
        && !["password", "secret_access_key"].contains(&field.name)
        && types_with_field(field).len() > 1
}

/// Whether the shared page describes this rule. Only exact codes qualify, because the position of a wider rule matters.
fn is_shared_code(rule: &OutcomeRule) -> bool {
    let has_rule = |spec: &&AdapterSpec| {
        own_rules(spec).any(|other| other.condition == rule.condition && same_outcome(other, rule))
    };
    matches!(rule.condition, RuleCondition::Code(_)) && specs().filter(has_rule).count() > 2
}

fn same_outcome(a: &OutcomeRule, b: &OutcomeRule) -> bool {
    (a.class, a.explanation, a.effects) == (b.class, b.explanation, b.effects)
}

fn render_spec_tables(spec: &AdapterSpec) -> String {
    let mut out = String::new();
    for (title, fields) in field_groups(spec) {
        out += &field_section(title, fields);
    }
    out += "\n## Responses\n\n";
    let (shared, own): (Vec<&OutcomeRule>, Vec<&OutcomeRule>) =
        own_rules(spec).partition(|rule| is_shared_code(rule));
    if !shared.is_empty() {
        writeln!(
            out,
            "[Shared codes](../{SHARED_PAGE}#codes): {}.\n",
            conditions(&shared).trim_start_matches("code ")
        )
        .unwrap();
    }
    let base = "[shared rules](../../node/docs/response-rules.md)";
    if own.is_empty() {
        return format!("{out}The {base} apply.\n\n");
    }
    format!(
        "{out}The first matching row applies. If no row matches, the {base} apply.\n\n{}",
        render_rule_table(own.into_iter())
    )
}

fn field_section(title: &str, fields: &[FieldSpec]) -> String {
    let mut rows = String::new();
    let mut shared = Vec::new();
    for field in fields {
        let FieldSpec { name, form, docs, .. } = field;
        let default = match field.presence {
            FieldRequirement::Required => "required".to_owned(),
            FieldRequirement::Generated => "generated".to_owned(),
            FieldRequirement::Default("") => "optional".to_owned(),
            FieldRequirement::Default(value) => format!("`{value}`"),
        };
        if !is_shared_field(field) {
            writeln!(rows, "| `{name}` | {form} | {default} | {docs} |").unwrap();
        } else if matches!(field.presence, FieldRequirement::Default("" | "{}")) {
            shared.push(format!("`{name}`"));
        } else {
            shared.push(format!("`{name}` (default {default})"));
        }
    }
    let mut out = format!("\n## {title}\n");
    if !rows.is_empty() {
        write!(
            out,
            "\n| field | value | default | description |\n|---|---|---|---|\n{rows}"
        )
        .unwrap();
    }
    if !shared.is_empty() {
        let anchor = title.to_lowercase();
        writeln!(
            out,
            "\n[Shared fields](../{SHARED_PAGE}#{anchor}): {}.",
            shared.join(", ")
        )
        .unwrap();
    }
    out
}

fn shared_tables() -> String {
    let mut out = String::new();
    for title in ["Settings", "Credential"] {
        let groups = specs().flat_map(field_groups).filter(|group| group.0 == title);
        let fields = groups
            .flat_map(|group| group.1)
            .filter(|field| is_shared_field(field));
        let row = |field: &FieldSpec| {
            let FieldSpec { name, form, docs, .. } = field;
            format!(
                "| `{name}` | {} | {form} | {docs} |\n",
                types_with_field(field).join(", ")
            )
        };
        writeln!(
            out,
            "\n## {title}\n\n| field | types | value | description |\n|---|---|---|---|"
        )
        .unwrap();
        out.extend(fields.map(row).collect::<BTreeSet<_>>());
    }
    let mut seen = BTreeSet::new();
    let codes = specs()
        .flat_map(own_rules)
        .filter(|rule| is_shared_code(rule) && seen.insert((rule.condition.to_string(), rule.explanation)));
    format!("{out}\n## Codes\n\n{}", render_rule_table(codes))
}

/// Returns a table of rules. Adjacent codes with the same outcome share a row.
fn render_rule_table<'a>(rules: impl Iterator<Item = &'a OutcomeRule>) -> String {
    let mut out = "| response | class | cause | explanation | effect |\n|---|---|---|---|---|\n".to_owned();
    let rules: Vec<&OutcomeRule> = rules.collect();
    for group in rules.chunk_by(|a, b| {
        matches!(
            (a.condition, b.condition),
            (RuleCondition::Code(_), RuleCondition::Code(_))
        ) && same_outcome(a, b)
    }) {
        let rule = group[0];
        let cause = rule.class.cause().map_or("", cause_name);
        let effect = match rule.effects {
            RuleEffect::None => "",
            RuleEffect::DisableDestination => "disables the destination",
            RuleEffect::MinimumDelay => "minimum delay",
        };
        let OutcomeRule {
            class,
            explanation: reason,
            ..
        } = rule;
        let on = conditions(group);
        writeln!(out, "| {on} | {} | {cause} | {reason} | {effect} |", class.name()).unwrap();
    }
    out + "\n"
}

/// Joins the conditions of rules, as in `code 91, 189`.
fn conditions(rules: &[&OutcomeRule]) -> String {
    let conditions: Vec<String> = rules.iter().map(|rule| rule.condition.to_string()).collect();
    conditions.join(", ").replace(", code ", ", ")
}

/// Lists the outcome of every status and then of every fault. Adjacent statuses with the same outcome share a line.
fn render_classifications(spec: &AdapterSpec) -> String {
    let mut lines: Vec<(u16, u16, String)> = Vec::new();
    for status in 100..=999 {
        let mut reply = SendResult::default();
        reply.observed.status = Some(status);
        let meaning = describe_outcome(&classify_send_result(spec, &reply));
        match lines.last_mut() {
            Some((_, last, same)) if *same == meaning => *last = status,
            Some(_) | None => lines.push((status, status, meaning)),
        }
    }
    let mut out = String::new();
    for (first, last, meaning) in lines {
        writeln!(out, "status {first}-{last}: {meaning}").unwrap();
    }
    for fault in [
        SendFault::Code("unheard of".to_owned()),
        SendFault::Unsendable,
        SendFault::AddressRefused,
        SendFault::Dns,
        SendFault::Connect,
        SendFault::ConnectTimeout,
        SendFault::Tls,
        SendFault::Timeout,
        SendFault::Broken,
        SendFault::Unopened,
        SendFault::NoToken,
        SendFault::Panicked,
    ] {
        let meaning = describe_outcome(&classify_send_result(
            spec,
            &SendResult::from_fault(fault.clone(), ""),
        ));
        writeln!(out, "{fault:?}: {meaning}").unwrap();
    }
    out
}

fn describe_outcome(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Delivered => "delivered".to_owned(),
        Outcome::Failed(Failure {
            class,
            cause,
            disables,
            slow_down,
            why: reason,
        }) => {
            let class = match class {
                FailureClass::Transient => "transient",
                FailureClass::Permanent => "permanent",
            };
            let disables = if *disables { ", disables" } else { "" };
            let slow_down = if *slow_down { ", floors" } else { "" };
            format!("{class}, {}{disables}{slow_down} ({reason})", cause_name(*cause))
        }
    }
}
