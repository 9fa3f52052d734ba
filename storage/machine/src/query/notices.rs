//! Finds the notices that are due to be published. A notice is an event that Pushrail itself publishes to a tenant, for
//! example that one of the tenant's destinations is failing.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;

use pushrail_model::alert::{Alert, AlertKind};
use pushrail_model::change::{Action, Change, ObjectState};
use pushrail_model::dead_letter::DeadLetter;
use pushrail_model::destination::Destination;
use pushrail_model::format::FORMAT_V4;
use pushrail_model::health::Reason;
use pushrail_model::hint::DestinationRef;
use pushrail_model::ids::{ChangeId, JobId, TenantId};
use pushrail_model::job::JobKind;
use pushrail_model::limits;
use pushrail_model::outcome::Cause;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};

use crate::keys::{DeadLetterKey, prefix};
use crate::query::stats::{self, StatsScope};
use crate::query::{changes, config, counts, data_format};
use crate::store::{Direction, KeyRange, StoreError, StoreReader};
use crate::tables::{self, certificate_warnings};

/// The maximum number of dead letters that are counted for notices, per destination and minute.
const DEAD_LETTERS_MAX: u64 = 10_000;
const MINUTE: Span = Span::from_secs(60);

/// What happened to a destination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoticeDetails {
    /// The destination's health changed, or a deadline is near.
    Alert(Alert),
    /// The destination was disabled.
    Disabled {
        /// The change log entry that records that the destination was disabled.
        change: ChangeId,
    },
    /// The destination's client certificate expires soon.
    CertificateExpiring {
        /// The destination's internal numbers.
        destination_ref: DestinationRef,
        /// When the certificate expires.
        expires: Timestamp,
    },
    /// Deliveries became dead letters within a minute.
    DeadLetters {
        /// The cause of the failures.
        cause: Cause,
        /// The number of dead letters.
        count: u64,
    },
    /// A replay or a recovery finished.
    Replayed {
        /// The change log entry that records the end of the job.
        change: ChangeId,
        /// The job.
        job: Option<JobId>,
        /// The number of replayed deliveries.
        count: u64,
    },
}

/// A notice: an event that tells a tenant what happened to one of its destinations or replays.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Notice {
    /// The tenant.
    pub tenant: TenantId,
    /// The destination's id, or empty if the notice concerns all of the tenant's destinations.
    pub destination: String,
    /// The destination type. Empty if `destination` is empty.
    pub kind: String,
    /// When the reported change happened.
    pub at: Timestamp,
    /// What happened.
    pub details: NoticeDetails,
}

impl Notice {
    pub(super) fn new(
        tenant: &Tenant,
        destination: &Destination,
        at: Timestamp,
        details: NoticeDetails,
    ) -> Self {
        Self {
            tenant: tenant.id.clone(),
            destination: destination.id.to_string(),
            kind: destination.spec.kind.clone(),
            at,
            details,
        }
    }
}

/// The destinations that must be checked for notices, because their health or their dead letters have changed.
#[derive(Clone, Debug, Default)]
pub struct NoticeCandidates {
    /// The destinations whose health must be checked, each with the time of its earliest change since the last check.
    health: BTreeMap<DestinationRef, Timestamp>,
    /// The minutes in which a destination may have gained dead letters, each identified by the minute's start.
    minutes: BTreeSet<(Timestamp, DestinationRef)>,
}

impl NoticeCandidates {
    /// Adds a destination whose health or dead letters changed at `at`.
    pub fn add(&mut self, destination_ref: DestinationRef, at: Timestamp) {
        let earliest = self.health.entry(destination_ref).or_insert(at);
        *earliest = at.min(*earliest);
        self.minutes
            .insert((Timestamp(at.0 / MINUTE.0 * MINUTE.0), destination_ref));
    }

    /// Adds all destinations that had attempts at or after `since`. This reads all per-minute counters from the hour of
    /// `since` on.
    pub fn add_all_with_attempts_since(
        &mut self,
        read: &dyn StoreReader,
        since: Timestamp,
    ) -> Result<(), StoreError> {
        stats::scan_minute_counters(read, StatsScope::default(), since, Timestamp::MAX, |minute| {
            let destination_ref = (minute.partition, minute.tenant, minute.destination);
            self.health.insert(destination_ref, since);
            if minute.counts.dead > 0 {
                self.minutes.insert((minute.starts_at, destination_ref));
            }
            ControlFlow::Continue(())
        })
    }

