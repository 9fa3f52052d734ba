//! Simulates the network between the nodes. Each node is reached through its own proxy, which identifies the calling
//! process from the kernel's socket table. The link between any two nodes can therefore be slowed down, or cut in
//! either direction. A cut link behaves like an unplugged cable: nothing responds, and bytes are held back until the
//! link is restored.

use std::collections::{HashMap, HashSet};
use std::net::SocketAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::tcp::{OwnedReadHalf, OwnedWriteHalf};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Semaphore, mpsc, watch};
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;

use crate::ports::ReservedPort;
use crate::sockets::find_connection_owner;

/// The most data in transit in one direction of a delayed connection. It allows 100 MiB/s at round trips of 300 ms.
const WINDOW_BYTES: u32 = 16 << 20;

/// A node ID.
type NodeId = u64;

/// The cut links, the slow links, and the node ID of each process.
#[derive(Default)]
struct LinkRules {
    cut: HashSet<(NodeId, NodeId)>,
    slow: HashMap<(NodeId, NodeId), Duration>,
    pids: HashMap<u32, NodeId>,
}

/// The simulated network of one cluster, with all links between its nodes.
pub struct SimulatedNetwork {
    plan: Arc<Mutex<LinkRules>>,
    changed: watch::Sender<u64>,
    proxies: Mutex<Vec<Proxy>>,
}

struct Proxy {
    port: ReservedPort,
    node: NodeId,
    _task: AbortOnDropHandle<()>,
}

impl SimulatedNetwork {
    /// Starts a proxy in front of each node's peer address.
    pub async fn with_proxies(nodes: &[(NodeId, SocketAddr)]) -> Self {
        let network = Self {
            plan: Arc::default(),
            changed: watch::Sender::new(0),
            proxies: Mutex::default(),
        };
        for &(node, upstream) in nodes {
            network.add_proxy(node, upstream).await;
        }
        network
    }

    /// Starts a proxy for a joining node.
    pub async fn add_proxy(&self, node: NodeId, upstream: SocketAddr) {
        let port = ReservedPort::reserve();
        let listener = TcpListener::bind(port.address())
            .await
            .expect("the reserved port is free");
        let links = InboundLinks {
            to: node,
            upstream,
            plan: Arc::clone(&self.plan),
            changed: self.changed.subscribe(),
        };
        let task = AbortOnDropHandle::new(tokio::spawn(links.serve(listener)));
        self.proxies().push(Proxy {
            port,
            node,
            _task: task,
        });
    }

    fn proxies(&self) -> MutexGuard<'_, Vec<Proxy>> {
        self.proxies.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the proxy address at which other nodes reach `node`.
    pub fn address(&self, node: NodeId) -> SocketAddr {
        let proxies = self.proxies();
        let proxy = proxies.iter().find(|proxy| proxy.node == node);
        proxy
            .expect("every node of the network should have a proxy")
            .port
            .address()
    }

    /// Records that process `pid` belongs to `node`. Call this every time the node starts.
    pub fn register_process(&self, node: NodeId, pid: u32) {
        self.update_rules(|plan| {
            plan.pids.retain(|_, id| *id != node);
            plan.pids.insert(pid, node);
        });
    }

    /// Returns the node that a process belongs to.
    pub fn node_for_pid(&self, pid: u32) -> Option<NodeId> {
        let plan = self.plan.lock().unwrap_or_else(PoisonError::into_inner);
        plan.pids.get(&pid).copied()
    }

    /// Cuts a node off from all others, in both directions.
    pub fn isolate(&self, node: NodeId) {
        let others: Vec<NodeId> = self
            .proxies()
            .iter()
            .map(|proxy| proxy.node)
            .filter(|id| *id != node)
            .collect();
        self.update_rules(|plan| {
            for other in others {
                plan.cut.insert((node, other));
                plan.cut.insert((other, node));
            }
        });
    }

    /// Cuts one direction: connections that `from` opens to `to` carry neither requests nor responses.
    pub fn cut_link(&self, from: NodeId, to: NodeId) {
        self.update_rules(|plan| {
            plan.cut.insert((from, to));
        });
    }

