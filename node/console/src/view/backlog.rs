//! The notice about destinations with undelivered events. It offers to send a destination's waiting deliveries now, and
//! links to the destination's recovery page.

use askama::Template;
use askama::filters::HtmlSafe;
use pushrail_api::random_id;
use pushrail_api::v1::{Destination, DestinationState};

use crate::view::words;
use crate::visit::Visit;

/// The maximum number of destinations that the notice lists.
const DESTINATIONS_MAX: usize = 5;

/// A notice with one line for each destination that has undelivered events. It renders nothing if there are no such
/// destinations.
#[derive(Default, Template)]
#[template(path = "console/parts/backlog.html")]
pub(crate) struct Backlog {
    lines: Vec<Line>,
    /// The URL that the forms are posted to.
    retry: String,
    /// The URL of the full list of destinations with undelivered events. Empty if the notice already shows them all.
    more: String,
}

struct Line {
    destination: String,
    text: String,
    can_retry: bool,
    recover: String,
    request_id: String,
}

impl HtmlSafe for Backlog {}

impl Backlog {
    /// Returns the notice for these destinations. If the URL selects a destination, the notice covers only that one.
    pub(crate) fn of(visit: &Visit, destinations: &[Destination]) -> Self {
        let chosen = visit.params.get("destination");
        let shown = destinations
            .iter()
            .filter(|one| chosen.is_empty() || one.destination == chosen);
        let mut lines = shown
            .filter(|one| visit.writes() && is_behind(one))
            .map(|one| Line {
                destination: one.destination.clone(),
                text: describe(one),
                can_retry: one.counts.unwrap_or_default().scheduled > 0
                    && one.state() == DestinationState::Active,
                recover: visit.list("recover", &[("destination", &one.destination)]),
                request_id: random_id("console"),
            });
        Self {
            lines: lines.by_ref().take(DESTINATIONS_MAX).collect(),
            retry: visit.list("recover/retry", &[]),
            more: lines
                .next()
                .map(|_| visit.list("recover", &[]))
                .unwrap_or_default(),
        }
    }
}

/// Whether a destination has waiting deliveries or dead letters, or was disabled.
pub(crate) fn is_behind(destination: &Destination) -> bool {
    let counts = destination.counts.unwrap_or_default();
    counts.scheduled + counts.dead > 0 || destination.state() == DestinationState::Disabled
}

fn describe(destination: &Destination) -> String {
    let counts = destination.counts.unwrap_or_default();
    let waiting = words::count(counts.scheduled, "waiting delivery", "waiting deliveries");
    let dead = words::count(counts.dead, "dead letter", "dead letters");
    match (counts.scheduled, counts.dead) {
        (0, 0) => "is disabled".to_owned(),
        (_, 0) => format!("has {waiting}"),
        (0, _) => format!("has {dead}"),
        _ => format!("has {waiting} and {dead}"),
    }
}
