//! Tests that a destination cannot reach the internal network through a URL's notation, a DNS change or a redirect.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use pushrail_adapters::adapter::SendFault;
use pushrail_adapters::net::{DnsSource, OutboundNetwork};
use pushrail_adapters::registry;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use tokio::net::TcpListener;

use crate::fake_dns::resolve_with;
use crate::support::{
    MockReceiver, SECRET, ScriptedResponse, destination, open_webhook, response_bytes, send_sample_event,
    test_network_with,
};
use crate::webhook::{class_and_cause, classify_result};

/// Returns an `OutboundNetwork` that allows only public addresses, and resolves one name to loopback.
fn public_only_network() -> OutboundNetwork {
    test_network_with(|config| {
        config.allowed_networks.clear();
        let known = [("hooks.example".to_owned(), vec![Ipv4Addr::LOCALHOST.into()])];
        config.names = DnsSource::Static(known.into());
    })
}

#[tokio::test]
async fn blocks_private_address_in_any_notation() {
    let receiver = MockReceiver::start_with_status(200, "").await;
    let port = receiver.address.port();
    let net = public_only_network();
    // Each case is a host as written in the URL, and the address that the guard reports.
    for (host, address) in [
        ("127.0.0.1", "127.0.0.1"),
        ("127.1", "127.0.0.1"),
        ("127.0.1", "127.0.0.1"),
        ("127.0.0.1.", "127.0.0.1"),
        ("2130706433", "127.0.0.1"),
        ("017700000001", "127.0.0.1"),
        ("0x7f000001", "127.0.0.1"),
        ("0x7f.1", "127.0.0.1"),
        ("0x7F.0x0.0x0.0x1", "127.0.0.1"),
        ("0177.0.0.01", "127.0.0.1"),
        ("%31%32%37.0.0.1", "127.0.0.1"),
        ("１２７.０.０.１", "127.0.0.1"),
        ("127。0。0。1", "127.0.0.1"),
        ("①②⑦.⓪.⓪.①", "127.0.0.1"),
        ("0", "0.0.0.0"),
        ("0.0.0.0", "0.0.0.0"),
        ("10.0.0.1", "10.0.0.1"),
        ("100.64.0.1", "100.64.0.1"),
        ("100.100.100.200", "100.100.100.200"),
        ("169.254.169.254", "169.254.169.254"),
        ("2852039166", "169.254.169.254"),
        ("0xa9fea9fe", "169.254.169.254"),
        ("0251.0376.0251.0376", "169.254.169.254"),
        ("169.254.43518", "169.254.169.254"),
        ("192.168.0.1", "192.168.0.1"),
        ("198.18.0.1", "198.18.0.1"),
        ("224.0.0.1", "224.0.0.1"),
        ("255.255.255.255", "255.255.255.255"),
        ("[::]", "::"),
        ("[::1]", "::1"),
        ("[0:0:0:0:0:0:0:1]", "::1"),
        ("[::ffff:127.0.0.1]", "::ffff:127.0.0.1"),
        ("[::ffff:7f00:1]", "::ffff:127.0.0.1"),
        ("[::ffff:a9fe:a9fe]", "::ffff:169.254.169.254"),
        ("[::127.0.0.1]", "::7f00:1"),
        ("[::ffff:0:127.0.0.1]", "::ffff:0:7f00:1"),
        ("[64:ff9b::127.0.0.1]", "64:ff9b::7f00:1"),
        ("[64:ff9b::a9fe:a9fe]", "64:ff9b::a9fe:a9fe"),
        ("[64:ff9b:1::10.0.0.1]", "64:ff9b:1::a00:1"),
        ("[2001::7f00:1]", "2001::7f00:1"),
        ("[2002:7f00:1::]", "2002:7f00:1::"),
        ("[2002:a9fe:a9fe::1]", "2002:a9fe:a9fe::1"),
        ("[fd00:ec2::254]", "fd00:ec2::254"),
        ("[fe80::1]", "fe80::1"),
        ("[fec0::1]", "fec0::1"),
        ("[ff02::1]", "ff02::1"),
        // For a host name, the guard checks the address that the name currently resolves to.
        ("hooks.example", "127.0.0.1"),
        ("HOOKS.example", "127.0.0.1"),
    ] {
        let reply = send_sample_event(&*open_webhook(&format!("http://{host}:{port}/"), &net)).await;

        assert_eq!(reply.fault, Some(SendFault::AddressRefused), "{host}: {reply:?}");
        assert_eq!(class_and_cause(&reply), (FailureClass::Permanent, Cause::Missing));
        let expected = format!(": {address} is not a public address");
        assert!(reply.observed.detail.contains(&expected), "{host}: {reply:?}");
    }
    assert_eq!(receiver.requests().len(), 0);
}

