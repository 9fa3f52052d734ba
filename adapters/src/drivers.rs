//! Runs the third-party database and broker drivers in confined child processes, because they trust their servers.
//!
//! In the node, a `link` sends batches to a `child`, and `placement` chooses that child. In the child, `worker` runs
//! the same adapter that the node would run, and reaches the network only through the node's relay.
//!
//! Invariant: nothing that a destination's server sends can stop the node or use up another destination's attempts.

mod child;
mod confinement;
mod limits;
pub(crate) mod link;
mod messages;
pub(crate) mod placement;
mod worker;

use std::path::PathBuf;

pub use child::WORKER_ARGUMENT;
pub use worker::work;

/// How a node starts its driver processes.
#[derive(Clone, Debug)]
pub struct DriverConfig {
    /// The program, which must call [`work`] when it gets [`WORKER_ARGUMENT`].
    pub program: PathBuf,
    /// The node's attempts in flight, which determine a child's memory limit.
    pub attempts_max: usize,
}

/// The destination types whose drivers run in a child process.
pub const KINDS: [&str; 4] = ["mongodb", "mysql", "postgres", "rabbitmq"];
/// The code of a reply whose server blocks publishers. The node then keeps the destination's session until the retry,
/// because the driver learns from its open connections when it may publish again.
pub(crate) const BLOCKED: &str = "blocked";
