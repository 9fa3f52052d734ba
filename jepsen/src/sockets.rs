//! Finds the process at the other end of a loopback connection, using the kernel's socket table and each process's file
//! descriptors. This lets a proxy cut a single link, and lets a receiver identify the sending node.

use std::collections::HashMap;
use std::fs;
use std::net::SocketAddr;
use std::sync::{Arc, Condvar, Mutex, PoisonError};

/// The maximum number of times that `/proc` is scanned to find the process behind one connection. The kernel's socket
/// table can change while it is read, so a single scan may miss a connection.
const SCANS_MAX: usize = 20;

/// The inode that the kernel's socket table shows for a socket that was closed or whose process has exited.
const CLOSED_INODE: &str = "0";

/// Runs one scan of `/proc` at a time, and shares the result with all callers that were waiting when the scan began.
/// Otherwise, hundreds of new connections would start as many concurrent scans, and clients would time out.
static SCANNER: ProcScanner = ProcScanner {
    state: Mutex::new(ScanState {
        started: 0,
        ended: 0,
        last: None,
    }),
    ended: Condvar::new(),
};

/// Returns the process that holds the `local` end of the connection from `local` to `remote`, or `None` if none is
/// visible.
///
/// Both addresses are needed, because a port can have several connections. This scans much of `/proc`, so call it on a
/// thread that may block.
pub fn find_connection_owner(local: SocketAddr, remote: SocketAddr) -> Option<u32> {
    let ends = (format_proc_address(local)?, format_proc_address(remote)?);
    for _ in 0..SCANS_MAX {
        let snapshot = SCANNER.next_snapshot();
        match snapshot.sockets.get(&ends).map(String::as_str) {
            Some(CLOSED_INODE) => return None,
            Some(inode) => {
                if let Some(pid) = snapshot.owners.get(&format!("socket:[{inode}]")) {
                    return Some(*pid);
                }
            }
            None => {}
        }
    }
    None
}

/// Coordinates the scans of `/proc`, so that concurrent callers share one scan.
struct ProcScanner {
    state: Mutex<ScanState>,
    ended: Condvar,
}

struct ScanState {
    started: u64,
    ended: u64,
    last: Option<Arc<SocketSnapshot>>,
}

impl ProcScanner {
    /// Returns the result of a scan of `/proc` that starts after this function is called. A caller waits for at most
    /// two scans, no matter how many other callers there are. With a plain lock, a caller could wait for so long that
    /// its client would time out and reconnect, and the new connection would need yet another lookup.
    fn next_snapshot(&self) -> Arc<SocketSnapshot> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let target = state.started + 1;
        loop {
            match &state.last {
                Some(last) if state.ended >= target => return Arc::clone(last),
                _ if state.started > state.ended => {
                    state = self.ended.wait(state).unwrap_or_else(PoisonError::into_inner);
                }
                _ => {
                    state.started += 1;
                    drop(state);
                    let snapshot = Arc::new(SocketSnapshot::capture());
                    state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
                    state.ended += 1;
                    state.last = Some(snapshot);
                    self.ended.notify_all();
                }
            }
        }
    }
}

/// A snapshot of all connections and their processes.
struct SocketSnapshot {
    /// The inode of each connection's socket, keyed by the socket's local and remote address.
    sockets: HashMap<(String, String), String>,
    owners: HashMap<String, u32>,
}

impl SocketSnapshot {
    fn capture() -> Self {
        let table = fs::read_to_string("/proc/net/tcp").unwrap_or_default();
        let sockets = table.lines().skip(1).filter_map(|line| {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let [_, local, remote, .., inode] = fields.get(..10)? else {
                return None;
            };
            Some((((*local).to_owned(), (*remote).to_owned()), (*inode).to_owned()))
        });
        Self {
            sockets: sockets.collect(),
            owners: socket_owners(),
        }
    }
}

fn format_proc_address(address: SocketAddr) -> Option<String> {
    let SocketAddr::V4(address) = address else {
        return None;
    };
    let ip = u32::from_le_bytes(address.ip().octets());
    Some(format!("{ip:08X}:{:04X}", address.port()))
}

/// Returns the process that holds each socket. The keys are the targets of the links in `/proc/PID/fd`, such as
/// `socket:[1234]`.
fn socket_owners() -> HashMap<String, u32> {
    let mut owners = HashMap::new();
    for entry in fs::read_dir("/proc").into_iter().flatten().flatten() {
        let Some(pid) = entry.file_name().to_str().and_then(|name| name.parse().ok()) else {
            continue;
        };
        for file in fs::read_dir(entry.path().join("fd"))
            .into_iter()
            .flatten()
            .flatten()
        {
            let target = fs::read_link(file.path()).ok();
            if let Some(name) = target.as_deref().and_then(|target| target.to_str())
                && name.starts_with("socket:")
            {
                owners.insert(name.to_owned(), pid);
            }
        }
    }
    owners
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn finds_process_that_opened_connection() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let _caller = TcpStream::connect(listener.local_addr().unwrap()).unwrap();

        let (accepted, caller) = listener.accept().unwrap();

        assert_eq!(
            find_connection_owner(caller, accepted.local_addr().unwrap()),
            Some(std::process::id())
        );
    }
}
