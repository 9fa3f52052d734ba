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
use crate::peer::duplicates::{Duplicates, Start};
use crate::peer::message_headers::MessageHeaders;
use crate::peer::reachability::{self, Reachability};
use crate::port::WINDOW;
use crate::snapshot::transfer::Transfers;
use crate::tls::dial::Dialer;
use crate::tls::{LogLimit, PeerTls};
use crate::wire::proto::peer_client::PeerClient;

/// The timeout for establishing a connection.
const CONNECT: Duration = Duration::from_millis(500);
/// The keepalive interval and timeout. A peer that misses the timeout is considered down, even if TCP is still
/// connected.
const PING_EVERY: Duration = Duration::from_secs(1);
const PING_WITHIN: Duration = Duration::from_secs(3);

/// The purpose of a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Purpose {
    /// Heartbeats and votes.
    Heartbeat,
    /// Log entries.
    Append,
    /// Snapshots, which are large and must not block other traffic.
    Snapshot,
    /// Forwarded batches, lease requests and other calls.
    Batcher,
}

/// This node's connections to its peers, and what it knows about them.
pub(crate) struct Peers {
    me: NodeId,
    start: Start,
    duplicates: Duplicates,
    cluster: OnceLock<u128>,
    votes: AtomicBool,
    contacted: AtomicBool,
    superseded: OnceLock<String>,
    removed: AtomicBool,
    reachability: Reachability,
    filter: Arc<dyn PeerFilter>,
    // The members' addresses in the current membership.
    places: Mutex<BTreeMap<NodeId, String>>,
    channels: Mutex<HashMap<(NodeId, Purpose), (String, PeerChannel)>>,
    transfers: Transfers,
    tls: Option<PeerTls>,
    tls_log_limit: Arc<LogLimit>,
}

impl Peers {
    /// Creates the peer state for node `me`, whose current boot number is `boot`.
    pub(crate) fn new(me: NodeId, boot: BootId, filter: Arc<dyn PeerFilter>) -> Self {
        let start = Start {
            boot,
            run: rand::random(),
        };
        Self {
            me,
            start,
            duplicates: Duplicates::new(me, start),
            cluster: OnceLock::new(),
            votes: AtomicBool::new(false),
            contacted: AtomicBool::new(false),
            superseded: OnceLock::new(),
            removed: AtomicBool::new(false),
            reachability: Reachability::default(),
            filter,
            places: Mutex::default(),
            channels: Mutex::default(),
            transfers: Transfers::new(config::SNAPSHOT_BYTES_PER_SECOND),
            tls: None,
            tls_log_limit: Arc::default(),
        }
    }

    /// Sets the rate limit for sending snapshots.
    pub(crate) fn sending(self, snapshot_bytes_per_second: u64) -> Self {
        Self {
            transfers: Transfers::new(snapshot_bytes_per_second),
            ..self
        }
    }

    /// Sets the TLS configuration for connections.
    pub(crate) fn secured(self, tls: Option<PeerTls>) -> Self {
        Self { tls, ..self }
    }

    /// Returns the outgoing snapshot transfers.
    pub(crate) fn transfers(&self) -> &Transfers {
        &self.transfers
    }

    pub(crate) fn me(&self) -> NodeId {
        self.me
    }

    /// Returns the identity of this process, which distinguishes it from all others with this node ID.
    pub(crate) fn start(&self) -> Start {
        self.start
    }

    /// Whether this node takes part in elections, which is the case if it founded the cluster or has ever caught up
    /// with a leader.
    pub(crate) fn votes(&self) -> bool {
        self.votes.load(Ordering::Acquire)
    }

    /// Enables voting. The caller must first record this in the data directory.
    pub(crate) fn allow_voting(&self) {
        self.votes.store(true, Ordering::Release);
    }

    /// Whether a node of an existing cluster has addressed this process as a member.
    pub(crate) fn was_contacted(&self) -> bool {
        self.contacted.load(Ordering::Relaxed)
    }

