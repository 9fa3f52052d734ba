//! Polls until a condition holds, and reports the last observation on a timeout. Tests use this instead of sleeping for
//! a guessed time.

use std::future::Future;
use std::time::{Duration, Instant};

const FIRST_PAUSE: Duration = Duration::from_millis(5);
const LONGEST_PAUSE: Duration = Duration::from_millis(100);

/// The delay between polls, which starts short and doubles up to a limit.
#[derive(Debug)]
pub struct PollBackoff(Duration);

impl Default for PollBackoff {
    fn default() -> Self {
        Self(FIRST_PAUSE)
    }
}

impl PollBackoff {
    /// Sleeps for the current delay and increases the next one.
    pub async fn wait(&mut self) {
        tokio::time::sleep(self.0).await;
        self.0 = (self.0 * 2).min(LONGEST_PAUSE);
    }
}

/// Polls `probe` until it returns `Ok`. Panics with the last `Err` if that takes longer than `timeout`.
pub async fn eventually<T, F, Fut>(description: &str, timeout: Duration, probe: F) -> T
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, String>>,
{
    match poll(timeout, probe).await {
        Ok(value) => value,
        Err(last_error) => panic!("{description}: timed out after {timeout:?}; last result: {last_error}"),
    }
}

/// Like [`eventually`], but returns the last `Err` instead of panicking.
pub async fn poll<T, F, Fut>(timeout: Duration, mut probe: F) -> Result<T, String>
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<T, String>>,
{
    let deadline = Instant::now() + timeout;
    let mut backoff = PollBackoff::default();
    let mut last_error = String::from("no check has finished");
    loop {
        // The deadline also applies to a probe that hangs.
        let left = deadline.saturating_duration_since(Instant::now());
        match tokio::time::timeout(left.max(FIRST_PAUSE), probe()).await {
            Ok(Ok(value)) => return Ok(value),
            Ok(Err(now)) => last_error = now,
            Err(_) => return Err(format!("{last_error} (the last check timed out)")),
        }
        if Instant::now() >= deadline {
            return Err(last_error);
        }
        backoff.wait().await;
    }
}

/// Checks that `probe` returns `Ok` for all of `span`, and panics at the first `Err`. Use this to show that something
/// does *not* happen, and only if there is no condition that the test could wait for instead.
pub async fn assert_holds_for<F, Fut>(description: &str, span: Duration, mut probe: F)
where
    F: FnMut() -> Fut,
    Fut: Future<Output = Result<(), String>>,
{
    let end = Instant::now() + span;
    while Instant::now() < end {
        if let Err(last_error) = probe().await {
            panic!("{description}: {last_error}");
        }
        PollBackoff::default().wait().await;
    }
}
