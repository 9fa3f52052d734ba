//! Fuzzes the classification of scripts as expressions or programs. The fuzzer cannot measure the JavaScript engine's
//! memory, which the engine limits itself.

use pushrail_fuzzer::Fuzzer;

use super::*;
use crate::limits::{SOURCE_BYTES_MAX, cpu_time_max};
use crate::watchdog::with_cpu_limit;

fn check_classification(source: &str) {
    let kind = [ScriptKind::Filter, ScriptKind::Transform][source.len() % 2];
    if let Ok(ScriptForm::Expression(text)) =
        with_cpu_limit(cpu_time_max(0), || detect_script_form(kind, source))
    {
        assert_eq!(skip_trivia(source.strip_prefix(text).unwrap()), "");
    }
}

#[test]
fn classifies_any_source_within_limits() {
    let samples = [
        "data.total > 1 && type == 'a;b'; // why; /* not */\n;",
        "/* a */ ({ id, items: [data.a, `${time}`, /;/] });;",
        "function handler(webhook) { return webhook; }",
        "1 +; /*; x",
    ];

    let fuzzer = Fuzzer::new(samples)
        .with_cases(300)
        .with_bytes_max(SOURCE_BYTES_MAX);
    fuzzer.run_text(check_classification);
}

#[test]
fn semicolon_search_stops_at_time_limit() {
    let source = format!("1 +{} x", ";".repeat(10_000));

    Fuzzer::new([source]).with_cases(0).run_text(check_classification);
}