    /// Cuts the link between two nodes in both directions.
    pub fn cut_between(&self, one: NodeId, other: NodeId) {
        self.cut_link(one, other);
        self.cut_link(other, one);
    }

    /// Gives every link this round-trip time.
    pub fn set_round_trip(&self, round_trip: Duration) {
        let nodes: Vec<NodeId> = self.proxies().iter().map(|proxy| proxy.node).collect();
        for from in &nodes {
            for to in nodes.iter().filter(|to| *to != from) {
                self.delay_link(*from, *to, round_trip / 2);
            }
        }
    }

    /// Delays all data by `delay`, in both directions, on connections that `from` opens to `to`.
    pub fn delay_link(&self, from: NodeId, to: NodeId, delay: Duration) {
        self.update_rules(|plan| {
            plan.slow.insert((from, to), delay);
        });
    }

    /// Restores every link.
    pub fn heal(&self) {
        self.update_rules(|plan| {
            plan.cut.clear();
            plan.slow.clear();
        });
    }

    fn update_rules(&self, change: impl FnOnce(&mut LinkRules)) {
        change(&mut self.plan.lock().unwrap_or_else(PoisonError::into_inner));
        self.changed.send_modify(|revision| *revision += 1);
    }
}

#[derive(Clone)]
struct InboundLinks {
    to: NodeId,
    upstream: SocketAddr,
    plan: Arc<Mutex<LinkRules>>,
    changed: watch::Receiver<u64>,
}

impl InboundLinks {
    async fn serve(self, listener: TcpListener) {
        let mut open = Vec::new();
        loop {
            let Ok((stream, caller)) = listener.accept().await else {
                continue;
            };
            open.retain(|link: &AbortOnDropHandle<()>| !link.is_finished());
            open.push(AbortOnDropHandle::new(tokio::spawn(
                self.clone().proxy_connection(stream, caller),
            )));
        }
    }

    async fn proxy_connection(mut self, inbound: TcpStream, caller: SocketAddr) {
        // Look up the calling process on a blocking thread, because the lookup scans all of `/proc` and would delay
        // other links.
        let Ok(local_address) = inbound.local_addr() else {
            return;
        };
        let Ok(from) =
            tokio::task::spawn_blocking(move || find_connection_owner(caller, local_address)).await
        else {
            return;
        };
        self.wait_until_open(from).await;
        // If the node is down and refuses the connection, the proxy closes the client's connection too.
        let Ok(outbound) = TcpStream::connect(self.upstream).await else {
            return;
        };
        if inbound
            .set_nodelay(true)
            .and_then(|()| outbound.set_nodelay(true))
            .is_err()
        {
            return;
        }
        let (inbound_read, inbound_write) = inbound.into_split();
        let (outbound_read, outbound_write) = outbound.into_split();
        let mut back = self.clone();
        tokio::select! {
            () = self.forward_bytes(from, inbound_read, outbound_write) => {}
            () = back.forward_bytes(from, outbound_read, inbound_write) => {}
        }
    }

    /// Copies one direction of a connection. Reading continues while earlier chunks wait, so delays do not add up.
    async fn forward_bytes(&mut self, from: Option<u32>, mut read: OwnedReadHalf, mut write: OwnedWriteHalf) {
        let window = &Semaphore::new(WINDOW_BYTES as usize);
        let (sender, mut in_transit) = mpsc::unbounded_channel();
        let reading = async move {
            let mut buffer = vec![0; 64 * 1024];
            while let Ok(count @ 1..) = read.read(&mut buffer).await {
                self.wait_until_open(from).await;
                let arrival = self.link_delay(from).map(|delay| Instant::now() + delay);
                // Without a delay, a chunk takes the whole window, so that a node that stops reading blocks its peer.
                let bytes = arrival.and(u32::try_from(count).ok()).unwrap_or(WINDOW_BYTES);
                let space = window.acquire_many(bytes).await;
                if sender.send((arrival, buffer[..count].to_vec(), space)).is_err() {
                    break;
                }
            }
            Ok(())
        };
        let writing = async {
            while let Some((arrival, chunk, _space)) = in_transit.recv().await {
                if let Some(arrival) = arrival {
                    tokio::time::sleep_until(arrival).await;
                }
                write.write_all(&chunk).await?;
            }
            std::io::Result::Ok(())
        };
        // A failed write ends the connection, as the end of the input does.
        drop(tokio::try_join!(reading, writing));
    }

