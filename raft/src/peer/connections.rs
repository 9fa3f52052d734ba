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
use crate::peer::wire::proto::peer_client::PeerClient;
use crate::snapshot::transfer::Transfers;
use crate::tls::dial::Dialer;
use crate::tls::{LogLimit, PeerTls};

/// How long a connection may take to stand.
const CONNECT: Duration = Duration::from_millis(500);
/// A peer that answers no ping for so long is gone, whatever TCP believes.
const PING_EVERY: Duration = Duration::from_secs(1);
const PING_WITHIN: Duration = Duration::from_secs(3);

/// What a connection is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Purpose {
    /// Heartbeats and votes.
    Heartbeat,
    /// Log entries.
    Append,
    /// Snapshots: large, and in nobody's way.
    Snapshot,
    /// Batches, leases and questions.
    Batcher,
}

/// The other nodes, as this one reaches them.
pub(crate) struct Peers {
    me: NodeId,
    start: Start,
    duplicates: Duplicates,
    cluster: OnceLock<u128>,
    votes: AtomicBool,
    superseded: OnceLock<String>,
    removed: AtomicBool,
    reachability: Reachability,
    filter: Arc<dyn PeerFilter>,
    // Where the members are, by the present membership.
    places: Mutex<BTreeMap<NodeId, String>>,
    channels: Mutex<HashMap<(NodeId, Purpose), (String, PeerChannel)>>,
    transfers: Transfers,
    tls: Option<PeerTls>,
    tls_log_limit: Arc<LogLimit>,
}

impl Peers {
    /// For this start of `me`.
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

    /// As it is, with another pace for snapshots.
    pub(crate) fn sending(self, snapshot_bytes_per_second: u64) -> Self {
        Self {
            transfers: Transfers::new(snapshot_bytes_per_second),
            ..self
        }
    }

    /// As it is, with connections as this says.
    pub(crate) fn secured(self, tls: Option<PeerTls>) -> Self {
        Self { tls, ..self }
    }

    /// The snapshots that the others are sent.
    pub(crate) fn transfers(&self) -> &Transfers {
        &self.transfers
    }

    pub(crate) fn me(&self) -> NodeId {
        self.me
    }

    /// This process among all that ever spoke as this node.
    pub(crate) fn start(&self) -> Start {
        self.start
    }

    /// Whether this node takes part in elections of a cluster: it founded it, or has once been level with its leader.
    pub(crate) fn votes(&self) -> bool {
        self.votes.load(Ordering::Acquire)
    }

    /// From now on it does. The data directory knows it first.
    pub(crate) fn allow_voting(&self) {
        self.votes.store(true, Ordering::Release);
    }

    /// Whether it may ask for votes: as long as nobody has a name, those who found a cluster do.
    pub(crate) fn may_campaign(&self) -> bool {
        self.votes() || self.cluster().is_none()
    }

    /// Takes note of an answer of this node.
    pub(crate) fn answered(&self, node: NodeId) {
        self.reachability.answered(node);
    }

    /// The cluster that answers in place of each of these nodes.
    pub(crate) fn stranger_to(&self, others: &[NodeId]) -> Option<u128> {
        self.reachability.stranger_to(others)
    }

    /// How long ago this node last answered a message; `None`: never yet.
    pub(crate) fn since_answer(&self, node: NodeId) -> Option<Duration> {
        self.reachability.since_answer(node)
    }

    /// The members that lost what they had acknowledged.
    pub(crate) fn lost_log(&self) -> BTreeSet<NodeId> {
        let mut lost_log = self.reachability.lost_log();
        // Of one that was removed nobody hears again.
        let places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        lost_log.retain(|node| places.contains_key(node));
        lost_log
    }

    /// Takes note of an error of a message to this node.
    pub(crate) fn failed(&self, node: NodeId, status: &Status) {
        self.reachability.failed(node, status);
        self.heard(status);
    }

    /// Takes note of an error that another node answered: one says that this process must not go on.
    pub(crate) fn heard(&self, status: &Status) {
        if status.code() == Code::AlreadyExists {
            self.mark_superseded(status.message().to_owned());
        }
    }

    /// Records that the cluster knows a later state of this node than its data directory has. The process must exit.
    pub(crate) fn mark_superseded(&self, why: String) {
        self.superseded.get_or_init(|| why);
    }

