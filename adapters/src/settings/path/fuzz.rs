//! Fuzzes the parser of paths, and the search for fields in payloads.

use pushrail_fuzzer::{Fuzzer, json_nested_in_strings};
use pushrail_model::json;

use super::*;

#[test]
fn parses_any_path_within_limits() {
    Fuzzer::new(["payload.order.total", r#"payload[0]["a.\u0062"].1"#]).run_text(|text| {
        if let Ok(path) = PayloadPath::parse(text) {
            assert!((1..=STEPS_MAX).contains(&path.steps.len()));
            drop(path.find_in_payload(br#"[{"a.b":[1,2]}]"#));
        }
    });
}

#[test]
fn path_lookup_matches_json_pointer() {
    let samples = [
        r#"{"a":{"b":[1.5,{"c":"x\n"}],"d":true},"e":null}"#.to_owned(),
        json_nested_in_strings(200),
    ];
    let pointers = ["/a", "/a/b/0", "/a/b/1/c", "/a/d", "/e"];
    let paths =
        pointers.map(|pointer| PayloadPath::parse(&format!("payload{}", pointer.replace('/', "."))).unwrap());

    Fuzzer::new(samples)
        .with_cases(200)
        .with_memory_limit(1024 * 1024, 400)
        .run(|payload| {
            let found = find_all_in_payload(payload, paths.iter().map(Some));
            let Ok(document) = json::parse(payload) else {
                return;
            };
            for (pointer, found) in pointers.iter().zip(found) {
                let found = found.map(|found| json::parse(found.to_json().as_bytes()).unwrap());
                assert_eq!(
                    found.as_ref(),
                    document.pointer(pointer).filter(|value| !value.is_null())
                );
            }
        });
}
