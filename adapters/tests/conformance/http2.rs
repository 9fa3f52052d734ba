//! Defines HTTP/2 receivers for tests. One allows only one request at a time on each connection. The others send
//! responses that an HTTP/2 client cannot accept.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use http::{HeaderValue, Response};
use pushrail_adapters::net::OutboundNetwork;
use pushrail_model::outcome::Outcome;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio_rustls::server::TlsStream;

use crate::support::{
    MockReceiver, listen, open_webhook, response_bytes, sample_event, send_sample_event, test_network,
};
use crate::tls::{self, CERTIFICATE, acceptor};
use crate::webhook::classify_result;

/// An HTTP/2-only receiver. It responds immediately, except that a request with the body `hold` waits for `held`.
#[derive(Clone)]
pub(crate) struct Http2Receiver {
    address: SocketAddr,
    open: Arc<AtomicUsize>,
    bodies: Arc<Mutex<Vec<Vec<u8>>>>,
    pub(crate) held: Arc<Notify>,
}

impl Http2Receiver {
    pub(crate) async fn start_with_response(response: Response<()>) -> Self {
        let listener = listen().await;
        let this = Self {
            address: listener.local_addr().unwrap(),
            open: Arc::default(),
            bodies: Arc::default(),
            held: Arc::default(),
        };
        let receiver = this.clone();
        tokio::spawn(async move {
            loop {
                let (stream, _) = listener.accept().await.unwrap();
                let receiver = receiver.clone();
                let response = response.clone();
                tokio::spawn(async move {
                    receiver.open.fetch_add(1, Ordering::Relaxed);
                    receiver.serve(stream, response).await;
                    receiver.open.fetch_sub(1, Ordering::Relaxed);
                });
            }
        });
        this
    }

    async fn serve(&self, stream: TcpStream, response: Response<()>) {
        let Ok(stream) = acceptor(&[b"h2"]).accept(stream).await else {
            return;
        };
        let mut settings = h2::server::Builder::new();
        settings.max_concurrent_streams(1);
        // The handshake can fail, because the client abandons a new connection if another one is ready first.
        let Ok(mut connection) = settings.handshake::<_, bytes::Bytes>(stream).await else {
            return;
        };
        while let Some(Ok((request, mut respond))) = connection.accept().await {
            let receiver = self.clone();
            let response = response.clone();
            tokio::spawn(async move {
                let mut body = request.into_body();
                let mut read = Vec::new();
                while let Some(chunk) = body.data().await {
                    // The client cancelled the request.
                    let Ok(chunk) = chunk else { return };
                    read.extend_from_slice(&chunk);
                }
                receiver.bodies.lock().unwrap().push(read.clone());
                if read == b"hold" {
                    receiver.held.notified().await;
                }
                // The client may have disconnected.
                respond.send_response(response, true).ok();
            });
        }
    }

    pub(crate) fn url(&self) -> String {
        format!("https://hooks.example:{}/", self.address.port())
    }

    pub(crate) fn net(&self) -> OutboundNetwork {
        tls::network_trusting(&[CERTIFICATE], "hooks.example")
    }

    /// Returns the number of connections that the client has not closed.
    pub(crate) fn open_connections(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }

    /// Returns the bodies of the requests that arrived completely.
    pub(crate) fn bodies(&self) -> Vec<Vec<u8>> {
        self.bodies.lock().unwrap().clone()
    }
}

#[tokio::test]
async fn header_size_limit_matches_http1() {
    let long = |bytes| HeaderValue::from_str(&"x".repeat(bytes)).unwrap();
    let over_http1 = MockReceiver::start(move |_| {
        let header = format!("x-long: {}\r\n", "x".repeat(300 * 1024));
        crate::support::ScriptedResponse::Complete(response_bytes(200, &header, b""))
    })
    .await;
    assert_eq!(
        classify_result(&send_sample_event(&*open_webhook(&over_http1.url(), &test_network())).await),
        Outcome::Delivered
    );

    for (bytes, is_accepted) in [(300 * 1024, true), (4 * 1024 * 1024, false)] {
        let response = Response::builder().header("x-long", long(bytes));
        let receiver = Http2Receiver::start_with_response(response.body(()).unwrap()).await;

        let reply = send_sample_event(&*open_webhook(&receiver.url(), &receiver.net())).await;

        assert_eq!(
            classify_result(&reply) == Outcome::Delivered,
            is_accepted,
            "{reply:?}"
        );
    }
}

/// An HTTP/2 response that the client cannot use as a result. The frames are built manually, because no HTTP/2
/// library would send the `Upgrade` variant.
#[derive(Clone, Copy, Debug)]
enum Http2Quirk {
    /// `:status: 200` with `upgrade: h2`, which is a connection-specific header.
    Upgrade,
    /// A stream reset with the code `HTTP_1_1_REQUIRED`.
    Http1Required,
    /// A stream reset with the code `REFUSED_STREAM`.
    Refused,
    /// Status 200 for the first request, and then an invalid frame, for which the client ends the connection.
    LaterInvalidFrame,
}

