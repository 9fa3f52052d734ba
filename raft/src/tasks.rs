//! The background tasks that maintain and check a node's log, state, disk and clock.

pub(crate) mod clock_monitor;
pub(crate) mod disk;
pub(crate) mod eras;
pub(crate) mod eraser;
pub(crate) mod reclaimer;
pub(crate) mod trim;
pub(crate) mod verifier;
