//! A connection to RabbitMQ with its one channel, and the resource alarms that block it.
//!
//! Invariant: a dropped connection's socket is closed soon, even if the server never responds again.

use std::net::{Shutdown, SocketAddr, TcpStream};
use std::os::fd::AsFd as _;
use std::time::Duration;

use lapin::options::ConfirmSelectOptions;
use lapin::uri::{AMQPAuthority, AMQPQueryString, AMQPUri, AMQPUserInfo, SASLMechanism};
use lapin::{AsyncTcpStream, Channel, ConnectionProperties, Error};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::sleep;
use tokio_util::sync::{CancellationToken, DropGuard};

use crate::net::idle::ConnectionExpiry;

/// The heartbeat timeout.
const HEARTBEAT_SECS: u16 = 30;
/// How long the driver has to close a connection gracefully before the socket is shut down. The driver itself would
/// wait forever for a server that does not respond.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(2);
/// How often a blocked connection's state is checked.
const BLOCKED_POLL: Duration = Duration::from_millis(100);

/// A connection, which closes when it is dropped.
pub(super) struct AmqpConnection {
    pub(super) expiry: ConnectionExpiry,
    /// The channel, which is in confirm mode.
    pub(super) channel: Channel,
    pub(super) remote: String,
    connection: lapin::Connection,
    _close_on_drop: DropGuard,
}

/// Tracks a destination's connections that RabbitMQ has blocked because of a resource alarm (low memory or disk space).
/// No new connection is opened while any is blocked. RabbitMQ tells a connection about the alarm only after that
/// connection has published, so each new connection would publish the same messages again.
#[derive(Default)]
pub(super) struct ResourceAlarmTracker(watch::Sender<()>);

impl AmqpConnection {
    /// Connects and logs in through a loopback port of the node's relay. The relay adds TLS on the way to the server.
    pub(super) async fn open(
        relay: SocketAddr,
        remote: String,
        userinfo: AMQPUserInfo,
        mechanism: SASLMechanism,
        vhost: String,
    ) -> Result<Self, Error> {
        let uri = AMQPUri {
            authority: AMQPAuthority {
                userinfo,
                ..AMQPAuthority::default()
            },
            vhost,
            query: AMQPQueryString {
                heartbeat: Some(HEARTBEAT_SECS),
                auth_mechanism: Some(mechanism),
                ..AMQPQueryString::default()
            },
            ..AMQPUri::default()
        };
        let dropped = CancellationToken::new();
        let tasks = Handle::current();
        let close_on_drop = dropped.clone().drop_guard();
        let properties = ConnectionProperties::default().with_connection_name("pushrail".into());
        let runtime = lapin::runtime::default_runtime()?;
        let connector = lapin::Connection::connector(
            uri,
            runtime,
            async move |_, runtime| {
                let stream = AsyncTcpStream::connect(&runtime, relay).await?;
                if let AsyncTcpStream::Plain(plain) = &stream {
                    let socket = TcpStream::from(plain.get_ref().as_fd().try_clone_to_owned()?);
                    socket.set_nodelay(true)?;
                    tasks.spawn(shut_down_after_drop(socket, dropped.clone()));
                }
                Ok(stream)
            },
            properties,
        );
        let connection = connector.await?;
        let channel = connection.create_channel().await?;
        channel.confirm_select(ConfirmSelectOptions::default()).await?;
        Ok(Self {
            expiry: ConnectionExpiry::from_now(),
            channel,
            remote,
            connection,
            _close_on_drop: close_on_drop,
        })
    }

    pub(super) fn is_open(&self) -> bool {
        self.channel.status().connected() && self.connection.status().connected()
    }

    pub(super) fn is_blocked(&self) -> bool {
        self.connection.status().connected() && self.connection.status().blocked()
    }
}

impl ResourceAlarmTracker {
    /// Keeps a blocked connection until the server unblocks or closes it.
    pub(super) fn watch_blocked_connection(&self, connection: AmqpConnection) {
        let blocked = self.0.subscribe();
        tokio::spawn(async move {
            while connection.is_blocked() {
                sleep(BLOCKED_POLL).await;
            }
            drop(blocked);
        });
    }

    /// Waits until no connection is blocked.
    pub(super) async fn wait_until_cleared(&self) {
        self.0.closed().await;
    }
}

async fn shut_down_after_drop(socket: TcpStream, dropped: CancellationToken) {
    dropped.cancelled().await;
    sleep(CLOSE_TIMEOUT).await;
    // This fails if the driver has already closed the connection.
    socket.shutdown(Shutdown::Both).ok();
}
