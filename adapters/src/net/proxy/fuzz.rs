//! Fuzzes the parser of a proxy's response.

use futures::FutureExt as _;
use memchr::memmem;
use pushrail_fuzzer::Fuzzer;

use super::*;

#[test]
fn reads_response_only_to_first_empty_line() {
    let sample = "HTTP/1.1 200 Connection established\r\nvia: proxy\r\n\r\nINFO {}\r\n\r\n";

    Fuzzer::new([sample])
        .with_cases(400)
        .with_memory_limit(4 * HEAD_BYTES_MAX, 0)
        .run(|input| {
            let mut rest = input;
            let head = read_response_head(&mut rest).now_or_never().unwrap().ok();

            let end = memmem::find(input, b"\r\n\r\n").map(|at| at + 4);
            assert_eq!(
                head.as_ref().map(Vec::len),
                end.filter(|end| *end <= HEAD_BYTES_MAX)
            );
            if let Some(head) = head {
                assert_eq!(head.len() + rest.len(), input.len());
                assert!(parse_status(&head).is_none() || input.starts_with(b"HTTP/1."));
            }
        });
}
