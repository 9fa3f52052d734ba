//! Derives fuzz inputs from samples. A mutation changes bytes or tokens, repeats a part to make the input very long or
//! deeply nested, or writes an extreme number or length prefix.

use std::ops::Range;

use crate::FuzzRng;

/// Numbers at and just beyond the limits of the integer types.
const DECIMALS: &str = "0 -1 255 65536 2147483647 -2147483648 4294967295 4294967296 9223372036854775807 \
                        -9223372036854775808 18446744073709551615 18446744073709551616 1e999 0.0000000001";
/// Extreme length prefixes: big-endian, little-endian and varints.
const PREFIXES: [&[u8]; 11] = [
    b"\0\0\0\0",
    b"\x7f\xff",
    b"\xff\xff",
    b"\0\x3f\xff\xff",
    b"\0\xff\xff\xff",
    b"\x7f\xff\xff\xff",
    b"\x80\0\0\0",
    b"\xff\xff\xff\x7f",
    b"\xff\xff\xff\xff\x07",
    b"\xff\xff\xff\xff\xff\xff\xff\xff",
    b"\xff\xff\xff\xff\xff\xff\xff\xff\xff\x01",
];
/// Tokens that many parsers mishandle. `İ` changes its length when it is converted to lowercase.
const TOKENS: [&str; 12] = [
    "\0", "\r\n", " ", "\"", "\\", "%", "%00", "%ff", "é", "İ", "\u{2028}", "😀",
];

/// Holds the samples and tokens from which inputs are generated.
pub(crate) struct InputMutator {
    pub(crate) samples: Vec<Vec<u8>>,
    pub(crate) tokens: Vec<Vec<u8>>,
    pub(crate) bytes_max: usize,
}

impl InputMutator {
    /// Uses the words and the punctuation of the samples as tokens.
    pub(crate) fn new(samples: Vec<Vec<u8>>, bytes_max: usize) -> Self {
        let words = samples.iter().flat_map(|sample| sample.chunk_by(is_same_token));
        let mut tokens: Vec<Vec<u8>> = words.chain(TOKENS.map(str::as_bytes)).map(Vec::from).collect();
        tokens.sort();
        tokens.dedup();
        Self {
            samples,
            tokens,
            bytes_max,
        }
    }

    /// Returns a sequence of tokens.
    pub(crate) fn generate(&self, random: &mut FuzzRng) -> Vec<u8> {
        let tokens = 0..random.below(40);
        tokens.flat_map(|_| random.pick(&self.tokens).clone()).collect()
    }

    /// Applies a few small changes to the input. Only one input in eight is also enlarged, because long inputs take
    /// most of the test time.
    pub(crate) fn mutate(&self, mut input: Vec<u8>, random: &mut FuzzRng) -> Vec<u8> {
        let grows = random.one_in(8);
        for _ in 0..random.below(if grows { 2 } else { 4 }) {
            self.apply_small_mutation(&mut input, random);
        }
        if grows {
            self.grow_input(&mut input, random);
            if random.one_in(3) {
                self.apply_small_mutation(&mut input, random);
            }
        }
        input.truncate(self.bytes_max);
        input
    }

    fn apply_small_mutation(&self, input: &mut Vec<u8>, random: &mut FuzzRng) {
        let part = random_token_range(input, random);
        let at = random.below(input.len() + 1);
        let bytes = |count: usize| at..input.len().min(at + count);
        let (range, new) = match random.below(9) {
            0 => (bytes(1), random.below(256).to_le_bytes()[..1].to_vec()),
            1 => (at..input.len(), Vec::new()),
            2 => (part, Vec::new()),
            3 => (at..at, random.pick(&self.tokens).clone()),
            4 => (part, random.pick(&self.tokens).clone()),
            5 => {
                let other = random.pick(&self.samples);
                (
                    part.end..input.len(),
                    other[random.below(other.len() + 1)..].to_vec(),
                )
            }
            6 => {
                let start = (at..input.len())
                    .find(|at| input[*at].is_ascii_digit())
                    .unwrap_or(at);
                let digits = input[start..].iter().take_while(|byte| byte.is_ascii_digit());
                let decimals: Vec<&str> = DECIMALS.split(' ').collect();
                (
                    start..start + digits.count(),
                    random.pick(&decimals).as_bytes().to_vec(),
                )
            }
            _ => {
                let prefix = random.pick(&PREFIXES);
                let replaced = if random.one_in(3) { 1 } else { prefix.len() };
                (bytes(replaced), prefix.to_vec())
            }
        };
        input.splice(range, new);
    }

    fn grow_input(&self, input: &mut Vec<u8>, random: &mut FuzzRng) {
        let room = self.bytes_max.saturating_sub(input.len()) >> random.pick(&[0, 0, 2, 4, 6]);
        let first = if random.one_in(4) {
            random_element_range(input, random)
        } else {
            random_token_range(input, random)
        };
        let unit = input[first.clone()].to_vec();
        let times = |bytes: usize| room / bytes.max(1);
        let repeated = match random.below(5) {
            // Create deep nesting: repeat an opening part, and repeat a later closing part equally often.
            0 => {
                let second = random_token_range(&input[first.end..], random);
                let at = first.end + second.start;
                let closing = input[at..at + second.len()].to_vec();
                let times = times(unit.len() + closing.len());
                input.splice(at..at, closing.repeat(times));
                unit.repeat(times)
            }
            // Number the copies so that they differ. A parser that stores them as keys then builds a large map.
            1 => {
                let word = unit.iter().position(u8::is_ascii_alphabetic);
                let (before, after) = unit.split_at(word.map_or(0, |word| word + 1));
                let copy = |number: usize| [before, number.to_string().as_bytes(), after].concat();
                (0..times(unit.len() + 6)).flat_map(copy).collect()
            }
            2 => {
                let token = random.pick(&self.tokens);
                token.repeat(times(token.len()))
            }
            _ => unit.repeat(times(unit.len())),
        };
        input.splice(first.start..first.start, repeated);
    }
}

fn is_same_token(left: &u8, right: &u8) -> bool {
    left.is_ascii_alphanumeric() && right.is_ascii_alphanumeric()
}

/// Returns the range of a few whole tokens.
fn random_token_range(input: &[u8], random: &mut FuzzRng) -> Range<usize> {
    let is_inside = |at: usize| at > 0 && at < input.len() && is_same_token(&input[at - 1], &input[at]);
    let boundary = |from: usize| {
        (from..input.len())
            .find(|at| !is_inside(*at))
            .unwrap_or(input.len())
    };
    let start = boundary(random.below(input.len().max(1)));
    let tokens = *random.pick(&[1, 1, 1, 2, 3, 4, 6, 8, 12]);
    start..(0..tokens).fold(start, |end, _| boundary(end + 1))
}

/// Returns the range of what is probably one element of a list, with its separator.
fn random_element_range(input: &[u8], random: &mut FuzzRng) -> Range<usize> {
    let separators: Vec<usize> = (0..input.len())
        .filter(|at| b",;&\n".contains(&input[*at]))
        .collect();
    if separators.is_empty() {
        return 0..input.len();
    }
    let end = *random.pick(&separators);
    let before = input[..end].iter().rposition(|byte| *byte == input[end]);
    before.map_or(0, |before| before + 1)..end + 1
}
