//! Generates the tables in the documentation of each destination type, and the table of shared response rules, from the
//! adapters' field and rule definitions. A golden file for each destination type records how every HTTP status and
//! fault is classified.

use std::collections::BTreeSet;
use std::fmt::Write;

use pushrail_adapters::adapter::{Fault, Reply};
use pushrail_adapters::registry;
use pushrail_adapters::rules::{BASE, Effects, On, Rule, cause_name, classify};
use pushrail_adapters::spec::{Field, Presence, Spec};
use pushrail_model::outcome::{Failure, FailureClass, Outcome};

use crate::golden;

const BEGIN: &str = "<!-- made from the code: -->\n";
const END: &str = "<!-- end -->\n";
/// The page with the fields and codes that several destination types share, relative to the crate.
const SHARED_PAGE: &str = "../node/docs/shared-fields.md";

#[test]
#[cfg_attr(
    not(feature = "default"),
    ignore = "the shared rows depend on all destination types"
)]
fn every_page_shows_the_tables_that_the_code_runs_on() {
    for adapter in registry::all() {
        let spec = adapter.spec();
        check_generated(&format!("pages/{}.md", spec.kind), &tables(spec));
    }
    check_generated(SHARED_PAGE, &shared_tables());
    check_generated(
        "../node/docs/response-rules.md",
        &format!("\n{}", rules(BASE.iter())),
    );
}

#[test]
fn every_page_says_what_is_stored_and_what_it_was_tested_against() {
    let summary = read("../node/docs/destination-servers.md");
    for adapter in registry::all() {
        let kind = adapter.spec().kind;
        let page = read(&format!("pages/{kind}.md")).replace('\n', " ");
        for words in [
            "## Repeats",
            " cannot store",
            "## Tested against",
            "No vendor's hosted service",
        ] {
            assert!(page.contains(words), "{kind}.md lacks `{words}`");
        }
        assert!(summary.contains(&format!("| [`{kind}`]")), "{kind}");
    }
}

#[test]
fn every_status_and_fault_means_what_the_golden_file_says() {
    for adapter in registry::all() {
        let spec = adapter.spec();
        golden(&format!("golden/{}/replies.txt", spec.kind), &replies(spec));
    }
}

fn read(path: &str) -> String {
    std::fs::read_to_string(std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join(path)).unwrap()
}

fn check_generated(path: &str, generated: &str) {
    check_between(path, (BEGIN, END), generated);
}

/// Checks that the part of a page between two markers is the generated text.
pub(crate) fn check_between(path: &str, (begin, end): (&str, &str), generated: &str) {
    let page = read(path);
    let (before, rest) = page.split_once(begin).unwrap();
    let (_, after) = rest.split_once(end).unwrap();
    golden(path, &format!("{before}{begin}{generated}{end}{after}"));
}

fn specs() -> impl Iterator<Item = &'static Spec> {
    registry::all().iter().map(|adapter| adapter.spec())
}

fn field_groups(spec: &Spec) -> [(&'static str, &'static [Field]); 2] {
    [("Settings", spec.settings), ("Credential", spec.credential)]
}

fn own_rules(spec: &Spec) -> impl Iterator<Item = &'static Rule> {
    spec.own_rules.iter().copied().flatten()
}

/// Returns the destination types that have this field, with any default.
fn types_with_field(field: &Field) -> Vec<&'static str> {
    let key = |field: &Field| (field.name, field.docs, field.form.to_string());
    let has_field = |spec: &&Spec| {
        spec.settings
            .iter()
            .chain(spec.credential)
            .any(|other| key(other) == key(field))
    };
    specs().filter(has_field).map(|spec| spec.kind).collect()
}

/// Whether the shared page describes this field. Fields that most destinations need stay on the type's page.
fn is_shared_field(field: &Field) -> bool {
    matches!(field.presence, Presence::Default(_))
        && !["password", "secret_access_key"].contains(&field.name)
        && types_with_field(field).len() > 1
}

/// Whether the shared page describes this rule. Only exact codes qualify, because the position of a wider rule matters.
fn is_shared_code(rule: &Rule) -> bool {
    let has_rule =
        |spec: &&Spec| own_rules(spec).any(|other| other.on == rule.on && same_outcome(other, rule));
    matches!(rule.on, On::Code(_)) && specs().filter(has_rule).count() > 2
}

