//! The notice about destinations with undelivered events. It offers to send a destination's waiting deliveries now, and
//! links to the destination's recovery page.

use askama::Template;
use askama::filters::HtmlSafe;
use pushrail_api::random_id;
use pushrail_api::v1::{Destination, DestinationState};

use crate::request::ConsoleRequest;
use crate::view::display;

/// The maximum number of destinations that the notice lists.
const DESTINATIONS_MAX: usize = 5;

/// A notice with one line for each destination that has undelivered events. It renders nothing if there are no such
/// destinations.
#[derive(Default, Template)]
#[template(path = "console/parts/backlog.html")]
pub(crate) struct BacklogNotice {
    lines: Vec<BacklogLine>,
    /// The URL that the forms are posted to.
    retry: String,
    /// The URL of the full list of destinations with undelivered events. Empty if the notice already shows them all.
    more: String,
}

struct BacklogLine {
    destination: String,
    text: String,
    can_retry: bool,
    recover: String,
    request_id: String,
}

impl HtmlSafe for BacklogNotice {}

impl BacklogNotice {
    /// Returns the notice for these destinations. If the URL selects a destination, the notice covers only that one.
    pub(crate) fn new(request: &ConsoleRequest, destinations: &[Destination]) -> Self {
        let chosen = request.params.get("destination");
        let shown = destinations
            .iter()
            .filter(|item| chosen.is_empty() || item.destination == chosen);
        let mut lines = shown
            .filter(|item| request.can_write() && has_backlog(item))
            .map(|item| BacklogLine {
                destination: item.destination.clone(),
                text: describe_backlog(item),
                can_retry: item.counts.unwrap_or_default().scheduled > 0
                    && item.state() == DestinationState::Active,
                recover: request.list_url("recover", &[("destination", &item.destination)]),
                request_id: random_id("console"),
            });
        Self {
            lines: lines.by_ref().take(DESTINATIONS_MAX).collect(),
            retry: request.list_url("recover/retry", &[]),
            more: lines
                .next()
                .map(|_| request.list_url("recover", &[]))
                .unwrap_or_default(),
        }
    }
}

/// Whether a destination has waiting deliveries or dead letters, or was disabled.
pub(crate) fn has_backlog(destination: &Destination) -> bool {
    let counts = destination.counts.unwrap_or_default();
    counts.scheduled + counts.dead > 0 || destination.state() == DestinationState::Disabled
}

fn describe_backlog(destination: &Destination) -> String {
    let counts = destination.counts.unwrap_or_default();
    let waiting = display::count_with_noun(counts.scheduled, "waiting delivery", "waiting deliveries");
    let dead = display::count_with_noun(counts.dead, "dead letter", "dead letters");
    match (counts.scheduled, counts.dead) {
        (0, 0) => "is disabled".to_owned(),
        (_, 0) => format!("has {waiting}"),
        (0, _) => format!("has {dead}"),
        _ => format!("has {waiting} and {dead}"),
    }
}
