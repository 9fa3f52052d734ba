//! Restores the digits of numbers that a transform copied from the payload, and that JavaScript rounded on the way.
//!
//! An equal value does not prove a copy: `1.0000000000000000001` equals a script's own `1`. So the transform runs again
//! (a *probe*), with each rounded number replaced by a nearby double (its *marker*). The copies are where markers appear.
//!
//! Invariant: a probe's output is never sent, and a number is only replaced by one that JavaScript writes the same way.

use std::collections::{HashMap, HashSet};

use bytes::Bytes;

use super::json_numbers::{JsonNumber, find_numbers, find_numbers_with_embedded, tokens};
use super::limits::BODY_BYTES_MAX;
use super::messages::TransformOutput;

/// The payload's numbers that were rounded, each with its marker's distance in doubles. Numbers that were rounded to
/// the same double have different distances.
type RoundedNumbers<'a> = HashMap<&'a str, i64>;

/// For the offset of each number in the output, the input that was copied there, if any. An offset is missing if the
/// probe has no number at the same path.
type Origins<'a> = HashMap<usize, Option<&'a str>>;

/// Returns the body of `output` with the payload's digits, or `None` if no digits were lost. `transform` runs the same
/// script on another payload, and is called at most twice.
pub(crate) fn restore_digits(
    payload: &[u8],
    output: &TransformOutput,
    mut transform: impl FnMut(Bytes) -> Option<Bytes>,
) -> Option<Bytes> {
    let is_json = output.content_type == "application/json"
        || matches!(output.body.trim_ascii_start(), [b'{' | b'[', ..]);
    if !is_json || !tokens(payload).any(|(_, token)| may_be_rounded(token)) {
        return None;
    }
    let inputs = find_numbers(payload);
    let outputs = find_numbers_with_embedded(&output.body);
    let rounded = find_rounded(&inputs, &outputs);
    if rounded.is_empty() {
        return None;
    }
    let texts = texts_by_double(&inputs);
    let is_shared = |number: &JsonNumber<'_>| texts.get(&double(number)).is_some_and(|all| all.len() > 1);
    let mut run = |direction| probe(payload, &inputs, &outputs, &rounded, direction, &mut transform);
    let mut origins = run(1);

    // A marker can cross a limit that the script checks, and then it is not copied. The opposite marker stays within it.
    let rounded_inputs = || inputs.iter().filter(|input| rounded.contains_key(input.text));
    let rounded_doubles: HashSet<_> = rounded_inputs().map(double).collect();
    let may_have_missed_copy = outputs.iter().any(|number| {
        rounded_doubles.contains(&double(number)) && !matches!(origins.get(&number.offset), Some(Some(_)))
    });

    // Markers break the tie between numbers that share a double, so a script that compares them may order them
    // differently in a probe. A probe with the markers in the opposite order reveals that.
    let mut uncertain = HashSet::new();
    if may_have_missed_copy || rounded_inputs().any(is_shared) {
        let opposite = run(-1);
        let differing = outputs
            .iter()
            .filter(|number| origins.get(&number.offset) != opposite.get(&number.offset));
        let compared: HashSet<_> = differing.filter(|number| is_shared(number)).map(double).collect();
        let by_path: HashMap<_, _> = inputs.iter().map(|input| (input.path, input.text)).collect();
        let has_moved = |number: &JsonNumber<'_>| {
            let original = by_path.get(&number.path).map(|text| Some(*text));
            let is_kept = |found: &Origins<'_>| found.get(&number.offset).copied() == original;
            !(is_kept(&origins) && is_kept(&opposite))
        };
        let moved = outputs
            .iter()
            .filter(|number| compared.contains(&double(number)) && has_moved(number));
        uncertain.extend(moved.map(|number| number.offset));
        origins.extend(opposite.into_iter().filter(|(_, origin)| origin.is_some()));
    }

    // If the markers made the script fail or take another branch, restore only the numbers that stayed in place.
    let in_place: HashMap<_, _> = rounded_inputs()
        .filter(|input| !is_shared(input))
        .map(|input| ((input.path, double(input)), input.text))
        .collect();
    let certain = outputs
        .iter()
        .filter(|number| !uncertain.contains(&number.offset));
    let restored = certain.filter_map(|number| match origins.get(&number.offset) {
        Some(origin) => Some((number, (*origin)?)),
        None => Some((number, *in_place.get(&(number.path, double(number)))?)),
    });
    Some(replace_numbers(&output.body, restored, BODY_BYTES_MAX))
}

