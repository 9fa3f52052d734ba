//! Fuzzes the restoring of digits, with a transform that rounds every number as JavaScript does.

use pushrail_fuzzer::Fuzzer;

use super::*;

fn round_numbers(json: &[u8]) -> Bytes {
    let numbers = find_numbers(json);
    let finite = numbers.iter().filter(|number| number.value.is_finite());
    replace_numbers(
        json,
        finite.map(|number| (number, format!("{:e}", number.value))),
        usize::MAX,
    )
}

#[test]
fn restoring_digits_never_changes_a_double() {
    let samples = [
        r#"{"a":99999999999999.99,"b\"":[99999999999999.98,null,{"c":-1e-400}],"d":"1.5"}"#,
        "[1.0000000000000000001,1,1E+400]\n[1.123456789012345678]",
        r#"[99999999999999.99,"{\"a\":\n99999999999999.98,\"b\":\"[\\\"\u00e4\\\",1.5]\"}"]"#,
    ];
    let doubles = |json: &[u8]| {
        find_numbers_with_embedded(json)
            .iter()
            .map(double)
            .collect::<Vec<_>>()
    };

    Fuzzer::new(samples)
        .with_cases(300)
        .with_bytes_max(4096)
        .with_memory_limit(64 * 1024, 400)
        .run_text(|payload| {
            let output = TransformOutput {
                body: round_numbers(payload.as_bytes()),
                ..TransformOutput::default()
            };
            let restored = restore_digits(payload.as_bytes(), &output, |probe| Some(round_numbers(&probe)));
            assert_eq!(
                doubles(restored.as_ref().unwrap_or(&output.body)),
                doubles(&output.body)
            );
        });
}
