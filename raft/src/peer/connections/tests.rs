//! Tests which peers are admitted, which may vote, and which are unreachable.

use std::sync::OnceLock;

use super::*;
use crate::config::AllowAllFilter;

fn peers(me: u64, cluster: Option<u128>) -> PeerRegistry {
    let peers = PeerRegistry::new(NodeId(me), BootId(1), Arc::new(AllowAllFilter));
    if let Some(cluster) = cluster {
        peers.set_cluster_id(cluster);
    }
    peers
}

#[test]
fn rejects_node_from_other_cluster() {
    let ours = peers(1, Some(7));
    let theirs = peers(2, Some(8));

    let rejected = ours.validate_request(theirs.build_request(NodeId(1), ()).metadata());

    assert_eq!(rejected.unwrap_err().code(), tonic::Code::FailedPrecondition);
}

#[test]
fn accepts_node_without_cluster_id() {
    let ours = peers(1, Some(7));
    let fresh = peers(2, None);

    assert_eq!(
        ours.validate_request(fresh.build_request(NodeId(1), ()).metadata())
            .unwrap()
            .source,
        NodeId(2)
    );
    assert_eq!(
        fresh
            .validate_request(ours.build_request(NodeId(2), ()).metadata())
            .unwrap()
            .source,
        NodeId(1)
    );
}

#[test]
fn wiped_node_cannot_vote_until_caught_up() {
    let ours = peers(1, Some(7));
    let wiped = peers(2, None);
    let bootstrap = peers(3, None);
    let request_vote =
        |wiped: &PeerRegistry| wiped.validate_vote_request(ours.build_request(NodeId(2), ()).metadata());
    assert_eq!(request_vote(&wiped).unwrap_err().code(), Code::FailedPrecondition);
    let among_first_members = bootstrap.validate_vote_request(wiped.build_request(NodeId(3), ()).metadata());
    assert!(among_first_members.is_ok());

    // The node learns the cluster ID from the log long before it has caught up.
    wiped.set_cluster_id(7);
    assert_eq!(request_vote(&wiped).unwrap_err().code(), Code::FailedPrecondition);
    assert!(!wiped.may_campaign());

    wiped.allow_voting();
    assert!(request_vote(&wiped).is_ok());
    assert!(wiped.may_campaign());
}

#[test]
fn rejects_duplicate_process_with_reason() {
    let ours = peers(1, Some(7));
    let first = peers(2, Some(7));
    let copy = peers(2, Some(7));
    let send_from =
        |sender: &PeerRegistry| ours.validate_request(sender.build_request(NodeId(1), ()).metadata());
    assert!(send_from(&first).is_ok());

    let rejected = send_from(&copy).unwrap_err();
    copy.detect_duplicate_from_error(&rejected);

    assert_eq!(rejected.code(), Code::AlreadyExists);
    assert!(copy.outdated_data_dir_reason().is_some());
    assert!(send_from(&first).is_ok(), "the first one goes on");
}

#[test]
fn rejects_message_for_other_node() {
    let ours = peers(1, None);
    let theirs = peers(2, None);

    let rejected = ours.validate_request(theirs.build_request(NodeId(3), ()).metadata());

    assert_eq!(rejected.unwrap_err().code(), tonic::Code::FailedPrecondition);
}

#[test]
fn rejects_message_without_headers() {
    let rejected = peers(1, None).validate_request(&MetadataMap::new());

    assert_eq!(rejected.unwrap_err().code(), tonic::Code::InvalidArgument);
}

/// Blocks the messages to a node once its ID is set.
#[derive(Default)]
struct BlockedNode(OnceLock<NodeId>);

impl PeerFilter for BlockedNode {
    fn allows(&self, _from: NodeId, to: NodeId) -> bool {
        self.0.get() != Some(&to)
    }
}

#[tokio::test]
async fn isolated_node_is_unreachable() {
    let filter = Arc::new(BlockedNode::default());
    let shared: Arc<dyn PeerFilter> = Arc::<BlockedNode>::clone(&filter);
    let peers = PeerRegistry::new(NodeId(1), BootId(1), shared);
    assert!(
        peers
            .client(NodeId(2), "127.0.0.1:1", ConnectionPurpose::Batcher)
            .is_ok()
    );

    filter.0.set(NodeId(2)).unwrap();

    assert!(
        peers
            .client(NodeId(2), "127.0.0.1:1", ConnectionPurpose::Batcher)
            .is_err()
    );
    assert!(
        peers
            .client(NodeId(3), "127.0.0.1:1", ConnectionPurpose::Batcher)
            .is_ok()
    );
}
