//! Tests the egress proxy. It must only receive tunnel requests, and only for addresses that the guard has checked.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use pushrail_adapters::adapter::SendFault;
use pushrail_adapters::net::proxy::EgressProxy;
use pushrail_adapters::net::{DnsSource, OutboundNetwork};
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy_bidirectional};
use tokio::net::TcpStream;

use crate::fake_dns::resolve_with;
use crate::support::{MockReceiver, open_webhook, send_sample_event, test_network_with};
use crate::tls::{CERTIFICATE, start_http2_receiver};
use crate::webhook::{class_and_cause, classify_result};

/// A mock proxy that records its requests. It opens each requested tunnel, unless the test gave it a fixed response to
/// send instead.
struct MockProxy {
    address: SocketAddr,
    requests: Arc<Mutex<Vec<String>>>,
}

impl MockProxy {
    async fn start(canned_response: Option<&'static str>) -> Self {
        let listener = crate::support::listen().await;
        let address = listener.local_addr().unwrap();
        let requests = Arc::new(Mutex::new(Vec::new()));
        let remembered = Arc::clone(&requests);
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                // Errors are ignored, because some tests expect the client to close the connection.
                let requests = Arc::clone(&remembered);
                tokio::spawn(async move { drop(serve_tunnel(stream, canned_response, requests).await) });
            }
        });
        Self { address, requests }
    }

    fn proxy(&self) -> EgressProxy {
        EgressProxy::parse(&format!("http://{}", self.address)).unwrap()
    }

    fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }
}

/// The mock proxy never responds to a tunnel request for this address, as if the address were unreachable.
const UNREACHABLE: Ipv4Addr = Ipv4Addr::new(127, 0, 0, 2);

async fn serve_tunnel(
    mut stream: TcpStream,
    canned_response: Option<&str>,
    requests: Arc<Mutex<Vec<String>>>,
) -> std::io::Result<()> {
    let mut head = Vec::new();
    while !head.ends_with(b"\r\n\r\n") {
        head.push(stream.read_u8().await?);
    }
    let head = String::from_utf8(head).unwrap();
    let to = head.split(' ').nth(1).unwrap().to_owned();
    requests.lock().unwrap().push(head);
    if to.starts_with(&format!("{UNREACHABLE}:")) {
        std::future::pending::<()>().await;
    }
    match canned_response {
        Some("") => std::future::pending().await,
        Some(response) => stream.write_all(response.as_bytes()).await,
        None => {
            let mut upstream = TcpStream::connect(to).await?;
            stream
                .write_all(b"HTTP/1.1 200 Connection established\r\nvia: x\r\n\r\n")
                .await?;
            copy_bidirectional(&mut stream, &mut upstream).await.map(|_| ())
        }
    }
}

fn proxied_network(proxy: EgressProxy, host: &str, allowed: &str) -> OutboundNetwork {
    test_network_with(|config| {
        config.allowed_networks = vec![allowed.parse().unwrap()];
        let known = [(host.to_owned(), vec![Ipv4Addr::LOCALHOST.into()])];
        config.names = DnsSource::Static(known.into());
        config.extra_roots = vec![CERTIFICATE.to_vec()];
        config.connect_timeout = Duration::from_secs(1);
        config.proxy = Some(proxy);
    })
}

#[tokio::test]
async fn tunnels_to_checked_ip_with_tls_host_name() {
    let mock_proxy = MockProxy::start(None).await;
    let connections = Arc::default();
    let bodies: Arc<Mutex<Vec<_>>> = Arc::default();
    let address = start_http2_receiver(connections, Arc::clone(&bodies)).await;
    let proxy = mock_proxy.proxy().with_credentials("node:hunter2").unwrap();
    let net = proxied_network(proxy, "hooks.example", "127.0.0.0/8");

    // The proxy sees only an IP address, but TLS still checks the certificate against the host name.
    let reply = send_sample_event(&*open_webhook(
        &format!("https://hooks.example:{}/", address.port()),
        &net,
    ))
    .await;

    assert_eq!(reply.observed.status, Some(204), "{reply:?}");
    assert_eq!(bodies.lock().unwrap().len(), 1);
    assert_eq!(
        reply.observed.remote,
        format!("{address} through {}", mock_proxy.address)
    );
    let expected = format!(
        "CONNECT {address} HTTP/1.1\r\nhost: {address}\r\nproxy-authorization: Basic bm9kZTpodW50ZXIy\r\n\r\n"
    );
    assert_eq!(mock_proxy.requests(), [expected]);
}

#[tokio::test]
async fn tunnels_plain_http_with_original_host() {
    let mock_proxy = MockProxy::start(None).await;
    let receiver = MockReceiver::start_with_status(200, "").await;
    let port = receiver.address.port();
    let net = proxied_network(mock_proxy.proxy(), "hooks.example", "127.0.0.0/8");
    let link = open_webhook(&format!("http://hooks.example:{port}/hooks"), &net);

    for _ in 0..3 {
        assert_eq!(
            classify_result(&send_sample_event(&*link).await),
            Outcome::Delivered
        );
    }

    let seen = receiver.requests();
    assert_eq!(seen[0].line, "POST /hooks HTTP/1.1");
    assert_eq!(
        seen[0].header("host"),
        Some(format!("hooks.example:{port}").as_str())
    );
    assert_eq!(seen[0].header("proxy-authorization"), None);
    assert_eq!(mock_proxy.requests().len(), 1, "the tunnel is used again");
}