    /// Removes the candidates that a call to [`find`] has checked. `minutes_until` must be the value that was passed to
    /// that call.
    pub fn remove_checked(&mut self, minutes_until: Timestamp) {
        self.health.clear();
        self.minutes
            .retain(|(minute_start, _)| minute_start.plus(MINUTE) > minutes_until);
    }
}

/// Returns the notices for the destinations in `candidates`, and for the change log entries from `changes_since` on.
/// Dead letters are reported per minute, and only for minutes that ended by `minutes_until`, because a later minute
/// could still gain dead letters after it was counted.
pub fn find(
    read: &dyn StoreReader,
    candidates: &NoticeCandidates,
    changes_since: Timestamp,
    minutes_until: Timestamp,
) -> Result<Vec<Notice>, StoreError> {
    let mut found = Vec::new();
    if !candidates.health.is_empty() && data_format(read)? < FORMAT_V4 {
        for (destination_ref, since) in &candidates.health {
            found.extend(undamped_health_notices(read, *destination_ref, *since)?);
        }
    }
    let minutes = candidates.minutes.iter();
    for (minute_start, destination_ref) in
        minutes.take_while(|(minute_start, _)| minute_start.plus(MINUTE) <= minutes_until)
    {
        found.extend(dead_letter_notices(read, *destination_ref, *minute_start)?);
    }
    collect_change_notices(read, changes_since, &mut found)?;
    Ok(found)
}

/// Returns up to `limit` notices for client certificates that expire soon. A notice is returned until
/// [`crate::command::RecordCertificateWarning`] records that it was published.
pub fn certificate_expiry_notices(
    read: &dyn StoreReader,
    now: Timestamp,
    limit: usize,
) -> Result<Vec<Notice>, StoreError> {
    let mut found = Vec::new();
    for key in certificate_warnings::list_pending(read, now.plus(limits::CERTIFICATE_WARNING), limit)? {
        let destination_ref = (key.partition, key.tenant, key.destination);
        let expires = key.expires;
        if let Some((tenant, destination)) = resolve_destination(read, destination_ref)? {
            let details = NoticeDetails::CertificateExpiring {
                destination_ref,
                expires,
            };
            found.push(Notice::new(&tenant, &destination, now, details));
        }
    }
    Ok(found)
}

/// Returns a destination and its tenant, unless the destination has been removed.
pub(super) fn resolve_destination(
    read: &dyn StoreReader,
    (partition, tenant, number): DestinationRef,
) -> Result<Option<(Tenant, Destination)>, StoreError> {
    let destination = config::destination_by_number(read, partition, tenant, number)?;
    let destination = destination.filter(|destination| !destination.is_removed());
    let tenant = config::tenant_by_number(read, partition, tenant)?;
    Ok(tenant.zip(destination))
}

/// Reports when a destination was marked as failing and when it recovered. This applies before data format 4, which is
/// needed to store [alerts](super::alerts). Older versions derive the same notices, so a mixed cluster repeats none.
fn undamped_health_notices(
    read: &dyn StoreReader,
    destination_ref: DestinationRef,
    since: Timestamp,
) -> Result<Vec<Notice>, StoreError> {
    let counts = counts::for_destination(read, destination_ref.0, destination_ref.1, destination_ref.2)?;
    let latest = counts.latest;
    let failing = latest.failing.map(|at| (at, AlertKind::Failing));
    let recovered = latest.recovered.map(|at| (at, AlertKind::Recovered));
    let transitions: Vec<_> = [recovered, failing]
        .into_iter()
        .flatten()
        .filter(|(at, _)| *at >= since)
        .collect();
    if transitions.is_empty() {
        return Ok(Vec::new());
    }
    let Some((tenant, destination)) = resolve_destination(read, destination_ref)? else {
        return Ok(Vec::new());
    };
    let notices = transitions.into_iter().map(|(at, kind)| {
        let alert = Alert {
            kind,
            at,
            reason: Reason::Failures,
            last: latest.last_failure,
            failures: latest.failures,
            waiting: counts.scheduled,
            dead: counts.dead,
            deadline: None,
            sends_email: false,
        };
        Notice::new(&tenant, &destination, at, NoticeDetails::Alert(alert))
    });
    Ok(notices.collect())
}

