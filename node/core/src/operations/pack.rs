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
struct CommandSize {
    bytes: usize,
    deliveries: usize,
}

/// One command and the positions of its events.
#[derive(Debug)]
pub(crate) struct PackedCommand {
    /// The positions of the command's events in the caller's list, in order.
    pub(crate) indexes: Vec<usize>,
    /// The command.
    pub(crate) command: AcceptEvents,
}

/// Packs events, each with its position in the caller's list.
pub(crate) fn pack_events_into_commands(events: Vec<(usize, Partition, NewEvent)>) -> Vec<PackedCommand> {
    let mut open: BTreeMap<Partition, (PackedCommand, CommandSize)> = BTreeMap::new();
    let mut full = Vec::new();
    for (index, partition, event) in events {
        let current = open.remove(&partition);
        let (mut packed, load) = match current {
            Some((packed, load)) if is_within_limits(&packed, load.with_event(&event)) => (packed, load),
            current => {
                full.extend(current.map(|(packed, _)| packed));
                (empty_command(partition), CommandSize::default())
            }
        };
        let load = load.with_event(&event);
        packed.indexes.push(index);
        packed.command.events.push(event);
        open.insert(partition, (packed, load));
    }
    full.extend(open.into_values().map(|(packed, _)| packed));
    full
}

fn empty_command(partition: Partition) -> PackedCommand {
    PackedCommand {
        indexes: Vec::new(),
        command: AcceptEvents {
            partition,
            events: Vec::new(),
        },
    }
}

impl CommandSize {
    fn with_event(self, event: &NewEvent) -> Self {
        Self {
            bytes: self.bytes + estimate_size(event),
            deliveries: self.deliveries + event.destinations.len(),
        }
    }
}

fn is_within_limits(packed: &PackedCommand, load: CommandSize) -> bool {
    packed.indexes.len() < limits::COMMAND_EVENTS_MAX
        && load.bytes <= limits::ENTRY_BYTES_TARGET
        && load.deliveries <= limits::COMMAND_DELIVERIES_MAX
}

fn estimate_size(event: &NewEvent) -> usize {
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
    fn groups_by_partition_in_input_order() {
        let events = [5, 3, 5, 3, 5]
            .into_iter()
            .enumerate()
            .map(|(index, number)| (index, partition(number), event(1)))
            .collect();

        let packed = pack_events_into_commands(events);

        let shape: Vec<(u16, Vec<usize>)> = packed
            .into_iter()
            .map(|packed| (packed.command.partition.number(), packed.indexes))
            .collect();
        assert_eq!(shape, [(3, vec![1, 3]), (5, vec![0, 2, 4])]);
    }

    #[test]
    fn splits_commands_at_entry_size_limit() {
        let sizes = [400_000, 400_000, 400_000, limits::PAYLOAD_BYTES_HARD_MAX, 1];
        let events = sizes
            .into_iter()
            .enumerate()
            .map(|(index, bytes)| (index, partition(1), event(bytes)))
            .collect();

        let packed = pack_events_into_commands(events);

        assert_eq!(packed_indexes(packed), [vec![0, 1], vec![2], vec![3], vec![4]]);
    }

    #[test]
    fn splits_commands_at_delivery_limit() {
        let routes = [1500, 548, 1, 4000, 1];
        let events = routes
            .into_iter()
            .enumerate()
            .map(|(index, routes)| {
                let mut event = event(1);
                event.destinations = (1..=routes).map(DestinationNo).collect();
                (index, partition(1), event)
            })
            .collect();

        let packed = pack_events_into_commands(events);

        assert_eq!(packed_indexes(packed), [vec![0, 1], vec![2], vec![3], vec![4]]);
    }

    fn packed_indexes(packed: Vec<PackedCommand>) -> Vec<Vec<usize>> {
        packed.into_iter().map(|packed| packed.indexes).collect()
    }
}
