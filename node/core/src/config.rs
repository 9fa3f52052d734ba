//! A node's configuration: a validated `Config` with one section for each part of the process.
//!
//! A setting belongs here only if nodes can have different values for it and still keep identical replicated state. All
//! other settings are changed through commands in the replicated log.

use std::fmt;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::time::Duration;

use ipnet::IpNet;
use pushrail_model::ids::{NodeId, TenantId};
use pushrail_model::limits;

use crate::config::egress::EgressConfig;
use crate::config::email::EmailConfig;
use crate::config::keys::ConfigKeys;
use crate::config::problem::ConfigError;
use crate::config::sign_on::SignOnConfig;
use crate::config::tls::TlsConfig;
use crate::config::webhook_defaults::WebhookDefaults;

pub mod egress;
pub mod email;
pub mod keys;
pub mod load;
pub mod parsers;
pub mod problem;
pub mod sign_on;
pub mod tls;
pub mod webhook_defaults;

pub mod mask;

mod file;
pub(crate) mod single_node;

/// The configuration of a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Config {
    /// The node's id; never reused.
    pub node_id: NodeId,
    /// The directory that holds the Raft log and the replicated state.
    pub data_dir: PathBuf,
    /// Whether the node forms a cluster of its own on an empty data directory.
    pub single_node: bool,
    /// The address for gRPC clients.
    pub listen: SocketAddr,
    /// The address for other nodes.
    pub peer_listen: SocketAddr,
    /// The address for the HTTP API, the console, health checks and metrics.
    pub http_listen: SocketAddr,
    /// Whether the node may listen on non-loopback addresses without TLS and API keys.
    pub insecure_listen: bool,
    /// Authentication.
    pub auth: AuthConfig,
    /// Single sign-on for the console, or `None` if it is off.
    pub sign_on: Option<SignOnConfig>,
    /// Email to tenants' contacts, or `None` if it is off.
    pub email: Option<EmailConfig>,
    /// The node's certificates.
    pub tls: TlsConfig,
    /// The process log.
    pub log: LogConfig,
    /// Limits for published events.
    pub publish: PublishConfig,
    /// Events that Pushrail publishes itself.
    pub notices: NoticesConfig,
    /// Limits and networks for deliveries.
    pub delivery: DeliveryConfig,
    /// The processes that run filters and transforms.
    pub scripts: ScriptsConfig,
    /// The values that are copied into new webhooks.
    pub webhook_defaults: WebhookDefaults,
    /// The proxy and certificates for deliveries.
    pub egress: EgressConfig,
    /// The keys that encrypt destinations' credentials.
    pub credentials: CredentialsConfig,
    /// Replication.
    pub raft: RaftConfig,
    /// The memory and the integrity checks of the replicated state.
    pub state: StateConfig,
    /// The disk.
    pub disk: DiskConfig,
    /// Shutdown.
    pub shutdown: ShutdownConfig,
}

/// Authentication.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AuthConfig {
    /// Whether callers need an API key.
    pub required: ApiKeyMode,
    /// A file with the key of the first administrator.
    pub bootstrap_key_file: Option<PathBuf>,
}

/// Whether callers need an API key.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ApiKeyMode {
    /// Keys are required if the gRPC or HTTP address is not a loopback address, unless `insecure_listen` is set.
    #[default]
    Auto,
    /// Keys are always required.
    On,
    /// Keys are never required.
    Off,
}

/// The process log.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LogConfig {
    /// The format.
    pub format: LogFormat,
    /// The log level, or a comma-separated list of `target=level` filters.
    pub level: String,
}

/// The format of log lines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// Readable text on a terminal, and JSON otherwise.
    #[default]
    Auto,
    /// One JSON object per line.
    Json,
    /// Readable text.
    Human,
}

/// Limits for published events.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PublishConfig {
    /// Largest payload in bytes.
    pub payload_bytes_max: usize,
}

/// Notices: events that Pushrail publishes itself.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NoticesConfig {
    /// The tenant that the operator has chosen to receive the notices about all tenants.
    pub tenant: Option<TenantId>,
}

/// Limits and networks for deliveries.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DeliveryConfig {
    /// The maximum number of concurrent attempts on this node. With `None`, it follows the limit on open files.
    pub concurrency: Option<usize>,
    /// The maximum number of deliveries that have started but whose attempts are not yet recorded in the log. At this
    /// limit, no new attempt starts.
    pub unrecorded_max: usize,
    /// Networks that are allowed besides public addresses.
    pub allowed_networks: Vec<IpNet>,
    /// Networks that are always blocked, even if they are public or allowed.
    pub blocked_networks: Vec<IpNet>,
    /// Time limit for connecting, including TLS.
    pub connect_timeout: Duration,
    /// Time limit for a whole attempt.
    pub attempt_timeout: Duration,
    /// The longest timeout that a destination can set. With `None`, it is `attempt_timeout`.
    pub attempt_timeout_max: Option<Duration>,
}

