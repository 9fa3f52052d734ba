//! Finds free ports on loopback.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};

/// The start of the range that is searched for free ports. The range is below the kernel's ephemeral ports, so that an
/// outgoing connection cannot take a chosen port before a node binds it.
const FIRST_PORT: u16 = 10_000;
const LAST_PORT: u16 = 18_000;

/// Too few ports are free.
#[derive(Debug, thiserror::Error)]
#[error(
    "too few ports between {FIRST_PORT} and {LAST_PORT} are free on 127.0.0.1; stop programs that use them"
)]
pub struct NoFreePortError;

/// A loopback address.
pub fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

/// Returns `count` different ports that are not in use.
pub fn find_free(count: usize) -> Result<Vec<u16>, NoFreePortError> {
    let start = rand::random_range(FIRST_PORT..LAST_PORT);
    let all = (start..LAST_PORT).chain(FIRST_PORT..start);
    let found: Vec<u16> = all
        .filter(|port| TcpListener::bind(loopback(*port)).is_ok())
        .take(count)
        .collect();
    (found.len() == count).then_some(found).ok_or(NoFreePortError)
}
