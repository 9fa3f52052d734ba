//! Errors of calls: which nodes were tried, how each failed, and whether a write may have taken effect.

use std::fmt;

use tonic::Status;

use super::TlsProblem;
use crate::failure::Accepted;

/// One unsuccessful try at sending a call to a node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Try {
    /// The node's address.
    pub address: String,
    /// Why the try failed.
    pub why: String,
    /// The TLS problem, if that was the cause.
    pub tls: Option<TlsProblem>,
}

impl fmt::Display for Try {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.address, self.why)
    }
}

/// Why a call that was sent got no response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Lost {
    /// The connection broke.
    Connection,
    /// The time limit was reached.
    Time,
}

/// A call failed.
#[derive(Debug, thiserror::Error)]
pub enum ClientError {
    /// No address was given.
    #[error("no node address was given")]
    NoAddress,
    /// An address is invalid.
    #[error("invalid node address `{address}`: {why} (example: 127.0.0.1:7400)")]
    BadAddress {
        /// The address.
        address: String,
        /// Why it is invalid.
        why: String,
    },
    /// The CA certificates are invalid.
    #[error("the CA certificates are not valid PEM: {why}")]
    BadAuthorities {
        /// Why the certificates are invalid.
        why: String,
    },
    /// The request is too large for every node; nothing was sent.
    #[error("the request is {bytes} bytes, which exceeds the limit of {bytes_max} bytes")]
    TooLarge {
        /// The size of the request in bytes.
        bytes: usize,
        /// The maximum size of a request in bytes.
        bytes_max: usize,
    },
    /// The client could not connect to any node, so nothing was sent.
    #[error("no node can be reached ({})", format_tries(tried))]
    Unreachable {
        /// The failed tries, in order.
        tried: Vec<Try>,
    },
    /// The call was sent, but no node responded.
    #[error("no node responded ({})", format_tries(tried))]
    Unanswered {
        /// Why no response arrived, for the last try in which the call was actually sent.
        lost: Lost,
        /// Whether a write may have taken effect; `None` for a read.
        accepted: Option<Accepted>,
        /// The failed tries, in order.
        tried: Vec<Try>,
    },
    /// A node responded with an error.
    #[error("{address}: {}", status.message())]
    Refused {
        /// The node's address.
        address: String,
        /// The error; [`crate::failure`] reads its details.
        status: Box<Status>,
        /// Whether a write may have taken effect in any of the call's tries. It is `None` for a read.
        accepted: Option<Accepted>,
        /// The other failed tries.
        tried: Vec<Try>,
    },
}

impl ClientError {
    /// Returns the node's error, if a node responded.
    pub fn status(&self) -> Option<&Status> {
        match self {
            Self::Refused { status, .. } => Some(status),
            Self::NoAddress
            | Self::BadAddress { .. }
            | Self::BadAuthorities { .. }
            | Self::TooLarge { .. }
            | Self::Unreachable { .. }
            | Self::Unanswered { .. } => None,
        }
    }

    /// Returns the call's failed tries. If this error was returned by a node, the list omits the try that got this
    /// error.
    pub fn tried(&self) -> &[Try] {
        match self {
            Self::Refused { tried, .. } | Self::Unanswered { tried, .. } | Self::Unreachable { tried } => {
                tried
            }
            Self::NoAddress
            | Self::BadAddress { .. }
            | Self::BadAuthorities { .. }
            | Self::TooLarge { .. } => &[],
        }
    }

    /// Whether a write may have taken effect; `None` for a read.
    pub fn accepted(&self) -> Option<Accepted> {
        match self {
            Self::Refused { accepted, .. } | Self::Unanswered { accepted, .. } => *accepted,
            Self::NoAddress
            | Self::BadAddress { .. }
            | Self::BadAuthorities { .. }
            | Self::TooLarge { .. }
            | Self::Unreachable { .. } => Some(Accepted::No),
        }
    }

    /// Whether the call certainly had no effect.
    pub fn certainly_not_accepted(&self) -> bool {
        self.accepted() == Some(Accepted::No)
    }
}

fn format_tries(tried: &[Try]) -> String {
    let all: Vec<String> = tried.iter().map(ToString::to_string).collect();
    all.join("; ")
}
