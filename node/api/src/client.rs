//! A cluster client that tries the nodes in turn, and keeps using the one that responds.
//!
//! Invariant: a call is retried only if that is safe. It must be a read, a write with a request ID or an idempotency
//! key, or a write that was definitely not accepted.

mod attempt;
mod calls;
mod error;
mod outcome;
mod trust;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use tonic::metadata::{AsciiMetadataValue, BinaryMetadataValue};
use tonic::transport::{Channel, Endpoint};

pub use calls::{ApiRequest, random_id};
pub use error::{ClientError, Lost, Try};
pub use trust::{TlsProblem, Trust};

/// Interval of keepalive pings during a call.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
/// How long to wait for the response to a keepalive ping. The time is long enough for a busy node.
const KEEPALIVE_TIMEOUT: Duration = Duration::from_millis(1_500);

/// The URL schemes that select a connection without TLS.
const PLAIN_SCHEMES: [&str; 4] = ["http", "grpc", "h2c", "tcp"];
/// The URL schemes that select a connection with TLS.
const TLS_SCHEMES: [&str; 3] = ["https", "grpcs", "tls"];

/// The TLS handshake timeout as a multiple of the connect timeout. It allows for several round trips to a busy node.
const HANDSHAKE_TIMEOUT_FACTOR: u32 = 3;

/// The time limits of a client.
#[derive(Clone, Copy, Debug)]
pub struct ClientOptions {
    /// Time limit for connecting.
    pub connect: Duration,
    /// The time limit for one node's response. A node responds within 5 s even if no majority is available.
    pub answer: Duration,
    /// Time limit of a whole call, including retries and the delays between them.
    pub deadline: Duration,
    /// Whether a call keeps retrying until its deadline, or gives up earlier.
    pub patience: Patience,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self {
            connect: Duration::from_secs(1),
            answer: Duration::from_secs(6),
            deadline: Duration::from_secs(10),
            patience: Patience::Brief,
        }
    }
}

/// How long to keep trying if no node responds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Patience {
    /// Tries each node up to three times, in rounds. Gives up after the first round if no node is listening. Also
    /// starts no new round once a third of the deadline has passed, so that a node that has just waited almost 5 s for
    /// a majority is not called again.
    Brief,
    /// Keeps trying until the deadline, for example while nodes are starting.
    Whole,
}

/// A client of the cluster. Cheap to clone; clones share connections.
#[derive(Clone, Debug)]
pub struct Client {
    nodes: Arc<[NodeChannel]>,
    // The index of the node that responded last. The next call tries this node first.
    current: Arc<AtomicUsize>,
    options: ClientOptions,
    actor: Option<ActorMetadata>,
    authorization: Option<AsciiMetadataValue>,
    // If true, a request to one node may use all the time until the deadline, which leaves no time to try other nodes.
    // This is meant for calls in which the called node has to wait for other nodes. If the called node fails, keepalive
    // pings still detect that.
    uses_full_response_timeout: bool,
}

/// The caller's name, which is sent as gRPC metadata and recorded in the change log.
#[derive(Clone, Debug)]
enum ActorMetadata {
    Ascii(AsciiMetadataValue),
    /// A name with non-ASCII characters, which gRPC can only send as binary metadata.
    Text(BinaryMetadataValue),
}

#[derive(Debug)]
struct NodeChannel {
    address: String,
    channel: Channel,
    // Whether the server at this address has ever responded to a call. If it has not and it closes the connection, it
    // is probably not a Pushrail node.
    has_responded: AtomicBool,
}

impl Client {
    /// Creates a client for the nodes at these addresses. Use `host:port` or `http://host:port` for plain text, or
    /// `https://host:port` for TLS with a certificate from a public authority. The client connects at its first call,
    /// and needs a tokio runtime.
    pub fn new<A: AsRef<str>>(addresses: impl IntoIterator<Item = A>) -> Result<Self, ClientError> {
        Self::with_options(addresses, ClientOptions::default())
    }

    /// Like [`Client::new`], with custom time limits.
    pub fn with_options<A: AsRef<str>>(
        addresses: impl IntoIterator<Item = A>,
        options: ClientOptions,
    ) -> Result<Self, ClientError> {
        Self::with_trust(addresses, options, &Trust::public())
    }

    /// Like [`Client::with_options`], with custom certificate authorities for the `https://` addresses.
    pub fn with_trust<A: AsRef<str>>(
        addresses: impl IntoIterator<Item = A>,
        options: ClientOptions,
        trust: &Trust,
    ) -> Result<Self, ClientError> {
        let nodes = addresses
            .into_iter()
            .map(|address| NodeChannel::new(address.as_ref().trim(), &options, trust))
            .collect::<Result<Vec<_>, _>>()?;
        if nodes.is_empty() {
            return Err(ClientError::NoAddress);
        }
        Ok(Self {
            nodes: nodes.into(),
            current: Arc::new(AtomicUsize::new(0)),
            options,
            actor: None,
            authorization: None,
            uses_full_response_timeout: false,
        })
    }

    /// Returns a client with longer timeouts, for calls in which the called node has to wait for other nodes. The
    /// timeout for one node's response is raised to at least `response_timeout`. With [`Patience::Brief`], the deadline
    /// of the whole call is also raised, to at least twice `response_timeout`.
    #[must_use]
    pub fn waiting(&self, response_timeout: Duration) -> Self {
        let mut options = self.options;
        options.answer = options.answer.max(response_timeout);
        if options.patience == Patience::Brief {
            options.deadline = options.deadline.max(response_timeout * 2);
        }
        Self {
            options,
            uses_full_response_timeout: true,
            ..self.clone()
        }
    }

