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

use crate::sandbox::requests::{Answer, Requests};

/// The path for deliveries.
pub(super) const PATH: &str = "/hooks";
/// The delay of a slow response. It is noticeable, but below the time limit of an attempt.
const SLOW: Duration = Duration::from_secs(10);
/// The page's content security policy. It allows only the page's own script, style sheet and API, and forbids embedding
/// the page in a frame.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
                      base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

struct Shared {
    address: SocketAddr,
    received: Mutex<Requests>,
    stop: CancellationToken,
}

impl Shared {
    fn received(&self) -> MutexGuard<'_, Requests> {
        self.received.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A running receiver.
pub(super) struct Receiver {
    shared: Arc<Shared>,
    task: JoinHandle<()>,
}

impl Receiver {
    /// Starts the receiver.
    pub(super) async fn start(address: SocketAddr, supervisor: &TaskSupervisor) -> std::io::Result<Self> {
        let listener = TcpListener::bind(address).await?;
        let shared = Arc::new(Shared {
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
    pub(super) fn page(&self) -> String {
        format!("http://{}/", self.shared.address)
    }

    /// The URL for deliveries.
    pub(super) fn hooks(&self) -> String {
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

fn router(shared: Arc<Shared>) -> Router {
    let page = Router::new()
        .route(
            "/",
            get(async || file("text/html; charset=utf-8", include_str!("page.html"))),
        )
        .route(
            "/page.js",
            get(async || file("text/javascript; charset=utf-8", include_str!("page.js"))),
        )
        .route(
            "/page.css",
            get(async || file("text/css; charset=utf-8", include_str!("page.css"))),
        )
        .route("/api/requests", get(requests))
        .route("/api/answer", post(answer))
        .layer(middleware::from_fn_with_state(Arc::clone(&shared), only_ours));
    Router::new()
        .route(PATH, post(take))
        .merge(page)
        .with_state(shared)
}

type Named = [(HeaderName, &'static str); 3];

fn typed(content_type: &'static str) -> Named {
    [
        (CONTENT_TYPE, content_type),
        (CONTENT_SECURITY_POLICY, POLICY),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
    ]
}

fn file(content_type: &'static str, text: &'static str) -> (Named, &'static str) {
    (typed(content_type), text)
}

/// Rejects requests whose `Host` header is not this receiver's address, to prevent DNS rebinding attacks.
async fn only_ours(State(shared): State<Arc<Shared>>, request: Request, next: Next) -> Response {
    let host = request.headers().get(HOST).and_then(|host| host.to_str().ok());
    let port = shared.address.port();
    let ours = [format!("127.0.0.1:{port}"), format!("localhost:{port}")];
    if host.is_some_and(|host| ours.iter().any(|one| one == host)) {
        next.run(request).await
    } else {
        let why = format!("open this page at http://{}/\n", shared.address);
        (StatusCode::MISDIRECTED_REQUEST, why).into_response()
    }
}

async fn requests(State(shared): State<Arc<Shared>>, uri: Uri) -> Response {
    let query = uri.query().unwrap_or_default();
    let since = form_urlencoded::parse(query.as_bytes())
        .find(|(name, _)| name == "since")
        .and_then(|(_, value)| value.parse().ok())
        .unwrap_or(0);
    let received = shared.received();
    match serde_json::to_string(&received.since(since)) {
        Ok(text) => (typed("application/json"), text).into_response(),
        Err(error) => (StatusCode::INTERNAL_SERVER_ERROR, error.to_string()).into_response(),
    }
}

#[derive(Deserialize)]
struct Choice {
    answer: Answer,
}

async fn answer(State(shared): State<Arc<Shared>>, headers: HeaderMap, body: Bytes) -> (StatusCode, String) {
    // Require a JSON content type to prevent cross-site requests. A browser does not let another site send that type
    // without a CORS preflight, which this server never allows.
    let json = headers
        .get(CONTENT_TYPE)
        .is_some_and(|given| given == "application/json");
    if !json {
        let why = "content-type must be application/json\n".to_owned();
        return (StatusCode::UNSUPPORTED_MEDIA_TYPE, why);
    }
    match serde_json::from_slice::<Choice>(&body) {
        Ok(choice) => {
            shared.received().choose(choice.answer);
            (StatusCode::NO_CONTENT, String::new())
        }
        Err(_) => {
            let why = "expected {\"answer\": VALUE}, where VALUE is \"200\", \"500\", \"401\" or \"slow\"\n"
                .to_owned();
            (StatusCode::BAD_REQUEST, why)
        }
    }
}

async fn take(
    State(shared): State<Arc<Shared>>,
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
    let (number, answer) = shared.received().add(at, event, all, &body);
    if answer == Answer::Slow {
        // Delay the response. If the sandbox stops meanwhile, send the same response immediately.
        drop(tokio::time::timeout(SLOW, shared.stop.cancelled()).await);
    }
    shared.received().answered(number, answer.status());
    let status = StatusCode::from_u16(answer.status()).unwrap_or(StatusCode::OK);
    (status, "response from the sandbox's test receiver\n")
}
