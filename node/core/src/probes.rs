//! The HTTP endpoints for liveness, readiness and metrics.

use axum::Router;
use axum::extract::State;
use axum::http::{HeaderMap, StatusCode, header};
use axum::response::{IntoResponse, Response};
use axum::routing::get;
use metrics_exporter_prometheus::PrometheusHandle;
use pushrail_api::NODE_HEADER;

use crate::auth::AuthGuard;
use crate::http::problem::HttpProblem;
use crate::metrics::AWAITS_RESUME;
use crate::operations::error::ApiError;
use crate::operations::status;
use crate::readiness::NodeReadiness;

/// The shared state of the liveness, readiness and metrics endpoints.
#[derive(Clone)]
pub(crate) struct ProbeState {
    pub(crate) readiness: NodeReadiness,
    pub(crate) metrics_handle: &'static PrometheusHandle,
    pub(crate) guard: AuthGuard,
}

/// Builds the router.
pub(crate) fn router(health: ProbeState) -> Router {
    Router::new()
        .route("/healthz", get(serve_liveness))
        .route("/readyz", get(serve_readiness))
        .route("/metrics", get(serve_metrics))
        .with_state(health)
}

async fn serve_liveness(State(health): State<ProbeState>) -> impl IntoResponse {
    let (code, text) = match health.readiness.failure_reason() {
        None => (StatusCode::OK, "alive\n".to_owned()),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("failed: {reason}\n")),
    };
    (code, [(NODE_HEADER, health.readiness.node().to_string())], text)
}

async fn serve_readiness(State(health): State<ProbeState>) -> impl IntoResponse {
    let (code, text) = match health.readiness.not_ready_reason() {
        None => (StatusCode::OK, "ready\n".to_owned()),
        Some(reason) => (StatusCode::SERVICE_UNAVAILABLE, format!("not ready: {reason}\n")),
    };
    (code, [(NODE_HEADER, health.readiness.node().to_string())], text)
}

/// Serves the metrics. If the API requires an API key, so does this endpoint.
async fn serve_metrics(State(health): State<ProbeState>, headers: HeaderMap) -> Response {
    let text = match health.guard.authorize_metrics(&headers) {
        Ok(()) => health.metrics_handle.render(),
        // A restored cluster rejects Prometheus's key, which may have been revoked after the backup. The rejection
        // itself reveals that the cluster awaits a resume, so return just that fact, as a metric that can raise an
        // alert.
        Err(ApiError::KeyBeforeRestore) => format!("# TYPE {AWAITS_RESUME} gauge\n{AWAITS_RESUME} 1\n"),
        Err(error) => return HttpProblem::from_status(&status::from_read_error(error)).into_response(),
    };
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response()
}
