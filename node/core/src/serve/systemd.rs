//! Reports the process's status to systemd using the `sd_notify` protocol.

use std::ffi::OsStr;
use std::io;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::ffi::OsStrExt as _;
use std::os::unix::net::{SocketAddr, UnixDatagram};
use std::time::Duration;

/// The timeout for a notification, so that a supervisor that does not read its socket cannot block the node.
const SEND_TIMEOUT: Duration = Duration::from_secs(5);

/// Sends `state` to the socket that `NOTIFY_SOCKET` names, if it names one.
pub(super) fn notify(state: &str) {
    let socket = std::env::var_os("NOTIFY_SOCKET").filter(|socket| !socket.is_empty());
    if let Some(Err(error)) = socket.map(|socket| send(&socket, state)) {
        tracing::warn!(%error, state, "failed to notify systemd (NOTIFY_SOCKET)");
    }
}

fn send(socket: &OsStr, state: &str) -> io::Result<usize> {
    let address = match socket.as_bytes().strip_prefix(b"@") {
        Some(name) => SocketAddr::from_abstract_name(name)?,
        None => SocketAddr::from_pathname(socket)?,
    };
    let sender = UnixDatagram::unbound()?;
    sender.set_write_timeout(Some(SEND_TIMEOUT))?;
    sender.send_to_addr(state.as_bytes(), &address)
}
