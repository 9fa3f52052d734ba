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
const QUOTED_CHARS_MAX: usize = 64;
/// The allowed time limits and delays, in milliseconds.
const MILLISECONDS: RangeInclusive<u32> = 1..=600_000;
/// The default size of the queue, which holds about 10 MB of spans.
const QUEUE_DEFAULT: u32 = 8192;
/// The largest queue, which holds a few hundred MB of spans.
const QUEUE_MAX: u32 = 262_144;
/// The largest batch. It stays below the 4 MiB that a gRPC server accepts by default.
const BATCH_MAX: u32 = 1024;

/// How and where spans are exported.
pub(super) struct ExportSettings {
    pub(super) protocol: OtlpProtocol,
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
    pub(super) sampling: SamplingConfig,
    pub(super) batching: BatchConfig,
}

/// The transport of OTLP.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum OtlpProtocol {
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
pub(super) struct SamplingConfig {
    /// Whether a span that has a parent is sampled exactly if its parent is.
    pub(super) follows_parent: bool,
    /// Decides for all other spans.
    pub(super) sampler: Sampler,
}

/// How spans are queued.
#[derive(Clone, Copy, Debug)]
pub(super) struct BatchConfig {
    pub(super) queue_max: usize,
    pub(super) batch_max: usize,
    /// How long spans wait for a batch to fill.
    pub(super) delay: Duration,
}

impl ExportSettings {
    /// Reads this process's environment. Returns `None` if exporting is off.
    pub(super) fn from_env() -> Result<Option<Self>, TracesError> {
        Self::from_variables(std::env::vars_os())
    }

    fn from_variables(
        variables: impl Iterator<Item = (OsString, OsString)>,
    ) -> Result<Option<Self>, TracesError> {
        let variables = EnvVars::new(variables);
        let switch = [("true", true), ("false", false)];
        if variables.get("OTEL_SDK_DISABLED")?.parse_one_of(&switch)? == Some(true) {
            return Ok(None);
        }
        let is_on = variables
            .get("OTEL_TRACES_EXPORTER")?
            .parse_one_of(&[("otlp", true), ("none", false)])?;
        if !is_on.unwrap_or(!variables.get_otlp("ENDPOINT")?.value.is_empty()) {
            return Ok(None);
        }
        let protocols = [
            ("http/protobuf", OtlpProtocol::Http),
            ("grpc", OtlpProtocol::Grpc),
        ];
        let protocol = variables
            .get_otlp("PROTOCOL")?
            .parse_one_of(&protocols)?
            .unwrap_or(OtlpProtocol::Http);
        let is_insecure = variables.get_otlp("INSECURE")?.parse_one_of(&switch)?;
        let scheme = if is_insecure == Some(true) {
            "http"
        } else {
            "https"
        };
        let is_compressed = variables
            .get_otlp("COMPRESSION")?
            .parse_one_of(&[("gzip", true), ("none", false)])?;
        Ok(Some(Self {
            protocol,
            endpoint: parse_endpoint(&variables.get_otlp("ENDPOINT")?, protocol, scheme)?,
            headers: parse_headers(&variables.get_otlp("HEADERS")?)?,
            is_compressed: is_compressed.unwrap_or(false),
            timeout: variables.get_otlp("TIMEOUT")?.parse_millis(10_000)?,
            authorities: variables.get_otlp("CERTIFICATE")?.read_certificates()?,
            client_certificate: load_client_certificate(&variables)?,
            resource: parse_resource_attributes(&variables)?,
            sampling: parse_sampling(&variables)?,
            batching: parse_batching(&variables)?,
        }))
    }
}

