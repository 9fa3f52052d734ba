//! A Tokio runtime that can be dropped anywhere, including in async code.

use std::io;

use tokio::runtime::{Builder, Handle, Runtime};

/// A runtime with its own threads. Dropping it cancels its tasks, and does not wait for them.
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