    /// Whether this node may request votes. A node that does not know a cluster ID yet may always request them, so that
    /// the founding members can elect their first leader.
    pub(crate) fn may_campaign(&self) -> bool {
        self.votes() || self.cluster().is_none()
    }

    /// Records a response from `node`.
    pub(crate) fn answered(&self, node: NodeId) {
        self.reachability.answered(node);
    }

    /// Returns the ID of a different cluster if, for every member in `others`, a node of that cluster responds at the
    /// member's address.
    pub(crate) fn stranger_to(&self, others: &[NodeId]) -> Option<u128> {
        self.reachability.stranger_to(others)
    }

    /// Returns the time since `node` last responded, or `None` if it never has.
    pub(crate) fn since_answer(&self, node: NodeId) -> Option<Duration> {
        self.reachability.since_answer(node)
    }

    /// Returns the members that have lost acknowledged entries.
    pub(crate) fn lost_log(&self) -> BTreeSet<NodeId> {
        let mut lost_log = self.reachability.lost_log();
        // Ignore removed nodes, whose status is never updated again.
        let places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        lost_log.retain(|node| places.contains_key(node));
        lost_log
    }

    /// Records a failed call to `node`.
    pub(crate) fn failed(&self, node: NodeId, status: &Status) {
        self.reachability.failed(node, status);
        self.heard(status);
    }

    /// Inspects an error from a peer. `AlreadyExists` means that this process is a duplicate and must exit.
    pub(crate) fn heard(&self, status: &Status) {
        if status.code() == Code::AlreadyExists {
            self.mark_superseded(status.message().to_owned());
        }
    }

    /// Records that this node's data directory is an outdated copy. `why` describes the evidence. The process must
    /// exit.
    pub(crate) fn mark_superseded(&self, why: String) {
        self.superseded.get_or_init(|| why);
    }

    /// Returns the evidence that this node's data directory is an outdated copy, if there is any.
    pub(crate) fn superseded(&self) -> Option<&str> {
        self.superseded.get().map(String::as_str)
    }

    /// Records that the cluster has removed this node. The process must exit.
    pub(crate) fn be_removed(&self) {
        self.removed.store(true, Ordering::Release);
    }

    /// Whether the cluster has removed this node.
    pub(crate) fn is_removed(&self) -> bool {
        self.removed.load(Ordering::Acquire)
    }

    /// Updates the members' addresses. An empty map is ignored, because a joining node has no membership yet and must
    /// keep the addresses that it received with a snapshot.
    pub(crate) fn locate(&self, places: BTreeMap<NodeId, String>) {
        if places.is_empty() {
            return;
        }
        *self.places.lock().unwrap_or_else(PoisonError::into_inner) = places;
    }