/// Returns the collector's URL. `scheme` applies to a gRPC endpoint that has none.
fn parse_endpoint(variable: &EnvVar<'_>, protocol: OtlpProtocol, scheme: &str) -> Result<Url, TracesError> {
    let text = match (variable.value, protocol) {
        ("", OtlpProtocol::Http) => "http://localhost:4318".to_owned(),
        ("", OtlpProtocol::Grpc) => "http://localhost:4317".to_owned(),
        (address, OtlpProtocol::Grpc) if !address.contains("://") => format!("{scheme}://{address}"),
        (url, OtlpProtocol::Http | OtlpProtocol::Grpc) => url.to_owned(),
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
        OtlpProtocol::Grpc if url.path() != "/" || url.query().is_some() => {
            return Err(variable.error("must not have a path or a query if the protocol is grpc"));
        }
        OtlpProtocol::Http if !variable.name.contains("_TRACES_") => {
            let path = format!("{}/v1/traces", url.path().trim_end_matches('/'));
            url.set_path(&path);
        }
        OtlpProtocol::Http | OtlpProtocol::Grpc => {}
    }
    Ok(url)
}

fn parse_headers(variable: &EnvVar<'_>) -> Result<HeaderMap, TracesError> {
    let mut headers = HeaderMap::new();
    for (number, (name, value)) in (1_u32..).zip(variable.parse_pairs()?) {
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

fn load_client_certificate(variables: &EnvVars) -> Result<Option<ClientCertificate>, TracesError> {
    let chain = variables.get_otlp("CLIENT_CERTIFICATE")?;
    let key = variables.get_otlp("CLIENT_KEY")?;
    match (chain.value, key.value) {
        ("", "") => return Ok(None),
        ("", _) => return Err(chain.error(format!("is required because {} is set", key.name))),
        (_, "") => return Err(key.error(format!("is required because {} is set", chain.name))),
        _ => {}
    }
    let chain_pem = chain.read_certificates()?;
    let key_pem = key.read_file()?;
    let certificates = CertificateDer::pem_slice_iter(chain_pem.as_bytes())
        .flatten()
        .collect();
    let provider = rustls::crypto::ring::default_provider();
    let private = PrivateKeyDer::from_pem_slice(key_pem.as_bytes()).ok();
    let certified = private.and_then(|private| CertifiedKey::from_der(certificates, private, &provider).ok());
    let reason = format!(
        "must name a PEM file with the unencrypted private key of {}",
        chain.name
    );
    Ok(Some(ClientCertificate {
        key: certified.ok_or_else(|| key.error(reason))?,
        chain_pem,
        key_pem,
    }))
}

fn parse_resource_attributes(variables: &EnvVars) -> Result<Vec<KeyValue>, TracesError> {
    let pairs = variables.get("OTEL_RESOURCE_ATTRIBUTES")?.parse_pairs()?;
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

fn parse_sampling(variables: &EnvVars) -> Result<SamplingConfig, TracesError> {
    let samplers = [
        ("parentbased_always_on", (true, Some(1.0))),
        ("parentbased_always_off", (true, Some(0.0))),
        ("parentbased_traceidratio", (true, None)),
        ("always_on", (false, Some(1.0))),
        ("always_off", (false, Some(0.0))),
        ("traceidratio", (false, None)),
    ];
    let chosen = variables.get("OTEL_TRACES_SAMPLER")?.parse_one_of(&samplers)?;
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
            ratio.ok_or_else(|| argument.invalid_value_error("a number from 0 to 1"))?
        }
    };
    Ok(SamplingConfig {
        follows_parent,
        sampler: Sampler::TraceIdRatioBased(ratio),
    })
}

fn parse_batching(variables: &EnvVars) -> Result<BatchConfig, TracesError> {
    let queue_max = variables
        .get("OTEL_BSP_MAX_QUEUE_SIZE")?
        .parse_number(1..=QUEUE_MAX, QUEUE_DEFAULT)?;
    let batch_max = variables
        .get("OTEL_BSP_MAX_EXPORT_BATCH_SIZE")?
        .parse_number(1..=QUEUE_MAX, 512)?;
    Ok(BatchConfig {
        queue_max: queue_max as usize,
        batch_max: batch_max.min(queue_max).min(BATCH_MAX) as usize,
        delay: variables.get("OTEL_BSP_SCHEDULE_DELAY")?.parse_millis(1000)?,
    })
}

/// The process's environment.
struct EnvVars(BTreeMap<OsString, OsString>);

/// One variable, whose value is empty if it is not set.
struct EnvVar<'a> {
    name: String,
    value: &'a str,
}

