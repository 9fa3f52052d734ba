//! Parses a tenant's MongoDB connection string, and builds the connection string that is passed to the driver. The
//! functions are pure.
//!
//! Invariant: the driver sees only TCP hosts and the options in [`DRIVER_OPTIONS`], whether they come from the tenant
//! or from DNS records. Other options could make the driver read files, log in with the node's identity or open many
//! connections.

use std::collections::BTreeMap;

use mongodb::options::ConnectionString;
use percent_encoding::{NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use rand::seq::SliceRandom as _;

use crate::http::endpoint;
use crate::net::records::{DnsService, ServiceRecords};
use crate::net::stream::TlsMode;

/// The most hosts in a connection string.
const HOSTS_MAX: usize = 100;
/// The allowed authentication mechanisms. They need only the destination's own credential.
const MECHANISMS: [&str; 4] = ["SCRAM-SHA-256", "SCRAM-SHA-1", "PLAIN", X509];
const X509: &str = "MONGODB-X509";
/// The options that are passed to the driver.
const DRIVER_OPTIONS: &[&str] = &[
    "authmechanism",
    "authsource",
    "directconnection",
    "loadbalanced",
    "replicaset",
];
/// The options that a TXT record may set, as in MongoDB's specification.
const TXT_OPTIONS: &[&str] = &["authsource", "loadbalanced", "replicaset"];
/// The options that Pushrail applies itself, with `true` or `false` as their value.
const TLS_OPTIONS: &[&str] = &["ssl", "tls", "tlsallowinvalidcertificates", "tlsinsecure"];
const SRV_OPTIONS: &[&str] = &["srvmaxhosts", "srvservicename"];
/// The options that are accepted but ignored, because users often copy connection strings that contain them. Pushrail
/// itself sets the pool size, the timeouts, the write concern and the retries.
const IGNORED_OPTIONS: &[&str] = &[
    "appname",
    "compressors",
    "connecttimeoutms",
    "enableoverloadretargeting",
    "heartbeatfrequencyms",
    "journal",
    "localthresholdms",
    "maxadaptiveretries",
    "maxconnecting",
    "maxidletimems",
    "maxpoolsize",
    "maxstalenessseconds",
    "minpoolsize",
    "readconcernlevel",
    "readpreference",
    "readpreferencetags",
    "retryreads",
    "retrywrites",
    "servermonitoringmode",
    "serverselectiontimeoutms",
    "sockettimeoutms",
    "timeoutms",
    // `tlsCAFile` is accepted only with the value `system`, which is the default.
    "tlscafile",
    "uuidrepresentation",
    "w",
    "waitqueuetimeoutms",
    "wtimeoutms",
    "zlibcompressionlevel",
];

/// A valid connection string without a user.
#[derive(Clone, Debug)]
pub(super) struct MongoServerConfig {
    pub(super) text: String,
    pub(super) database: String,
    pub(super) tls: TlsMode,
    /// The DNS service to look up. It is set only for a `mongodb+srv` URL.
    pub(super) service: Option<DnsService>,
    pub(super) hosts: Vec<String>,
    hosts_max: usize,
    /// The percent-decoded value of each option, keyed by the option's lower-case name.
    options: BTreeMap<String, String>,
}

impl MongoServerConfig {
    /// Parses a connection string. An error never quotes an option's value, because the value could be a secret.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let (rest, is_srv) = match text.split_once("://") {
            Some(("mongodb", rest)) => (rest, false),
            Some(("mongodb+srv", rest)) => (rest, true),
            _ => return Err("must begin with mongodb:// or mongodb+srv://".to_owned()),
        };
        let (hosts, path) = rest.split_once('/').unwrap_or((rest, ""));
        if hosts.contains('@') {
            return Err(
                "must not contain a user name or password; they belong in the credential, which you can change \
                 with `destinations rotate`"
                    .to_owned(),
            );
        }
        let (database, query) = path.split_once('?').unwrap_or((path, ""));
        if database.is_empty() {
            return Err("must name a database: mongodb://host:27017/database".to_owned());
        }
        endpoint::reject_file_options(query)?;
        let mut options = parse_options(query)?;
        let hosts: Vec<String> = hosts.split(',').map(str::to_ascii_lowercase).collect();
        check_hosts(&hosts)?;
        let is = |name: &str, value: &str| options.get(name).is_some_and(|input| input == value);
        let is_off = is("tls", "false") || is("ssl", "false");
        let tls = if is("tlsinsecure", "true") || is("tlsallowinvalidcertificates", "true") {
            TlsMode::Unchecked
        } else if !is_off && (is_srv || is("tls", "true") || is("ssl", "true")) {
            TlsMode::Verified
        } else {
            TlsMode::Off
        };
        let service = match hosts.as_slice() {
            _ if !is_srv => None,
            [domain] if !domain.contains(':') => Some(DnsService {
                name: options.remove("srvservicename").unwrap_or("mongodb".to_owned()),
                domain: domain.clone(),
            }),
            _ => return Err("mongodb+srv:// requires one host name without a port".to_owned()),
        };
        let hosts_max = match options.get("srvmaxhosts").map(|input| input.parse()) {
            None | Some(Ok(0)) => HOSTS_MAX,
            Some(Ok(hosts_max)) => hosts_max,
            Some(Err(_)) => return Err("`srvMaxHosts` must be a whole number".to_owned()),
        };
        options.retain(|name, _| DRIVER_OPTIONS.contains(&name.as_str()));
        let server = Self {
            text: text.to_owned(),
            database: database.to_owned(),
            tls,
            service,
            hosts,
            hosts_max,
            options,
        };
        ConnectionString::parse(server.to_driver_uri("", "")).map_err(|_| {
            "is not a valid connection string: check its hosts, database and options".to_owned()
        })?;
        Ok(server)
    }

    /// Returns this server configuration, updated with the hosts and options from its DNS records.
    pub(super) fn with_dns_records(
        &self,
        service: &DnsService,
        records: ServiceRecords,
    ) -> Result<Self, String> {
        let domain = service.domain.trim_end_matches('.');
        let parent = match domain.split_once('.') {
            Some((_, parent)) if parent.contains('.') => parent,
            _ => domain,
        };
        check_hosts(&records.servers).map_err(|reason| format!("the SRV records of {domain} {reason}"))?;
        let suffix = format!(".{parent}");
        for server in &records.servers {
            if !server
                .rsplit_once(':')
                .is_some_and(|(host, _)| host.ends_with(&suffix))
            {
                return Err(format!(
                    "an SRV record of {domain} names {server}, which is not in {parent} or its subdomains"
                ));
            }
        }
        let mut resolved = self.clone();
        resolved.hosts = records.servers;
        if resolved.hosts.len() > self.hosts_max {
            resolved.hosts.shuffle(&mut rand::rng());
            resolved.hosts.truncate(self.hosts_max);
        }
        let text = match records.texts.as_slice() {
            [] => return Ok(resolved),
            [text] => text,
            _ => return Err(format!("{domain} has more than one TXT record")),
        };
        for option in text.split('&') {
            let (name, value) = option.split_once('=').unwrap_or_default();
            let name = name.to_ascii_lowercase();
            if !TXT_OPTIONS.contains(&name.as_str()) {
                return Err(format!(
                    "the TXT record of {domain} may set only `authSource`, `replicaSet` and `loadBalanced`"
                ));
            }
            resolved.options.entry(name).or_insert_with(|| value.to_owned());
        }
        Ok(resolved)
    }

    /// Returns whether the client certificate is the login, so that no password is sent.
    pub(super) fn uses_certificate_auth(&self) -> bool {
        self.options.get("authmechanism").is_some_and(|name| name == X509)
    }

    /// Writes the connection string for the driver.
    pub(super) fn to_driver_uri(&self, user: &str, password: &str) -> String {
        let encoded = |text: &str| utf8_percent_encode(text, NON_ALPHANUMERIC).to_string();
        let login = match user {
            "" => String::new(),
            user if self.uses_certificate_auth() => format!("{}@", encoded(user)),
            user => format!("{}:{}@", encoded(user), encoded(password)),
        };
        let options = self.options.iter();
        let options = options.filter(|(name, _)| {
            if self.uses_certificate_auth() {
                // Such users always belong to `$external`, the driver's default, even if a TXT record names another
                // source.
                name.as_str() != "authsource"
            } else {
                !user.is_empty() || !name.starts_with("auth")
            }
        });
        let options: Vec<String> = options
            .map(|(name, value)| format!("{name}={}", encoded(value)))
            .collect();
        let hosts = self.hosts.join(",");
        let options = options.join("&");
        format!("mongodb://{login}{hosts}/{}?{options}", self.database)
    }
}

