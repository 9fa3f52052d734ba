//! Small components: a timestamp, a status badge, a row of dots that stand for attempts, headline statistics, and a
//! request next to its response.

use askama::Template;
use askama::filters::HtmlSafe;
use prost_types::Timestamp;
use pushrail_api::convert;
use pushrail_api::v1::{Attempt, Destination, DestinationState, HealthStatus, verdict};

use crate::view::words;

/// The maximum number of dots in a `Track`, which shows one dot per attempt. It equals the number of attempts under the
/// default retry policy.
const STOPS_MAX: u32 = 11;

/// A time in UTC, which `times.js` converts to the user's time zone.
#[derive(Template)]
#[template(ext = "html", source = r#"<time datetime="{{ text }}">{{ text }}</time>"#)]
pub(crate) struct Time {
    text: String,
}

impl HtmlSafe for Time {}

impl Time {
    pub(crate) fn of(time: Option<Timestamp>) -> Self {
        Self {
            text: convert::rfc3339(convert::moment_of(&time.unwrap_or_default())),
        }
    }
}

/// Converts a time to microseconds since the Unix epoch.
pub(crate) fn micros(time: Option<Timestamp>) -> u64 {
    convert::moment_of(&time.unwrap_or_default()).0
}

/// The shape and colour of a status badge.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Shape {
    Dead,
    Retrying,
    #[default]
    Waiting,
    Delivered,
}

impl Shape {
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Dead => "dead",
            Self::Retrying => "retrying",
            Self::Waiting => "waiting",
            Self::Delivered => "delivered",
        }
    }

    pub(crate) fn says(self, text: impl Into<String>) -> State {
        State {
            shape: self,
            text: text.into(),
        }
    }
}

/// A status badge with a short text.
#[derive(Default, Template)]
#[template(
    ext = "html",
    source = r#"<span class="state {{ shape.class() }}">{{ text }}</span>"#
)]
pub(crate) struct State {
    pub(crate) shape: Shape,
    pub(crate) text: String,
}

impl HtmlSafe for State {}

impl State {
    /// Describes an attempt, such as "200, delivered" or "503, server error; retry 2 of 5 scheduled".
    pub(crate) fn of_attempt(attempt: &Attempt) -> Self {
        let Some(failure) = &attempt.failure else {
            return Shape::Delivered.says(
                attempt
                    .status
                    .map_or_else(|| "delivered".to_owned(), |status| format!("{status}, delivered")),
            );
        };
        let what = words::failure(attempt.status, failure.cause());
        match retries_max(attempt) {
            Some(most) => {
                Shape::Retrying.says(format!("{what}; retry {} of {most} scheduled", attempt.number))
            }
            None if attempt.effective => Shape::Dead.says(what),
            None => Shape::Waiting.says(format!("{what}; recorded too late to affect the delivery")),
        }
    }

    pub(crate) fn of_destination(destination: &Destination) -> Self {
        let health = destination.health.as_ref().map(|health| health.status());
        match (destination.state(), health) {
            (DestinationState::Paused, _) => Shape::Waiting.says("paused"),
            (DestinationState::Disabled, _) => Shape::Dead.says("disabled"),
            (_, Some(HealthStatus::Failing)) => Shape::Dead.says("failing"),
            (_, Some(HealthStatus::Degraded)) => Shape::Retrying.says("degraded"),
            _ => Shape::Delivered.says("healthy"),
        }
    }
}

/// Returns the number of retries that the policy allows, or `None` if this attempt did not schedule a retry.
fn retries_max(attempt: &Attempt) -> Option<u32> {
    match attempt.verdict.as_ref()?.verdict.as_ref()? {
        verdict::Verdict::Retry(retry) => attempt.next_due.map(|_| retry.retries_max),
        verdict::Verdict::Settle(_) | verdict::Verdict::Bury(_) => None,
    }
}

/// A row of dots, one for each attempt.
#[derive(Template)]
#[template(path = "console/parts/track.html")]
pub(crate) struct Track {
    number: u32,
    stops: Vec<&'static str>,
}

impl HtmlSafe for Track {}

impl Track {
    pub(crate) fn of(attempt: &Attempt) -> Self {
        let made = attempt.number.min(STOPS_MAX);
        let (last, all) = match (&attempt.failure, retries_max(attempt)) {
            (None, _) => ("good", made),
            (Some(_), None) => ("end", made),
            (Some(_), Some(most)) => ("bad", (most + 1).min(STOPS_MAX)),
        };
        let stops = (1..made)
            .map(|_| "bad")
            .chain([last])
            .chain((made..all).map(|_| "ahead"));
        Self {
            number: attempt.number,
            stops: stops.collect(),
        }
    }
}

/// Headline statistics. Each has a label, a value, and optionally the URL of the list that it summarizes.
#[derive(Default, Template)]
#[template(path = "console/parts/figures.html")]
pub(crate) struct Figures(pub(crate) Vec<(&'static str, String, String)>);

impl HtmlSafe for Figures {}

/// A request and its response, side by side.
#[derive(Template)]
#[template(path = "console/parts/exchange.html")]
pub(crate) struct Exchange {
    pub(crate) sent: String,
    pub(crate) answer: String,
    pub(crate) took: String,
}

impl HtmlSafe for Exchange {}
