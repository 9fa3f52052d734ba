//! Finds free ports on loopback.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};

use crate::sandbox::SandboxError;

/// Below the ports for outgoing connections, which could take one before it is used.
const FIRST_PORT: u16 = 10_000;
const LAST_PORT: u16 = 18_000;

/// A loopback address.
pub(crate) fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

/// Returns so many different ports on which nothing listens.
pub(crate) fn free(count: usize) -> Result<Vec<u16>, SandboxError> {
    let start = rand::random_range(FIRST_PORT..LAST_PORT);
    let all = (start..LAST_PORT).chain(FIRST_PORT..start);
    let found: Vec<u16> = all
        .filter(|port| TcpListener::bind(loopback(*port)).is_ok())
        .take(count)
        .collect();
    (found.len() == count)
        .then_some(found)
        .ok_or(SandboxError::NoPort)
}
