//! Manages the connections to other nodes, and adds and checks the headers of every message between nodes.
//!
//! Heartbeats, log entries, snapshots and forwarded batches use separate connections, so they cannot block each other.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use std::time::{Duration, Instant};

use pushrail_model::ids::{BootId, NodeId};
use pushrail_model::limits;
use tonic::metadata::MetadataMap;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

use crate::config::{self, PeerFilter};
use crate::peer::channel::PeerChannel;
use crate::peer::duplicates::{DuplicateDetector, NodeIncarnation};
use crate::peer::message_headers::MessageHeaders;
use crate::peer::reachability::{self, PeerReachability};
use crate::port::WINDOW;
use crate::snapshot::transfer::SnapshotTransfers;
use crate::tls::connect::PeerConnector;
use crate::tls::{LogRateLimiter, PeerTls};
use crate::wire::proto::peer_client::PeerClient;

/// The timeout for establishing a connection, which includes resolving the host name.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);
/// The keepalive interval and timeout. A peer that misses the timeout is considered down, even if TCP is still
/// connected.
const PING_INTERVAL: Duration = Duration::from_secs(1);
const PING_TIMEOUT: Duration = Duration::from_secs(3);

/// The purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum ConnectionPurpose {
    /// Heartbeats and votes.
    Heartbeat,
    /// Log entries.
    Append,
    /// Snapshots, which are large and must not block other traffic.
    Snapshot,
    /// Forwarded batches, lease requests and other calls.
    Batcher,
    /// Health probes, whose connection runs on the health monitor's runtime.
    Probe,
}

/// This node's connections to its peers, and what it knows about them.
pub(crate) struct PeerRegistry {
    local_id: NodeId,
    start: NodeIncarnation,
    duplicates: DuplicateDetector,
    cluster: OnceLock<u128>,
    can_vote: AtomicBool,
    contacted: AtomicBool,
    superseded: OnceLock<String>,
    removed: AtomicBool,
    reachability: PeerReachability,
    filter: Arc<dyn PeerFilter>,
    // The members' addresses in the current membership.
    addresses: Mutex<BTreeMap<NodeId, String>>,
    channels: Mutex<HashMap<(NodeId, ConnectionPurpose), (String, PeerChannel)>>,
    transfers: SnapshotTransfers,
    tls: Option<PeerTls>,
    tls_log_limit: Arc<LogRateLimiter>,
}

impl PeerRegistry {
    /// Creates the peer state for node `local_id`, whose current boot number is `boot`.
    pub(crate) fn new(local_id: NodeId, boot: BootId, filter: Arc<dyn PeerFilter>) -> Self {
        let start = NodeIncarnation {
            boot,
            run: rand::random(),
        };
        Self {
            local_id,
            start,
            duplicates: DuplicateDetector::new(local_id, start),
            cluster: OnceLock::new(),
            can_vote: AtomicBool::new(false),
            contacted: AtomicBool::new(false),
            superseded: OnceLock::new(),
            removed: AtomicBool::new(false),
            reachability: PeerReachability::default(),
            filter,
            addresses: Mutex::default(),
            channels: Mutex::default(),
            transfers: SnapshotTransfers::new(config::SNAPSHOT_BYTES_PER_SECOND),
            tls: None,
            tls_log_limit: Arc::default(),
        }
    }

    /// Sets the rate limit for sending snapshots.
    pub(crate) fn with_snapshot_rate(self, snapshot_bytes_per_second: u64) -> Self {
        Self {
            transfers: SnapshotTransfers::new(snapshot_bytes_per_second),
            ..self
        }
    }

    /// Sets the TLS configuration for connections.
    pub(crate) fn with_tls(self, tls: Option<PeerTls>) -> Self {
        Self { tls, ..self }
    }

    /// Returns the outgoing snapshot transfers.
    pub(crate) fn snapshot_transfers(&self) -> &SnapshotTransfers {
        &self.transfers
    }

    pub(crate) fn local_id(&self) -> NodeId {
        self.local_id
    }

    /// Returns the identity of this process, which distinguishes it from all others with this node ID.
    pub(crate) fn incarnation(&self) -> NodeIncarnation {
        self.start
    }

    /// Whether this node takes part in elections, which is the case if it founded the cluster or has ever caught up
    /// with a leader.
    pub(crate) fn can_vote(&self) -> bool {
        self.can_vote.load(Ordering::Acquire)
    }

    /// Enables voting. The caller must first record this in the data directory.
    pub(crate) fn allow_voting(&self) {
        self.can_vote.store(true, Ordering::Release);
    }

