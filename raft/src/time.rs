//! The time of the replicated state, which the leader derives from the clocks of a majority.

pub(crate) mod agreement;
pub mod clock;
pub(crate) mod leader_clock;
pub(crate) mod state_clock;