impl Http2Quirk {
    fn frame(self, stream: [u8; 4]) -> Vec<u8> {
        let (kind, flags, payload): (u8, u8, &[u8]) = match self {
            Self::Upgrade => (1, 0x5, b"\x88\x00\x07upgrade\x02h2"),
            Self::Http1Required => (3, 0, &[0, 0, 0, 0xd]),
            Self::Refused => (3, 0, &[0, 0, 0, 7]),
            Self::LaterInvalidFrame if stream == [0, 0, 0, 1] => (1, 0x5, b"\x88"),
            Self::LaterInvalidFrame => (6, 0, &[0]),
        };
        let length = u8::try_from(payload.len()).unwrap();
        [&[0, 0, length, kind, flags], &stream[..], payload].concat()
    }
}

type RequestLog = Arc<Mutex<Vec<(&'static str, Vec<u8>)>>>;

/// Starts a receiver that responds with `quirk` over HTTP/2 and normally over HTTP/1.1. It records each request's
/// protocol and body in `seen`.
async fn start_quirky_receiver(quirk: Http2Quirk, seen: RequestLog) -> SocketAddr {
    let listener = listen().await;
    let address = listener.local_addr().unwrap();
    tokio::spawn(async move {
        loop {
            let (stream, _) = listener.accept().await.unwrap();
            let seen = Arc::clone(&seen);
            tokio::spawn(async move {
                let stream = acceptor(&[b"h2", b"http/1.1"]).accept(stream).await.unwrap();
                // Errors are ignored, because the client may close a connection at any time.
                match stream.get_ref().1.alpn_protocol() {
                    Some(b"h2") => serve_quirky_http2(stream, quirk, &seen).await.ok(),
                    _ => serve_http1(stream, &seen).await.ok(),
                }
            });
        }
    });
    address
}

async fn serve_quirky_http2(
    mut stream: TlsStream<TcpStream>,
    quirk: Http2Quirk,
    seen: &RequestLog,
) -> std::io::Result<()> {
    let mut preface = [0; 24];
    stream.read_exact(&mut preface).await?;
    stream.write_all(&[0, 0, 0, 4, 0, 0, 0, 0, 0]).await?;
    loop {
        let mut head = [0; 9];
        stream.read_exact(&mut head).await?;
        let [a, b, c, kind, flags, id @ ..] = head;
        let mut payload = vec![0; u32::from_be_bytes([0, a, b, c]) as usize];
        stream.read_exact(&mut payload).await?;
        match (kind, flags & 1) {
            // Acknowledge the client's SETTINGS frame.
            (4, 0) => stream.write_all(&[0, 0, 0, 4, 1, 0, 0, 0, 0]).await?,
            // This is the last DATA frame of a body.
            (0, 1) => {
                seen.lock().unwrap().push(("HTTP/2", payload));
                stream.write_all(&quirk.frame(id)).await?;
            }
            _ => {}
        }
    }
}

async fn serve_http1(mut stream: TlsStream<TcpStream>, seen: &RequestLog) -> std::io::Result<()> {
    let mut buffer = Vec::new();
    while let Some(request) = crate::support::read_request(&mut stream, &mut buffer, 0).await? {
        seen.lock().unwrap().push(("HTTP/1.1", request.body));
        stream.write_all(&response_bytes(200, "", b"")).await?;
    }
    Ok(())
}

#[tokio::test]
async fn remembers_fallback_to_http1() {
    for (quirk, tries) in [
        (Http2Quirk::Upgrade, 1),
        (Http2Quirk::Http1Required, 1),
        (Http2Quirk::Refused, 2),
    ] {
        let seen = RequestLog::default();
        let address = start_quirky_receiver(quirk, Arc::clone(&seen)).await;
        let url = format!("https://hooks.example:{}/", address.port());
        let link = open_webhook(&url, &tls::network_trusting(&[CERTIFICATE], "hooks.example"));

        for body in [b"1", b"2", b"3"] {
            let reply = link.send(&[sample_event(body)]).await;
            assert_eq!(
                classify_result(&reply),
                Outcome::Delivered,
                "{quirk:?}: {reply:?}"
            );
        }

        let mut expected = vec![("HTTP/2", b"1".to_vec()); tries];
        expected.extend([b"1", b"2", b"3"].map(|body| ("HTTP/1.1", body.to_vec())));
        assert_eq!(*seen.lock().unwrap(), expected, "{quirk:?}");
    }
}

#[tokio::test]
async fn no_resend_after_invalid_frame() {
    let seen = RequestLog::default();
    let address = start_quirky_receiver(Http2Quirk::LaterInvalidFrame, Arc::clone(&seen)).await;
    let url = format!("https://hooks.example:{}/", address.port());
    let link = open_webhook(&url, &tls::network_trusting(&[CERTIFICATE], "hooks.example"));
    assert_eq!(send_sample_event(&*link).await.fault, None);

    let reply = send_sample_event(&*link).await;

    assert!(reply.fault.is_some(), "{reply:?}");
    assert_eq!(seen.lock().unwrap().len(), 2);
}