impl EnvVars {
    fn new(variables: impl Iterator<Item = (OsString, OsString)>) -> Self {
        Self(variables.collect())
    }

    fn get(&self, name: &str) -> Result<EnvVar<'_>, TracesError> {
        let value = self
            .0
            .get(&OsString::from(name))
            .map_or(Some(""), |value| value.to_str());
        let mut variable = EnvVar {
            name: name.to_owned(),
            value: "",
        };
        let value = value.filter(|value| value.len() <= VARIABLE_BYTES_MAX);
        let reason = format!("must be at most {VARIABLE_BYTES_MAX} bytes of UTF-8");
        variable.value = value.ok_or_else(|| variable.error(reason))?.trim();
        Ok(variable)
    }

    /// Returns the exporter's variable for traces if it is set, or else the one for all signals.
    fn get_otlp(&self, suffix: &str) -> Result<EnvVar<'_>, TracesError> {
        let specific = self.get(&format!("OTEL_EXPORTER_OTLP_TRACES_{suffix}"))?;
        match specific.value {
            "" => self.get(&format!("OTEL_EXPORTER_OTLP_{suffix}")),
            _ => Ok(specific),
        }
    }
}

impl EnvVar<'_> {
    fn parse_one_of<T: Copy>(&self, choices: &[(&str, T)]) -> Result<Option<T>, TracesError> {
        let found = choices
            .iter()
            .find(|(name, _)| name.eq_ignore_ascii_case(self.value));
        if found.is_none() && !self.value.is_empty() {
            let names: Vec<&str> = choices.iter().map(|(name, _)| *name).collect();
            return Err(self.invalid_value_error(&format!("one of {}", names.join(", "))));
        }
        Ok(found.map(|(_, choice)| *choice))
    }

    fn parse_number(&self, range: RangeInclusive<u32>, default: u32) -> Result<u32, TracesError> {
        if self.value.is_empty() {
            return Ok(default);
        }
        let number = self
            .value
            .parse::<u32>()
            .ok()
            .filter(|number| range.contains(number));
        number.ok_or_else(|| {
            self.invalid_value_error(&format!(
                "a whole number from {} to {}",
                range.start(),
                range.end()
            ))
        })
    }

    fn parse_millis(&self, default: u32) -> Result<Duration, TracesError> {
        Ok(Duration::from_millis(
            self.parse_number(MILLISECONDS, default)?.into(),
        ))
    }

    /// Parses a list such as `a=1,b=two%20words`.
    fn parse_pairs(&self) -> Result<Vec<(String, String)>, TracesError> {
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
    fn read_file(&self) -> Result<String, TracesError> {
        let text = text_file::read(Path::new(self.value));
        text.map_err(|error| self.error(format!("must be the path of a readable file: {error}")))
    }

    /// Reads the PEM file of certificates that the variable names. Returns an empty string if it is not set.
    fn read_certificates(&self) -> Result<String, TracesError> {
        if self.value.is_empty() {
            return Ok(String::new());
        }
        let pem = self.read_file()?;
        match trust::parse_certificates(&pem) {
            Ok(found) if !found.is_empty() => Ok(pem),
            Ok(_) | Err(_) => {
                Err(self.invalid_value_error("the path of a file with certificates in PEM format"))
            }
        }
    }

    /// Returns an error that quotes the value.
    fn invalid_value_error(&self, expected: &str) -> TracesError {
        let shown: String = self.value.chars().take(QUOTED_CHARS_MAX).collect();
        self.error(format!("must be {expected}, got `{}`", shown.escape_debug()))
    }

    fn error(&self, reason: impl Into<String>) -> TracesError {
        TracesError::Variable {
            name: self.name.clone(),
            reason: reason.into(),
        }
    }
}

#[cfg(test)]
mod tests;
