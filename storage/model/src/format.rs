//! The formats of the replicated data. A cluster's format is raised by a command, once all its members can read the next
//! one; until then no command that needs the next one may enter the log, since an older node would stop at it.

use crate::ids::{DestinationId, RouteId, TenantId};

/// What the first release wrote.
pub const FIRST: u32 = 1;
/// Event ids that are never given twice, longer ids of tenants, destinations and routes, members that change, keys for the
/// API, indexes of events and failed attempts, and other kinds of destinations than webhooks.
pub const SECOND: u32 = 2;
/// Destination settings and values that nodes of the second format reject.
pub const THIRD: u32 = 3;
/// The newest format that this version reads: it reads all up to this one.
pub const NEWEST: u32 = THIRD;

/// Bytes of an id in the first format.
const FIRST_NAME_BYTES_MAX: usize = 64;

macro_rules! name_format {
    ($($type:ty),+) => {
        $(impl $type {
            /// The oldest format that has such an id.
            pub fn format(&self) -> u32 {
                format_of_name(self.as_str())
            }
        })+
    };
}

name_format!(TenantId, DestinationId, RouteId);

/// The oldest format that has such an id.
pub fn format_of_name(name: &str) -> u32 {
    let first = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    if name.len() <= FIRST_NAME_BYTES_MAX && name.bytes().all(first) {
        FIRST
    } else {
        SECOND
    }
}