fn parse_options(query: &str) -> Result<BTreeMap<String, String>, String> {
    let mut options = BTreeMap::new();
    for option in query.split('&').filter(|option| !option.is_empty()) {
        let (input, value) = option
            .split_once('=')
            .ok_or("each option must be written as name=value")?;
        let name = input.to_ascii_lowercase();
        let mut value = percent_decode_str(value).decode_utf8_lossy().into_owned();
        let is_in = |names: &[&str]| names.contains(&name.as_str());
        if is_in(IGNORED_OPTIONS) {
            continue;
        }
        if is_in(TLS_OPTIONS) {
            value.make_ascii_lowercase();
            if value != "true" && value != "false" {
                return Err(format!("`{input}` must be true or false"));
            }
        } else if !is_in(DRIVER_OPTIONS) && !is_in(SRV_OPTIONS) {
            let shown: String = input.chars().take(40).collect();
            return Err(format!(
                "the option `{shown}` is not allowed; Pushrail uses `authMechanism`, `authSource`, \
                 `directConnection`, `loadBalanced`, `replicaSet`, `srvMaxHosts`, `srvServiceName`, `tls` and \
                 `tlsInsecure`"
            ));
        }
        if name == "authmechanism" && !MECHANISMS.contains(&value.as_str()) {
            return Err(format!(
                "`authMechanism` must be one of {}",
                MECHANISMS.join(", ")
            ));
        }
        if options.insert(name, value).is_some() {
            return Err(format!("the option `{input}` is repeated"));
        }
    }
    Ok(options)
}

fn check_hosts(hosts: &[String]) -> Result<(), String> {
    if !(1..=HOSTS_MAX).contains(&hosts.len()) {
        return Err(format!("must name 1 to {HOSTS_MAX} hosts, not {}", hosts.len()));
    }
    let is_plain = |next: char| next.is_alphanumeric() || "-._:[]".contains(next);
    // The driver treats a host that ends in `.sock` as the path of a Unix socket.
    let is_tcp = |host: &String| host.chars().all(is_plain) && !host.ends_with(".sock");
    if hosts.iter().all(is_tcp) {
        Ok(())
    } else {
        Err("must name hosts by name or IP address; Unix sockets are not allowed".to_owned())
    }
}
