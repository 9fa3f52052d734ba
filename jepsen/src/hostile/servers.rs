//! Database and broker servers whose responses are meant to crash or exhaust a driver.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use serde_json::json;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::watch;
use tokio::task::{JoinHandle, JoinSet};

use crate::hostile::mongodb;
use crate::ports::ReservedPort;

/// The number of nesting levels in the responses that are meant to overflow a driver's stack.
pub(super) const DEPTH: usize = 10_000;

/// The protocol that a mock server speaks, and how it responds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerBehavior {
    /// A MongoDB server that confirms every insert.
    MongoHealthy,
    /// A MongoDB server that withholds its responses to inserts until the test switches it to another behaviour.
    MongoWaiting,
    /// A MongoDB server that responds to an insert with a deeply nested document.
    MongoNested,
    /// A MongoDB server that claims to be the primary of a replica set with these other members.
    MongoMembers(Vec<String>),
    /// A PostgreSQL server that responds to the startup message with an endless error.
    PostgresEndless,
    /// A MySQL server that sends an endless packet as its greeting.
    MySqlEndless,
    /// A RabbitMQ server that sends a deeply nested table in its greeting.
    RabbitNested,
}

/// A mock server on a loopback port. The server stops when this value is dropped.
pub struct HostileServer {
    port: ReservedPort,
    behavior: watch::Sender<ServerBehavior>,
    counts: Arc<RequestCounts>,
    task: JoinHandle<()>,
}

/// A server's request counters.
#[derive(Default)]
pub struct RequestCounts {
    /// Connections that were opened.
    pub connections: AtomicUsize,
    /// MongoDB inserts that arrived.
    pub inserts: AtomicUsize,
}

impl ServerBehavior {
    /// The behaviours that attack the driver. An attempt to deliver to such a server must fail.
    pub const HOSTILE: [Self; 4] = [
        Self::MongoNested,
        Self::PostgresEndless,
        Self::MySqlEndless,
        Self::RabbitNested,
    ];
}

impl HostileServer {
    /// Starts a server.
    pub async fn start(behavior: ServerBehavior) -> io::Result<Self> {
        let port = ReservedPort::reserve();
        let listener = TcpListener::bind(port.address()).await?;
        let (behavior, current) = watch::channel(behavior);
        let counts = Arc::<RequestCounts>::default();
        let counting = Arc::clone(&counts);
        let task = tokio::spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((stream, _)) = listener.accept().await {
                counting.connections.fetch_add(1, Ordering::Relaxed);
                connections.spawn(serve(stream, current.clone(), Arc::clone(&counting)));
            }
        });
        Ok(Self {
            port,
            behavior,
            counts,
            task,
        })
    }

    /// Returns the server's address.
    pub fn address(&self) -> SocketAddr {
        self.port.address()
    }

    /// Changes the server's behaviour. The change also affects connections that are already open.
    pub fn set_behavior(&self, behavior: ServerBehavior) {
        self.behavior.send_replace(behavior);
    }

    /// Returns the server's counters.
    pub fn counts(&self) -> &RequestCounts {
        &self.counts
    }

    /// Returns the type, settings and credential of a destination for this server. `options` is appended to the URL.
    pub fn destination_config(&self, options: &str) -> (&'static str, String, &'static str) {
        let login = r#"{"user":"pushrail","password":"secret"}"#;
        let (kind, scheme, path, target, credential) = match *self.behavior.borrow() {
            ServerBehavior::PostgresEndless => ("postgres", "postgres", "x?sslmode=disable", "table", login),
            ServerBehavior::MySqlEndless => ("mysql", "mysql", "x?ssl-mode=DISABLED", "table", login),
            ServerBehavior::RabbitNested => ("rabbitmq", "amqp", "x", "exchange", login),
            ServerBehavior::MongoHealthy
            | ServerBehavior::MongoWaiting
            | ServerBehavior::MongoNested
            | ServerBehavior::MongoMembers(_) => ("mongodb", "mongodb", "x", "collection", ""),
        };
        let url = format!("{scheme}://{}/{path}{options}", self.address());
        (
            kind,
            json!({ "url": url, target: "events" }).to_string(),
            credential,
        )
    }
}

impl Drop for HostileServer {
    fn drop(&mut self) {
        self.task.abort();
    }
}

async fn serve(
    mut stream: TcpStream,
    behavior: watch::Receiver<ServerBehavior>,
    counts: Arc<RequestCounts>,
) -> io::Result<()> {
    let current = behavior.borrow().clone();
    match current {
        ServerBehavior::PostgresEndless => {
            stream.write_all(b"E\x7f\xff\xff\xff").await?;
            let chunk = vec![b'M'; 1 << 20];
            loop {
                stream.write_all(&chunk).await?;
            }
        }
        ServerBehavior::MySqlEndless => {
            // In MySQL's protocol, a packet of the maximum length continues in the next packet, so this message never
            // ends.
            let chunk = vec![10; 0xff_ffff];
            for sequence in (0..=u8::MAX).cycle() {
                stream.write_all(&[0xff, 0xff, 0xff, sequence]).await?;
                stream.write_all(&chunk).await?;
            }
            Ok(())
        }
        ServerBehavior::RabbitNested => {
            stream.read_exact(&mut [0; 8]).await?;
            stream.write_all(&nested_connection_start()).await?;
            tokio::io::copy(&mut stream, &mut tokio::io::sink())
                .await
                .map(drop)
        }
        ServerBehavior::MongoHealthy
        | ServerBehavior::MongoWaiting
        | ServerBehavior::MongoNested
        | ServerBehavior::MongoMembers(_) => mongodb::serve(stream, behavior, &counts).await,
    }
}

/// Returns an AMQP 0-9-1 `connection.start` frame whose server properties are deeply nested tables.
fn nested_connection_start() -> Vec<u8> {
    let length = |bytes: usize| u32::try_from(bytes).unwrap_or(u32::MAX).to_be_bytes();
    let mut method = vec![0, 10, 0, 10, 0, 9];
    for level in (1..=DEPTH).rev() {
        method.extend(length(7 * level));
        method.extend(b"\x01aF");
    }
    method.extend(b"\0\0\0\0\0\0\0\x05PLAIN\0\0\0\x05en_US");
    [&[1, 0, 0][..], &length(method.len()), &method, &[0xce]].concat()
}
