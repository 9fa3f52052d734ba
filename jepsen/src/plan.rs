//! Defines a run's tenants and destinations, the behaviour of their receivers, and the event types.

/// The tenants.
pub const TENANTS: [&str; 3] = ["acme", "globex", "initech"];

/// The types of the published events.
pub const EVENT_TYPES: [&str; 4] = ["order.paid", "order.sent", "invoice.sent", "refund.made"];

/// The type of a few additional events, which table receivers reject.
pub const UNFIT: &str = "order.legacy";

/// The number of retries per delivery. It is exhausted only if a receiver responds too late for minutes.
pub const RETRIES: usize = 50;

/// How a receiver behaves when no fault affects it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Habit {
    /// It accepts every event.
    Takes,
    /// It responds with 503 to the first request for one in four events.
    Hesitates,
    /// It permanently rejects one in four events, and accepts them when they are replayed.
    Refuses,
    /// It is a table that accepts batches. It rejects a whole batch if one event has the type [`UNFIT`].
    Inserts,
}

/// A destination that every tenant has.
#[derive(Clone, Copy, Debug)]
pub struct Place {
    /// The destination's ID.
    pub destination: &'static str,
    /// The first segments of the event types that are routed to it.
    pub families: &'static [&'static str],
    /// How its receiver behaves.
    pub habit: Habit,
    /// The delays before the first retries, in seconds. The last one repeats. All are short, so that a run can finish.
    pub waits: &'static [u64],
}

impl Place {
    /// Returns the destination type.
    pub fn kind(&self) -> &'static str {
        match self.habit {
            Habit::Takes | Habit::Hesitates | Habit::Refuses => "webhook",
            Habit::Inserts => "clickhouse",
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
pub const PLACES: [Place; 5] = [
    Place {
        destination: ORDERS,
        families: &["order"],
        habit: Habit::Takes,
        waits: &[1],
    },
    Place {
        destination: LEDGER,
        families: &["order", "invoice"],
        habit: Habit::Takes,
        waits: &[1],
    },
    // These retries become due while a partitioned node still knows of them but is no longer allowed to send them.
    Place {
        destination: "invoices",
        families: &["invoice"],
        habit: Habit::Hesitates,
        waits: &[8, 1],
    },
    Place {
        destination: REFUNDS,
        families: &["refund"],
        habit: Habit::Refuses,
        waits: &[1],
    },
    Place {
        destination: WAREHOUSE,
        families: &["order", "invoice", "refund"],
        habit: Habit::Inserts,
        waits: &[1],
    },
];

/// Returns the destinations that every node supports. An older version may support only webhooks.
pub fn places(two_versions: bool) -> Vec<Place> {
    let mut places = PLACES.to_vec();
    places.retain(|place| !two_versions || place.kind() == "webhook");
    places
}

/// Whether events of this type are routed to a destination with these families.
pub fn is_routed<S: AsRef<str>>(event_type: &str, families: &[S]) -> bool {
    let family = event_type.split('.').next();
    families.iter().any(|one| Some(one.as_ref()) == family)
}
