//! A webhook receiver that responds with 200 and records when each event first arrives.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::{BodyExt as _, Empty, Limited};
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response};
use hyper_util::rt::TokioIo;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use crate::bench::failed;
use crate::error::CliError;

/// How a payload begins.
const HEAD: &str = r#"{"number":"#;
const BODY_BYTES_MAX: usize = 1024 * 1024;
/// After so long without an arrival the rest counts as missing.
const SILENCE_MAX: Duration = Duration::from_secs(30);

/// A running receiver; it stops when it is dropped.
pub(super) struct Receiver {
    pub(super) address: SocketAddr,
    arrivals: Arc<Mutex<Arrivals>>,
    _serving: AbortOnDropHandle<()>,
}

#[derive(Default)]
struct Arrivals {
    /// When each event was published, by its number; `None` once it has arrived.
    published: Vec<Option<Instant>>,
    /// In the order of arrival.
    latencies: Vec<Duration>,
}

impl Receiver {
    pub(super) async fn start(address: SocketAddr) -> Result<Self, CliError> {
        let tried = format!("listen on {address}");
        let listener = TcpListener::bind(address).await.map_err(failed(&tried))?;
        let arrivals = Arc::default();
        Ok(Self {
            address: listener.local_addr().map_err(failed(tried))?,
            _serving: AbortOnDropHandle::new(tokio::spawn(serve(listener, Arc::clone(&arrivals)))),
            arrivals,
        })
    }

    /// Notes that an event is published now, and returns the beginning of its payload.
    pub(super) fn expect(&self) -> String {
        let published = &mut lock(&self.arrivals).published;
        published.push(Some(Instant::now()));
        format!("{HEAD}{}", published.len() - 1)
    }

    /// The number of events that have arrived.
    pub(super) fn arrived(&self) -> usize {
        lock(&self.arrivals).latencies.len()
    }

    /// The times from call to arrival, without the first `skipped`.
    pub(super) fn latencies(&self, skipped: usize) -> Vec<Duration> {
        lock(&self.arrivals).latencies[skipped..].to_vec()
    }

    /// Waits until all published events have arrived.
    pub(super) async fn await_all(&self) -> Result<(), CliError> {
        let all = lock(&self.arrivals).published.len();
        let (mut arrived, mut since) = (self.arrived(), Instant::now());
        while arrived < all {
            tokio::time::sleep(Duration::from_millis(5)).await;
            if self.arrived() > arrived {
                (arrived, since) = (self.arrived(), Instant::now());
            } else if since.elapsed() > SILENCE_MAX {
                let wrong = format!(
                    "{arrived} of {all} arrived at {}, then none for {SILENCE_MAX:?}",
                    self.address
                );
                return Err(CliError::failed("receive the events", wrong)
                    .advising("--listen must be an address that all nodes reach, within their delivery.allowed_networks"));
            }
        }
        Ok(())
    }
}

async fn serve(listener: TcpListener, arrivals: Arc<Mutex<Arrivals>>) {
    let mut connections = tokio::task::JoinSet::new();
    while let Ok((stream, _)) = listener.accept().await {
        let arrivals = Arc::clone(&arrivals);
        let service = service_fn(move |request| answer(request, Arc::clone(&arrivals)));
        connections.spawn(http1::Builder::new().serve_connection(TokioIo::new(stream), service));
    }
}

async fn answer(
    request: Request<Incoming>,
    arrivals: Arc<Mutex<Arrivals>>,
) -> Result<Response<Empty<Bytes>>, Infallible> {
    let body = Limited::new(request.into_body(), BODY_BYTES_MAX).collect().await;
    let mut arrivals = lock(&arrivals);
    if let Some(number) = body.ok().and_then(|body| number_of(&body.to_bytes()))
        && let Some(published) = arrivals.published.get_mut(number).and_then(Option::take)
    {
        arrivals.latencies.push(published.elapsed());
    }
    Ok(Response::default())
}

fn number_of(payload: &[u8]) -> Option<usize> {
    let digits = payload
        .strip_prefix(HEAD.as_bytes())?
        .split(|byte| *byte == b',')
        .next()?;
    str::from_utf8(digits).ok()?.parse().ok()
}

fn lock(arrivals: &Mutex<Arrivals>) -> MutexGuard<'_, Arrivals> {
    arrivals.lock().unwrap_or_else(PoisonError::into_inner)
}
