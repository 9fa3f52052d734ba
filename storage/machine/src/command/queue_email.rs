//! `QueueEmail` stores a pending email for each of a tenant's contacts, within the tenant's daily limit.

use std::collections::BTreeSet;

use pushrail_model::email::{DAILY_MESSAGES_MAX, Email, EmailContent, EmailKey, EmailProgress, EmailState};
use pushrail_model::ids::TenantNo;
use pushrail_model::response::Response;
use pushrail_model::shard::Partition;
use pushrail_model::time::Span;

use crate::codec::wire::message;
use crate::context::ApplyContext;
use crate::query;
use crate::store::StoreError;
use crate::tables::{self, emails};

/// Queues an email to each of a tenant's contacts.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct QueueEmail {
    /// The tenant's partition.
    pub partition: Partition,
    /// The tenant.
    pub tenant: TenantNo,
    /// Identifies the reported occurrence. For 24 hours, a command with the same key queues nothing.
    pub key: u64,
    /// The facts to report.
    pub content: EmailContent,
}

message!(
    QueueEmail = QueueEmail {
        partition,
        tenant,
        key,
        content
    }
);

pub(super) fn handle(
    context: &mut ApplyContext<'_, '_>,
    command: &QueueEmail,
) -> Result<Response, StoreError> {
    let QueueEmail {
        partition,
        tenant,
        ref content,
        ..
    } = *command;
    let now = context.now;
    let range = emails::tenant_range(partition, tenant, now.minus(Span::DAY));
    let recent = tables::read_rows::<EmailKey>(context.txn, range, usize::MAX)?;
    let on_topic = recent
        .iter()
        .filter(|(_, email)| email.content.topic == content.topic);
    let occurrences: BTreeSet<u64> = on_topic.map(|(_, email)| email.occurrence).collect();
    if occurrences.contains(&command.key) {
        return Ok(Response::Done);
    }

    let simultaneous = recent.last().filter(|(key, _)| key.created == now);
    let first_number = simultaneous.map_or(0, |(key, _)| key.number + 1);
    // Otherwise, a retry could deliver "failing" after "recovered".
    for (key, earlier) in recent {
        if earlier.progress.state == EmailState::Pending
            && earlier.content.destination == content.destination
            && content.topic.contradicts(earlier.content.topic)
        {
            let progress = EmailProgress {
                state: EmailState::Cancelled,
                at: now,
                ..earlier.progress.clone()
            };
            emails::set_progress(context.txn, key, earlier, progress);
        }
    }
    if occurrences.len() >= DAILY_MESSAGES_MAX {
        // The message is dropped. This is not a rejection, because the cancellations above must be written.
        return Ok(Response::Swept {
            dropped: 1,
            retained: 0,
            more: false,
        });
    }
    for (number, address) in (first_number..).zip(query::emails::contacts(context.txn, partition, tenant)?) {
        let key = EmailKey {
            partition,
            tenant,
            created: now,
            number,
        };
        let email = Email {
            occurrence: command.key,
            address,
            content: content.clone(),
            reaches_limit: occurrences.len() + 1 == DAILY_MESSAGES_MAX,
            progress: EmailProgress {
                state: EmailState::Pending,
                at: now,
                attempts: 0,
                error: String::new(),
            },
        };
        emails::insert(context.txn, key, &email);
    }
    Ok(Response::Done)
}
