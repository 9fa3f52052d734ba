//! Configures the S3 client from the `AWS_*` environment variables.
//!
//! Invariant: the EC2 metadata service is contacted only if the operator asks for it. `object_store` would otherwise
//! fall back to it, so a forgotten variable would cause a timeout, or use a role that was not meant for backups.

use std::collections::BTreeMap;
use std::path::Path;
use std::time::Duration;

use object_store::aws::AmazonS3Builder;
use object_store::{Certificate, ClientOptions, RetryConfig};
use url::Url;

use crate::backup::{BackupError, read_setting_file};

/// The time limit of a request. With four parts of 8 MiB in flight, it requires about 1 Mbit/s.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5 * 60);
/// With the library's backoff, ten retries ride out an outage of up to about a minute.
const RETRIES_MAX: usize = 10;
/// A request is not retried after this long. This allows one retry of a request that timed out.
const RETRY_TIMEOUT: Duration = Duration::from_secs(6 * 60);

/// The `AWS_*` variables that are set and not empty.
pub(super) struct AwsSettings(BTreeMap<String, String>);

impl AwsSettings {
    pub(super) fn from_env() -> Self {
        let all = std::env::vars_os()
            .filter_map(|(name, value)| Some((name.into_string().ok()?, value.into_string().ok()?)));
        // A value from a Kubernetes secret often ends with a line break.
        let trimmed = all.map(|(name, value)| (name, value.trim().to_owned()));
        let set = trimmed.filter(|(name, value)| name.starts_with("AWS_") && !value.is_empty());
        Self(set.collect())
    }

    /// Validates the settings, and returns a builder of a client for `bucket`. This sends no request.
    pub(super) fn client_builder(&self, bucket: &str) -> Result<AmazonS3Builder, BackupError> {
        self.check_characters()?;
        self.check_credentials()?;
        let retry = RetryConfig {
            max_retries: RETRIES_MAX,
            retry_timeout: RETRY_TIMEOUT,
            ..RetryConfig::default()
        };
        let endpoint = self.endpoint()?;
        let mut builder = AmazonS3Builder::new()
            .with_client_options(self.client_options(endpoint.as_ref())?)
            .with_retry(retry);
        for (name, value) in &self.0 {
            if let Ok(key) = name.to_ascii_lowercase().parse() {
                builder = builder.with_config(key, value);
            }
        }
        if let Some(endpoint) = endpoint {
            self.check_virtual_host(&endpoint, bucket)?;
            let endpoint = endpoint.as_str().trim_end_matches('/');
            builder = builder.with_config(object_store::aws::AmazonS3ConfigKey::S3Endpoint, endpoint);
        }
        Ok(builder.with_bucket_name(bucket))
    }

    /// With virtual-hosted requests, `object_store` does not add the bucket to an endpoint. If the endpoint lacks it,
    /// the store takes the start of the prefix for the bucket, and the backup goes to another bucket.
    fn check_virtual_host(&self, endpoint: &Url, bucket: &str) -> Result<(), BackupError> {
        const NAME: &str = "AWS_VIRTUAL_HOSTED_STYLE_REQUEST";
        let is_on = ["true", "1", "on", "yes", "y"]
            .into_iter()
            .any(|yes| self.has_value(NAME, yes));
        let host = endpoint.host_str().unwrap_or_default();
        if !is_on || host.starts_with(&format!("{bucket}.")) {
            return Ok(());
        }
        Err(BackupError::Invalid(format!(
            "{NAME} is set, so the endpoint's host name must start with the bucket, as in {bucket}.{host}"
        )))
    }

    /// Rejects values that cannot be part of a header or a host name, on which `object_store` panics.
    fn check_characters(&self) -> Result<(), BackupError> {
        let check = |name: &str, is_allowed: fn(&u8) -> bool| {
            if self
                .get(name)
                .is_none_or(|value| value.as_bytes().iter().all(is_allowed))
            {
                return Ok(());
            }
            Err(BackupError::Invalid(format!(
                "{name} contains a space or another character that is not allowed"
            )))
        };
        for name in ["AWS_ACCESS_KEY_ID", "AWS_SESSION_TOKEN"] {
            check(name, u8::is_ascii_graphic)?;
        }
        for name in ["AWS_REGION", "AWS_DEFAULT_REGION"] {
            check(name, |byte| byte.is_ascii_alphanumeric() || b"-_".contains(byte))?;
        }
        Ok(())
    }