/// The processes that run filters and transforms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScriptsConfig {
    /// The most memory that all of these processes use to keep tenants' runtimes between events.
    pub memory_bytes: usize,
}

/// The keys that encrypt destinations' credentials. They are read from a file or given directly.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CredentialsConfig {
    /// A file with one key per line, in the form `id:base64`. The first key is used to encrypt. Any of the keys can be
    /// used to decrypt.
    pub keys_file: Option<PathBuf>,
    /// The keys as a comma-separated list of `id:base64`. This form is meant for an environment variable.
    pub keys: SecretString,
}

/// A string that is never printed by accident.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretString(String);

impl SecretString {
    /// Wraps a secret string.
    pub fn new(text: String) -> Self {
        Self(text)
    }

    /// Returns the secret string.
    pub fn expose(&self) -> &str {
        &self.0
    }
}

impl fmt::Debug for SecretString {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(if self.0.is_empty() { "nothing" } else { "…" })
    }
}

/// Replication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RaftConfig {
    /// The interval of the leader's heartbeats.
    pub heartbeat: Duration,
    /// Shortest election timeout.
    pub election_min: Duration,
    /// Longest election timeout.
    pub election_max: Duration,
    /// The maximum allowed difference between the nodes' wall clocks.
    pub clock_bound: Duration,
    /// The size of the log on disk at which the entries that no member needs are purged.
    pub log_bytes_target: usize,
    /// The number of entries in the log at which the entries that no member needs are purged.
    pub log_entries_target: u64,
    /// The size of the log on disk at which its oldest entries are purged.
    pub log_bytes_max: usize,
    /// The number of entries in the log at which its oldest entries are purged.
    pub log_entries_max: u64,
    /// The maximum rate at which the node sends snapshots, in bytes per second, across all transfers.
    pub snapshot_bytes_per_second: usize,
    /// The time within which erased data is removed from the node's disk.
    pub erase_within: Duration,
}

/// Integrity checks of the replicated state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StateConfig {
    /// The memory for RocksDB's write buffers and cache, in bytes.
    pub memory_bytes: usize,
    /// Speed of the background check for damaged data, in bytes per second; 0 turns it off. With `None`, it follows
    /// the size of the state.
    pub scrub_bytes_per_second: Option<usize>,
    /// Time in which the nodes compare a tenth of their states; zero turns the schedule off.
    pub verify_every: Duration,
}

/// The disk.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskConfig {
    /// The free disk space, in bytes, that the node reserves so that it can keep delivering events and purging data.
    pub reserve_bytes: usize,
}

/// Shutdown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShutdownConfig {
    /// The time that a stopping node allows for attempts in flight to finish and be recorded.
    pub limit: Duration,
}

impl Config {
    /// Returns the default configuration for a node and its data directory.
    pub fn new(node: NodeId, data_dir: &Path) -> Result<Self, ConfigError> {
        let mut keys = ConfigKeys::default();
        keys.set("node_id", &node.to_string(), keys::ValueSource::Program);
        keys.set(
            "data_dir",
            &data_dir.display().to_string(),
            keys::ValueSource::Program,
        );
        Self::read(&mut keys)
    }

