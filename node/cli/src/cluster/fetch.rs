//! Gets the cluster's status from the node that knows it best. A node that has lost its data, has a stalled disk or is
//! cut off from the leader knows only part of it.

use futures::future::join_all;
use pushrail_api::v1::{ClusterStatusRequest, ClusterStatusResponse};
use pushrail_api::{Client, ClientError};

/// Returns the cluster's status. Calls the other nodes only if the first one's view is incomplete.
pub(crate) async fn fetch_status(client: &Client) -> Result<ClusterStatusResponse, ClientError> {
    let first = client.cluster_status(ClusterStatusRequest {}).await?;
    if rank(&first) == [true; 4] {
        return Ok(first);
    }
    Ok(combine(&first, &fetch_others(client).await))
}

/// Calls all nodes. Returns the cluster's status and all responses. A node responds twice if it replaces one that is
/// down.
pub(crate) async fn fetch_all_statuses(
    client: &Client,
) -> Result<(ClusterStatusResponse, Vec<ClusterStatusResponse>), ClientError> {
    let first = client.cluster_status(ClusterStatusRequest {}).await?;
    let mut responses = fetch_others(client).await;
    let status = combine(&first, &responses);
    responses.push(first);
    Ok((status, responses))
}

pub(crate) fn is_uninitialized(status: &ClusterStatusResponse) -> bool {
    status.cluster.is_empty() && status.members.is_empty()
}

async fn fetch_others(client: &Client) -> Vec<ClusterStatusResponse> {
    let calls = client
        .others()
        .map(|other| async move { other.cluster_status(ClusterStatusRequest {}).await });
    join_all(calls).await.into_iter().flatten().collect()
}

/// Returns the best status of the first node's cluster, with the health reports that only the other nodes have.
fn combine(first: &ClusterStatusResponse, others: &[ClusterStatusResponse]) -> ClusterStatusResponse {
    let candidates = others
        .iter()
        .filter(|other| is_uninitialized(first) || other.cluster == first.cluster);
    let best = candidates.fold(
        first,
        |best, other| if rank(other) > rank(best) { other } else { best },
    );
    let responses = others
        .iter()
        .chain([first])
        .filter(|other| other.cluster == best.cluster);
    let known = responses.flat_map(|response| &response.members);
    let mut status = best.clone();
    for member in status.members.iter_mut().filter(|member| member.health.is_none()) {
        let mut copies = known.clone().filter(|copy| copy.node_id() == member.node_id());
        member.health = copies.find_map(|copy| copy.health.clone());
    }
    status
}

/// Returns the qualities of a response, the most important first.
fn rank(status: &ClusterStatusResponse) -> [bool; 4] {
    let own = status
        .members
        .iter()
        .find(|member| member.node_id() == status.answering_node);
    [
        !is_uninitialized(status),
        status.leader_node != 0,
        own.is_none_or(|own| own.fault().is_none()),
        own.is_none_or(|own| own.health.is_some()),
    ]
}

#[cfg(test)]
mod tests {
    use pushrail_api::v1::{Member, MemberAddresses, MemberHealth, NodeFault};

    use super::*;

    /// Returns the response of a node that knows only its own health.
    fn response(cluster: &str, from: u64, fault: NodeFault) -> ClusterStatusResponse {
        let member = |node| Member {
            addresses: Some(MemberAddresses {
                node,
                ..MemberAddresses::default()
            }),
            health: (node == from).then(|| MemberHealth {
                fault: fault.into(),
                ..MemberHealth::default()
            }),
            ..Member::default()
        };
        ClusterStatusResponse {
            cluster: cluster.to_owned(),
            answering_node: from,
            members: (1..=3).map(member).collect(),
            ..ClusterStatusResponse::default()
        }
    }

    #[test]
    fn prefers_healthy_node_of_same_cluster() {
        let stalled = response("a", 1, NodeFault::SyncStalled);
        let others = [
            response("b", 2, NodeFault::Unspecified),
            response("a", 3, NodeFault::Unspecified),
        ];

        let status = combine(&stalled, &others);

        assert_eq!(status.answering_node, 3);
        assert_eq!(status.members[0].fault(), Some(NodeFault::SyncStalled));
        assert_eq!(status.members[1].health, None);
    }
}
