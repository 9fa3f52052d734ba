//! The way out: connections, time limits, size limits and the guard on addresses, for every kind alike. One exchange
//! is one request and one answer; nothing is followed, and nothing repeated but a request that its connection kept from
//! an answer, once.

pub(crate) mod connector;
pub(crate) mod dial;
pub mod guard;
pub(crate) mod idle;
pub(crate) mod lookups;
pub(crate) mod names;
mod open_files;
pub mod proxy;
pub(crate) mod records;
pub(crate) mod relay;
pub(crate) mod silent;
pub(crate) mod stream;
pub(crate) mod trust;
pub(crate) mod wire;

use std::error::Error;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Bytes, BytesMut};
use http::header::CONTENT_LENGTH;
use http::{HeaderMap, Method, StatusCode, Version};
use http_body_util::BodyExt;
use hyper_util::client::legacy::Error as ClientError;
use ipnet::IpNet;
use tokio::time::{Instant, timeout_at};
use url::Url;

use crate::adapter::Fault;
use crate::drivers::DriverConfig;
use crate::drivers::placement::Drivers;
use crate::http::endpoint;
use crate::http::excerpt;
use crate::http::exchange::{Answered, Asking, Wanted, find};
use crate::net::connector::Connector;
use crate::net::dial::{DialError, Dialler, Remote};
use crate::net::guard::{Guard, Unclear};
use crate::net::names::{NoAddress, Resolver};
use crate::net::proxy::Proxy;
use crate::net::relay::Relay;
use crate::net::relay::calls::RelayClient;
use crate::net::silent::SilentAddresses;
use crate::net::stream::Streams;
use crate::net::trust::tls;
use crate::shares::Shares;

pub use crate::net::names::{Answers, Names};

/// Bytes of a response read beyond the excerpt, so that its connection can be used again; past them it is dropped.
const DRAIN_BYTES_MAX: usize = 64 * 1024;
/// How long a response's body may take: the status has decided already, only the excerpt is still wanted.
const BODY_TIME_MAX: Duration = Duration::from_secs(5);

/// What a node's configuration says about the way out.
#[derive(Clone, Debug)]
pub struct NetConfig {
    /// Networks that may be dialled beside public addresses.
    pub allowed_networks: Vec<IpNet>,
    /// Networks that are never dialled: they win over public addresses and allowed networks.
    pub refused_networks: Vec<IpNet>,
    /// For name, connection and TLS together.
    pub connect_timeout: Duration,
    /// For the whole exchange.
    pub total_timeout: Duration,
    /// Where names are looked up.
    pub names: Names,
    /// Certificates trusted beside the public authorities', in DER: further authorities' and receivers' own.
    pub extra_roots: Vec<Vec<u8>>,
    /// Through which every connection goes; `None`: direct.
    pub proxy: Option<Proxy>,
    /// The processes for [third-party drivers](crate::drivers). Without them, drivers run in this process, unconfined.
    pub drivers: Option<DriverConfig>,
}

impl Default for NetConfig {
    fn default() -> Self {
        Self {
            allowed_networks: Vec::new(),
            refused_networks: Vec::new(),
            connect_timeout: Duration::from_secs(5),
            total_timeout: Duration::from_secs(20),
            names: Names::System,
            extra_roots: Vec::new(),
            proxy: None,
            drivers: None,
        }
    }
}

