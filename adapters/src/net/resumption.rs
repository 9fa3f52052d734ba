//! Keeps one TLS session for each `DestinationClient` (a configured destination), so that its next connection can
//! resume the session. A resumed handshake skips certificate verification, which can cost more CPU time than the rest
//! of a delivery.
//!
//! rustls's default session store is not used, because it holds only a few dozen servers and would share sessions
//! between tenants.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rustls::NamedGroup;
use rustls::client::{ClientSessionStore, Tls12ClientSessionValue, Tls13ClientSessionValue};
use rustls::pki_types::ServerName;

/// How long a session can be resumed after its full handshake. The next handshake then verifies the certificate again,
/// so that an expired certificate is noticed.
const AGE_MAX: Duration = Duration::from_secs(60 * 60);

/// The latest TLS session of one destination. It is replaced if the destination connects to another server.
#[derive(Debug, Default)]
pub(super) struct TlsSessionCache(Mutex<Option<Box<TlsSession>>>);

/// The data from a TLS handshake that is kept to speed up the next handshake with the same server.
#[derive(Debug)]
struct TlsSession {
    server: ServerName<'static>,
    created: Instant,
    key_exchange: Option<NamedGroup>,
    tls12: Option<Tls12ClientSessionValue>,
    tls13: Option<Tls13ClientSessionValue>,
}

impl TlsSessionCache {
    fn lock(&self) -> MutexGuard<'_, Option<Box<TlsSession>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Calls `read` with the stored session if it belongs to `server` and is not too old.
    fn with_session<T>(
        &self,
        server: &ServerName<'_>,
        read: impl FnOnce(&mut TlsSession) -> Option<T>,
    ) -> Option<T> {
        let mut latest = self.lock();
        latest.take_if(|session| session.created.elapsed() >= AGE_MAX);
        read(latest.as_mut().filter(|session| session.server == *server)?)
    }

    /// Calls `change` with the session of `server`. If the stored session belongs to another server, it is first
    /// replaced with an empty one.
    fn update(&self, server: ServerName<'static>, change: impl FnOnce(&mut TlsSession)) {
        let mut latest = self.lock();
        latest.take_if(|session| session.server != server);
        change(latest.get_or_insert_with(|| {
            Box::new(TlsSession {
                server,
                created: Instant::now(),
                key_exchange: None,
                tls12: None,
                tls13: None,
            })
        }));
    }
}

impl ClientSessionStore for TlsSessionCache {
    fn set_kx_hint(&self, server: ServerName<'static>, group: NamedGroup) {
        self.update(server, |session| session.key_exchange = Some(group));
    }

    fn kx_hint(&self, server: &ServerName<'_>) -> Option<NamedGroup> {
        self.with_session(server, |session| session.key_exchange)
    }

    fn set_tls12_session(&self, server: ServerName<'static>, value: Tls12ClientSessionValue) {
        self.update(server, |session| session.tls12 = Some(value));
    }

    fn tls12_session(&self, server: &ServerName<'_>) -> Option<Tls12ClientSessionValue> {
        // Remove the session from the store. rustls stores it again if the handshake succeeds. If the server fails to
        // resume it, the next connection therefore starts with a full handshake.
        self.with_session(server, |session| session.tls12.take())
    }

    fn remove_tls12_session(&self, server: &ServerName<'static>) {
        self.with_session(server, |session| session.tls12.take());
    }

    fn insert_tls13_ticket(&self, server: ServerName<'static>, value: Tls13ClientSessionValue) {
        self.update(server, |session| session.tls13 = Some(value));
    }

    fn take_tls13_ticket(&self, server: &ServerName<'static>) -> Option<Tls13ClientSessionValue> {
        self.with_session(server, |session| session.tls13.take())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn renewed_session_expires_at_max_age() {
        let store = TlsSessionCache::default();
        let server = ServerName::try_from("a.example").unwrap();
        store.set_kx_hint(server.clone(), NamedGroup::X25519);
        assert_eq!(store.kx_hint(&server), Some(NamedGroup::X25519));

        store.lock().as_mut().unwrap().created -= AGE_MAX;
        store.set_kx_hint(server.clone(), NamedGroup::X25519);

        assert_eq!(store.kx_hint(&server), None);
    }
}
