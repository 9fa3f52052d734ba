//! The HTTP server that receives all events of a run. It responds as specified in `plan.rs`, unless an active fault
//! changes its behaviour. It records every event together with the status of its response. Each destination type has a
//! submodule that parses the requests and builds the responses.

use std::collections::{BTreeMap, HashSet};
use std::io;
use std::net::SocketAddr;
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

use crate::callers::{Caller, Prompt};
use crate::history::{Arrival, Record};
use crate::plan::{Habit, PLACES, TENANTS};
use crate::ports::Port;
use crate::recorder::{Recorder, hash};

mod table;
mod webhook;

/// How long a hanging receiver waits, which is longer than any attempt's timeout.
const HANG: Duration = Duration::from_secs(30);
/// The limit on the size of a request body, chosen so that no request reaches it. A batch has up to 4 MiB of payloads,
/// plus JSON overhead.
const BODY_BYTES_MAX: usize = 64 * 1024 * 1024;

/// The fault that currently affects a destination's receivers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Mood {
    /// No fault is active.
    #[default]
    Usual,
    /// Every request gets a 503 response.
    Fails,
    /// Requests hang until the sender times out.
    Hangs,
    /// The connection is closed without a response.
    BreaksOff,
}

/// A function that maps a process ID to its node.
pub type Names = Arc<dyn Fn(u32) -> Option<u64> + Send + Sync>;

/// The receivers of all destinations.
pub struct Receiver {
    port: Port,
    shared: Arc<Shared>,
    _server: AbortOnDropHandle<()>,
}

struct Shared {
    recorder: Recorder,
    names: Names,
    places: BTreeMap<String, Place>,
    came: AtomicU64,
    taken: AtomicU64,
}

struct Place {
    tenant: String,
    destination: String,
    habit: Habit,
    state: Mutex<PlaceState>,
}

#[derive(Default)]
struct PlaceState {
    mood: Mood,
    secrets: Vec<String>,
    seen: HashSet<String>,
}

/// A parsed request, and the response to send if no fault is active.
struct Understood {
    /// The id of each event, and the hash of its payload.
    events: Vec<(String, String)>,
    signed_by: Vec<usize>,
    answer: Response,
}

impl Place {
    fn state(&self) -> MutexGuard<'_, PlaceState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn understand(&self, headers: &HeaderMap, body: &[u8]) -> Understood {
        let mut state = self.state();
        match self.habit {
            Habit::Takes | Habit::Hesitates | Habit::Refuses => {
                let event = webhook::event(headers);
                let seen = !state.seen.insert(event.clone());
                Understood {
                    signed_by: webhook::signed_by(&state.secrets, headers, body),
                    answer: webhook::answer(self.habit, &event, seen).into_response(),
                    events: vec![(event, hash(body))],
                }
            }
            Habit::Inserts => {
                let rows = table::rows(body);
                Understood {
                    signed_by: table::signed_by(&state.secrets, headers),
                    answer: table::answer(&rows),
                    events: rows
                        .into_iter()
                        .map(|row| (row.event_id, hash(row.payload.as_bytes())))
                        .collect(),
                }
            }
        }
    }
}

impl Receiver {
    /// Starts the server.
    pub async fn start(recorder: Recorder, names: Names) -> io::Result<Self> {
        let port = Port::reserve();
        let listener = TcpListener::bind(port.address()).await?;
        let places = TENANTS.iter().flat_map(|tenant| {
            PLACES.iter().map(|place| {
                let known = Place {
                    tenant: (*tenant).to_owned(),
                    destination: place.destination.to_owned(),
                    habit: place.habit,
                    state: Mutex::default(),
                };
                (path(tenant, place.destination), known)
            })
        });
        let shared = Arc::new(Shared {
            recorder,
            names,
            places: places.collect(),
            came: AtomicU64::new(0),
            taken: AtomicU64::new(0),
        });
        let app = Router::new().fallback(receive).with_state(Arc::clone(&shared));
        let app = app.layer(DefaultBodyLimit::max(BODY_BYTES_MAX));
        let service = app.into_make_service_with_connect_info::<Caller>();
        let server = tokio::spawn(async move {
            // The server runs until the run ends.
            axum::serve(Prompt(listener), service).await.ok();
        });
        Ok(Self {
            port,
            shared,
            _server: AbortOnDropHandle::new(server),
        })
    }

