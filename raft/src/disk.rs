//! Measures this node's free disk space. On the leader, it also decides whether the cluster has room for more events.
//!
//! The nodes' disk reports and the leader's decision are sent in lease messages, not through the log, because handling
//! a full disk must not require a write.

use std::path::Path;
use std::time::Duration;

use crate::wire::proto;

/// How long a voter's last disk report remains valid. This is long enough that an election or a quick restart does not
/// change whether the cluster is considered to have free space.
pub(crate) const REPORT_TTL: Duration = Duration::from_secs(5);

/// The space on a node's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct DiskSpace {
    /// The number of bytes that the node can still write.
    pub free_bytes: u64,
    /// The number of bytes that are kept free so that the node can still deliver events and purge old data.
    pub reserve_bytes: u64,
}

impl DiskSpace {
    /// Whether the disk is below its reserve.
    pub(crate) fn is_low(self) -> bool {
        self.free_bytes < self.reserve_bytes
    }
}

/// Returns the number of free bytes on the file system that contains `path`, or `None` if the file system does not
/// report it.
pub fn free_bytes(path: &Path) -> Option<u64> {
    let disk = rustix::fs::statvfs(path).ok().filter(|disk| disk.f_blocks > 0)?;
    Some(disk.f_bavail.saturating_mul(disk.f_frsize))
}

/// Returns whether the cluster is out of disk space: some disks are low, and as a result fewer than a majority of the
/// voters have free space above their reserve. `reports` holds each voter's last report and the report's age.
/// `unreported` is the number of voters that have not yet reported to a new leader. Returns `None` while their reports
/// could change the result.
///
/// A voter whose report omits disk space, as reports from the first release do, is assumed to have room. A voter
/// without a recent report is not counted as having room, because it cannot help to form a majority in place of a voter
/// whose disk is full.
pub(crate) fn is_cluster_out_of_space(
    reports: &[(Option<DiskSpace>, Duration)],
    unreported: usize,
) -> Option<bool> {
    let recent = reports.iter().filter(|(_, age)| *age < REPORT_TTL);
    let low = recent
        .clone()
        .filter(|(disk, _)| disk.is_some_and(DiskSpace::is_low))
        .count();
    let with_room = recent.count() - low;
    let half = (reports.len() + unreported) / 2;
    if with_room > half {
        Some(false)
    } else if low > 0 && with_room + unreported <= half {
        Some(true)
    } else {
        (unreported == 0).then_some(false)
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
    fn reserve_reached_if_majority_lacks_space() {
        let disk = |free_bytes| {
            Some(DiskSpace {
                free_bytes,
                reserve_bytes: 10,
            })
        };
        let [room, low, unknown] = [disk(10), disk(9), None].map(|disk| (disk, Duration::ZERO));
        let silent = (disk(99), REPORT_TTL);
        let reached = |reports: &[_]| is_cluster_out_of_space(reports, 0).unwrap();

        assert!(!reached(&[room, room, low]));
        assert!(!reached(&[unknown, unknown, low]));
        assert!(!reached(&[room, silent, silent]));
        assert!(reached(&[room, low, low]));
        assert!(reached(&[room, low, silent]));
        assert!(reached(&[room, room, low, low]));
        assert!(reached(&[low]));
        // A new leader decides as soon as the missing reports cannot change the result.
        assert_eq!(is_cluster_out_of_space(&[low], 2), None);
        assert_eq!(is_cluster_out_of_space(&[room], 2), None);
        assert_eq!(is_cluster_out_of_space(&[room, low], 1), None);
        assert_eq!(is_cluster_out_of_space(&[low, low], 1), Some(true));
        assert_eq!(is_cluster_out_of_space(&[room, room], 1), Some(false));
    }
}
