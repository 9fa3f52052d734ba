//! Version numbers for the format of the replicated data. A command upgrades the cluster to the next format once all
//! members can read that format. Until then, no command that needs the new format may enter the log, because an older
//! node would stop when it reached that command.
//!
//! Invariant: formats 1 to 3 are released and frozen. Every addition to what is stored or replicated, even a field
//! or a new value of a setting, must require format 4.

use crate::ids::{DestinationId, RouteId, TenantId};

/// The format of the first release.
pub const FORMAT_V1: u32 = 1;
/// The second format. It adds event ids that are never reused, longer ids of tenants, destinations and routes,
/// membership changes, API keys, indexes of events and failed attempts, and destination types other than webhooks.
pub const FORMAT_V2: u32 = 2;
/// The third format, released in 0.2.0. Its additions include event types, portal settings, tenant profiles,
/// recoveries, backfills, the issuer, trace contexts, and more destination settings.
pub const FORMAT_V3: u32 = 3;
/// The fourth format, used since 0.3.0. It stores events by era, and compares the nodes' states in slices.
pub const FORMAT_V4: u32 = 4;
/// The newest format that this version reads. It also reads all older ones.
pub const NEWEST: u32 = FORMAT_V4;

/// The length limit of an id in the first format.
const V1_NAME_BYTES_MAX: usize = 64;

macro_rules! name_format {
    ($($type:ty),+) => {
        $(impl $type {
            /// Returns the oldest data format that allows this id.
            pub fn format(&self) -> u32 {
                required_for_name(self.as_str())
            }
        })+
    };
}

name_format!(TenantId, DestinationId, RouteId);

/// Returns the oldest data format that allows `name` as the id of a tenant, destination or route.
pub fn required_for_name(name: &str) -> u32 {
    let first = |b: u8| b.is_ascii_lowercase() || b.is_ascii_digit() || b == b'-';
    if name.len() <= V1_NAME_BYTES_MAX && name.bytes().all(first) {
        FORMAT_V1
    } else {
        FORMAT_V2
    }
}
