//! Tests which connection a full port closes, and how a port stops.

use std::io::{Read as _, Write as _};
use std::net;

use futures::FutureExt as _;

use super::usage::Registration;
use super::*;

fn connect(usage: &Arc<Usage>, holder: Option<&str>) -> Registration {
    let registration = usage.register("127.0.0.1:1".parse().unwrap(), 16);
    if let Some(holder) = holder {
        registration.client.identify(holder);
    }
    registration
}

fn open(connections: &[Registration]) -> usize {
    let evicted = connections.iter().map(|one| one.client.evicted().now_or_never());
    evicted.filter(Option::is_none).count()
}

#[test]
fn strangers_cannot_displace_identified_clients() {
    let usage = Usage::new("http");
    let known: Vec<_> = (0..13).map(|_| connect(&usage, Some("acme"))).collect();

    let strangers: Vec<_> = (0..160).map(|_| connect(&usage, None)).collect();

    assert_eq!((open(&known), open(&strangers)), (13, 3));
    assert_eq!(open(&strangers[159..]), 1, "the newest one gets its chance");
}

#[test]
fn the_tenant_with_the_most_connections_loses_its_idle_ones() {
    let usage = Usage::new("http");
    let modest: Vec<_> = (0..4).map(|_| connect(&usage, Some("globex"))).collect();
    let busy = [connect(&usage, Some("acme"))];
    let _call = busy[0].client.begin_call();

    let greedy: Vec<_> = (0..160).map(|_| connect(&usage, Some("acme"))).collect();

    assert_eq!((open(&modest), open(&busy), open(&greedy)), (4, 1, 11));
}

#[test]
fn the_tenant_with_the_most_unsent_bytes_loses_connections() {
    const MIB: usize = 1024 * 1024;
    let usage = Usage::new("http");
    let modest = [connect(&usage, Some("globex"))];
    let greedy: Vec<_> = (0..10).map(|_| connect(&usage, Some("acme"))).collect();

    let _large = modest[0].client.begin_call().unsent(100 * MIB);
    let unsent = greedy.iter().map(|one| one.client.begin_call().unsent(50 * MIB));
    let _unsent: Vec<_> = unsent.collect();

    assert_eq!((open(&modest), open(&greedy)), (1, 3));
}

#[tokio::test]
async fn a_request_that_arrived_before_the_stop_is_answered_and_a_silent_client_does_not_delay_it() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap();
    let _silent = net::TcpStream::connect(address).unwrap();
    let mut early = net::TcpStream::connect(address).unwrap();
    early
        .write_all(b"GET /a-path-of-some-length HTTP/1.1\r\nhost: a\r\n\r\n")
        .unwrap();
    let stop = CancellationToken::new();

    stop.cancel();
    let serving = Port::Http.serve(listener, None, Routes::default(), stop);
    tokio::time::timeout(Duration::from_secs(8), serving)
        .await
        .unwrap();

    let mut response = String::new();
    early.read_to_string(&mut response).unwrap();
    assert!(response.starts_with("HTTP/1.1 200"), "{response}");
    assert!(net::TcpStream::connect(address).is_err());
}
