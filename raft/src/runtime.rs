//! Keeps different kinds of work from blocking each other's threads.

use std::cell::Cell;
use std::io;
use std::sync::{Arc, LazyLock};

use tokio::runtime::{Builder, Handle, Runtime, RuntimeFlavor};

/// Half of the threads that Tokio starts for blocking work. Once all are taken, `run_blocking_read` has no effect.
const DISK_READS_MAX: usize = 256;

/// Each running call of `run_blocking_read` holds a clone.
static DISK_READS: LazyLock<Arc<()>> = LazyLock::new(Arc::default);

thread_local! {
    /// Whether this thread belongs to an `OwnedRuntime`.
    static IS_DEDICATED: Cell<bool> = const { Cell::new(false) };
}

/// Runs a read that may wait for the disk. On the process's main runtime, another thread takes over this thread's
/// tasks meanwhile. A hung disk would otherwise block all its threads, and with them the liveness probe.
pub(crate) fn run_blocking_read<T>(read: impl FnOnce() -> T) -> T {
    let is_multi_thread = |runtime: Handle| runtime.runtime_flavor() == RuntimeFlavor::MultiThread;
    if !IS_DEDICATED.get() && Handle::try_current().is_ok_and(is_multi_thread) {
        let _counted = Arc::clone(&DISK_READS);
        return tokio::task::block_in_place(read);
    }
    read()
}

/// Whether so many reads are waiting for the disk that the node must accept no more calls.
pub fn has_too_many_disk_reads() -> bool {
    Arc::strong_count(&DISK_READS) > DISK_READS_MAX
}

/// A runtime with its own threads. It can be dropped in async code, which cancels its tasks without waiting for them.
#[derive(Debug)]
pub struct OwnedRuntime {
    handle: Handle,
    runtime: Option<Runtime>,
}

impl OwnedRuntime {
    /// Starts a runtime whose worker threads have this name.
    pub fn new(name: &str, threads: usize) -> io::Result<Self> {
        let mut builder = Builder::new_multi_thread();
        let runtime = builder
            .worker_threads(threads)
            .thread_name(name)
            .on_thread_start(|| IS_DEDICATED.set(true))
            .enable_all()
            .build()?;
        Ok(Self {
            handle: runtime.handle().clone(),
            runtime: Some(runtime),
        })
    }

    /// Returns the handle for spawning tasks.
    pub fn handle(&self) -> &Handle {
        &self.handle
    }

    /// Returns the runtime, which the caller must then shut down.
    pub(crate) fn into_inner(mut self) -> Option<Runtime> {
        self.runtime.take()
    }
}

impl Drop for OwnedRuntime {
    fn drop(&mut self) {
        if let Some(runtime) = self.runtime.take() {
            runtime.shutdown_background();
        }
    }
}