    /// Reads all configuration keys, in the order of `deploy/config/node.toml`.
    pub(crate) fn read(keys: &mut ConfigKeys) -> Result<Self, ConfigError> {
        let node_id = NodeId(keys.read_required("node_id", parsers::u64_in_range(1, u64::MAX)));
        let data_dir = PathBuf::from(keys.read_required("data_dir", parsers::directory()));
        let single_node = keys.read_or_default("single_node", "false", parsers::boolean());
        let listen = keys
            .read_or_default("listen", "127.0.0.1:7400", parsers::listen_address())
            .0;
        let peer_listen = keys
            .read_or_default("peer_listen", "127.0.0.1:7401", parsers::listen_address())
            .0;
        let http_listen = keys
            .read_or_default("http_listen", "127.0.0.1:7402", parsers::listen_address())
            .0;
        let insecure_listen = keys.read_or_default("insecure_listen", "false", parsers::boolean());
        let auth = AuthConfig {
            required: keys.read_or_default(
                "auth.required",
                "auto",
                parsers::parse_one_of(&[
                    ("auto", ApiKeyMode::Auto),
                    ("on", ApiKeyMode::On),
                    ("off", ApiKeyMode::Off),
                ]),
            ),
            bootstrap_key_file: keys.read_or_default("auth.bootstrap_key_file", "", parsers::path_or_empty()),
        };
        let sign_on = SignOnConfig::read(keys);
        let email = EmailConfig::read(keys);
        let tls = TlsConfig::read(keys);
        let log = LogConfig {
            format: keys.read_or_default(
                "log.format",
                "auto",
                parsers::parse_one_of(&[
                    ("auto", LogFormat::Auto),
                    ("json", LogFormat::Json),
                    ("human", LogFormat::Human),
                ]),
            ),
            level: keys.read_or_default("log.level", "info,openraft=off,h2=error", parsers::log_level()),
        };
        let publish = PublishConfig {
            payload_bytes_max: keys.read_or_default(
                "publish.payload_bytes_max",
                "256KiB",
                parsers::size_in_range(1, limits::PAYLOAD_BYTES_HARD_MAX),
            ),
        };
        let notices = NoticesConfig {
            tenant: keys.read_or_default("notices.tenant", "", parsers::tenant_or_empty()),
        };
        let delivery = DeliveryConfig {
            concurrency: keys.read_or_default(
                "delivery.concurrency",
                "auto",
                parsers::or_auto(parsers::usize_in_range(1, 65_536)),
            ),
            unrecorded_max: keys.read_or_default(
                "delivery.unrecorded_max",
                "4096",
                parsers::usize_in_range(1, 1_048_576),
            ),
            allowed_networks: keys.read_or_default("delivery.allowed_networks", "", parsers::network_list()),
            blocked_networks: keys.read_or_default("delivery.refused_networks", "", parsers::network_list()),
            connect_timeout: keys.read_or_default(
                "delivery.connect_timeout",
                "5s",
                parsers::duration_in_range("10ms", "60s"),
            ),
            attempt_timeout: keys.read_or_default(
                "delivery.attempt_timeout",
                "20s",
                parsers::duration_in_range("10ms", "5m"),
            ),
            attempt_timeout_max: keys.read_or_default(
                "delivery.attempt_timeout_max",
                "auto",
                parsers::or_auto(parsers::duration_in_range("1s", "5m")),
            ),
        };
        let scripts = ScriptsConfig {
            memory_bytes: keys.read_or_default(
                "scripts.memory_bytes",
                "1GiB",
                parsers::size_in_range(16 << 20, 64 << 30),
            ),
        };
        let webhook_defaults = WebhookDefaults::read(keys);
        let egress = EgressConfig {
            proxy: keys.read_or_default("egress.proxy", "", parsers::proxy_or_empty()),
            proxy_credentials_file: keys.read_or_default(
                "egress.proxy_credentials_file",
                "",
                parsers::path_or_empty(),
            ),
            ca_file: keys.read_or_default("egress.ca_file", "", parsers::path_or_empty()),
        };
        let credentials = CredentialsConfig {
            keys_file: keys.read_or_default("credentials.keys_file", "", parsers::path_or_empty()),
            keys: SecretString(keys.read_or_default("credentials.keys", "", parsers::unquoted_string())),
        };
        let raft = RaftConfig {
            heartbeat: keys.read_or_default(
                "raft.heartbeat",
                "100ms",
                parsers::duration_in_range("10ms", "10s"),
            ),
            election_min: keys.read_or_default(
                "raft.election_min",
                "500ms",
                parsers::duration_in_range("30ms", "60s"),
            ),
            election_max: keys.read_or_default(
                "raft.election_max",
                "900ms",
                parsers::duration_in_range("30ms", "60s"),
            ),
            clock_bound: keys.read_or_default(
                "raft.clock_bound",
                "10s",
                parsers::duration_in_range("1s", "1h"),
            ),
            log_bytes_target: keys.read_or_default(
                "raft.log_bytes_target",
                "1GiB",
                parsers::size_in_range(16 << 20, 1 << 40),
            ),
            log_entries_target: keys.read_or_default(
                "raft.log_entries_target",
                "250000",
                parsers::u64_in_range(100, 10_000_000),
            ),
            log_bytes_max: keys.read_or_default(
                "raft.log_bytes_max",
                "32GiB",
                parsers::size_in_range(64 << 20, 1 << 40),
            ),
            log_entries_max: keys.read_or_default(
                "raft.log_entries_max",
                "2000000",
                parsers::u64_in_range(100, 10_000_000),
            ),
            erase_within: keys.read_or_default(
                "raft.erase_within",
                "24h",
                parsers::duration_in_range("1s", "24h"),
            ),
            snapshot_bytes_per_second: keys.read_or_default(
                "raft.snapshot_bytes_per_second",
                "100MiB",
                parsers::size_in_range(1 << 20, 1 << 40),
            ),
        };
        let state = StateConfig {
            memory_bytes: keys.read_or_default(
                "state.memory_bytes",
                "128MiB",
                parsers::size_in_range(4 << 20, 1 << 40),
            ),
            scrub_bytes_per_second: keys.read_or_default(
                "state.scrub_bytes_per_second",
                "auto",
                parsers::or_auto(parsers::size_in_range(0, 1 << 30)),
            ),
            verify_every: keys.read_or_default(
                "state.verify_every",
                "24h",
                parsers::duration_in_range("0s", "8760h"),
            ),
        };
        let disk = DiskConfig {
            reserve_bytes: keys.read_or_default("disk.reserve", "1GiB", parsers::size_in_range(0, 1 << 50)),
        };
        let shutdown = ShutdownConfig {
            limit: keys.read_or_default("shutdown.limit", "25s", parsers::duration_in_range("0s", "10m")),
        };
        let config = Self {
            node_id,
            data_dir,
            single_node,
            listen,
            peer_listen,
            http_listen,
            insecure_listen,
            auth,
            sign_on,
            email,
            tls,
            log,
            publish,
            notices,
            delivery,
            scripts,
            webhook_defaults,
            egress,
            credentials,
            raft,
            state,
            disk,
            shutdown,
        };
        keys.reject_unknown();
        config.check_cross_key_constraints(keys);
        keys.take_errors().map(|()| config)
    }

