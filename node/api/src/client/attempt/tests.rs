//! Tests calls to servers that are not listening, never respond, or close the connection.

use std::collections::HashMap;

use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;
use tonic::Code;
use tonic::transport::server::TcpIncoming;
use tonic_types::{ErrorDetails, StatusExt as _};

use super::*;
use crate::client::ClientOptions;
use crate::v1::{
    GetTenantRequest, NewEvent, PublishBatchRequest, PublishBatchResponse, PublishRequest, PublishResponse,
    PublishResult, Receipt, publish_result, publisher_server,
};

fn client(addresses: &[String], millis: u64, retry_mode: Patience) -> Client {
    let options = ClientOptions {
        deadline: Duration::from_millis(millis),
        patience: retry_mode,
        ..ClientOptions::default()
    };
    Client::with_options(addresses, options).unwrap()
}

/// Starts a server that accepts connections and never responds.
async fn start_silent_server() -> (String, tokio::task::JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let task = tokio::spawn(async move {
        let mut held = Vec::new();
        while let Ok((stream, _)) = listener.accept().await {
            held.push(stream);
        }
    });
    (address, task)
}

/// Starts a server that accepts connections, and closes each connection as soon as a call arrives on it.
async fn start_disconnecting_server() -> (String, tokio::task::JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let task = tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut received = Vec::new();
            while !contains_call_headers(&received)
                && stream.read_buf(&mut received).await.is_ok_and(|read| read > 0)
            {}
        }
    });
    (address, task)
}

/// Returns whether `received`, the bytes received so far on an HTTP/2 connection, includes the headers of a call.
fn contains_call_headers(received: &[u8]) -> bool {
    const PREFACE: usize = 24;
    const HEADERS: u8 = 1;
    let mut rest = received.get(PREFACE..).unwrap_or_default();
    // A frame's header has a three-byte length, a type, and five more bytes.
    while let [high, middle, low, kind, ..] = *rest {
        if kind == HEADERS {
            return true;
        }
        let length = u32::from_be_bytes([0, high, middle, low]) as usize;
        rest = rest.get(9 + length..).unwrap_or_default();
    }
    false
}

fn publish_request(key: &str) -> PublishRequest {
    PublishRequest {
        event: Some(NewEvent {
            idempotency_key: key.to_owned(),
            ..NewEvent::default()
        }),
    }
}

#[tokio::test]
async fn unreachable_error_lists_tried_addresses() {
    let client = Client::new(["127.0.0.1:1", "127.0.0.1:2"]).unwrap();

    let error = client.cluster_status(Default::default()).await.unwrap_err();

    assert!(error.certainly_not_accepted());
    let ClientError::Unreachable { tried } = error else {
        panic!("{error}");
    };
    let addresses: Vec<&str> = tried.iter().map(|attempt| attempt.address.as_str()).collect();
    assert_eq!(addresses, ["127.0.0.1:1", "127.0.0.1:2"]);
    assert!(tried[0].why.contains("refused"), "{}", tried[0].why);
}

#[tokio::test]
async fn pinned_client_retries_only_its_own_node() {
    let (first, _first_server) = start_disconnecting_server().await;
    let (second, _second_server) = start_disconnecting_server().await;
    let both = client(&[first, second.clone()], 60_000, Patience::Brief);
    let pinned = both.others().next().unwrap().pinned();

    let error = pinned.cluster_status(Default::default()).await.unwrap_err();

    let (ClientError::Unanswered { tried, .. } | ClientError::Unreachable { tried }) = &error else {
        panic!("{error}");
    };
    assert!(!tried.is_empty());
    assert!(tried.iter().all(|attempt| attempt.address == second), "{error}");
}

#[tokio::test]
async fn retries_refused_connections_until_deadline() {
    let client = client(&["127.0.0.1:1".to_owned()], 400, Patience::Whole);
    let started_at = Instant::now();

    let error = client.cluster_status(Default::default()).await.unwrap_err();

    let ClientError::Unreachable { tried } = error else {
        panic!("{error}");
    };
    assert!(tried.len() > 1, "{tried:?}");
    assert!(started_at.elapsed() >= Duration::from_millis(400));
}

#[tokio::test]
async fn silent_node_leaves_write_outcome_unknown() {
    let (address, node) = start_silent_server().await;
    let client = client(std::slice::from_ref(&address), 300, Patience::Brief);
    let started_at = Instant::now();

    let error = client.publish(publish_request("key")).await.unwrap_err();

    let ClientError::Unanswered {
        lost,
        accepted,
        tried,
    } = error
    else {
        panic!("{error}");
    };
    assert_eq!((lost, accepted), (Lost::Time, Some(Accepted::Unknown)));
    assert_eq!(
        tried[0].to_string(),
        format!("{address}: the node did not respond in time")
    );
    assert!(
        started_at.elapsed() < Duration::from_secs(5),
        "{:?}",
        started_at.elapsed()
    );
    node.abort();
}

