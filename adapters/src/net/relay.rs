//! A local relay for drivers that cannot be given an existing connection. The driver connects to the relay in this
//! process, which forwards to the destination through [`crate::net::stream`], so the guard and the proxy still apply.

use std::net::{Ipv4Addr, SocketAddr};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use rand::RngExt as _;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, copy_bidirectional};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::{Instant, timeout};

use crate::adapter::Fault;
use crate::net::Failed;
use crate::net::stream::{Io, Streams, Tls};

/// How long a driver has to come for the connection that was made for it.
const FETCHED_WITHIN: Duration = Duration::from_secs(5);
/// Bytes of what a relay is told of names and passwords.
const TEXT_BYTES: usize = 255;

/// Opens a connection for a driver, which finds it at this address, once; and who is at its other end.
pub(crate) async fn connection(
    streams: &Streams,
    tls: Tls,
    host: &str,
    port: u16,
    until: Instant,
) -> Result<(SocketAddr, String), Failed> {
    let (far, remote) = streams.open_as(tls, host, port, until).await?;
    let listener = listen().await?;
    let address = listener.local_addr().map_err(own)?;
    tokio::spawn(async move {
        if let Ok(Ok((near, _))) = timeout(FETCHED_WITHIN, listener.accept()).await {
            // It ends as either end wants it to.
            join(near, far).await;
        }
    });
    Ok((address, remote))
}

/// A relay for drivers that dial several servers and can use a SOCKS proxy (RFC 1928). It ends with this.
pub(crate) struct Relay {
    pub(crate) address: SocketAddr,
    /// Without these nobody is served: others on this machine could reach the relay, too.
    pub(crate) user: String,
    pub(crate) password: String,
    last: Arc<Mutex<Last>>,
    task: tokio::task::JoinHandle<()>,
}

/// What came of the connections that were asked for.
#[derive(Default)]
struct Last {
    remote: String,
    failed: Option<Failed>,
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Relay {
    /// Serves from now on.
    pub(crate) async fn start(streams: Streams, tls: Tls) -> Result<Self, Failed> {
        let listener = listen().await?;
        let address = listener.local_addr().map_err(own)?;
        let [user, password] = [(); 2].map(|()| URL_SAFE_NO_PAD.encode(rand::rng().random::<[u8; 16]>()));
        let last = Arc::<Mutex<Last>>::default();
        let serving = Serving {
            streams,
            tls,
            user: user.clone(),
            password: password.clone(),
            last: Arc::clone(&last),
        };
        let serving = Arc::new(serving);
        let task = tokio::spawn(async move {
            while let Ok((near, _)) = listener.accept().await {
                let serving = Arc::clone(&serving);
                tokio::spawn(async move { serving.serve(near).await });
            }
        });
        Ok(Self {
            address,
            user,
            password,
            last,
            task,
        })
    }

    /// Who is at the other end of the newest connection.
    pub(crate) fn remote(&self) -> String {
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        last.remote.clone()
    }

    /// Why there is no connection: the driver itself only hears that there is none.
    pub(crate) fn take_failure(&self) -> Option<Failed> {
        let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
        last.failed.take()
    }
}

struct Serving {
    streams: Streams,
    tls: Tls,
    user: String,
    password: String,
    last: Arc<Mutex<Last>>,
}

impl Serving {
    async fn serve(&self, mut near: TcpStream) {
        let Ok(Some((host, port))) = self.asked(&mut near).await else {
            return;
        };
        let until = Instant::now() + self.streams.total_timeout;
        let opened = self.streams.open_as(self.tls, &host, port, until).await;
        let (far, reply) = {
            let mut last = self.last.lock().unwrap_or_else(PoisonError::into_inner);
            match opened {
                Ok((far, remote)) => {
                    (last.remote, last.failed) = (remote, None);
                    (Some(far), 0)
                }
                Err(failed) => {
                    last.failed = Some(failed);
                    (None, 1)
                }
            }
        };
        // The address that a driver is told is of no use to it.
        let said = near.write_all(&[5, reply, 0, 1, 0, 0, 0, 0, 0, 0]).await;
        if let (Some(far), Ok(())) = (far, said) {
            join(near, far).await;
        }
    }

    /// Whom the driver wants; `None`: it is none of ours.
    async fn asked(&self, near: &mut TcpStream) -> std::io::Result<Option<(String, u16)>> {
        let (_version, methods) = (near.read_u8().await?, near.read_u8().await?);
        let mut offered = vec![0; methods.into()];
        near.read_exact(&mut offered).await?;
        near.write_all(&[5, 2]).await?;
        let _version = near.read_u8().await?;
        let (user, password) = (text(near).await?, text(near).await?);
        let known = user == self.user.as_bytes() && password == self.password.as_bytes();
        near.write_all(&[1, u8::from(!known)]).await?;
        if !known {
            return Ok(None);
        }
        let mut head = [0; 4];
        near.read_exact(&mut head).await?;
        let host = match head {
            [5, 1, _, 1] => Ipv4Addr::from(near.read_u32().await?).to_string(),
            [5, 1, _, 4] => std::net::Ipv6Addr::from(near.read_u128().await?).to_string(),
            [5, 1, _, 3] => String::from_utf8_lossy(&text(near).await?).into_owned(),
            _ => return Ok(None),
        };
        Ok(Some((host, near.read_u16().await?)))
    }
}

async fn text(near: &mut TcpStream) -> std::io::Result<Vec<u8>> {
    let mut text = vec![0; usize::from(near.read_u8().await?).min(TEXT_BYTES)];
    near.read_exact(&mut text).await?;
    Ok(text)
}

async fn join(mut near: TcpStream, mut far: Box<dyn Io>) {
    near.set_nodelay(true).ok();
    copy_bidirectional(&mut near, &mut far).await.ok();
}

async fn listen() -> Result<TcpListener, Failed> {
    TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.map_err(own)
}

fn own(error: std::io::Error) -> Failed {
    Failed {
        fault: Fault::Connect,
        detail: format!("this node could not open a connection to itself: {error}"),
    }
}
