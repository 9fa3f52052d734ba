//! Single sign-on for the console through OpenID Connect: the authorization code flow with PKCE.
//!
//! Invariant: a node stores nothing about a sign-in, and a callback uses nothing that is cached. Any node can therefore
//! finish a sign-in that another node started, and the provider's new keys apply at once.
//! Invariant: the provider is contacted only while a person signs in, and its tokens are never stored or logged.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::{Duration, Instant};

use pushrail_console::SIGN_ON_START;
use pushrail_console::backend::{SignOnCallback, StartedSignOn};
use tokio::sync::{Mutex, Semaphore};
use tracing::{info, warn};
use url::Url;

use crate::config::sign_on::SignOnConfig;
use crate::keyring::{Keyring, api_secret};
use crate::sign_on::client::OidcHttpClient;
use crate::sign_on::discovery::ProviderMetadata;
use crate::sign_on::error::{ProviderError, SignOnError, sanitize_message};
use crate::sign_on::pending::PendingSignIn;
use crate::sign_on::provider::OidcProvider;
use crate::sign_on::roles::{RoleMapping, SsoUser};
use crate::text_file;

mod claims;
mod client;
mod discovery;
pub(crate) mod error;
mod id_token;
mod pending;
mod provider;
pub(crate) mod roles;

/// The time limit for all requests to the provider in one step of a sign-in. A person is waiting for the page.
const STEP_TIME_MAX: Duration = Duration::from_secs(10);
/// The maximum number of sign-ins for which a node calls the provider at the same time. Anyone can start a sign-in, so
/// this limits the connections and the memory that strangers can use.
const CONCURRENCY_MAX: usize = 16;
/// How long new sign-ins reuse a successful and a failed discovery, so that anonymous visits cannot flood the provider.
const DISCOVERY_TTL: Duration = Duration::from_secs(10);
const DISCOVERY_FAILURE_TTL: Duration = Duration::from_secs(1);
/// The maximum length of the client secret.
const SECRET_BYTES_MAX: usize = 4096;

