//! Reads OpenTelemetry's standard environment variables. As its specification requires, an empty variable counts as
//! unset, and `OTEL_EXPORTER_OTLP_TRACES_X` takes precedence over `OTEL_EXPORTER_OTLP_X`.

use std::collections::BTreeMap;
use std::ffi::OsString;
use std::ops::RangeInclusive;
use std::path::Path;
use std::time::Duration;

use axum::http::{HeaderMap, HeaderName, HeaderValue};
use opentelemetry::KeyValue;
use opentelemetry_sdk::trace::Sampler;
use percent_encoding::percent_decode_str;
use pushrail_adapters::net::trust;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::sign::CertifiedKey;
use url::Url;

use crate::text_file;
use crate::traces::TracesError;

/// The longest variable. It leaves room for a few large tokens in the headers.
const VARIABLE_BYTES_MAX: usize = 16 * 1024;
/// The most characters of an invalid value that an error quotes.
const SHOWN_MAX: usize = 64;
/// The allowed time limits and delays, in milliseconds.
const MILLISECONDS: RangeInclusive<u32> = 1..=600_000;
/// The default size of the queue, which holds about 10 MB of spans.
const QUEUE_DEFAULT: u32 = 8192;
/// The largest queue, which holds a few hundred MB of spans.
const QUEUE_MAX: u32 = 262_144;
/// The largest batch. It stays below the 4 MiB that a gRPC server accepts by default.
const BATCH_MAX: u32 = 1024;

/// How and where spans are exported.
pub(super) struct Settings {
    pub(super) protocol: Protocol,
    /// The collector's URL. For HTTP, it includes the path.
    pub(super) endpoint: Url,
    pub(super) headers: HeaderMap,
    pub(super) is_compressed: bool,
    /// The time limit for exporting one batch, including retries.
    pub(super) timeout: Duration,
    /// The certificates to trust besides the public authorities, in PEM format. May be empty.
    pub(super) authorities: String,
    pub(super) client_certificate: Option<ClientCertificate>,
    /// The attributes that describe this node. A later one replaces an earlier one with the same key.
    pub(super) resource: Vec<KeyValue>,
    pub(super) sampling: Sampling,
    pub(super) batching: Batching,
}

/// The transport of OTLP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Http,
    Grpc,
}

/// The certificate that the node presents to the collector.
pub(super) struct ClientCertificate {
    pub(super) chain_pem: String,
    pub(super) key_pem: String,
    pub(super) key: CertifiedKey,
}

/// Which spans are exported.
pub(super) struct Sampling {
    /// Whether a span that has a parent is sampled exactly if its parent is.
    pub(super) follows_parent: bool,
    /// Decides for all other spans.
    pub(super) sampler: Sampler,
}

/// How spans are queued.
#[derive(Clone, Copy, Debug)]
pub(super) struct Batching {
    pub(super) queue_max: usize,
    pub(super) batch_max: usize,
    /// How long spans wait for a batch to fill.
    pub(super) delay: Duration,
}

impl Settings {
    /// Reads this process's environment. Returns `None` if exporting is off.
    pub(super) fn of_process() -> Result<Option<Self>, TracesError> {
        Self::read(std::env::vars_os())
    }

    fn read(variables: impl Iterator<Item = (OsString, OsString)>) -> Result<Option<Self>, TracesError> {
        let variables = Variables::new(variables);
        let switch = [("true", true), ("false", false)];
        if variables.get("OTEL_SDK_DISABLED")?.choice(&switch)? == Some(true) {
            return Ok(None);
        }
        let is_on = variables
            .get("OTEL_TRACES_EXPORTER")?
            .choice(&[("otlp", true), ("none", false)])?;
        if !is_on.unwrap_or(!variables.otlp("ENDPOINT")?.value.is_empty()) {
            return Ok(None);
        }
        let protocols = [("http/protobuf", Protocol::Http), ("grpc", Protocol::Grpc)];
        let protocol = variables
            .otlp("PROTOCOL")?
            .choice(&protocols)?
            .unwrap_or(Protocol::Http);
        let is_insecure = variables.otlp("INSECURE")?.choice(&switch)?;
        let scheme = if is_insecure == Some(true) {
            "http"
        } else {
            "https"
        };
        let is_compressed = variables
            .otlp("COMPRESSION")?
            .choice(&[("gzip", true), ("none", false)])?;
        Ok(Some(Self {
            protocol,
            endpoint: endpoint(&variables.otlp("ENDPOINT")?, protocol, scheme)?,
            headers: headers(&variables.otlp("HEADERS")?)?,
            is_compressed: is_compressed.unwrap_or(false),
            timeout: variables.otlp("TIMEOUT")?.milliseconds(10_000)?,
            authorities: variables.otlp("CERTIFICATE")?.certificates()?,
            client_certificate: client_certificate(&variables)?,
            resource: resource(&variables)?,
            sampling: sampling(&variables)?,
            batching: batching(&variables)?,
        }))
    }
}

