//! A scripted webhook receiver. It responds on each path according to that path's [`ResponseScript`], and records every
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

use crate::ports::ReservedPort;
use crate::response_script::{RequestCounts, ResponseScript, ScriptedResponse};
use crate::responses::respond;

/// The result of checking a request's signature with the Standard Webhooks reference library.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SignatureCheck {
    /// The signature is valid.
    Valid,
    /// The signature is invalid, with the reason.
    Invalid(String),
    /// The signature was not checked, because the path has no secret.
    Unchecked,
}

/// A received request.
#[derive(Clone, Debug)]
pub struct ReceivedRequest {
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
    pub signature: SignatureCheck,
    /// The id of the process that sent the request. It is set only after a call to `record_senders`.
    pub sender: Option<u32>,
    /// The status of the response. It is `None` while the request is held, or if the sender disconnected.
    pub response_status: Option<u16>,
}

#[derive(Default)]
struct PathState {
    script: ResponseScript,
    secret: Option<String>,
    seen: usize,
    seen_by_event: HashMap<String, usize>,
    concurrent: usize,
    peak_concurrency: usize,
}

struct ReceiverState {
    paths: Mutex<HashMap<String, PathState>>,
    log: Mutex<Vec<ReceivedRequest>>,
    released: watch::Sender<bool>,
    records_senders: AtomicBool,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

struct RunningServer {
    stop: CancellationToken,
    server: JoinHandle<()>,
}

/// A receiver with its own port.
pub struct WebhookReceiver {
    port: ReservedPort,
    shared: Arc<ReceiverState>,
    running: Mutex<Option<RunningServer>>,
}

impl WebhookReceiver {
    /// Starts a receiver. Paths without a script respond with 200.
    pub async fn start() -> Self {
        Self::start_on(ReservedPort::reserve()).await
    }

