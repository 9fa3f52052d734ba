//! Recognizes expressions that can neither change a built-in object nor notice whether it is frozen. They run without
//! `freeze.js`, which takes most of a runtime's setup time and memory. The result is the same either way.
//!
//! Such an expression has no statement, no assignment and no computed property name, so it reaches only the built-ins
//! that it names. Invariant: no permitted name leads to a function that changes or inspects an object's attributes.

/// The properties of ordinary values that change an object, or that lead to `Object` or `Function`.
const UNSAFE_PROPERTIES: &[&str] = &[
    "__defineGetter__",
    "__defineSetter__",
    "__lookupGetter__",
    "__lookupSetter__",
    "__proto__",
    "compile",
    "constructor",
    "copyWithin",
    "fill",
    "pop",
    "prototype",
    "push",
    "reverse",
    "shift",
    "sort",
    "splice",
    "unshift",
];
/// The keywords and lowercase globals that are not permitted. `handler` marks a program.
const UNSAFE_WORDS: &[&str] = &[
    "async",
    "await",
    "class",
    "console",
    "delete",
    "eval",
    "function",
    "globalThis",
    "handler",
    "import",
    "queueMicrotask",
    "this",
];
/// The only capitalized globals that are permitted.
const SAFE_GLOBALS: &[&str] = &[
    "Array.isArray",
    "BigInt",
    "Boolean",
    "Date",
    "Infinity",
    "JSON",
    "Math",
    "NaN",
    "Number",
    "Object.entries",
    "Object.fromEntries",
    "Object.hasOwn",
    "Object.keys",
    "Object.values",
    "String",
];
/// Deeper expressions count as not read-only.
const DEPTH_MAX: usize = 32;

/// What can follow the tokens so far. It decides what `/`, `[` and `{` mean.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Expected {
    Operand,
    Operator,
    /// A property's name in an object literal or pattern.
    Key,
    /// A property's name after a dot.
    Member,
    /// An arrow function's body.
    Body,
}

/// Returns `source` without any trailing semicolon, if it is read-only. The text may still have a syntax error, but it
/// cannot close a bracket that it did not open.
pub(crate) fn read_only_expression(source: &str) -> Option<&str> {
    let text = source.trim_end_matches(|c: char| c == ';' || c.is_ascii_whitespace());
    let mut open = Vec::new();
    let (mut rest, mut expected) = (text.trim_ascii_start(), Expected::Operand);
    while !rest.is_empty() && open.len() <= DEPTH_MAX {
        (rest, expected) = skip_token(rest, expected, &mut open)?;
        rest = rest.trim_ascii_start();
    }
    open.is_empty().then_some(text)
}

/// Skips one permitted token. `open` has the opening brackets, and a backtick for each open `${`.
fn skip_token<'a>(text: &'a str, expected: Expected, open: &mut Vec<u8>) -> Option<(&'a str, Expected)> {
    use Expected::{Body, Key, Member, Operand, Operator};
    let first = text.as_bytes()[0];
    let rest = text.get(1..)?;
    Some(match (first, expected) {
        (b'"' | b'\'', Key) => (skip_literal_key(text)?, Operator),
        (b'"' | b'\'', _) => (skip_until(rest, &[first])?.1, Operator),
        (b'`', _) => skip_template_text(rest, open)?,
        (b'[', Key | Member | Operator) => {
            let rest = skip_literal_key(rest.trim_ascii_start())?;
            (rest.trim_ascii_start().strip_prefix(']')?, Operator)
        }
        (b'[' | b'(', _) | (b'{', Operand) => {
            open.push(first);
            (rest, if first == b'{' { Key } else { Operand })
        }
        (b']' | b')' | b'}', _) => match (open.pop()?, first) {
            (b'[', b']') | (b'(', b')') | (b'{', b'}') => (rest, Operator),
            (b'`', b'}') => skip_template_text(rest, open)?,
            _ => return None,
        },
        (b',', _) => (rest, if open.last() == Some(&b'{') { Key } else { Operand }),
        (b'.', _) => text
            .strip_prefix("...")
            .map_or((rest, Member), |rest| (rest, Operand)),
        (b'=', _) if rest.starts_with('>') => (rest.get(1..)?, Body),
        (b'/', _) if rest.starts_with(['/', '*']) => return None,
        (b'/', Operand | Body) => (skip_regular_expression(rest)?, Operator),
        (b'/', Key | Member) => return None,
        _ if is_word_byte(first) => skip_word(text, expected)?,
        _ => (skip_operator(text)?, Operand),
    })
}

