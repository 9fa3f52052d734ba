//! Monitors this node's free disk space, and reports it in metrics and lease requests.

use std::path::PathBuf;
use std::sync::Arc;

use metrics::gauge;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::config::LEASE_INTERVAL;
use crate::disk::{DiskSpace, free_bytes};
use crate::lease::LeaseTracker;
use crate::metrics::{DISK_FREE_BYTES, DISK_RESERVE_BYTES, DISK_RESERVE_REACHED};
use crate::supervisor::propagate_panic;

/// Measures the free space on the disk of `dir`, and stores the result in `lease` for the next lease request.
pub(crate) async fn measure_free_space(
    dir: PathBuf,
    reserve_bytes: u64,
    lease: &LeaseTracker,
) -> Option<DiskSpace> {
    let free = propagate_panic(tokio::task::spawn_blocking(move || free_bytes(&dir)).await).flatten();
    let disk = free.map(|free_bytes| DiskSpace {
        free_bytes,
        reserve_bytes,
    });
    lease.report_disk_space(disk);
    disk
}

/// Measures the disk of `dir` until the node stops.
pub(crate) async fn monitor_free_space(
    dir: PathBuf,
    reserve_bytes: u64,
    lease: Arc<LeaseTracker>,
    stop: CancellationToken,
) {
    gauge!(DISK_RESERVE_BYTES).set(reserve_bytes as f64);
    let mut was_low = false;
    while !stop.is_cancelled() {
        let disk = measure_free_space(dir.clone(), reserve_bytes, &lease).await;
        gauge!(DISK_RESERVE_REACHED).set(u8::from(lease.disk_reserve_reached()));
        if let Some(disk) = disk {
            let free_bytes = disk.free_bytes;
            let is_low = disk.is_low();
            gauge!(DISK_FREE_BYTES).set(free_bytes as f64);
            if is_low && !was_low {
                tracing::error!(free_bytes, reserve_bytes, "free disk space is below disk.reserve");
            } else if was_low && !is_low {
                tracing::info!(
                    free_bytes,
                    reserve_bytes,
                    "free disk space is above disk.reserve again"
                );
            }
            was_low = is_low;
        }
        stop.run_until_cancelled(sleep(LEASE_INTERVAL)).await;
    }
}
