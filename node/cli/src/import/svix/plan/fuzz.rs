//! Fuzzes the parsing and conversion of Svix's responses.

use pushrail_fuzzer::Fuzzer;

use super::*;
use crate::import::svix::objects::Page;

#[test]
fn any_svix_page_converts_within_limits() {
    let samples = [
        r#"{"done":true,"data":[{"name":"a.b","schemas":{"1":{"examples":[{"a":1}]}}}]}"#,
        r#"{"done":true,"data":[{"id":"app_1","uid":"acme","name":"Acmé","metadata":{"a":"b"}}]}"#,
        r#"{"done":true,"data":[{"id":"ep_1","url":"https://a:b%40@example.com/#c","eventTypes":["a.b"]}]}"#,
    ];
    Fuzzer::new(samples).with_memory_limit(1 << 20, 512).run(|bytes| {
        let problems = &mut Vec::new();
        if let Ok(page) = serde_json::from_slice::<Page<EventType>>(bytes) {
            page.data
                .iter()
                .for_each(|item| drop(convert_event_type(item, problems)));
        }
        if let Ok(page) = serde_json::from_slice::<Page<Application>>(bytes) {
            for item in &page.data {
                assert!(
                    convert_application(item, problems).display_name.len() <= limits::DISPLAY_NAME_BYTES_MAX
                );
            }
        }
        if let Ok(page) = serde_json::from_slice::<Page<Endpoint>>(bytes) {
            for item in &page.data {
                drop(split_url_and_basic_auth(&item.url));
                let lists = split_patterns_into_routes(item, problems);
                assert!(lists.iter().all(|list| list.len() <= limits::ROUTE_PATTERNS_MAX));
            }
        }
    });
}
