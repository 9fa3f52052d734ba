//! Decides when to log a reminder about a certificate's expiry: daily for the two weeks before it expires, and daily
//! afterwards. The logic is pure.

use std::collections::BTreeMap;
use std::path::PathBuf;

use pushrail_model::limits::CERTIFICATE_WARNING;
use pushrail_model::time::{Span, Timestamp};

/// How many days before a certificate expires the warnings start. This leaves time to renew it by hand, and most
/// automatic renewals have already happened by then.
const WARNING_DAYS: u64 = CERTIFICATE_WARNING.0 / Span::DAY.0;

/// The earliest expiry among the certificates in a file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct CertificateExpiration {
    /// The value of the `kind` label in the certificate expiry metric.
    pub(super) kind: &'static str,
    /// The configuration key that names the file.
    pub(super) key: &'static str,
    /// The file's path.
    pub(super) path: PathBuf,
    /// When the certificate expires.
    pub(super) at: Timestamp,
}

/// A reminder about a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ExpiryNotice {
    /// The certificate expires in this many whole days.
    Soon(u64),
    /// The certificate expired this many whole days ago.
    Expired(u64),
}

/// The last reminder for each configuration key.
#[derive(Debug, Default)]
pub(super) struct ExpiryReminder(BTreeMap<&'static str, (Timestamp, ExpiryNotice)>);

impl ExpiryReminder {
    /// Returns the reminder to log now, or `None` if no reminder is due or the same one was already logged. A reminder
    /// includes the number of days until or since the expiry, so it changes once a day.
    pub(super) fn next_notice(
        &mut self,
        end: &CertificateExpiration,
        now: Timestamp,
    ) -> Option<ExpiryNotice> {
        let Some(notice) = notice_for_expiry(end.at, now) else {
            self.0.remove(end.key);
            return None;
        };
        let previous = self.0.insert(end.key, (end.at, notice));
        (previous != Some((end.at, notice))).then_some(notice)
    }
}

/// Returns the reminder that applies at `now` to a certificate that expires at `end`, if any.
pub(super) fn notice_for_expiry(end: Timestamp, now: Timestamp) -> Option<ExpiryNotice> {
    let days = |span: Span| span.0 / Span::DAY.0;
    if now >= end {
        return Some(ExpiryNotice::Expired(days(now.since(end))));
    }
    let days_left = days(end.since(now));
    (days_left < WARNING_DAYS).then_some(ExpiryNotice::Soon(days_left))
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn hours(hours: u64) -> Timestamp {
        Timestamp(hours * Span::HOUR.0)
    }

    fn expiration_at(at: Timestamp) -> CertificateExpiration {
        CertificateExpiration {
            kind: "peer",
            key: "k",
            path: PathBuf::new(),
            at,
        }
    }

    #[test]
    fn reminds_daily_two_weeks_before_expiry() {
        let mut reminder = ExpiryReminder::default();
        let ends = expiration_at(hours(20 * 24));

        let notices: Vec<ExpiryNotice> = (0..22 * 24)
            .filter_map(|hour| reminder.next_notice(&ends, hours(hour)))
            .collect();

        let before = (0..14).rev().map(ExpiryNotice::Soon);
        let all: Vec<ExpiryNotice> = before
            .chain([ExpiryNotice::Expired(0), ExpiryNotice::Expired(1)])
            .collect();
        assert_eq!(notices, all);
    }

    #[test]
    fn renewal_resets_expiry_reminders() {
        let mut reminder = ExpiryReminder::default();

        assert_eq!(
            reminder.next_notice(&expiration_at(hours(30)), hours(0)),
            Some(ExpiryNotice::Soon(1))
        );
        assert_eq!(
            reminder.next_notice(&expiration_at(hours(31)), hours(0)),
            Some(ExpiryNotice::Soon(1))
        );
        assert_eq!(reminder.next_notice(&expiration_at(hours(9000)), hours(0)), None);
        assert_eq!(
            reminder.next_notice(&expiration_at(hours(31)), hours(0)),
            Some(ExpiryNotice::Soon(1))
        );
    }
}