    /// Returns the addresses of all members.
    pub(crate) fn places(&self) -> BTreeMap<NodeId, String> {
        self.places.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Returns a member's current address. The Raft core only knows the address that the member had when the core
    /// created the connection.
    pub(crate) fn place(&self, node: NodeId) -> Option<String> {
        let places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        places.get(&node).cloned()
    }

    /// Sets the cluster ID. From now on, messages from other clusters are rejected.
    pub(crate) fn name_cluster(&self, cluster: u128) {
        let known = *self.cluster.get_or_init(|| cluster);
        debug_assert_eq!(known, cluster, "the cluster ID must never change");
    }

    pub(crate) fn cluster(&self) -> Option<u128> {
        self.cluster.get().copied()
    }

    /// Whether the peer filter allows messages between this node and `to` in both directions.
    pub(crate) fn reaches(&self, to: NodeId) -> bool {
        self.filter.allows(self.me, to) && self.filter.allows(to, self.me)
    }

    /// Returns a client over the connection for `purpose`. The connection is opened on first use, and again when it
    /// breaks or has reached the wrong server.
    pub(crate) fn client(
        &self,
        to: NodeId,
        address: &str,
        purpose: Purpose,
    ) -> Result<PeerClient<PeerChannel>, Status> {
        if !self.reaches(to) {
            return Err(Status::unavailable(format!("the peer filter blocks node {to}")));
        }
        let mut channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        let known = channels.get(&(to, purpose)).filter(|(known, _)| known == address);
        let channel = match known.map(|(_, channel)| channel) {
            Some(channel) if !channel.needs_replacing(Instant::now()) => channel.clone(),
            known => {
                let new = self.connect(address)?;
                let channel = match known {
                    Some(misdirected) => misdirected.successor(new),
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
    pub(crate) fn mark_misdirected(&self, to: NodeId, purpose: Purpose) {
        let channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, channel)) = channels.get(&(to, purpose)) {
            channel.mark_misdirected();
        }
    }

    fn connect(&self, address: &str) -> Result<Channel, Status> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|_| Status::invalid_argument(format!("`{address}` is not a valid address")))?
            .http2_keep_alive_interval(PING_EVERY)
            .keep_alive_timeout(PING_WITHIN)
            .keep_alive_while_idle(true)
            .initial_stream_window_size(WINDOW)
            .initial_connection_window_size(WINDOW);
        Ok(match &self.tls {
            Some(tls) => {
                let dialer = Dialer::new(CONNECT, tls.clone(), Arc::clone(&self.tls_log_limit));
                endpoint.connect_with_connector_lazy(dialer)
            }
            None => endpoint.connect_timeout(CONNECT).tcp_nodelay(true).connect_lazy(),
        })
    }

    /// Wraps a message to `to` in a request with the standard headers.
    pub(crate) fn request<T>(&self, to: NodeId, message: T) -> Request<T> {
        let mut request = Request::new(message);
        let headers = MessageHeaders {
            source: self.me,
            target: to,
            cluster: self.cluster(),
            start: self.start,
        };
        headers.write(request.metadata_mut());
        request
    }

    /// Validates and returns a request's headers. Rejects a request that is addressed to another node, comes from
    /// another cluster, or comes from a duplicate process of the sender.
    pub(crate) fn admit(&self, metadata: &MetadataMap) -> Result<MessageHeaders, Status> {
        let headers = MessageHeaders::read(metadata)?;
        let (source, target) = (headers.source, headers.target);
        if target != self.me {
            return Err(reachability::wrong_node(self.me, target));
        }
        if let (Some(ours), Some(theirs)) = (self.cluster(), headers.cluster)
            && ours != theirs
        {
            // Only log at debug level, because the caller retries continuously and logs the error once itself.
            tracing::debug!(node = %source, cluster = %format!("{theirs:032x}"), "rejected a message from a node of another cluster");
            return Err(reachability::refusal(ours, theirs));
        }
        self.admit_further(&headers)?;
        if headers.cluster.is_some() {
            self.contacted.store(true, Ordering::Relaxed);
        }
        Ok(headers)
    }

    /// Checks that messages from the sender of an open stream are still accepted. A stream's messages may arrive long
    /// after its headers were checked.
    pub(crate) fn admit_further(&self, headers: &MessageHeaders) -> Result<(), Status> {
        if !self.reaches(headers.source) {
            return Err(Status::unavailable("cut off"));
        }
        self.duplicates
            .admit(headers.source, headers.start)
            .map_err(|error| Status::already_exists(error.to_string()))
    }

    /// Validates a vote request.
    ///
    /// A node with a new data directory may be reusing an old node ID, and may have lost entries that it acknowledged.
    /// Such a node does not vote in an existing cluster until it has applied everything that was committed when it got
    /// its first lease. The members that form a new cluster may vote immediately.
    pub(crate) fn admit_candidate(&self, metadata: &MetadataMap) -> Result<(), Status> {
        let headers = self.admit(metadata)?;
        if !self.votes() && headers.cluster.is_some() {
            return Err(Status::failed_precondition(format!(
                "node {} has a new data directory and does not vote until it has caught up",
                self.me
            )));
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests;
