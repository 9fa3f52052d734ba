//! The node's `Link` (a configured destination that is ready to send) for a destination whose driver runs in a child
//! process.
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

use super::child::{Child, Exit, Session};
use super::limits::{SESSION_BLOCKED_MAX, SESSION_IDLE_MAX, SPARE_WAIT, START_TIMEOUT};
use super::messages::Open;
use super::placement::{DestinationKey, Drivers, Place, Standing};
use crate::adapter::{Dispatch, Fault, Link, Reply};
use crate::http::shown::ShownRequest;
use crate::net::Net;
use crate::net::stream::Streams;
use crate::send::GRACE;
use crate::spec::Batch;

/// How long the node waits for a driver process beyond the attempt's own time limit. A process that hangs is detected
/// sooner, because its heartbeats stop.
const CHILD_TIME: Duration = START_TIMEOUT.saturating_add(GRACE);

/// The destination's session in the shared driver process, and the time from which that session counts as idle.
type CachedSession = Mutex<Option<(Arc<Session>, Instant)>>;

pub(crate) struct DriverLink {
    /// A `Link` for the same destination that runs in the node's own process. It is used only to get the batch limits
    /// and to display requests, and never connects.
    local: Arc<dyn Link>,
    drivers: Arc<Drivers>,
    streams: Streams,
    open: Open,
    settings_digest: [u8; 32],
    session: Arc<CachedSession>,
    /// The session in the spare driver process, which serves only this destination. Concurrent requests share the
    /// session, and therefore its connections.
    spare_session: Mutex<Weak<Session>>,
    /// Whether the last request that completed delivered an event.
    has_delivered: AtomicBool,
}

impl DriverLink {
    /// Returns a `Link` that runs the requests of `local` in a driver process. Returns `local` itself if the
    /// destination type has no third-party driver, or if `net` has no driver processes.
    pub(crate) fn wrap(
        local: Arc<dyn Link>,
        spec: &DestinationSpec,
        credential: &Bytes,
        net: &Net,
    ) -> Arc<dyn Link> {
        let Some(drivers) = net
            .drivers()
            .filter(|_| super::KINDS.contains(&spec.kind.as_str()))
        else {
            return local;
        };
        let streams = net.streams();
        let micros = |limit: Duration| u64::try_from(limit.as_micros()).unwrap_or(u64::MAX);
        let digest = Sha256::new()
            .chain_update(&spec.kind)
            .chain_update(&spec.settings);
        Arc::new(Self {
            local,
            drivers,
            open: Open {
                kind: spec.kind.clone(),
                settings: spec.settings.clone(),
                credential: credential.clone(),
                roots: streams.extra_roots.clone(),
                connect_timeout_micros: micros(streams.dialler.limit),
                total_timeout_micros: micros(streams.total_timeout),
            },
            streams,
            settings_digest: digest.finalize().into(),
            session: Arc::default(),
            spare_session: Mutex::default(),
            has_delivered: AtomicBool::new(false),
        })
    }

