//! Fuzzes the parsers of cookies and forms.

use pushrail_fuzzer::{Fuzzer, json_nested_in_strings};

use super::*;
use crate::kind_fields;

#[test]
fn cookie_token_count_is_bounded() {
    let sample = "theme=dark; pushrail-portal=a.b; pushrail-console=c.d;pushrail-portal=; x";

    Fuzzer::new([sample]).run(|input| {
        let value = HeaderValue::from_bytes(input).ok();
        let tokens = cookie_values(
            &value.map(|value| (COOKIE, value)).into_iter().collect(),
            PORTAL_COOKIE,
        );
        assert!(tokens.len() <= COOKIES_MAX);
        assert!(tokens.iter().all(|token| !token.contains(';')));
    });
}

#[test]
fn any_form_is_parsed_within_limits() {
    let sample = "n=17&ttl=30m&cause=auth&page=x&script=a%0D%0Ab+c";

    Fuzzer::new([sample])
        .with_cases(500)
        .with_memory_limit(64 * 1024, 48)
        .run(|input| {
            let params = Params::parse(input);
            drop((
                params.parse_time("n"),
                params.parse_duration("ttl"),
                params.parse_cause(),
            ));
            assert!(
                params
                    .page_query("next")
                    .bytes()
                    .all(|byte| byte.is_ascii_graphic())
            );
        });
}

#[test]
fn any_settings_are_parsed_within_limits() {
    let samples = [
        r#"{"a":[{"b":1}]}"#.to_owned(),
        format!(r#"{{"a":{}}}"#, json_nested_in_strings(200)),
    ];

    let fuzzer = Fuzzer::new(samples)
        .with_cases(100)
        .with_memory_limit(1024 * 1024, 160);
    fuzzer.run_text(|json| drop(kind_fields::parse_object(json)));
}
