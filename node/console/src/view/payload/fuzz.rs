//! Fuzzes the indentation of payloads.

use pushrail_fuzzer::Fuzzer;

use super::*;

#[test]
fn indenting_changes_only_whitespace() {
    let is_visible = |byte: &u8| !byte.is_ascii_whitespace();

    Fuzzer::new([r#"{"a":[{"b":1.0},[],"\\\" }"],"c":null}"#])
        .with_cases(200)
        .with_memory_limit(64 * 1024, 4 * GROWTH_MAX)
        .run_text(|json| {
            if let Some(indented) = indent_json(json) {
                assert!(
                    indented
                        .bytes()
                        .filter(is_visible)
                        .eq(json.bytes().filter(is_visible))
                );
            }
        });
}