    async fn in_shared(&self, key: DestinationKey, child: Arc<Child>, batch: &[Dispatch<'_>]) -> Reply {
        let session = self.shared_session(&key, child);
        match self.exchange(&session, batch).await {
            Ok(reply) => {
                if matches!(&reply.fault, Some(Fault::Code(code)) if code == super::BLOCKED)
                    && let Some((_, used)) = lock(&self.session).as_mut()
                {
                    *used = Instant::now() + SESSION_BLOCKED_MAX;
                }
                reply
            }
            Err(Exit::Crashed(_)) => {
                self.drivers.mark([key], Standing::Suspected);
                interrupted()
            }
            Err(Exit::NotStarted(reason)) => not_started(&reason),
            Err(Exit::Terminated) => interrupted(),
        }
    }

    async fn alone(&self, key: DestinationKey, child: Arc<Child>, batch: &[Dispatch<'_>]) -> Reply {
        lock(&self.session).take();
        let session = self.spare_session(&key, child);
        match self.exchange(&session, batch).await {
            Ok(reply) => {
                self.drivers.completed(&key, delivers(&reply));
                reply
            }
            Err(Exit::Crashed(reason)) => {
                self.drivers.mark([key], Standing::Isolated);
                let detail = format!(
                    "the driver crashed or hung while sending to this destination; no other destination was \
                         using the driver's process: {reason}"
                );
                Reply::failed(Fault::Crashed, &detail)
            }
            Err(Exit::NotStarted(reason)) => not_started(&reason),
            Err(Exit::Terminated) => interrupted(),
        }
    }

    async fn exchange(&self, session: &Session, batch: &[Dispatch<'_>]) -> Result<Reply, Exit> {
        let within = self.streams.total_timeout + CHILD_TIME;
        let late = |_| Err(Exit::Crashed(format!("it did not finish within {within:?}")));
        let reply = timeout(within, session.send(batch)).await.unwrap_or_else(late)?;
        self.has_delivered.store(delivers(&reply), Ordering::Relaxed);
        Ok(reply)
    }

    fn spare_session(&self, key: &DestinationKey, child: Arc<Child>) -> Arc<Session> {
        let mut cached = lock(&self.spare_session);
        let open = cached.upgrade().filter(|session| session.is_in(&child));
        let session =
            open.unwrap_or_else(|| Arc::new(child.open(key, self.open.clone(), self.streams.clone())));
        *cached = Arc::downgrade(&session);
        session
    }

    fn shared_session(&self, key: &DestinationKey, child: Arc<Child>) -> Arc<Session> {
        let mut cached = lock(&self.session);
        if let Some((session, used)) = cached.as_mut().filter(|(session, _)| session.is_in(&child)) {
            *used = Instant::now();
            return Arc::clone(session);
        }
        let session = Arc::new(child.open(key, self.open.clone(), self.streams.clone()));
        *cached = Some((Arc::clone(&session), Instant::now()));
        tokio::spawn(close_when_idle(
            Arc::downgrade(&self.session),
            Arc::downgrade(&session),
        ));
        session
    }
}

#[async_trait]
impl Link for DriverLink {
    fn batch(&self) -> Batch {
        self.local.batch()
    }

    fn extra_time(&self) -> Duration {
        SPARE_WAIT + CHILD_TIME
    }

    async fn send(&self, batch: &[Dispatch<'_>]) -> Reply {
        let key = DestinationKey {
            tenant: batch.first().map_or("", |first| first.tenant).to_owned(),
            settings: self.settings_digest,
        };
        match self
            .drivers
            .place(&key, self.has_delivered.load(Ordering::Relaxed))
            .await
        {
            Ok(Some(Place::Shared(child))) => self.in_shared(key, child, batch).await,
            Ok(Some(Place::Spare(spare))) => self.alone(key, Arc::clone(&spare.child), batch).await,
            Ok(None) => interrupted(),
            Err(error) => not_started(&error.to_string()),
        }
    }

    fn show(&self, batch: &[Dispatch<'_>]) -> Option<ShownRequest> {
        self.local.show(batch)
    }

    async fn probe(&self) -> Reply {
        self.send(&[]).await
    }
}

async fn close_when_idle(cached: Weak<CachedSession>, session: Weak<Session>) {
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

fn delivers(reply: &Reply) -> bool {
    let mut events = reply.events.iter();
    reply.fault.is_none() && (reply.events.is_empty() || events.any(|event| event.fault.is_none()))
}

fn lock<T>(cached: &Mutex<T>) -> MutexGuard<'_, T> {
    cached.lock().unwrap_or_else(PoisonError::into_inner)
}

fn interrupted() -> Reply {
    Reply::failed(
        Fault::Interrupted,
        "the attempt was interrupted because the driver process that was sending it stopped and is being replaced",
    )
}

fn not_started(reason: &str) -> Reply {
    let detail = format!("this node could not start its driver process: {reason}");
    Reply::failed(Fault::Panicked, &detail)
}
