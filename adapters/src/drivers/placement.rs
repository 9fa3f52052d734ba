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

use super::DriverConfig;
use super::child::{Child, Exit};
use super::limits::{
    DOUBTFUL_SPARES_MAX, SPARE_MEMORY_DIVISOR, SPARE_TURN, SPARE_WAIT, SPARES_MAX, STANDING_KEPT,
    shared_memory_bytes_max,
};
use crate::shares::{Share, Shares};

/// How often a request that needs a child process of its own checks whether one can be started.
const SPARE_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Identifies a destination. A destination can have several `Link` values, for deliveries, tests and previous
/// credentials. They all have the same key.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct DestinationKey {
    pub(super) tenant: String,
    /// A digest of the type and the settings.
    pub(super) settings: [u8; 32],
}

/// Why a destination may not use the shared driver process. It is `Suspected` if it was open in that process during a
/// crash, and `Isolated` if it crashed a process that served no other destination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    Suspected,
    Isolated,
}

/// The driver processes of a node. They start on first use and exit when no destination uses them.
pub(crate) struct Drivers {
    program: PathBuf,
    memory_bytes_max: u64,
    spare_slots: Shares,
    isolated_slots: Arc<Semaphore>,
    failing_slots: Arc<Semaphore>,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    shared: Weak<Child>,
    spares: HashMap<DestinationKey, Weak<Spare>>,
    standings: HashMap<DestinationKey, (Standing, Instant)>,
}

/// A driver process that serves only one destination, which is suspected of a crash or known to have caused one.
pub(super) struct Spare {
    pub(super) child: Arc<Child>,
    started: Instant,
    _slots: (Share, Option<OwnedSemaphorePermit>),
}

/// The driver process in which a request runs.
pub(super) enum Place {
    Shared(Arc<Child>),
    Spare(Arc<Spare>),
}

impl Drivers {
    pub(crate) fn new(config: DriverConfig) -> Arc<Self> {
        Arc::new(Self {
            program: config.program,
            memory_bytes_max: shared_memory_bytes_max(config.attempts_max),
            spare_slots: Shares::new(SPARES_MAX),
            isolated_slots: Arc::new(Semaphore::new(DOUBTFUL_SPARES_MAX)),
            failing_slots: Arc::new(Semaphore::new(DOUBTFUL_SPARES_MAX)),
            state: Mutex::default(),
        })
    }

    /// Returns the driver process for a request. Returns `None` if the destination must run alone in a spare process,
    /// and none became available in time.
    pub(super) async fn place(
        self: &Arc<Self>,
        key: &DestinationKey,
        was_delivering: bool,
    ) -> io::Result<Option<Place>> {
        let until = Instant::now() + SPARE_WAIT;
        loop {
            let place = self.try_place(key, was_delivering)?;
            if place.is_some() || Instant::now() >= until {
                return Ok(place);
            }
            sleep(SPARE_POLL_INTERVAL).await;
        }
    }

    /// Keeps these destinations out of the shared driver process. A destination that is already `Isolated` is not
    /// downgraded to `Suspected`.
    pub(super) fn mark(&self, keys: impl IntoIterator<Item = DestinationKey>, standing: Standing) {
        let standings = &mut self.state().standings;
        standings.retain(|_, (_, used)| used.elapsed() < STANDING_KEPT);
        for key in keys {
            let entry = standings.entry(key).or_insert((standing, Instant::now()));
            if standing == Standing::Isolated {
                entry.0 = standing;
            }
        }
    }

    /// Records that a request completed in the destination's own driver process. A suspected destination may then use
    /// the shared process again. An isolated destination may do so only if the request delivered an event.
    pub(super) fn completed(&self, key: &DestinationKey, has_delivered: bool) {
        let standings = &mut self.state().standings;
        if has_delivered || matches!(standings.get(key), Some((Standing::Suspected, _))) {
            standings.remove(key);
        }
    }

    fn try_place(self: &Arc<Self>, key: &DestinationKey, was_delivering: bool) -> io::Result<Option<Place>> {
        let mut state = self.state();
        let Some((standing, used)) = state.standings.get_mut(key) else {
            return self.shared(&mut state).map(|child| Some(Place::Shared(child)));
        };
        let standing = *standing;
        *used = Instant::now();
        if let Some(spare) = state.spares.get(key).and_then(Weak::upgrade) {
            let is_open = spare.child.is_running() && spare.started.elapsed() < SPARE_TURN;
            return Ok(is_open.then_some(Place::Spare(spare)));
        }
        let slots = match standing {
            Standing::Suspected if was_delivering => None,
            Standing::Suspected => Some(&self.failing_slots),
            Standing::Isolated => Some(&self.isolated_slots),
        };
        let Ok(doubtful_slot) = slots
            .map(|slots| Arc::clone(slots).try_acquire_owned())
            .transpose()
        else {
            return Ok(None);
        };
        let Some(slot) = self.spare_slots.take(&key.tenant, 1) else {
            return Ok(None);
        };
        let tenant = key.tenant.clone();
        let child = Child::start(
            &self.program,
            self.memory_bytes_max / SPARE_MEMORY_DIVISOR,
            move |exit, _| {
                if let Exit::Crashed(reason) = exit {
                    warn!(%tenant, %reason, "the driver crashed or hung while sending to one of this tenant's destinations; that \
                         destination remains isolated in a process of its own until a delivery succeeds");
                }
            },
        )?;
        let spare = Arc::new(Spare {
            child,
            started: Instant::now(),
            _slots: (slot, doubtful_slot),
        });
        state.spares.retain(|_, spare| spare.strong_count() > 0);
        state.spares.insert(key.clone(), Arc::downgrade(&spare));
        Ok(Some(Place::Spare(spare)))
    }

    fn shared(self: &Arc<Self>, state: &mut State) -> io::Result<Arc<Child>> {
        if let Some(child) = state.shared.upgrade().filter(|child| child.is_running()) {
            return Ok(child);
        }
        let drivers = Arc::downgrade(self);
        let child = Child::start(&self.program, self.memory_bytes_max, move |exit, connected| {
            if let (Exit::Crashed(reason), Some(drivers)) = (exit, drivers.upgrade()) {
                warn!(%reason, destinations = connected.len(), "the shared driver process crashed or hung; each destination that was using it is retried in a \
                     separate process");
                drivers.mark(connected, Standing::Suspected);
            }
        })?;
        state.shared = Arc::downgrade(&child);
        Ok(child)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
