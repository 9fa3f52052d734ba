//! The HTTP server that receives all events of a run. It responds as specified in `plan.rs`, unless an active fault
//! changes its behaviour. It records every event together with the status of its response. Each destination type has a
//! submodule that parses the requests and builds the responses.

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{ConnectInfo, DefaultBodyLimit, State};
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use crate::callers::{CallerInfo, NoDelayListener};
use crate::history::{EventArrival, HistoryRecord};
use crate::plan::{DESTINATIONS, ReceiverBehavior, TENANTS};
use crate::ports::ReservedPort;
use crate::recorder::{HistoryRecorder, payload_hash};

mod table;
mod webhook;

/// How long a hanging receiver waits, which is longer than any attempt's timeout.
const HANG: Duration = Duration::from_secs(30);
/// The limit on the size of a request body, chosen so that no request reaches it. A batch has up to 4 MiB of payloads,
/// plus JSON overhead.
const BODY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The fault that currently affects a destination's receivers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FailureMode {
    /// No fault is active.
    #[default]
    Healthy,
    /// Every request gets a 503 response.
    Fails,
    /// Requests hang until the sender times out.
    Hangs,
    /// The connection is closed without a response.
    Disconnects,
}

/// A function that maps a process ID to its node.
pub type NodeLookup = Arc<dyn Fn(u32) -> Option<u64> + Send + Sync>;

/// The receivers of all destinations.
pub struct Receiver {
    port: ReservedPort,
    has_host_names: bool,
    shared: Arc<ReceiverState>,
    _server: AbortOnDropHandle<()>,
}

struct ReceiverState {
    recorder: HistoryRecorder,
    node_lookup: NodeLookup,
    endpoints: BTreeMap<String, ReceiverEndpoint>,
    request_count: AtomicU64,
    accepted_count: AtomicU64,
}

struct ReceiverEndpoint {
    tenant: String,
    destination: String,
    behavior: ReceiverBehavior,
    state: Mutex<EndpointState>,
}

#[derive(Default)]
struct EndpointState {
    failure_mode: FailureMode,
    secrets: Vec<String>,
    seen: HashSet<String>,
}

/// A parsed request, and the response to send if no fault is active.
struct ParsedRequest {
    /// The id of each event, and the hash of its payload.
    events: Vec<(String, String)>,
    signed_by: Vec<usize>,
    response: Response,
}

impl ReceiverEndpoint {
    fn state(&self) -> MutexGuard<'_, EndpointState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn parse_request(&self, headers: &HeaderMap, body: &[u8]) -> ParsedRequest {
        let mut state = self.state();
        match self.behavior {
            ReceiverBehavior::Accepts | ReceiverBehavior::FailsSomeOnce | ReceiverBehavior::RejectsSome => {
                let event = webhook::event_id(headers);
                let seen = !state.seen.insert(event.clone());
                ParsedRequest {
                    signed_by: webhook::matching_secrets(&state.secrets, headers, body),
                    response: webhook::response_status(self.behavior, &event, seen).into_response(),
                    events: vec![(event, payload_hash(body))],
                }
            }
            ReceiverBehavior::Inserts => {
                let rows = table::parse_rows(body);
                ParsedRequest {
                    signed_by: table::matching_passwords(&state.secrets, headers),
                    response: table::insert_response(&rows),
                    events: rows
                        .into_iter()
                        .map(|row| (row.event_id, payload_hash(row.payload.as_bytes())))
                        .collect(),
                }
            }
        }
    }
}

impl Receiver {
    /// Starts the server.
    pub async fn start(recorder: HistoryRecorder, node_lookup: NodeLookup) -> io::Result<Self> {
        let port = ReservedPort::reserve();
        let listener = TcpListener::bind(port.address()).await?;
        let endpoints = TENANTS.iter().flat_map(|tenant| {
            DESTINATIONS.iter().map(|spec| {
                let known = ReceiverEndpoint {
                    tenant: (*tenant).to_owned(),
                    destination: spec.destination.to_owned(),
                    behavior: spec.behavior,
                    state: Mutex::default(),
                };
                (endpoint_path(tenant, spec.destination), known)
            })
        });
        let shared = Arc::new(ReceiverState {
            recorder,
            node_lookup,
            endpoints: endpoints.collect(),
            request_count: AtomicU64::new(0),
            accepted_count: AtomicU64::new(0),
        });
        let app = Router::new()
            .fallback(handle_request)
            .with_state(Arc::clone(&shared));
        let app = app.layer(DefaultBodyLimit::max(BODY_BYTES_MAX));
        let service = app.into_make_service_with_connect_info::<CallerInfo>();
        let server = tokio::spawn(async move {
            // The server runs until the run ends.
            axum::serve(NoDelayListener(listener), service).await.ok();
        });
        Ok(Self {
            port,
            has_host_names: false,
            shared,
            _server: AbortOnDropHandle::new(server),
        })
    }

