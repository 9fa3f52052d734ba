//! Tests a parser with generated and mutated input. A case fails if it panics, needs more stack than a tokio worker
//! has, or exceeds a limit on CPU time or memory. The limits grow with the size of the input.
//!
//! Invariant: a case depends only on its seed. The first case's seed is `FUZZ_SEED` (default: 0), and later cases use
//! the following seeds.

#![allow(
    clippy::print_stderr,
    reason = "the test runner shows this output for a failed test"
)]

mod mutate;

use std::sync::mpsc::{self, RecvTimeoutError};
use std::thread;
use std::time::Duration;

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};
use rustix::time::{ClockId, clock_gettime};

use crate::mutate::InputMutator;

/// The stack of a tokio worker.
const STACK_BYTES: usize = 2 * 1024 * 1024;
/// A case may use this much CPU time, plus [`TIME_PER_BYTE`] for each byte. Both limits allow for unoptimised code.
const TIME_BASE: Duration = Duration::from_millis(100);
const TIME_PER_BYTE: Duration = Duration::from_micros(10);
/// A case that is still running after this much CPU time is considered to be in an endless loop.
const TIME_MAX: Duration = Duration::from_secs(30);
/// A failure report shows at most this many bytes of the input. The seed reproduces the whole input.
const SHOWN_BYTES_MAX: usize = 600;

/// A property test of one parser.
pub struct Fuzzer<'a> {
    mutator: InputMutator,
    generator: Option<InputGenerator<'a>>,
    cases: u64,
    memory_base: usize,
    memory_per_byte: usize,
}

type InputGenerator<'a> = Box<dyn Fn(&mut FuzzRng) -> Vec<u8> + 'a>;

