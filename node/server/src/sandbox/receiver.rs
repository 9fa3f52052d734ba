//! The sandbox's receiver: accepts deliveries, shows them on a web page, and sends the response selected on that page.
//!
//! Any website can make the user's browser send requests to a loopback address. The page therefore rejects two kinds of
//! request: those addressed to another host name, and those that make a change but do not have a JSON content type.

use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use axum::Router;
use axum::body::Bytes;
use axum::extract::{Request, State};
use axum::http::header::{CONTENT_SECURITY_POLICY, CONTENT_TYPE, HOST, X_CONTENT_TYPE_OPTIONS};
use axum::http::{HeaderMap, HeaderName, StatusCode, Uri};
use axum::middleware::{self, Next};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use pushrail_raft::supervisor::TaskSupervisor;
use serde::Deserialize;
use tokio::net::TcpListener;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use url::form_urlencoded;

use crate::sandbox::requests::{RequestLog, ResponseMode};

/// The path for deliveries.
pub(super) const PATH: &str = "/hooks";
/// The delay of a slow response. It is noticeable, but below the time limit of an attempt.
const SLOW_RESPONSE_DELAY: Duration = Duration::from_secs(10);
/// The page's content security policy. It allows only the page's own script, style sheet and API, and forbids embedding
/// the page in a frame.
const CONTENT_POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

struct ReceiverState {
    address: SocketAddr,
    received: Mutex<RequestLog>,
    stop: CancellationToken,
}

impl ReceiverState {
    fn lock_requests(&self) -> MutexGuard<'_, RequestLog> {
        self.received.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A running receiver.
pub(super) struct WebhookReceiver {
    shared: Arc<ReceiverState>,
    task: JoinHandle<()>,
}

impl WebhookReceiver {
    /// Starts the receiver.
    pub(super) async fn start(address: SocketAddr, supervisor: &TaskSupervisor) -> std::io::Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let shared = Arc::new(ReceiverState {
            address: listener.local_addr()?,
            received: Mutex::default(),
            stop: CancellationToken::new(),
        });
        let app = router(Arc::clone(&shared));
        let stopped = shared.stop.clone().cancelled_owned();
        let serving = async move {
            let served = axum::serve(listener, app).with_graceful_shutdown(stopped).await;
            served.map_or_else(
                |error| error.to_string(),
                |()| "it stopped unexpectedly".to_owned(),
            )
        };
        let task = tokio::spawn(supervisor.supervise_fallible("the receiver", serving));
        Ok(Self { shared, task })
    }

    /// The URL of the page.
    pub(super) fn page_url(&self) -> String {
        format!("http://{}/", self.shared.address)
    }

    /// The URL for deliveries.
    pub(super) fn webhook_url(&self) -> String {
        format!("http://{}{PATH}", self.shared.address)
    }

    /// Sends any delayed responses immediately, and stops.
    pub(super) async fn stop(mut self) {
        self.shared.stop.cancel();
        // Wait for at most a second, because a browser may keep its connection open and so block a graceful shutdown.
        if tokio::time::timeout(Duration::from_secs(1), &mut self.task)
            .await
            .is_err()
        {
            self.task.abort();
        }
    }
}

fn router(shared: Arc<ReceiverState>) -> Router {
    let page = Router::new()
        .route(
            "/",
            get(async || static_file("text/html; charset=utf-8", include_str!("page.html"))),
        )
        .route(
            "/page.js",
            get(async || static_file("text/javascript; charset=utf-8", include_str!("page.js"))),
        )
        .route(
            "/page.css",
            get(async || static_file("text/css; charset=utf-8", include_str!("page.css"))),
        )
        .route("/api/requests", get(list_requests))
        .route("/api/answer", post(set_response_mode))
        .layer(middleware::from_fn_with_state(
            Arc::clone(&shared),
            require_own_host,
        ));
    Router::new()
        .route(PATH, post(receive_delivery))
        .merge(page)
        .with_state(shared)
}

