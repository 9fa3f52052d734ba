//! Loads the node's certificates at startup and reloads them when their files change. New connections use the new
//! certificates. A warning is logged when a certificate is about to expire.
//!
//! Invariant: unusable files never replace working certificates.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwap;
use metrics::gauge;
use pushrail_model::ids::NodeId;
use pushrail_model::time::Timestamp;
use pushrail_raft::replica::Replica;
use pushrail_raft::status::CertificateExpiry;
use pushrail_raft::supervisor::propagate_panic;
use pushrail_raft::time::clock::Clock;
use pushrail_raft::tls::accept::{PlaintextClientPolicy, PortTls};
use pushrail_raft::tls::{PeerTls, PlaintextPeerPolicy};
use rustls::ServerConfig;
use tokio::task::spawn_blocking;
use tokio::time::sleep;
use tracing::{debug, error, info, warn};

use crate::certificates::load::{ClientPortTls, PeerPortTls};
use crate::certificates::plaintext::{ClientPort, reject_plaintext};
use crate::certificates::reminder::{CertificateExpiration, ExpiryNotice, ExpiryReminder};
use crate::certificates::trust::TrustError;
use crate::certificates::watch::{ReloadResult, ReloadableTls as _, WatchedFiles};
use crate::config::tls::{ConfiguredFile, TlsConfig};
use crate::convert::rfc3339;
use crate::metrics::CERTIFICATE_END_TIMESTAMP_SECONDS;
use crate::telemetry::error_chain;

pub mod generate;
mod load;
pub(crate) mod plaintext;
mod reminder;
pub mod trust;
mod watch;

