//! The emails that tell a tenant's contacts about its destinations.
//!
//! Invariant: an email's content has only ids, numbers and fixed choices, so it cannot carry a payload or a response.

use crate::ids::TenantNo;
use crate::outcome::Cause;
use crate::shard::Partition;
use crate::time::{Span, Timestamp};

/// The maximum number of a tenant's contacts. A larger team can use a mailing list.
pub const CONTACTS_MAX: usize = 5;
/// The maximum number of messages on one topic that a tenant gets in 24 hours. Each topic has its own limit, so that
/// a destination that fails and recovers repeatedly cannot suppress a warning.
pub const DAILY_MESSAGES_MAX: usize = 10;
/// How long an email is retried. After that, its content is out of date.
pub const RETRY_WINDOW: Span = Span::DAY;
/// How long the record of an email is kept. It contains an address, so this is short.
pub const RECORD_RETENTION: Span = Span(7 * Span::DAY.0);

/// What an email reports.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EmailTopic {
    /// A destination is failing.
    Failing,
    /// A destination will be disabled if it keeps failing.
    DisableWarning,
    /// A destination has been disabled.
    Disabled,
    /// A destination has recovered.
    Recovered,
    /// A destination's dead letters are about to expire.
    DeadLettersExpiring,
}

impl EmailTopic {
    /// Whether a message on this topic makes an `earlier` one about the same destination untrue.
    pub fn contradicts(self, earlier: Self) -> bool {
        match self {
            Self::Failing | Self::DisableWarning => earlier == Self::Recovered,
            Self::Recovered => matches!(earlier, Self::Failing | Self::DisableWarning | Self::Disabled),
            Self::Disabled => matches!(earlier, Self::Recovered | Self::DisableWarning),
            Self::DeadLettersExpiring => false,
        }
    }
}

/// The facts that an email reports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EmailContent {
    /// What happened.
    pub topic: EmailTopic,
    /// The destination's id.
    pub destination: String,
    /// The cause of the last failure, if there was one.
    pub cause: Option<Cause>,
    /// The status code of the last failure, or 0.
    pub status: u16,
    /// The number of scheduled deliveries.
    pub waiting: u64,
    /// The number of dead letters.
    pub dead_letters: u64,
    /// When the destination is disabled, or when its first dead letter expires.
    pub deadline: Option<Timestamp>,
}

/// Identifies an email.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct EmailKey {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// When the email was queued.
    pub created: Timestamp,
    /// Distinguishes the tenant's emails that were queued at the same time.
    pub number: u32,
}

/// Whether an email has been sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EmailState {
    /// The email waits for its next attempt.
    Pending,
    /// The SMTP server accepted the email.
    Sent,
    /// The server rejected the email, or the retry window ended.
    Failed,
    /// The email no longer applied when it could have been sent.
    Cancelled,
}

/// The result of the attempts to send an email.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct EmailProgress {
    /// Whether the email has been sent.
    pub state: EmailState,
    /// When a pending email is due, or when any other reached its state.
    pub at: Timestamp,
    /// The number of attempts.
    pub attempts: u32,
    /// Why the last attempt failed, or empty.
    pub error: String,
}

/// One message to one contact.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Email {
    /// Identifies the reported occurrence. The emails to all contacts share it.
    pub occurrence: u64,
    /// The contact's address.
    pub address: String,
    /// The facts to report.
    pub content: EmailContent,
    /// Whether the tenant reached [`DAILY_MESSAGES_MAX`] with this message.
    pub reaches_limit: bool,
    /// The result of the attempts so far.
    pub progress: EmailProgress,
}
