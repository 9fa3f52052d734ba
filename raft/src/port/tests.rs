//! Tests which connection a full port closes, and how a port stops.

use std::io::{Read as _, Write as _};
use std::net;

use futures::FutureExt as _;

use super::usage::ConnectionGuard;
use super::*;

fn register_connection(usage: &Arc<ConnectionTracker>, holder: Option<&str>) -> ConnectionGuard {
    let registration = usage.register("127.0.0.1:1".parse().unwrap(), 16);
    if let Some(holder) = holder {
        registration.client.set_authorized_identity(holder);
    }
    registration
}

fn count_open(connections: &[ConnectionGuard]) -> usize {
    let evicted = connections
        .iter()
        .map(|connection| connection.client.wait_for_eviction().now_or_never());
    evicted.filter(Option::is_none).count()
}

#[test]
fn anonymous_clients_cannot_evict_identified() {
    let usage = ConnectionTracker::new("http");
    let identified: Vec<_> = (0..13)
        .map(|_| register_connection(&usage, Some("acme")))
        .collect();

    let anonymous: Vec<_> = (0..160).map(|_| register_connection(&usage, None)).collect();

    assert_eq!((count_open(&identified), count_open(&anonymous)), (13, 3));
    assert_eq!(count_open(&anonymous[159..]), 1, "the newest one gets its chance");
}

#[test]
fn evicts_idle_connections_of_largest_tenant() {
    let usage = ConnectionTracker::new("http");
    let modest: Vec<_> = (0..4)
        .map(|_| register_connection(&usage, Some("globex")))
        .collect();
    let busy = [register_connection(&usage, Some("acme"))];
    let _call = busy[0].client.begin_call();

    let greedy: Vec<_> = (0..160)
        .map(|_| register_connection(&usage, Some("acme")))
        .collect();

    assert_eq!(
        (count_open(&modest), count_open(&busy), count_open(&greedy)),
        (4, 1, 11)
    );
}

#[test]
fn evicts_tenant_with_most_unsent_bytes() {
    const MIB: usize = 1024 * 1024;
    let usage = ConnectionTracker::new("http");
    let modest = [register_connection(&usage, Some("globex"))];
    let greedy: Vec<_> = (0..10)
        .map(|_| register_connection(&usage, Some("acme")))
        .collect();

    let _large = modest[0].client.begin_call().track_unsent(100 * MIB);
    let unsent = greedy
        .iter()
        .map(|connection| connection.client.begin_call().track_unsent(50 * MIB));
    let _unsent: Vec<_> = unsent.collect();

    assert_eq!((count_open(&modest), count_open(&greedy)), (1, 3));
}

#[tokio::test]
async fn shutdown_serves_pending_and_drops_idle_clients() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let _silent = net::TcpStream::connect(address).unwrap();
    let mut early = net::TcpStream::connect(address).unwrap();
    early
        .write_all(b"GET /a-path-of-some-length HTTP/1.1\r\nhost: a\r\n\r\n")
        .unwrap();
    let stop = CancellationToken::new();

    stop.cancel();
    let serving = PortKind::Http.serve(listener, None, Routes::default(), stop);
    tokio::time::timeout(Duration::from_secs(8), serving)
        .await
        .unwrap();

    let mut response = String::new();
    early.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    assert!(net::TcpStream::connect(address).is_err());
}