/// How often the certificate files are checked. A change applies once two consecutive checks find the same contents.
const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// A certificate cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// A file cannot be read.
    #[error("failed to read {key} {path}")]
    Read {
        /// The configuration key that names the file.
        key: &'static str,
        /// The file's path.
        path: PathBuf,
        /// The cause.
        #[source]
        source: std::io::Error,
    },
    /// A file has invalid contents.
    #[error("{key} {path} must contain {expected} in PEM format: {reason}")]
    Content {
        /// The configuration key that names the file.
        key: &'static str,
        /// The file's path.
        path: PathBuf,
        /// A description of the expected contents.
        expected: &'static str,
        /// The cause.
        reason: String,
    },
    /// The certificate and key do not match, or cannot be used for TLS.
    #[error("{key} {path} cannot be used with its private key: {reason}")]
    Pair {
        /// The configuration key that names the certificate.
        key: &'static str,
        /// The certificate file's path.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// The other nodes would not accept the certificate.
    #[error("other nodes would reject {key} {path}: {reason}")]
    Untrusted {
        /// The configuration key that names the certificate.
        key: &'static str,
        /// The certificate file's path.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
}

impl CertificateError {
    /// Returns the error for the certificate, which is the first of `files`.
    fn untrusted(files: &[ConfiguredFile<'_>], reason: String) -> Self {
        let file = files
            .first()
            .expect("the list of files should start with the certificate");
        Self::Untrusted {
            key: file.key,
            path: file.path.to_owned(),
            reason,
        }
    }
}

/// A certificate that has expired or is about to. Each variant holds a message for the operator.
#[derive(Debug)]
pub enum ExpiryWarning {
    /// The certificate expires within 14 days.
    Soon(String),
    /// The certificate has expired.
    Expired(String),
}

/// The certificates of a running node.
pub struct NodeCertificates {
    client: Option<WatchedFiles<ClientPortTls>>,
    peer: Option<WatchedFiles<PeerPortTls>>,
    accept_plain: bool,
    reminder: ExpiryReminder,
}

impl NodeCertificates {
    /// Reads all certificates that the configuration names.
    pub fn load(config: &TlsConfig) -> Result<Self, CertificateError> {
        let client = config.client_files().map(|files| WatchedFiles::start(&files));
        let peer = config.peer_files().map(|files| {
            let peer = WatchedFiles::<PeerPortTls>::start(&files)?;
            match peer.current().verify_own_certificate(None) {
                // A certificate outside its validity period does not prevent startup, because the clock may be wrong
                // while a machine boots. If the certificate has really expired, `log_expiry_reminders` logs an error.
                Ok(()) | Err(TrustError::Time(_)) => Ok(peer),
                Err(reason) => Err(CertificateError::untrusted(&files, reason.to_string())),
            }
        });
        let certificates = Self {
            client: client.transpose()?,
            peer: peer.transpose()?,
            accept_plain: config.accept_plain,
            reminder: ExpiryReminder::default(),
        };
        certificates.record_expiry_metrics();
        Ok(certificates)
    }

    /// Returns the certificates that have expired at `now`, or are about to.
    pub fn expiry_warnings(&self, now: Timestamp) -> Vec<ExpiryWarning> {
        let describe = |expiration: &CertificateExpiration| {
            let key = expiration.key;
            let path = expiration.path.display();
            let at = rfc3339(expiration.at);
            Some(match reminder::notice_for_expiry(expiration.at, now)? {
                ExpiryNotice::Soon(_) => {
                    ExpiryWarning::Soon(format!("a certificate in {key} {path} expires at {at}"))
                }
                ExpiryNotice::Expired(_) => {
                    ExpiryWarning::Expired(format!("a certificate in {key} {path} expired at {at}"))
                }
            })
        };
        self.expirations().filter_map(describe).collect()
    }

    /// Returns the TLS settings of the gRPC port.
    pub(crate) fn grpc_port_tls(&self, node: NodeId) -> Option<PortTls> {
        let client = self.client.as_ref()?;
        Some(self.port_tls(&client.current().grpc, node, ClientPort::Grpc))
    }

    /// Returns the TLS settings of the HTTP port.
    pub(crate) fn http_port_tls(&self, node: NodeId) -> Option<PortTls> {
        let client = self.client.as_ref()?;
        Some(self.port_tls(&client.current().http, node, ClientPort::Http))
    }

    fn port_tls(&self, config: &Arc<ArcSwap<ServerConfig>>, node: NodeId, port: ClientPort) -> PortTls {
        PortTls {
            config: Arc::clone(config),
            plain: if self.accept_plain {
                PlaintextClientPolicy::Served(port.metric_label())
            } else {
                PlaintextClientPolicy::Rejected(Arc::new(move |request| {
                    reject_plaintext(request, node, port)
                }))
            },
            failed: Arc::new(|caller, error| debug!(%caller, %error, "TLS connection failed")),
        }
    }

    /// Returns the settings for mutual TLS between nodes.
    pub(crate) fn peer_tls(&self) -> Option<PeerTls> {
        let peer = self.peer.as_ref()?.current();
        Some(PeerTls {
            server: Arc::clone(&peer.server),
            client: Arc::clone(&peer.client),
            plain: if self.accept_plain {
                PlaintextPeerPolicy::Accepted
            } else {
                PlaintextPeerPolicy::Rejected
            },
        })
    }

    /// Reloads the files when they change, until the future is dropped.
    pub(crate) async fn watch_files(mut self, replica: Replica, clock: Arc<dyn Clock>) {
        while self.client.is_some() || self.peer.is_some() {
            replica.report_certificate_expiry(self.api_and_peer_expiry());
            sleep(RELOAD_INTERVAL).await;
            let now = clock.wall();
            let host = advertised_peer_host(&replica);
            // Read the files on a blocking thread, because they may be on a slow disk.
            let reload_task = spawn_blocking(move || {
                self.reload_changed(host.as_deref());
                self.record_expiry_metrics();
                self.log_expiry_reminders(now);
                self
            });
            let Some(reloaded) = propagate_panic(reload_task.await) else {
                return;
            };
            self = reloaded;
        }
        std::future::pending().await
    }

    fn reload_changed(&mut self, host: Option<&str>) {
        let trusted = |new: &PeerPortTls, _: &[Vec<u8>]| {
            new.verify_own_certificate(host)
                .map_err(|reason| reason.to_string())
        };
        let peer = self.peer.as_mut().map(|files| files.reload_if_changed(trusted));
        // If the new peer certificate was rejected, do not serve that certificate to clients either. Clients most
        // likely trust the same certificate authority as the peers do, so they would reject it too.
        let rejected = self.peer.as_ref().and_then(WatchedFiles::pending_certificate);
        let not_rejected = |_: &ClientPortTls, contents: &[Vec<u8>]| {
            if contents.first() == rejected {
                Err(
                    "it is the same as the new peer certificate, which is not in use because it was rejected"
                        .to_owned(),
                )
            } else {
                Ok(())
            }
        };
        let client = self
            .client
            .as_mut()
            .map(|files| files.reload_if_changed(not_rejected));
        for change in [client, peer].into_iter().flatten() {
            match change {
                ReloadResult::None => {}
                ReloadResult::Applied(files) => info!(files, "certificates reloaded"),
                ReloadResult::Rejected(error) => {
                    warn!(error = %error_chain(&error), "failed to reload certificates; the previous ones stay in use");
                }
            }
        }
    }

    fn expirations(&self) -> impl Iterator<Item = &CertificateExpiration> {
        let client = self.client.iter().flat_map(|files| files.current().expirations());
        let peer = self.peer.iter().flat_map(|files| files.current().expirations());
        client.chain(peer)
    }

    fn api_and_peer_expiry(&self) -> CertificateExpiry {
        let expiry_for_kind = |kind: &str| {
            self.expirations()
                .find(|expiration| expiration.kind == kind)
                .map(|expiration| expiration.at)
        };
        CertificateExpiry {
            api: expiry_for_kind(load::CLIENT),
            peer: expiry_for_kind(load::PEER),
            peer_ca: expiry_for_kind(load::PEER_CA),
        }
    }

    fn record_expiry_metrics(&self) {
        for expiration in self.expirations() {
            let seconds = expiration.at.since(Timestamp::ZERO).as_duration().as_secs_f64();
            gauge!(CERTIFICATE_END_TIMESTAMP_SECONDS, "kind" => expiration.kind).set(seconds);
        }
    }

    fn log_expiry_reminders(&mut self, now: Timestamp) {
        let client = self.client.iter().flat_map(|files| files.current().expirations());
        let peer = self.peer.iter().flat_map(|files| files.current().expirations());
        for expiration in client.chain(peer) {
            let setting = expiration.key;
            let file = expiration.path.display();
            match self.reminder.next_notice(expiration, now) {
                None => {}
                Some(ExpiryNotice::Soon(days)) => {
                    warn!(setting, %file, days_left = days, "certificate expires soon; renew it")
                }
                Some(ExpiryNotice::Expired(days)) => {
                    error!(setting, %file, days_ago = days, "certificate has expired; renew it")
                }
            }
        }
    }
}

/// Returns the host name or address that peers use to connect to this node, or `None` if the node has no peers.
fn advertised_peer_host(replica: &Replica) -> Option<String> {
    let members = Some(replica.status().members).filter(|members| members.len() > 1)?;
    let (_, own_member) = members.iter().find(|(node, _)| *node == replica.node_id())?;
    let (host, _) = own_member.peer.rsplit_once(':')?;
    Some(host.trim_matches(['[', ']']).to_owned())
}
