//! Tests proposing commands through every node, concurrently, and as duplicates.

use std::time::Duration;

use bytes::Bytes;
use pushrail_machine::codec;
use pushrail_machine::command::{Batch, Command, RewrapKeys, SealedKey};
use pushrail_model::ids::{BatchNumber, BootId, EventId, EventSeq, NodeId, TenantNo};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_raft::error::InitError;
use pushrail_raft::replica::ProposalUrgency;
use pushrail_raft::wire::proto;
use pushrail_raft::wire::proto::forward_answer::Outcome;
use pushrail_raft::wire::proto::peer_client::PeerClient;
use tonic::Request;

use crate::test_cluster::{TestCluster, create_tenant, eventually, has_tenant, put_tenant_command};

#[tokio::test(flavor = "multi_thread")]
async fn any_node_can_propose_commands() {
    let cluster = TestCluster::start_three_nodes().await;

    for node in cluster.running_nodes() {
        create_tenant(&cluster.replica(node), &format!("through-{node}")).await;
    }

    eventually("all nodes know all tenants", || {
        cluster.running_nodes().into_iter().all(|node| {
            let view = cluster.replica(node).view();
            (1..=3).all(|through| has_tenant(&view, &format!("through-{through}")))
        })
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn concurrent_commands_share_log_entries() {
    let cluster = TestCluster::start_three_nodes().await;
    let before = cluster.replica(1).status().committed;

    let mut proposals = Vec::new();
    for number in 0..600 {
        let replica = cluster.replica(number % 3 + 1);
        proposals.push(tokio::spawn(async move {
            create_tenant(&replica, &format!("many-{number}")).await
        }));
    }
    let mut indexes = Vec::new();
    for proposed in proposals {
        indexes.push(proposed.await.unwrap().index);
    }

    let entries = indexes.iter().max().unwrap().0 - before.0;
    assert!(entries < 300, "600 commands took {entries} entries");
}

#[tokio::test(flavor = "multi_thread")]
async fn non_urgent_commands_piggyback_or_commit_alone() {
    let cluster = TestCluster::start_three_nodes().await;
    let propose = |node, name: String| {
        let commands = vec![
            put_tenant_command(&format!("{name}-a")),
            put_tenant_command(&format!("{name}-b")),
        ];
        let replica = cluster.replica(node);
        tokio::spawn(async move {
            replica
                .propose_all(commands, ProposalUrgency::CanWait)
                .await
                .unwrap()
        })
    };

    let started_at = std::time::Instant::now();
    let alone = propose(1, "alone".to_owned()).await.unwrap();
    assert!(started_at.elapsed() >= Duration::from_millis(50));
    assert_eq!(alone.responses.len(), 2);

    for round in 0..30 {
        let node = round % 3 + 1;
        let riding = propose(node, format!("riding-{round}"));
        let mut indexes = Vec::new();
        while !riding.is_finished() {
            let name = format!("urgent-{round}-{}", indexes.len());
            indexes.push(create_tenant(&cluster.replica(node % 3 + 1), &name).await.index);
        }
        let index = riding.await.unwrap().token.index;
        // The test passes if the proposals share an entry in at least one round. On a slow machine, the other node may
        // not propose anything in time in a given round.
        if indexes.contains(&index) {
            return;
        }
    }
    panic!("no commands shared an entry");
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_init_requires_same_members() {
    let cluster = TestCluster::start_three_nodes().await;
    let cluster_id = cluster.replica(1).status().cluster;

    cluster.replica(2).init_cluster(cluster.members()).await.unwrap();
    let mut others = cluster.members();
    others.remove(&NodeId(3));
    let rejected = cluster.replica(1).init_cluster(others).await;

    assert_eq!(rejected, Err(InitError::AlreadyInitialised));
    assert_eq!(cluster.replica(2).status().cluster, cluster_id);
}

#[tokio::test(flavor = "multi_thread")]
async fn non_member_cannot_initialize_cluster() {
    let cluster = TestCluster::start_uninitialized(1).await;
    let mut members = cluster.members();
    let addresses = members.remove(&NodeId(1)).unwrap();
    members.insert(NodeId(2), addresses);

    let rejected = cluster.replica(1).init_cluster(members).await;

    assert!(matches!(rejected, Err(InitError::Members(_))), "{rejected:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn leader_proposal_is_bound_to_its_term() {
    let cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.replica(cluster.leader().await);
    let mut term = None;
    eventually("the leader knows that it leads", || {
        term = leader.leader_view().map(|leadership| leadership.term);
        term.is_some()
    })
    .await;
    let term = term.unwrap();

    leader
        .propose_as_leader(term, put_tenant_command("now"))
        .await
        .unwrap();
    let early = leader
        .propose_as_leader(term - 1, put_tenant_command("early"))
        .await;
    let follower = cluster.replica(cluster.follower().await);
    let elsewhere = follower
        .propose_as_leader(term, put_tenant_command("elsewhere"))
        .await;

    assert!(early.unwrap_err().is_definitely_rejected());
    assert!(elsewhere.unwrap_err().is_definitely_rejected());
    assert!(!has_tenant(&leader.view(), "early"));
}

/// Forwards batches to node `to`, as another node's batcher would, and returns their outcomes.
async fn forward_batches(cluster: &TestCluster, to: u64, batches: Vec<proto::ForwardBatch>) -> Vec<Outcome> {
    let count = batches.len();
    let address = cluster.members()[&NodeId(to)].peer.clone();
    let mut client = PeerClient::connect(format!("http://{address}")).await.unwrap();
    // Keep the stream open until all responses have arrived.
    let stream = futures::StreamExt::chain(futures::stream::iter(batches), futures::stream::pending());
    let mut request = Request::new(stream);
    for (name, value) in [
        ("pushrail-source", 9),
        ("pushrail-target", to),
        ("pushrail-boot", 1),
        ("pushrail-run", 1),
    ] {
        request.metadata_mut().insert(name, value.into());
    }
    let mut responses = client.forward(request).await.unwrap().into_inner();
    let mut outcomes = Vec::new();
    while outcomes.len() < count {
        let response = tokio::time::timeout(Duration::from_secs(10), responses.message())
            .await
            .unwrap();
        outcomes.push(response.unwrap().unwrap().outcome.unwrap());
    }
    outcomes
}

fn batch(boot: u64, number: u64, lowest_open: u64, id: &str) -> proto::ForwardBatch {
    let batch: Bytes = codec::encode_batch(&Batch {
        node: NodeId(9),
        boot: BootId(boot),
        number: BatchNumber(number),
        lowest_open: BatchNumber(lowest_open),
        commands: vec![put_tenant_command(id)],
    });
    proto::ForwardBatch {
        number,
        batch,
        can_wait: false,
    }
}

fn decode_responses(outcome: &Outcome) -> pushrail_machine::responses::BatchResponses {
    let Outcome::Answered(applied) = outcome else {
        panic!("{outcome:?}");
    };
    codec::decode_responses(applied.answers.clone()).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn duplicate_batch_gets_original_response() {
    let cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.leader().await;

    let first = forward_batches(&cluster, leader, vec![batch(1, 1, 1, "acme")]).await;
    let second = forward_batches(&cluster, leader, vec![batch(1, 1, 1, "acme")]).await;

    assert_eq!(
        decode_responses(&first[0]),
        decode_responses(&second[0]),
        "the same entry and the same answers"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn batch_from_earlier_boot_is_retired() {
    let cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.leader().await;
    forward_batches(&cluster, leader, vec![batch(2, 1, 1, "acme")]).await;

    let late = forward_batches(&cluster, leader, vec![batch(1, 7, 7, "late")]).await;

    assert!(matches!(late[0], Outcome::Retired(_)), "{late:?}");
    assert!(!has_tenant(&cluster.replica(leader).view(), "late"));
}

#[tokio::test(flavor = "multi_thread")]
async fn too_many_keys_are_not_proposed() {
    let cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.leader().await;
    let key = SealedKey {
        tenant: TenantNo(1),
        event: EventId {
            partition: Partition::for_tenant(&"acme".parse().unwrap()),
            seq: EventSeq {
                index: 1,
                position: 0,
            },
        },
        sealed: Bytes::new(),
    };
    let keys = vec![key; limits::COMMAND_KEYS_MAX + 1];

    let result = cluster
        .replica(leader)
        .propose(Command::RewrapKeys(RewrapKeys { keys }))
        .await;

    assert_eq!(
        result.unwrap_err().to_string(),
        "not accepted: the command has 513 keys, but the limit is 512"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_batch_is_rejected_before_append() {
    let cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.leader().await;
    let valid = batch(1, 1, 1, "acme");
    let unreadable = Bytes::from_static(b"not a batch at all");
    // Field 5 of the batch holds a command with the unknown field number 99.
    let unknown_command = Bytes::from_static(&[0x08, 9, 0x18, 3, 0x2a, 3, 0x9a, 0x06, 0]);
    let too_large = Bytes::from(vec![0; limits::ENTRY_BYTES_MAX + 1]);
    let rejected: Vec<_> = [
        (2, unreadable),
        (3, unknown_command),
        (4, too_large),
        // A valid batch, but the message gives a batch number that differs from the one inside the batch.
        (5, valid.batch.clone()),
    ]
    .into_iter()
    .map(|(number, batch)| proto::ForwardBatch {
        number,
        batch,
        can_wait: false,
    })
    .collect();

    let outcomes = forward_batches(&cluster, leader, rejected).await;

    for outcome in outcomes {
        assert!(matches!(outcome, Outcome::Refused(_)), "{outcome:?}");
    }
    // The cluster still works, so no node applied any of the invalid batches.
    decode_responses(&forward_batches(&cluster, leader, vec![valid]).await[0]);
    create_tenant(&cluster.replica(cluster.follower().await), "after").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn follower_rejects_batch_with_leader_hint() {
    let cluster = TestCluster::start_three_nodes().await;
    let leader = cluster.leader().await;
    let follower = cluster.follower().await;

    let rejected = forward_batches(&cluster, follower, vec![batch(1, 1, 1, "acme")]).await;

    let Outcome::Refused(rejected) = &rejected[0] else {
        panic!("{rejected:?}");
    };
    assert_eq!(rejected.leader, Some(leader));
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_node_from_other_cluster() {
    let cluster = TestCluster::start_three_nodes().await;
    let address = cluster.members()[&NodeId(1)].peer.clone();
    let mut client = PeerClient::connect(format!("http://{address}")).await.unwrap();
    let request = || {
        let mut request = Request::new(proto::ReadIndexRequest {});
        for (name, value) in [
            ("pushrail-source", "2"),
            ("pushrail-target", "1"),
            ("pushrail-boot", "1"),
            ("pushrail-run", "1"),
            ("pushrail-cluster", "77"),
        ] {
            request.metadata_mut().insert(name, value.parse().unwrap());
        }
        request
    };

    // The node can recognize another cluster only after it has read its own cluster ID from the log.
    let rejected = tokio::time::timeout(Duration::from_secs(10), async {
        loop {
            if let Err(rejected) = client.read_index(request()).await {
                break rejected;
            }
        }
    })
    .await
    .expect("a stranger is refused in time");

    assert_eq!(rejected.code(), tonic::Code::FailedPrecondition);
}