    fn check_credentials(&self) -> Result<(), BackupError> {
        let sources: [&[&str]; 4] = [
            &["AWS_ACCESS_KEY_ID", "AWS_SECRET_ACCESS_KEY"],
            &["AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_ROLE_ARN"],
            &["AWS_CONTAINER_CREDENTIALS_RELATIVE_URI"],
            &[
                "AWS_CONTAINER_CREDENTIALS_FULL_URI",
                "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE",
            ],
        ];
        let is_set = |names: &&[&str]| names.iter().all(|name| self.get(name).is_some());
        if sources.iter().any(is_set) || self.has_value("AWS_EC2_METADATA_DISABLED", "false") {
            return Ok(());
        }
        Err(BackupError::Invalid(
            "there are no credentials for the store; set AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, or set \
             AWS_EC2_METADATA_DISABLED=false to use the role of this EC2 instance. Profiles in ~/.aws are not read"
                .to_owned(),
        ))
    }

    fn endpoint(&self) -> Result<Option<Url>, BackupError> {
        let names = ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL", "AWS_ENDPOINT"];
        let Some((name, text)) = names.into_iter().find_map(|name| Some((name, self.get(name)?))) else {
            return Ok(None);
        };
        let is_server = |url: &Url| {
            let has_user = !url.username().is_empty() || url.password().is_some();
            let is_plain = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:/[]".contains(&byte);
            matches!(url.scheme(), "http" | "https") && !has_user && url.as_str().bytes().all(is_plain)
        };
        let url = Url::parse(text).ok().filter(is_server).ok_or_else(|| {
            BackupError::Invalid(format!(
                "{name} must be a URL without a user name or a query, such as https://minio.example.com:9000"
            ))
        })?;
        if url.scheme() == "http" && !self.has_value("AWS_ALLOW_HTTP", "true") {
            return Err(BackupError::Invalid(format!(
                "{name} is {url}, which does not use TLS; use an https URL, or set AWS_ALLOW_HTTP=true if you trust \
                 the network"
            )));
        }
        Ok(Some(url))
    }

    fn client_options(&self, endpoint: Option<&Url>) -> Result<ClientOptions, BackupError> {
        let options = ClientOptions::new().with_timeout(REQUEST_TIMEOUT);
        let Some(path) = self.get("AWS_CA_BUNDLE") else {
            // Loading the system's certificate authorities fails on a system that has none, so skip it if no request
            // uses TLS.
            let is_plain =
                endpoint.is_some_and(|url| url.scheme() == "http") && self.get("AWS_ROLE_ARN").is_none();
            return Ok(options.with_no_system_certificates(is_plain));
        };
        let pem = read_setting_file("AWS_CA_BUNDLE", Path::new(path))?;
        let certificates = Certificate::from_pem_bundle(pem.as_bytes()).unwrap_or_default();
        if certificates.is_empty() {
            return Err(BackupError::Invalid(format!(
                "AWS_CA_BUNDLE {path} contains no certificate in PEM format"
            )));
        }
        let options = options.with_no_system_certificates(true);
        Ok(certificates
            .into_iter()
            .fold(options, ClientOptions::with_root_certificate))
    }

    fn get(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    fn has_value(&self, name: &str, expected: &str) -> bool {
        self.get(name)
            .is_some_and(|value| value.eq_ignore_ascii_case(expected))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn virtual_hosted_endpoint_requires_bucket() {
        let is_accepted = |is_virtual: &str, endpoint: &str| {
            let variables = [
                ("AWS_ACCESS_KEY_ID", "id"),
                ("AWS_SECRET_ACCESS_KEY", "secret"),
                ("AWS_VIRTUAL_HOSTED_STYLE_REQUEST", is_virtual),
                ("AWS_ENDPOINT_URL", endpoint),
            ];
            let owned = variables.map(|(name, value)| (name.to_owned(), value.to_owned()));
            AwsSettings(BTreeMap::from(owned)).client_builder("acme").is_ok()
        };

        assert!(is_accepted("true", "https://acme.store.example"));
        assert!(is_accepted("false", "https://store.example"));
        assert!(!is_accepted("true", "https://store.example"));
        assert!(!is_accepted("1", "https://acme-old.store.example"));
    }
}
