//! Packs events into commands. Each command holds events from a single partition and is small enough to apply quickly.
//! The order of events within a partition is preserved.

use pushrail_machine::command::AcceptEvents;

use std::collections::BTreeMap;

use pushrail_model::event::NewEvent;
use pushrail_model::limits;
use pushrail_model::shard::Partition;

/// The estimated size of an event apart from its payload and routing decisions. It covers names, hashes and framing.
const ENVELOPE_BYTES: usize = 512;
/// The maximum size of a private event's key, including its recipients.
const WORKING_KEY_BYTES: usize = 640;
/// Bytes of one routing decision.
const DECISION_BYTES: usize = 12;

/// The size of a command so far.
#[derive(Clone, Copy, Debug, Default)]
struct Load {
    bytes: usize,
    deliveries: usize,
}

/// One command and the positions of its events.
#[derive(Debug)]
pub(crate) struct Packed {
    /// The positions of the command's events in the caller's list, in order.
    pub(crate) places: Vec<usize>,
    /// The command.
    pub(crate) command: AcceptEvents,
}

/// Packs events, each with its position in the caller's list.
pub(crate) fn pack(events: Vec<(usize, Partition, NewEvent)>) -> Vec<Packed> {
    let mut open: BTreeMap<Partition, (Packed, Load)> = BTreeMap::new();
    let mut full = Vec::new();
    for (place, partition, event) in events {
        let begun = open.remove(&partition);
        let (mut packed, load) = match begun {
            Some((packed, load)) if fits(&packed, load.with(&event)) => (packed, load),
            begun => {
                full.extend(begun.map(|(packed, _)| packed));
                (empty(partition), Load::default())
            }
        };
        let load = load.with(&event);
        packed.places.push(place);
        packed.command.events.push(event);
        open.insert(partition, (packed, load));
    }
    full.extend(open.into_values().map(|(packed, _)| packed));
    full
}

fn empty(partition: Partition) -> Packed {
    Packed {
        places: Vec::new(),
        command: AcceptEvents {
            partition,
            events: Vec::new(),
        },
    }
}

impl Load {
    fn with(self, event: &NewEvent) -> Self {
        Self {
            bytes: self.bytes + size(event),
            deliveries: self.deliveries + event.destinations.len(),
        }
    }
}

fn fits(packed: &Packed, load: Load) -> bool {
    packed.places.len() < limits::COMMAND_EVENTS_MAX
        && load.bytes <= limits::ENTRY_BYTES_TARGET
        && load.deliveries <= limits::COMMAND_DELIVERIES_MAX
}

fn size(event: &NewEvent) -> usize {
    let key = event
        .idempotency
        .as_ref()
        .map_or(0, |idempotency| idempotency.key.len());
    event.payload.bytes.len()
        + key
        + event.event_type.as_str().len()
        + event.content_type.len()
        + event
            .details
            .attributes
            .iter()
            .map(|(name, value)| name.len() + value.len() + 8)
            .sum::<usize>()
        + event.details.trace.as_ref().map_or(0, |trace| trace.state.len())
        + event.decisions.len() * DECISION_BYTES
        + event.filter_errors.iter().map(String::len).sum::<usize>()
        + event.working_key.as_ref().map_or(0, |_| WORKING_KEY_BYTES)
        + ENVELOPE_BYTES
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use pushrail_model::ids::{DestinationNo, LogIndex, NodeId, TenantNo};
    use pushrail_model::payload::Payload;

    use super::*;

    fn event(bytes: usize) -> NewEvent {
        NewEvent {
            tenant: TenantNo(1),
            event_type: "a".parse().unwrap(),
            content_type: String::new(),
            payload: Payload {
                bytes: Bytes::from(vec![0; bytes]),
                ..Payload::default()
            },
            idempotency: None,
            routing_revision: LogIndex(1),
            decisions: Vec::new(),
            destinations: Vec::new(),
            received_by: NodeId(1),
            details: Default::default(),
            filter_errors: Vec::new(),
            working_key: None,
        }
    }

    fn partition(number: u16) -> Partition {
        Partition::new(number).unwrap()
    }

    #[test]
    fn a_command_holds_one_partition_in_the_callers_order() {
        let events = [5, 3, 5, 3, 5]
            .into_iter()
            .enumerate()
            .map(|(place, number)| (place, partition(number), event(1)))
            .collect();

        let packed = pack(events);

        let shape: Vec<(u16, Vec<usize>)> = packed
            .into_iter()
            .map(|packed| (packed.command.partition.number(), packed.places))
            .collect();
        assert_eq!(shape, [(3, vec![1, 3]), (5, vec![0, 2, 4])]);
    }

    #[test]
    fn no_command_is_larger_than_an_entry_should_be_unless_one_event_is() {
        let sizes = [400_000, 400_000, 400_000, limits::PAYLOAD_BYTES_HARD_MAX, 1];
        let events = sizes
            .into_iter()
            .enumerate()
            .map(|(place, bytes)| (place, partition(1), event(bytes)))
            .collect();

        let packed = pack(events);

        assert_eq!(places(packed), [vec![0, 1], vec![2], vec![3], vec![4]]);
    }

    #[test]
    fn no_command_makes_more_deliveries_than_are_short_work_unless_one_event_does() {
        let routes = [1500, 548, 1, 4000, 1];
        let events = routes
            .into_iter()
            .enumerate()
            .map(|(place, routes)| {
                let mut event = event(1);
                event.destinations = (1..=routes).map(DestinationNo).collect();
                (place, partition(1), event)
            })
            .collect();

        let packed = pack(events);

        assert_eq!(places(packed), [vec![0, 1], vec![2], vec![3], vec![4]]);
    }

    fn places(packed: Vec<Packed>) -> Vec<Vec<usize>> {
        packed.into_iter().map(|packed| packed.places).collect()
    }
}
