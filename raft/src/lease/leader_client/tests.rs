//! Tests that requests and responses survive a round trip through their protobuf messages.

use super::*;
use crate::status::DeliveryLimit;
use crate::types::NodeAddresses;

#[test]
fn cluster_status_round_trips() {
    let report = MemberReport {
        boot: BootId(3),
        applied: LogIndex(9),
        fence: LogIndex(8),
        clock: Timestamp(77),
        format: 1,
        work: PendingWork {
            depth: 4,
            oldest_due_age: Duration::from_secs(2),
            shards: 341,
            load: Some(DeliveryLoad {
                deliveries_per_second: 700,
                busiest: [(ShardId::new(1023).unwrap(), 650)].into(),
                lag: Duration::from_millis(300),
                limits: [DeliveryLimit::Memory].into(),
            }),
        },
        leaving: true,
        attempts_recorded: true,
        behind: true,
        drained: true,
        build: Some(BuildInfo {
            version: "0.2.0".to_owned(),
            commit: "1234abc".to_owned(),
        }),
        disk: Some(crate::disk::DiskSpace {
            free_bytes: 7,
            reserve_bytes: 8,
        }),
        certificates: CertificateExpiry {
            api: Some(Timestamp(1)),
            peer: Some(Timestamp(2)),
            peer_ca: Some(Timestamp(3)),
        },
        locked_destinations: 4,
    };
    let member = |node, report| MemberStatus {
        node: NodeId(node),
        addresses: NodeAddresses {
            peer: "a:1".to_owned(),
            client: "a:2".to_owned(),
            http: "a:3".to_owned(),
        },
        voter: true,
        report,
        lease_expired: false,
        matched: Some(LogIndex(9)),
        clock_ahead: Some(-5),
        snapshot_progress: Some(SnapshotProgress { sent: 7, bytes: 9 }),
    };
    let status = ClusterStatus {
        leader: NodeId(1),
        term: 5,
        applied: LogIndex(9),
        committed: LogIndex(10),
        last_log: LogIndex(11),
        members: vec![
            member(1, Some((report, Duration::from_millis(20)))),
            member(2, None),
        ],
        time_ahead: Some(-7),
        clock_skew: Some("node 2".to_owned()),
    };

    assert_eq!(status_from_proto(status_to_proto(status.clone())), status);
}

#[test]
fn lease_request_round_trips() {
    let report = MemberReport {
        boot: BootId(3),
        applied: LogIndex(9),
        fence: LogIndex(8),
        clock: Timestamp(77),
        format: 1,
        leaving: true,
        behind: true,
        drained: true,
        build: Some(BuildInfo {
            version: "0.2.0".to_owned(),
            commit: "1234abc".to_owned(),
        }),
        certificates: CertificateExpiry {
            api: None,
            peer: Some(Timestamp(2)),
            peer_ca: Some(Timestamp(3)),
        },
        locked_destinations: 4,
        ..MemberReport::default()
    };

    assert_eq!(report_from_proto(&report_to_proto(NodeId(1), &report)), report);
}
