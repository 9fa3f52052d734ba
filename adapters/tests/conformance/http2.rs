//! Defines HTTP/2 receivers for tests. One allows only one request at a time on each connection. Two others send
//! responses that an HTTP/2 client cannot accept.

use std::net::SocketAddr;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};

use http::{HeaderValue, Response};
use pushrail_adapters::net::Net;
use pushrail_model::outcome::Outcome;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::Notify;
use tokio_rustls::server::TlsStream;

use crate::support::{Receiver, dispatch, listen, net, response, send, webhook};
use crate::tls::{self, CERTIFICATE, acceptor};
use crate::webhook::outcome;

/// An HTTP/2-only receiver. It responds immediately, except that a request with the body `hold` waits for `held`.
#[derive(Clone)]
pub(crate) struct Http2 {
    address: SocketAddr,
    open: Arc<AtomicUsize>,
    bodies: Arc<Mutex<Vec<Vec<u8>>>>,
    pub(crate) held: Arc<Notify>,
}

impl Http2 {
    pub(crate) async fn answering(answer: Response<()>) -> Self {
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
                let (receiver, answer) = (receiver.clone(), answer.clone());
                tokio::spawn(async move {
                    receiver.open.fetch_add(1, Ordering::Relaxed);
                    receiver.serve(stream, answer).await;
                    receiver.open.fetch_sub(1, Ordering::Relaxed);
                });
            }
        });
        this
    }

    async fn serve(&self, stream: TcpStream, answer: Response<()>) {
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
            let (receiver, answer) = (self.clone(), answer.clone());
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
                respond.send_response(answer, true).ok();
            });
        }
    }

    pub(crate) fn url(&self) -> String {
        format!("https://hooks.example:{}/", self.address.port())
    }

    pub(crate) fn net(&self) -> Net {
        tls::net(&[CERTIFICATE], "hooks.example")
    }

    /// Returns the number of connections that the client has not closed.
    pub(crate) fn open(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }

    /// Returns the bodies of the requests that arrived completely.
    pub(crate) fn bodies(&self) -> Vec<Vec<u8>> {
        self.bodies.lock().unwrap().clone()
    }
}

#[tokio::test]
async fn as_many_headers_are_taken_over_http2_as_over_http1_and_no_flood() {
    let long = |bytes| HeaderValue::from_str(&"x".repeat(bytes)).unwrap();
    let over_http1 = Receiver::start(move |_| {
        let header = format!("x-long: {}\r\n", "x".repeat(300 * 1024));
        crate::support::Answer::Whole(response(200, &header, b""))
    })
    .await;
    assert_eq!(
        outcome(&send(&*webhook(&over_http1.url(), &net())).await),
        Outcome::Delivered
    );

    for (bytes, taken) in [(300 * 1024, true), (4 * 1024 * 1024, false)] {
        let answer = Response::builder().header("x-long", long(bytes));
        let receiver = Http2::answering(answer.body(()).unwrap()).await;

        let reply = send(&*webhook(&receiver.url(), &receiver.net())).await;

        assert_eq!(outcome(&reply) == Outcome::Delivered, taken, "{reply:?}");
    }
}

/// An HTTP/2 response that makes the client fall back to HTTP/1.1. The frames are built manually, because no HTTP/2
/// library would send the `Upgrade` variant.
#[derive(Clone, Copy, Debug)]
enum Strange {
    /// `:status: 200` with `upgrade: h2`, which is a connection-specific header.
    Upgrade,
    /// A stream reset with the code `HTTP_1_1_REQUIRED`.
    WantsHttp1,
}

impl Strange {
    fn frame(self, stream: [u8; 4]) -> Vec<u8> {
        let (kind, flags, payload): (u8, u8, &[u8]) = match self {
            Self::Upgrade => (1, 0x5, b"\x88\x00\x07upgrade\x02h2"),
            Self::WantsHttp1 => (3, 0, &[0, 0, 0, 0xd]),
        };
        let length = u8::try_from(payload.len()).unwrap();
        [&[0, 0, length, kind, flags], &stream[..], payload].concat()
    }
}

type Seen = Arc<Mutex<Vec<(&'static str, Vec<u8>)>>>;

/// Starts a receiver that responds with `strange` over HTTP/2 and normally over HTTP/1.1. It records each request's
/// protocol and body in `seen`.
async fn strange_receiver(strange: Strange, seen: Seen) -> SocketAddr {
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
                    Some(b"h2") => strange_http2(stream, strange, &seen).await.ok(),
                    _ => http1(stream, &seen).await.ok(),
                }
            });
        }
    });
    address
}

async fn strange_http2(
    mut stream: TlsStream<TcpStream>,
    strange: Strange,
    seen: &Seen,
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
                stream.write_all(&strange.frame(id)).await?;
            }
            _ => {}
        }
    }
}

async fn http1(mut stream: TlsStream<TcpStream>, seen: &Seen) -> std::io::Result<()> {
    let mut buffer = Vec::new();
    while let Some(request) = crate::support::request(&mut stream, &mut buffer, 0).await? {
        seen.lock().unwrap().push(("HTTP/1.1", request.body));
        stream.write_all(&response(200, "", b"")).await?;
    }
    Ok(())
}

#[tokio::test]
async fn a_receiver_that_is_better_asked_over_http1_is_asked_so_from_then_on() {
    for strange in [Strange::Upgrade, Strange::WantsHttp1] {
        let seen = Seen::default();
        let address = strange_receiver(strange, Arc::clone(&seen)).await;
        let url = format!("https://hooks.example:{}/", address.port());
        let link = webhook(&url, &tls::net(&[CERTIFICATE], "hooks.example"));

        for body in [b"1", b"2", b"3"] {
            let reply = link.send(&[dispatch(body)]).await;
            assert_eq!(outcome(&reply), Outcome::Delivered, "{strange:?}: {reply:?}");
        }

        let expected = [
            ("HTTP/2", "1"),
            ("HTTP/1.1", "1"),
            ("HTTP/1.1", "2"),
            ("HTTP/1.1", "3"),
        ];
        let expected = expected.map(|(protocol, body)| (protocol, body.as_bytes().to_vec()));
        assert_eq!(*seen.lock().unwrap(), expected, "{strange:?}");
    }
}
