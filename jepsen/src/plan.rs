//! Defines a run's tenants and destinations, the behaviour of their receivers, and the event types.

/// The tenants.
pub const TENANTS: [&str; 3] = ["acme", "globex", "initech"];

/// The types of the published events.
pub const EVENT_TYPES: [&str; 4] = ["order.paid", "order.sent", "invoice.sent", "refund.made"];

/// An event type that is rejected by the receivers that act as database tables. A small share of the published events
/// has this type.
pub const REJECTED_EVENT_TYPE: &str = "order.legacy";

/// The maximum number of retries per delivery. A delivery runs out of retries only if its receiver's responses keep
/// timing out for several minutes.
pub const RETRIES: usize = 50;

/// How a receiver behaves when no fault affects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReceiverBehavior {
    /// The receiver accepts every event.
    Accepts,
    /// For one in four events, the receiver responds to the first request with 503.
    FailsSomeOnce,
    /// The receiver permanently rejects one in four events, but accepts those events when they are replayed.
    RejectsSome,
    /// The receiver is a table that accepts batches. It rejects a whole batch if any event in the batch has the type
    /// [`REJECTED_EVENT_TYPE`].
    Inserts,
}

/// A destination that every tenant has.
#[derive(Clone, Copy, Debug)]
pub struct DestinationSpec {
    /// The destination's ID.
    pub destination: &'static str,
    /// The first segments of the event types that are routed to this destination, such as `order` for `order.paid`.
    pub families: &'static [&'static str],
    /// How the destination's receiver behaves.
    pub behavior: ReceiverBehavior,
    /// The delays before the first retries, in seconds. The last delay is used for all later retries. All delays are
    /// short, so that the deliveries finish within a run.
    pub retry_delays: &'static [u64],
}

impl DestinationSpec {
    /// Returns the destination type.
    pub fn kind(&self) -> &'static str {
        match self.behavior {
            ReceiverBehavior::Accepts | ReceiverBehavior::FailsSomeOnce | ReceiverBehavior::RejectsSome => {
                "webhook"
            }
            ReceiverBehavior::Inserts => "clickhouse",
        }
    }
}

/// A destination that accepts every event and is never reconfigured.
pub const ORDERS: &str = "orders";
/// A destination that is paused and resumed, and whose secret is rotated.
pub const LEDGER: &str = "ledger";
/// A destination that produces dead letters.
pub const REFUNDS: &str = "refunds";
/// A destination that gets every event in batches, and also produces dead letters.
pub const WAREHOUSE: &str = "warehouse";

/// The destinations of every tenant.
pub const DESTINATIONS: [DestinationSpec; 5] = [
    DestinationSpec {
        destination: ORDERS,
        families: &["order"],
        behavior: ReceiverBehavior::Accepts,
        retry_delays: &[1],
    },
    DestinationSpec {
        destination: LEDGER,
        families: &["order", "invoice"],
        behavior: ReceiverBehavior::Accepts,
        retry_delays: &[1],
    },
    // The first retry waits 8 s, so it can become due during a partition. This tests that a node that is cut off does
    // not send a retry that it had already scheduled.
    DestinationSpec {
        destination: "invoices",
        families: &["invoice"],
        behavior: ReceiverBehavior::FailsSomeOnce,
        retry_delays: &[8, 1],
    },
    DestinationSpec {
        destination: REFUNDS,
        families: &["refund"],
        behavior: ReceiverBehavior::RejectsSome,
        retry_delays: &[1],
    },
    DestinationSpec {
        destination: WAREHOUSE,
        families: &["order", "invoice", "refund"],
        behavior: ReceiverBehavior::Inserts,
        retry_delays: &[1],
    },
];

/// Returns the destinations to create for each tenant. If the run uses two versions of Pushrail, only webhooks are
/// returned, because the older version may not support any other destination type.
pub fn destination_specs(two_versions: bool) -> Vec<DestinationSpec> {
    let mut specs = DESTINATIONS.to_vec();
    specs.retain(|spec| !two_versions || spec.kind() == "webhook");
    specs
}

/// Returns whether an event of this type is routed to a destination with these `families`. That is the case if
/// `families` contains the type's first segment, such as `order` for `order.paid`.
pub fn is_routed<S: AsRef<str>>(event_type: &str, families: &[S]) -> bool {
    let family = event_type.split('.').next();
    families
        .iter()
        .any(|candidate| Some(candidate.as_ref()) == family)
}
