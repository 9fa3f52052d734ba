//! The `backups` workload. It creates backups through random nodes, always in the same directory, and restores each
//! backup alongside the live cluster. A backup may fail during a fault, but the previous backup must then still be
//! intact.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::context::{RunContext, print_progress};
use crate::eventually::poll;
use crate::history::{HistoryRecord, Micros, RestoreError, RestoreRecord};
use crate::restore_drill::RestoreDrill;
use crate::rng::SeededRng;
use crate::workloads::Workload;

/// The range of the pause between backups. A fifth of the run's elapsed time is added to each pause, because each
/// restore reads all events and so takes longer as the run continues.
const PAUSE: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];
/// The timeout for the backup that is made at the end of the run if no backup succeeded during the faults.
const BACKED_UP_WITHIN: Duration = Duration::from_secs(60);

/// Creates and restores backups.
pub(super) struct BackupWorkload;

#[async_trait]
impl Workload for BackupWorkload {
    fn name(&self) -> &'static str {
        "backups"
    }

    fn description(&self) -> &'static str {
        "creates backups through random nodes, and restores them alongside the live cluster"
    }

    async fn run(&self, context: Arc<RunContext>, mut rng: SeededRng, stop: CancellationToken) {
        // Skip this workload if the nodes run two versions of Pushrail, because the older version may not support
        // backups.
        let [program] = context.cluster.programs() else {
            return;
        };
        let drill = RestoreDrill::new(program, context.cluster.environment());
        let mut newest = None;
        loop {
            let pause =
                rng.duration_between(PAUSE[0], PAUSE[1]) + Duration::from_micros(context.recorder.now() / 5);
            if stop.run_until_cancelled(sleep(pause)).await.is_none() {
                break;
            }
            match back_up(&context, &drill, rng.fork()).await {
                Ok(started_at) => newest = Some(started_at),
                Err(reason) => print_progress(&context.recorder, &format!("backups: {reason}")),
            }
            if let Some(started_at) = newest {
                restore_and_record(&context, &drill, started_at).await;
            }
        }
        if newest.is_some() || context.has_failed() {
            return;
        }
        match poll(BACKED_UP_WITHIN, || back_up(&context, &drill, rng.fork())).await {
            Ok(started_at) => restore_and_record(&context, &drill, started_at).await,
            Err(reason) => context.recorder.write(&HistoryRecord::Restore(RestoreRecord {
                backup_began: context.recorder.now(),
                found: Err(RestoreError::Unknown(reason)),
            })),
        }
    }
}

/// Creates a backup through a random node, and returns when it began.
async fn back_up(
    context: &RunContext,
    drill: &RestoreDrill<'_>,
    mut rng: SeededRng,
) -> Result<Micros, String> {
    let node = rng.pick(&context.cluster.ids());
    let node = node
        .and_then(|id| context.cluster.addresses(id))
        .ok_or("no node is available to create the backup")?;
    let started_at = context.recorder.now();
    drill
        .back_up(&node.client)
        .await
        .map_err(|reason| reason.to_string())?;
    Ok(started_at)
}

async fn restore_and_record(context: &RunContext, drill: &RestoreDrill<'_>, backup_began: Micros) {
    let found = drill.restore().await;
    let line = match &found {
        Ok(found) => format!("backups: {} events restored", found.events.len()),
        Err(reason) => format!("backups: {reason}"),
    };
    print_progress(&context.recorder, &line);
    context
        .recorder
        .write(&HistoryRecord::Restore(RestoreRecord { backup_began, found }));
}
