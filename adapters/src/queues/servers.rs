//! A list of equivalent servers, and the one that a destination currently uses.
//!
//! Invariant: one failing server does not prevent a destination from using the other servers.

use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::time::{Instant, timeout_at};
use url::Url;

use crate::adapter::SendFault;
use crate::net::SendError;
use crate::queues::servers_with_login_deadlines;

/// The servers of one destination; at least one.
pub(super) struct FailoverServers {
    urls: Vec<Url>,
    /// The index of the server that is tried first.
    current: AtomicUsize,
}

impl FailoverServers {
    pub(super) fn new(urls: &[Url]) -> Self {
        Self {
            urls: urls.to_vec(),
            current: AtomicUsize::new(0),
        }
    }

    /// Returns the first URL of the list, as a destination test shows it.
    pub(super) fn display_url(&self) -> String {
        self.urls.first().map(Url::to_string).unwrap_or_default()
    }

    /// Tries each server, starting with the current one. Returns the first connection that succeeds, with the index of
    /// its server.
    pub(super) async fn connect<T, F: Future<Output = Result<T, SendError>>>(
        &self,
        until: Instant,
        open: impl Fn(Url, Instant) -> F,
    ) -> Result<(usize, T), SendError> {
        let first = self.current.load(Ordering::Relaxed);
        let mut urls = self.urls.clone();
        urls.rotate_left(first);
        let mut failures = Vec::new();
        for (offset, (url, until)) in servers_with_login_deadlines(&urls, until).enumerate() {
            match timeout_at(until, open(url.clone(), until)).await {
                Ok(Ok(connection)) => {
                    let index = (first + offset) % urls.len();
                    self.switch_server(first, index);
                    return Ok((index, connection));
                }
                Ok(Err(failed)) => failures.push(failed),
                Err(_) => failures.push(SendError {
                    fault: SendFault::ConnectTimeout,
                    detail: format!("{} did not complete the login in time", url.authority()),
                }),
            }
        }
        let failed = failures
            .into_iter()
            .max_by_key(|failed| fault_reporting_priority(&failed.fault));
        Err(failed.unwrap_or_else(|| SendError {
            fault: SendFault::Connect,
            detail: "the destination's URL lists no server".to_owned(),
        }))
    }

    /// Whether connections to this server should be reused.
    pub(super) fn is_current_server(&self, index: usize) -> bool {
        self.current.load(Ordering::Relaxed) == index
    }

    /// Switches to the next server. Call this if the server at `index` accepted the login but failed afterwards,
    /// because `connect` would otherwise choose it again.
    pub(super) fn fail_over_from(&self, index: usize) {
        self.switch_server(index, (index + 1) % self.urls.len());
    }

    /// Changes the current server from `from` to `to`. Does nothing if a concurrent request has already changed it.
    fn switch_server(&self, from: usize, to: usize) {
        let order = Ordering::Relaxed;
        self.current.compare_exchange(from, to, order, order).ok();
    }
}

/// Ranks a server's failure, so that the highest ranking failure is reported. An error code from a server is the most
/// informative. A blocked address ranks last, because that failure is permanent and must not hide another server's
/// transient failure.
fn fault_reporting_priority(fault: &SendFault) -> u8 {
    if *fault == SendFault::Interrupted {
        // This server was not tried, and it may work.
        3
    } else if matches!(fault, SendFault::Code(_)) {
        2
    } else {
        u8::from(*fault != SendFault::AddressRefused)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Tries to connect to three mock servers. Each server fails with its entry in `faults`, or accepts if that entry
    /// is `None`.
    async fn connect_with_faults(
        servers: &FailoverServers,
        faults: [Option<SendFault>; 3],
    ) -> Result<usize, SendFault> {
        let open = |url: Url, _| {
            let fault = faults[usize::from(url.port().unwrap())].clone();
            let detail = String::new();
            std::future::ready(fault.map_or(Ok(()), |fault| Err(SendError { fault, detail })))
        };
        let connected = servers
            .connect(Instant::now() + Duration::from_secs(60), open)
            .await;
        connected.map(|(index, ())| index).map_err(|failed| failed.fault)
    }

    fn three_servers() -> FailoverServers {
        FailoverServers::new(&["nats://a:0", "nats://a:1", "nats://a:2"].map(|url| url.parse().unwrap()))
    }

    #[tokio::test]
    async fn prefers_last_working_server_until_failover() {
        let servers = three_servers();

        assert_eq!(
            connect_with_faults(&servers, [Some(SendFault::Connect), None, None]).await,
            Ok(1)
        );
        assert_eq!(connect_with_faults(&servers, [None, None, None]).await, Ok(1));
        servers.fail_over_from(1);
        servers.fail_over_from(1);

        assert!(servers.is_current_server(2));
        assert_eq!(
            connect_with_faults(&servers, [None, None, Some(SendFault::Tls)]).await,
            Ok(0)
        );
    }

    #[tokio::test]
    async fn reports_most_informative_failure() {
        let code = SendFault::Code("403".to_owned());
        let rejected = SendFault::AddressRefused;
        for faults in [
            [code, SendFault::Connect, rejected.clone()],
            [SendFault::Connect, rejected.clone(), rejected],
        ] {
            let expected = faults[0].clone();

            assert_eq!(
                connect_with_faults(&three_servers(), faults.map(Some)).await,
                Err(expected)
            );
        }
    }
}
