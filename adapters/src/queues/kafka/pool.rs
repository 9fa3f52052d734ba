//! A destination's connections to its brokers. Each serves one request at a time, and is closed if that request fails.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use crate::adapter::Fault;
use crate::net::Failed;
use crate::net::idle::Idle;
use crate::net::stream::{Streams, Tls};
use crate::queues::kafka::connection::{Broker, Connection, Login};

/// Opens connections, and keeps the idle ones.
pub(super) struct Pool {
    pub(super) tls: Tls,
    pub(super) login: Option<Login>,
    pub(super) streams: Streams,
    pub(super) idle: Arc<Idle<Connection>>,
}

impl Pool {
    /// Returns the time limit of an attempt.
    pub(super) fn timeout(&self) -> Duration {
        self.streams.total_timeout
    }

    /// Returns the error for an attempt that reached its time limit.
    pub(super) fn timed_out(&self, broker: Option<&Broker>) -> Failed {
        let from = broker.map_or_else(|| "any broker".to_owned(), Broker::to_string);
        Failed {
            fault: Fault::Timeout,
            detail: format!("no response from {from} within {:?}", self.timeout()),
        }
    }

    /// Sends a request to a broker, on an idle connection if possible. If the broker has closed that connection, the
    /// request is sent again on a new connection.
    pub(super) async fn call<T, F>(
        &self,
        broker: &Broker,
        until: Instant,
        request: impl Fn(Connection) -> F,
    ) -> Result<T, Failed>
    where
        F: Future<Output = Result<(T, Connection), Failed>>,
    {
        let called = async {
            if let Some(idle) = self.idle.take(|connection| connection.broker == *broker) {
                match request(idle).await {
                    Err(failed) if failed.fault == Fault::Broken => {}
                    result => return result,
                }
            }
            let login = self.login.as_ref();
            request(Connection::open(&self.streams, self.tls, login, broker, until).await?).await
        };
        let called = timeout_at(until, called).await;
        let (response, connection) = called.map_err(|_| self.timed_out(Some(broker)))??;
        self.idle.put(connection);
        Ok(response)
    }
}
