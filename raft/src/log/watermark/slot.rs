//! Defines the on-disk format of a watermark slot: numbers at fixed offsets, with a checksum over all of them.

use crate::log::seal::ChunkChecksum;
use crate::log::watermark::SyncedPosition;
use crate::types::{LeaderId, LogId, Vote};

const MAGIC: [u8; 4] = *b"PRWM";
pub(super) const VERSION: u8 = 3;
pub(super) const SLOT_BYTES: usize = 128;
/// The size of the magic, the version and the flags.
const HEAD_BYTES: usize = 8;
const NUMBERS: usize = 10;

/// One of the two records in the watermark file. `mark` is the position up to which the log was synced. `origin`
/// identifies the data directory and the run of the node that wrote the record. The sequence number tells which of the
/// two records is newer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct WatermarkSlot {
    pub(super) sequence: u64,
    pub(super) origin: u64,
    pub(super) mark: SyncedPosition,
}

/// Why a slot cannot be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum SlotError {
    Damaged,
    Version(u8),
}

impl WatermarkSlot {
    pub(super) fn encode(&self) -> [u8; SLOT_BYTES] {
        let SyncedPosition { log, vote, sealed } = self.mark;
        let mut slot = [0; SLOT_BYTES];
        slot[..4].copy_from_slice(&MAGIC);
        slot[4] = VERSION;
        slot[5] = u8::from(log.is_some());
        slot[6] = u8::from(vote.is_some());
        slot[7] = u8::from(vote.is_some_and(|vote| vote.committed));
        let log_field = |get: fn(LogId) -> u64| log.map_or(0, get);
        let vote_field = |get: fn(Vote) -> u64| vote.map_or(0, get);
        let numbers: [u64; NUMBERS] = [
            self.sequence,
            self.origin,
            log_field(|id| id.leader_id.term),
            log_field(|id| id.leader_id.node_id),
            log_field(|id| id.index),
            vote_field(|vote| vote.leader_id.term),
            vote_field(|vote| vote.leader_id.node_id),
            sealed.chunk,
            sealed.upto,
            u64::from(sealed.sum),
        ];
        for (chunk, number) in slot[HEAD_BYTES..].chunks_exact_mut(8).zip(numbers) {
            chunk.copy_from_slice(&number.to_le_bytes());
        }
        let sum = crc32c::crc32c(&slot[..SLOT_BYTES - 4]);
        slot[SLOT_BYTES - 4..].copy_from_slice(&sum.to_le_bytes());
        slot
    }

    /// Decodes a slot. Returns `None` if it has never been written.
    pub(super) fn decode(slot: &[u8; SLOT_BYTES]) -> Result<Option<Self>, SlotError> {
        if slot.iter().all(|byte| *byte == 0) {
            return Ok(None);
        }
        let (checked, sum) = slot.split_last_chunk::<4>().ok_or(SlotError::Damaged)?;
        if checked[..4] != MAGIC {
            return Err(SlotError::Damaged);
        }
        if crc32c::crc32c(checked) != u32::from_le_bytes(*sum) {
            return Err(SlotError::Damaged);
        }
        if checked[4] != VERSION {
            return Err(SlotError::Version(checked[4]));
        }
        Ok(Some(parse_slot(checked).ok_or(SlotError::Damaged)?))
    }
}

fn parse_slot(checked: &[u8]) -> Option<WatermarkSlot> {
    let mut numbers = checked[HEAD_BYTES..].chunks_exact(8).filter_map(|number| {
        let bytes: [u8; 8] = number.try_into().ok()?;
        Some(u64::from_le_bytes(bytes))
    });
    let sequence = numbers.next()?;
    let origin = numbers.next()?;
    let log = LogId {
        leader_id: LeaderId {
            term: numbers.next()?,
            node_id: numbers.next()?,
        },
        index: numbers.next()?,
    };
    let vote = Vote {
        leader_id: LeaderId {
            term: numbers.next()?,
            node_id: numbers.next()?,
        },
        committed: checked[7] == 1,
    };
    let sealed = ChunkChecksum {
        chunk: numbers.next()?,
        upto: numbers.next()?,
        sum: u32::try_from(numbers.next()?).ok()?,
    };
    let mark = SyncedPosition {
        log: (checked[5] == 1).then_some(log),
        vote: (checked[6] == 1).then_some(vote),
        sealed,
    };
    Some(WatermarkSlot {
        sequence,
        origin,
        mark,
    })
}
