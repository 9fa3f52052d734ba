//! A scripted webhook receiver. It responds on each path according to that path's [`Behaviour`], and records every
//! request. It verifies signatures with the Standard Webhooks reference library. The receiver can stop and restart on
//! the same port.

use std::collections::{BTreeMap, HashMap};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Instant, SystemTime};

use axum::Router;
use axum::body::Bytes;
use axum::extract::{ConnectInfo, DefaultBodyLimit, State};
use axum::http::{HeaderMap, Method, Uri};
use axum::response::Response;
use pushrail_jepsen::callers::{CallerInfo, NoDelayListener};
use standardwebhooks::Webhook;
use tokio::net::TcpListener;
use tokio::sync::watch;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;

use crate::answering::respond;
use crate::behaviour::{Answer, Behaviour, Seen};
use crate::ports::ReservedPort;

/// The result of checking a request's signature with the Standard Webhooks reference library.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Signature {
    /// The signature is valid.
    Valid,
    /// The signature is invalid, with the reason.
    Invalid(String),
    /// The signature was not checked, because the path has no secret.
    Unchecked,
}

/// A received request.
#[derive(Clone, Debug)]
pub struct Request {
    /// The method.
    pub method: Method,
    /// The path.
    pub path: String,
    /// The header `webhook-id`, empty if there was none.
    pub webhook_id: String,
    /// All headers.
    pub headers: HeaderMap,
    /// The body, byte for byte.
    pub body: Bytes,
    /// When the request was completely received.
    pub at: Instant,
    /// The wall-clock time at which the request was completely received.
    pub wall: SystemTime,
    /// The result of checking the request's signature.
    pub signature: Signature,
    /// The id of the process that sent the request. It is set only after a call to `name_senders`.
    pub sender: Option<u32>,
    /// The status of the response. It is `None` while the request is held, or if the sender disconnected.
    pub answered: Option<u16>,
}

#[derive(Default)]
struct Path {
    behaviour: Behaviour,
    secret: Option<String>,
    seen: usize,
    seen_of: HashMap<String, usize>,
    at_once: usize,
    most_at_once: usize,
}

struct Shared {
    paths: Mutex<HashMap<String, Path>>,
    log: Mutex<Vec<Request>>,
    released: watch::Sender<bool>,
    names_senders: AtomicBool,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

struct Running {
    stop: CancellationToken,
    server: JoinHandle<()>,
}

/// A receiver with its own port.
pub struct Receiver {
    port: ReservedPort,
    shared: Arc<Shared>,
    running: Mutex<Option<Running>>,
}

impl Receiver {
    /// Starts a receiver. Paths without a script respond with 200.
    pub async fn start() -> Self {
        Self::on(ReservedPort::reserve()).await
    }

    /// Starts a receiver on this port.
    pub async fn on(port: ReservedPort) -> Self {
        let shared = Shared {
            paths: Mutex::default(),
            log: Mutex::default(),
            released: watch::Sender::new(false),
            names_senders: AtomicBool::new(false),
        };
        let receiver = Self {
            port,
            shared: Arc::new(shared),
            running: Mutex::default(),
        };
        receiver.up().await;
        receiver
    }

    /// The receiver's address.
    pub fn address(&self) -> SocketAddr {
        self.port.address()
    }

    /// The URL of a path (`/orders`).
    pub fn url(&self, path: &str) -> String {
        format!("http://{}{path}", self.address())
    }

    /// Sets the script of a path.
    pub fn script(&self, path: &str, behaviour: Behaviour) {
        lock(&self.shared.paths)
            .entry(path.to_owned())
            .or_default()
            .behaviour = behaviour;
    }

    /// Verifies the signature of every later request to `path` with this secret (`whsec_…`).
    pub fn check(&self, path: &str, secret: &str) {
        lock(&self.shared.paths)
            .entry(path.to_owned())
            .or_default()
            .secret = Some(secret.to_owned());
    }

    /// From now on, records which process sent each request. Do not use this in measurements, because it reads `/proc`
    /// for each new connection.
    pub fn name_senders(&self) {
        self.shared.names_senders.store(true, Ordering::Relaxed);
    }

    /// Releases all held requests, and responds to later ones immediately.
    pub fn release(&self) {
        self.shared.released.send_replace(true);
    }

    /// Breaks open connections and refuses new ones.
    pub async fn down(&self) {
        let running = lock(&self.running).take();
        if let Some(running) = running {
            running.stop.cancel();
            running
                .server
                .await
                .expect("the receiver's server does not panic");
        }
    }