fn skip_word(text: &str, expected: Expected) -> Option<(&str, Expected)> {
    let (word, rest) = split_word(text);
    let is_key = expected == Expected::Key && rest.trim_ascii_start().starts_with(':');
    let is_property = is_key || expected == Expected::Member;
    match word {
        _ if UNSAFE_PROPERTIES.contains(&word) => None,
        // The dot may end a number, as in `1. in x`.
        "in" | "instanceof" if expected == Expected::Member => None,
        _ if is_property => Some((rest, Expected::Operator)),
        "in" | "instanceof" | "new" | "typeof" | "void" => Some((rest, Expected::Operand)),
        _ if UNSAFE_WORDS.contains(&word) => None,
        _ if word.starts_with(|c: char| c.is_ascii_uppercase()) => SAFE_GLOBALS
            .iter()
            .filter_map(|name| text.strip_prefix(name))
            .find(|rest| split_word(rest).0.is_empty())
            .map(|rest| (rest, Expected::Operator)),
        _ => Some((rest, Expected::Operator)),
    }
}

/// Skips an operator that does not assign. Shifts are left out, so that `>>=` is not read as `>` and `>=`.
fn skip_operator(text: &str) -> Option<&str> {
    if ["++", "--", "<<", ">>"]
        .iter()
        .any(|other| text.starts_with(other))
    {
        return None;
    }
    let comparisons = ["===", "!==", "==", "!=", "<=", ">="];
    let compared = comparisons
        .iter()
        .find_map(|operator| text.strip_prefix(operator));
    compared.or_else(|| text.strip_prefix(|c| "+-*/%&|^~!<>?:".contains(c)))
}

/// Skips a number or a string that names a permitted property.
fn skip_literal_key(text: &str) -> Option<&str> {
    let first = *text.as_bytes().first()?;
    if !matches!(first, b'"' | b'\'') {
        return first.is_ascii_digit().then(|| split_word(text).1);
    }
    let (name, rest) = text.get(1..)?.split_once(char::from(first))?;
    (!name.contains('\\') && !UNSAFE_PROPERTIES.contains(&name)).then_some(rest)
}

fn skip_template_text<'a>(mut text: &'a str, open: &mut Vec<u8>) -> Option<(&'a str, Expected)> {
    loop {
        let (end, rest) = skip_until(text, b"`$")?;
        if end == b'`' {
            return Some((rest, Expected::Operator));
        }
        if let Some(rest) = rest.strip_prefix('{') {
            open.push(b'`');
            return Some((rest, Expected::Operand));
        }
        text = rest;
    }
}

/// Skips to the closing slash. The flags follow as a word.
fn skip_regular_expression(mut text: &str) -> Option<&str> {
    loop {
        match skip_until(text, b"/[")? {
            (b'/', rest) => return Some(rest),
            (_, class) => text = skip_until(class, b"]")?.1,
        }
    }
}

/// Returns the first of the ASCII characters `ends` that no backslash escapes, and the text after it.
fn skip_until<'a>(text: &'a str, ends: &[u8]) -> Option<(u8, &'a str)> {
    let mut bytes = text.bytes().enumerate();
    loop {
        match bytes.next()? {
            (_, b'\\') => drop(bytes.next()),
            (index, byte) if ends.contains(&byte) => return Some((byte, text.get(index + 1..)?)),
            _ => {}
        }
    }
}

fn split_word(text: &str) -> (&str, &str) {
    text.split_at(text.bytes().take_while(|byte| is_word_byte(*byte)).count())
}

fn is_word_byte(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$')
}

#[cfg(test)]
mod tests;
