//! Reserves loopback ports, so that concurrent test processes never pick the same one. To reserve a port, a process
//! binds an abstract Unix socket that is named after the port. Such a socket leaves no file behind, and is released
//! when its process exits. All ports are below the ephemeral range, so that an outgoing connection cannot take a port
//! after it is reserved and before it is used.

use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::ops::RangeInclusive;
use std::os::linux::net::SocketAddrExt as _;
use std::os::unix::net;

/// Ports are reserved from `FIRST` to `LAST`. This range is below the default ephemeral ports (32768 and up) and above
/// the ports that services usually use.
const FIRST: u16 = 18_000;
const LAST: u16 = 32_000;
/// The port numbers that appear in the test data saved from released versions of Pushrail. `ReservedPort::reserve`
/// never picks them.
const FIXED: RangeInclusive<u16> = 24_010..=24_032;
/// The receiver's port in the test data saved from released versions of Pushrail. The destinations in that data send to
/// this port. `ReservedPort::reserve` never picks it.
pub const RELEASED_RECEIVER: u16 = 21_080;

/// A reserved port on 127.0.0.1. No other test harness uses the port until this value is dropped.
#[derive(Debug)]
pub struct ReservedPort {
    number: u16,
    _lock: Option<net::UnixDatagram>,
}

impl ReservedPort {
    /// Reserves a free port.
    ///
    /// # Panics
    /// Panics if every port is taken.
    pub fn reserve() -> Self {
        let width = LAST - FIRST;
        let start = rand::random_range(0..width);
        for step in 0..width {
            let number = FIRST + (start + step) % width;
            if is_fixed(number) {
                continue;
            }
            // Order: bind the port's abstract socket name before checking that the port is free, so that two processes
            // cannot both find it free.
            let held = lock_port(number);
            if held.is_ok() && try_bind(number).is_ok() {
                return Self {
                    number,
                    _lock: held.ok(),
                };
            }
        }
        panic!("there is no free port between {FIRST} and {LAST}");
    }

    /// Reserves the port `number`, which must be one of the fixed ports that [`ReservedPort::reserve`] never returns.
    ///
    /// # Panics
    /// Panics if the port is not a fixed one or is already reserved.
    pub fn reserve_fixed(number: u16) -> Self {
        assert!(
            is_fixed(number),
            "port {number} is not a fixed port; only the ports in the test data saved from released versions can be \
             reserved by number"
        );
        let held = lock_port(number)
            .unwrap_or_else(|error| panic!("port {number} is held by another test harness: {error}"));
        Self {
            number,
            _lock: Some(held),
        }
    }

    /// Wraps a port that another process has reserved on behalf of this process.
    pub fn from_reserved(number: u16) -> Self {
        Self { number, _lock: None }
    }

    /// Returns the port's loopback address.
    pub fn address(&self) -> SocketAddr {
        SocketAddr::from((Ipv4Addr::LOCALHOST, self.number))
    }
}

/// Checks that a port is free, without listening on it. A child process that another thread is starting briefly
/// inherits the socket, and a listening one would block the port meanwhile.
fn try_bind(number: u16) -> io::Result<()> {
    let socket = tokio::net::TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind((Ipv4Addr::LOCALHOST, number).into())
}

fn is_fixed(number: u16) -> bool {
    FIXED.contains(&number) || number == RELEASED_RECEIVER
}

/// Binds the port's abstract socket name, which is unique on the machine.
fn lock_port(number: u16) -> io::Result<net::UnixDatagram> {
    let name = net::SocketAddr::from_abstract_name(format!("pushrail-port-{number}"))?;
    net::UnixDatagram::bind_addr(&name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reserved_ports_are_unique() {
        let held: Vec<ReservedPort> = (0..50).map(|_| ReservedPort::reserve()).collect();

        let mut numbers: Vec<u16> = held.iter().map(|port| port.number).collect();
        numbers.sort_unstable();
        numbers.dedup();

        assert_eq!(numbers.len(), 50);
        assert!(numbers.iter().all(|number| *number < 32_768));
    }
}
