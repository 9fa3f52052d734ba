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

use crate::certificates::load::{ClientSide, PeerSide};
use crate::certificates::refusal::{Port, refuse};
use crate::certificates::reminder::{End, Notice, Reminder};
use crate::certificates::trust::Distrust;
use crate::certificates::watch::{Change, Side as _, Watched};
use crate::config::tls::{NamedFile, TlsConfig};
use crate::convert::rfc3339;
use crate::metrics::CERTIFICATE_END_TIMESTAMP_SECONDS;
use crate::telemetry::chain;

mod load;
pub mod make;
pub(crate) mod refusal;
mod reminder;
pub mod trust;
mod watch;

/// How often the certificate files are checked. A change applies once two consecutive checks find the same contents.
const INTERVAL: Duration = Duration::from_secs(1);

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
    #[error("{key} {path} must contain {what} in PEM format: {why}")]
    Content {
        /// The configuration key that names the file.
        key: &'static str,
        /// The file's path.
        path: PathBuf,
        /// A description of the expected contents.
        what: &'static str,
        /// The cause.
        why: String,
    },
    /// The certificate and key do not match, or cannot be used for TLS.
    #[error("{key} {path} cannot be used with its private key: {why}")]
    Pair {
        /// The configuration key that names the certificate.
        key: &'static str,
        /// The certificate file's path.
        path: PathBuf,
        /// The cause.
        why: String,
    },
    /// The other nodes would not accept the certificate.
    #[error("other nodes would reject {key} {path}: {why}")]
    Untrusted {
        /// The configuration key that names the certificate.
        key: &'static str,
        /// The certificate file's path.
        path: PathBuf,
        /// The cause.
        why: String,
    },
}

impl CertificateError {
    /// Returns the error for the certificate, which is the first of `files`.
    fn untrusted(files: &[NamedFile<'_>], why: String) -> Self {
        let file = files
            .first()
            .expect("the list of files should start with the certificate");
        Self::Untrusted {
            key: file.key,
            path: file.path.to_owned(),
            why,
        }
    }
}

/// A certificate that has expired or is about to. Each variant holds a message for the operator.
#[derive(Debug)]
pub enum Expiring {
    /// The certificate expires within 14 days.
    Soon(String),
    /// The certificate has expired.
    Expired(String),
}

/// The certificates of a running node.
pub struct Certificates {
    client: Option<Watched<ClientSide>>,
    peer: Option<Watched<PeerSide>>,
    accept_plain: bool,
    reminder: Reminder,
}

impl Certificates {
    /// Reads all certificates that the configuration names.
    pub fn load(config: &TlsConfig) -> Result<Self, CertificateError> {
        let client = config.client_files().map(|files| Watched::start(&files));
        let peer = config.peer_files().map(|files| {
            let peer = Watched::<PeerSide>::start(&files)?;
            match peer.current().verify(None) {
                // A certificate outside its validity period does not prevent startup, because the clock may be wrong
                // while a machine boots. If the certificate has really expired, `remind` logs an error.
                Ok(()) | Err(Distrust::Time(_)) => Ok(peer),
                Err(why) => Err(CertificateError::untrusted(&files, why.to_string())),
            }
        });
        let certificates = Self {
            client: client.transpose()?,
            peer: peer.transpose()?,
            accept_plain: config.accept_plain,
            reminder: Reminder::default(),
        };
        certificates.record_ends();
        Ok(certificates)
    }

    /// Returns the certificates that have expired at `now`, or are about to.
    pub fn expiring(&self, now: Timestamp) -> Vec<Expiring> {
        let describe = |end: &End| {
            let (key, path, at) = (end.key, end.path.display(), rfc3339(end.at));
            Some(match reminder::of(end.at, now)? {
                Notice::Soon(_) => Expiring::Soon(format!("a certificate in {key} {path} expires at {at}")),
                Notice::Ended(_) => {
                    Expiring::Expired(format!("a certificate in {key} {path} expired at {at}"))
                }
            })
        };
        self.ends().filter_map(describe).collect()
    }

    /// Returns the TLS settings of the gRPC port.
    pub(crate) fn grpc_port(&self, node: NodeId) -> Option<PortTls> {
        let client = self.client.as_ref()?;
        Some(self.port(&client.current().grpc, node, Port::Grpc))
    }

    /// Returns the TLS settings of the HTTP port.
    pub(crate) fn http_port(&self, node: NodeId) -> Option<PortTls> {
        let client = self.client.as_ref()?;
        Some(self.port(&client.current().http, node, Port::Http))
    }