/// Whether a token is a number with more than 15 digits, or with an exponent of three digits. Integers are never
/// rounded, because transforms get the large ones as `BigInt`.
fn may_be_rounded(token: &[u8]) -> bool {
    if !matches!(token, [b'-' | b'0'..=b'9', ..]) {
        return false;
    }
    match token.iter().position(|byte| matches!(byte, b'e' | b'E')) {
        Some(exponent) => exponent > 15 || token.len() - exponent > 3,
        None => token.len() > 16 && token.contains(&b'.'),
    }
}

/// Returns the inputs whose double appears in the output with other digits.
fn find_rounded<'a>(inputs: &[JsonNumber<'a>], outputs: &[JsonNumber<'_>]) -> RoundedNumbers<'a> {
    let mut written = HashMap::<u64, HashSet<String>>::new();
    for number in outputs {
        written
            .entry(double(number))
            .or_default()
            .insert(significant_digits(number.text));
    }
    let mut counts = HashMap::<u64, i64>::new();
    let mut rounded = RoundedNumbers::new();
    for input in inputs
        .iter()
        .filter(|input| may_be_rounded(input.text.as_bytes()))
    {
        if let Some(written) = written.get(&double(input))
            && (written.len() > 1 || !written.contains(&significant_digits(input.text)))
        {
            rounded.entry(input.text).or_insert_with(|| {
                let count = counts.entry(double(input)).or_default();
                *count += 1;
                *count
            });
        }
    }
    rounded
}

/// Runs the transform with markers that are farther from zero (`direction` 1) or nearer to it (-1).
fn probe<'a>(
    payload: &[u8],
    inputs: &[JsonNumber<'a>],
    outputs: &[JsonNumber<'_>],
    rounded: &RoundedNumbers<'_>,
    direction: i64,
    transform: impl FnOnce(Bytes) -> Option<Bytes>,
) -> Origins<'a> {
    let mut marked = HashMap::new();
    let markers = inputs.iter().filter_map(|input| {
        let marker = nearby_double(input.value, direction * rounded.get(input.text)?);
        marked.insert((double(input), marker.to_bits()), input.text);
        Some((input, format!("{marker:e}")))
    });
    let body = transform(replace_numbers(payload, markers, usize::MAX)).unwrap_or_default();
    let found: HashMap<_, _> = find_numbers_with_embedded(&body)
        .iter()
        .map(|number| (number.path, double(number)))
        .collect();
    let origins = outputs.iter().filter_map(|number| {
        let origin = marked.get(&(double(number), *found.get(&number.path)?));
        Some((number.offset, origin.copied()))
    });
    origins.collect()
}

/// Returns the double that is `steps` farther from zero. At either end of the range, it steps the other way.
fn nearby_double(value: f64, steps: i64) -> f64 {
    let step = |steps| f64::from_bits(value.abs().to_bits().saturating_add_signed(steps));
    let nearby = Some(step(steps)).filter(|nearby| nearby.is_finite() && *nearby != 0.0);
    nearby.unwrap_or_else(|| step(-steps)).copysign(value)
}

/// Identifies a number as JavaScript writes it, which is without the sign of zero and infinity.
fn double(number: &JsonNumber<'_>) -> u64 {
    let is_unsigned = number.value == 0.0 || number.value.is_infinite();
    f64::to_bits(if is_unsigned {
        number.value.abs()
    } else {
        number.value
    })
}

fn texts_by_double<'a>(numbers: &[JsonNumber<'a>]) -> HashMap<u64, HashSet<&'a str>> {
    let mut texts = HashMap::<_, HashSet<_>>::new();
    for number in numbers {
        texts.entry(double(number)).or_default().insert(number.text);
    }
    texts
}

fn significant_digits(text: &str) -> String {
    let mantissa = text.split(['e', 'E']).next().unwrap_or_default();
    mantissa.trim_matches(['-', '0', '.']).replace('.', "")
}

/// Replaces numbers, which must be in order. It stops replacing once the result exceeds `bytes_max`, because a script
/// can copy one very long number many times.
fn replace_numbers<'a, 'b: 'a>(
    json: &[u8],
    replacements: impl Iterator<Item = (&'a JsonNumber<'b>, impl AsRef<[u8]>)>,
    bytes_max: usize,
) -> Bytes {
    let mut result = Vec::with_capacity(json.len());
    let mut copied = 0;
    for (number, text) in replacements {
        result.extend_from_slice(&json[copied..number.offset]);
        result.extend_from_slice(text.as_ref());
        copied = number.offset + number.text.len();
        if result.len() > bytes_max {
            break;
        }
    }
    result.extend_from_slice(&json[copied..]);
    result.into()
}

#[cfg(test)]
mod fuzz;