/// The way out could not be set up.
#[derive(Debug, thiserror::Error)]
pub enum NetError {
    /// No TLS.
    #[error("set up TLS")]
    Tls(#[source] rustls::Error),
    /// A network that may not be meant as it is written.
    #[error(transparent)]
    Network(#[from] Unclear),
}

/// The way out. Clones are of the same one.
#[derive(Clone)]
pub struct Net {
    connector: Connector,
    streams: Streams,
    total_timeout: Duration,
    drivers: Option<Arc<Drivers>>,
    /// Set in a driver process.
    parent: Option<RelayClient>,
}

/// A link's connections: nobody else's exchanges are on them, so that a receiver which hangs holds up its own alone.
/// They end with this, but for those that are in use.
pub(crate) struct Connections {
    asking: Asking,
    total_timeout: Duration,
}

/// One request, whole.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Request {
    pub(crate) method: Method,
    pub(crate) url: Url,
    pub(crate) headers: HeaderMap,
    pub(crate) body: Bytes,
}

/// One answer, as much of it as is kept.
#[derive(Debug)]
pub(crate) struct Answer {
    pub(crate) status: StatusCode,
    pub(crate) version: Version,
    pub(crate) headers: HeaderMap,
    pub(crate) excerpt: Bytes,
    pub(crate) excerpt_cut: bool,
    pub(crate) remote: String,
}

/// An exchange without an answer.
#[derive(Debug)]
pub(crate) struct Failed {
    pub(crate) fault: Fault,
    pub(crate) detail: String,
}

impl Net {
    /// Sets up names, guard and TLS; connects nowhere.
    pub fn new(config: NetConfig) -> Result<Self, NetError> {
        Self::keeping(open_files::idle_http_max(), config)
    }

    /// With another bound of open connections beyond which no more are kept; for tests.
    pub fn keeping(kept_max: usize, config: NetConfig) -> Result<Self, NetError> {
        let guard = Guard::new(config.allowed_networks)?.refusing(config.refused_networks)?;
        let dialler = Dialler {
            resolver: Resolver::new(config.names, guard),
            proxy: config.proxy,
            limit: config.connect_timeout,
            stuck_max: config.total_timeout,
            silent: SilentAddresses::default(),
        };
        let tls = tls(config.extra_roots.clone()).map_err(NetError::Tls)?;
        let streams = Streams {
            dialler: dialler.clone(),
            tls: tls.clone(),
            extra_roots: config.extra_roots,
            total_timeout: config.total_timeout,
            relayed: Shares::new(open_files::relayed_max()),
        };
        Ok(Self {
            connector: Connector::new(dialler, &tls, kept_max),
            streams,
            total_timeout: config.total_timeout,
            drivers: config.drivers.map(Drivers::new),
            parent: None,
        })
    }

    /// The same way out, where these certificates are trusted, too.
    pub(crate) fn trusting(&self, certificates: Vec<Vec<u8>>) -> Result<Self, rustls::Error> {
        let mut streams = self.streams.clone();
        streams.extra_roots.extend(certificates);
        streams.tls = tls(streams.extra_roots.clone())?;
        Ok(Self {
            connector: self.connector.with_tls(streams.dialler.clone(), &streams.tls),
            streams,
            ..self.clone()
        })
    }

    /// Makes drivers use the relay of the parent process.
    pub(crate) fn through(self, parent: RelayClient) -> Self {
        Self {
            parent: Some(parent),
            ..self
        }
    }

    /// Returns the relay for one link with a third-party driver.
    pub(crate) fn relay(&self) -> RelayClient {
        let own = || RelayClient(Arc::new(Relay::new(self.streams(), "", || {})));
        self.parent.clone().unwrap_or_else(own)
    }

    /// Returns the driver processes, unless drivers run in this process.
    pub(crate) fn drivers(&self) -> Option<Arc<Drivers>> {
        self.drivers.clone()
    }

    /// For links that do not speak HTTP.
    pub(crate) fn streams(&self) -> Streams {
        self.streams.clone()
    }