    /// Whether callers need an API key.
    pub fn requires_api_keys(&self) -> bool {
        let is_open = [self.listen, self.http_listen]
            .iter()
            .any(|address| !address.ip().is_loopback());
        match self.auth.required {
            ApiKeyMode::Auto => is_open && !self.insecure_listen,
            ApiKeyMode::On => true,
            ApiKeyMode::Off => false,
        }
    }

    /// Checks the constraints that involve more than one configuration key.
    fn check_cross_key_constraints(&self, keys: &mut ConfigKeys) {
        let listen_addresses = [
            ("listen", self.listen),
            ("peer_listen", self.peer_listen),
            ("http_listen", self.http_listen),
        ];
        let are_clients_authenticated =
            self.auth.required != ApiKeyMode::Off && self.tls.requires_client_tls();
        for (key, address) in listen_addresses {
            let is_guarded = match key {
                "peer_listen" => self.tls.requires_peer_tls(),
                _ => are_clients_authenticated,
            };
            if !address.ip().is_loopback() && !self.insecure_listen && !is_guarded {
                let needed = match key {
                    "peer_listen" => "peer certificates (tls.peer_certificate_file)",
                    _ => "TLS (tls.certificate_file) and API keys (auth.required)",
                };
                keys.add_value_error(
                    key,
                    &format!(
                        "a loopback address (127.0.0.0/8 or ::1), because the port is unprotected and anyone \
                         who can reach it would control the cluster; to listen on another address, configure \
                         {needed}, or set insecure_listen = true if the network is trusted"
                    ),
                );
            }
        }
        for (at, (key, address)) in listen_addresses.iter().enumerate() {
            let duplicate = listen_addresses
                .iter()
                .take(at)
                .find(|(_, other)| other == address);
            if let Some((other, _)) = duplicate
                && address.port() != 0
            {
                keys.add_value_error(key, &format!("a different address from {other}"));
            }
        }
        self.tls.check(keys);
        if !self.tls.names.is_empty() && !self.generates_certificate() {
            keys.add_value_error(
                "tls.names",
                "no value, because only a single node without tls.certificate_file generates a certificate",
            );
        }
        sign_on::check_cross_section_constraints(self, keys);
        if self.raft.election_min < 2 * self.raft.heartbeat {
            keys.add_value_error("raft.election_min", "at least twice raft.heartbeat");
        }
        if self.raft.election_max <= self.raft.election_min {
            keys.add_value_error("raft.election_max", "more than raft.election_min");
        }
        if self.credentials.keys_file.is_some() && !self.credentials.keys.expose().is_empty() {
            keys.add_value_error(
                "credentials.keys",
                "no value, because credentials.keys_file is set",
            );
        }
        if self.egress.proxy_credentials_file.is_some() && self.egress.proxy.is_none() {
            keys.add_value_error(
                "egress.proxy_credentials_file",
                "no value, because egress.proxy is not set",
            );
        }
        if self
            .delivery
            .attempt_timeout_max
            .is_some_and(|max| max < self.delivery.attempt_timeout)
        {
            keys.add_value_error(
                "delivery.attempt_timeout_max",
                "at least delivery.attempt_timeout",
            );
        }
        // Skip the comparison if `delivery.attempt_timeout` is invalid, because its value is then only a placeholder.
        if self.delivery.connect_timeout > self.delivery.attempt_timeout
            && !keys.has_error("delivery.attempt_timeout")
        {
            keys.add_value_error("delivery.connect_timeout", "at most delivery.attempt_timeout");
        }
    }
}