impl<'a> Fuzzer<'a> {
    /// Creates a fuzzer that mutates these valid inputs. By default, it runs 1,000 cases of up to 64 KiB, and each case
    /// may use 64 KiB of memory plus 8 bytes for each byte of input.
    pub fn new(samples: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Self {
        let samples = samples.into_iter().map(|sample| sample.as_ref().to_vec());
        Self {
            mutator: InputMutator::new(samples.collect(), 64 * 1024),
            generator: None,
            cases: 1000,
            memory_base: 64 * 1024,
            memory_per_byte: 8,
        }
    }

    /// Adds tokens that are meaningful to the parser but do not occur in any sample.
    #[must_use]
    pub fn with_tokens(mut self, tokens: impl IntoIterator<Item = impl AsRef<[u8]>>) -> Self {
        let tokens = tokens.into_iter().map(|token| token.as_ref().to_vec());
        self.mutator.tokens.extend(tokens);
        self
    }

    /// Adds a generator of structured input. Half of the cases start from the generator's output.
    #[must_use]
    pub fn with_generator(mut self, generator: impl Fn(&mut FuzzRng) -> Vec<u8> + 'a) -> Self {
        self.generator = Some(Box::new(generator));
        self
    }

    /// Sets the number of cases.
    #[must_use]
    pub fn with_cases(mut self, cases: u64) -> Self {
        self.cases = cases;
        self
    }

    /// Sets the size of the largest input.
    #[must_use]
    pub fn with_bytes_max(mut self, bytes: usize) -> Self {
        self.mutator.bytes_max = bytes;
        self
    }

    /// Sets the most heap memory that a case may hold at one time: `base` bytes, plus `per_byte` for each byte of
    /// input. While a buffer grows, both its old and its new capacity are counted.
    #[must_use]
    pub fn with_memory_limit(mut self, base: usize, per_byte: usize) -> Self {
        (self.memory_base, self.memory_per_byte) = (base, per_byte);
        self
    }

    /// Runs `parse` on each sample and each case, and panics at the first failure.
    pub fn run(&self, parse: impl Fn(&[u8]) + Sync) {
        self.run_with_conversion(|input| input, |input: &Vec<u8>| parse(input));
    }

    /// Like [`Self::run`], for a parser of strings. Invalid UTF-8 becomes U+FFFD.
    pub fn run_text(&self, parse: impl Fn(&str) + Sync) {
        let text = |input: Vec<u8>| String::from_utf8_lossy(&input).into_owned();
        self.run_with_conversion(text, |input: &String| parse(input));
    }

    fn run_with_conversion<T: AsRef<[u8]> + Sync>(
        &self,
        convert: impl Fn(Vec<u8>) -> T,
        parse: impl Fn(&T) + Sync,
    ) {
        let first = std::env::var("FUZZ_SEED").map_or(0, |seed| seed.parse().expect("FUZZ_SEED is a number"));
        // Print the first seed before any case runs. Most failures show their seed in the thread's name, but a failed
        // allocation aborts the process without printing that name.
        eprintln!("the cases start at FUZZ_SEED={first}");
        let samples = self.mutator.samples.iter();
        let samples = samples.map(|sample| ("a sample".to_owned(), sample.clone()));
        let seeds = (0..self.cases).map(|case| case.wrapping_add(first));
        let cases = seeds.map(|seed| (format!("FUZZ_SEED={seed}"), self.generate_input(seed)));
        for (origin, input) in samples.chain(cases) {
            let input = convert(input);
            let bytes = input.as_ref();
            let shown = bytes[..bytes.len().min(SHOWN_BYTES_MAX)].escape_ascii();
            let name = format!("{origin}, {} bytes: {shown}", bytes.len());
            let excess = || self.exceeded_limit(bytes.len(), measure_case(&name, || parse(&input)));
            // Fail only if a second run also exceeds a limit. The first run may have initialised statics, or its CPU
            // time may have included interrupts.
            if let Some(excess) = excess().and_then(|_| excess()) {
                panic!("{excess}; {name}");
            }
        }
    }

    fn generate_input(&self, seed: u64) -> Vec<u8> {
        let random = &mut FuzzRng(StdRng::seed_from_u64(seed));
        let start = match &self.generator {
            Some(generate) if random.one_in(2) => generate(random),
            _ if random.one_in(8) => self.mutator.generate(random),
            _ => random.pick(&self.mutator.samples).clone(),
        };
        self.mutator.mutate(start, random)
    }

    fn exceeded_limit(&self, input_bytes: usize, (time, memory): (Duration, u64)) -> Option<String> {
        let time_max = TIME_BASE + TIME_PER_BYTE * u32::try_from(input_bytes).unwrap_or(u32::MAX);
        let memory_max = (self.memory_base + self.memory_per_byte * input_bytes) as u64;
        if memory > memory_max {
            return Some(format!("used {memory} bytes of memory, limit {memory_max}"));
        }
        (time > time_max).then(|| format!("used {time:?} of CPU time, limit {time_max:?}"))
    }
}

/// The random numbers of one case.
pub struct FuzzRng(StdRng);

impl FuzzRng {
    /// Returns a random number below `end`. `end` must not be 0.
    pub fn below(&mut self, end: usize) -> usize {
        self.0.random_range(0..end)
    }

    /// Returns true once in `times` calls, on average.
    pub fn one_in(&mut self, times: usize) -> bool {
        self.below(times) == 0
    }

    /// Returns one of the items.
    pub fn pick<'a, T>(&mut self, items: &'a [T]) -> &'a T {
        &items[self.below(items.len())]
    }
}

/// Runs code that checks the parser's result, without counting that code's memory towards the case's limit.
pub fn without_memory_tracking(check: impl FnOnce()) {
    allocation_counter::opt_out(check);
}

