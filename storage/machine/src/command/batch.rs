//! The structure of the log: an entry contains batches, and a batch contains commands.

use pushrail_model::ids::{BatchNumber, BootId, LogIndex, NodeId};
use pushrail_model::time::Timestamp;

use crate::codec::wire::{WireField, WireMessage};
use crate::codec::{DecodeError, proto};
use crate::command::Command;

/// A log entry: batches of commands with a timestamp.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The entry's index in the log.
    pub index: LogIndex,
    /// The term of the leader that proposed the entry.
    pub term: u64,
    /// The cluster time that the leader assigned.
    pub time: Timestamp,
    /// The batches that the nodes sent.
    pub batches: Vec<Batch>,
}

/// A numbered group of commands from one node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    /// The node that sent the batch.
    pub node: NodeId,
    /// Identifies the sender's current process. The number increases whenever the node restarts.
    pub boot: BootId,
    /// The number that the sender gave the batch.
    pub number: BatchNumber,
    /// The lowest batch number for which the sender still awaits a response. The state machine deletes its stored
    /// responses to this sender's earlier batches, and ignores those batches if they arrive again.
    pub lowest_open: BatchNumber,
    /// The commands.
    pub commands: Vec<Command>,
}

impl WireMessage for Batch {
    type Message = proto::Batch;

    fn to_wire(&self) -> proto::Batch {
        proto::Batch {
            node: self.node.to_field(),
            boot: self.boot.to_field(),
            number: self.number.to_field(),
            lowest_open: self.lowest_open.to_field(),
            commands: self.commands.iter().map(Command::to_wire).collect(),
        }
    }

    fn from_wire(message: proto::Batch) -> Result<Self, DecodeError> {
        let commands = message.commands.into_iter().enumerate();
        Ok(Self {
            node: NodeId(message.node),
            boot: BootId(message.boot),
            number: BatchNumber(message.number),
            lowest_open: BatchNumber(message.lowest_open),
            commands: commands
                .map(|(index, command)| match command.command {
                    Some(kind) => Command::from_kind(kind),
                    // prost decodes an unknown `oneof` variant as `None`, so this command comes from a newer version.
                    None => Err(DecodeError::UnknownCommand { index }),
                })
                .collect::<Result<_, _>>()?,
        })
    }
}