#[tokio::test]
async fn address_guard_runs_before_proxy() {
    let mock_proxy = MockProxy::start(None).await;
    let net = proxied_network(mock_proxy.proxy(), "hooks.example", "192.0.2.0/24");
    for host in [
        "hooks.example",
        "127.0.0.1",
        "169.254.169.254",
        "[::1]",
        "2130706433",
    ] {
        let reply = send_sample_event(&*open_webhook(&format!("http://{host}/"), &net)).await;

        assert_eq!(reply.fault, Some(SendFault::AddressRefused), "{host}: {reply:?}");
    }
    let blocking = test_network_with(|config| {
        config.refused_networks = vec!["127.0.0.0/8".parse().unwrap()];
        config.proxy = Some(mock_proxy.proxy());
    });
    let rejected = send_sample_event(&*open_webhook("http://127.0.0.1/", &blocking)).await;
    assert_eq!(rejected.fault, Some(SendFault::AddressRefused), "{rejected:?}");
    let unknown = send_sample_event(&*open_webhook("http://other.example/", &net)).await;

    assert_eq!(
        unknown.fault,
        Some(SendFault::Dns),
        "the proxy resolves no name for us"
    );
    assert_eq!(mock_proxy.requests(), [] as [&str; 0]);
}

#[tokio::test]
async fn tunnel_failure_is_transient_and_explained() {
    for (response, fault, expected) in [
        (
            "HTTP/1.1 407 Proxy Authentication Required\r\n\r\n",
            SendFault::Connect,
            "407",
        ),
        (
            "HTTP/1.0 403 Forbidden\r\nx: y\r\n\r\n",
            SendFault::Connect,
            "403",
        ),
        (
            "SSH-2.0-OpenSSH\r\n\r\n",
            SendFault::Connect,
            "did not respond with HTTP",
        ),
        ("HTTP/1.1 200", SendFault::Connect, "proxy failed"),
        ("", SendFault::ConnectTimeout, "could not connect within 1s"),
    ] {
        let mock_proxy = MockProxy::start(Some(response)).await;
        let proxy = mock_proxy.proxy().with_credentials("node:hunter2").unwrap();
        let net = proxied_network(proxy, "hooks.example", "127.0.0.0/8");

        let reply = send_sample_event(&*open_webhook("http://hooks.example/", &net)).await;

        assert_eq!(reply.fault, Some(fault), "{reply:?}");
        assert_eq!(class_and_cause(&reply).0, FailureClass::Transient);
        assert!(reply.observed.detail.contains(expected), "{reply:?}");
        assert!(!reply.observed.detail.contains("hunter2"), "{reply:?}");
    }
}

#[tokio::test]
async fn unreachable_proxy_is_transient_and_named() {
    let closed = crate::support::closed_port();
    let address = closed.local_addr().unwrap();
    let proxy = EgressProxy::parse(&format!("http://{address}")).unwrap();

    let reply = send_sample_event(&*open_webhook(
        "http://hooks.example/",
        &proxied_network(proxy, "hooks.example", "127.0.0.0/8"),
    ))
    .await;

    assert_eq!(reply.fault, Some(SendFault::Connect));
    assert_eq!(class_and_cause(&reply), (FailureClass::Transient, Cause::Network));
    assert!(
        reply.observed.detail.contains(&format!("the proxy {address}")),
        "{reply:?}"
    );
}

#[tokio::test]
async fn hanging_tunnel_leaves_time_for_next_address() {
    let mock_proxy = MockProxy::start(None).await;
    let receiver = MockReceiver::start_with_status(200, "").await;
    let proxy = mock_proxy.proxy();
    let net = test_network_with(|config| {
        let addresses = vec![UNREACHABLE.into(), Ipv4Addr::LOCALHOST.into()];
        config.names = DnsSource::Static([("hooks.example".to_owned(), addresses)].into());
        config.connect_timeout = Duration::from_secs(2);
        config.proxy = Some(proxy);
    });
    let url = format!("http://hooks.example:{}/", receiver.address.port());

    let reply = send_sample_event(&*open_webhook(&url, &net)).await;

    assert_eq!(classify_result(&reply), Outcome::Delivered, "{reply:?}");
    assert_eq!(mock_proxy.requests().len(), 2);
}

#[tokio::test]
async fn resolves_proxy_name_once_per_connection() {
    let mock_proxy = MockProxy::start(Some("HTTP/1.1 403 Forbidden\r\n\r\n")).await;
    let lookups = Arc::new(Mutex::new(Vec::new()));
    let proxy = EgressProxy::parse(&format!("http://proxy.internal:{}", mock_proxy.address.port())).unwrap();
    let net = test_network_with(|config| {
        // These networks exclude the proxy's loopback address. The proxy is still reachable, because the address guard
        // does not check the proxy's own address.
        config.allowed_networks = vec!["192.0.2.0/24".parse().unwrap()];
        let requests = Arc::clone(&lookups);
        config.names = resolve_with(move |name| {
            requests.lock().unwrap().push(name.to_owned());
            match name {
                "proxy.internal" => vec![Ipv4Addr::LOCALHOST.into()],
                _ => [1, 2, 3].map(|n| Ipv4Addr::new(192, 0, 2, n).into()).into(),
            }
        });
        config.proxy = Some(proxy);
    });

    let reply = send_sample_event(&*open_webhook("http://hooks.example/", &net)).await;

    assert!(reply.observed.detail.contains("403"), "{reply:?}");
    assert_eq!(mock_proxy.requests().len(), 3);
    assert_eq!(*lookups.lock().unwrap(), ["hooks.example", "proxy.internal"]);
}
