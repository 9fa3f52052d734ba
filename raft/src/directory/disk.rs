//! Measures this node's free disk space. On the leader, it also decides whether the cluster has room for more events.
//!
//! The reports and the decision are sent in lease messages, not through the log, because handling a full disk must not
//! require a write.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use metrics::gauge;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use crate::config::LEASE_INTERVAL;
use crate::lease::LeaseKeeper;
use crate::metrics::{DISK_FREE_BYTES, DISK_RESERVE_BYTES, DISK_RESERVE_REACHED};
use crate::peer::wire::proto;
use crate::supervisor::joined;

/// How long the space of a silent voter still counts: an election or a quick restart changes nothing.
const COUNTS_FOR: Duration = Duration::from_secs(5);

/// The space on a node's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// Bytes that the node may still write.
    pub free_bytes: u64,
    /// Bytes that it keeps for delivering and purging.
    pub reserve_bytes: u64,
}

/// Returns the free bytes of the file system of `path`, if it reports them.
pub fn free_bytes(path: &Path) -> Option<u64> {
    let disk = rustix::fs::statvfs(path).ok().filter(|disk| disk.f_blocks > 0)?;
    Some(disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Whether low disks leave no majority with room, given each voter's last report and its age. A voter that reports no
/// space, as the first release does, has room. A silent one has none: it cannot stand in for a full one.
pub(crate) fn reserve_reached(voters: &[(Option<DiskSpace>, Duration)]) -> bool {
    let heard = voters.iter().filter(|(_, age)| *age < COUNTS_FOR);
    let low = heard
        .clone()
        .filter_map(|(disk, _)| *disk)
        .filter(|disk| disk.free_bytes < disk.reserve_bytes)
        .count();
    low > 0 && heard.count() - low <= voters.len() / 2
}

/// Measures the disk of `dir` until the node stops.
pub(crate) async fn watch(
    dir: PathBuf,
    reserve_bytes: u64,
    lease: Arc<LeaseKeeper>,
    stop: CancellationToken,
) {
    gauge!(DISK_RESERVE_BYTES).set(reserve_bytes as f64);
    let mut was_low = false;
    while !stop.is_cancelled() {
        let dir = dir.clone();
        let free = joined(tokio::task::spawn_blocking(move || free_bytes(&dir)).await).flatten();
        lease.report_disk(free.map(|free_bytes| DiskSpace {
            free_bytes,
            reserve_bytes,
        }));
        gauge!(DISK_RESERVE_REACHED).set(u8::from(lease.disk_reserve_reached()));
        if let Some(free_bytes) = free {
            gauge!(DISK_FREE_BYTES).set(free_bytes as f64);
            let is_low = free_bytes < reserve_bytes;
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

impl From<DiskSpace> for proto::DiskSpace {
    fn from(disk: DiskSpace) -> Self {
        Self {
            free_bytes: disk.free_bytes,
            reserve_bytes: disk.reserve_bytes,
        }
    }
}

impl From<proto::DiskSpace> for DiskSpace {
    fn from(disk: proto::DiskSpace) -> Self {
        Self {
            free_bytes: disk.free_bytes,
            reserve_bytes: disk.reserve_bytes,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_reserve_is_reached_where_live_voters_with_room_are_no_majority() {
        let disk = |free_bytes| {
            Some(DiskSpace {
                free_bytes,
                reserve_bytes: 10,
            })
        };
        let [room, low, unknown] = [disk(10), disk(9), None].map(|disk| (disk, Duration::ZERO));
        let silent = (disk(99), COUNTS_FOR);

        assert!(!reserve_reached(&[room, room, low]));
        assert!(!reserve_reached(&[unknown, unknown, low]));
        assert!(!reserve_reached(&[room, silent, silent]));
        assert!(reserve_reached(&[room, low, low]));
        assert!(reserve_reached(&[room, low, silent]));
        assert!(reserve_reached(&[room, room, low, low]));
        assert!(reserve_reached(&[low]));
    }
}
