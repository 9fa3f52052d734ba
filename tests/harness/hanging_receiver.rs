//! A receiver that accepts every connection and never responds. It needs almost no resources, so it does not disturb
//! measurements.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use tokio::io::AsyncReadExt as _;
use tokio::net::TcpListener;
use tokio_util::task::AbortOnDropHandle;

use crate::ports::ReservedPort;

#[derive(Default)]
struct ConnectionCounts {
    accepted: AtomicUsize,
    open: AtomicUsize,
}

/// A receiver that accepts connections and never responds.
pub struct HangingReceiver {
    port: ReservedPort,
    counts: Arc<ConnectionCounts>,
    _task: AbortOnDropHandle<()>,
}

impl HangingReceiver {
    /// Starts a receiver with its own port.
    pub async fn start() -> Self {
        let port = ReservedPort::reserve();
        let listener = TcpListener::bind(port.address())
            .await
            .expect("the reserved port is free");
        let counts = Arc::new(ConnectionCounts::default());
        let task = tokio::spawn(accept_connections(listener, Arc::clone(&counts)));
        Self {
            port,
            counts,
            _task: AbortOnDropHandle::new(task),
        }
    }

    /// The receiver's address.
    pub fn address(&self) -> SocketAddr {
        self.port.address()
    }

    /// The receiver's URL.
    pub fn url(&self) -> String {
        format!("http://{}/silent", self.address())
    }

    /// The number of connections so far.
    pub fn accepted_connections(&self) -> usize {
        self.counts.accepted.load(Ordering::SeqCst)
    }

    /// The number of open connections.
    pub fn open_connections(&self) -> usize {
        self.counts.open.load(Ordering::SeqCst)
    }
}

async fn accept_connections(listener: TcpListener, counts: Arc<ConnectionCounts>) {
    loop {
        let Ok((mut stream, _)) = listener.accept().await else {
            continue;
        };
        counts.accepted.fetch_add(1, Ordering::SeqCst);
        counts.open.fetch_add(1, Ordering::SeqCst);
        let counts = Arc::clone(&counts);
        tokio::spawn(async move {
            let mut buffer = [0; 4096];
            // Read and discard data until the client disconnects.
            while stream.read(&mut buffer).await.is_ok_and(|count| count > 0) {}
            counts.open.fetch_sub(1, Ordering::SeqCst);
        });
    }
}
