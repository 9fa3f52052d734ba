//! Finds free ports on loopback.

use std::net::{Ipv4Addr, SocketAddr, TcpListener};

/// Below the ports for outgoing connections, which could take one before it is used.
const FIRST_PORT: u16 = 10_000;
const LAST_PORT: u16 = 18_000;

/// Too few ports are free.
#[derive(Debug, thiserror::Error)]
#[error("no port of 127.0.0.1 between {FIRST_PORT} and {LAST_PORT} is free: end what listens there")]
pub struct NoPort;

/// A loopback address.
pub fn loopback(port: u16) -> SocketAddr {
    SocketAddr::from((Ipv4Addr::LOCALHOST, port))
}

/// Returns so many different ports on which nothing listens.
pub fn free(count: usize) -> Result<Vec<u16>, NoPort> {
    let start = rand::random_range(FIRST_PORT..LAST_PORT);
    let all = (start..LAST_PORT).chain(FIRST_PORT..start);
    let found: Vec<u16> = all
        .filter(|port| TcpListener::bind(loopback(*port)).is_ok())
        .take(count)
        .collect();
    (found.len() == count).then_some(found).ok_or(NoPort)
}
