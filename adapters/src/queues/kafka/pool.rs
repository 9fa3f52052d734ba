//! A destination's connections to its brokers. Each serves one request at a time, and is closed if that request fails.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use crate::adapter::SendFault;
use crate::net::SendError;
use crate::net::idle::IdleConnectionPool;
use crate::net::stream::{StreamConnector, TlsMode};
use crate::queues::kafka::compression::Compression;
use crate::queues::kafka::connection::{BrokerAddress, BrokerConnection};
use crate::queues::kafka::login::{SaslCredential, SaslLogin};

/// Opens connections, and keeps the idle ones.
pub(super) struct BrokerPool {
    pub(super) tls: TlsMode,
    pub(super) login: Option<SaslLogin>,
    pub(super) compression: Compression,
    pub(super) streams: StreamConnector,
    pub(super) idle: Arc<IdleConnectionPool<BrokerConnection>>,
}

impl BrokerPool {
    /// Returns the time limit of an attempt.
    pub(super) fn attempt_timeout(&self) -> Duration {
        self.streams.total_timeout
    }

    /// Returns the error for an attempt that reached its time limit.
    pub(super) fn timeout_error(&self, broker: Option<&BrokerAddress>) -> SendError {
        let from = broker.map_or_else(|| "any broker".to_owned(), BrokerAddress::to_string);
        SendError {
            fault: SendFault::Timeout,
            detail: format!("no response from {from} within {:?}", self.attempt_timeout()),
        }
    }

    /// Sends a request to a broker, on an idle connection if possible. If the broker has closed that connection, the
    /// request is sent again on a new connection.
    pub(super) async fn call<T, F>(
        &self,
        broker: &BrokerAddress,
        until: Instant,
        request: impl Fn(BrokerConnection) -> F,
    ) -> Result<T, SendError>
    where
        F: Future<Output = Result<(T, BrokerConnection), SendError>>,
    {
        let called = async {
            if let Some(idle) = self.take_idle(broker) {
                match request(idle).await {
                    Err(failed) if failed.fault == SendFault::Broken => {}
                    result => return result,
                }
            }
            request(Box::pin(self.connect_with_token_retry(broker, until)).await?).await
        };
        let called = timeout_at(until, called).await;
        let (response, connection) = called.map_err(|_| self.timeout_error(Some(broker)))??;
        self.idle.put(connection.expiry, connection);
        Ok(response)
    }

    /// Takes an idle connection to a broker, and closes those whose sessions or access tokens are about to expire.
    fn take_idle(&self, broker: &BrokerAddress) -> Option<BrokerConnection> {
        let take = || self.idle.take(|connection| connection.broker == *broker);
        let is_outdated = |connection: &BrokerConnection| {
            self.login
                .as_ref()
                .is_some_and(|login| login.has_outdated_token(connection))
        };
        std::iter::from_fn(take)
            .find(|connection| !connection.is_sasl_session_expiring() && !is_outdated(connection))
    }

    /// Opens a connection. If the broker rejects the access token, tries once more with a new token.
    async fn connect_with_token_retry(
        &self,
        broker: &BrokerAddress,
        until: Instant,
    ) -> Result<BrokerConnection, SendError> {
        let Some(login) = &self.login else {
            return self.connect_and_sign_in(broker, None, until).await;
        };
        let proof = login.fetch_credential(until).await?;
        match self.connect_and_sign_in(broker, Some(&proof), until).await {
            Err(failed) if login.invalidate_token(&proof, &failed) => {}
            result => return result,
        }
        let proof = login.fetch_credential(until).await?;
        self.connect_and_sign_in(broker, Some(&proof), until).await
    }

    /// Connects, agrees on the protocol's versions, and signs in.
    async fn connect_and_sign_in(
        &self,
        broker: &BrokerAddress,
        proof: Option<&SaslCredential<'_>>,
        until: Instant,
    ) -> Result<BrokerConnection, SendError> {
        let opening = self
            .streams
            .open_with_tls_mode(self.tls, &broker.host, broker.port, until);
        let (io, _) = Box::pin(opening).await?;
        let mut connection = BrokerConnection::new(broker.clone(), io);
        let late = |step: &str| SendError {
            fault: SendFault::ConnectTimeout,
            detail: format!("{broker} did not {step} in time"),
        };
        let negotiated = timeout_at(until, connection.negotiate_versions(self.compression)).await;
        negotiated.map_err(|_| late("report its API versions"))??;
        if let Some(proof) = proof {
            let signed_in = timeout_at(until, proof.sign_in(&mut connection)).await;
            signed_in.map_err(|_| late("complete the login"))??;
        }
        Ok(connection)
    }
}
