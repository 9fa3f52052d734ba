//! The limits of driver processes, each with its reason.

use std::time::Duration;

const MIB: u64 = 1024 * 1024;

/// Returns the shared child's memory limit. An attempt holds 256 KiB of payloads, which a driver copies several times.
pub(super) fn shared_memory_bytes_max(attempts_max: usize) -> u64 {
    attempts_max.max(512) as u64 * 3 * MIB / 2
}

/// A spare child's memory limit is the shared child's divided by this, so that a server which crowds out others also
/// fails when it is alone.
pub(super) const SPARE_MEMORY_DIVISOR: u64 = 2;
/// The kernel refuses writable address space beyond the memory limit plus this. The allocator and thread stacks
/// reserve far more than they use.
pub(super) const RESERVED_BYTES_MAX: u64 = 2048 * MIB;
/// A driver gets as much stack as on any other thread.
pub(super) const STACK_BYTES: usize = 2 * 1024 * 1024;
/// A message from a child holds at most one error for each event of a batch.
pub(super) const REPLY_BYTES_MAX: usize = 16 * 1024 * 1024;
/// The maximum number of concurrent relay requests that the node handles for one child.
pub(super) const RELAY_CALLS_MAX: usize = 1024;

/// How often a child reports that its event loop is running.
pub(super) const HEARTBEAT: Duration = Duration::from_millis(500);
/// A child that is silent for this long is replaced.
pub(super) const SILENCE_MAX: Duration = Duration::from_secs(5);
/// A child gets this long to start, because the binary may have to be read from disk.
pub(super) const START_TIMEOUT: Duration = Duration::from_secs(10);
/// A destination's connections are closed after this long without a request.
pub(super) const SESSION_IDLE_MAX: Duration = Duration::from_secs(60);
/// How much longer a session stays open while its server blocks publishers. It exceeds the default waits between
/// retries.
pub(super) const SESSION_BLOCKED_MAX: Duration = Duration::from_secs(8 * 3600);

/// The maximum number of spare children that run at a time. One tenant gets at most half of them.
pub(super) const SPARES_MAX: usize = 6;
/// The maximum number of spare children for isolated destinations. The same limit applies separately to suspected ones
/// that were not delivering. Both kinds can hang until their attempts time out, so the rest is reserved for
/// destinations that were healthy.
pub(super) const DOUBTFUL_SPARES_MAX: usize = 2;
/// A spare child accepts its destination's requests for this long, and then makes way for another destination.
pub(super) const SPARE_TURN: Duration = Duration::from_secs(1);
/// A request waits this long for a spare child before it is requeued.
pub(super) const SPARE_WAIT: Duration = Duration::from_secs(1);
/// A suspected or isolated destination that sends nothing for this long is forgotten. It exceeds any retry window.
pub(super) const STANDING_KEPT: Duration = Duration::from_secs(8 * 24 * 3600);
