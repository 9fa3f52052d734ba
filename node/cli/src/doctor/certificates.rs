//! Reports the members' TLS certificates that have expired or are about to.

use std::time::SystemTime;

use pushrail_api::v1::Member;
use pushrail_model::limits::CERTIFICATE_WARNING;

use crate::doctor::report::DoctorReport;
use crate::times;

/// Checks a member's certificates. `now` must be a wall clock time, because the cluster's clock is not reliable without
/// a leader, and expired certificates can be the reason why there is none.
pub(super) fn check_expiry(report: &mut DoctorReport, member: &Member, now: SystemTime) {
    let node = member.node_id();
    for (name, expires, remedy) in [
        (
            "the API certificate",
            member.api_certificate_expires,
            "replace the files in tls.certificate_file and tls.key_file",
        ),
        (
            "the peer certificate",
            member.peer_certificate_expires,
            "replace the files in tls.peer_certificate_file and tls.peer_key_file",
        ),
        (
            "a CA certificate",
            member.peer_ca_expires,
            "move all nodes and clients to a new CA, and then remove the old one from tls.peer_ca_file",
        ),
    ] {
        let Some(expires) = expires.and_then(|expires| SystemTime::try_from(expires).ok()) else {
            continue;
        };
        let remedy = format!(
            "{remedy}. The node reloads the files without a restart; if it does not, its log says why"
        );
        match now.duration_since(expires) {
            Ok(ago) => report.add_error(
                format!(
                    "{name} of node {node} expired {} ago",
                    times::format_duration(ago)
                ),
                remedy,
            ),
            Err(left) if left.duration() < CERTIFICATE_WARNING.as_duration() => report.add_warning(
                format!(
                    "{name} of node {node} expires in {}",
                    times::format_duration(left.duration())
                ),
                remedy,
            ),
            Err(_) => {}
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn warns_14_days_before_expiry_then_errors() {
        const DAY: u64 = 86_400;
        let at = |seconds| SystemTime::UNIX_EPOCH + Duration::from_secs(seconds);
        let member = Member {
            peer_certificate_expires: Some(at(20 * DAY).into()),
            ..Member::default()
        };

        for (now, errors, expected) in [
            (6 * DAY, 0, None),
            (6 * DAY + 1, 0, Some("expires in 13 d 23 h")),
            (20 * DAY - 28, 0, Some("expires in 28 s")),
            (20 * DAY + 28, 1, Some("expired 28 s ago")),
        ] {
            let mut report = DoctorReport::default();
            check_expiry(&mut report, &member, at(now));

            let expected = expected.map(|when| format!("the peer certificate of node 0 {when}"));
            assert_eq!(report.to_output().names, Vec::from_iter(expected));
            assert_eq!(report.error_count(), errors);
        }
    }
}
