//! Tests which entries are purged, and which are kept for other members.

use super::*;
use crate::disk::DiskSpace;
use crate::log::store::LogFile;

const LIMITS: LogSize = LogSize {
    bytes: 1000,
    entries: 400,
};

/// Returns a log with entries `first..end`, in which each full file has 100 entries and 100 bytes.
fn extent(first: u64, end: u64) -> LogExtent {
    let files = (first / 100..end / 100).map(|file| LogFile {
        last: Some(file * 100 + 99),
        bytes: 100,
    });
    LogExtent {
        first,
        end,
        bytes: end - first,
        files: files.collect(),
    }
}

#[test]
fn log_within_limits_is_not_purged() {
    assert_eq!(next_step(&extent(0, 400), &LIMITS, 399, None), TrimStep::Idle);
    assert_eq!(next_step(&extent(0, 0), &LIMITS, 0, None), TrimStep::Idle);
}

#[test]
fn purges_to_three_quarters_of_entry_limit() {
    let long = extent(0, 401);

    assert_eq!(next_step(&long, &LIMITS, 400, None), TrimStep::Snapshot);
    assert_eq!(next_step(&long, &LIMITS, 400, Some(99)), TrimStep::Purge(99));
    assert_eq!(
        next_step(&extent(100, 501), &LIMITS, 500, Some(99)),
        TrimStep::Snapshot
    );
    assert_eq!(next_step(&long, &LIMITS, 400, Some(100)), TrimStep::Purge(100));
}

#[test]
fn byte_limit_purges_whole_files() {
    let limits = LogSize {
        entries: u64::MAX,
        ..LIMITS
    };

    let step = next_step(&extent(200, 1250), &limits, 1249, Some(1000));

    // The log has 1050 bytes. Three files of 100 bytes are purged, so 750 bytes remain.
    assert_eq!(step, TrimStep::Purge(499));
}

#[test]
fn long_log_is_purged_in_steps() {
    let long = extent(0, 8000);

    assert_eq!(step_limit(&long, 0), 3199);
    assert_eq!(step_limit(&long, 3200), 6399);
    assert_eq!(step_limit(&long, 6400), u64::MAX);
}

#[test]
fn each_resource_limits_kept_entries() {
    let budget = |bytes, entries, files_max, free_bytes| LogBudget {
        limits: LogLimits {
            target: LIMITS,
            max: LogSize { bytes, entries },
        },
        files_max,
        disk: Some(DiskSpace {
            free_bytes,
            reserve_bytes: 500,
        }),
    };
    let log = extent(0, 5000);

    // The member needs 2,000 entries, which are 2,000 bytes in 20 files.
    for (budget, for_member, for_transfer) in [
        (budget(2000, 2000, 20, 2500), None, None),
        (budget(1999, 2000, 20, 2500), Some("raft.log_bytes_max"), None),
        (budget(2000, 1999, 20, 2500), Some("raft.log_entries_max"), None),
        (
            budget(2000, 2000, 19, 2500),
            Some("open files"),
            Some("open files"),
        ),
        (
            budget(2000, 2000, 20, 2499),
            Some("free disk space"),
            Some("free disk space"),
        ),
    ] {
        assert_eq!(budget.exceeded_limit(&log, 3000), for_member);
        assert_eq!(budget.for_transfer().exceeded_limit(&log, 3000), for_transfer);
    }
    assert_eq!(budget(2000, 2000, 0, 0).exceeded_limit(&log, 4600), None);
    let transfer = budget(2000, 2000, u64::MAX, u64::MAX).for_transfer();
    assert_eq!(
        transfer.exceeded_limit(&extent(0, 2_000_001), 0),
        Some("raft.log_entries_max")
    );
}

#[test]
fn unapplied_entries_are_not_purged() {
    assert_eq!(
        next_step(&extent(0, 900), &LIMITS, 50, Some(50)),
        TrimStep::Purge(50)
    );
    assert_eq!(next_step(&extent(51, 900), &LIMITS, 50, Some(50)), TrimStep::Idle);
}