    /// Starts a receiver on this port.
    pub async fn start_on(port: ReservedPort) -> Self {
        let shared = ReceiverState {
            paths: Mutex::default(),
            log: Mutex::default(),
            released: watch::Sender::new(false),
            records_senders: AtomicBool::new(false),
        };
        let receiver = Self {
            port,
            shared: Arc::new(shared),
            running: Mutex::default(),
        };
        receiver.start_listening().await;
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

    /// The URL of a path on an outside host such as `acme.test`. Only nodes with fault controls can reach it.
    pub fn url_on_host(&self, host: &str, path: &str) -> String {
        format!("http://{host}:{}{path}", self.address().port())
    }

    /// Sets the script of a path.
    pub fn set_script(&self, path: &str, script: ResponseScript) {
        lock(&self.shared.paths)
            .entry(path.to_owned())
            .or_default()
            .script = script;
    }

    /// Verifies the signature of every later request to `path` with this secret (`whsec_…`).
    pub fn verify_signatures(&self, path: &str, secret: &str) {
        lock(&self.shared.paths)
            .entry(path.to_owned())
            .or_default()
            .secret = Some(secret.to_owned());
    }

    /// From now on, records which process sent each request. Do not use this in measurements, because it reads `/proc`
    /// for each new connection.
    pub fn record_senders(&self) {
        self.shared.records_senders.store(true, Ordering::Relaxed);
    }

    /// Releases all held requests, and responds to later ones immediately.
    pub fn release_held(&self) {
        self.shared.released.send_replace(true);
    }

    /// Breaks open connections and refuses new ones.
    pub async fn stop_listening(&self) {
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
    pub async fn start_listening(&self) {
        if lock(&self.running).is_some() {
            return;
        }
        let listener = TcpListener::bind(self.address())
            .await
            .expect("the reserved port is free");
        let stop = CancellationToken::new();
        let app = Router::new()
            .fallback(handle_request)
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
        *lock(&self.running) = Some(RunningServer { stop, server });
    }

    /// Discards the recorded requests, so that a long measurement fits in memory.
    pub fn clear_requests(&self) {
        lock(&self.shared.log).clear();
        for path in lock(&self.shared.paths).values_mut() {
            path.seen_by_event.clear();
        }
    }

    /// Returns all requests in order.
    pub fn requests(&self) -> Vec<ReceivedRequest> {
        lock(&self.shared.log).clone()
    }

    /// Returns all requests to a path.
    pub fn requests_to(&self, path: &str) -> Vec<ReceivedRequest> {
        let log = lock(&self.shared.log);
        log.iter()
            .filter(|request| request.path == path)
            .cloned()
            .collect()
    }

    /// Returns the number of requests to a path.
    pub fn request_count(&self, path: &str) -> usize {
        lock(&self.shared.log)
            .iter()
            .filter(|request| request.path == path)
            .count()
    }

    /// Returns how often each event was accepted with a 2xx status on a path.
    pub fn accepted_counts(&self, path: &str) -> BTreeMap<String, usize> {
        let mut accepted = BTreeMap::new();
        for request in lock(&self.shared.log).iter() {
            if request.path == path
                && request
                    .response_status
                    .is_some_and(|status| (200..300).contains(&status))
            {
                *accepted.entry(request.webhook_id.clone()).or_default() += 1;
            }
        }
        accepted
    }

    /// Returns the largest number of concurrent requests to a path.
    pub fn peak_concurrency(&self, path: &str) -> usize {
        lock(&self.shared.paths)
            .get(path)
            .map_or(0, |path| path.peak_concurrency)
    }
}

impl Drop for WebhookReceiver {
    fn drop(&mut self) {
        if let Some(running) = lock(&self.running).take() {
            running.stop.cancel();
            running.server.abort();
        }
    }
}

/// A guard that decrements a path's count of open requests when it is dropped. The count therefore stays correct if the
/// sender disconnects and the handler is cancelled.
struct OpenRequestGuard<'a> {
    shared: &'a ReceiverState,
    path: &'a str,
}

impl Drop for OpenRequestGuard<'_> {
    fn drop(&mut self) {
        if let Some(path) = lock(&self.shared.paths).get_mut(self.path) {
            path.concurrent -= 1;
        }
    }
}

async fn handle_request(
    State((shared, stop)): State<(Arc<ReceiverState>, CancellationToken)>,
    ConnectInfo(sender): ConnectInfo<CallerInfo>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let path = uri.path().to_owned();
    let sender = if shared.records_senders.load(Ordering::Relaxed) {
        sender.process_id().await
    } else {
        None
    };
    let (index, response) = shared.record_request(method, &path, headers, body, sender);
    let _open = OpenRequestGuard {
        shared: &shared,
        path: &path,
    };
    let response = respond(response, shared.released.subscribe(), stop).await;
    lock(&shared.log)[index].response_status = Some(response.status().as_u16());
    response
}

impl ReceiverState {
    /// Records a request and returns the script's response.
    fn record_request(
        &self,
        method: Method,
        name: &str,
        headers: HeaderMap,
        body: Bytes,
        sender: Option<u32>,
    ) -> (usize, ScriptedResponse) {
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
                    Ok(()) => SignatureCheck::Valid,
                    Err(error) => SignatureCheck::Invalid(error.to_string()),
                }
            }
            None => SignatureCheck::Unchecked,
        };
        let event_count = path.seen_by_event.entry(webhook_id.clone()).or_default();
        let seen = RequestCounts {
            for_path: path.seen,
            for_event: *event_count,
        };
        *event_count += 1;
        path.seen += 1;
        path.concurrent += 1;
        path.peak_concurrency = path.peak_concurrency.max(path.concurrent);
        let response = path.script.choose_response(&seen);
        let mut log = lock(&self.log);
        log.push(ReceivedRequest {
            method,
            path: name.to_owned(),
            webhook_id,
            headers,
            body,
            at: Instant::now(),
            wall: SystemTime::now(),
            signature,
            sender,
            response_status: None,
        });
        (log.len() - 1, response)
    }
}

#[cfg(test)]
mod tests;
