//! Finds mistakes in a filter that is valid JavaScript: an assignment where a comparison was meant, and a name that is
//! not defined. A scan of the source text finds candidates, and the JavaScript engine then confirms each one without
//! running the filter.
//!
//! Invariant: only a filter that is about to be saved or tested is checked, so stored filters keep running.

use std::collections::BTreeSet;
use std::rc::Rc;

use rquickjs::function::Rest;
use rquickjs::{Ctx, Function, Value};

use super::failure::ScriptFailure;
use super::limits::LINT_TIME;
use super::messages::ScriptKind;
use super::runtime::{evaluate, new_context};
use super::syntax::{ScriptForm, check_syntax, detect_script_form};
use super::watchdog::{is_cpu_limit_exceeded, with_cpu_limit};

/// The variables that a filter can use.
const VARIABLES: [&str; 4] = ["data", "type", "attributes", "time"];
/// The array methods whose callback is a condition.
const PREDICATES: [&str; 7] = [
    "some",
    "every",
    "filter",
    "find",
    "findIndex",
    "findLast",
    "findLastIndex",
];
/// The number of names that are resolved in one compilation. Compilation time is quadratic in this number.
const NAMES_PER_COMPILATION: usize = 256;
/// A name that no filter uses. If the engine reports it as used, the filter calls `eval`, which can access every name.
const UNUSED_NAME: &str = "$unused$name$";

/// Checks a filter whose syntax is valid.
pub(crate) fn check_filter(source: &str) -> Result<(), ScriptFailure> {
    let found = with_cpu_limit(LINT_TIME, || {
        let ScriptForm::Expression(text) = detect_script_form(ScriptKind::Filter, source)? else {
            return Ok(None);
        };
        Ok(new_context(0)?.with(|ctx| {
            find_mistaken_assignment(&ctx, text)
                .or_else(|| detect_arrow_function(&ctx, text))
                .or_else(|| find_undefined_name(&ctx, text))
        }))
    });
    match found {
        Ok(Some(mistake)) => Err(ScriptFailure::new(mistake)),
        // Accept the filter if the search ran out of time. The result is then unreliable, because an interrupted parse
        // looks like a syntax error.
        Ok(None) | Err(_) => Ok(()),
    }
}

/// Whether `text` is an expression in the body of a function that is introduced by `keyword`.
fn is_expression_in_function(ctx: &Ctx<'_>, keyword: &str, text: &str) -> bool {
    check_syntax(
        ctx,
        &format!("'use strict'; throw 0; ({keyword} () {{ ("),
        text,
        ") })",
    )
    .is_ok()
}

/// Finds an assignment that is outside any function defined in the filter, or that such a function uses as a condition.
///
/// Each candidate is replaced by a `yield`. If the result still parses in an ordinary function, the candidate is in a
/// string, a comment or a regular expression. If it parses only in a generator, it is outside all nested functions.
fn find_mistaken_assignment(ctx: &Ctx<'_>, text: &str) -> Option<String> {
    if !is_expression_in_function(ctx, "function", text) {
        return None;
    }
    let is_code = |probe: &str| !is_expression_in_function(ctx, "function", probe);
    let is_outermost = |probe: &str| is_expression_in_function(ctx, "function*", probe);
    for (index, _) in text.match_indices('=').take_while(|_| !is_cpu_limit_exceeded()) {
        let before = text.get(..index)?;
        let after = text.get(index + 1..)?;
        let is_shift = before.ends_with("<<") || before.ends_with(">>");
        if after.starts_with(['=', '>']) || (before.ends_with(['=', '!', '<', '>']) && !is_shift) {
            continue;
        }
        let probe = format!("{before}=(yield)?0:{after}");
        let (context, target) = split_assignment_target(before);
        if is_code(&probe) && (is_outermost(&probe) || is_condition(context, target, after)) {
            return Some(match target {
                "" => "a filter must not assign a value; to compare, write `===`, `!==`, `<=` or `>=`"
                    .to_owned(),
                _ => format!(
                    "`{target:.80} = …` assigns a value instead of comparing it; write `{target:.80} === …`"
                ),
            });
        }
    }
    let steps = text.match_indices("++").chain(text.match_indices("--"));
    for (index, step) in steps.take_while(|_| !is_cpu_limit_exceeded()) {
        let before = text.get(..index)?;
        let after = text.get(index + 2..)?;
        let probes = ["[yield]", "[yield]+"].map(|probe| format!("{before}{probe}{after}"));
        if probes.iter().any(|probe| is_outermost(probe) && is_code(probe)) {
            return Some(format!(
                "`{step}` assigns a value, which a filter must not do; write `+ 1` or `- 1`"
            ));
        }
    }
    None
}

/// Splits the text before an `=` into two parts: everything before the assignment's target, and the target itself, such
/// as `item.tags[0]`.
fn split_assignment_target(before: &str) -> (&str, &str) {
    let before = before.trim_end();
    let mut depth = 0_usize;
    let context = before.trim_end_matches(|character: char| {
        match character {
            ']' => depth += 1,
            '[' if depth > 0 => depth -= 1,
            _ => return depth > 0 || character == '.' || is_identifier_char(character),
        }
        true
    });
    (context.trim_end(), before.split_at(context.len()).1)
}

