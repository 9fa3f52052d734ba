//! The node's `DestinationClient` (a configured destination that is ready to send) for a destination whose driver runs
//! in a child process.
//!
//! Invariant: a crash counts as a failed attempt only if the destination was alone in the child that crashed.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use pushrail_model::destination::DestinationSpec;
use sha2::{Digest as _, Sha256};
use tokio::time::{Instant, sleep, timeout};

use super::child::{DriverProcess, DriverSession, ExitReason};
use super::limits::{SESSION_BLOCKED_MAX, SESSION_IDLE_MAX, SPARE_WAIT, START_TIMEOUT};
use super::messages::OpenSession;
use super::placement::{AssignedProcess, DestinationKey, DriverPool, QuarantineStatus};
use crate::adapter::{DestinationClient, OutgoingEvent, SendFault, SendResult};
use crate::http::preview::RequestPreview;
use crate::net::OutboundNetwork;
use crate::net::stream::StreamConnector;
use crate::send::GRACE;
use crate::spec::BatchLimits;

/// How long the node waits for a driver process beyond the attempt's own time limit. A process that hangs is detected
/// sooner, because its heartbeats stop.
const CHILD_EXTRA_TIMEOUT: Duration = START_TIMEOUT.saturating_add(GRACE);

/// The destination's session in the shared driver process, and the time from which that session counts as idle.
type CachedSession = Mutex<Option<(Arc<DriverSession>, Instant)>>;

pub(crate) struct DriverProcessClient {
    /// A `DestinationClient` for the same destination that runs in the node's own process. It is used only to get the
    /// batch limits and to display requests, and never connects.
    local: Arc<dyn DestinationClient>,
    drivers: Arc<DriverPool>,
    streams: StreamConnector,
    open: OpenSession,
    settings_digest: [u8; 32],
    session: Arc<CachedSession>,
    /// The session in the spare driver process, which serves only this destination. Concurrent requests share the
    /// session, and therefore its connections.
    spare_session: Mutex<Weak<DriverSession>>,
    /// Whether the last request that completed delivered an event.
    has_delivered: AtomicBool,
}

impl DriverProcessClient {
    /// Returns a `DestinationClient` that runs the requests of `local` in a driver process. Returns `local` itself if
    /// the destination type has no third-party driver, or if `net` has no driver processes.
    pub(crate) fn wrap_if_driver_based(
        local: Arc<dyn DestinationClient>,
        spec: &DestinationSpec,
        credential: &Bytes,
        net: &OutboundNetwork,
    ) -> Arc<dyn DestinationClient> {
        let Some(drivers) = net
            .driver_pool()
            .filter(|_| super::KINDS.contains(&spec.kind.as_str()))
        else {
            return local;
        };
        let streams = net.stream_connector();
        let micros = |limit: Duration| u64::try_from(limit.as_micros()).unwrap_or(u64::MAX);
        let digest = Sha256::new()
            .chain_update(&spec.kind)
            .chain_update(&spec.settings);
        Arc::new(Self {
            local,
            drivers,
            open: OpenSession {
                kind: spec.kind.clone(),
                settings: spec.settings.clone(),
                credential: credential.clone(),
                roots: streams.extra_roots.clone(),
                connect_timeout_micros: micros(streams.tcp_connector.limit),
                total_timeout_micros: micros(streams.total_timeout),
            },
            streams,
            settings_digest: digest.finalize().into(),
            session: Arc::default(),
            spare_session: Mutex::default(),
            has_delivered: AtomicBool::new(false),
        })
    }