    /// Returns the evidence that this node's data directory is an outdated copy, if there is any.
    pub(crate) fn superseded(&self) -> Option<&str> {
        self.superseded.get().map(String::as_str)
    }

    /// The cluster has removed this node: this process must not go on.
    pub(crate) fn be_removed(&self) {
        self.removed.store(true, Ordering::Release);
    }

    /// Whether the cluster has removed this node.
    pub(crate) fn is_removed(&self) -> bool {
        self.removed.load(Ordering::Acquire)
    }

    /// These are the members now, and where they are reached. A node that joins has no membership yet, and keeps what it
    /// was told with a snapshot.
    pub(crate) fn locate(&self, places: BTreeMap<NodeId, String>) {
        if places.is_empty() {
            return;
        }
        *self.places.lock().unwrap_or_else(PoisonError::into_inner) = places;
    }

    /// Where all members are reached.
    pub(crate) fn places(&self) -> BTreeMap<NodeId, String> {
        self.places.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    /// Where this member is reached now; the core keeps the address that it had when a connection was first made.
    pub(crate) fn place(&self, node: NodeId) -> Option<String> {
        let places = self.places.lock().unwrap_or_else(PoisonError::into_inner);
        places.get(&node).cloned()
    }

    /// The cluster has a name now; from now on others are refused.
    pub(crate) fn name_cluster(&self, cluster: u128) {
        let known = *self.cluster.get_or_init(|| cluster);
        debug_assert_eq!(known, cluster, "a cluster is named once");
    }

    pub(crate) fn cluster(&self) -> Option<u128> {
        self.cluster.get().copied()
    }

    /// Whether a message from this node reaches `to`, and an answer comes back.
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
            return Err(Status::unavailable(format!("node {to} is cut off")));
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

    /// Records that a call succeeded on this connection, but that another node responded.
    pub(crate) fn mark_misdirected(&self, to: NodeId, purpose: Purpose) {
        let channels = self.channels.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((_, channel)) = channels.get(&(to, purpose)) {
            channel.mark_misdirected();
        }
    }

    fn connect(&self, address: &str) -> Result<Channel, Status> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .map_err(|_| Status::invalid_argument(format!("`{address}` is not an address")))?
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

    /// A message to `to` with what every message bears.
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

    /// Who sent this; refused if it was not meant for this node, comes from another cluster, or from a process that
    /// is not the one that is known to be that node.
    pub(crate) fn admit(&self, metadata: &MetadataMap) -> Result<MessageHeaders, Status> {
        let headers = MessageHeaders::read(metadata)?;
        let (source, target) = (headers.source, headers.target);
        if target != self.me {
            return Err(reachability::wrong_node(self.me, target));
        }
        if let (Some(ours), Some(theirs)) = (self.cluster(), headers.cluster)
            && ours != theirs
        {
            // Whoever is refused says so, once: it is at the wrong place, and asks again and again.
            tracing::debug!(node = %source, cluster = %format!("{theirs:032x}"), "a node of another cluster was refused");
            return Err(reachability::refusal(ours, theirs));
        }
        self.admit_further(&headers)?;
        Ok(headers)
    }

    /// Whether a call that was admitted may go on: its next message may come much later.
    pub(crate) fn admit_further(&self, headers: &MessageHeaders) -> Result<(), Status> {
        if !self.reaches(headers.source) {
            return Err(Status::unavailable("cut off"));
        }
        self.duplicates
            .admit(headers.source, headers.start)
            .map_err(Status::already_exists)
    }

    /// Who asks for this node's vote. A node whose directory may be new under an old id gives none to a cluster:
    /// what it had once promised to keep is gone with the old one. It votes again when it has applied what was
    /// committed when the leader first let it in, and among nodes that form a cluster from the start.
    pub(crate) fn admit_candidate(&self, metadata: &MetadataMap) -> Result<(), Status> {
        let headers = self.admit(metadata)?;
        if !self.votes() && headers.cluster.is_some() {
            return Err(Status::failed_precondition(format!(
                "node {} has a new data directory and gives no vote before it has caught up",
                self.me
            )));
        }
        Ok(())
    }
}

/// Bytes under way before the receiver has taken them: several of the largest messages.
pub(crate) const WINDOW: u32 = 32 * 1024 * 1024;

#[cfg(test)]
mod tests;
