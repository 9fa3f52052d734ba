//! The relay's loop: connect, wait for the lock, and then read, publish and delete one round of rows at a time.
//!
//! Invariant: a round has at most one row per tenant and ordering key, and ends before the next one is read. A batch is
//! not atomic, so a second row in flight could be accepted while the first one fails.

use std::time::{Duration, Instant};

use pushrail_api::Client;
use pushrail_core::telemetry::error_chain;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::relay::database::DatabaseConfig;
use crate::relay::holds::{BackoffScope, RetryBackoffs};
use crate::relay::outbox::{Outbox, OutboxError, ROUND_ROWS_MAX, RoundRows};
use crate::relay::probes::ProbeServer;
use crate::relay::publish::{RowOutcome, publish};
use crate::relay::table::TableName;

/// How often the relay polls an idle table or the lock, measures the backlog, and retries after an outage.
const INTERVAL: Duration = Duration::from_secs(1);
/// How many rows a deep scan reads. Such a scan takes about a second.
const DEEP_SCAN_ROWS: i64 = 1_000_000;
/// The time between deep scans, as a multiple of the last one's duration. They then use a fifth of the relay's time.
const DEEP_SCAN_PAUSE: u32 = 4;

/// A relay for one table.
pub(super) struct Relay<'a> {
    pub(super) client: &'a Client,
    pub(super) database: &'a DatabaseConfig,
    pub(super) table: &'a TableName,
    pub(super) probes: &'a ProbeServer,
    pub(super) stop: &'a CancellationToken,
}

impl Relay<'_> {
    /// Relays rows until `stop` is cancelled, and reconnects after every database error.
    pub(super) async fn run(&self) {
        while !self.stop.is_cancelled() {
            if let Err(error) = Box::pin(self.connect_and_relay()).await {
                warn!(error = %error_chain(&error), "cannot use the outbox table");
                self.probes.update(|state| {
                    state.active = false;
                    state.problem = Some("cannot use the outbox table");
                });
                self.sleep_one_interval().await;
            }
        }
    }

    async fn connect_and_relay(&self) -> Result<(), OutboxError> {
        let outbox = Outbox::open(self.database, self.table).await?;
        info!("connected to the database, and waiting for the lock");
        while !outbox.try_become_active_relay().await? {
            self.measure_backlog(&outbox).await?;
            self.probes.update(|state| state.problem = None);
            self.sleep_one_interval().await;
            if self.stop.is_cancelled() {
                return Ok(());
            }
        }
        info!("this relay is now active");
        self.probes.update(|state| state.active = true);
        let mut holds = RetryBackoffs::default();
        let mut measure_at = Instant::now();
        let mut deep_scan_at = Instant::now();
        while !self.stop.is_cancelled() {
            if Instant::now() >= measure_at {
                self.measure_backlog(&outbox).await?;
                measure_at = Instant::now() + INTERVAL;
            }
            let round = read_next_round(
                &outbox,
                &holds.scopes_in_backoff(Instant::now()),
                &mut deep_scan_at,
            )
            .await?;
            if round.scanned > 0 {
                self.relay_round(&outbox, round, &mut holds).await?;
                continue;
            }
            self.probes.update(|state| state.problem = None);
            tokio::select! {
                () = outbox.wait_for_change() => {}
                () = self.sleep_one_interval() => {}
            }
        }
        Ok(())
    }

    /// Publishes a round, and records its outcomes in the table and in `holds`.
    async fn relay_round(
        &self,
        outbox: &Outbox<'_>,
        round: RoundRows,
        holds: &mut RetryBackoffs,
    ) -> Result<(), OutboxError> {
        let outcomes = publish(self.client, &round.rows).await;
        let mut published = Vec::new();
        let mut rejected = round.invalid;
        let mut newly_held = None;
        let mut unavailable = None;
        let now = Instant::now();
        // Order: release before holding, because a tenant can reach its quota in the middle of a round.
        for (row, outcome) in &outcomes {
            if *outcome == RowOutcome::Published {
                holds.reset_backoff(&row.event.tenant, &row.event.ordering_key);
            }
        }
        for (row, outcome) in outcomes {
            let sequence = row.sequence;
            match outcome {
                RowOutcome::Published => published.push(sequence),
                RowOutcome::Rejected(error) => rejected.push((sequence, error)),
                RowOutcome::Held(scope, delay, error) => {
                    if holds.back_off(scope, delay, now) {
                        newly_held = Some((sequence, error));
                    }
                }
                RowOutcome::Unavailable(error) => unavailable = Some(error),
            }
        }
        if !published.is_empty() {
            outbox.delete(&published).await?;
        }
        if !rejected.is_empty() {
            outbox.mark_rows_rejected(&rejected).await?;
            warn!(
                rows = rejected.len(),
                "rows were rejected permanently; see their error column"
            );
        }
        if let Some((sequence, error)) = newly_held {
            warn!(sequence, %error, "rows are held back and will be retried");
        }
        self.probes.update(|state| {
            state.published_rows += published.len();
            state.problem = unavailable.is_some().then_some("cannot publish to the cluster");
        });
        if let Some(error) = unavailable {
            warn!(%error, "cannot publish to the cluster");
            self.sleep_one_interval().await;
        }
        Ok(())
    }

    async fn measure_backlog(&self, outbox: &Outbox<'_>) -> Result<(), OutboxError> {
        let backlog = outbox.backlog().await?;
        self.probes
            .update(|state| state.backlog = backlog.map(|backlog| (backlog, Instant::now())));
        Ok(())
    }

    /// Waits for one interval, or until the relay is stopped.
    async fn sleep_one_interval(&self) {
        timeout(INTERVAL, self.stop.cancelled()).await.ok();
    }
}

/// Reads the next round from the start of the table. If a few ordering keys fill that part, a deep scan also finds the
/// rows behind them, which would otherwise wait until those keys have been published one row at a time.
async fn read_next_round(
    outbox: &Outbox<'_>,
    held: &[BackoffScope],
    deep_scan_at: &mut Instant,
) -> Result<RoundRows, OutboxError> {
    let round = outbox.read_round(held, ROUND_ROWS_MAX).await?;
    let chosen = i64::try_from(round.rows.len()).unwrap_or(i64::MAX);
    let start = Instant::now();
    if round.scanned < ROUND_ROWS_MAX || chosen >= ROUND_ROWS_MAX / 2 || start < *deep_scan_at {
        return Ok(round);
    }
    let round = outbox.read_round(held, DEEP_SCAN_ROWS).await?;
    *deep_scan_at = Instant::now() + start.elapsed() * DEEP_SCAN_PAUSE;
    Ok(round)
}
