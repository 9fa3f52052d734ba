//! The relay's loop: connect, wait for the lock, and then read, publish and delete one round of rows at a time.
//!
//! Invariant: a round has at most one row per tenant and ordering key, and omits the tenants that have rows in flight.
//! A batch is not atomic, so a second row in flight could be accepted while the first one fails.

use std::time::{Duration, Instant};

use pushrail_api::Client;
use pushrail_core::telemetry::error_chain;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;
use tracing::{info, warn};

use crate::relay::database::DatabaseConfig;
use crate::relay::holds::{BackoffScope, RetryBackoffs};
use crate::relay::in_flight::InFlight;
use crate::relay::outbox::{Outbox, ROUND_ROWS_MAX, RoundRows};
use crate::relay::pacing::TenantPacing;
use crate::relay::probes::ProbeServer;
use crate::relay::publish::RowOutcome;
use crate::relay::session::{DatabaseError, DatabaseSession};
use crate::relay::table::TableName;

/// How often the relay polls an idle table or the lock, measures the backlog, and retries after an outage.
const INTERVAL: Duration = Duration::from_secs(1);
/// How often the relay polls an idle table behind a pooler, where it receives no notifications.
const POOLED_INTERVAL: Duration = Duration::from_millis(100);
/// No round starts while this many full rounds are in flight, which limits the relay's memory. Slow tenants stop one
/// round earlier, so that they leave room for the others.
const ROUNDS_IN_FLIGHT: u8 = 3;
/// How many rows a deep scan reads. Such a scan takes about a second.
const DEEP_SCAN_ROWS: i64 = 1_000_000;
/// The time between long scans or polls, as a multiple of the last one's duration. They then use a fifth of the time.
const SCAN_PAUSE: u32 = 4;

/// A relay for one table.
pub(super) struct Relay<'a> {
    pub(super) client: &'a Client,
    pub(super) database: &'a DatabaseConfig,
    pub(super) table: &'a TableName,
    pub(super) created_at_as_time: bool,
    pub(super) probes: &'a ProbeServer,
    pub(super) stop: &'a CancellationToken,
}

/// What the relay remembers between the rounds of one connection.
struct RoundState {
    holds: RetryBackoffs,
    pacing: TenantPacing,
    in_flight: InFlight,
    /// No round starts before this time, because the cluster was unavailable.
    resume_at: Instant,
    deep_scan_at: Instant,
    /// While groups are in flight, no read starts before this time. Such a read skips the whole backlog of their tenants.
    skipping_scan_at: Instant,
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

    async fn connect_and_relay(&self) -> Result<(), DatabaseError> {
        let mut outbox = Outbox {
            session: DatabaseSession::open(self.database, self.table).await?,
            created_at_as_time: self.created_at_as_time,
        };
        outbox.check_privileges().await?;
        let pooled = outbox.session.is_pooled();
        info!(pooled, "connected to the database, and waiting for the lock");
        let mut rounds = RoundState {
            holds: RetryBackoffs::default(),
            pacing: TenantPacing::default(),
            in_flight: InFlight::default(),
            resume_at: Instant::now(),
            deep_scan_at: Instant::now(),
            skipping_scan_at: Instant::now(),
        };
        let mut measure_at = Instant::now();
        loop {
            let is_active = outbox.session.begin_with_lock().await?;
            if Instant::now() >= measure_at {
                self.measure_backlog(&outbox).await?;
                rounds.pacing.forget_idle_tenants(Instant::now());
                measure_at = Instant::now() + INTERVAL;
            }
            self.report_role(is_active);
            let mut invalid = Vec::new();
            if self.stop.is_cancelled() {
                rounds.in_flight.wait_for_group().await;
            } else if is_active {
                invalid = self.start_round_or_wait(&outbox, &mut rounds).await?;
            }
            // A relay that has lost the lock still records its last calls. The next relay starts with the same rows,
            // so neither can reorder a key.
            self.commit_outcomes(&outbox, &mut rounds, invalid).await?;
            if !is_active {
                self.sleep_one_interval().await;
            }
            if self.stop.is_cancelled() && rounds.in_flight.is_empty() {
                return Ok(());
            }
        }
    }

    fn report_role(&self, is_active: bool) {
        self.probes.update(|state| {
            match (state.active, is_active) {
                (false, true) => info!("this relay is now active"),
                (true, false) => info!("another relay has taken over"),
                _ => {}
            }
            state.active = is_active;
            if !is_active {
                state.problem = None;
            }
        });
    }