    /// Gives each destination its own host name, which only the preloaded library resolves.
    pub fn use_host_names(&mut self) {
        self.has_host_names = true;
    }

    /// Returns the URL of a destination.
    pub fn url(&self, tenant: &str, destination: &str) -> String {
        let (address, path) = (self.port.address(), endpoint_path(tenant, destination));
        if self.has_host_names {
            format!("http://{tenant}-{destination}.test:{}{path}", address.port())
        } else {
            format!("http://{address}{path}")
        }
    }

    /// Returns the number of requests received so far, whether or not they were accepted.
    pub fn request_count(&self) -> u64 {
        self.shared.request_count.load(Ordering::Relaxed)
    }

    /// Returns the number of events accepted so far.
    pub fn accepted_count(&self) -> u64 {
        self.shared.accepted_count.load(Ordering::Relaxed)
    }

    /// Adds a valid secret for a destination and returns its index.
    pub fn add_secret(&self, tenant: &str, destination: &str, secret: &str) -> Option<usize> {
        let mut state = self
            .shared
            .endpoints
            .get(&endpoint_path(tenant, destination))?
            .state();
        state.secrets.push(secret.to_owned());
        Some(state.secrets.len() - 1)
    }

    /// Sets the fault that affects the receivers of `destination`, for all tenants. `None` selects all destinations.
    pub fn set_failure_mode(&self, destination: Option<&str>, failure_mode: FailureMode) {
        for endpoint in self.shared.endpoints.values() {
            if destination.is_none_or(|destination| destination == endpoint.destination) {
                endpoint.state().failure_mode = failure_mode;
            }
        }
    }
}

fn endpoint_path(tenant: &str, destination: &str) -> String {
    format!("/{tenant}/{destination}")
}

/// A guard that writes a request's events to the history when the guard is dropped. This ensures that the events are
/// recorded even if the sender disconnects and the handler is cancelled.
struct ArrivalGuard {
    recorder: HistoryRecorder,
    arrivals: Vec<EventArrival>,
}

impl Drop for ArrivalGuard {
    fn drop(&mut self) {
        let ended = self.recorder.now();
        for mut arrival in self.arrivals.drain(..) {
            arrival.ended = ended;
            self.recorder.write(&HistoryRecord::Arrival(arrival));
        }
    }
}

async fn handle_request(
    State(shared): State<Arc<ReceiverState>>,
    ConnectInfo(caller): ConnectInfo<CallerInfo>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    // Only the `clickhouse` adapter sends a GET request, which it uses to read the table's columns.
    if method == Method::GET {
        return table::DESCRIPTION.into_response();
    }
    let at = shared.recorder.now();
    shared.request_count.fetch_add(1, Ordering::Relaxed);
    let Some(endpoint) = shared.endpoints.get(uri.path()) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let failure_mode = endpoint.state().failure_mode;
    let ParsedRequest {
        events,
        signed_by,
        response,
    } = endpoint.parse_request(&headers, &body);
    let batch_size = u32::try_from(events.len()).unwrap_or(u32::MAX);
    let arrivals = events.into_iter().map(|(event, body)| EventArrival {
        at,
        ended: at,
        tenant: endpoint.tenant.clone(),
        destination: endpoint.destination.clone(),
        event,
        body,
        together: batch_size,
        signed_by: signed_by.clone(),
        sender: None,
        status: None,
    });
    let mut open = ArrivalGuard {
        recorder: shared.recorder.clone(),
        arrivals: arrivals.collect(),
    };
    let sender = caller
        .process_id()
        .await
        .and_then(|pid| (shared.node_lookup)(pid));
    for arrival in &mut open.arrivals {
        arrival.sender = sender;
    }
    let response = match failure_mode {
        FailureMode::Healthy => response,
        FailureMode::Fails => StatusCode::SERVICE_UNAVAILABLE.into_response(),
        FailureMode::Hangs => {
            tokio::time::sleep(HANG).await;
            StatusCode::SERVICE_UNAVAILABLE.into_response()
        }
        // Unwinding out of the handler makes the server close the connection without a response.
        FailureMode::Disconnects => std::panic::resume_unwind(Box::new("broken off")),
    };
    for arrival in &mut open.arrivals {
        arrival.status = Some(response.status().as_u16());
    }
    if response.status().is_success() {
        shared
            .accepted_count
            .fetch_add(u64::from(batch_size), Ordering::Relaxed);
    }
    response
}