    /// Whether a node of an existing cluster has addressed this process as a member.
    pub(crate) fn was_contacted_as_member(&self) -> bool {
        self.contacted.load(Ordering::Relaxed)
    }

    /// Whether this node may request votes. A node that does not know a cluster ID yet may always request them, so that
    /// the founding members can elect their first leader.
    pub(crate) fn may_campaign(&self) -> bool {
        self.can_vote() || self.cluster_id().is_none()
    }

    /// Records a response from `node`.
    pub(crate) fn record_response(&self, node: NodeId) {
        self.reachability.record_response(node);
    }

    /// Returns the ID of a different cluster if, for every member in `others`, a node of that cluster responds at the
    /// member's address.
    pub(crate) fn detect_foreign_cluster(&self, others: &[NodeId]) -> Option<u128> {
        self.reachability.detect_foreign_cluster(others)
    }

    /// Returns the time since `node` last responded, or `None` if it never has.
    pub(crate) fn time_since_response(&self, node: NodeId) -> Option<Duration> {
        self.reachability.time_since_response(node)
    }

    /// Returns the members that have lost acknowledged entries.
    pub(crate) fn nodes_with_lost_log(&self) -> BTreeSet<NodeId> {
        let mut lost_log = self.reachability.nodes_with_lost_log();
        // Ignore removed nodes, whose status is never updated again.
        let addresses = self.addresses.lock().unwrap_or_else(PoisonError::into_inner);
        lost_log.retain(|node| addresses.contains_key(node));
        lost_log
    }

    /// Records a failed call to `node`.
    pub(crate) fn record_failure(&self, node: NodeId, status: &Status) {
        self.reachability.record_failure(node, status);
        self.detect_duplicate_from_error(status);
    }

    /// Inspects an error from a peer. `AlreadyExists` means that this process is a duplicate and must exit.
    pub(crate) fn detect_duplicate_from_error(&self, status: &Status) {
        if status.code() == Code::AlreadyExists {
            self.mark_data_dir_outdated(status.message().to_owned());
        }
    }

    /// Records that this node's data directory is an outdated copy. `reason` describes the evidence. The process must
    /// exit.
    pub(crate) fn mark_data_dir_outdated(&self, reason: String) {
        self.superseded.get_or_init(|| reason);
    }

    /// Returns the evidence that this node's data directory is an outdated copy, if there is any.
    pub(crate) fn outdated_data_dir_reason(&self) -> Option<&str> {
        self.superseded.get().map(String::as_str)
    }

    /// Records that the cluster has removed this node. The process must exit.
    pub(crate) fn mark_removed(&self) {
        self.removed.store(true, Ordering::Release);
    }

    /// Whether the cluster has removed this node.
    pub(crate) fn is_removed(&self) -> bool {
        self.removed.load(Ordering::Acquire)
    }

    /// Updates the members' addresses. An empty map is ignored, because a joining node has no membership yet and must
    /// keep the addresses that it received with a snapshot.
    pub(crate) fn set_addresses(&self, addresses: BTreeMap<NodeId, String>) {
        if addresses.is_empty() {
            return;
        }
        *self.addresses.lock().unwrap_or_else(PoisonError::into_inner) = addresses;
    }

    /// Returns the addresses of all members.
    pub(crate) fn addresses(&self) -> BTreeMap<NodeId, String> {
        self.addresses
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .clone()
    }

    /// Returns a member's current address. The Raft core only knows the address that the member had when the core
    /// created the connection.
    pub(crate) fn peer_address(&self, node: NodeId) -> Option<String> {
        let addresses = self.addresses.lock().unwrap_or_else(PoisonError::into_inner);
        addresses.get(&node).cloned()
    }

    /// Sets the cluster ID. From now on, messages from other clusters are rejected.
    pub(crate) fn set_cluster_id(&self, cluster: u128) {
        let known = *self.cluster.get_or_init(|| cluster);
        debug_assert_eq!(known, cluster, "the cluster ID must never change");
    }

    pub(crate) fn cluster_id(&self) -> Option<u128> {
        self.cluster.get().copied()
    }

    /// Whether the peer filter allows messages between this node and `to` in both directions.
    pub(crate) fn filter_allows(&self, to: NodeId) -> bool {
        self.filter.allows(self.local_id, to) && self.filter.allows(to, self.local_id)
    }

