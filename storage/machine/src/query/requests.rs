//! Looks up remembered requests that changed settings. A node uses this to recognise a repeat when it must read an
//! object before it can propose the change.

use bytes::Bytes;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::time::Span;

use crate::command::PutDestination;
use crate::requests;
use crate::store::{Read, StoreError};

pub use crate::requests::{Act, Asked, Object};

/// A request that was already applied.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Remembered {
    /// The hash of the request's content; see [`creation_content`] and [`rotation_content`].
    pub content_hash: u128,
    /// Whether the request's object still exists.
    pub stands: bool,
}

/// Returns what is remembered of a request, or `None` if it is unknown.
pub fn remembered(read: &dyn Read, asked: &Asked<'_>) -> Result<Option<Remembered>, StoreError> {
    let Some(known) = requests::known(read, asked)? else {
        return Ok(None);
    };
    Ok(Some(Remembered {
        content_hash: known.content_hash,
        stands: requests::exists(read, asked, &known.led)?,
    }))
}

/// Returns the content hash of a destination's creation. It excludes the credential, which a node may generate anew for
/// each repeat.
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

/// Returns the content hash of a rotation. It excludes the credential, which a node may generate anew for each repeat.
pub fn rotation_content(overlap: Span) -> u128 {
    u128::from(overlap.0)
}