    async fn send_in_shared_process(
        &self,
        key: DestinationKey,
        child: Arc<DriverProcess>,
        batch: &[OutgoingEvent<'_>],
    ) -> SendResult {
        let session = self.session_in_shared_process(&key, child);
        match self.send_with_timeout(&session, batch).await {
            Ok(reply) => {
                if matches!(&reply.fault, Some(SendFault::Code(code)) if code == super::BLOCKED)
                    && let Some((_, used)) = lock(&self.session).as_mut()
                {
                    *used = Instant::now() + SESSION_BLOCKED_MAX;
                }
                reply
            }
            Err(ExitReason::Crashed(_)) => {
                self.drivers.quarantine([key], QuarantineStatus::Suspected);
                interrupted_result()
            }
            Err(ExitReason::NotStarted(reason)) => not_started_result(&reason),
            Err(ExitReason::Terminated) => interrupted_result(),
        }
    }

    async fn send_in_spare_process(
        &self,
        key: DestinationKey,
        child: Arc<DriverProcess>,
        batch: &[OutgoingEvent<'_>],
    ) -> SendResult {
        lock(&self.session).take();
        let session = self.session_in_spare_process(&key, child);
        match self.send_with_timeout(&session, batch).await {
            Ok(reply) => {
                self.drivers
                    .record_quarantined_completion(&key, has_delivered_event(&reply));
                reply
            }
            Err(ExitReason::Crashed(reason)) => {
                self.drivers.quarantine([key], QuarantineStatus::Isolated);
                let detail = format!(
                    "the driver crashed or hung while sending to this destination; no other destination was \
                         using the driver's process: {reason}"
                );
                SendResult::from_fault(SendFault::Crashed, &detail)
            }
            Err(ExitReason::NotStarted(reason)) => not_started_result(&reason),
            Err(ExitReason::Terminated) => interrupted_result(),
        }
    }

    async fn send_with_timeout(
        &self,
        session: &DriverSession,
        batch: &[OutgoingEvent<'_>],
    ) -> Result<SendResult, ExitReason> {
        let time_limit = self.streams.total_timeout + CHILD_EXTRA_TIMEOUT;
        let late = |_| {
            Err(ExitReason::Crashed(format!(
                "it did not finish within {time_limit:?}"
            )))
        };
        let reply = timeout(time_limit, session.send(batch))
            .await
            .unwrap_or_else(late)?;
        self.has_delivered
            .store(has_delivered_event(&reply), Ordering::Relaxed);
        Ok(reply)
    }

    fn session_in_spare_process(
        &self,
        key: &DestinationKey,
        child: Arc<DriverProcess>,
    ) -> Arc<DriverSession> {
        let mut cached = lock(&self.spare_session);
        let open = cached.upgrade().filter(|session| session.runs_in_process(&child));
        let session = open
            .unwrap_or_else(|| Arc::new(child.open_session(key, self.open.clone(), self.streams.clone())));
        *cached = Arc::downgrade(&session);
        session
    }

    fn session_in_shared_process(
        &self,
        key: &DestinationKey,
        child: Arc<DriverProcess>,
    ) -> Arc<DriverSession> {
        let mut cached = lock(&self.session);
        if let Some((session, used)) = cached
            .as_mut()
            .filter(|(session, _)| session.runs_in_process(&child))
        {
            *used = Instant::now();
            return Arc::clone(session);
        }
        let session = Arc::new(child.open_session(key, self.open.clone(), self.streams.clone()));
        *cached = Some((Arc::clone(&session), Instant::now()));
        tokio::spawn(close_when_idle(
            Arc::downgrade(&self.session),
            Arc::downgrade(&session),
        ));
        session
    }
}

#[async_trait]
impl DestinationClient for DriverProcessClient {
    fn batch_limits(&self) -> BatchLimits {
        self.local.batch_limits()
    }

    fn extra_timeout(&self) -> Duration {
        SPARE_WAIT + CHILD_EXTRA_TIMEOUT
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let key = DestinationKey {
            tenant: batch.first().map_or("", |first| first.tenant).to_owned(),
            settings: self.settings_digest,
        };
        match self
            .drivers
            .assign_process(&key, self.has_delivered.load(Ordering::Relaxed))
            .await
        {
            Ok(Some(AssignedProcess::Shared(child))) => self.send_in_shared_process(key, child, batch).await,
            Ok(Some(AssignedProcess::Spare(spare))) => {
                self.send_in_spare_process(key, Arc::clone(&spare.child), batch)
                    .await
            }
            Ok(None) => interrupted_result(),
            Err(error) => not_started_result(&error.to_string()),
        }
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        self.local.preview_request(batch)
    }

    async fn probe(&self) -> SendResult {
        self.send(&[]).await
    }
}

async fn close_when_idle(cached: Weak<CachedSession>, session: Weak<DriverSession>) {
    let mut idle = Duration::ZERO;
    loop {
        sleep(SESSION_IDLE_MAX - idle).await;
        let Some(cached) = cached.upgrade() else { return };
        let mut cached = lock(&cached);
        idle = match &*cached {
            Some((current, used)) if Arc::as_ptr(current) == session.as_ptr() => used.elapsed(),
            Some(_) | None => return,
        };
        if idle >= SESSION_IDLE_MAX {
            *cached = None;
            return;
        }
    }
}

fn has_delivered_event(reply: &SendResult) -> bool {
    let mut events = reply.events.iter();
    reply.fault.is_none() && (reply.events.is_empty() || events.any(|event| event.fault.is_none()))
}

fn lock<T>(cached: &Mutex<T>) -> MutexGuard<'_, T> {
    cached.lock().unwrap_or_else(PoisonError::into_inner)
}

fn interrupted_result() -> SendResult {
    SendResult::from_fault(
        SendFault::Interrupted,
        "the attempt was interrupted because the driver process that was sending it stopped and is being replaced",
    )
}

fn not_started_result(reason: &str) -> SendResult {
    let detail = format!("this node could not start its driver process: {reason}");
    SendResult::from_fault(SendFault::DriverNotStarted, &detail)
}