    /// Returns a client over the connection for `purpose`. The connection is opened on first use, and again when it
    /// breaks or has reached the wrong server.
    pub(crate) fn client(
        &self,
        to: NodeId,
        address: &str,
        purpose: ConnectionPurpose,
    ) -> Result<PeerClient<PeerChannel>, Status> {
        if !self.filter_allows(to) {
            return Err(Status::unavailable(format!("the peer filter blocks node {to}")));
        }
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        let known = channels.get(&(to, purpose)).filter(|(known, _)| known == address);
        let channel = match known.map(|(_, channel)| channel) {
            Some(channel) if !channel.needs_replacing(Instant::now()) => channel.clone(),
            known => {
                let new = self.connect(address)?;
                let channel = match known {
                    Some(misdirected) => misdirected.new_replacement(new),
                    None => PeerChannel::new(new),
                };
                channels.insert((to, purpose), (address.to_owned(), channel.clone()));
                channel
            }
        };
        drop(channels);
        Ok(PeerClient::new(channel)
            .max_decoding_message_size(limits::PEER_MESSAGE_BYTES_MAX)
            .max_encoding_message_size(limits::PEER_MESSAGE_BYTES_MAX))
    }

    /// Records that a call succeeded on the connection to `to`, but that a different node responded. The connection
    /// will be replaced.
    pub(crate) fn mark_wrong_server(&self, to: NodeId, purpose: ConnectionPurpose) {
        let channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, channel)) = channels.get(&(to, purpose)) {
            channel.mark_wrong_server();
        }
    }

    fn connect(&self, address: &str) -> Result<Channel, Status> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|_| Status::invalid_argument(format!("`{address}` is not a valid address")))?
            .http2_keep_alive_interval(PING_INTERVAL)
            .keep_alive_timeout(PING_TIMEOUT)
            .keep_alive_while_idle(true)
            .initial_stream_window_size(WINDOW)
            .initial_connection_window_size(WINDOW);
        Ok(match &self.tls {
            Some(tls) => {
                let connector =
                    PeerConnector::new(CONNECT_TIMEOUT, tls.clone(), Arc::clone(&self.tls_log_limit));
                endpoint.connect_with_connector_lazy(connector)
            }
            None => endpoint
                .connect_timeout(CONNECT_TIMEOUT)
                .tcp_nodelay(true)
                .connect_lazy(),
        })
    }

    /// Wraps a message to `to` in a request with the standard headers.
    pub(crate) fn build_request<T>(&self, to: NodeId, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let headers = MessageHeaders {
            source: self.local_id,
            target: to,
            cluster: self.cluster_id(),
            start: self.start,
        };
        headers.write(request.metadata_mut());
        request
    }

    /// Validates and returns a request's headers. Rejects a request that is addressed to another node, comes from
    /// another cluster, or comes from a duplicate process of the sender.
    pub(crate) fn validate_request(&self, metadata: &MetadataMap) -> Result<MessageHeaders, Status> {
        let headers = MessageHeaders::read(metadata)?;
        let source = headers.source;
        let target = headers.target;
        if target != self.local_id {
            return Err(reachability::wrong_node_status(self.local_id, target));
        }
        if let (Some(ours), Some(theirs)) = (self.cluster_id(), headers.cluster)
            && ours != theirs
        {
            // Only log at debug level, because the caller retries continuously and logs the error once itself.
            tracing::debug!(node = %source, cluster = %format!("{theirs:032x}"), "rejected a message from a node of another cluster");
            return Err(reachability::wrong_cluster_status(ours, theirs));
        }
        self.validate_stream_sender(&headers)?;
        if headers.cluster.is_some() {
            self.contacted.store(true, Ordering::Relaxed);
        }
        Ok(headers)
    }

    /// Checks that messages from the sender of an open stream are still accepted. A stream's messages may arrive long
    /// after its headers were checked.
    pub(crate) fn validate_stream_sender(&self, headers: &MessageHeaders) -> Result<(), Status> {
        if !self.filter_allows(headers.source) {
            return Err(Status::unavailable("cut off"));
        }
        self.duplicates
            .check_incarnation(headers.source, headers.start)
            .map_err(|error| Status::already_exists(error.to_string()))
    }

    /// Validates a vote request.
    ///
    /// A node with a new data directory may be reusing an old node ID, and may have lost entries that it acknowledged.
    /// Such a node does not vote in an existing cluster until it has applied everything that was committed when it got
    /// its first lease. The members that form a new cluster may vote immediately.
    pub(crate) fn validate_vote_request(&self, metadata: &MetadataMap) -> Result<(), Status> {
        let headers = self.validate_request(metadata)?;
        if !self.can_vote() && headers.cluster.is_some() {
            return Err(Status::failed_precondition(format!(
                "node {} has a new data directory and does not vote until it has caught up",
                self.local_id
            )));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
