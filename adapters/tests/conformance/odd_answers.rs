//! Tests responses that violate HTTP/1 but that browsers accept. The client must use the status of such a response, and
//! must not send the event again.

use std::io::Write;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use flate2::Compression;
use flate2::write::GzEncoder;
use pushrail_adapters::registry;
use pushrail_model::outcome::Outcome;
use pushrail_model::time::Span;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use crate::support::{Answer, Receiver, SECRET, destination, dispatch, listen, net, response, send, webhook};
use crate::webhook::outcome;

/// Sends two events to a receiver that gives this response, and asserts that each is delivered with one request.
/// Returns the connection that each request used.
async fn deliver_two(answer: Answer) -> Vec<usize> {
    let receiver = Receiver::start({
        let answer = answer.clone();
        move |_| answer.clone()
    })
    .await;
    let link = webhook(&receiver.url(), &net());
    for _ in 0..2 {
        let reply = send(&*link).await;
        assert_eq!(outcome(&reply), Outcome::Delivered, "{answer:?}: {reply:?}");
        assert_eq!(reply.observed.status, Some(200), "{answer:?}");
        assert_eq!(reply.observed.remote, receiver.address.to_string());
    }
    let connections: Vec<usize> = receiver.seen().iter().map(|seen| seen.connection).collect();
    assert_eq!(connections.len(), 2, "{answer:?}");
    connections
}

#[tokio::test]
async fn odd_header_lines_are_passed_over_and_the_connection_is_used_again() {
    let many: String = (0..900).map(|number| format!("x-{number}: y\r\n")).collect();
    let long = format!("x-long: {}\r\n", "y".repeat(100 * 1024));
    for headers in [
        "Server : x\r\n",
        "Server\t: x\r\n",
        "PHP Warning:  something is deprecated in /srv/a.php on line 7\r\n",
        "this is no header\r\n",
        ": no name\r\n",
        "x-folded: a\r\n b\r\n\tc\r\n",
        "x-control: a\x01b\r\n",
        "x-größe: ä\r\n",
        "content-length: 0\r\n",
        "x-bare: y\n",
        &many,
        &long,
    ] {
        let connections = deliver_two(Answer::Whole(response(200, headers, b""))).await;

        assert_eq!(connections, [0, 0], "{headers:.80}");
    }
}

#[tokio::test]
async fn a_status_line_that_can_be_read_counts_whatever_is_odd_about_the_rest() {
    let many: String = (0..5000).map(|number| format!("x-{number}: y\r\n")).collect();
    for answer in [
        &format!("HTTP/1.1 200 OK\r\n{many}\r\n"),
        "HTTP/1.1 200\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 200 été\ncontent-length: 0\n\n",
        "HTTP/1.1 200\tOK\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1  200  OK\r\ncontent-length: 0\r\n\r\n",
        "http/1.1 200 ok\r\ncontent-length: 0\r\n\r\n",
        "HTTP/2 200\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 200 OK\r\r\ncontent-length: 0\r\r\n\r\r\n",
        "HTTP/1.1 200 OK\r\nx: a\0b\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 200 OK\r\nx: a\rb\r\ncontent-length: 0\r\n\r\n",
        "HTTP/1.1 200 OK\r\n folded from nowhere\r\ncontent-length:\r\n 0\r\n\r\n",
        "HTTP/1.1 200 OK\r\ncontent-length: many\r\n\r\nok",
        "HTTP/1.1 200 OK\r\ncontent-length: 2\r\ncontent-length: 3\r\n\r\nok",
        "HTTP/1.1 200 OK\r\ncontent-length: 1\r\n\r\nok",
        "HTTP/1.0 200 OK\r\ntransfer-encoding: chunked\r\n\r\n2\r\nok\r\n0\r\n\r\n",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: chunked\r\n\r\nno chunk\r\n",
        "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 102 Busy\r\nno header\r\n\r\nHTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n",
    ] {
        deliver_two(Answer::Whole(answer.into())).await;
    }
}

#[tokio::test]
async fn an_answer_that_ends_with_its_connection_counts_too() {
    for answer in [
        "HTTP/1.0 200 OK\r\n\r\nok",
        "HTTP/1.1 200 OK\r\n\r\nok",
        "HTTP/1.1 200 OK\r\ntransfer-encoding: identity\r\n\r\nok",
        "HTTP/1.1 200 OK\r\ncontent-length: 10\r\n\r\nok",
        "HTTP/1.1 200 OK\r\n",
        "HTTP/1.1 200 OK\r\ncontent-type: text/pl",
    ] {
        deliver_two(Answer::Cut(answer)).await;
    }
}

#[tokio::test]
async fn a_failure_that_is_oddly_written_keeps_its_wait_and_its_words() {
    let answer = "HTTP/1.1 503 Busy\r\nretry-after : 7\r\ncontent-length: unknown\r\n\r\ncome back later";
    let receiver = Receiver::start(move |_| Answer::Cut(answer)).await;

    let reply = send(&*webhook(&receiver.url(), &net())).await;

    assert_eq!(reply.observed.status, Some(503));
    assert_eq!(reply.observed.retry_after, Some(Span::from_secs(7)));
    assert_eq!(reply.observed.excerpt, b"come back later".as_slice());
}

#[tokio::test]
async fn a_receiver_that_answers_before_it_has_read_the_whole_event_is_heard() {
    let listener = listen().await;
    let url = format!("http://{}/", listener.local_addr().unwrap());
    let posted = Arc::<AtomicUsize>::default();
    let count = Arc::clone(&posted);
    tokio::spawn(async move {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            count.fetch_add(1, Ordering::Relaxed);
            stream.read_exact(&mut [0; 64]).await.unwrap();
            // The request has not been read completely, so closing the socket resets the connection right after the
            // response.
            stream.write_all(&response(200, "", b"enough")).await.unwrap();
        }
    });
    let link = webhook(&url, &net());
    // The body is larger than both socket buffers together.
    let body = vec![b'x'; 16 * 1024 * 1024].leak();

    for _ in 0..20 {
        let reply = link.send(&[dispatch(body)]).await;
        assert_eq!(outcome(&reply), Outcome::Delivered, "{reply:?}");
    }

    assert_eq!(posted.load(Ordering::Relaxed), 20);
}

#[tokio::test]
async fn a_compressed_answer_is_kept_as_text_and_without_the_credential() {
    let mut packed = GzEncoder::new(Vec::new(), Compression::default());
    packed.write_all(b"no order for Bearer 3f0a9c1be7").unwrap();
    let packed = packed.finish().unwrap();
    let receiver =
        Receiver::start(move |_| Answer::Whole(response(500, "content-encoding: gzip\r\n", &packed))).await;
    let settings = format!(r#"{{"url":"{}"}}"#, receiver.url());
    let credential = format!(r#"{{"secret":"{SECRET}","headers":{{"authorization":"Bearer 3f0a9c1be7"}}}}"#);
    let link = registry::open(&destination("webhook", &settings, &credential), &net()).unwrap();

    let reply = send(&*link).await;

    assert_eq!(reply.observed.excerpt, b"no order for ***".as_slice());
}