/// Single sign-on cannot be set up with the configured files.
#[derive(Debug, thiserror::Error)]
pub enum SetupError {
    /// A file is unreadable or has the wrong contents. The error does not show the contents.
    #[error("cannot use {key} {path}: {reason}")]
    File {
        /// The configuration key that names the file.
        key: &'static str,
        /// The file's path.
        path: PathBuf,
        /// The cause.
        reason: String,
    },
    /// TLS could not be set up.
    #[error("failed to set up TLS for the sign-on provider")]
    Tls(#[from] rustls::Error),
    /// The HTTP client could not be created.
    #[error("failed to create the HTTP client for the sign-on provider")]
    Client(#[from] reqwest::Error),
}

/// Checks the files that the configuration names, without contacting the provider.
pub fn check_configured_files(config: &SignOnConfig) -> Result<(), SetupError> {
    SingleSignOn::new(config, Arc::default()).map(drop)
}

/// Signs people in with the configured provider.
pub(crate) struct SingleSignOn {
    config: SignOnConfig,
    roles: RoleMapping,
    client: OidcHttpClient,
    keyring: Arc<Keyring>,
    permits: Semaphore,
    discovery: Mutex<CachedDiscovery>,
}

struct CachedDiscovery {
    /// `None` if the discovery failed.
    authorization_endpoint: Option<Url>,
    expires_at: Instant,
}

impl SingleSignOn {
    /// Reads the configured files. Does not contact the provider, so that a node starts while the provider is down.
    pub(crate) fn new(config: &SignOnConfig, keyring: Arc<Keyring>) -> Result<Self, SetupError> {
        read_client_secret(&config.client_secret_file)?;
        if let Some(warning) = config.warning() {
            warn!(%warning, "single sign-on may admit unintended accounts");
        }
        Ok(Self {
            config: config.clone(),
            roles: RoleMapping::new(config),
            client: OidcHttpClient::new(config)?,
            keyring,
            permits: Semaphore::new(CONCURRENCY_MAX),
            discovery: Mutex::new(CachedDiscovery {
                authorization_endpoint: None,
                expires_at: Instant::now(),
            }),
        })
    }

    /// Returns the URL that starts a sign-in. It has the host of the redirect URL, because the browser sends the cookie
    /// from the start only to the host that set it.
    pub(crate) fn start_url(&self) -> String {
        let origin = self.config.redirect_url.origin().ascii_serialization();
        format!("{origin}{SIGN_ON_START}")
    }

    /// Starts a sign-in that leads to the console page `next`.
    pub(crate) async fn start_sign_in(&self, next: &str) -> Result<StartedSignOn, SignOnError> {
        let pending = PendingSignIn::new(next, now_seconds());
        let cookie = pending.to_cookie(&self.keyring).ok_or(SignOnError::Keyring)?;
        let url = provider::authorization_url(self.authorization_endpoint().await?, &self.config, &pending);
        Ok(StartedSignOn {
            url,
            state: pending.state,
            cookie,
        })
    }

    async fn authorization_endpoint(&self) -> Result<Url, SignOnError> {
        // The lock is held during the request, so that concurrent visitors share its result.
        let cached = tokio::time::timeout(STEP_TIME_MAX, self.discovery.lock()).await;
        let mut cached = cached.map_err(|_| SignOnError::Provider)?;
        if Instant::now() >= cached.expires_at {
            let request = ProviderMetadata::fetch(&self.client, &self.config.issuer);
            let metadata = self.run_with_limits(request).await.ok();
            let ttl = if metadata.is_some() {
                DISCOVERY_TTL
            } else {
                DISCOVERY_FAILURE_TTL
            };
            cached.authorization_endpoint = metadata.map(|metadata| metadata.authorization_endpoint);
            cached.expires_at = Instant::now() + ttl;
        }
        cached.authorization_endpoint.clone().ok_or(SignOnError::Provider)
    }

    /// Finishes a sign-in. Returns the person, who has a role, and the console page to open.
    pub(crate) async fn finish_sign_in(
        &self,
        callback: &SignOnCallback<'_>,
    ) -> Result<(SsoUser, String), SignOnError> {
        // Order: check the state first. Until then, the request may be a link that another site made the browser open.
        let pending = callback
            .cookies
            .iter()
            .filter_map(|cookie| PendingSignIn::from_cookie(cookie, &self.keyring, now_seconds()))
            .find(|pending| api_secret::secrets_match(&pending.state, callback.state))
            .ok_or(SignOnError::NotStarted)?;
        if !callback.error.is_empty() || callback.code.is_empty() {
            let error = sanitize_message(callback.error);
            let description = sanitize_message(callback.error_description);
            info!(%error, %description, "the sign-on provider did not sign a person in");
            return Err(SignOnError::Declined { error });
        }
        let identify = async {
            // The file is read for each sign-in, so that the secret can be replaced without a restart.
            let secret = read_client_secret(&self.config.client_secret_file)
                .map_err(|error| ProviderError::new("read the client secret", &error))?;
            let provider = OidcProvider {
                config: &self.config,
                client: &self.client,
                metadata: ProviderMetadata::fetch(&self.client, &self.config.issuer).await?,
            };
            provider.check_callback_issuer(callback.issuer)?;
            provider.fetch_identity(callback.code, &secret, &pending).await
        };
        let identity = self.run_with_limits(Box::pin(identify)).await?;

        let groups = identity.groups.as_deref();
        let person = self
            .roles
            .user_with_groups(&identity.subject, groups.unwrap_or_default());
        let subject = identity.subject;
        let email = identity.email;
        if !self.config.allows_hosted_domain(&identity.hosted_domain) {
            let domain = sanitize_message(&identity.hosted_domain);
            info!(%subject, %email, %domain, "denied a sign-on because the claim hd is not in sign_on.hosted_domains");
            return Err(SignOnError::WrongDomain { subject });
        }
        let Some(role) = self.roles.highest_role(&person) else {
            let groups = groups.map(<[String]>::len);
            info!(%subject, %email, groups, "denied a sign-on because no group has a role");
            return Err(match groups {
                Some(_) => SignOnError::NoRole { subject },
                None if identity.has_too_many_groups => SignOnError::TooManyGroups { subject },
                None => SignOnError::NoGroups {
                    subject,
                    claim: self.config.groups_claim.clone(),
                },
            });
        };
        info!(%subject, %email, ?role, "a person signed in to the console");
        Ok((person, pending.next))
    }

    /// Runs requests to the provider within the limits of time and concurrency, and logs their failure.
    async fn run_with_limits<T>(
        &self,
        requests: impl Future<Output = Result<T, ProviderError>>,
    ) -> Result<T, SignOnError> {
        let outcome = tokio::time::timeout(STEP_TIME_MAX, async {
            let _permit = self.permits.acquire().await;
            requests.await
        });
        let outcome = outcome.await.unwrap_or_else(|_| {
            let reason = format!("no complete response within {} s", STEP_TIME_MAX.as_secs());
            Err(ProviderError::with_reason("call the provider", &reason))
        });
        outcome.map_err(|error| {
            warn!(issuer = %self.config.issuer, %error, "single sign-on failed");
            SignOnError::Provider
        })
    }
}

fn read_client_secret(path: &Path) -> Result<String, SetupError> {
    let file_error = |reason: String| SetupError::File {
        key: "sign_on.client_secret_file",
        path: path.to_owned(),
        reason,
    };
    let text = text_file::read(path).map_err(|error| file_error(error.to_string()))?;
    let secret = text.trim();
    if !(1..=SECRET_BYTES_MAX).contains(&secret.len()) || secret.contains(char::is_control) {
        return Err(file_error(format!(
            "expected one line of 1 to {SECRET_BYTES_MAX} bytes"
        )));
    }
    Ok(secret.to_owned())
}

fn now_seconds() -> i64 {
    jiff::Timestamp::now().as_second()
}

#[cfg(test)]
mod fuzz;