#[test]
fn rejects_url_with_disguised_host() {
    for (url, reason) in [
        ("http://1.1.1.1@127.0.0.1/", "user name"),
        ("http://example.com@169.254.169.254/", "user name"),
        ("http://example.com:80@127.0.0.1/", "user name"),
        ("http://:x@127.0.0.1/", "user name"),
        ("http://[fe80::1%25eth0]/", "not a URL"),
        ("http://127.0.0.256/", "not a URL"),
        ("http://0x7f.0.0.0.1/", "not a URL"),
        ("http://127.0.0.1%00.example.com/", "not a URL"),
        ("http://${HOOK_HOST}/hook", "`${hook_host}` is not a valid host"),
        ("gopher://127.0.0.1/", "http://"),
        ("file:///etc/passwd", "http://"),
    ] {
        let settings = format!(r#"{{"url":"{url}"}}"#);
        let credential = format!(r#"{{"secret":"{SECRET}"}}"#);

        let invalid = registry::open_destination_client(
            &destination("webhook", &settings, &credential),
            &public_only_network(),
        )
        .err()
        .unwrap_or_else(|| panic!("{url} was taken"));

        assert_eq!(invalid[0].field, "settings.url", "{url}");
        assert!(invalid[0].reason.contains(reason), "{url}: {}", invalid[0].reason);
    }
}

#[tokio::test]
async fn reaches_allowed_network_by_host_name() {
    let receiver = MockReceiver::start_with_status(200, "").await;
    let port = receiver.address.port();
    let open = test_network_with(|config| {
        let known = [("hooks.example".to_owned(), vec![Ipv4Addr::LOCALHOST.into()])];
        config.names = DnsSource::Static(known.into());
    });

    let reply = send_sample_event(&*open_webhook(&format!("http://hooks.example:{port}/"), &open)).await;

    assert_eq!(classify_result(&reply), Outcome::Delivered);
    let host = format!("hooks.example:{port}");
    assert_eq!(receiver.requests()[0].header("host"), Some(host.as_str()));
}

#[tokio::test]
async fn blocked_network_overrides_allow_list() {
    let receiver = MockReceiver::start_with_status(200, "").await;
    let port = receiver.address.port();
    for (rejected, host) in [
        ("127.0.0.1/32", "127.0.0.1"),
        ("127.0.0.1/32", "hooks.example"),
        ("::ffff:127.0.0.0/104", "127.0.0.1"),
    ] {
        let net = test_network_with(|config| {
            config.refused_networks = vec![rejected.parse().unwrap()];
            let known = [("hooks.example".to_owned(), vec![Ipv4Addr::LOCALHOST.into()])];
            config.names = DnsSource::Static(known.into());
        });

        let reply = send_sample_event(&*open_webhook(&format!("http://{host}:{port}/"), &net)).await;

        assert_eq!(reply.fault, Some(SendFault::AddressRefused), "{reply:?}");
        assert!(
            reply.observed.detail.contains("127.0.0.1 is in refused_networks"),
            "{reply:?}"
        );
    }
    assert_eq!(receiver.requests().len(), 0);
}

#[tokio::test]
async fn falls_back_to_ipv4_past_dead_ipv6() {
    let receiver = MockReceiver::start_with_status(200, "").await;
    let port = receiver.address.port();
    let net = test_network_with(|config| {
        config.allowed_networks.push("::1/128".parse().unwrap());
        // Nothing listens on this port over IPv6.
        let mut addresses: Vec<IpAddr> = vec![Ipv6Addr::LOCALHOST.into(); 40];
        addresses.push(Ipv4Addr::LOCALHOST.into());
        config.names = DnsSource::Static([("hooks.example".to_owned(), addresses)].into());
    });

    let reply = send_sample_event(&*open_webhook(&format!("http://hooks.example:{port}/"), &net)).await;

    assert_eq!(classify_result(&reply), Outcome::Delivered, "{reply:?}");
}

const ALLOWED_ADDRESS: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);
const BLOCKED_ADDRESS: Ipv4Addr = Ipv4Addr::LOCALHOST;

/// Starts two receivers on the same port, one at an allowed address and one at a blocked address. Both close their
/// connections, so every request has to connect again.
async fn start_allowed_and_blocked_receivers() -> (MockReceiver, MockReceiver) {
    let closing = |_: &_| ScriptedResponse::Complete(response_bytes(200, "connection: close\r\n", b""));
    loop {
        let bad = MockReceiver::start(closing).await;
        if let Ok(listener) = TcpListener::bind((ALLOWED_ADDRESS, bad.address.port())).await {
            return (MockReceiver::start_on(listener, closing), bad);
        }
    }
}

fn rebinding_network(
    resolve: impl Fn(usize) -> Vec<IpAddr> + Send + Sync + 'static,
) -> (OutboundNetwork, Arc<AtomicUsize>) {
    let lookup_count = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&lookup_count);
    let net = test_network_with(|config| {
        config.allowed_networks = vec!["127.0.0.2/32".parse().unwrap()];
        config.names = resolve_with(move |_| resolve(counted.fetch_add(1, Ordering::SeqCst)));
    });
    (net, lookup_count)
}

