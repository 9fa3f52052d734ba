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
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;

use crate::ports::Port;
use crate::sockets::process_at;

/// A node ID.
type Id = u64;

/// The cut links, the slow links, and the node ID of each process.
#[derive(Default)]
struct Plan {
    cut: HashSet<(Id, Id)>,
    slow: HashMap<(Id, Id), Duration>,
    pids: HashMap<u32, Id>,
}

/// The simulated network of one cluster, with all links between its nodes.
pub struct Network {
    plan: Arc<Mutex<Plan>>,
    changed: watch::Sender<u64>,
    proxies: Mutex<Vec<Proxy>>,
}

struct Proxy {
    port: Port,
    node: Id,
    _task: AbortOnDropHandle<()>,
}

impl Network {
    /// Starts a proxy in front of each node's peer address.
    pub async fn before(nodes: &[(Id, SocketAddr)]) -> Self {
        let network = Self {
            plan: Arc::default(),
            changed: watch::Sender::new(0),
            proxies: Mutex::default(),
        };
        for &(node, behind) in nodes {
            network.add(node, behind).await;
        }
        network
    }

    /// Starts a proxy for a joining node.
    pub async fn add(&self, node: Id, behind: SocketAddr) {
        let port = Port::reserve();
        let listener = TcpListener::bind(port.address())
            .await
            .expect("the reserved port is free");
        let links = Links {
            to: node,
            behind,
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
    pub fn address(&self, node: Id) -> SocketAddr {
        let proxies = self.proxies();
        let proxy = proxies.iter().find(|proxy| proxy.node == node);
        proxy
            .expect("every node of the network should have a proxy")
            .port
            .address()
    }

    /// Records that process `pid` belongs to `node`. Call this every time the node starts.
    pub fn is(&self, node: Id, pid: u32) {
        self.change(|plan| {
            plan.pids.retain(|_, id| *id != node);
            plan.pids.insert(pid, node);
        });
    }

    /// Returns the node that a process belongs to.
    pub fn node_of(&self, pid: u32) -> Option<Id> {
        let plan = self.plan.lock().unwrap_or_else(PoisonError::into_inner);
        plan.pids.get(&pid).copied()
    }

    /// Cuts a node off from all others, in both directions.
    pub fn isolate(&self, node: Id) {
        let others: Vec<Id> = self
            .proxies()
            .iter()
            .map(|proxy| proxy.node)
            .filter(|id| *id != node)
            .collect();
        self.change(|plan| {
            for other in others {
                plan.cut.insert((node, other));
                plan.cut.insert((other, node));
            }
        });
    }

    /// Cuts one direction: connections that `from` opens to `to` carry neither requests nor responses.
    pub fn cut(&self, from: Id, to: Id) {
        self.change(|plan| {
            plan.cut.insert((from, to));
        });
    }

    /// Delays each chunk of data by `by`, in both directions, on connections that `from` opens to `to`.
    pub fn slow(&self, from: Id, to: Id, by: Duration) {
        self.change(|plan| {
            plan.slow.insert((from, to), by);
        });
    }

    /// Restores every link.
    pub fn heal(&self) {
        self.change(|plan| {
            plan.cut.clear();
            plan.slow.clear();
        });
    }

    fn change(&self, change: impl FnOnce(&mut Plan)) {
        change(&mut self.plan.lock().unwrap_or_else(PoisonError::into_inner));
        self.changed.send_modify(|revision| *revision += 1);
    }
}

#[derive(Clone)]
struct Links {
    to: Id,
    behind: SocketAddr,
    plan: Arc<Mutex<Plan>>,
    changed: watch::Receiver<u64>,
}

impl Links {
    async fn serve(self, listener: TcpListener) {
        let mut open = Vec::new();
        loop {
            let Ok((stream, caller)) = listener.accept().await else {
                continue;
            };
            open.retain(|link: &AbortOnDropHandle<()>| !link.is_finished());
            open.push(AbortOnDropHandle::new(tokio::spawn(
                self.clone().carry(stream, caller),
            )));
        }
    }

    async fn carry(mut self, near: TcpStream, caller: SocketAddr) {
        // Look up the calling process on a blocking thread, because the lookup scans all of `/proc` and would delay
        // other links.
        let Ok(here) = near.local_addr() else {
            return;
        };
        let Ok(from) = tokio::task::spawn_blocking(move || process_at(caller, here)).await else {
            return;
        };
        self.open(from).await;
        // If the node is down and refuses the connection, the proxy closes the client's connection too.
        let Ok(far) = TcpStream::connect(self.behind).await else {
            return;
        };
        if near
            .set_nodelay(true)
            .and_then(|()| far.set_nodelay(true))
            .is_err()
        {
            return;
        }
        let (near_read, near_write) = near.into_split();
        let (far_read, far_write) = far.into_split();
        let mut back = self.clone();
        tokio::select! {
            () = self.pump(from, near_read, far_write) => {}
            () = back.pump(from, far_read, near_write) => {}
        }
    }

    async fn pump(&mut self, from: Option<u32>, mut read: OwnedReadHalf, mut write: OwnedWriteHalf) {
        let mut buffer = vec![0; 64 * 1024];
        loop {
            let Ok(count @ 1..) = read.read(&mut buffer).await else {
                return;
            };
            self.open(from).await;
            if let Some(by) = self.slowed(from) {
                tokio::time::sleep(by).await;
            }
            if write.write_all(&buffer[..count]).await.is_err() {
                return;
            }
        }
    }

    fn slowed(&self, from: Option<u32>) -> Option<Duration> {
        let plan = self.plan.lock().unwrap_or_else(PoisonError::into_inner);
        let from = plan.pids.get(&from?)?;
        plan.slow.get(&(*from, self.to)).copied()
    }

    /// Waits until the link from process `from` is not cut. The process's node is looked up on every check, because a
    /// process may connect before it is registered as a node.
    async fn open(&mut self, from: Option<u32>) {
        let (plan, to) = (Arc::clone(&self.plan), self.to);
        let cut = || {
            let plan = plan.lock().unwrap_or_else(PoisonError::into_inner);
            let from = from.and_then(|pid| plan.pids.get(&pid));
            from.is_some_and(|from| plan.cut.contains(&(*from, to)))
        };
        // An error means that the `Network`, which owns the channel's sender, has been dropped. Ignore it, because the
        // wait should end in that case too.
        drop(self.changed.wait_for(|_| !cut()).await);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::eventually::{eventually, throughout};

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
    async fn a_cut_link_carries_nothing_and_loses_nothing() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let network = Network::before(&[(1, listener.local_addr().unwrap())]).await;
        tokio::spawn(echo(listener));
        network.is(2, std::process::id());
        let mut stream = TcpStream::connect(network.address(1)).await.unwrap();
        let mut answer = [0; 1];
        stream.write_all(b"a").await.unwrap();
        stream.read_exact(&mut answer).await.unwrap();
        assert_eq!(&answer, b"a");

        network.cut(2, 1);
        stream.write_all(b"b").await.unwrap();
        let mut second = TcpStream::connect(network.address(1)).await.unwrap();
        second.write_all(b"c").await.unwrap();
        throughout("nothing comes through", Duration::from_millis(200), || async {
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

        stream.read_exact(&mut answer).await.unwrap();
        assert_eq!(&answer, b"b");
        second.read_exact(&mut answer).await.unwrap();
        assert_eq!(&answer, b"c");
    }

    #[tokio::test]
    async fn another_s_link_is_not_cut() {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let network = Network::before(&[(1, listener.local_addr().unwrap())]).await;
        tokio::spawn(echo(listener));
        network.is(3, std::process::id());

        network.cut(2, 1);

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
