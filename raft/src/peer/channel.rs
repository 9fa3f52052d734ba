//! A connection to one peer that notices when it has reached the wrong server, for example through a stale DNS record.
//!
//! Such a connection stays healthy on the TCP level. It must be replaced, because the host name is resolved again only
//! for a new connection.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};

use futures::future::BoxFuture;
use http::{Request, Response, StatusCode};
use tonic::body::Body;
use tonic::transport::{Channel, Error};
use tonic::{Code, Status};
use tower_service::Service;

use crate::tls;

/// How old a connection to the wrong server must be before it is replaced. This delay doubles each time that the
/// replacement also reaches the wrong server.
const BACKOFF_MIN: Duration = Duration::from_millis(100);
const BACKOFF_MAX: Duration = Duration::from_secs(2);

/// A gRPC channel that checks whether each response came from the wrong server. Clones share the connection.
#[derive(Clone)]
pub(crate) struct PeerChannel {
    channel: Channel,
    health: Arc<Mutex<ChannelHealth>>,
}

struct ChannelHealth {
    created: Instant,
    backoff: Duration,
    misdirected: bool,
}

impl PeerChannel {
    pub(crate) fn new(channel: Channel) -> Self {
        Self::with_backoff(channel, BACKOFF_MIN)
    }

    /// Wraps `channel` as the replacement for this connection, with the backoff doubled.
    pub(crate) fn new_replacement(&self, channel: Channel) -> Self {
        Self::with_backoff(channel, (self.lock_health().backoff * 2).min(BACKOFF_MAX))
    }

    /// Whether the last response came from the wrong server and the backoff has passed.
    pub(crate) fn needs_replacing(&self, now: Instant) -> bool {
        let health = self.lock_health();
        health.misdirected && now >= health.created + health.backoff
    }

    /// Records that the last response came from the wrong server.
    pub(crate) fn mark_wrong_server(&self) {
        self.lock_health().misdirected = true;
    }

    fn with_backoff(channel: Channel, backoff: Duration) -> Self {
        let health = ChannelHealth {
            created: Instant::now(),
            backoff,
            misdirected: false,
        };
        Self {
            channel,
            health: Arc::new(Mutex::new(health)),
        }
    }

    fn check_for_wrong_server<B>(&self, response: &Response<B>) {
        let mut health = self.lock_health();
        health.misdirected = is_from_wrong_server(response);
        if !health.misdirected {
            health.backoff = BACKOFF_MIN;
        }
    }

    fn lock_health(&self) -> MutexGuard<'_, ChannelHealth> {
        self.health.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl Service<Request<Body>> for PeerChannel {
    type Response = Response<Body>;
    type Error = Error;
    type Future = BoxFuture<'static, Result<Response<Body>, Error>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), Error>> {
        self.channel.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let response = self.channel.call(request);
        let this = self.clone();
        Box::pin(async move {
            response
                .await
                .inspect(|response| this.check_for_wrong_server(response))
        })
    }
}

/// Whether a response's gRPC status suggests that it came from the wrong node, cluster or service.
///
/// Released versions use no more specific code than `FAILED_PRECONDITION` for a wrong node or cluster. The right node
/// can also return the codes that are checked here, but that only causes one unnecessary reconnect.
fn is_from_wrong_server<B>(response: &Response<B>) -> bool {
    let is_foreign = |status: Status| {
        let rejected = matches!(
            status.code(),
            Code::FailedPrecondition | Code::Unimplemented | Code::Unauthenticated | Code::PermissionDenied
        );
        rejected || tls::is_tls_required_status(&status)
    };
    response.status() != StatusCode::OK || Status::from_header_map(response.headers()).is_some_and(is_foreign)
}

#[cfg(test)]
mod tests {
    use tonic::transport::Endpoint;

    use super::*;
    use crate::peer::reachability;

    fn lazy_channel() -> Channel {
        Endpoint::from_static("http://127.0.0.1:1").connect_lazy()
    }

    #[test]
    fn detects_responses_from_wrong_server() {
        let misdirected = |status: Status| is_from_wrong_server(&status.into_http::<()>());
        let not_found = Response::builder().status(404).body(()).unwrap();

        assert!(misdirected(reachability::wrong_cluster_status(7, 8)));
        assert!(misdirected(tls::tls_required_status()));
        assert!(misdirected(Status::failed_precondition("this is node 1")));
        assert!(misdirected(Status::unimplemented("")));
        assert!(is_from_wrong_server(&not_found));
        assert!(!misdirected(Status::unavailable("not the leader")));
        assert!(!is_from_wrong_server(&Response::new(())));
    }

    #[tokio::test]
    async fn backoff_doubles_and_resets_on_success() {
        let is_replaced_after = |channel: &PeerChannel, millis| {
            let created = channel.lock_health().created;
            channel.needs_replacing(created + Duration::from_millis(millis))
        };
        let mut channel = PeerChannel::new(lazy_channel());
        for millis in [100, 200, 400, 800, 1600, 2000, 2000] {
            channel.mark_wrong_server();
            assert!(!is_replaced_after(&channel, millis - 1), "{millis}");
            assert!(is_replaced_after(&channel, millis), "{millis}");
            channel = channel.new_replacement(lazy_channel());
        }

        channel.check_for_wrong_server(&Response::new(()));

        assert!(!is_replaced_after(&channel, 2000));
        channel.mark_wrong_server();
        assert!(is_replaced_after(&channel, 100));
    }
}
