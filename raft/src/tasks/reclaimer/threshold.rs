//! Decides how much garbage makes a sealed era worth a compaction.

use pushrail_rocks::GarbageEstimate;

/// An era with this share of garbage is compacted in any case, because little is left to rewrite.
const NEARLY_EMPTY: f64 = 0.875;

/// Returns the share of garbage at which a sealed era is compacted while the disk has plenty of space.
///
/// An era that has begun to expire is usually gone within a day, so rewriting it would be wasted. The lower `share_min`
/// applies only if the garbage exceeds one era and a tenth of all eras, as when tenants have different retention
/// periods.
pub(super) fn era_share_min(eras: &[GarbageEstimate], share_min: f64) -> f64 {
    let sizes = || eras.iter().map(|era| era.file_bytes);
    let tolerated = sizes().sum::<u64>() / 10 + sizes().max().unwrap_or(0);
    let garbage: f64 = eras.iter().map(|era| era.share * era.file_bytes as f64).sum();
    if garbage > tolerated as f64 {
        share_min
    } else {
        NEARLY_EMPTY
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_lasting_garbage_lowers_the_threshold() {
        let era = |share| GarbageEstimate {
            file_bytes: 1000,
            share,
            read_bytes: 0,
        };

        assert!(era_share_min(&[0.8, 0.0].map(era), 0.25) > 0.8);
        assert!(era_share_min(&[0.8, 0.5, 0.5, 0.0].map(era), 0.25) < 0.5);
    }
}