    fn link_delay(&self, from: Option<u32>) -> Option<Duration> {
        let plan = self.plan.lock().unwrap_or_else(PoisonError::into_inner);
        let from = plan.pids.get(&from?)?;
        plan.slow.get(&(*from, self.to)).copied()
    }

    /// Waits until the link from process `from` is not cut. The process's node is looked up on every check, because a
    /// process may connect before it is registered as a node.
    async fn wait_until_open(&mut self, from: Option<u32>) {
        let plan = Arc::clone(&self.plan);
        let to = self.to;
        let cut = || {
            let plan = plan.lock().unwrap_or_else(PoisonError::into_inner);
            let from = from.and_then(|pid| plan.pids.get(&pid));
            from.is_some_and(|from| plan.cut.contains(&(*from, to)))
        };
        // An error means that the `SimulatedNetwork`, which owns the channel's sender, has been dropped. Ignore it,
        // because the wait should end in that case too.
        drop(self.changed.wait_for(|_| !cut()).await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::eventually::{assert_holds_for, eventually};

    /// Echoes every byte.
    async fn echo(listener: TcpListener) {
        loop {
            let (mut stream, _) = listener.accept().await.unwrap();
            tokio::spawn(async move {
                let (mut read, mut write) = stream.split();
                tokio::io::copy(&mut read, &mut write).await
            });
        }
    }

    #[tokio::test]
    async fn cut_link_holds_data_until_healed() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let network = SimulatedNetwork::with_proxies(&[(1, listener.local_addr().unwrap())]).await;
        tokio::spawn(echo(listener));
        network.register_process(2, std::process::id());
        let mut stream = TcpStream::connect(network.address(1)).await.unwrap();
        let mut response = [0; 1];
        stream.write_all(b"a").await.unwrap();
        stream.read_exact(&mut response).await.unwrap();
        assert_eq!(&response, b"a");

        network.cut_link(2, 1);
        stream.write_all(b"b").await.unwrap();
        let mut second = TcpStream::connect(network.address(1)).await.unwrap();
        second.write_all(b"c").await.unwrap();
        assert_holds_for("nothing comes through", Duration::from_millis(200), || async {
            let mut peeked = [0; 1];
            match stream
                .try_read(&mut peeked)
                .or_else(|_| second.try_read(&mut peeked))
            {
                Ok(count) => Err(format!("{count} bytes came")),
                Err(_) => Ok(()),
            }
        })
        .await;
        network.heal();

        stream.read_exact(&mut response).await.unwrap();
        assert_eq!(&response, b"b");
        second.read_exact(&mut response).await.unwrap();
        assert_eq!(&response, b"c");
    }

    #[tokio::test]
    async fn delays_do_not_add_up() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let network = SimulatedNetwork::with_proxies(&[(1, listener.local_addr().unwrap())]).await;
        tokio::spawn(echo(listener));
        network.register_process(2, std::process::id());
        let delay = Duration::from_millis(250);
        network.delay_link(2, 1, delay);
        let mut stream = TcpStream::connect(network.address(1)).await.unwrap();
        let mut chunks = vec![0; 128 * 64 * 1024];

        let began = Instant::now();
        stream.write_all(&chunks).await.unwrap();
        stream.read_exact(&mut chunks).await.unwrap();

        let elapsed = began.elapsed();
        assert!((2 * delay..128 * delay).contains(&elapsed), "{elapsed:?}");
    }

    #[tokio::test]
    async fn cut_does_not_affect_other_links() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let network = SimulatedNetwork::with_proxies(&[(1, listener.local_addr().unwrap())]).await;
        tokio::spawn(echo(listener));
        network.register_process(3, std::process::id());

        network.cut_link(2, 1);

        let mut stream = TcpStream::connect(network.address(1)).await.unwrap();
        stream.write_all(b"a").await.unwrap();
        eventually("it comes through", Duration::from_secs(10), || async {
            let mut peeked = [0; 1];
            stream
                .try_read(&mut peeked)
                .map(drop)
                .map_err(|error| error.to_string())
        })
        .await;
    }
}
