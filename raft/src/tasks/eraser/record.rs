//! Records this node's erasure progress, so that a restart neither postpones a pass nor repeats a finished one.
//!
//! The file is stored in the database directory but not in checkpoints, so an installed snapshot starts without it.
//! Invariant: a missing, corrupt or outdated record can only make a pass run earlier, so the file needs no fsync.

use std::fs;
use std::path::Path;
use std::time::Duration;

use pushrail_model::time::{Span, Timestamp};

const MAGIC: [u8; 8] = *b"PRERASE1";

/// This node's progress with one kind of erasure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ErasureProgress {
    /// All erasures up to this position have been removed from disk.
    pub(super) clean: ErasurePosition,
    pub(super) pass: Option<ErasurePass>,
}

/// A point in the sequence of erasures.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct ErasurePosition {
    /// The log index of the last erasure; zero before the first.
    pub(super) index: u64,
    /// No erasure after `index` happened before this time. The deadline for removing those erasures from disk is
    /// computed from this time, because the state records only the last erasure, not the oldest pending one.
    pub(super) time_micros: u64,
}

/// A pass that has begun to remove the erasures up to `upto` from disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ErasurePass {
    pub(super) upto: ErasurePosition,
    /// The log files before this offset must be purged.
    pub(super) log_offset: u64,
    /// The wall clock time at which the pass began.
    pub(super) started_at_micros: u64,
}

impl ErasureProgress {
    pub(super) fn load(path: &Path) -> Self {
        let bytes = fs::read(path).unwrap_or_default();
        let mut words = bytes
            .as_chunks()
            .0
            .iter()
            .skip(1)
            .map(|word| u64::from_le_bytes(*word));
        let mut next = || words.next().unwrap_or(0);
        let [clean, up_to] = std::array::from_fn(|_| ErasurePosition {
            index: next(),
            time_micros: next(),
        });
        let pass = (up_to.index > 0).then(|| ErasurePass {
            upto: up_to,
            log_offset: next(),
            started_at_micros: next(),
        });
        let record = Self { clean, pass };
        if record.encode() == bytes {
            record
        } else {
            Self::default()
        }
    }

    pub(super) fn save(&self, path: &Path) -> std::io::Result<()> {
        fs::write(path, self.encode())
    }

    /// Encodes the magic, the numbers and a checksum.
    fn encode(&self) -> Vec<u8> {
        let mut words = vec![self.clean.index, self.clean.time_micros];
        if let Some(pass) = self.pass {
            words.extend([
                pass.upto.index,
                pass.upto.time_micros,
                pass.log_offset,
                pass.started_at_micros,
            ]);
        }
        let mut bytes = MAGIC.to_vec();
        bytes.extend(words.into_iter().flat_map(u64::to_le_bytes));
        bytes.extend(crc32c::crc32c(&bytes).to_le_bytes());
        bytes
    }

    /// Whether it is time to begin a pass that removes the pending erasures from disk. `within` is the time limit for
    /// removing them. Erasures accumulate during its first half, and the second half is left for the pass.
    pub(super) fn is_pass_due(&self, now: Timestamp, within: Duration) -> bool {
        now.since(Timestamp(self.clean.time_micros)) >= Span::from_duration(within / 2)
    }

    /// Returns the time until which a pass may wait for members, backups and snapshot transfers. The last eighth of
    /// `within` is left for deleting files.
    pub(super) fn wait_limit(&self, within: Duration) -> Timestamp {
        Timestamp(self.clean.time_micros).plus(Span::from_duration(within / 8 * 7))
    }

    /// Returns how long ago the pending erasures should have been removed from disk. If their age is unknown, as after
    /// a snapshot, the pass has its usual half of `within`.
    pub(super) fn overdue_by(&self, now: Timestamp, within: Duration) -> Duration {
        let (since, allowed) = match self.clean.time_micros {
            0 => (self.pass.map_or(now.0, |pass| pass.started_at_micros), within / 2),
            known => (known, within),
        };
        now.since(Timestamp(since)).as_duration().saturating_sub(allowed)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn erasure_of_unknown_age_neither_waits_nor_is_late_at_once() {
        let within = Duration::from_micros(800);
        let mut record = ErasureProgress::default();
        assert_eq!(record.overdue_by(Timestamp(5000), within), Duration::ZERO);

        record.pass = Some(ErasurePass {
            upto: record.clean,
            log_offset: 3,
            started_at_micros: 5000,
        });

        assert!(record.wait_limit(within) < Timestamp(5000));
        assert_eq!(record.overdue_by(Timestamp(5401), within).as_micros(), 1);
        record.clean.time_micros = 4500;
        assert_eq!(record.wait_limit(within), Timestamp(5200));
        assert_eq!(record.overdue_by(Timestamp(5401), within).as_micros(), 101);
    }

    #[test]
    fn deadline_persists_and_corrupt_record_is_due() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("record");
        let clean = ErasurePosition {
            index: 7,
            time_micros: 1000,
        };
        let is_due =
            |now| ErasureProgress::load(&path).is_pass_due(Timestamp(now), Duration::from_micros(200));

        ErasureProgress { clean, pass: None }.save(&path).unwrap();

        assert!(!is_due(1099) && is_due(1100));
        let pass = Some(ErasurePass {
            upto: clean,
            log_offset: 3,
            started_at_micros: 4,
        });
        ErasureProgress { clean, pass }.save(&path).unwrap();
        assert_eq!(ErasureProgress::load(&path), ErasureProgress { clean, pass });
        let mut bytes = fs::read(&path).unwrap();
        bytes[8] ^= 8;
        fs::write(&path, bytes).unwrap();
        assert_eq!(ErasureProgress::load(&path), ErasureProgress::default());
        assert!(is_due(1000));
    }
}