    /// For one link.
    pub(crate) fn connections(&self) -> Connections {
        Connections {
            asking: Asking::over(self.connector.for_a_link()),
            total_timeout: self.total_timeout,
        }
    }
}

impl Connections {
    /// One request and its answer, within the time limits. An answer whose head came counts, whatever its body does; of
    /// that, as much is kept as is shown, or `needed` bytes.
    pub(crate) async fn exchange(&self, request: Request, needed: usize) -> Result<Answer, Failed> {
        let deadline = Instant::now() + self.total_timeout;
        let target = target(&request.url);
        let wire = wire(request)?;
        match timeout_at(deadline, self.asking.ask(wire)).await {
            Ok(Ok(response)) => Ok(read(response, deadline, needed).await),
            Ok(Err(error)) => Err(failed(&target, &error)),
            Err(_) => Err(Failed {
                fault: Fault::Timeout,
                detail: format!("no answer from {target} within {:?}", self.total_timeout),
            }),
        }
    }
}

fn wire(request: Request) -> Result<Wanted, Failed> {
    let bodiless = matches!(request.method, Method::GET | Method::HEAD) && request.body.is_empty();
    let body = (!bodiless).then_some(request.body);
    let length = body.as_ref().map(Bytes::len);
    let uri = endpoint::uri(&request.url).map_err(|detail| Failed {
        fault: Fault::Unsendable,
        detail,
    })?;
    let mut wire = http::Request::new(body);
    *wire.method_mut() = request.method;
    *wire.uri_mut() = uri;
    *wire.headers_mut() = request.headers;
    // Of an empty body too: many servers answer 411 to a POST that does not say how long it is.
    if let Some(length) = length {
        wire.headers_mut().insert(CONTENT_LENGTH, length.into());
    }
    Ok(wire)
}

async fn read(response: Answered, deadline: Instant, needed: usize) -> Answer {
    let (head, mut body) = response.into_parts();
    let status = head.status;
    let remote = head.extensions.get::<Remote>();
    let remote = remote.map(|Remote(remote)| remote.clone()).unwrap_or_default();
    let keep = excerpt::bytes_max(status).max(needed);

    let deadline = deadline.min(Instant::now() + BODY_TIME_MAX);
    let mut excerpt = BytesMut::new();
    let mut excerpt_cut = false;
    let mut drained = 0;
    loop {
        let frame = match timeout_at(deadline, body.frame()).await {
            Ok(Some(Ok(frame))) => frame,
            Ok(None) => break,
            // It broke off or takes too long; dropping the body closes its connection.
            Ok(Some(Err(_))) | Err(_) => {
                excerpt_cut = true;
                break;
            }
        };
        // Trailers say nothing to us.
        let Ok(chunk) = frame.into_data() else { continue };
        let room = keep - excerpt.len();
        let (kept, rest) = chunk.split_at(room.min(chunk.len()));
        excerpt.extend_from_slice(kept);
        excerpt_cut |= !rest.is_empty();
        drained += rest.len();
        if drained > DRAIN_BYTES_MAX {
            break;
        }
    }
    Answer {
        status,
        version: head.version,
        headers: head.headers,
        excerpt: excerpt.freeze(),
        excerpt_cut,
        remote,
    }
}

/// Reads the client's error: what failed, and how it says so.
fn failed(target: &str, error: &ClientError) -> Failed {
    let fault = match find::<DialError>(error) {
        Some(error) => fault_of(error),
        None if find::<rustls::Error>(error).is_some() => Fault::Tls,
        None if error.is_connect() => Fault::Connect,
        None => Fault::Broken,
    };
    let words = match find::<DialError>(error) {
        // It says itself all there is to say.
        Some(dial) => dial.to_string(),
        None => innermost(error),
    };
    // An address that was given as one names itself.
    let named = words.starts_with(&format!("{target}: "));
    Failed {
        fault,
        detail: if named {
            words
        } else {
            format!("{target}: {words}")
        },
    }
}

/// What it means that there is no connection.
pub(crate) fn fault_of(error: &DialError) -> Fault {
    match error {
        DialError::NoAddress(NoAddress::Refused(_)) => Fault::AddressRefused,
        DialError::NoAddress(NoAddress::Unresolved(_)) => Fault::Dns,
        DialError::Connect { .. } | DialError::NoProxy { .. } | DialError::NoTunnel(_) => Fault::Connect,
        DialError::TimedOut(_) => Fault::ConnectTimeout,
    }
}

/// The last words of a chain: the layers above only say that something below failed.
pub(crate) fn innermost(error: &dyn Error) -> String {
    let mut last = error.to_string();
    let mut next = error.source();
    while let Some(error) = next {
        last = error.to_string();
        next = error.source();
    }
    last
}

/// Host and port: paths and queries of webhook URLs hold secrets, so they never reach a detail.
fn target(url: &Url) -> String {
    let host = url.host_str().unwrap_or_default();
    match url.port_or_known_default() {
        Some(port) => format!("{host}:{port}"),
        None => host.to_owned(),
    }
}
