//! Requests on settings that are known: for nodes that must read an object before they can ask for its change.

use bytes::Bytes;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::time::Span;

use crate::command::PutDestination;
use crate::requests;
use crate::store::{Read, StoreError};

pub use crate::requests::{Act, Asked, Object};

/// A request that was carried out.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remembered {
    /// Of what it said; see [`creation_content`] and [`rotation_content`].
    pub content_hash: u128,
    /// Whether the object that it led to is still there.
    pub stands: bool,
}

/// What is remembered of a request; `None`: nothing.
pub fn remembered(read: &dyn Read, asked: &Asked<'_>) -> Result<Option<Remembered>, StoreError> {
    let Some(known) = requests::known(read, asked)? else {
        return Ok(None);
    };
    Ok(Some(Remembered {
        content_hash: known.content_hash,
        stands: requests::exists(read, asked, &known.led)?,
    }))
}

/// What makes a creation of a destination the one it is. Credentials are left out: a node may have made each.
pub fn creation_content(command: &PutDestination) -> u128 {
    requests::content_hash(&PutDestination {
        spec: DestinationSpec {
            credential: Bytes::new(),
            ..command.spec.clone()
        },
        request_id: String::new(),
        actor: None,
        ..command.clone()
    })
}

/// What makes a rotation the one it is. The credential is no part of it: a node may have made each.
pub fn rotation_content(overlap: Span) -> u128 {
    u128::from(overlap.0)
}