    /// Returns the URL of a destination.
    pub fn url(&self, tenant: &str, destination: &str) -> String {
        format!("http://{}{}", self.address(), path(tenant, destination))
    }

    fn address(&self) -> SocketAddr {
        self.port.address()
    }

    /// Returns the number of requests received so far, whether or not they were accepted.
    pub fn came(&self) -> u64 {
        self.shared.came.load(Ordering::Relaxed)
    }

    /// Returns the number of events accepted so far.
    pub fn taken(&self) -> u64 {
        self.shared.taken.load(Ordering::Relaxed)
    }

    /// Adds a valid secret for a destination and returns its index.
    pub fn add_secret(&self, tenant: &str, destination: &str, secret: &str) -> Option<usize> {
        let mut state = self.shared.places.get(&path(tenant, destination))?.state();
        state.secrets.push(secret.to_owned());
        Some(state.secrets.len() - 1)
    }

    /// Sets the fault that affects the receivers of `destination`, for all tenants. `None` selects all destinations.
    pub fn set_mood(&self, destination: Option<&str>, mood: Mood) {
        for place in self.shared.places.values() {
            if destination.is_none_or(|destination| destination == place.destination) {
                place.state().mood = mood;
            }
        }
    }
}

fn path(tenant: &str, destination: &str) -> String {
    format!("/{tenant}/{destination}")
}

/// A guard that writes a request's events to the history when the guard is dropped. This ensures that the events are
/// recorded even if the sender disconnects and the handler is cancelled.
struct Open {
    recorder: Recorder,
    arrivals: Vec<Arrival>,
}

impl Drop for Open {
    fn drop(&mut self) {
        let ended = self.recorder.now();
        for mut arrival in self.arrivals.drain(..) {
            arrival.ended = ended;
            self.recorder.write(&Record::Arrival(arrival));
        }
    }
}

async fn receive(
    State(shared): State<Arc<Shared>>,
    ConnectInfo(caller): ConnectInfo<Caller>,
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
    shared.came.fetch_add(1, Ordering::Relaxed);
    let Some(place) = shared.places.get(uri.path()) else {
        return StatusCode::NOT_FOUND.into_response();
    };
    let mood = place.state().mood;
    let Understood {
        events,
        signed_by,
        answer,
    } = place.understand(&headers, &body);
    let together = u32::try_from(events.len()).unwrap_or(u32::MAX);
    let arrivals = events.into_iter().map(|(event, body)| Arrival {
        at,
        ended: at,
        tenant: place.tenant.clone(),
        destination: place.destination.clone(),
        event,
        body,
        together,
        signed_by: signed_by.clone(),
        sender: None,
        status: None,
    });
    let mut open = Open {
        recorder: shared.recorder.clone(),
        arrivals: arrivals.collect(),
    };
    let sender = caller.process().await.and_then(|pid| (shared.names)(pid));
    for arrival in &mut open.arrivals {
        arrival.sender = sender;
    }
    let answer = match mood {
        Mood::Usual => answer,
        Mood::Fails => StatusCode::SERVICE_UNAVAILABLE.into_response(),
        Mood::Hangs => {
            tokio::time::sleep(HANG).await;
            StatusCode::SERVICE_UNAVAILABLE.into_response()
        }
        // Unwinding out of the handler makes the server close the connection without a response.
        Mood::BreaksOff => std::panic::resume_unwind(Box::new("broken off")),
    };
    for arrival in &mut open.arrivals {
        arrival.status = Some(answer.status().as_u16());
    }
    if answer.status().is_success() {
        shared.taken.fetch_add(u64::from(together), Ordering::Relaxed);
    }
    answer
}
