//! Parses connection strings and SAS URLs, and signs requests with the key or signature that they contain.

use std::collections::BTreeMap;
use std::time::{Duration, SystemTime};

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use http::header::{AUTHORIZATION, CONTENT_TYPE, IF_NONE_MATCH};
use http::{HeaderName, HeaderValue};
use pushrail_model::time::Timestamp;
use sha2::Sha256;
use url::Url;

use crate::http::endpoint;
use crate::net::HttpRequest;

/// The version of Azure's REST API.
const VERSION: &str = "2021-12-02";

/// Returns whether the credential is a SAS URL instead of a connection string.
pub(super) fn is_sas_url(text: &str) -> bool {
    let text = text.trim();
    (text.starts_with("https://") || text.starts_with("http://")) && !text.contains(';')
}

/// Returns the container's URL, given a shared access signature (SAS) URL for either the container or its account.
pub(super) fn container_url_from_sas(url: &Url, container: &str) -> Result<Url, String> {
    let path = url.path().trim_end_matches('/');
    if path.is_empty() {
        endpoint::join_path(url.as_str(), &format!("{container}/"))
    } else if path.rsplit('/').next() == Some(container) {
        endpoint::join_path(url.as_str(), "")
    } else {
        Err(format!(
            "must be the SAS URL of the account or of the container `{container}`, which `settings.container` \
             specifies"
        ))
    }
}

/// Splits a connection string into a map from lower-case key to value. A SAS URL is converted to the same map as the
/// equivalent connection string.
pub(super) fn split_connection_string(text: &str) -> BTreeMap<String, &str> {
    if is_sas_url(text) {
        let (url, signature) = text.trim().split_once('?').unwrap_or((text.trim(), ""));
        let parts = [("blobendpoint", url), ("sharedaccesssignature", signature)];
        return parts.map(|(name, value)| (name.to_owned(), value)).into();
    }
    let parts = text.split(';').filter_map(|part| part.trim().split_once('='));
    parts
        .map(|(name, value)| (name.to_ascii_lowercase(), value))
        .collect()
}

/// A parsed connection string.
pub(super) struct StorageAccount {
    pub(super) endpoint: Url,
    name: String,
    proof: AccountCredential,
}

enum AccountCredential {
    /// The account key, which signs each request.
    Key(Vec<u8>),
    /// A shared access signature, which is appended to each URL.
    Signature(String),
}

impl StorageAccount {
    /// Parses a connection string or SAS URL. An error never repeats a secret.
    pub(super) fn parse(text: &str) -> Result<Self, String> {
        let parts = split_connection_string(text);
        let part = |name: &str| parts.get(name).copied().filter(|value| !value.is_empty());
        let name = part("accountname").unwrap_or_default();
        let endpoint = match part("blobendpoint") {
            Some(endpoint) => endpoint.to_owned(),
            None if name.is_empty() => {
                let reason = "must be a connection string with `AccountName` or `BlobEndpoint`, or a whole SAS URL such as \
                     https://ACCOUNT.blob.core.windows.net/CONTAINER?sp=…&sig=…";
                return Err(reason.to_owned());
            }
            None => {
                let protocol = part("defaultendpointsprotocol").unwrap_or("https");
                let suffix = part("endpointsuffix").unwrap_or("core.windows.net");
                if !matches!(protocol.to_ascii_lowercase().as_str(), "http" | "https") {
                    return Err("`DefaultEndpointsProtocol` must be https or http".to_owned());
                }
                // An emulator's suffix may have a port.
                let (domain, port) = suffix.split_once(':').unwrap_or((suffix, "443"));
                if endpoint::check_dns_name(&format!("{name}.{domain}")).is_err()
                    || port.parse::<u16>().is_err()
                {
                    return Err(
                        "`AccountName` and `EndpointSuffix` must be valid parts of a host name".to_owned(),
                    );
                }
                format!("{protocol}://{name}.blob.{suffix}")
            }
        };
        let endpoint =
            endpoint::parse_http_url(&endpoint).map_err(|reason| format!("BlobEndpoint: {reason}"))?;
        let proof = match (part("accountkey"), part("sharedaccesssignature")) {
            (Some(key), _) => {
                let key = STANDARD
                    .decode(key)
                    .map_err(|_| "`AccountKey` must be base64".to_owned())?;
                AccountCredential::Key(key)
            }
            (None, Some(signature)) => {
                AccountCredential::Signature(signature.trim_start_matches('?').to_owned())
            }
            (None, None) if is_sas_url(text) => {
                return Err("must have a SAS token (?sp=…&sig=…) after the URL".to_owned());
            }
            (None, None) => return Err("must have `AccountKey` or `SharedAccessSignature`".to_owned()),
        };
        Ok(Self {
            endpoint,
            name: name.to_owned(),
            proof,
        })
    }