    fn port(&self, config: &Arc<ArcSwap<ServerConfig>>, node: NodeId, port: Port) -> PortTls {
        PortTls {
            config: Arc::clone(config),
            plain: match self.accept_plain {
                true => PlaintextClientPolicy::Served(port.kind()),
                false => {
                    PlaintextClientPolicy::Rejected(Arc::new(move |request| refuse(request, node, port)))
                }
            },
            failed: Arc::new(|caller, error| debug!(%caller, %error, "TLS connection failed")),
        }
    }

    /// Returns the settings for mutual TLS between nodes.
    pub(crate) fn peers(&self) -> Option<PeerTls> {
        let peer = self.peer.as_ref()?.current();
        Some(PeerTls {
            server: Arc::clone(&peer.server),
            client: Arc::clone(&peer.client),
            plain: match self.accept_plain {
                true => PlaintextPeerPolicy::Accepted,
                false => PlaintextPeerPolicy::Rejected,
            },
        })
    }

    /// Reloads the files when they change, until the future is dropped.
    pub(crate) async fn follow(mut self, replica: Replica, clock: Arc<dyn Clock>) {
        while self.client.is_some() || self.peer.is_some() {
            replica.report_certificates(self.expiry());
            sleep(INTERVAL).await;
            let (now, host) = (clock.wall(), peer_host(&replica));
            // Read the files on a blocking thread, because they may be on a slow disk.
            let looked = spawn_blocking(move || {
                self.look(host.as_deref());
                self.record_ends();
                self.remind(now);
                self
            });
            let Some(back) = propagate_panic(looked.await) else {
                return;
            };
            self = back;
        }
        std::future::pending().await
    }

    fn look(&mut self, host: Option<&str>) {
        let trusted = |new: &PeerSide, _: &[Vec<u8>]| new.verify(host).map_err(|why| why.to_string());
        let peer = self.peer.as_mut().map(|files| files.look(trusted));
        // If the new peer certificate was rejected, do not serve that certificate to clients either. Clients most
        // likely trust the same certificate authority as the peers do, so they would reject it too.
        let rejected = self.peer.as_ref().and_then(Watched::unused_certificate);
        let not_rejected = |_: &ClientSide, contents: &[Vec<u8>]| match contents.first() == rejected {
            true => Err(
                "it is the same as the new peer certificate, which is not in use because it was rejected"
                    .to_owned(),
            ),
            false => Ok(()),
        };
        let client = self.client.as_mut().map(|files| files.look(not_rejected));
        for change in [client, peer].into_iter().flatten() {
            match change {
                Change::None => {}
                Change::Applied(files) => info!(files, "certificates reloaded"),
                Change::Refused(error) => {
                    warn!(error = %chain(&error), "failed to reload certificates; the previous ones stay in use");
                }
            }
        }
    }

    fn ends(&self) -> impl Iterator<Item = &End> {
        let client = self.client.iter().flat_map(|files| files.current().ends());
        let peer = self.peer.iter().flat_map(|files| files.current().ends());
        client.chain(peer)
    }

    fn expiry(&self) -> CertificateExpiry {
        let of = |kind: &str| self.ends().find(|end| end.kind == kind).map(|end| end.at);
        CertificateExpiry {
            api: of(load::CLIENT),
            peer: of(load::PEER),
            peer_ca: of(load::PEER_CA),
        }
    }

    fn record_ends(&self) {
        for end in self.ends() {
            let seconds = end.at.since(Timestamp::ZERO).as_duration().as_secs_f64();
            gauge!(CERTIFICATE_END_TIMESTAMP_SECONDS, "kind" => end.kind).set(seconds);
        }
    }

    fn remind(&mut self, now: Timestamp) {
        let client = self.client.iter().flat_map(|files| files.current().ends());
        let peer = self.peer.iter().flat_map(|files| files.current().ends());
        for end in client.chain(peer) {
            let (setting, file) = (end.key, end.path.display());
            match self.reminder.notice(end, now) {
                None => {}
                Some(Notice::Soon(days)) => {
                    warn!(setting, %file, days_left = days, "certificate expires soon; renew it")
                }
                Some(Notice::Ended(days)) => {
                    error!(setting, %file, days_ago = days, "certificate has expired; renew it")
                }
            }
        }
    }
}

/// Returns the host name or address that peers use to connect to this node, or `None` if the node has no peers.
fn peer_host(replica: &Replica) -> Option<String> {
    let members = Some(replica.status().members).filter(|members| members.len() > 1)?;
    let (_, own) = members.iter().find(|(node, _)| *node == replica.node())?;
    let (host, _) = own.peer.rsplit_once(':')?;
    Some(host.trim_matches(['[', ']']).to_owned())
}
