//! Tests the receiver with unsigned requests.

use std::time::Duration;

use tokio::net::TcpStream;

use super::*;
use crate::http;

/// Posts without a signature; returns the status, or `None` if the connection broke.
async fn post(receiver: &WebhookReceiver, path: &str, id: &str) -> Option<String> {
    let request = http::request(Method::POST, receiver.address(), path).header("webhook-id", id);
    let response = request.body("{}").send().await.ok()?;
    Some(response.status().as_str().to_owned())
}

#[tokio::test]
async fn script_counts_requests_per_event() {
    let receiver = WebhookReceiver::start().await;
    receiver.record_senders();
    receiver.set_script("/hook", ResponseScript::fail_first(1, 500));

    for (id, status) in [("a", "500"), ("b", "500"), ("a", "200"), ("b", "200")] {
        assert_eq!(
            post(&receiver, "/hook", id).await.as_deref(),
            Some(status),
            "{id}"
        );
    }

    assert_eq!(receiver.request_count("/hook"), 4);
    assert_eq!(
        receiver.accepted_counts("/hook").into_iter().collect::<Vec<_>>(),
        [("a".to_owned(), 1), ("b".to_owned(), 1)]
    );
    assert!(
        receiver
            .requests()
            .iter()
            .all(|request| request.sender == Some(std::process::id()))
    );
}

#[tokio::test]
async fn hang_up_sends_no_response() {
    let receiver = WebhookReceiver::start().await;
    receiver.set_script("/hook", ResponseScript::hang_up_first(1));

    assert_eq!(post(&receiver, "/hook", "a").await, None);
    assert_eq!(post(&receiver, "/hook", "a").await.as_deref(), Some("200"));

    assert_eq!(receiver.requests()[0].response_status, None);
    assert_eq!(receiver.accepted_counts("/hook").get("a"), Some(&1));
}

#[tokio::test]
async fn stopped_receiver_restarts_on_same_port() {
    let receiver = WebhookReceiver::start().await;
    let address = receiver.address();

    receiver.stop_listening().await;
    let rejected = TcpStream::connect(address).await;
    receiver.start_listening().await;

    assert_eq!(
        rejected.unwrap_err().kind(),
        std::io::ErrorKind::ConnectionRefused
    );
    assert_eq!(post(&receiver, "/hook", "a").await.as_deref(), Some("200"));
}

#[tokio::test]
async fn held_requests_stay_open_until_released() {
    let receiver = Arc::new(WebhookReceiver::start().await);
    receiver.set_script("/hook", ResponseScript::hold_until_released());
    let posts: Vec<_> = ["a", "b", "c"]
        .into_iter()
        .map(|id| {
            let receiver = Arc::clone(&receiver);
            tokio::spawn(async move { post(&receiver, "/hook", id).await })
        })
        .collect();
    crate::eventually::eventually("all are open", Duration::from_secs(10), || async {
        let open = receiver.peak_concurrency("/hook");
        (open == 3).then_some(()).ok_or(format!("{open} open"))
    })
    .await;
    assert!(receiver.accepted_counts("/hook").is_empty());

    receiver.release_held();

    for post in posts {
        assert_eq!(post.await.unwrap().as_deref(), Some("200"));
    }
}