/// Returns the collector's URL. `scheme` applies to a gRPC endpoint that has none.
fn endpoint(variable: &Variable<'_>, protocol: Protocol, scheme: &str) -> Result<Url, TracesError> {
    let text = match (variable.value, protocol) {
        ("", Protocol::Http) => "http://localhost:4318".to_owned(),
        ("", Protocol::Grpc) => "http://localhost:4317".to_owned(),
        (address, Protocol::Grpc) if !address.contains("://") => format!("{scheme}://{address}"),
        (url, Protocol::Http | Protocol::Grpc) => url.to_owned(),
    };
    let url = Url::parse(&text)
        .ok()
        .filter(|url| matches!(url.scheme(), "http" | "https"));
    let mut url =
        url.ok_or_else(|| variable.error("must be an http or https URL, such as http://collector:4318"))?;
    if !url.username().is_empty() || url.password().is_some() {
        return Err(variable.error("must not contain credentials; put them in OTEL_EXPORTER_OTLP_HEADERS"));
    }
    match protocol {
        Protocol::Grpc if url.path() != "/" || url.query().is_some() => {
            return Err(variable.error("must not have a path or a query if the protocol is grpc"));
        }
        Protocol::Http if !variable.name.contains("_TRACES_") => {
            let path = format!("{}/v1/traces", url.path().trim_end_matches('/'));
            url.set_path(&path);
        }
        Protocol::Http | Protocol::Grpc => {}
    }
    Ok(url)
}

fn headers(variable: &Variable<'_>) -> Result<HeaderMap, TracesError> {
    let mut headers = HeaderMap::new();
    for (number, (name, value)) in (1_u32..).zip(variable.pairs()?) {
        let name = HeaderName::try_from(name).ok();
        let value = HeaderValue::try_from(value)
            .ok()
            .filter(|value| value.to_str().is_ok());
        let Some((name, mut value)) = name.zip(value) else {
            return Err(variable.error(format!("has an invalid header name or value in entry {number}")));
        };
        value.set_sensitive(true);
        headers.insert(name, value);
    }
    Ok(headers)
}

fn client_certificate(variables: &Variables) -> Result<Option<ClientCertificate>, TracesError> {
    let (chain, key) = (
        variables.otlp("CLIENT_CERTIFICATE")?,
        variables.otlp("CLIENT_KEY")?,
    );
    match (chain.value, key.value) {
        ("", "") => return Ok(None),
        ("", _) => return Err(chain.error(format!("is required because {} is set", key.name))),
        (_, "") => return Err(key.error(format!("is required because {} is set", chain.name))),
        _ => {}
    }
    let (chain_pem, key_pem) = (chain.certificates()?, key.file()?);
    let certificates = CertificateDer::pem_slice_iter(chain_pem.as_bytes())
        .flatten()
        .collect();
    let provider = rustls::crypto::ring::default_provider();
    let private = PrivateKeyDer::from_pem_slice(key_pem.as_bytes()).ok();
    let certified = private.and_then(|private| CertifiedKey::from_der(certificates, private, &provider).ok());
    let why = format!(
        "must name a PEM file with the unencrypted private key of {}",
        chain.name
    );
    Ok(Some(ClientCertificate {
        key: certified.ok_or_else(|| key.error(why))?,
        chain_pem,
        key_pem,
    }))
}

fn resource(variables: &Variables) -> Result<Vec<KeyValue>, TracesError> {
    let pairs = variables.get("OTEL_RESOURCE_ATTRIBUTES")?.pairs()?;
    let mut attributes: Vec<_> = pairs
        .into_iter()
        .map(|(key, value)| KeyValue::new(key, value))
        .collect();
    let name = variables.get("OTEL_SERVICE_NAME")?.value;
    if !name.is_empty() {
        attributes.push(KeyValue::new("service.name", name.to_owned()));
    }
    Ok(attributes)
}

fn sampling(variables: &Variables) -> Result<Sampling, TracesError> {
    let samplers = [
        ("parentbased_always_on", (true, Some(1.0))),
        ("parentbased_always_off", (true, Some(0.0))),
        ("parentbased_traceidratio", (true, None)),
        ("always_on", (false, Some(1.0))),
        ("always_off", (false, Some(0.0))),
        ("traceidratio", (false, None)),
    ];
    let chosen = variables.get("OTEL_TRACES_SAMPLER")?.choice(&samplers)?;
    let (follows_parent, ratio) = chosen.unwrap_or((true, Some(1.0)));
    let argument = variables.get("OTEL_TRACES_SAMPLER_ARG")?;
    let ratio: f64 = match (ratio, argument.value) {
        (Some(ratio), _) => ratio,
        (None, "") => 1.0,
        (None, text) => {
            let ratio = text
                .parse::<f64>()
                .ok()
                .filter(|ratio| (0.0..=1.0).contains(ratio));
            ratio.ok_or_else(|| argument.must_be("a number from 0 to 1"))?
        }
    };
    Ok(Sampling {
        follows_parent,
        sampler: Sampler::TraceIdRatioBased(ratio),
    })
}

