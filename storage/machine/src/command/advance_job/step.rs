//! The result of scanning deliveries for one step of a job.

use std::ops::ControlFlow;

use pushrail_model::delivery::DeliveryKey;
use pushrail_model::job::JobCursor;

/// The maximum numbers of deliveries that one step may change and read.
#[derive(Clone, Copy, Debug)]
pub(super) struct StepLimits {
    pub(super) taken: usize,
    pub(super) read: usize,
}

/// The deliveries that one step selected and skipped, and the position that it reached.
pub(super) struct JobStep {
    pub(super) taken: Vec<DeliveryKey>,
    pub(super) passed: usize,
    /// How many of the `passed` deliveries the job has already counted as taken.
    pub(super) already_taken: usize,
    /// The cost of looking up event types, as a number of rows.
    pub(super) lookup_reads: usize,
    pub(super) cursor: JobCursor,
    pub(super) last: bool,
}

impl JobStep {
    /// Creates an empty step that starts at `cursor`.
    pub(super) fn starting_at(cursor: JobCursor) -> Self {
        Self {
            taken: Vec::new(),
            passed: 0,
            already_taken: 0,
            lookup_reads: 0,
            cursor,
            last: true,
        }
    }

    /// Whether the step has reached one of its limits.
    pub(super) fn is_full(&self, bounds: StepLimits) -> bool {
        self.taken.len() >= bounds.taken || self.taken.len() + self.passed + self.lookup_reads >= bounds.read
    }

    /// Stops the scan and notes that more rows remain.
    pub(super) fn stop_with_rows_remaining(&mut self) -> ControlFlow<()> {
        self.last = false;
        ControlFlow::Break(())
    }
}
