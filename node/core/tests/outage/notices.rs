//! The rules of notices. The leader samples health in real time and may miss a brief change, so a notice is required
//! only for a state that lasts while the test waits for it.

use std::collections::HashMap;

use pushrail_api::Client;
use pushrail_api::v1::{self, HealthStatus};

use crate::model::State;
use crate::node::{OPERATOR, from_timestamp};
use crate::receiver::Receiver;
use crate::report::Rule;
use crate::steps::Settings;
use crate::tenant::{self, Tenant};
use crate::{DAY, HOUR, MINUTE};

const PATTERNS: [&str; 2] = ["pushrail.destination.**", "pushrail.dead_letter.expiring"];
/// No notice is held back for this long.
const DAMPING_MAX: u64 = 25 * MINUTE;
/// The documented time after a recovery during which a relapse is not reported.
const RELAPSE_DELAY: u64 = 5 * MINUTE;
/// The documented number of consecutive failures that make an outage.
const OUTAGE_FAILURES: u64 = 10;
/// The default periods after which a failing destination is disabled, and after which a dead letter expires.
const DISABLE_AFTER: u64 = 5 * DAY;
const DEAD_LETTER_RETENTION: u64 = 14 * DAY;

/// Each tenant's notices, oldest first.
pub(crate) type Notices = HashMap<String, Vec<Notice>>;

#[derive(Debug)]
pub(crate) struct Notice {
    /// The last part of the event type.
    name: String,
    at: u64,
}

/// Subscribes the operator's tenant to notices. Its destination is paused, because the test reads them from the store.
pub(crate) async fn subscribe(client: &Client, receiver: &Receiver) {
    tenant::create_with_destination(client, receiver, OPERATOR, Settings::STANDARD, &PATTERNS).await;
    tenant::pause(client, OPERATOR).await;
}

pub(crate) async fn list(client: &Client) -> Notices {
    let mut request = v1::ListEventsRequest {
        tenant: OPERATOR.to_owned(),
        event_types: PATTERNS.map(str::to_owned).into(),
        order: v1::Order::OldestFirst.into(),
        page_size: 1000,
        ..Default::default()
    };
    let mut notices = Notices::new();
    loop {
        let page = Box::pin(client.list_events(request.clone())).await.unwrap();
        for event in &page.events {
            notices
                .entry(event.attributes["tenant"].clone())
                .or_default()
                .push(Notice {
                    name: event.event_type.rsplit('.').next().unwrap().to_owned(),
                    at: from_timestamp(event.time),
                });
        }
        if page.next_page_token.is_empty() {
            return notices;
        }
        request.page_token = page.next_page_token;
    }
}

/// Whether a notice that is due has yet to be published.
pub(crate) fn is_awaiting(tenant: &Tenant, notices: &Notices) -> bool {
    let due = due_notices(tenant, notices.get(&tenant.id).map_or(&[], Vec::as_slice));
    due.iter()
        .any(|(rule, is_published)| !is_published && !tenant.report.broken.contains(rule))
}

pub(crate) fn check(tenant: &mut Tenant, notices: &Notices) {
    let notices = notices.get(&tenant.id).map_or(&[][..], Vec::as_slice);
    for (rule, is_published) in due_notices(tenant, notices) {
        tenant.report.require(rule, is_published, notices);
        tenant.report.mark_exercised(rule, !notices.is_empty());
    }
    let Tenant {
        model,
        report,
        health,
        ..
    } = tenant;
    let (mut previous, mut recovered_at) = (HealthStatus::Healthy, None);
    let mut repeats = 0;
    for (status, at) in reported_health(notices) {
        let has_failed = model.last_at(|request| request.status != 200).is_some();
        repeats = if status == previous { repeats + 1 } else { 0 };
        // A degraded destination is reported once more if failed attempts become the reason.
        let is_change = repeats == 0 || (repeats == 1 && status == HealthStatus::Degraded && has_failed);
        report.check(
            Rule::NoticesReportChanges,
            is_change && (has_failed || status != HealthStatus::Failing),
            notices,
        );
        report.require(
            Rule::RelapseIsDamped,
            recovered_at.is_none_or(|recovered| at >= recovered + RELAPSE_DELAY),
            notices,
        );
        (previous, recovered_at) = (status, (status == HealthStatus::Healthy).then_some(at));
    }
    let has_relapsed =
        health.status() == HealthStatus::Failing && model.is_recent(recovered_at, RELAPSE_DELAY);
    report.mark_exercised(Rule::RelapseIsDamped, has_relapsed);
}

/// Returns the rules that call for a notice now, and whether each notice has been published.
fn due_notices(Tenant { model, health, .. }: &Tenant, notices: &[Notice]) -> Vec<(Rule, bool)> {
    let has = |name: &str| notices.iter().any(|notice| notice.name == name);
    let mut due = Vec::new();
    if health.failures >= OUTAGE_FAILURES && !has("recovered") {
        due.push((Rule::FirstOutageIsReported, has("failing")));
    }
    let all_succeeded = model.new_requests().iter().all(|request| request.status == 200);
    if model.previous_failures >= OUTAGE_FAILURES && health.failures == 0 && all_succeeded {
        due.push((Rule::FirstRecoveryIsReported, has("recovered")));
    }
    let changed_at = model
        .last_at(|_| true)
        .max(model.last_death_at)
        .max(Some(model.previous_round_at));
    let (reported, reported_at) = reported_health(notices)
        .last()
        .unwrap_or((HealthStatus::Healthy, 0));
    // A pause allows a longer wait, which makes the destination healthy, but is not a recovery.
    let is_excused = model.is_paused && health.status() == HealthStatus::Healthy;
    let is_true = reported == health.status();
    if !model.is_recent(changed_at, DAMPING_MAX)
        && !is_excused
        && (is_true || model.now >= reported_at + DAMPING_MAX)
    {
        due.push((Rule::NoticesEndOnTrueHealth, is_true));
    }
    let outage = model
        .requests
        .rsplit(|request| request.status == 200)
        .next()
        .unwrap();
    let is_ongoing = outage.len() as u64 >= OUTAGE_FAILURES && model.is_recent(model.last_at(|_| true), DAY);
    if let Some(first) = outage.first().filter(|_| is_ongoing) {
        if model.now > first.at + DISABLE_AFTER + HOUR {
            due.push((Rule::DisablingIsReported, has("disabled")));
        } else if model.now > first.at + DISABLE_AFTER - 12 * HOUR {
            due.push((Rule::WarnsBeforeDisabling, has("disabling") && !has("disabled")));
        }
    }
    if model
        .events_in(State::Dead)
        .any(|event| model.now > event.since + DEAD_LETTER_RETENTION - 2 * DAY)
    {
        due.push((Rule::WarnsBeforeExpiry, has("expiring")));
    }
    due
}

fn reported_health(notices: &[Notice]) -> impl Iterator<Item = (HealthStatus, u64)> {
    notices.iter().filter_map(|notice| match notice.name.as_str() {
        "recovered" => Some((HealthStatus::Healthy, notice.at)),
        "degraded" => Some((HealthStatus::Degraded, notice.at)),
        "failing" => Some((HealthStatus::Failing, notice.at)),
        _ => None,
    })
}
