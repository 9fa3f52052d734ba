//! Chooses the child process that runs a destination's driver. All destinations share one child until it crashes. Each
//! destination that was open in it is then *suspected*, and runs alone in a *spare* child until a request completes
//! there. A destination that crashes its spare child is *isolated*, and uses spare children until it delivers an event.

use std::collections::HashMap;
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::Duration;

use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};
use tracing::warn;

use super::DriverProcessConfig;
use super::child::{DriverProcess, ExitReason};
use super::limits::{
    QUARANTINE_TTL, SPARE_MEMORY_DIVISOR, SPARE_TIME_SLICE, SPARE_WAIT, SPARES_MAX, SPARES_PER_GROUP_MAX,
    shared_process_memory_bytes_max,
};
use crate::fair_share::{FairShareLimiter, FairSharePermit};

/// How often a request that needs a child process of its own checks whether one can be started.
const SPARE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Identifies a destination. A destination can have several `DestinationClient` values, for deliveries, tests and
/// previous credentials. They all have the same key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct DestinationKey {
    pub(super) tenant: String,
    /// A digest of the type and the settings.
    pub(super) settings: [u8; 32],
}

/// Why a destination may not use the shared driver process. It is `Suspected` if it was open in that process during a
/// crash, and `Isolated` if it crashed a process that served no other destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum QuarantineStatus {
    Suspected,
    Isolated,
}

/// The driver processes of a node. They start on first use and exit when no destination uses them.
pub(crate) struct DriverPool {
    program: PathBuf,
    memory_bytes_max: u64,
    spare_slots: FairShareLimiter,
    isolated_slots: Arc<Semaphore>,
    failing_slots: Arc<Semaphore>,
    state: Mutex<PoolState>,
}

#[derive(Default)]
struct PoolState {
    shared: Weak<DriverProcess>,
    spares: HashMap<DestinationKey, Weak<SpareProcess>>,
    quarantined: HashMap<DestinationKey, (QuarantineStatus, Instant)>,
}

/// A driver process that serves only one destination, which is suspected of a crash or known to have caused one.
pub(super) struct SpareProcess {
    pub(super) child: Arc<DriverProcess>,
    started: Instant,
    _slots: (FairSharePermit, Option<OwnedSemaphorePermit>),
}

/// The driver process in which a request runs.
pub(super) enum AssignedProcess {
    Shared(Arc<DriverProcess>),
    Spare(Arc<SpareProcess>),
}

impl DriverPool {
    pub(crate) fn new(config: DriverProcessConfig) -> Arc<Self> {
        Arc::new(Self {
            program: config.program,
            memory_bytes_max: shared_process_memory_bytes_max(config.attempts_max),
            spare_slots: FairShareLimiter::new(SPARES_MAX),
            isolated_slots: Arc::new(Semaphore::new(SPARES_PER_GROUP_MAX)),
            failing_slots: Arc::new(Semaphore::new(SPARES_PER_GROUP_MAX)),
            state: Mutex::default(),
        })
    }

    /// Returns the driver process for a request. Returns `None` if the destination must run alone in a spare process,
    /// and none became available in time.
    pub(super) async fn assign_process(
        self: &Arc<Self>,
        key: &DestinationKey,
        was_delivering: bool,
    ) -> io::Result<Option<AssignedProcess>> {
        let until = Instant::now() + SPARE_WAIT;
        loop {
            let process = self.try_assign_process(key, was_delivering)?;
            if process.is_some() || Instant::now() >= until {
                return Ok(process);
            }
            sleep(SPARE_POLL_INTERVAL).await;
        }
    }

    /// Keeps these destinations out of the shared driver process. A destination that is already `Isolated` is not
    /// downgraded to `Suspected`.
    pub(super) fn quarantine(
        &self,
        keys: impl IntoIterator<Item = DestinationKey>,
        status: QuarantineStatus,
    ) {
        let quarantined = &mut self.lock_state().quarantined;
        quarantined.retain(|_, (_, used)| used.elapsed() < QUARANTINE_TTL);
        for key in keys {
            let entry = quarantined.entry(key).or_insert((status, Instant::now()));
            if status == QuarantineStatus::Isolated {
                entry.0 = status;
            }
        }
    }

    /// Records that a request completed in the destination's own driver process. A suspected destination may then use
    /// the shared process again. An isolated destination may do so only if the request delivered an event.
    pub(super) fn record_quarantined_completion(&self, key: &DestinationKey, has_delivered: bool) {
        let quarantined = &mut self.lock_state().quarantined;
        if has_delivered || matches!(quarantined.get(key), Some((QuarantineStatus::Suspected, _))) {
            quarantined.remove(key);
        }
    }

    fn try_assign_process(
        self: &Arc<Self>,
        key: &DestinationKey,
        was_delivering: bool,
    ) -> io::Result<Option<AssignedProcess>> {
        let mut state = self.lock_state();
        let Some((status, used)) = state.quarantined.get_mut(key) else {
            return self
                .shared_process(&mut state)
                .map(|child| Some(AssignedProcess::Shared(child)));
        };
        let status = *status;
        *used = Instant::now();
        if let Some(spare) = state.spares.get(key).and_then(Weak::upgrade) {
            let is_open = spare.child.is_running() && spare.started.elapsed() < SPARE_TIME_SLICE;
            return Ok(is_open.then_some(AssignedProcess::Spare(spare)));
        }
        let slots = match status {
            QuarantineStatus::Suspected if was_delivering => None,
            QuarantineStatus::Suspected => Some(&self.failing_slots),
            QuarantineStatus::Isolated => Some(&self.isolated_slots),
        };
        let Ok(group_slot) = slots
            .map(|slots| Arc::clone(slots).try_acquire_owned())
            .transpose()
        else {
            return Ok(None);
        };
        let Some(slot) = self.spare_slots.try_acquire(&key.tenant, 1) else {
            return Ok(None);
        };
        let tenant = key.tenant.clone();
        let child = DriverProcess::start(
            &self.program,
            self.memory_bytes_max / SPARE_MEMORY_DIVISOR,
            move |exit, _| {
                if let ExitReason::Crashed(reason) = exit {
                    warn!(%tenant, %reason, "the driver crashed or hung while sending to one of this tenant's destinations; that \
                         destination remains isolated in a process of its own until a delivery succeeds");
                }
            },
        )?;
        let spare = Arc::new(SpareProcess {
            child,
            started: Instant::now(),
            _slots: (slot, group_slot),
        });
        state.spares.retain(|_, spare| spare.strong_count() > 0);
        state.spares.insert(key.clone(), Arc::downgrade(&spare));
        Ok(Some(AssignedProcess::Spare(spare)))
    }

    fn shared_process(self: &Arc<Self>, state: &mut PoolState) -> io::Result<Arc<DriverProcess>> {
        if let Some(child) = state.shared.upgrade().filter(|child| child.is_running()) {
            return Ok(child);
        }
        let drivers = Arc::downgrade(self);
        let child = DriverProcess::start(&self.program, self.memory_bytes_max, move |exit, connected| {
            if let (ExitReason::Crashed(reason), Some(drivers)) = (exit, drivers.upgrade()) {
                warn!(%reason, destinations = connected.len(), "the shared driver process crashed or hung; each destination that was using it is retried in a \
                     separate process");
                drivers.quarantine(connected, QuarantineStatus::Suspected);
            }
        })?;
        state.shared = Arc::downgrade(&child);
        Ok(child)
    }

    fn lock_state(&self) -> MutexGuard<'_, PoolState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
