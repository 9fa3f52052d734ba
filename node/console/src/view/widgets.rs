//! Small components: a timestamp, a status badge, a row of dots that stand for attempts, headline statistics, and a
//! request next to its response.

use askama::Template;
use askama::filters::HtmlSafe;
use prost_types::Timestamp;
use pushrail_api::convert;
use pushrail_api::v1::{Attempt, Destination, DestinationState, HealthStatus, verdict};

use crate::view::display;
use crate::view::payload::PayloadView;

/// The maximum number of dots in an `AttemptDots`, which shows one dot per attempt. It equals the number of attempts
/// under the default retry policy.
const DOTS_MAX: u32 = 11;

/// A time in UTC, which `times.js` converts to the user's time zone.
#[derive(Template)]
#[template(ext = "html", source = r#"<time datetime="{{ text }}">{{ text }}</time>"#)]
pub(crate) struct TimeElement {
    text: String,
}

impl HtmlSafe for TimeElement {}

impl TimeElement {
    pub(crate) fn new(time: Option<Timestamp>) -> Self {
        Self {
            text: convert::rfc3339(convert::moment_of(&time.unwrap_or_default())),
        }
    }
}

/// Converts a time to microseconds since the Unix epoch.
pub(crate) fn to_micros(time: Option<Timestamp>) -> u64 {
    convert::moment_of(&time.unwrap_or_default()).0
}

/// The shape and colour of a status badge.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum BadgeStyle {
    Dead,
    Retrying,
    #[default]
    Waiting,
    Delivered,
}

impl BadgeStyle {
    pub(crate) fn class(self) -> &'static str {
        match self {
            Self::Dead => "dead",
            Self::Retrying => "retrying",
            Self::Waiting => "waiting",
            Self::Delivered => "delivered",
        }
    }

    pub(crate) fn badge(self, text: impl Into<String>) -> StatusBadge {
        StatusBadge {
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
pub(crate) struct StatusBadge {
    pub(crate) shape: BadgeStyle,
    pub(crate) text: String,
}

impl HtmlSafe for StatusBadge {}

impl StatusBadge {
    /// Describes an attempt, such as "200, delivered" or "503, server error; retry 2 of 5 scheduled".
    pub(crate) fn for_attempt(attempt: &Attempt) -> Self {
        let Some(failure) = &attempt.failure else {
            return BadgeStyle::Delivered.badge(
                attempt
                    .status
                    .map_or_else(|| "delivered".to_owned(), |status| format!("{status}, delivered")),
            );
        };
        let description = display::describe_attempt_failure(attempt, failure.cause());
        match retries_max(attempt) {
            Some(max) => BadgeStyle::Retrying.badge(format!(
                "{description}; retry {} of {max} scheduled",
                attempt.number
            )),
            None if attempt.effective => BadgeStyle::Dead.badge(description),
            None => {
                BadgeStyle::Waiting.badge(format!("{description}; recorded too late to affect the delivery"))
            }
        }
    }

    pub(crate) fn for_destination(destination: &Destination) -> Self {
        let health = destination.health.as_ref().map(|health| health.status());
        match (destination.state(), health) {
            (DestinationState::Paused, _) => BadgeStyle::Waiting.badge("paused"),
            (DestinationState::Disabled, _) => BadgeStyle::Dead.badge("disabled"),
            (_, Some(HealthStatus::Failing)) => BadgeStyle::Dead.badge("failing"),
            (_, Some(HealthStatus::Degraded)) => BadgeStyle::Retrying.badge("degraded"),
            _ => BadgeStyle::Delivered.badge("healthy"),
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
pub(crate) struct AttemptDots {
    number: u32,
    dots: Vec<&'static str>,
}

impl HtmlSafe for AttemptDots {}

impl AttemptDots {
    pub(crate) fn for_attempt(attempt: &Attempt) -> Self {
        let attempts = attempt.number.min(DOTS_MAX);
        let (last, all) = match (&attempt.failure, retries_max(attempt)) {
            (None, _) => ("good", attempts),
            (Some(_), None) => ("end", attempts),
            (Some(_), Some(max)) => ("bad", (max + 1).min(DOTS_MAX)),
        };
        let dots = (1..attempts)
            .map(|_| "bad")
            .chain([last])
            .chain((attempts..all).map(|_| "ahead"));
        Self {
            number: attempt.number,
            dots: dots.collect(),
        }
    }
}

/// Headline statistics. Each has a label, a value, and optionally the URL of the list that it summarizes.
#[derive(Default, Template)]
#[template(path = "console/parts/figures.html")]
pub(crate) struct HeadlineMetrics(pub(crate) Vec<(&'static str, String, String)>);

impl HtmlSafe for HeadlineMetrics {}

/// A request and its response, side by side.
#[derive(Template)]
#[template(path = "console/parts/exchange.html")]
pub(crate) struct RequestResponseView {
    pub(crate) sent: PayloadView,
    pub(crate) response: String,
    pub(crate) took: String,
}

impl HtmlSafe for RequestResponseView {}