    /// Starts a round and returns its invalid rows. If no round can start, waits until that may have changed.
    async fn start_round_or_wait(
        &self,
        outbox: &Outbox<'_>,
        rounds: &mut RoundState,
    ) -> Result<Vec<(i64, String)>, DatabaseError> {
        let start = Instant::now();
        if start < rounds.skipping_scan_at && !rounds.in_flight.is_empty() {
            let pause = (rounds.skipping_scan_at - start).min(INTERVAL);
            timeout(pause, rounds.in_flight.wait_for_group()).await.ok();
            return Ok(Vec::new());
        }
        if start >= rounds.resume_at && !rounds.in_flight.fills_rounds(ROUNDS_IN_FLIGHT) {
            let mut held = rounds.holds.scopes_in_backoff(start);
            held.extend(rounds.in_flight.tenants().cloned().map(BackoffScope::Tenant));
            if rounds.in_flight.fills_rounds(ROUNDS_IN_FLIGHT - 1) {
                held.extend(rounds.pacing.slow_tenants().cloned().map(BackoffScope::Tenant));
            }
            let round = read_next_round(outbox, &held, &mut rounds.deep_scan_at).await?;
            if round.scanned > 0 {
                let groups = rounds.pacing.split_into_groups(round.rows);
                rounds.in_flight.start_round(self.client, groups).await;
                return Ok(round.invalid);
            }
            if rounds.in_flight.is_empty() {
                self.probes.update(|state| state.problem = None);
            } else {
                rounds.skipping_scan_at = Instant::now() + start.elapsed() * SCAN_PAUSE;
            }
        }
        let interval = if outbox.session.is_pooled() {
            (start.elapsed() * SCAN_PAUSE).clamp(POOLED_INTERVAL, INTERVAL)
        } else {
            rounds.resume_at.checked_duration_since(start).unwrap_or(INTERVAL)
        };
        tokio::select! {
            () = outbox.session.wait_for_notification() => {}
            Some(_) = rounds.in_flight.wait_for_group() => {}
            _ = timeout(interval, self.stop.cancelled()) => {}
        }
        Ok(Vec::new())
    }

    /// Records the `rejected` rows and the outcomes of the finished groups, and ends the transaction.
    async fn commit_outcomes(
        &self,
        outbox: &Outbox<'_>,
        rounds: &mut RoundState,
        mut rejected: Vec<(i64, String)>,
    ) -> Result<(), DatabaseError> {
        let now = Instant::now();
        let mut outcomes = Vec::new();
        for group in rounds.in_flight.take_finished() {
            rounds.pacing.record(&group.outcomes, group.duration, now);
            outcomes.extend(group.outcomes);
        }
        if outcomes.is_empty() && rejected.is_empty() {
            return outbox.session.commit().await;
        }
        let holds = &mut rounds.holds;
        let mut published = Vec::new();
        let mut newly_held = None;
        let mut unavailable = None;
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
        outbox.session.commit().await?;
        if let Some((sequence, error)) = newly_held {
            warn!(sequence, %error, "rows are held back and will be retried");
        }
        self.probes.update(|state| {
            state.published_rows += published.len();
            state.problem = unavailable.is_some().then_some("cannot publish to the cluster");
        });
        if let Some(error) = unavailable.filter(|_| now >= rounds.resume_at) {
            warn!(%error, "cannot publish to the cluster");
            rounds.resume_at = now + INTERVAL;
        }
        Ok(())
    }

    async fn measure_backlog(&self, outbox: &Outbox<'_>) -> Result<(), DatabaseError> {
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
) -> Result<RoundRows, DatabaseError> {
    let round = outbox.read_round(held, ROUND_ROWS_MAX).await?;
    let chosen = i64::try_from(round.rows.len()).unwrap_or(i64::MAX);
    let start = Instant::now();
    if round.scanned < ROUND_ROWS_MAX || chosen >= ROUND_ROWS_MAX / 2 || start < *deep_scan_at {
        return Ok(round);
    }
    let round = outbox.read_round(held, DEEP_SCAN_ROWS).await?;
    *deep_scan_at = Instant::now() + start.elapsed() * SCAN_PAUSE;
    Ok(round)
}
