//! Adds up and describes the counts of a backfill, for the command line and the console.

use crate::v1::{BackfillSkipped, CountBackfillResponse};

impl CountBackfillResponse {
    /// Adds the counts of the earlier pages to this page.
    pub fn plus(mut self, earlier: &Self) -> Self {
        self.to_send += earlier.to_send;
        self.filter_failed += earlier.filter_failed;
        let sum = self.skipped.get_or_insert_default();
        let more = earlier.skipped.unwrap_or_default();
        sum.already_routed += more.already_routed;
        sum.no_route += more.no_route;
        sum.filtered += more.filtered;
        sum.private += more.private;
        sum.erased += more.erased;
        sum.expired += more.expired;
        sum.too_many_destinations += more.too_many_destinations;
        self
    }
}

impl BackfillSkipped {
    /// Returns the nonzero counts of skipped events, each with a lowercase description of the reason.
    pub fn reasons(self) -> Vec<(&'static str, u64)> {
        let all = [
            ("already routed to this destination", self.already_routed),
            (
                "of an event type that the destination is not subscribed to",
                self.no_route,
            ),
            ("excluded by a filter", self.filtered),
            ("private", self.private),
            ("erased", self.erased),
            ("expired", self.expired),
            (
                "already routed to the maximum number of destinations",
                self.too_many_destinations,
            ),
        ];
        all.into_iter().filter(|(_, count)| *count > 0).collect()
    }
}
