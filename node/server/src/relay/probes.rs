//! The relay's HTTP endpoints `/healthz` and `/metrics`.

use std::io;
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Instant;

use axum::Router;
use axum::extract::State;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use tokio::net::TcpListener;

use crate::relay::outbox::OutboxBacklog;

/// What the endpoints report.
#[derive(Clone, Copy, Debug)]
pub(super) struct RelayState {
    /// Whether this relay holds the lock.
    pub(super) active: bool,
    /// Why the relay is unhealthy.
    pub(super) problem: Option<&'static str>,
    pub(super) published_rows: usize,
    /// The last measurement of the table, and when it was taken.
    pub(super) backlog: Option<(OutboxBacklog, Instant)>,
}

/// The state that the relay shares with its endpoints.
#[derive(Clone, Debug)]
pub(super) struct ProbeServer(Arc<Mutex<RelayState>>);

impl Default for ProbeServer {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(RelayState {
            active: false,
            problem: Some("starting"),
            published_rows: 0,
            backlog: None,
        })))
    }
}

impl ProbeServer {
    /// Serves the endpoints in the background until the process exits.
    pub(super) async fn serve(&self, address: SocketAddr) -> io::Result<()> {
        let listener = TcpListener::bind(address).await?;
        let router = Router::new()
            .route("/healthz", get(handle_health))
            .route("/metrics", get(handle_metrics))
            .with_state(self.clone());
        tokio::spawn(async move { axum::serve(listener, router).await });
        Ok(())
    }

    pub(super) fn update(&self, change: impl FnOnce(&mut RelayState)) {
        let mut state = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        change(&mut state);
    }

    fn snapshot(&self) -> RelayState {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

async fn handle_health(State(probes): State<ProbeServer>) -> (StatusCode, String) {
    let state = probes.snapshot();
    match state.problem {
        Some(problem) => (StatusCode::SERVICE_UNAVAILABLE, format!("{problem}\n")),
        None if state.active => (StatusCode::OK, "active\n".to_owned()),
        None => (StatusCode::OK, "standby\n".to_owned()),
    }
}

async fn handle_metrics(State(probes): State<ProbeServer>) -> impl IntoResponse {
    let state = probes.snapshot();
    let mut text = String::new();
    let mut add = |name: &str, help: &str, value: f64| {
        let kind = if name.ends_with("_total") {
            "counter"
        } else {
            "gauge"
        };
        text.push_str(&format!(
            "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n"
        ));
    };
    add(
        "pushrail_relay_active",
        "1 if this relay holds the lock.",
        f64::from(u8::from(state.active)),
    );
    add(
        "pushrail_relay_healthy",
        "1 if the health check passes.",
        f64::from(u8::from(state.problem.is_none())),
    );
    add(
        "pushrail_relay_published_total",
        "Rows that this relay has published and deleted.",
        state.published_rows as f64,
    );
    if let Some((backlog, measured_at)) = state.backlog {
        // The age keeps growing while the relay cannot measure it, so that an alert still fires during an outage.
        let age = backlog
            .oldest_seconds
            .map_or(0.0, |age| age + measured_at.elapsed().as_secs_f64());
        add(
            "pushrail_relay_oldest_row_age_seconds",
            "The age of the oldest row that waits to be published.",
            age.max(0.0),
        );
        add(
            "pushrail_relay_rejected_rows",
            "Rows in the table that have an error.",
            backlog.rejected_rows as f64,
        );
    }
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text)
}
