//! Rejects identifiers that use an informal word where the field has a standard term.

use syn::visit::{self, Visit};

use crate::tidy::{assert_no_violations, read_files_with_extension};

/// Each entry has the rejected words and the term to use instead.
const REPLACEMENTS: &[(&[&str], &str)] = &[
    (&["answer", "answered", "answering", "answers"], "response"),
    (
        &["anybody", "nobody", "somebody", "stranger", "whoever"],
        "caller",
    ),
    (&["asked", "wanted", "wish", "wishes"], "requested"),
    (&["chance"], "random"),
    (&["former"], "previous"),
    (&["mend"], "fix"),
    (&["moment"], "timestamp"),
    (&["patience"], "timeout"),
    (&["refusal", "refusals"], "rejection"),
    (&["said", "says", "told"], "message"),
    (&["standing"], "status"),
    (&["unfit"], "invalid"),
    (&["why"], "reason"),
];

/// Names that cannot change, by the file or folder that defines them.
const RELEASED: &[(&str, &[&str])] = &[
    // The Rust client, and a type that it exposes.
    (
        "node/api/src/",
        &[
            "Patience",
            "Refusal",
            "answer",
            "moment",
            "moment_of",
            "of",
            "patience",
            "why",
        ],
    ),
    ("storage/model/src/outcome.rs", &["why"]),
    // JSON fields.
    ("jepsen/src/history.rs", &["answer", "refusals", "why"]),
    ("node/server/src/sandbox/", &["answer", "answered"]),
    // Golden files and scenarios contain these names.
    (
        "storage/machine/src/store.rs",
        &["FormerDestinations", "FormerRoutes"],
    ),
    ("storage/model/src/destination.rs", &["why"]),
];

#[test]
fn identifiers_use_standard_terms() {
    let sources = read_files_with_extension("rs");

    let violations = sources
        .iter()
        .flat_map(|(path, source)| find_violations(path, source));

    assert_no_violations("informal names", violations.collect());
}

#[test]
fn reports_definitions_but_not_uses() {
    let source =
        "struct MemberWish { why: u8 } fn of(told: u8) { let reason = failure.why; amend(\"said\"); }";

    assert_eq!(
        find_violations("a.rs", source),
        [
            "a.rs: `MemberWish`; use requested",
            "a.rs: `why`; use reason",
            "a.rs: `of`; use new or from_*",
            "a.rs: `told`; use message",
        ]
    );
}

fn find_violations(path: &str, source: &str) -> Vec<String> {
    let mut names = DefinedNames(Vec::new());
    names.visit_file(&syn::parse_file(source).unwrap_or_else(|error| panic!("{path}: {error}")));
    let is_released = |name: &str| {
        RELEASED
            .iter()
            .any(|(prefix, names)| path.starts_with(prefix) && names.contains(&name))
    };
    names
        .0
        .iter()
        .filter(|name| !is_released(name))
        .filter_map(|name| Some(format!("{path}: `{name}`; use {}", find_replacement(name)?)))
        .collect()
}

fn find_replacement(name: &str) -> Option<&'static str> {
    if name.eq_ignore_ascii_case("of") {
        return Some("new or from_*");
    }
    let is_camel_case = name.contains(char::is_lowercase);
    let mut snake_case = String::new();
    for character in name.chars() {
        if is_camel_case && character.is_uppercase() {
            snake_case.push('_');
        }
        snake_case.push(character.to_ascii_lowercase());
    }
    REPLACEMENTS
        .iter()
        .find(|(rejected, _)| snake_case.split('_').any(|word| rejected.contains(&word)))
        .map(|(_, term)| *term)
}

/// Collects the names that a file defines outside of macros.
struct DefinedNames(Vec<String>);

macro_rules! collect_names {
    ($($method:ident: $node:ident,)+) => {$(
        fn $method(&mut self, node: &syn::$node) {
            self.0.push(node.ident.to_string());
            visit::$method(self, node);
        }
    )+};
}

impl Visit<'_> for DefinedNames {
    collect_names! {
        visit_impl_item_const: ImplItemConst,
        visit_item_const: ItemConst,
        visit_item_enum: ItemEnum,
        visit_item_mod: ItemMod,
        visit_item_static: ItemStatic,
        visit_item_struct: ItemStruct,
        visit_item_trait: ItemTrait,
        visit_item_type: ItemType,
        visit_pat_ident: PatIdent,
        visit_signature: Signature,
        visit_variant: Variant,
    }

    fn visit_field(&mut self, field: &syn::Field) {
        self.0.extend(field.ident.iter().map(ToString::to_string));
    }
}