#[tokio::test]
async fn lost_connection_retries_only_idempotent_calls() {
    let (address, node) = start_disconnecting_server().await;
    let addresses = [address, "127.0.0.1:1".to_owned()];

    let non_idempotent = client(&addresses, 1000, Patience::Brief)
        .publish(publish_request(""))
        .await;
    let idempotent = client(&addresses, 1000, Patience::Brief)
        .publish(publish_request("key"))
        .await;
    let read = client(&addresses, 1000, Patience::Brief)
        .get_tenant(GetTenantRequest::default())
        .await;

    let summarize = |outcome: ClientError| {
        let ClientError::Unanswered {
            lost,
            accepted,
            tried,
        } = outcome
        else {
            panic!("{outcome}");
        };
        (lost, accepted, tried.len())
    };
    assert_eq!(
        summarize(non_idempotent.unwrap_err()),
        (Lost::Connection, Some(Accepted::Unknown), 1)
    );
    let (lost, accepted, tries) = summarize(idempotent.unwrap_err());
    assert_eq!((lost, accepted), (Lost::Connection, Some(Accepted::Unknown)));
    assert!(tries > 1, "{tries}");
    assert_eq!(summarize(read.unwrap_err()).1, None);
    node.abort();
}

#[tokio::test]
async fn oversized_request_is_not_sent() {
    let client = client(&["127.0.0.1:1".to_owned()], 1000, Patience::Brief);
    let mut request = publish_request("key");
    request.event.as_mut().unwrap().payload = vec![0; 20 * 1024 * 1024].into();

    let error = client.publish(request).await.unwrap_err();

    assert!(error.certainly_not_accepted());
    assert!(
        matches!(
            error,
            ClientError::TooLarge {
                bytes_max: 5_242_880,
                ..
            }
        ),
        "{error}"
    );
}

#[tokio::test]
async fn brief_retry_mode_stops_after_long_wait() {
    let brief = client(&["127.0.0.1:1".to_owned()], 10_000, Patience::Brief);
    let whole = client(&["127.0.0.1:1".to_owned()], 10_000, Patience::Whole);
    let soon = Duration::from_millis(200);
    let long = Duration::from_millis(4_800);

    assert!(brief.should_start_next_round(1, true, soon));
    assert!(!brief.should_start_next_round(1, true, long));
    assert!(!brief.should_start_next_round(1, false, soon));
    assert!(whole.should_start_next_round(9, false, long));
}

#[test]
fn silent_node_leaves_time_for_others() {
    let seconds = Duration::from_secs;

    assert_eq!(per_node_timeout(seconds(10), 2), seconds(6));
    assert_eq!(per_node_timeout(seconds(10), 0), seconds(10));
}

/// A node that returns the same result for every event of a batch.
struct FixedResultPublisher(PublishResult);

#[tonic::async_trait]
impl publisher_server::Publisher for FixedResultPublisher {
    async fn publish(&self, _: Request<PublishRequest>) -> Result<Response<PublishResponse>, Status> {
        Err(Status::unimplemented(""))
    }

    async fn publish_batch(
        &self,
        request: Request<PublishBatchRequest>,
    ) -> Result<Response<PublishBatchResponse>, Status> {
        let results = request.get_ref().events.iter().map(|_| self.0.clone());
        Ok(Response::new(PublishBatchResponse {
            results: results.collect(),
        }))
    }
}

async fn start_publisher(result: publish_result::Result) -> (String, tokio::task::JoinHandle<()>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let node = FixedResultPublisher(PublishResult { result: Some(result) });
    let serving = tonic::transport::Server::builder()
        .add_service(publisher_server::PublisherServer::new(node))
        .serve_with_incoming(TcpIncoming::from(listener));
    let task = tokio::spawn(async move { serving.await.unwrap() });
    (address, task)
}

#[tokio::test]
async fn fully_failed_batch_retries_on_next_node() {
    let metadata = HashMap::from([(failure::ACCEPTED.to_owned(), "no".to_owned())]);
    let details = ErrorDetails::with_error_info("NO_QUORUM", failure::DOMAIN, metadata);
    let cut_off = Status::with_error_details(Code::Unavailable, "no quorum", details);
    let (isolated, first) =
        start_publisher(publish_result::Result::Error(failure::to_message(&cut_off))).await;
    let (healthy, second) = start_publisher(publish_result::Result::Accepted(Receipt::default())).await;
    let batch = || PublishBatchRequest {
        events: vec![NewEvent::default(); 3],
    };

    let client = client(&[isolated.clone(), healthy.clone()], 5000, Patience::Brief);
    let taken = client.publish_batch(batch()).await.unwrap();
    let rejected = Client::new([isolated]).unwrap().publish_batch(batch()).await;

    assert_eq!(taken.results.len(), 3);
    assert_eq!(client.address(), healthy, "it is tried first from now on");
    assert!(rejected.unwrap_err().certainly_not_accepted());
    first.abort();
    second.abort();
}
