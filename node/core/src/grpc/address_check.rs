//! Checks that each new member responds at its client and HTTP addresses before other nodes learn those addresses. The
//! replica checks peer addresses itself.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;
use futures::future::join_all;
use http_body_util::Empty;
use hyper::client::conn::http1;
use hyper::{Request, header};
use hyper_util::rt::TokioIo;
use pushrail_api::NODE_HEADER;
use pushrail_api::failure::refused_by;
use pushrail_api::v1::ClusterStatusRequest;
use pushrail_api::{Client, ClientError, ClientOptions, Patience};
use pushrail_model::ids::NodeId;
use pushrail_raft::error::IneligibleMember;
use pushrail_raft::types::NodeAddresses;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout};

use crate::telemetry::error_chain;

/// How long to keep trying to reach the new members, which may have only just started.
const PROBE_TIME: Duration = Duration::from_millis(1_500);
/// The time limit for one try to reach a member.
const ATTEMPT_TIME: Duration = Duration::from_millis(700);
/// The time limit for a cluster status request. It is longer than the other limits, because a node whose address
/// changed must find the leader first.
const STATUS_TIME: Duration = Duration::from_millis(2_500);
/// The pause between two tries to reach a member.
const RETRY_DELAY: Duration = Duration::from_millis(100);

/// Checks each member's client and HTTP addresses. Returns the addresses at which a different node responds, or no node
/// responds.
pub(super) async fn find_wrong_addresses(members: &BTreeMap<NodeId, NodeAddresses>) -> Vec<IneligibleMember> {
    let probes = members.iter().map(|(&node, addresses)| async move {
        let (client, http) = tokio::join!(
            node_at_client_address(&addresses.client),
            node_at_http_address(&addresses.http)
        );
        [
            check_node_id(node, &addresses.client, "client", client),
            check_node_id(node, &addresses.http, "HTTP", http),
        ]
    });
    let failures = join_all(probes).await.into_iter().flatten();
    failures.filter_map(Result::err).collect()
}

fn check_node_id(
    node: NodeId,
    address: &str,
    port: &str,
    found: Result<NodeId, String>,
) -> Result<(), IneligibleMember> {
    let reason = match found {
        Ok(found) if found == node => return Ok(()),
        Ok(found) => format!("is node {found}: correct the node id or the {port} address"),
        Err(reason) => {
            format!("does not respond as expected ({reason}): start it, or correct its {port} address")
        }
    };
    let address = address.to_owned();
    Err(IneligibleMember {
        node,
        address,
        reason,
    })
}

/// Returns the node that serves gRPC calls at this address.
async fn node_at_client_address(address: &str) -> Result<NodeId, String> {
    let options = ClientOptions {
        connect: ATTEMPT_TIME,
        answer: STATUS_TIME,
        deadline: STATUS_TIME,
        patience: Patience::Whole,
    };
    let client = Client::with_options([address], options).map_err(|error| error.to_string())?;
    let response = client.cluster_status(ClusterStatusRequest {}).await;
    if let Some(node) = response
        .as_ref()
        .err()
        .and_then(ClientError::status)
        .and_then(refused_by)
    {
        return Ok(NodeId(node));
    }
    response
        .map(|status| NodeId(status.answering_node))
        .map_err(|error| {
            let last = error.tried().last().map(|tried| tried.why.clone());
            match (error, last) {
                (ClientError::Refused { status, .. }, _) => status.message().to_owned(),
                (_, Some(reason)) => reason,
                (error, None) => error.to_string(),
            }
        })
}

/// Returns the node that serves health checks at this address.
async fn node_at_http_address(address: &str) -> Result<NodeId, String> {
    let until = Instant::now() + PROBE_TIME;
    loop {
        let probe = timeout(ATTEMPT_TIME, fetch_node_id_from_healthz(address)).await;
        match probe.unwrap_or_else(|_| Err(format!("no response within {} ms", ATTEMPT_TIME.as_millis()))) {
            Ok(found) => return found,
            Err(_) if Instant::now() + RETRY_DELAY < until => sleep(RETRY_DELAY).await,
            Err(reason) => return Err(reason),
        }
    }
}

/// Requests `/healthz` once, and returns the id of the node that responded. The outer error may be transient and is
/// worth retrying. The inner error is permanent.
async fn fetch_node_id_from_healthz(address: &str) -> Result<Result<NodeId, String>, String> {
    let stream = TcpStream::connect(address)
        .await
        .map_err(|error| error.to_string())?;
    let request = Request::get("/healthz")
        .header(header::HOST, address)
        .body(Empty::<Bytes>::new())
        .map_err(|error| error_chain(&error))?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream))
        .await
        .map_err(|error| error_chain(&error))?;
    let probe = async {
        let response = sender.send_request(request).await;
        drop(sender);
        response
    };
    // Ignore the connection's own result, because a broken connection also fails the request.
    let (response, _) = tokio::join!(probe, connection);
    let response =
        response.map_err(|error| format!("it is not the HTTP port of a node: {}", error_chain(&error)))?;
    let node_header = response
        .headers()
        .get(NODE_HEADER)
        .and_then(|name| name.to_str().ok());
    Ok(node_header
        .and_then(|name| name.parse().ok())
        .map(NodeId)
        .ok_or_else(|| "it is not the HTTP port of a node".to_owned()))
}
