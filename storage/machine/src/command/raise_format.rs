//! `RaiseFormat` switches the cluster to a newer data format, which applies to all later commands.

use pushrail_model::response::Response;

use crate::codec::wire::WireMessage;
use crate::codec::{DecodeError, proto};
use crate::context::ApplyContext;
use crate::format;
use crate::store::StoreError;
use pushrail_model::format::NEWEST;

/// Raises the cluster's data format.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RaiseFormat {
    /// The new format. The command has no effect if the cluster has already reached it.
    pub format: u32,
}

impl WireMessage for RaiseFormat {
    type Message = proto::RaiseFormat;

    fn to_wire(&self) -> proto::RaiseFormat {
        proto::RaiseFormat { format: self.format }
    }

    fn from_wire(message: proto::RaiseFormat) -> Result<Self, DecodeError> {
        Ok(Self {
            format: check_supported(message.format)?,
        })
    }
}

/// Checks that this version of Pushrail supports the data format `format`. If not, the node must stop, because it could
/// not apply the following log entries correctly.
pub(super) fn check_supported(format: u32) -> Result<u32, DecodeError> {
    if format > NEWEST {
        return Err(DecodeError::Unknown {
            field: "the data format",
        });
    }
    Ok(format)
}

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &RaiseFormat,
) -> Result<Response, StoreError> {
    format::raise(context, command.format)?;
    Ok(Response::Done)
}