    pub(super) fn sign_request(&self, request: HttpRequest, now: Timestamp) -> Option<HttpRequest> {
        let mut request = add_date_and_version_headers(request, now)?;
        match &self.proof {
            AccountCredential::Signature(signature) => {
                let query = request.url.query().map(|query| format!("{query}&{signature}"));
                request.url.set_query(Some(query.as_ref().unwrap_or(signature)));
            }
            AccountCredential::Key(key) => {
                let mut mac = Hmac::<Sha256>::new_from_slice(key).ok()?;
                mac.update(string_to_sign(&self.name, &request).as_bytes());
                let signature = STANDARD.encode(mac.finalize().into_bytes());
                let value = format!("SharedKey {}:{signature}", self.name);
                let mut value = HeaderValue::from_str(&value).ok()?;
                value.set_sensitive(true);
                request.headers.insert(AUTHORIZATION, value);
            }
        }
        Some(request)
    }
}

/// Adds the date and the API version, which every authorized request needs.
pub(super) fn add_date_and_version_headers(mut request: HttpRequest, now: Timestamp) -> Option<HttpRequest> {
    let date = httpdate::fmt_http_date(SystemTime::UNIX_EPOCH + Duration::from_micros(now.0));
    let headers = &mut request.headers;
    headers.insert("x-ms-date", HeaderValue::from_str(&date).ok()?);
    headers.insert("x-ms-version", HeaderValue::from_static(VERSION));
    Some(request)
}

/// Returns the string to sign: <https://learn.microsoft.com/rest/api/storageservices/authorize-with-shared-key>.
fn string_to_sign(account: &str, request: &HttpRequest) -> String {
    let header = |name: HeaderName| {
        let value = request.headers.get(name).and_then(|value| value.to_str().ok());
        value.unwrap_or_default().to_owned()
    };
    let length = match request.body.len() {
        0 => String::new(),
        length => length.to_string(),
    };
    let own: BTreeMap<&str, &str> = request
        .headers
        .iter()
        .filter(|(name, _)| name.as_str().starts_with("x-ms-"))
        .filter_map(|(name, value)| Some((name.as_str(), value.to_str().ok()?)))
        .collect();
    let own: String = own
        .iter()
        .map(|(name, value)| format!("{name}:{value}\n"))
        .collect();
    let query: BTreeMap<String, String> = request.url.query_pairs().into_owned().collect();
    let query: String = query
        .iter()
        .map(|(name, value)| format!("\n{name}:{value}"))
        .collect();
    // The string to sign starts with the method, followed by one line for each standard header: encoding, language,
    // length, MD5 digest, content type, date, and five conditional headers. Of the conditional headers, only
    // `If-None-Match` is used.
    format!(
        "{}\n\n\n{length}\n\n{}\n\n\n\n{}\n\n\n{own}/{account}{}{query}",
        request.method,
        header(CONTENT_TYPE),
        header(IF_NONE_MATCH),
        request.url.path()
    )
}
