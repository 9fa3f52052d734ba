//! Caches an access token and renews it before it expires. Concurrent callers share one renewal.

use std::future::Future;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use http::StatusCode;
use pushrail_model::outcome::Cause;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::timeout;
use tracing::warn;

use crate::adapter::Fault;
use crate::net::Failed;
use crate::rules::{Class, On, Rule, rule};

/// A token is renewed after this fraction of its lifetime.
const RENEWED_AFTER: f64 = 0.8;
/// After a failed renewal, the current token is used for this long before the renewal is retried.
const TRIED_AGAIN_AFTER: Duration = Duration::from_secs(10);
/// The time limit of a renewal while the current token is still valid.
const PATIENCE: Duration = Duration::from_secs(5);

const REFUSED: &str = "token denied";
/// The error code of a token request that failed transiently.
pub(crate) const UNAVAILABLE: &str = "token unavailable";

/// The OAuth errors that are transient regardless of the HTTP status. Google's `google-auth` library retries a request
/// if one of them appears in either the error code or the error description.
const TRANSIENT_ERRORS: [&str; 3] = ["internal_failure", "server_error", "temporarily_unavailable"];

/// The rules for a failed token request.
pub(crate) const RULES: &[Rule] = &[
    rule(
        On::Code(REFUSED),
        Class::Permanent(Cause::Auth),
        "the identity provider refused to issue an access token for this credential",
    ),
    rule(
        On::Code(UNAVAILABLE),
        Class::Transient(Cause::Server),
        "the identity provider cannot issue access tokens at the moment",
    ),
];

/// Classifies a provider's response that contains no token. `error` is the response's error code, followed by its
/// description, if any.
pub(crate) fn refused(status: StatusCode, error: &str) -> Failed {
    let is_transient = status.is_server_error()
        || matches!(status.as_u16(), 408 | 425 | 429)
        || error.split(' ').any(|word| TRANSIENT_ERRORS.contains(&word));
    Failed {
        fault: Fault::Code(if is_transient { UNAVAILABLE } else { REFUSED }.to_owned()),
        detail: format!("the token request failed with {status}: {error}"),
    }
}

/// Returns whether the provider permanently refused to issue a token.
pub(crate) fn is_refusal(failed: &Failed) -> bool {
    matches!(&failed.fault, Fault::Code(code) if code == REFUSED)
}

/// The cached token.
pub(crate) struct Tokens<T> {
    present: Mutex<Present<T>>,
    /// The lock that is held during a renewal. It stores the time and the error of the last failed renewal.
    turn: AsyncMutex<Option<(Instant, Failed)>>,
}

struct Present<T> {
    token: Option<Token<T>>,
    /// When a rejected token was last discarded.
    given_up: Option<Instant>,
}

#[derive(Clone)]
struct Token<T> {
    value: T,
    renewed_from: Instant,
    ends: Instant,
}

impl<T> Default for Tokens<T> {
    fn default() -> Self {
        let present = Present {
            token: None,
            given_up: None,
        };
        Self {
            present: Mutex::new(present),
            turn: AsyncMutex::default(),
        }
    }
}

impl<T: Clone> Tokens<T> {
    /// Returns a valid token. If a renewal is due, `renew` fetches a new token and its lifetime, while other callers
    /// continue to use the current token.
    ///
    /// If there is no valid token and the renewal fails, all waiting callers get that error. If each of them tried
    /// again in turn, the last caller would wait too long.
    pub(crate) async fn get(
        &self,
        renew: impl Future<Output = Result<(T, Duration), Failed>>,
    ) -> Result<T, Failed> {
        let asked = Instant::now();
        let mut turn = match self.living() {
            Some(token) if asked < token.renewed_from => return Ok(token.value),
            Some(token) => match self.turn.try_lock() {
                Ok(turn) => turn,
                Err(_) => return Ok(token.value),
            },
            None => self.turn.lock().await,
        };
        let living = self.living();
        let began = Instant::now();
        let renewed = match (&living, &*turn) {
            (Some(token), _) if began < token.renewed_from => return Ok(token.value.clone()),
            (Some(_), _) => timeout(PATIENCE, renew).await.unwrap_or_else(|_| Err(late())),
            (None, Some((at, failed))) if asked < *at => return Err(copy(failed)),
            (None, _) => renew.await,
        };
        match renewed {
            Ok((value, life)) => {
                self.present().token = Some(Token {
                    value: value.clone(),
                    renewed_from: began + life.mul_f64(RENEWED_AFTER),
                    ends: began + life,
                });
                Ok(value)
            }
            Err(failed) => {
                if let Some(value) = self.postpone_renewal() {
                    // Omit the detail, because it can quote the provider's response, which can repeat a secret.
                    warn!(error = ?failed.fault, "token renewal failed; the current token is still valid");
                    return Ok(value);
                }
                *turn = Some((Instant::now(), copy(&failed)));
                Err(failed)
            }
        }
    }

    /// Delays the next renewal and returns the current token. Returns `None` if the token expired or another caller
    /// discarded it during the failed renewal.
    fn postpone_renewal(&self) -> Option<T> {
        let now = Instant::now();
        let mut cache = self.present();
        let token = cache.token.as_mut().filter(|token| now < token.ends)?;
        token.renewed_from = now + TRIED_AGAIN_AFTER;
        Some(token.value.clone())
    }

    /// Returns the current token, unless it has expired.
    fn living(&self) -> Option<Token<T>> {
        let token = self.present().token.clone();
        token.filter(|token| Instant::now() < token.ends)
    }

