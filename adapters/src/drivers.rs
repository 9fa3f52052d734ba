//! Runs the third-party database and broker drivers in confined child processes, because the drivers trust their
//! servers. In the node, `client` sends batches to a child, `child` supervises the child, and `placement` chooses which
//! child serves a destination. In the child, `worker` runs the destination's adapter, which connects only through the
//! node's relay (a local proxy).
//!
//! Invariant: nothing that a destination's server sends can stop the node or use up another destination's attempts.

mod child;
pub(crate) mod client;
mod confinement;
mod limits;
mod messages;
pub(crate) mod placement;
mod worker;

use std::path::PathBuf;

pub use child::WORKER_ARGUMENT;
pub use worker::run_driver_process;

/// How a node starts its driver processes.
#[derive(Clone, Debug)]
pub struct DriverProcessConfig {
    /// The executable to run as a child process. It must call [`run_driver_process`] when it is started with
    /// [`WORKER_ARGUMENT`].
    pub program: PathBuf,
    /// The maximum number of attempts that the node has in flight. A child's memory limit is derived from this number.
    pub attempts_max: usize,
}

/// The destination types whose drivers run in a child process.
pub const KINDS: [&str; 4] = ["mongodb", "mysql", "postgres", "rabbitmq"];
/// The error code for a server that temporarily blocks publishers, as RabbitMQ does during a resource alarm. The node
/// then keeps the destination's connections open until the retry, because the server uses them to tell the driver when
/// it may publish again.
pub(crate) const BLOCKED: &str = "blocked";