#[tokio::test]
async fn dns_rebinding_cannot_bypass_guard() {
    let (good, bad) = start_allowed_and_blocked_receivers().await;
    // The first lookup returns the allowed address, and all later ones return the blocked address.
    let (net, lookup_count) = rebinding_network(|times| {
        vec![if times == 0 {
            ALLOWED_ADDRESS.into()
        } else {
            BLOCKED_ADDRESS.into()
        }]
    });
    let link = open_webhook(&format!("http://hooks.example:{}/", good.address.port()), &net);

    let first = send_sample_event(&*link).await;
    let second = send_sample_event(&*link).await;

    assert_eq!(classify_result(&first), Outcome::Delivered, "{first:?}");
    assert_eq!(first.observed.remote, good.address.to_string());
    assert_eq!(second.fault, Some(SendFault::AddressRefused), "{second:?}");
    assert_eq!(
        lookup_count.load(Ordering::SeqCst),
        2,
        "each dial asks once, and dials what it was told"
    );
    assert_eq!((good.requests().len(), bad.requests().len()), (1, 0));
}

#[tokio::test]
async fn connects_only_to_allowed_addresses() {
    let (good, bad) = start_allowed_and_blocked_receivers().await;
    for mixed in [
        vec![BLOCKED_ADDRESS, ALLOWED_ADDRESS],
        vec![ALLOWED_ADDRESS, BLOCKED_ADDRESS],
        vec![BLOCKED_ADDRESS, ALLOWED_ADDRESS, BLOCKED_ADDRESS],
    ] {
        let (net, _) = rebinding_network(move |_| mixed.iter().map(|address| (*address).into()).collect());
        let link = open_webhook(&format!("http://hooks.example:{}/", good.address.port()), &net);

        assert_eq!(
            classify_result(&send_sample_event(&*link).await),
            Outcome::Delivered
        );
    }
    drop(good);

    // The allowed address no longer responds, and the client must not fall back to the blocked one.
    let (net, _) = rebinding_network(|_| vec![BLOCKED_ADDRESS.into(), ALLOWED_ADDRESS.into()]);
    let reply = send_sample_event(&*open_webhook(
        &format!("http://hooks.example:{}/", bad.address.port()),
        &net,
    ))
    .await;

    assert_eq!(reply.fault, Some(SendFault::Connect), "{reply:?}");
    assert_eq!(bad.requests().len(), 0);
}

#[tokio::test]
async fn does_not_follow_redirect_to_internal_host() {
    let inside = MockReceiver::start_with_status(200, "").await;
    let to = inside.url();
    for status in [301, 302, 303, 307, 308] {
        let location = to.clone();
        let receiver = MockReceiver::start(move |_| {
            let headers = format!("location: {location}\r\nrefresh: 0;url={location}\r\n");
            ScriptedResponse::Complete(response_bytes(status, &headers, b""))
        })
        .await;

        let reply = send_sample_event(&*open_webhook(&receiver.url(), &crate::support::test_network())).await;

        assert_eq!(reply.observed.status, Some(status));
        assert_eq!(
            class_and_cause(&reply),
            (FailureClass::Permanent, Cause::Rejected)
        );
    }
    assert_eq!(inside.requests().len(), 0);
}
