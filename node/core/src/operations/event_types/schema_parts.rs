//! Collects the schemas that describe one value, by following `$ref`, `allOf`, `oneOf` and `anyOf`.

use serde_json::Value;

use crate::operations::event_types::references::RefResolver;

/// The maximum number of schemas that are collected for one value. Real documents have a few.
const PARTS_MAX: usize = 64;
/// The number of bytes that each schema counts against the work limit, for the keywords that are looked up in it.
const PART_WORK_BYTES: usize = 64;

/// What to do with a `oneOf` or `anyOf` that has several alternatives besides `null`.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Alternatives {
    /// Ignore it, so that every part applies to every payload.
    Ignore,
    /// Follow its first alternative.
    First,
}

/// Returns `schemas` and the schemas that they are composed of, outermost first.
pub(super) fn collect<'a>(
    references: &mut RefResolver<'a>,
    mut schemas: Vec<&'a Value>,
    alternatives: Alternatives,
) -> Result<Vec<&'a Value>, String> {
    let mut parts: Vec<&Value> = Vec::new();
    schemas.reverse();
    while let Some(schema) = schemas.pop()
        && parts.len() < PARTS_MAX
    {
        for part in references.resolve_chain(schema)? {
            references.charge_bytes_to_work_limit(PART_WORK_BYTES)?;
            if parts.iter().any(|seen| std::ptr::eq(*seen, part)) {
                continue;
            }
            parts.push(part);
            let list = |keyword: &str| part[keyword].as_array().into_iter().flatten().take(PARTS_MAX);
            // The last entry of `allOf` is visited first, because it usually refines the others.
            schemas.extend(list("allOf"));
            for keyword in ["oneOf", "anyOf"] {
                let mut choices = list(keyword).filter(|choice| choice["type"] != "null");
                let first = choices.next();
                schemas.extend(
                    first.filter(|_| alternatives == Alternatives::First || choices.next().is_none()),
                );
            }
        }
    }
    Ok(parts)
}

/// Returns the only value that the parts allow, if they have a `const` or an `enum` with one entry.
pub(super) fn find_constant<'a>(parts: &[&'a Value]) -> Option<&'a Value> {
    parts.iter().copied().find_map(|part| {
        let single = part["enum"].as_array().filter(|values| values.len() == 1);
        part.get("const").or_else(|| single?.first())
    })
}
