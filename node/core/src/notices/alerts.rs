//! Raises the alerts that are due, publishes them, and queues their emails. An email comes from the stored alert and
//! never from an event, so it needs no route and a publisher cannot forge it.

use std::collections::{BTreeSet, HashSet};

use pushrail_machine::command::{Command, QueueEmail};
use pushrail_machine::query;
use pushrail_machine::query::alerts::{AlertStep, Sweep, next_step};
use pushrail_machine::query::notices::NoticeDetails;
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::alert::AlertKind;
use pushrail_model::email::{EmailContent, EmailTopic};
use pushrail_model::format::FORMAT_V4;
use pushrail_model::hint::DestinationRef;
use pushrail_model::ids::TenantId;
use pushrail_model::time::Timestamp;
use pushrail_raft::supervisor::propagate_panic;

use crate::email;
use crate::notices::event::idempotency_key;
use crate::notices::{NoticeCheckError, propose_all, publish};
use crate::operations::ApiOperations;

/// The number of changed destinations that one check examines, so that a widespread outage does not flood the log.
const CHANGED_MAX: usize = 250;

/// The destinations that the leader has yet to examine. Losing this only delays alerts until the next sweep.
#[derive(Default)]
pub(super) struct AlertProgress {
    changed: BTreeSet<DestinationRef>,
    sweep: Sweep,
}

impl AlertProgress {
    /// Adds a destination whose health may have changed.
    pub(super) fn add(&mut self, destination: DestinationRef) {
        self.changed.insert(destination);
    }

    /// Examines some changed destinations and those of the sweep's next step.
    pub(super) async fn check(
        &mut self,
        operations: &ApiOperations,
        operator: Option<&TenantId>,
        sends_email: bool,
        now: Timestamp,
    ) -> Result<(), NoticeCheckError> {
        if query::data_format(&operations.replica().view()).map_err(NoticeCheckError::Store)? < FORMAT_V4 {
            self.changed.clear();
            return Ok(());
        }
        let mut sweep = self.sweep.clone();
        let (mut selected, sweep) =
            read(operations, move |view| Ok((sweep.advance(view, now)?, sweep))).await?;
        self.sweep = sweep;
        selected.extend((0..CHANGED_MAX).map_while(|_| self.changed.pop_first()));
        // The second pass publishes the alerts that the first one raised.
        for _ in 0..2 {
            if selected.is_empty() {
                break;
            }
            let steps = read(operations, move |view| find_steps(view, selected, now)).await?;
            selected = steps.iter().map(destination_of).collect();
            // Examine these again in the next check, because a step may fail or another alert may be due.
            self.changed.extend(&selected);
            if sends_email {
                let emails = steps.iter().filter_map(email_for).collect();
                email::queue(operations, emails)
                    .await
                    .map_err(|_| NoticeCheckError::Rejected)?;
            }
            run_steps(operations, operator, steps).await?;
        }
        Ok(())
    }
}

async fn read<T: Send + 'static>(
    operations: &ApiOperations,
    query: impl FnOnce(&dyn StoreReader) -> Result<T, StoreError> + Send + 'static,
) -> Result<T, NoticeCheckError> {
    let view = operations.replica().view();
    let result = propagate_panic(tokio::task::spawn_blocking(move || query(&view)).await);
    result
        .ok_or(NoticeCheckError::Rejected)?
        .map_err(NoticeCheckError::Store)
}

fn find_steps(
    view: &dyn StoreReader,
    destinations: BTreeSet<DestinationRef>,
    now: Timestamp,
) -> Result<Vec<AlertStep>, StoreError> {
    let steps = destinations
        .into_iter()
        .map(|destination| next_step(view, destination, now));
    steps.filter_map(Result::transpose).collect()
}

fn destination_of(AlertStep { command, .. }: &AlertStep) -> DestinationRef {
    (command.partition, command.tenant, command.destination)
}

/// Publishes the steps' notices, and proposes their commands. New alerts are raised even if the cluster accepts no
/// events, so that their emails are still sent.
async fn run_steps(
    operations: &ApiOperations,
    operator: Option<&TenantId>,
    mut steps: Vec<AlertStep>,
) -> Result<(), NoticeCheckError> {
    let mut notices: Vec<_> = steps.iter().filter_map(|step| step.notice.clone()).collect();
    // The notice of a disabling is published from the change log.
    notices.retain(
        |notice| !matches!(notice.details, NoticeDetails::Alert(alert) if alert.kind == AlertKind::Disabled),
    );
    let published = publish(operations, operator, &mut HashSet::new(), &notices).await;
    steps.retain(|step| published.is_ok() || step.notice.is_none());
    let commands = steps
        .into_iter()
        .map(|step| Command::RecordAlerts(step.command))
        .collect();
    published.and(propose_all(operations, commands).await)
}

fn email_for(step: &AlertStep) -> Option<QueueEmail> {
    let notice = step.notice.as_ref()?;
    let NoticeDetails::Alert(alert) = notice.details else {
        return None;
    };
    let topic = match alert.kind {
        AlertKind::Degraded | AlertKind::Failing => EmailTopic::Failing,
        AlertKind::Disabled => EmailTopic::Disabled,
        AlertKind::Recovered => EmailTopic::Recovered,
        AlertKind::Disabling => EmailTopic::DisableWarning,
        AlertKind::DeadLettersExpiring => EmailTopic::DeadLettersExpiring,
    };
    alert.sends_email.then(|| QueueEmail {
        partition: step.command.partition,
        tenant: step.command.tenant,
        key: xxhash_rust::xxh3::xxh3_64(idempotency_key(notice).as_bytes()),
        content: EmailContent {
            topic,
            destination: notice.destination.clone(),
            cause: alert.last.map(|last| last.cause),
            status: alert.last.and_then(|last| last.status).unwrap_or(0),
            waiting: alert.waiting,
            dead_letters: alert.dead,
            deadline: alert.deadline,
        },
    })
}
