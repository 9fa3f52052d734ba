//! Caches an access token and renews it before it expires. Concurrent callers share one renewal.

use std::future::Future;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use http::StatusCode;
use pushrail_model::outcome::Cause;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::timeout;
use tracing::warn;

use crate::adapter::{SendFault, TOKEN_REQUEST_FAILED};
use crate::net::SendError;
use crate::rules::{self, OutcomeClass, OutcomeRule, RuleCondition, rule_without_effect};

/// A token is renewed after this fraction of its lifetime.
const RENEWAL_FRACTION: f64 = 0.8;
/// After a failed renewal, the current token is used for this long before the renewal is retried.
const RENEWAL_RETRY_DELAY: Duration = Duration::from_secs(10);
/// The time limit of a renewal while the current token is still valid.
const RENEWAL_TIMEOUT: Duration = Duration::from_secs(5);

const REJECTED: &str = "token denied";
/// The error code of a token request that failed transiently.
pub(crate) const UNAVAILABLE: &str = "token unavailable";

/// The OAuth errors that are transient regardless of the HTTP status. Google's `google-auth` library retries a request
/// if such a word appears in either the error code or the error description.
const TRANSIENT_ERRORS: [&str; 4] = [
    "internal_failure",
    "server_error",
    "slow_down",
    "temporarily_unavailable",
];

/// The rules for a failed token request.
pub(crate) const RULES: &[OutcomeRule] = &[
    rule_without_effect(
        RuleCondition::Code(REJECTED),
        OutcomeClass::Permanent(Cause::Auth),
        rules::TOKEN_DENIED,
    ),
    rule_without_effect(
        RuleCondition::Code(UNAVAILABLE),
        OutcomeClass::Transient(Cause::Server),
        rules::TOKEN_UNAVAILABLE,
    ),
];

/// Classifies a provider's response that contains no token. `error` is the response's error code, followed by its
/// description, if any. A 2xx response without an error is not a denial: it may be truncated, or come from a proxy.
pub(crate) fn classify_error(status: StatusCode, error: &str) -> SendError {
    let is_transient = status.is_server_error()
        || (status.is_success() && error.is_empty())
        || matches!(status.as_u16(), 408 | 425 | 429)
        || error.split(' ').any(|word| TRANSIENT_ERRORS.contains(&word));
    let error = if error.is_empty() {
        "the response contains no access token"
    } else {
        error
    };
    SendError {
        fault: SendFault::Code(if is_transient { UNAVAILABLE } else { REJECTED }.to_owned()),
        detail: format!("the token request failed with {status}: {error}"),
    }
}

/// Marks the error of a token request that got no response, so that it is not mistaken for the receiver's.
pub(crate) fn describe_network_error(SendError { fault, detail }: SendError) -> SendError {
    SendError {
        fault,
        detail: format!("{TOKEN_REQUEST_FAILED}{detail}"),
    }
}

/// Returns whether the provider permanently refused to issue a token.
pub(crate) fn is_permanent_rejection(failed: &SendError) -> bool {
    matches!(&failed.fault, SendFault::Code(code) if code == REJECTED)
}

/// The cached token.
pub(crate) struct TokenCache<T> {
    state: Mutex<CacheState<T>>,
    /// The lock that is held during a renewal. It stores the time and the error of the last failed renewal.
    renewal: AsyncMutex<Option<(Instant, SendError)>>,
}

struct CacheState<T> {
    token: Option<CachedToken<T>>,
    /// When a rejected token was last discarded.
    invalidated_at: Option<Instant>,
}

#[derive(Clone)]
struct CachedToken<T> {
    value: T,
    renew_at: Instant,
    expires_at: Instant,
}

impl<T> Default for TokenCache<T> {
    fn default() -> Self {
        let state = CacheState {
            token: None,
            invalidated_at: None,
        };
        Self {
            state: Mutex::new(state),
            renewal: AsyncMutex::default(),
        }
    }
}