fn same_outcome(a: &Rule, b: &Rule) -> bool {
    (a.class, a.why, a.effects) == (b.class, b.why, b.effects)
}

fn tables(spec: &Spec) -> String {
    let mut out = String::new();
    for (title, fields) in field_groups(spec) {
        out += &field_section(title, fields);
    }
    out += "\n## Responses\n\n";
    let (shared, own): (Vec<&Rule>, Vec<&Rule>) = own_rules(spec).partition(|rule| is_shared_code(rule));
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
        rules(own.into_iter())
    )
}

fn field_section(title: &str, fields: &[Field]) -> String {
    let (mut rows, mut shared) = (String::new(), Vec::new());
    for field in fields {
        let Field { name, form, docs, .. } = field;
        let default = match field.presence {
            Presence::Required => "required".to_owned(),
            Presence::Made => "generated".to_owned(),
            Presence::Default("") => "optional".to_owned(),
            Presence::Default(value) => format!("`{value}`"),
        };
        if !is_shared_field(field) {
            writeln!(rows, "| `{name}` | {form} | {default} | {docs} |").unwrap();
        } else if matches!(field.presence, Presence::Default("" | "{}")) {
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
        let row = |field: &Field| {
            let Field { name, form, docs, .. } = field;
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
        .filter(|rule| is_shared_code(rule) && seen.insert((rule.on.to_string(), rule.why)));
    format!("{out}\n## Codes\n\n{}", rules(codes))
}

/// Returns a table of rules. Adjacent codes with the same outcome share a row.
fn rules<'a>(rules: impl Iterator<Item = &'a Rule>) -> String {
    let mut out = "| response | class | cause | explanation | effect |\n|---|---|---|---|---|\n".to_owned();
    let rules: Vec<&Rule> = rules.collect();
    for group in
        rules.chunk_by(|a, b| matches!((a.on, b.on), (On::Code(_), On::Code(_))) && same_outcome(a, b))
    {
        let rule = group[0];
        let cause = rule.class.cause().map_or("", cause_name);
        let effect = match rule.effects {
            Effects::None => "",
            Effects::Disables => "disables the destination",
            Effects::Floors => "minimum delay",
        };
        let Rule { class, why, .. } = rule;
        let on = conditions(group);
        writeln!(out, "| {on} | {} | {cause} | {why} | {effect} |", class.name()).unwrap();
    }
    out + "\n"
}

/// Joins the conditions of rules, as in `code 91, 189`.
fn conditions(rules: &[&Rule]) -> String {
    let conditions: Vec<String> = rules.iter().map(|rule| rule.on.to_string()).collect();
    conditions.join(", ").replace(", code ", ", ")
}

/// Lists the outcome of every status and then of every fault. Adjacent statuses with the same outcome share a line.
fn replies(spec: &Spec) -> String {
    let mut lines: Vec<(u16, u16, String)> = Vec::new();
    for status in 100..=999 {
        let mut reply = Reply::default();
        reply.observed.status = Some(status);
        let meaning = meaning(&classify(spec, &reply));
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
        Fault::Code("unheard of".to_owned()),
        Fault::Unsendable,
        Fault::AddressRefused,
        Fault::Dns,
        Fault::Connect,
        Fault::ConnectTimeout,
        Fault::Tls,
        Fault::Timeout,
        Fault::Broken,
        Fault::Unopened,
        Fault::NoToken,
        Fault::Panicked,
    ] {
        let meaning = meaning(&classify(spec, &Reply::failed(fault.clone(), "")));
        writeln!(out, "{fault:?}: {meaning}").unwrap();
    }
    out
}

fn meaning(outcome: &Outcome) -> String {
    match outcome {
        Outcome::Delivered => "delivered".to_owned(),
        Outcome::Failed(Failure {
            class,
            cause,
            disables,
            slow_down,
            why,
        }) => {
            let class = match class {
                FailureClass::Transient => "transient",
                FailureClass::Permanent => "permanent",
            };
            let disables = if *disables { ", disables" } else { "" };
            let slow_down = if *slow_down { ", floors" } else { "" };
            format!("{class}, {}{disables}{slow_down} ({why})", cause_name(*cause))
        }
    }
}
