//! Measures the load of a batch or log entry while the batcher or the proposer assembles it. The load consists of the
//! size in bytes and a weight. The weight estimates the work of applying the commands, which the size alone does not
//! reflect.

use pushrail_model::limits;

/// The size and weight of a set of commands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct BatchCost {
    /// The size of the encoded commands.
    pub(crate) bytes: usize,
    /// The sum of `Command::weight`.
    pub(crate) weight: usize,
}

impl BatchCost {
    /// Returns the sum of both loads.
    pub(crate) fn plus(self, other: Self) -> Self {
        Self {
            bytes: self.bytes.saturating_add(other.bytes),
            weight: self.weight.saturating_add(other.weight),
        }
    }

    /// Whether the load is within the target limits for an entry. A single command may exceed them on its own.
    pub(crate) fn fits_in_entry(self) -> bool {
        self.bytes <= limits::ENTRY_BYTES_TARGET && self.weight <= limits::ENTRY_WEIGHT_TARGET
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn entry_is_limited_by_bytes_and_weight() {
        let small = BatchCost {
            bytes: 80,
            weight: 256,
        };
        let all = |count: usize| (0..count).fold(BatchCost::default(), |load, _| load.plus(small));

        let fit = limits::ENTRY_WEIGHT_TARGET / 256;
        assert!(all(fit).fits_in_entry());
        assert!(!all(fit + 1).fits_in_entry());
        assert!(
            !all(1)
                .plus(BatchCost {
                    bytes: limits::ENTRY_BYTES_TARGET,
                    weight: 1,
                })
                .fits_in_entry()
        );
    }
}
