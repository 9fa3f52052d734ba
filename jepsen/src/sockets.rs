//! Finds the process at the other end of a loopback connection, using the kernel's socket table and each process's file
//! descriptors. This lets a proxy cut a single link, and lets a receiver identify the sending node.

use std::collections::HashMap;
use std::fs;
use std::net::SocketAddr;
use std::sync::{Arc, Condvar, Mutex, PoisonError};

/// The maximum number of times that `/proc` is scanned to find the process behind one connection. The kernel's socket
/// table can change while it is read, so a single scan may miss a connection.
const LOOKS: usize = 20;

/// The inode that the kernel's socket table shows for a socket that was closed or whose process has exited.
const LEFT: &str = "0";

/// Runs one scan of `/proc` at a time, and shares the result with all callers that were waiting when the scan began.
/// Otherwise, hundreds of new connections would start as many concurrent scans, and clients would time out.
static LOOKS_TAKEN: Looks = Looks {
    state: Mutex::new(State {
        begun: 0,
        ended: 0,
        last: None,
    }),
    ended: Condvar::new(),
};

/// Returns the process that holds the `near` end of the connection from `near` to `far`, or `None` if none is visible.
///
/// Both addresses are needed, because a port can have several connections. This scans much of `/proc`, so call it on a
/// thread that may block.
pub fn process_at(near: SocketAddr, far: SocketAddr) -> Option<u32> {
    let ends = (in_the_table(near)?, in_the_table(far)?);
    for _ in 0..LOOKS {
        let look = LOOKS_TAKEN.next();
        match look.sockets.get(&ends).map(String::as_str) {
            Some(LEFT) => return None,
            Some(inode) => {
                if let Some(pid) = look.holders.get(&format!("socket:[{inode}]")) {
                    return Some(*pid);
                }
            }
            None => {}
        }
    }
    None
}

/// Coordinates the scans of `/proc`, so that concurrent callers share one scan.
struct Looks {
    state: Mutex<State>,
    ended: Condvar,
}

struct State {
    begun: u64,
    ended: u64,
    last: Option<Arc<Look>>,
}

impl Looks {
    /// Returns the result of a scan of `/proc` that starts after this function is called. A caller waits for at most
    /// two scans, no matter how many other callers there are. With a plain lock, a caller could wait for so long that
    /// its client would time out and reconnect, and the new connection would need yet another lookup.
    fn next(&self) -> Arc<Look> {
        let mut state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        let wanted = state.begun + 1;
        loop {
            match &state.last {
                Some(last) if state.ended >= wanted => return Arc::clone(last),
                _ if state.begun > state.ended => {
                    state = self.ended.wait(state).unwrap_or_else(PoisonError::into_inner);
                }
                _ => {
                    state.begun += 1;
                    drop(state);
                    let look = Arc::new(Look::take());
                    state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
                    state.ended += 1;
                    state.last = Some(look);
                    self.ended.notify_all();
                }
            }
        }
    }
}

/// A snapshot of all connections and their processes.
struct Look {
    /// The inode of each connection's socket, keyed by the socket's local and remote address.
    sockets: HashMap<(String, String), String>,
    holders: HashMap<String, u32>,
}

impl Look {
    fn take() -> Self {
        let table = fs::read_to_string("/proc/net/tcp").unwrap_or_default();
        let sockets = table.lines().skip(1).filter_map(|line| {
            let fields: Vec<&str> = line.split_whitespace().collect();
            let [_, near, far, .., inode] = fields.get(..10)? else {
                return None;
            };
            Some((((*near).to_owned(), (*far).to_owned()), (*inode).to_owned()))
        });
        Self {
            sockets: sockets.collect(),
            holders: holders(),
        }
    }
}

fn in_the_table(address: SocketAddr) -> Option<String> {
    let SocketAddr::V4(address) = address else {
        return None;
    };
    let ip = u32::from_le_bytes(address.ip().octets());
    Some(format!("{ip:08X}:{:04X}", address.port()))
}

/// Returns the process that holds each socket. The keys are the targets of the links in `/proc/PID/fd`, such as
/// `socket:[1234]`.
fn holders() -> HashMap<String, u32> {
    let mut holders = HashMap::new();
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
                holders.insert(name.to_owned(), pid);
            }
        }
    }
    holders
}

#[cfg(test)]
mod tests {
    use std::net::{TcpListener, TcpStream};

    use super::*;

    #[test]
    fn a_connection_is_traced_to_the_process_that_made_it() {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let _caller = TcpStream::connect(listener.local_addr().unwrap()).unwrap();

        let (accepted, caller) = listener.accept().unwrap();

        assert_eq!(
            process_at(caller, accepted.local_addr().unwrap()),
            Some(std::process::id())
        );
    }
}
