//! The family of destinations that take events as messages of a queue or a stream.

use tokio::time::Instant;
use url::Url;

use crate::settings::form::Form;
use crate::spec::{Field, Presence};

pub mod kafka;
pub mod nats;
pub mod rabbitmq;
pub mod sqs;

/// What a message holds.
const CONTENT: Field = Field {
    name: "content",
    form: Form::Choice(&["payload", "envelope"]),
    presence: Presence::Default("payload"),
    docs: "The payload, byte for byte; or a line of JSON with the event's id, type, time, tenant and attributes, and the \
           payload in it.",
    example: "envelope",
};

/// Servers in their order, each with until when it has time to let us in: its share of what is left, so that one that hangs
/// leaves some to the next.
fn in_turn(servers: &[Url], until: Instant) -> impl Iterator<Item = (&Url, Instant)> {
    let turns = (1..=u32::try_from(servers.len()).unwrap_or(u32::MAX)).rev();
    servers.iter().zip(turns).map(move |(server, turns)| {
        let now = Instant::now();
        (server, now + until.saturating_duration_since(now) / turns)
    })
}
