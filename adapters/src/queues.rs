//! The destination types that send events as messages to a queue or a stream.

use tokio::time::Instant;
use url::Url;

use crate::settings::value_type::ValueType;
use crate::spec::{FieldRequirement, FieldSpec};

pub mod kafka;
pub mod nats;
pub mod rabbitmq;
mod servers;
pub mod sqs;

/// If an attribute's name is a reserved header name, the attribute is sent in a message header with this prefix. The
/// prefixed name cannot collide with another attribute, because attribute names never contain `~`.
const RESERVED_PREFIX: &str = "attribute~";

/// The setting that selects a message's body.
const CONTENT: FieldSpec = FieldSpec {
    name: "content",
    form: ValueType::Choice(&["payload", "envelope"]),
    presence: FieldRequirement::Default("payload"),
    docs: "The message's body. `payload` sends the payload, byte for byte. `envelope` sends a line of JSON with the \
           payload and the event's id, type, time, tenant and attributes.",
    example: "envelope",
};

/// Yields each server with a deadline for its login. Each gets an equal share of the remaining time, so a server that
/// hangs leaves time for the next.
fn servers_with_login_deadlines(servers: &[Url], until: Instant) -> impl Iterator<Item = (&Url, Instant)> {
    let remaining = (1..=u32::try_from(servers.len()).unwrap_or(u32::MAX)).rev();
    servers.iter().zip(remaining).map(move |(server, remaining)| {
        let now = Instant::now();
        (server, now + until.saturating_duration_since(now) / remaining)
    })
}
