//! The `backups` workload. It creates backups through random nodes, always in the same directory, and restores each
//! backup alongside the live cluster. A backup may fail during a fault, but the previous backup must then still be
//! intact.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::chance::Chance;
use crate::drill::Drill;
use crate::eventually::poll;
use crate::history::{Micros, NotRestored, Record, Restore};
use crate::workloads::Workload;
use crate::world::{World, say};

/// The range of the pause between backups. A fifth of the run's elapsed time is added to each pause, because each
/// restore reads all events and so takes longer as the run continues.
const PAUSE: [Duration; 2] = [Duration::from_secs(1), Duration::from_secs(4)];
/// The timeout for the backup that is made at the end of the run if no backup succeeded during the faults.
const BACKED_UP_WITHIN: Duration = Duration::from_secs(60);

/// Creates and restores backups.
pub(super) struct Backups;

#[async_trait]
impl Workload for Backups {
    fn name(&self) -> &'static str {
        "backups"
    }

    fn about(&self) -> &'static str {
        "creates backups through random nodes, and restores them alongside the live cluster"
    }

    async fn run(&self, world: Arc<World>, mut chance: Chance, stop: CancellationToken) {
        // Skip this workload if the nodes run two versions of Pushrail, because the older version may not support
        // backups.
        let [program] = world.cluster.programs() else {
            return;
        };
        let drill = Drill::new(program, world.cluster.surroundings());
        let mut newest = None;
        loop {
            let pause = chance.between(PAUSE[0], PAUSE[1]) + Duration::from_micros(world.recorder.now() / 5);
            if stop.run_until_cancelled(sleep(pause)).await.is_none() {
                break;
            }
            match back_up(&world, &drill, chance.split()).await {
                Ok(began) => newest = Some(began),
                Err(why) => say(&world.recorder, &format!("backups: {why}")),
            }
            if let Some(began) = newest {
                restore(&world, &drill, began).await;
            }
        }
        if newest.is_some() || world.has_failed() {
            return;
        }
        match poll(BACKED_UP_WITHIN, || back_up(&world, &drill, chance.split())).await {
            Ok(began) => restore(&world, &drill, began).await,
            Err(why) => world.recorder.write(&Record::Restore(Restore {
                backup_began: world.recorder.now(),
                found: Err(NotRestored::Unknown(why)),
            })),
        }
    }
}

/// Creates a backup through a random node, and returns when it began.
async fn back_up(world: &World, drill: &Drill<'_>, mut chance: Chance) -> Result<Micros, String> {
    let node = chance.pick(&world.cluster.ids());
    let node = node
        .and_then(|id| world.cluster.addresses(id))
        .ok_or("no node is available to create the backup")?;
    let began = world.recorder.now();
    drill.back_up(&node.client).await.map_err(|why| why.to_string())?;
    Ok(began)
}

async fn restore(world: &World, drill: &Drill<'_>, backup_began: Micros) {
    let found = drill.restore().await;
    let line = match &found {
        Ok(found) => format!("backups: {} events restored", found.events.len()),
        Err(why) => format!("backups: {why}"),
    };
    say(&world.recorder, &line);
    world
        .recorder
        .write(&Record::Restore(Restore { backup_began, found }));
}