/// Whether an assignment in a nested function is used as a condition, as in `.some(item => item.sku = "A")` or
/// `if (item.sku = "A")`. Other assignments in a function are the normal use of local variables.
fn is_condition(context: &str, target: &str, value: &str) -> bool {
    if target.is_empty() {
        return false;
    }
    if let Some(head) = context.strip_suffix("=>").map(str::trim_end) {
        let call = match head.strip_suffix(')') {
            Some(parameters) => parameters.rsplit_once('(').map_or("", |(call, _)| call),
            None => head.trim_end_matches(is_identifier_char),
        };
        let method = call.trim_end().strip_suffix('(').map(last_word);
        return method.is_some_and(|method| PREDICATES.contains(&method));
    }
    let is_tested = last_word(context) == "return" || context.strip_suffix('(').map(last_word) == Some("if");
    let value = value.trim_start();
    let is_literal = value.starts_with(|first: char| first.is_ascii_digit() || matches!(first, '"' | '\''))
        || matches!(
            value.split(|character| !is_identifier_char(character)).next(),
            Some("true" | "false" | "null")
        );
    is_tested && is_literal && !target.ends_with(']')
}

/// Detects a filter that is an arrow function. The test is that an arrow function cannot follow an operator, so `0 +
/// filter` does not parse.
fn detect_arrow_function(ctx: &Ctx<'_>, text: &str) -> Option<String> {
    let is_function =
        text.contains("=>") && !is_expression_in_function(ctx, "function", &format!("0 + {text}"));
    let reason =
        "a filter must be a condition, not a function; write only the condition, such as `data.total >= 100`";
    (is_function && is_expression_in_function(ctx, "function", text)).then(|| reason.to_owned())
}

/// Finds an undefined name: one that is not a predefined filter variable, not a global, and not declared in the filter.
fn find_undefined_name(ctx: &Ctx<'_>, text: &str) -> Option<String> {
    let mut seen: BTreeSet<&str> = VARIABLES.into_iter().chain([UNUSED_NAME]).collect();
    seen.extend(typeof_operands(text));
    let words = text.split(|character| !is_identifier_char(character));
    let names: Vec<&str> = words
        .filter(|word| !word.is_empty() && seen.insert(*word))
        .take_while(|_| !is_cpu_limit_exceeded())
        .filter(|word| !ctx.globals().contains_key(*word).unwrap_or(true))
        // Skip numbers and reserved words, which cannot be the name of a parameter.
        .filter(|word| check_syntax(ctx, "'use strict'; throw 0; (function (", word, ") {})").is_ok())
        .collect();
    let mut chunks = names
        .chunks(NAMES_PER_COMPILATION)
        .take_while(|_| !is_cpu_limit_exceeded());
    chunks
        .find_map(|names| first_free_variable(ctx, text, names))
        .map(undefined_name_message)
}

/// Returns the names that the filter tests with `typeof`, which is allowed for a name that is not defined.
fn typeof_operands(text: &str) -> impl Iterator<Item = &str> {
    text.split("typeof").skip(1).filter_map(|rest| {
        let rest = rest.trim_start_matches(|character: char| character.is_whitespace() || character == '(');
        let after = rest.trim_start_matches(is_identifier_char);
        let is_read = after.trim_start().starts_with(['.', '[', '(']) || after.trim_start().starts_with("?.");
        rest.strip_suffix(after).filter(|_| !is_read)
    })
}

/// Returns the first of `names` that `text` uses without declaring it.
///
/// The filter is compiled as a closure inside a function whose parameters are `names`. The closure keeps alive only the
/// arguments that it refers to, and the engine's reference counting releases the others immediately. The arguments that
/// remain alive therefore show which names the filter uses.
fn first_free_variable<'a>(ctx: &Ctx<'_>, text: &str, names: &[&'a str]) -> Option<&'a str> {
    let before = format!(
        "'use strict'; (function ({}, {UNUSED_NAME}) {{ return () => (",
        names.join(", ")
    );
    let counters: Vec<Rc<()>> = (0..=names.len()).map(|_| Rc::new(())).collect();
    let argument = |counter: &Rc<()>| {
        let counter = Rc::clone(counter);
        Function::new(ctx.clone(), move || Rc::strong_count(&counter) > 0)
    };
    let close = || {
        let outer: Function<'_> = evaluate(ctx, &before, text, ") })")?.get()?;
        let arguments = counters
            .iter()
            .map(argument)
            .collect::<rquickjs::Result<Vec<_>>>()?;
        outer.call::<_, Value<'_>>((Rest(arguments),))
    };
    let Ok(_closure) = close() else {
        drop(ctx.catch());
        return None;
    };
    let is_used = |counter: &Rc<()>| Rc::strong_count(counter) > 1;
    if counters.last().is_some_and(is_used) {
        return None;
    }
    names.get(counters.iter().position(is_used)?).copied()
}

/// Returns the message for an unknown name, which says what to write instead.
fn undefined_name_message(name: &str) -> String {
    let lowercase = name.to_lowercase();
    let instead = match lowercase.as_str() {
        "payload" | "body" | "event" | "webhook" | "message" | "data" => {
            "write `data` for the event's payload, as in `data.total > 100`".to_owned()
        }
        "eventtype" | "event_type" | "type" => "write `type` for the event's type".to_owned(),
        "attribute" | "attrs" | "metadata" | "attributes" => {
            "write `attributes` for the event's attributes".to_owned()
        }
        "true" | "false" | "null" | "undefined" | "time" => format!("write `{lowercase}`"),
        "none" | "nil" => "write `null`".to_owned(),
        _ => format!(
            "write `data.{name:.40}` for a field of the payload, or `\"{name:.40}\"` for a string. A filter can use \
             `data`, `type`, `attributes` and `time`"
        ),
    };
    format!("`{name:.40}` is not defined; {instead}")
}

fn last_word(text: &str) -> &str {
    let mut words = text.trim_end().rsplit(|character| !is_identifier_char(character));
    words.next().unwrap_or_default()
}

/// Whether a character can be part of a name. This also accepts words that are not valid names, which the engine
/// rejects later.
fn is_identifier_char(character: char) -> bool {
    character.is_alphanumeric() || matches!(character, '_' | '$')
}

#[cfg(test)]
mod tests;