    /// Sets the caller's name, which is sent with every call and recorded in the change log. Control characters in the
    /// name become `?`.
    #[must_use]
    pub fn named(mut self, actor: &str) -> Self {
        let visible = |character: char| if character.is_control() { '?' } else { character };
        let name: String = actor.trim().chars().map(visible).collect();
        self.actor = Some(match AsciiMetadataValue::try_from(&name) {
            Ok(value) if name.is_ascii() => ActorMetadata::Ascii(value),
            Ok(_) | Err(_) => ActorMetadata::Text(BinaryMetadataValue::from_bytes(name.as_bytes())),
        });
        self
    }

    /// Sends this API key with every call. Returns `None` if the key is not a valid header value.
    #[must_use]
    pub fn with_api_key(mut self, key: &str) -> Option<Self> {
        let mut value = AsciiMetadataValue::try_from(format!("Bearer {key}")).ok()?;
        value.set_sensitive(true);
        self.authorization = Some(value);
        Some(self)
    }

    /// Returns one client for each node other than the node that this client tries first. Each returned client tries
    /// its own node first.
    pub fn others(&self) -> impl Iterator<Item = Self> + '_ {
        let first = self.current.load(Ordering::Relaxed);
        (1..self.nodes.len()).map(move |step| Self {
            current: Arc::new(AtomicUsize::new((first + step) % self.nodes.len())),
            ..self.clone()
        })
    }

    /// Returns a client that calls only the node that this client tries first.
    #[must_use]
    pub fn pinned(&self) -> Self {
        let current = self.nodes.get(self.current.load(Ordering::Relaxed));
        let node = current.map(|node| NodeChannel {
            address: node.address.clone(),
            channel: node.channel.clone(),
            has_responded: AtomicBool::new(node.has_responded.load(Ordering::Relaxed)),
        });
        Self {
            nodes: node.into_iter().collect(),
            current: Arc::default(),
            ..self.clone()
        }
    }

    /// The address of the node that is tried first.
    pub fn address(&self) -> &str {
        let at = self.current.load(Ordering::Relaxed) % self.nodes.len();
        self.nodes.get(at).map_or("", |node| node.address.as_str())
    }
}

impl NodeChannel {
    fn new(address: &str, options: &ClientOptions, trust: &Trust) -> Result<Self, ClientError> {
        let bad = |reason: &str| ClientError::BadAddress {
            address: address.to_owned(),
            why: reason.to_owned(),
        };
        let (scheme, rest) = address.split_once("://").unwrap_or(("http", address));
        let is_one_of = |schemes: &[&str]| {
            schemes
                .iter()
                .any(|candidate| scheme.eq_ignore_ascii_case(candidate))
        };
        let scheme = match (is_one_of(&PLAIN_SCHEMES), is_one_of(&TLS_SCHEMES)) {
            (true, _) => "http",
            (_, true) => "https",
            (false, false) => {
                return Err(bad(&format!(
                    "{scheme}:// is not supported; use http://host:port, or https://host:port for TLS"
                )));
            }
        };
        let url = format!("{scheme}://{rest}");
        let endpoint = Endpoint::from_shared(url).map_err(|_| bad("expected host:port"))?;
        if endpoint.uri().host().is_none_or(str::is_empty) {
            return Err(bad("the host is missing"));
        }
        // Require a port, because the default would be port 80, which the user never intends.
        if endpoint.uri().port_u16().is_none_or(|port| port == 0) {
            return Err(bad("the port is missing or invalid"));
        }
        let connect = options.connect.min(options.deadline / 2);
        let endpoint = match scheme {
            "https" => endpoint
                .tls_config(trust.to_tls_config(connect * HANDSHAKE_TIMEOUT_FACTOR))
                .map_err(|error| bad(&format!("cannot configure TLS ({error})")))?,
            _ => endpoint,
        };
        // Pings detect a node that crashed or froze during a call, so that the next node is tried early.
        let endpoint = endpoint
            .connect_timeout(connect)
            .tcp_nodelay(true)
            .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
            .keep_alive_timeout(KEEPALIVE_TIMEOUT);
        Ok(Self {
            address: address.to_owned(),
            channel: endpoint.connect_lazy(),
            has_responded: AtomicBool::new(false),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn address_requires_host_and_port() {
        for good in [
            "127.0.0.1:7400",
            "node-1.example.com:7400",
            "[::1]:7400",
            "http://a:1",
            "HTTP://a:1",
            "grpc://a:1",
            "https://a:1",
            " HTTPS://a:1 ",
            "grpcs://[::1]:7400",
        ] {
            assert!(Client::new([good]).is_ok(), "{good}");
        }
        for invalid in ["", "localhost", "127.0.0.1", ":7400", "a:0", "a b:1", "a:70000"] {
            let error = Client::new([invalid]).unwrap_err();
            assert!(
                matches!(error, ClientError::BadAddress { .. }),
                "{invalid}: {error}"
            );
        }
    }

    #[tokio::test]
    async fn unknown_scheme_error_lists_known_schemes() {
        for invalid in ["grpc+tls://a:1", "ftp://a:1", "://a:1"] {
            let error = Client::new(["b:1", invalid]).unwrap_err().to_string();

            assert!(
                error.contains(invalid) && error.contains("https://host:port"),
                "{error}"
            );
        }
    }
}
