//! The node's own resources that a new connection can lack.
//!
//! Invariant: a shortage is reported as [`SendFault::Interrupted`], so it uses no attempt and is not a failure of the
//! destination. Only the process log shows it.

use std::io;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use tracing::warn;

use crate::adapter::SendFault;
use crate::net::SendError;

/// How often each kind of shortage is logged. Every waiting request runs into it twice a second.
const LOG_INTERVAL: Duration = Duration::from_secs(60);

/// A resource of this node that is not available at the moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Shortage {
    #[error("the tenant has used up its share of this node's DNS lookups")]
    Lookups,
    #[error("the tenant has used up its share of this node's connections to databases and brokers")]
    DriverConnections,
    #[error("this node is out of file descriptors, threads or socket memory")]
    System,
}

impl Shortage {
    /// Returns the shortage that caused a system call to fail, if any.
    pub(crate) fn from_io_error(error: &io::Error) -> Option<Self> {
        let codes = [libc::EMFILE, libc::ENFILE, libc::ENOBUFS, libc::ENOMEM];
        codes.contains(&error.raw_os_error()?).then_some(Self::System)
    }

    /// Logs this shortage unless it was logged recently, and returns the fault that requeues the request.
    pub(crate) fn report(self) -> SendFault {
        static LOGGED: Mutex<Vec<(Shortage, Instant)>> = Mutex::new(Vec::new());
        let mut logged = LOGGED.lock().unwrap_or_else(PoisonError::into_inner);
        logged.retain(|(_, at)| at.elapsed() < LOG_INTERVAL);
        if logged.iter().all(|(shortage, _)| *shortage != self) {
            logged.push((self, Instant::now()));
            warn!(reason = %self, "deliveries are waiting for a resource of this node");
        }
        SendFault::Interrupted
    }

    /// Reports this shortage as the error of a request.
    pub(crate) fn into_send_error(self) -> SendError {
        SendError {
            fault: self.report(),
            detail: self.to_string(),
        }
    }
}