fn batching(variables: &Variables) -> Result<Batching, TracesError> {
    let queue_max = variables
        .get("OTEL_BSP_MAX_QUEUE_SIZE")?
        .number(1..=QUEUE_MAX, QUEUE_DEFAULT)?;
    let batch_max = variables
        .get("OTEL_BSP_MAX_EXPORT_BATCH_SIZE")?
        .number(1..=QUEUE_MAX, 512)?;
    Ok(Batching {
        queue_max: queue_max as usize,
        batch_max: batch_max.min(queue_max).min(BATCH_MAX) as usize,
        delay: variables.get("OTEL_BSP_SCHEDULE_DELAY")?.milliseconds(1000)?,
    })
}

/// The process's environment.
struct Variables(BTreeMap<OsString, OsString>);

/// One variable, whose value is empty if it is not set.
struct Variable<'a> {
    name: String,
    value: &'a str,
}

impl Variables {
    fn new(variables: impl Iterator<Item = (OsString, OsString)>) -> Self {
        Self(variables.collect())
    }

    fn get(&self, name: &str) -> Result<Variable<'_>, TracesError> {
        let value = self
            .0
            .get(&OsString::from(name))
            .map_or(Some(""), |value| value.to_str());
        let mut variable = Variable {
            name: name.to_owned(),
            value: "",
        };
        let value = value.filter(|value| value.len() <= VARIABLE_BYTES_MAX);
        let why = format!("must be at most {VARIABLE_BYTES_MAX} bytes of UTF-8");
        variable.value = value.ok_or_else(|| variable.error(why))?.trim();
        Ok(variable)
    }

    /// Returns the exporter's variable for traces if it is set, or else the one for all signals.
    fn otlp(&self, suffix: &str) -> Result<Variable<'_>, TracesError> {
        let specific = self.get(&format!("OTEL_EXPORTER_OTLP_TRACES_{suffix}"))?;
        match specific.value {
            "" => self.get(&format!("OTEL_EXPORTER_OTLP_{suffix}")),
            _ => Ok(specific),
        }
    }
}

impl Variable<'_> {
    fn choice<T: Copy>(&self, choices: &[(&str, T)]) -> Result<Option<T>, TracesError> {
        let found = choices
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(self.value));
        if found.is_none() && !self.value.is_empty() {
            let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
            return Err(self.must_be(&format!("one of {}", names.join(", "))));
        }
        Ok(found.map(|(_, choice)| *choice))
    }

    fn number(&self, range: RangeInclusive<u32>, default: u32) -> Result<u32, TracesError> {
        if self.value.is_empty() {
            return Ok(default);
        }
        let number = self
            .value
            .parse::<u32>()
            .ok()
            .filter(|number| range.contains(number));
        number.ok_or_else(|| {
            self.must_be(&format!(
                "a whole number from {} to {}",
                range.start(),
                range.end()
            ))
        })
    }

    fn milliseconds(&self, default: u32) -> Result<Duration, TracesError> {
        Ok(Duration::from_millis(self.number(MILLISECONDS, default)?.into()))
    }

    /// Parses a list such as `a=1,b=two%20words`.
    fn pairs(&self) -> Result<Vec<(String, String)>, TracesError> {
        let decoded = |text: &str| Some(percent_decode_str(text.trim()).decode_utf8().ok()?.into_owned());
        let entries = self.value.split(',').filter(|entry| !entry.trim().is_empty());
        let pairs = (1_u32..).zip(entries).map(|(number, entry)| {
            let pair = entry.split_once('=').and_then(|(key, value)| decoded(key).zip(decoded(value)));
            pair.filter(|(key, _)| !key.is_empty()).ok_or_else(|| {
                self.error(format!(
                    "must be a comma-separated list of NAME=VALUE in percent-encoded UTF-8, but entry {number} is not"
                ))
            })
        });
        pairs.collect()
    }

    /// Reads the file that the variable names. Errors omit the value, because it could be a pasted private key.
    fn file(&self) -> Result<String, TracesError> {
        let text = text_file::read(Path::new(self.value));
        text.map_err(|error| self.error(format!("must be the path of a readable file: {error}")))
    }

    /// Reads the PEM file of certificates that the variable names. Returns an empty string if it is not set.
    fn certificates(&self) -> Result<String, TracesError> {
        if self.value.is_empty() {
            return Ok(String::new());
        }
        let pem = self.file()?;
        match trust::parse_certificates(&pem) {
            Ok(found) if !found.is_empty() => Ok(pem),
            Ok(_) | Err(_) => Err(self.must_be("the path of a file with certificates in PEM format")),
        }
    }

    /// Returns an error that quotes the value.
    fn must_be(&self, expected: &str) -> TracesError {
        let shown: String = self.value.chars().take(SHOWN_MAX).collect();
        self.error(format!("must be {expected}, got `{}`", shown.escape_debug()))
    }

    fn error(&self, why: impl Into<String>) -> TracesError {
        TracesError::Variable {
            name: self.name.clone(),
            why: why.into(),
        }
    }
}

#[cfg(test)]
mod tests;
