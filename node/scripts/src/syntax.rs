//! Determines whether a script is an expression or a program, without running it.
//!
//! Invariant: an accepted expression cannot close the function that wraps it, so it cannot keep state outside that
//! function.

use rquickjs::{Ctx, Value};

use super::failure::ScriptFailure;
use super::messages::ScriptKind;
use super::runtime::{describe_exception, error_position, evaluate, new_context};
use super::watchdog;

/// The form of a script.
pub(crate) enum ScriptForm<'a> {
    /// The script is a single expression. The value is its text, without any trailing semicolon.
    Expression(&'a str),
    Program,
}

/// Determines whether `source` is an expression or a program. If it is neither, returns its syntax error.
pub(crate) fn detect_script_form(kind: ScriptKind, source: &str) -> Result<ScriptForm<'_>, ScriptFailure> {
    let code = skip_trivia(source);
    if code.is_empty() {
        return Err(ScriptFailure::new("the script is empty"));
    }
    // Use a temporary context, because parsing a program declares its global variables in the context.
    new_context(0)?.with(|ctx| {
        // A script that consists of one function would also parse as an expression, so detect that case by its first
        // word.
        let first_word = code.split(|c: char| !c.is_alphanumeric()).next();
        let is_function = matches!(first_word, Some("function" | "async" | "handler"));
        let expression_error = match (kind, is_function) {
            (ScriptKind::Filter, true) => {
                return Err(ScriptFailure::new(
                    "a filter must be an expression, not a function",
                ));
            }
            (ScriptKind::Transform, true) => None,
            (_, false) => match find_expression(&ctx, source) {
                Ok(expression) => return Ok(ScriptForm::Expression(expression)),
                Err(error) if kind == ScriptKind::Filter => {
                    return Err(with_assignment_hint(describe_exception(&error, source)));
                }
                Err(error) => Some(error),
            },
        };
        let Err(error) = check_syntax(&ctx, "throw 0;", source, "") else {
            return Ok(ScriptForm::Program);
        };
        // The script is neither a valid expression nor a valid program. Of the two syntax errors, report the one that
        // occurs later in the source. The form that parsed further is probably what the author intended.
        let further =
            expression_error.filter(|other| error_position(other, source) > error_position(&error, source));
        Err(describe_exception(&further.unwrap_or(error), source))
    })
}

/// Adds advice to the syntax error that `a && b = 1` causes.
fn with_assignment_hint(mut failure: ScriptFailure) -> ScriptFailure {
    if failure.message.contains("invalid assignment left-hand side") {
        failure
            .message
            .push_str("; to compare, write `===` instead of `=`");
    }
    failure
}

fn find_expression<'a, 'js>(ctx: &Ctx<'js>, source: &'a str) -> Result<&'a str, Value<'js>> {
    // Parse the text twice: once in parentheses and once in square brackets. Text such as `1), (2` is not one
    // expression, but parses inside parentheses because it closes and reopens them. No such text parses inside both
    // kinds of bracket.
    let check = |text| {
        check_syntax(ctx, "'use strict'; throw 0; (", text, ")")?;
        check_syntax(ctx, "'use strict'; throw 0; [", text, "]").map(|()| text)
    };
    // If the whole source is not an expression, it may be an expression followed by a semicolon. Try cutting the source
    // at each semicolon that may be the trailing one. Each candidate must be parsed, because a semicolon may be inside
    // a string or a comment.
    let splits = source.match_indices(';').map(|(index, _)| source.split_at(index));
    // Check the time limit before trying each semicolon. Each try parses the source again, and the engine does not
    // check the limit while it parses.
    let splits = splits.take_while(|_| !watchdog::is_cpu_limit_exceeded());
    let mut candidates = splits.filter(|(_, rest)| skip_trivia(rest).is_empty());
    check(source).or_else(|error| candidates.find_map(|(text, _)| check(text).ok()).ok_or(error))
}

/// Checks the syntax of `text` without running it. `before` must contain `throw 0`. That statement runs before anything
/// else, and only if the whole source parses. Any other exception is therefore a syntax error, and is returned.
pub(crate) fn check_syntax<'js>(
    ctx: &Ctx<'js>,
    before: &str,
    text: &str,
    after: &str,
) -> Result<(), Value<'js>> {
    drop(evaluate(ctx, before, text, after));
    let thrown = ctx.catch();
    if thrown.is_int() { Ok(()) } else { Err(thrown) }
}

/// Skips white space, semicolons and comments.
fn skip_trivia(mut text: &str) -> &str {
    loop {
        text = text.trim_start_matches(|c: char| c.is_whitespace() || matches!(c, ';' | '\u{feff}'));
        if text.starts_with("//") {
            text = text.split_once(['\n', '\r']).map_or("", |(_, rest)| rest);
        } else if let Some((_, rest)) = text
            .strip_prefix("/*")
            .and_then(|comment| comment.split_once("*/"))
        {
            text = rest;
        } else {
            return text;
        }
    }
}

#[cfg(test)]
mod fuzz;
