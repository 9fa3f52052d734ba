//! Counts the instructions of `apply` under Callgrind. Unlike timings, the counts do not depend on the machine's load.

use std::process::Command;

/// The instruction budgets. Each item has the number of a Callgrind dump, the name of the measured work, and the
/// permitted instructions per event. A budget is about 15% above the count of an optimised x86-64 build. Dumps 1 and 4
/// have no budget, because they only cover setting up the state.
const BUDGETS: [(usize, &str, usize); 4] = [
    (2, "event accepted, among 64", 17_300),
    (3, "attempt recorded, among 64", 22_900),
    (5, "event accepted, alone", 59_500),
    (6, "attempt recorded, alone", 66_300),
];
const INSIDE: &str = "--under-callgrind";

/// Runs `work` in a copy of this process under Callgrind. Fails if a measurement exceeds its budget or is below half of
/// it.
pub(crate) fn check_budgets(events: usize, work: impl FnOnce()) {
    if std::env::args().any(|argument| argument == INSIDE) {
        return work();
    }
    let dir = tempfile::tempdir().unwrap();
    let status = Command::new("valgrind")
        .args(["--quiet", "--tool=callgrind", "--callgrind-out-file=part"])
        .args([
            "--toggle-collect=*budget::counted*",
            "--dump-before=*budget::end_part",
        ])
        .arg(std::env::current_exe().unwrap())
        .args(["--budget", INSIDE])
        .current_dir(&dir)
        .status();
    assert!(status.expect("valgrind is installed").success());
    let mut missed = Vec::new();
    for (part, label, budget) in BUDGETS {
        let text = std::fs::read_to_string(dir.path().join(format!("part.{part}"))).unwrap();
        let total = text
            .lines()
            .find_map(|line| line.strip_prefix("totals: "))
            .unwrap();
        let used = total.parse::<usize>().unwrap() / events;
        println!("{label:<28} {used:>6} instructions of {budget:>6}");
        // An instruction count below half the budget also fails the check. It means that nothing was counted, or that
        // the budget is too loose to catch regressions.
        if !(budget / 2..=budget).contains(&used) {
            missed.push(label);
        }
    }
    assert!(
        missed.is_empty(),
        "above the budget, or below half of it: {missed:?}"
    );
}

/// Runs `work`. Callgrind counts only the instructions inside this function.
#[inline(never)]
pub(crate) fn counted<T>(work: impl FnOnce() -> T) -> T {
    std::hint::black_box(work())
}

/// Ends one measurement. Whenever this function is called, Callgrind writes the instruction count to a file and resets
/// the count.
#[inline(never)]
pub(crate) fn end_part() {
    std::hint::black_box(INSIDE);
}