impl<T: Clone> TokenCache<T> {
    /// Returns a valid token. If a renewal is due, `renew` fetches a new token and its lifetime, while other callers
    /// continue to use the current token.
    ///
    /// If there is no valid token and the renewal fails, all waiting callers get that error. If each of them tried
    /// again in turn, the last caller would wait too long.
    pub(crate) async fn get_or_renew(
        &self,
        renew: impl Future<Output = Result<(T, Duration), SendError>>,
    ) -> Result<T, SendError> {
        let requested_at = Instant::now();
        let mut renewal = match self.valid_token() {
            Some(token) if requested_at < token.renew_at => return Ok(token.value),
            Some(token) => match self.renewal.try_lock() {
                Ok(renewal) => renewal,
                Err(_) => return Ok(token.value),
            },
            None => self.renewal.lock().await,
        };
        let valid_token = self.valid_token();
        let started_at = Instant::now();
        let renewed = match (&valid_token, &*renewal) {
            (Some(token), _) if started_at < token.renew_at => return Ok(token.value.clone()),
            (Some(_), _) => timeout(RENEWAL_TIMEOUT, renew)
                .await
                .unwrap_or_else(|_| Err(timeout_error())),
            (None, Some((at, failed))) if requested_at < *at => return Err(clone_error(failed)),
            (None, _) => renew.await,
        };
        match renewed {
            Ok((value, lifetime)) => {
                self.lock_state().token = Some(CachedToken {
                    value: value.clone(),
                    renew_at: started_at + lifetime.mul_f64(RENEWAL_FRACTION),
                    expires_at: started_at + lifetime,
                });
                Ok(value)
            }
            Err(failed) => {
                if let Some(value) = self.postpone_renewal() {
                    // Omit the detail, because it can quote the provider's response, which can repeat a secret.
                    warn!(error = ?failed.fault, "token renewal failed; the current token is still valid");
                    return Ok(value);
                }
                *renewal = Some((Instant::now(), clone_error(&failed)));
                Err(failed)
            }
        }
    }

    /// Delays the next renewal and returns the current token. Returns `None` if the token expired or another caller
    /// discarded it during the failed renewal.
    fn postpone_renewal(&self) -> Option<T> {
        let now = Instant::now();
        let mut cache = self.lock_state();
        let token = cache.token.as_mut().filter(|token| now < token.expires_at)?;
        token.renew_at = now + RENEWAL_RETRY_DELAY;
        Some(token.value.clone())
    }

    /// Returns the current token, unless it has expired.
    fn valid_token(&self) -> Option<CachedToken<T>> {
        let token = self.lock_state().token.clone();
        token.filter(|token| Instant::now() < token.expires_at)
    }

    fn lock_state(&self) -> MutexGuard<'_, CacheState<T>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: PartialEq> TokenCache<T> {
    /// Returns whether this is the cached token, and its renewal is not yet due.
    pub(crate) fn is_current(&self, value: &T) -> bool {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let token = state.token.as_ref();
        token.is_some_and(|token| token.value == *value && Instant::now() < token.renew_at)
    }

    /// Discards a token that a server rejected, and returns whether the caller can get a different token. If the server
    /// rejects every token, a new token is requested at most once per `RENEWAL_RETRY_DELAY`.
    pub(crate) fn invalidate(&self, rejected: Option<&T>) -> bool {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        match (rejected, &state.token) {
            (None, _) => false,
            (Some(rejected), Some(token)) if token.value == *rejected => {
                let is_soon = |at: Instant| now.duration_since(at) < RENEWAL_RETRY_DELAY;
                if now < token.renew_at && state.invalidated_at.is_some_and(is_soon) {
                    return false;
                }
                state.token = None;
                state.invalidated_at = Some(now);
                true
            }
            // Another caller has already discarded the rejected token.
            (Some(_), _) => true,
        }
    }
}

/// Returns the error for a token request that its caller stopped waiting for.
pub(crate) fn timeout_error() -> SendError {
    SendError {
        fault: SendFault::Timeout,
        detail: format!("{TOKEN_REQUEST_FAILED}it timed out"),
    }
}