    fn present(&self) -> MutexGuard<'_, Present<T>> {
        self.present.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl<T: PartialEq> Tokens<T> {
    /// Returns whether this is the cached token, and its renewal is not yet due.
    pub(crate) fn is_current(&self, value: &T) -> bool {
        let present = self.present.lock().unwrap_or_else(PoisonError::into_inner);
        let token = present.token.as_ref();
        token.is_some_and(|token| token.value == *value && Instant::now() < token.renewed_from)
    }

    /// Discards a token that a server rejected, and returns whether the caller can get a different token. If the server
    /// rejects every token, a new token is requested at most once per `TRIED_AGAIN_AFTER`.
    pub(crate) fn replaces(&self, refused: Option<&T>) -> bool {
        let mut present = self.present.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        match (refused, &present.token) {
            (None, _) => false,
            (Some(refused), Some(token)) if token.value == *refused => {
                let is_soon = |at: Instant| now.duration_since(at) < TRIED_AGAIN_AFTER;
                if now < token.renewed_from && present.given_up.is_some_and(is_soon) {
                    return false;
                }
                present.token = None;
                present.given_up = Some(now);
                true
            }
            // Another caller has already discarded the rejected token.
            (Some(_), _) => true,
        }
    }
}

fn late() -> Failed {
    Failed {
        fault: Fault::Timeout,
        detail: "the token request timed out".to_owned(),
    }
}

fn copy(failed: &Failed) -> Failed {
    Failed {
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
    fn a_token_request_fails_permanently_only_if_the_provider_denies_it() {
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
            let failed = refused(StatusCode::from_u16(status).unwrap(), error);

            assert_eq!(is_refusal(&failed), is_permanent, "{status} {error}");
        }
    }

    #[tokio::test]
    async fn all_who_wait_get_one_token() {
        let (tokens, made) = (Tokens::default(), AtomicU32::new(0));
        let get = || {
            tokens.get(async {
                tokio::task::yield_now().await;
                Ok((made.fetch_add(1, Ordering::Relaxed), Duration::from_secs(60)))
            })
        };

        let got = join_all((0..10).map(|_| get())).await;

        assert!(got.iter().all(|token| matches!(token, Ok(0))), "{got:?}");
    }

    #[tokio::test]
    async fn all_who_wait_in_vain_have_waited_once() {
        let (tokens, tried) = (Tokens::<u32>::default(), AtomicU32::new(0));
        let get = || {
            tokens.get(async {
                tokio::task::yield_now().await;
                tried.fetch_add(1, Ordering::Relaxed);
                Err(refused(StatusCode::BAD_REQUEST, "invalid_grant"))
            })
        };

        let got = join_all((0..10).map(|_| get())).await;
        let later = get().await;

        assert!(got.iter().all(Result::is_err) && later.is_err());
        assert_eq!(tried.load(Ordering::Relaxed), 2, "who comes later tries again");
    }

    #[tokio::test]
    async fn a_token_serves_to_its_end_where_no_other_can_be_had() {
        let tokens = Tokens::default();
        let failed = || async {
            Err(Failed {
                fault: Fault::Connect,
                detail: String::new(),
            })
        };

        // This token's lifetime is so short that the next call must renew it.
        tokens
            .get(async { Ok((7, Duration::from_nanos(1))) })
            .await
            .unwrap();
        assert!(tokens.get(failed()).await.is_err());
        tokens.present().token.as_mut().unwrap().ends = Instant::now() + Duration::from_secs(60);
        assert_eq!(tokens.get(failed()).await.unwrap(), 7);
    }

    #[tokio::test]
    async fn nobody_waits_for_the_next_token_while_the_present_one_serves() {
        let tokens = Tokens::default();
        tokens
            .get(async { Ok((1, Duration::from_secs(60))) })
            .await
            .unwrap();
        tokens.present().token.as_mut().unwrap().renewed_from = Instant::now();
        let (give, given) = tokio::sync::oneshot::channel();

        let renewing = tokens.get(async { Ok((given.await.unwrap(), Duration::from_secs(60))) });
        let others = async {
            let present = tokens.get(std::future::pending()).await;
            give.send(2).unwrap();
            present
        };
        let (renewed, present) = tokio::join!(renewing, others);

        assert_eq!((renewed.unwrap(), present.unwrap()), (2, 1));
    }

    #[tokio::test]
    async fn a_refused_token_is_replaced_for_all_but_not_all_the_time() {
        let (tokens, made) = (Tokens::default(), AtomicU32::new(0));
        let get =
            || tokens.get(async { Ok((made.fetch_add(1, Ordering::Relaxed), Duration::from_secs(60))) });
        let first = get().await.unwrap();

        assert!(tokens.replaces(Some(&first)) && tokens.replaces(Some(&first)));
        let second = get().await.unwrap();
        assert!(tokens.replaces(Some(&first)), "there is another one already");
        assert!(!tokens.replaces(Some(&second)), "it is as new as can be");
        assert_eq!(get().await.unwrap(), second);

        tokens.present().token.as_mut().unwrap().renewed_from = Instant::now();
        assert!(tokens.replaces(Some(&second)), "it has ended on its way");
    }

    #[tokio::test]
    async fn failed_renewal_does_not_restore_discarded_token() {
        let tokens = Tokens::default();
        let issue = |value| async move { Ok((value, Duration::from_secs(60))) };
        tokens.get(issue(1)).await.unwrap();
        tokens.present().token.as_mut().unwrap().renewed_from = Instant::now();

        let renewal = async {
            assert!(tokens.replaces(Some(&1)));
            Err(late())
        };
        let result = tokens.get(renewal).await;

        assert_eq!(result.unwrap_err().fault, Fault::Timeout);
        assert_eq!(tokens.get(issue(2)).await.unwrap(), 2);
    }
}