/// Returns JSON that `serde_json::Value` reads as `100 * rounds` nested arrays. `Value` parses a string under one of
/// `serde_json`'s reserved keys as a separate document, and so bypasses its own depth limit.
pub fn json_nested_in_strings(rounds: usize) -> String {
    (0..rounds).fold("0".to_owned(), |inner, _| {
        let inner = inner.replace('\\', r"\u005c").replace('"', r"\u0022");
        let open = "[".repeat(100);
        let close = "]".repeat(100);
        format!(r#"{open}{{"$serde_json::private::RawValue":"{inner}"}}{close}"#)
    })
}

/// Runs a case, and returns its CPU time and peak memory. The case runs on a thread called `name`, so that the message
/// of a panic or a stack overflow identifies the case.
fn measure_case(name: &str, case: impl FnOnce() + Send) -> (Duration, u64) {
    let (sender, receiver) = mpsc::channel();
    let measured = move || {
        let start = cpu_time(ClockId::ThreadCPUTime);
        let memory = allocation_counter::measure(case).bytes_max;
        let time = cpu_time(ClockId::ThreadCPUTime) - start;
        sender
            .send((time, memory))
            .expect("the test thread waits for the result");
    };
    let deadline = cpu_time(ClockId::ProcessCPUTime) + TIME_MAX;
    thread::scope(|scope| {
        let thread = thread::Builder::new()
            .name(name.to_owned())
            .stack_size(STACK_BYTES);
        thread.spawn_scoped(scope, measured).expect("a thread can start");
        loop {
            match receiver.recv_timeout(Duration::from_secs(1)) {
                Ok(used) => return used,
                Err(RecvTimeoutError::Disconnected) => panic!("panicked; {name}"),
                Err(RecvTimeoutError::Timeout) if cpu_time(ClockId::ProcessCPUTime) < deadline => {}
                Err(RecvTimeoutError::Timeout) => {
                    // Exit instead of panicking, because `thread::scope` would wait forever for the stuck thread.
                    eprintln!("did not end within {TIME_MAX:?} of CPU time; {name}");
                    std::process::exit(1);
                }
            }
        }
    })
}

fn cpu_time(clock: ClockId) -> Duration {
    clock_gettime(clock).try_into().expect("CPU time is not negative")
}

#[cfg(test)]
mod fuzz_tests {
    use std::hint::black_box;
    use std::panic::{AssertUnwindSafe, catch_unwind};

    use super::*;

    fn failure_message(sample: &[u8], parse: impl Fn(&[u8]) + Sync) -> String {
        let fuzzer = Fuzzer::new([sample]).with_cases(100_000);
        let failure = catch_unwind(AssertUnwindSafe(|| fuzzer.run(parse))).expect_err("a case fails");
        *failure.downcast::<String>().expect("the failure has a message")
    }

    #[test]
    fn panic_report_includes_seed_and_input() {
        let failure = failure_message(b"a=1", |input| assert_ne!(input, b"a="));

        assert!(failure.starts_with("panicked; FUZZ_SEED="), "{failure}");
        assert!(failure.ends_with(", 2 bytes: a="), "{failure}");
    }

    #[test]
    fn detects_parser_trusting_length_prefix() {
        let failure = failure_message(b"\0\0\0\x02ab", |input| {
            let length = input
                .first_chunk()
                .map_or(0, |length| u32::from_be_bytes(*length));
            black_box(Vec::<u8>::with_capacity(length.min(1 << 24) as usize));
        });

        assert!(failure.contains("bytes of memory"), "{failure}");
    }

    #[test]
    fn detects_slow_parsing_of_deep_nesting() {
        let failure = failure_message(b"[]", |input| {
            let is_deep = input.starts_with(&[b'['; 400]) && input.ends_with(&[b']'; 400]);
            while is_deep && input.len() < 5000 && cpu_time(ClockId::ThreadCPUTime) < 2 * TIME_BASE {}
        });

        assert!(failure.contains("of CPU time"), "{failure}");
    }

    #[test]
    fn same_seed_generates_same_input() {
        let inputs = || {
            let fuzzer = Fuzzer::new(["a=1&b=[2]"]);
            (0..100)
                .map(|seed| fuzzer.generate_input(seed))
                .collect::<Vec<_>>()
        };

        assert_eq!(inputs(), inputs());
    }
}
