//! Connections that stall or do not read are closed on every port, and cannot use up a node's file descriptors.

use std::process::Command;
use std::time::Duration;

use futures::future::join_all;
use harness::eventually::eventually;
use harness::hostile::callers::{self, HTTP2_START};
use harness::http;
use pushrail_api::v1;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::timeout;
use tonic::Code;

use crate::auth_node::{ADMIN_KEY, AuthenticatedNode, bearer_header, create_api_key, with_key};
use crate::test_env::WAIT_TIMEOUT;
use crate::web_client::WebClient;

/// An HTTP/2 frame.
fn http2_frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags, 0, 0, 0, stream], payload].concat()
}

/// The HEADERS frame of stream 1, without compression.
fn headers_frame(ends_stream: bool, fields: &[(&str, &str)]) -> Vec<u8> {
    let text = |text: &str| [&[u8::try_from(text.len()).unwrap()], text.as_bytes()].concat();
    let fields = [(":scheme", "http"), (":authority", "localhost")]
        .iter()
        .chain(fields);
    let block: Vec<u8> = fields
        .flat_map(|(name, value)| [vec![0], text(name), text(value)].concat())
        .collect();
    http2_frame(1, 4 | u8::from(ends_stream), 1, &block)
}

/// Acknowledges HTTP/2 pings until a HEADERS frame ends the stream. Returns `false` if the connection closes first.
async fn wait_for_stream_end(mut stream: TcpStream) -> bool {
    loop {
        let mut head = [0; 9];
        if stream.read_exact(&mut head).await.is_err() {
            return false;
        }
        let mut payload = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        stream.read_exact(&mut payload).await.unwrap();
        match head[3..5] {
            [1, flags] if flags & 1 == 1 => return true,
            [6, 0] => drop(stream.write_all(&http2_frame(6, 1, 0, &payload)).await),
            _ => {}
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn closes_stalled_but_not_idle_connections() {
    let mut node = AuthenticatedNode::start().await;
    let addresses = node.env.cluster.node(1);
    let ports = [
        addresses.client_address(),
        addresses.http_address(),
        addresses.peer_address(),
    ];
    let authorization = format!("Bearer {}", node.acme);
    let send = async |port: usize, bytes: &[u8]| callers::connect_and_send(ports[port], bytes).await.unwrap();
    let idle = send(0, HTTP2_START).await;
    let mut stalled = Vec::new();
    for port in 0..ports.len() {
        for bytes in callers::partial_requests() {
            stalled.push((port, send(port, &bytes).await, bytes));
        }
    }
    let half_body = callers::raw_request(
        "POST /v1/tenants/acme/events?type=a",
        &bearer_header(&node.acme),
        100,
        b"{",
    );
    let mut half_http = send(1, &half_body).await;
    let publish = [
        (":method", "POST"),
        (":path", "/pushrail.v1.Publisher/Publish"),
        ("content-type", "application/grpc"),
        ("authorization", &authorization),
    ];
    let half_grpc = [
        HTTP2_START,
        &headers_frame(false, &publish),
        &http2_frame(0, 0, 1, b"\0\0\0\0\x09a"),
    ]
    .concat();
    let half_grpc = send(0, &half_grpc).await;
    // This client acknowledges pings, but sets its HTTP/2 flow-control window to zero, so it never receives a body.
    let get = [(":method", "GET"), (":path", "/healthz")];
    let not_reading = [
        HTTP2_START,
        &http2_frame(4, 0, 0, &[0, 4, 0, 0, 0, 0]),
        &headers_frame(true, &get),
    ]
    .concat();
    let not_reading = send(1, &not_reading).await;
    let web_client = WebClient::new(node.http, &node.acme);
    let long_poll = web_client.call_api_ok("GET tenants/acme/events?order=oldest_first&wait=30s", "");

    let closed = join_all(stalled.into_iter().map(|(port, mut stream, bytes)| async move {
        let closed = timeout(WAIT_TIMEOUT, tokio::io::copy(&mut stream, &mut tokio::io::sink())).await;
        assert!(closed.is_ok(), "port {port}: {}", bytes.escape_ascii());
    }));
    let checks = async {
        tokio::join!(
            closed,
            timeout(WAIT_TIMEOUT, callers::read_response_head(&mut half_http)),
            timeout(WAIT_TIMEOUT, wait_for_stream_end(half_grpc)),
            timeout(WAIT_TIMEOUT, wait_for_stream_end(not_reading)),
            long_poll,
        )
    };
    let (_, half_http, half_grpc, not_reading, long_poll) = tokio::select! {
        results = Box::pin(checks) => results,
        _ = wait_for_stream_end(idle) => panic!("an idle channel that responds to pings was closed"),
    };

    assert_eq!(half_http.unwrap().unwrap().0, 408);
    assert_eq!((half_grpc, not_reading), (Ok(true), Ok(false)));
    assert_eq!(long_poll["events"], serde_json::json!([]));
}

/// Sets the soft limit on open files of a running process.
fn limit_open_files(pid: u32, limit: u32) {
    let status = Command::new("prlimit")
        .args([format!("--nofile={limit}:"), format!("--pid={pid}")])
        .status();
    assert!(status.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn bootstrap_key_is_retryable_without_fds() {
    let node = AuthenticatedNode::start().await;
    // The calls share one connection, because the node cannot accept another without a descriptor.
    let mut tenants = node.env.api().tenants();
    let mut list = async || {
        let request = with_key(v1::ListTenantsRequest::default(), ADMIN_KEY);
        tenants.list(request).await
    };
    list().await.unwrap();

    limit_open_files(node.pid, 3);
    let status = list().await.unwrap_err();
    limit_open_files(node.pid, 500);

    assert_eq!(status.code(), Code::Unavailable, "{status}");
    assert!(status.message().contains("open files"), "{status}");
    list().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn connection_flood_does_not_exhaust_fds() {
    let mut node = AuthenticatedNode::start().await;
    limit_open_files(node.pid, 500);
    let addresses = node.env.cluster.node(1);

    for port in [
        addresses.client_address(),
        addresses.http_address(),
        addresses.peer_address(),
    ] {
        let flood = async {
            let mut flood = Vec::new();
            for _ in 0..520 {
                flood.push(callers::connect_and_send(port, b"").await.unwrap());
            }
            // Once the node responds on one more connection, it has accepted all the earlier connections.
            let mut last = callers::connect_and_send(port, HTTP2_START).await.unwrap();
            timeout(WAIT_TIMEOUT, last.read_u8()).await.unwrap().unwrap();
            flood
        };
        let _flood = flood.await;

        let open = std::fs::read_dir(format!("/proc/{}/fd", node.pid))
            .unwrap()
            .count();
        assert!(open < 300, "{open} descriptors");
        node.while_publishing(async {}).await;
    }
    eventually("the closed connections are counted", WAIT_TIMEOUT, || async {
        let request = http::request(http::Method::GET, node.http, "/metrics");
        let (_, page) = http::send(request.bearer_auth(ADMIN_KEY)).await?;
        let closed = page.split_once(r#"pushrail_connections_closed_total{kind="peer",reason="limit"} "#);
        let counted = closed.is_some_and(|(_, count)| !count.starts_with('0'));
        counted.then_some(()).ok_or(page)
    })
    .await;
    node.env.cluster.assert_no_crashes();
}

#[tokio::test(flavor = "multi_thread")]
async fn authorizes_before_reading_request_body() {
    let mut node = AuthenticatedNode::start().await;
    let reader = create_api_key(node.http, "reader", "acme").await;
    let origin = "origin: http://localhost\r\n";
    let form = format!("key={reader}");
    let sign_in = callers::raw_request("POST /console/sign-in", origin, form.len(), form.as_bytes());
    let mut signed_in = callers::connect_and_send(node.http, &sign_in).await.unwrap();
    let mut head = vec![0; 2048];
    let length = signed_in.read(&mut head).await.unwrap();
    let head = String::from_utf8_lossy(&head[..length]);
    let cookie = head
        .split_once("set-cookie: ")
        .unwrap()
        .1
        .split_once(';')
        .unwrap()
        .0;
    let session = format!("{origin}cookie: {cookie}\r\n");
    let deep_query = format!("GET /v1/kinds?{}=1", ".".repeat(16_000));
    let cases = [
        (deep_query.as_str(), "", 0, 400),
        ("POST /v1/tenants", "content-encoding: gzip\r\n", 12_000, 401),
        ("POST /v1/tenants/acme/events?type=a", "", 100, 401),
        (
            "POST /v1/tenants/acme/events:batch",
            &bearer_header(&reader),
            100,
            403,
        ),
        ("POST /v1/tenants", &bearer_header(&node.acme), 100, 403),
        ("POST /console/sign-in", origin, 4097, 413),
        ("POST /console/t/acme/replay", origin, 100, 303),
        ("POST /console/t/acme/replay", &session, 100, 403),
    ];

    for (target, headers, length, expected) in cases {
        let request = callers::raw_request(target, headers, length, b"");
        let mut stream = callers::connect_and_send(node.http, &request).await.unwrap();

        let response = timeout(WAIT_TIMEOUT / 2, callers::read_response_head(&mut stream)).await;
        assert_eq!(response.expect(target).unwrap().0, expected, "{target} {headers}");
    }
    let publish = [(":method", "POST"), (":path", "/pushrail.v1.Publisher/Publish")];
    let grpc = node.env.cluster.node(1).client_address();
    let stream =
        callers::connect_and_send(grpc, &[HTTP2_START, &headers_frame(false, &publish)].concat()).await;
    assert_eq!(
        timeout(Duration::from_secs(8), wait_for_stream_end(stream.unwrap())).await,
        Ok(true)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn curl_receives_early_upload_rejection() {
    let node = AuthenticatedNode::start().await;
    let upload = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(upload.path(), vec![b'0'; 4_000_000]).unwrap();

    for version in ["--http1.1", "--http2-prior-knowledge"].repeat(3) {
        let curl = Command::new("curl")
            .args([version, "--silent", "--header", "expect:", "--data-binary"])
            .arg(format!("@{}", upload.path().display()))
            .arg(format!("http://{}/v1/tenants/acme/events?type=a", node.http))
            .output()
            .unwrap();

        let response = String::from_utf8_lossy(&curl.stdout);
        assert!(
            curl.status.success() && response.contains("API_KEY_REQUIRED"),
            "{version}: {curl:?}"
        );
    }
}
