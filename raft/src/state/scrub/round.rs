//! The progress of one scrub of the whole state: its saved position, its rate and its time limit.
//!
//! Invariant: a missing, corrupt or outdated file only makes the scrub read rows again, so the file needs no fsync.

use std::fs::{self, OpenOptions};
use std::io::Write as _;
use std::path::Path;
use std::time::Duration;

use bytes::{Buf as _, BufMut as _};
use pushrail_model::time::Timestamp;
use pushrail_rocks::ScrubCursor;

/// The automatic rate covers the state in this time.
const ROUND_TARGET: Duration = Duration::from_hours(7 * 24);
/// A round that takes longer is overdue. The margin allows for a growing state and for slow disks.
const ROUND_LIMIT: Duration = Duration::from_hours(30 * 24);
/// The lowest automatic rate. It has little effect on any disk, and covers a gigabyte in about 15 minutes.
const BYTES_PER_SECOND_MIN: u64 = 1024 * 1024;

#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct ScrubRound {
    started_micros: u64,
    pub(super) cursor: ScrubCursor,
    /// The bytes of keys and values that this round has read.
    pub(super) bytes: u64,
    pub(super) previous_bytes: u64,
}

impl ScrubRound {
    /// Returns the saved round, or a new one that starts at `now`.
    pub(super) fn load(path: &Path, now: Timestamp) -> Self {
        let mut round = Self::decode(&fs::read(path).unwrap_or_default()).unwrap_or_default();
        if round.bytes == 0 || round.started_micros > now.0 {
            round.started_micros = now.0;
        }
        round
    }

    /// Saves the round, and returns whether that succeeded.
    pub(super) fn save(&self, path: &Path) -> bool {
        // Overwrite the file in place. That needs no free space, and a crash does not leave the file empty.
        let file = OpenOptions::new()
            .write(true)
            .create(true)
            .truncate(false)
            .open(path);
        file.and_then(|mut file| file.write_all(&self.encode()))
            .inspect_err(|error| tracing::debug!(%error, "failed to save the position of the scrub"))
            .is_ok()
    }

    /// Returns the round that follows this finished one.
    pub(super) fn successor(&self) -> Self {
        Self {
            previous_bytes: self.bytes,
            ..Self::default()
        }
    }

    /// Estimates how much the whole round reads. The size of the files can be too low, because they are compressed.
    pub(super) fn expected_bytes(&self, file_bytes: u64) -> u64 {
        file_bytes.max(self.previous_bytes).max(self.bytes).max(1)
    }

    /// Returns the bytes per second to read if no rate is configured.
    pub(super) fn automatic_rate(&self, file_bytes: u64) -> u64 {
        (self.expected_bytes(file_bytes) / ROUND_TARGET.as_secs()).max(BYTES_PER_SECOND_MIN)
    }

    pub(super) fn overdue(&self, now: Timestamp) -> Duration {
        Duration::from_micros(now.0.saturating_sub(self.started_micros)).saturating_sub(ROUND_LIMIT)
    }

    fn encode(&self) -> Vec<u8> {
        let cursor = self.cursor.to_bytes();
        let mut bytes = Vec::new();
        for number in [
            self.started_micros,
            self.bytes,
            self.previous_bytes,
            cursor.len() as u64,
        ] {
            bytes.put_u64(number);
        }
        bytes.extend(cursor);
        bytes.put_u32(crc32c::crc32c(&bytes));
        bytes
    }

    /// Decodes the start of `file`, which may end with the remains of a longer record.
    fn decode(file: &[u8]) -> Option<Self> {
        let mut rest = file;
        let [started_micros, bytes, previous_bytes, length] =
            std::array::from_fn(|_| rest.try_get_u64().ok());
        let round = Self {
            started_micros: started_micros?,
            cursor: ScrubCursor::from_bytes(rest.get(..usize::try_from(length?).ok()?)?),
            bytes: bytes?,
            previous_bytes: previous_bytes?,
        };
        file.starts_with(&round.encode()).then_some(round)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn automatic_rate_covers_a_large_state_in_a_week() {
        let mut round = ScrubRound::default();
        assert_eq!(round.automatic_rate(1 << 30), 1 << 20);
        assert_eq!(round.automatic_rate(2_200_000_000_000), 3_637_566);

        round.bytes = 4_400_000_000_000;

        assert_eq!(round.successor().automatic_rate(2_200_000_000_000), 7_275_132);
    }

    #[test]
    fn damaged_record_is_ignored() {
        let round = ScrubRound {
            bytes: 7,
            ..ScrubRound::default()
        };
        let file = round.encode();

        for at in 0..file.len() {
            let mut damaged = file.clone();
            damaged[at] ^= 1;
            assert_eq!(ScrubRound::decode(&damaged), None);
            assert_eq!(ScrubRound::decode(&file[..at]), None);
        }
        assert_eq!(ScrubRound::decode(&[file, vec![9; 20]].concat()), Some(round));
    }
}
