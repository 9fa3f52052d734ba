//! Tests which peers are admitted, which may vote, and which are unreachable.

use std::sync::OnceLock;

use super::*;
use crate::config::OpenFilter;

fn peers(me: u64, cluster: Option<u128>) -> Peers {
    let peers = Peers::new(NodeId(me), BootId(1), Arc::new(OpenFilter));
    if let Some(cluster) = cluster {
        peers.name_cluster(cluster);
    }
    peers
}

#[test]
fn a_node_of_another_cluster_is_refused() {
    let ours = peers(1, Some(7));
    let theirs = peers(2, Some(8));

    let refused = ours.admit(theirs.request(NodeId(1), ()).metadata());

    assert_eq!(refused.unwrap_err().code(), tonic::Code::FailedPrecondition);
}

#[test]
fn a_node_that_knows_no_cluster_yet_is_admitted() {
    let ours = peers(1, Some(7));
    let fresh = peers(2, None);

    assert_eq!(
        ours.admit(fresh.request(NodeId(1), ()).metadata())
            .unwrap()
            .source,
        NodeId(2)
    );
    assert_eq!(
        fresh
            .admit(ours.request(NodeId(2), ()).metadata())
            .unwrap()
            .source,
        NodeId(1)
    );
}

#[test]
fn a_node_with_a_new_directory_takes_no_part_in_a_clusters_elections_before_it_has_caught_up() {
    let ours = peers(1, Some(7));
    let (wiped, bootstrap) = (peers(2, None), peers(3, None));
    let asks = |wiped: &Peers| wiped.admit_candidate(ours.request(NodeId(2), ()).metadata());
    assert_eq!(asks(&wiped).unwrap_err().code(), Code::FailedPrecondition);
    let among_first_members = bootstrap.admit_candidate(wiped.request(NodeId(3), ()).metadata());
    assert!(among_first_members.is_ok());

    // The node learns the cluster ID from the log long before it has caught up.
    wiped.name_cluster(7);
    assert_eq!(asks(&wiped).unwrap_err().code(), Code::FailedPrecondition);
    assert!(!wiped.may_campaign());

    wiped.allow_voting();
    assert!(asks(&wiped).is_ok());
    assert!(wiped.may_campaign());
}

#[test]
fn a_second_process_under_a_nodes_id_is_refused_and_learns_why() {
    let ours = peers(1, Some(7));
    let (first, copy) = (peers(2, Some(7)), peers(2, Some(7)));
    let speaks = |who: &Peers| ours.admit(who.request(NodeId(1), ()).metadata());
    assert!(speaks(&first).is_ok());

    let refused = speaks(&copy).unwrap_err();
    copy.heard(&refused);

    assert_eq!(refused.code(), Code::AlreadyExists);
    assert!(copy.superseded().is_some());
    assert!(speaks(&first).is_ok(), "the first one goes on");
}

#[test]
fn a_message_that_was_meant_for_another_node_is_refused() {
    let ours = peers(1, None);
    let theirs = peers(2, None);

    let refused = ours.admit(theirs.request(NodeId(3), ()).metadata());

    assert_eq!(refused.unwrap_err().code(), tonic::Code::FailedPrecondition);
}

#[test]
fn a_message_without_its_marks_is_refused() {
    let refused = peers(1, None).admit(&MetadataMap::new());

    assert_eq!(refused.unwrap_err().code(), tonic::Code::InvalidArgument);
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
async fn a_node_that_is_cut_off_is_not_reached() {
    let filter = Arc::new(BlockedNode::default());
    let shared: Arc<dyn PeerFilter> = Arc::<BlockedNode>::clone(&filter);
    let peers = Peers::new(NodeId(1), BootId(1), shared);
    assert!(peers.client(NodeId(2), "127.0.0.1:1", Purpose::Batcher).is_ok());

    filter.0.set(NodeId(2)).unwrap();

    assert!(peers.client(NodeId(2), "127.0.0.1:1", Purpose::Batcher).is_err());
    assert!(peers.client(NodeId(3), "127.0.0.1:1", Purpose::Batcher).is_ok());
}