    /// Listens again.
    pub async fn up(&self) {
        if lock(&self.running).is_some() {
            return;
        }
        let listener = TcpListener::bind(self.address())
            .await
            .expect("the reserved port is free");
        let stop = CancellationToken::new();
        let app = Router::new()
            .fallback(receive)
            .layer(DefaultBodyLimit::disable())
            .with_state((Arc::clone(&self.shared), stop.clone()));
        let stopped = stop.clone();
        let server = tokio::spawn(async move {
            axum::serve(
                NoDelayListener(listener),
                app.into_make_service_with_connect_info::<CallerInfo>(),
            )
            .with_graceful_shutdown(stopped.cancelled_owned())
            .await
            .expect("the receiver serves");
        });
        *lock(&self.running) = Some(Running { stop, server });
    }

    /// Discards the recorded requests, so that a long measurement fits in memory.
    pub fn forget(&self) {
        lock(&self.shared.log).clear();
        for path in lock(&self.shared.paths).values_mut() {
            path.seen_of.clear();
        }
    }

    /// Returns all requests in order.
    pub fn requests(&self) -> Vec<Request> {
        lock(&self.shared.log).clone()
    }

    /// Returns all requests to a path.
    pub fn requests_to(&self, path: &str) -> Vec<Request> {
        let log = lock(&self.shared.log);
        log.iter()
            .filter(|request| request.path == path)
            .cloned()
            .collect()
    }

    /// Returns the number of requests to a path.
    pub fn count(&self, path: &str) -> usize {
        lock(&self.shared.log)
            .iter()
            .filter(|request| request.path == path)
            .count()
    }

    /// Returns how often each event was accepted with a 2xx status on a path.
    pub fn taken(&self, path: &str) -> BTreeMap<String, usize> {
        let mut taken = BTreeMap::new();
        for request in lock(&self.shared.log).iter() {
            if request.path == path
                && request
                    .answered
                    .is_some_and(|status| (200..300).contains(&status))
            {
                *taken.entry(request.webhook_id.clone()).or_default() += 1;
            }
        }
        taken
    }

    /// Returns the largest number of concurrent requests to a path.
    pub fn most_at_once(&self, path: &str) -> usize {
        lock(&self.shared.paths)
            .get(path)
            .map_or(0, |path| path.most_at_once)
    }
}

impl Drop for Receiver {
    fn drop(&mut self) {
        if let Some(running) = lock(&self.running).take() {
            running.stop.cancel();
            running.server.abort();
        }
    }
}

/// A guard that decrements a path's count of open requests when it is dropped. The count therefore stays correct if the
/// sender disconnects and the handler is cancelled.
struct Open<'a> {
    shared: &'a Shared,
    path: &'a str,
}

impl Drop for Open<'_> {
    fn drop(&mut self) {
        if let Some(path) = lock(&self.shared.paths).get_mut(self.path) {
            path.at_once -= 1;
        }
    }
}

async fn receive(
    State((shared, stop)): State<(Arc<Shared>, CancellationToken)>,
    ConnectInfo(sender): ConnectInfo<CallerInfo>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let path = uri.path().to_owned();
    let sender = match shared.names_senders.load(Ordering::Relaxed) {
        true => sender.process_id().await,
        false => None,
    };
    let (place, answer) = shared.keep(method, &path, headers, body, sender);
    let _open = Open {
        shared: &shared,
        path: &path,
    };
    let response = respond(answer, shared.released.subscribe(), stop).await;
    lock(&shared.log)[place].answered = Some(response.status().as_u16());
    response
}

impl Shared {
    /// Records a request and returns the script's response.
    fn keep(
        &self,
        method: Method,
        name: &str,
        headers: HeaderMap,
        body: Bytes,
        sender: Option<u32>,
    ) -> (usize, Answer) {
        let webhook_id = headers
            .get("webhook-id")
            .and_then(|id| id.to_str().ok())
            .unwrap_or_default()
            .to_owned();
        let mut paths = lock(&self.paths);
        let path = paths.entry(name.to_owned()).or_default();
        let signature = match &path.secret {
            Some(secret) => {
                match Webhook::new(secret).and_then(|reference| reference.verify(&body, &headers)) {
                    Ok(()) => Signature::Valid,
                    Err(error) => Signature::Invalid(error.to_string()),
                }
            }
            None => Signature::Unchecked,
        };
        let of_event = path.seen_of.entry(webhook_id.clone()).or_default();
        let seen = Seen {
            of_path: path.seen,
            of_event: *of_event,
        };
        *of_event += 1;
        path.seen += 1;
        path.at_once += 1;
        path.most_at_once = path.most_at_once.max(path.at_once);
        let answer = path.behaviour.answer(&seen);
        let mut log = lock(&self.log);
        log.push(Request {
            method,
            path: name.to_owned(),
            webhook_id,
            headers,
            body,
            at: Instant::now(),
            wall: SystemTime::now(),
            signature,
            sender,
            answered: None,
        });
        (log.len() - 1, answer)
    }
}

#[cfg(test)]
mod tests;
