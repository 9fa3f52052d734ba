//! Fuzzes the payloads of chat messages. Each message must stay within its service's limits, and contain no markup.

use pushrail_fuzzer::{Fuzzer, json_nested_in_strings};

use super::*;
use crate::samples::sample_event;

#[test]
fn formats_any_payload_within_limits() {
    let samples = [
        r#"{"<!here>":["<at>ann</at> {{DATE(x)}} ``` @everyone",{"a":1.50}]}"#.to_owned(),
        json!(vec!["&".repeat(600); 30]).to_string(),
        json!(vec!["\"".repeat(130); 30]).to_string(),
        "😀 text\n".repeat(50),
        json_nested_in_strings(200),
    ];
    let event_type = "_".repeat(256);
    let sample = OutgoingEvent {
        event_type: &event_type,
        ..sample_event("evt_1", b"")
    };

    Fuzzer::new(samples)
        .with_cases(200)
        .with_memory_limit(1024 * 1024, 16)
        .run(|payload| {
            let event = OutgoingEvent {
                body: Bytes::copy_from_slice(payload),
                ..sample.clone()
            };
            let [slack, teams, discord] = [ChatService::Slack, ChatService::Teams, ChatService::Discord]
                .map(|service| serde_json::from_slice::<Value>(&service.format_message(&event)).unwrap());

            for (text, max) in [
                (&slack["blocks"][0]["text"]["text"], 150),
                (&slack["blocks"][1]["text"]["text"], 3000),
                (&discord["embeds"][0]["title"], 256),
                (&discord["embeds"][0]["description"], 4096),
            ] {
                assert!((1..=max).contains(&text.as_str().unwrap().encode_utf16().count()));
            }
            let teams = teams.to_string();
            assert!(teams.encode_utf16().count() * 2 < 28_000);
            assert!(!teams.contains("<at") && !teams.contains("{{"));
            assert!(!slack.to_string().contains(['<', '>']));
            assert_eq!(discord.to_string().matches('`').count(), 6);
        });
}
