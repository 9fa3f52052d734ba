//! An HTTP receiver with an endpoint for each tenant. An event's payload is `[number, status]`, where the status is the
//! one that a working endpoint responds with.

use std::collections::HashMap;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex};

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::routing::post;
use tokio::net::TcpListener;
use tokio::sync::{OwnedRwLockWriteGuard, RwLock};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Behavior {
    /// Responds with 200, except to the events that always fail.
    #[default]
    Work,
    AcceptAll,
    /// Responds with 400.
    Reject,
    /// Responds with 429 and this `Retry-After`.
    Throttle(Option<u64>),
    /// Responds with 500.
    Fail,
}

#[derive(Clone)]
pub(crate) struct Receiver {
    address: SocketAddr,
    endpoints: Arc<Mutex<HashMap<String, Endpoint>>>,
    hold: Arc<RwLock<()>>,
}

#[derive(Default)]
struct Endpoint {
    behavior: Behavior,
    requests: Vec<(usize, u32)>,
}

impl Receiver {
    pub(crate) async fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let receiver = Self {
            address: listener.local_addr().unwrap(),
            endpoints: Arc::default(),
            hold: Arc::default(),
        };
        let app = Router::new()
            .route("/{tenant}", post(respond))
            .with_state(receiver.clone());
        tokio::spawn(async move { axum::serve(listener, app).await });
        receiver
    }

    pub(crate) fn webhook_settings(&self, tenant: &str) -> String {
        format!(r#"{{"url":"http://{}/{tenant}"}}"#, self.address)
    }

    pub(crate) fn set_behavior(&self, tenant: &str, behavior: Behavior) {
        self.with_endpoint(tenant, |endpoint| endpoint.behavior = behavior);
    }

    /// Returns the event and the status of each request since the last call, in the order of arrival.
    pub(crate) fn take_requests(&self, tenant: &str) -> Vec<(usize, u32)> {
        self.with_endpoint(tenant, |endpoint| std::mem::take(&mut endpoint.requests))
    }

    /// Delays all responses, except to test events, until the guard is dropped.
    pub(crate) async fn hold_responses(&self) -> OwnedRwLockWriteGuard<()> {
        Arc::clone(&self.hold).write_owned().await
    }

    fn with_endpoint<T>(&self, tenant: &str, action: impl FnOnce(&mut Endpoint) -> T) -> T {
        action(
            self.endpoints
                .lock()
                .unwrap()
                .entry(tenant.to_owned())
                .or_default(),
        )
    }
}

async fn respond(
    State(receiver): State<Receiver>,
    Path(tenant): Path<String>,
    body: Bytes,
) -> (StatusCode, HeaderMap) {
    let event = serde_json::from_slice::<(usize, u16)>(&body).ok();
    let mut headers = HeaderMap::new();
    let status = receiver.with_endpoint(&tenant, |endpoint| {
        let status = match endpoint.behavior {
            Behavior::Work => event.map_or(200, |(_, status)| status),
            Behavior::AcceptAll => 200,
            Behavior::Reject => 400,
            Behavior::Throttle(_) => 429,
            Behavior::Fail => 500,
        };
        if let Behavior::Throttle(Some(seconds)) = endpoint.behavior {
            headers.insert("retry-after", seconds.into());
        }
        endpoint
            .requests
            .extend(event.map(|(number, _)| (number, u32::from(status))));
        status
    });
    if event.is_some() {
        drop(receiver.hold.read().await);
    }
    (StatusCode::from_u16(status).unwrap(), headers)
}