/// Returns one notice per cause for a destination's dead letters in the minute that starts at `minute_start`. A dead
/// letter is not counted if its event is itself a notice. Otherwise each undeliverable notice would trigger another
/// one, endlessly.
fn dead_letter_notices(
    read: &dyn StoreReader,
    destination_ref: DestinationRef,
    minute_start: Timestamp,
) -> Result<Vec<Notice>, StoreError> {
    let minute_prefix =
        |at: Timestamp| prefix(&[&destination_ref.0, &destination_ref.1, &destination_ref.2, &at]);
    let range = KeyRange {
        start: minute_prefix(minute_start),
        end: Some(minute_prefix(minute_start.plus(MINUTE))),
        direction: Direction::Ascending,
    };
    let mut causes: BTreeMap<Cause, u64> = BTreeMap::new();
    let mut read_so_far = 0;
    tables::scan(read, range, |_: DeadLetterKey, letter| {
        read_so_far += 1;
        if !is_notice(&letter) {
            *causes.entry(letter.cause).or_default() += 1;
        }
        Ok(tables::continue_if(read_so_far < DEAD_LETTERS_MAX))
    })?;
    let Some((tenant, destination)) = resolve_destination(read, destination_ref)? else {
        return Ok(Vec::new());
    };
    let notices = causes.into_iter().map(|(cause, count)| {
        let details = NoticeDetails::DeadLetters { cause, count };
        Notice::new(&tenant, &destination, minute_start, details)
    });
    Ok(notices.collect())
}

/// Whether a dead letter's event is itself a notice.
pub(super) fn is_notice(letter: &DeadLetter) -> bool {
    let event_type = letter.event_type.as_ref();
    event_type.is_some_and(|event_type| event_type.as_str().starts_with("pushrail."))
}

fn collect_change_notices(
    read: &dyn StoreReader,
    since: Timestamp,
    found: &mut Vec<Notice>,
) -> Result<(), StoreError> {
    let query = changes::ChangeQuery {
        tenant: None,
        since,
        until: Timestamp::MAX,
        direction: Direction::Ascending,
    };
    let mut from = None;
    loop {
        let keep = |change: &Change| {
            matches!(
                change.details.action,
                Action::DestinationDisabled | Action::JobDone
            )
        };
        let page = changes::list(read, &query, from.as_deref(), keep, |_| false)?;
        let rows = page.rows.into_iter();
        for mut notice in rows.filter_map(|(id, change)| notice_for_change(id, change)) {
            if notice.kind.is_empty() {
                notice.kind = destination_kind(read, &notice)?;
            }
            found.push(notice);
        }
        from = page.next;
        if from.is_none() {
            return Ok(());
        }
    }
}

/// Returns the type of a notice's destination, which the change log does not record for a job.
fn destination_kind(read: &dyn StoreReader, notice: &Notice) -> Result<String, StoreError> {
    let (Some(tenant), Ok(id)) = (config::tenant(read, &notice.tenant)?, notice.destination.parse()) else {
        return Ok(String::new());
    };
    let destination = config::current_or_removed_destination(read, &tenant, &id)?;
    Ok(destination.map(|found| found.spec.kind).unwrap_or_default())
}

fn notice_for_change(change: ChangeId, Change { at, details, .. }: Change) -> Option<Notice> {
    let (kind, notice_details) = match (details.action, details.after) {
        (Action::DestinationDisabled, Some(ObjectState::Destination { spec, .. })) => {
            (spec.kind, NoticeDetails::Disabled { change })
        }
        (
            Action::JobDone,
            Some(ObjectState::Job {
                kind: JobKind::Replay | JobKind::Recover,
                ..
            }),
        ) => {
            let notice_details = NoticeDetails::Replayed {
                change,
                job: details.job.map(JobId),
                count: details.count,
            };
            (String::new(), notice_details)
        }
        _ => return None,
    };
    Some(Notice {
        tenant: details.tenant,
        destination: details.object,
        kind,
        at,
        details: notice_details,
    })
}