type PageHeaders = [(HeaderName, &'static str); 3];

fn page_headers(content_type: &'static str) -> PageHeaders {
    [
        (CONTENT_TYPE, content_type),
        (CONTENT_SECURITY_POLICY, CONTENT_POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ]
}

fn static_file(content_type: &'static str, text: &'static str) -> (PageHeaders, &'static str) {
    (page_headers(content_type), text)
}

/// Rejects requests whose `Host` header is not this receiver's address, to prevent DNS rebinding attacks.
async fn require_own_host(
    State(shared): State<Arc<ReceiverState>>,
    request: Request,
    next: Next,
) -> Response {
    let host = request.headers().get(HOST).and_then(|host| host.to_str().ok());
    let port = shared.address.port();
    let allowed_hosts = [format!("127.0.0.1:{port}"), format!("localhost:{port}")];
    if host.is_some_and(|host| allowed_hosts.iter().any(|allowed| allowed == host)) {
        next.run(request).await
    } else {
        let reason = format!("open this page at http://{}/\n", shared.address);
        (StatusCode::MISDIRECTED_REQUEST, reason).into_response()
    }
}

async fn list_requests(State(shared): State<Arc<ReceiverState>>, uri: Uri) -> Response {
    let query = uri.query().unwrap_or_default();
    let since = form_urlencoded::parse(query.as_bytes())
        .find(|(name, _)| name == "since")
        .and_then(|(_, value)| value.parse().ok())
        .unwrap_or(0);
    let received = shared.lock_requests();
    match serde_json::to_string(&received.changes_since(since)) {
        Ok(text) => (page_headers("application/json"), text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

#[derive(Deserialize)]
struct ResponseModeRequest {
    answer: ResponseMode,
}

async fn set_response_mode(
    State(shared): State<Arc<ReceiverState>>,
    headers: HeaderMap,
    body: Bytes,
) -> (StatusCode, String) {
    // Require a JSON content type to prevent cross-site requests. A browser does not let another site send that type
    // without a CORS preflight, which this server never allows.
    let json = headers
        .get(CONTENT_TYPE)
        .is_some_and(|value| value == "application/json");
    if !json {
        let reason = "content-type must be application/json\n".to_owned();
        return (StatusCode::UNSUPPORTED_MEDIA_TYPE, reason);
    }
    match serde_json::from_slice::<ResponseModeRequest>(&body) {
        Ok(choice) => {
            shared.lock_requests().set_response_mode(choice.answer);
            (StatusCode::NO_CONTENT, String::new())
        }
        Err(_) => {
            let reason =
                "expected {\"answer\": VALUE}, where VALUE is \"200\", \"500\", \"401\" or \"slow\"\n"
                    .to_owned();
            (StatusCode::BAD_REQUEST, reason)
        }
    }
}

async fn receive_delivery(
    State(shared): State<Arc<ReceiverState>>,
    headers: HeaderMap,
    body: Bytes,
) -> (StatusCode, &'static str) {
    let text = |value: &axum::http::HeaderValue| String::from_utf8_lossy(value.as_bytes()).into_owned();
    let event = headers.get("webhook-id").map(text).unwrap_or_default();
    let all = headers
        .iter()
        .map(|(name, value)| (name.to_string(), text(value)))
        .collect();
    let at = jiff::Timestamp::now().to_string();
    let (number, response) = shared.lock_requests().add(at, event, all, &body);
    if response == ResponseMode::Slow {
        // Delay the response. If the sandbox stops meanwhile, send the same response immediately.
        drop(tokio::time::timeout(SLOW_RESPONSE_DELAY, shared.stop.cancelled()).await);
    }
    shared.lock_requests().record_response(number, response.status());
    let status = StatusCode::from_u16(response.status()).unwrap_or(StatusCode::OK);
    (status, "response from the sandbox's test receiver\n")
}