fn clone_error(failed: &SendError) -> SendError {
    SendError {
        fault: failed.fault.clone(),
        detail: failed.detail.clone(),
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicU32, Ordering};

    use futures::future::join_all;

    use super::*;

    #[test]
    fn only_provider_denial_is_permanent() {
        for (status, error, is_permanent) in [
            (400, "invalid_grant Invalid JWT Signature.", true),
            (401, "invalid_client", true),
            (408, "", false),
            (429, "", false),
            (503, "", false),
            (400, "internal_failure", false),
            (400, "invalid_request internal_failure", false),
            (401, "server_error Try again.", false),
            (400, "temporarily_unavailable", false),
        ] {
            let failed = classify_error(StatusCode::from_u16(status).unwrap(), error);

            assert_eq!(is_permanent_rejection(&failed), is_permanent, "{status} {error}");
        }
    }

    #[tokio::test]
    async fn waiters_share_one_renewal() {
        let tokens = TokenCache::default();
        let issued = AtomicU32::new(0);
        let get = || {
            tokens.get_or_renew(async {
                tokio::task::yield_now().await;
                Ok((issued.fetch_add(1, Ordering::Relaxed), Duration::from_secs(60)))
            })
        };

        let results = join_all((0..10).map(|_| get())).await;

        assert!(results.iter().all(|token| matches!(token, Ok(0))), "{results:?}");
    }

    #[tokio::test]
    async fn waiters_share_one_failed_renewal() {
        let tokens = TokenCache::<u32>::default();
        let attempts = AtomicU32::new(0);
        let get = || {
            tokens.get_or_renew(async {
                tokio::task::yield_now().await;
                attempts.fetch_add(1, Ordering::Relaxed);
                Err(classify_error(StatusCode::BAD_REQUEST, "invalid_grant"))
            })
        };

        let results = join_all((0..10).map(|_| get())).await;
        let later = get().await;

        assert!(results.iter().all(Result::is_err) && later.is_err());
        assert_eq!(attempts.load(Ordering::Relaxed), 2, "who comes later tries again");
    }

    #[tokio::test]
    async fn uses_token_until_expiry_if_renewal_fails() {
        let tokens = TokenCache::default();
        let failed = || async {
            Err(SendError {
                fault: SendFault::Connect,
                detail: String::new(),
            })
        };

        // This token's lifetime is so short that the next call must renew it.
        tokens
            .get_or_renew(async { Ok((7, Duration::from_nanos(1))) })
            .await
            .unwrap();
        assert!(tokens.get_or_renew(failed()).await.is_err());
        tokens.lock_state().token.as_mut().unwrap().expires_at = Instant::now() + Duration::from_secs(60);
        assert_eq!(tokens.get_or_renew(failed()).await.unwrap(), 7);
    }

    #[tokio::test]
    async fn valid_token_is_served_during_renewal() {
        let tokens = TokenCache::default();
        tokens
            .get_or_renew(async { Ok((1, Duration::from_secs(60))) })
            .await
            .unwrap();
        tokens.lock_state().token.as_mut().unwrap().renew_at = Instant::now();
        let (sender, receiver) = tokio::sync::oneshot::channel();

        let renewing = tokens.get_or_renew(async { Ok((receiver.await.unwrap(), Duration::from_secs(60))) });
        let others = async {
            let current = tokens.get_or_renew(std::future::pending()).await;
            sender.send(2).unwrap();
            current
        };
        let (renewed, current) = tokio::join!(renewing, others);

        assert_eq!((renewed.unwrap(), current.unwrap()), (2, 1));
    }

    #[tokio::test]
    async fn token_invalidation_is_rate_limited() {
        let tokens = TokenCache::default();
        let issued = AtomicU32::new(0);
        let get = || {
            tokens
                .get_or_renew(async { Ok((issued.fetch_add(1, Ordering::Relaxed), Duration::from_secs(60))) })
        };
        let first = get().await.unwrap();

        assert!(tokens.invalidate(Some(&first)) && tokens.invalidate(Some(&first)));
        let second = get().await.unwrap();
        assert!(tokens.invalidate(Some(&first)), "there is another one already");
        assert!(!tokens.invalidate(Some(&second)), "it is as new as can be");
        assert_eq!(get().await.unwrap(), second);

        tokens.lock_state().token.as_mut().unwrap().renew_at = Instant::now();
        assert!(tokens.invalidate(Some(&second)), "it has ended on its way");
    }

    #[tokio::test]
    async fn failed_renewal_does_not_restore_discarded_token() {
        let tokens = TokenCache::default();
        let issue = |value| async move { Ok((value, Duration::from_secs(60))) };
        tokens.get_or_renew(issue(1)).await.unwrap();
        tokens.lock_state().token.as_mut().unwrap().renew_at = Instant::now();

        let renewal = async {
            assert!(tokens.invalidate(Some(&1)));
            Err(timeout_error())
        };
        let result = tokens.get_or_renew(renewal).await;

        assert_eq!(result.unwrap_err().fault, SendFault::Timeout);
        assert_eq!(tokens.get_or_renew(issue(2)).await.unwrap(), 2);
    }
}
