//! Splits the response to a batch by event. Determines which events the response applies to, and which events must be
//! resent because they failed only because of another event. The functions are pure.

use bytes::Bytes;
use pushrail_adapters::adapter::{SendFault, SendResult};
use pushrail_machine::query::due::DueDelivery;
use pushrail_model::attempt::{Attempt, BatchExchange, BatchRejection};
use pushrail_model::outcome::{Cause, Failure, FailureClass, Observed, Outcome};
use pushrail_model::time::{Span, Timestamp};

use crate::delivery::message::DeliveryToRequeue;

/// After a batch is rejected, the next batch is smaller by this factor. A few rejections are then enough to isolate the
/// event that causes them.
const SHRINK_FACTOR: usize = 8;

/// Returns the batch size to use after a batch of `events` events was rejected.
pub(crate) fn reduced_batch_size(events: usize) -> usize {
    (events / SHRINK_FACTOR).max(1)
}

/// Whether a reply has an error code that is not among the known codes of the destination type.
pub(crate) fn has_unknown_error_code(reply: &SendResult, failure: &Failure) -> bool {
    matches!(reply.fault, Some(SendFault::Code(_) | SendFault::EventCode(_)))
        && (failure.class, failure.cause) == (FailureClass::Transient, Cause::Unknown)
}

/// The deliveries that were sent in one request. There is at least one.
pub(crate) struct SentBatch<'a> {
    pub(crate) sent: Vec<&'a DueDelivery>,
    pub(crate) start: Timestamp,
    pub(crate) took: Span,
}

/// A reply, split by delivery.
pub(crate) struct PerDeliveryReplies<'a> {
    /// The deliveries that the reply applies to, each with its own part of the reply.
    pub(crate) attributed: Vec<(&'a DueDelivery, SendResult)>,
    /// Deliveries that were interrupted, or failed only because of another event.
    pub(crate) returned: Vec<DeliveryToRequeue>,
}

impl<'a> SentBatch<'a> {
    /// Splits a batch's reply into one result per delivery.
    ///
    /// An unknown error code usually means a problem with the receiving server, so it counts as a failure of every
    /// delivery. If the same failure has occurred before (`is_repeated` is true), one bad event is the suspected cause
    /// instead, and the deliveries are requeued in smaller batches.
    pub(crate) fn split_reply(
        &self,
        reply: &SendResult,
        is_repeated: bool,
        classify: impl Fn(&SendResult) -> Outcome,
    ) -> PerDeliveryReplies<'a> {
        let mut attributed = Vec::new();
        let mut others = Vec::new();
        let mut interrupted = Vec::new();
        for (index, due) in self.sent.iter().enumerate() {
            let own_reply = reply.for_event_at_index(index);
            if own_reply.fault == Some(SendFault::Interrupted) {
                interrupted.push(DeliveryToRequeue::new_unsent(due.event.id.seq));
                continue;
            }
            match classify(&own_reply) {
                Outcome::Failed(failure)
                    if self.sent.len() > 1
                        && (may_be_caused_by_another_event(&failure, !reply.events.is_empty())
                            || (is_repeated && has_unknown_error_code(&own_reply, &failure))) =>
                {
                    others.push((*due, own_reply, failure));
                }
                Outcome::Failed(_) | Outcome::Delivered => attributed.push((*due, own_reply)),
            }
        }
        // If the reply identifies the rejected event, there is no need to search for it with smaller batches.
        let batch_max = if attributed.is_empty() {
            reduced_batch_size(self.sent.len())
        } else {
            others.len()
        };
        let first_attributed = attributed
            .iter()
            .find(|(_, reply)| reply.was_sent())
            .map(|(due, _)| *due);
        let first = first_attributed.or(others.first().map(|(due, ..)| *due));
        let returned = others.into_iter().map(|(due, own_reply, failure)| {
            let stores_response =
                first_attributed.is_none() && first.is_some_and(|first| first.event.id == due.event.id);
            let was_sent = own_reply.was_sent();
            let rejection = BatchRejection {
                first: first.unwrap_or(due).event.id.seq,
                destination_index: first.unwrap_or(due).delivery.destination_index,
                start: self.start,
                duration: self.took,
                events: self.event_count(),
                failure,
                observed: if stores_response {
                    own_reply.observed
                } else {
                    Observed::default()
                },
            };
            DeliveryToRequeue {
                seq: due.event.id.seq,
                batch_max: Some(batch_max),
                rejection: was_sent.then_some(rejection),
                behind: None,
            }
        });
        PerDeliveryReplies {
            returned: returned.chain(interrupted).collect(),
            attributed,
        }
    }

    /// Makes each attempt of a batch refer to the batch's first attempt, which is the only one that stores the response
    /// body.
    pub(crate) fn link_attempts_to_first(&self, attempts: &mut [&mut Attempt]) {
        let mut attempts: Vec<_> = attempts.iter_mut().filter(|attempt| attempt.was_sent()).collect();
        let (Some(first), true) = (attempts.first(), self.sent.len() > 1) else {
            return;
        };
        let sizes = self.sent.iter().map(|due| due.event.new.payload.plain_bytes);
        let exchange = BatchExchange {
            first: first.delivery.seq,
            destination_index: first.destination_index.unwrap_or_default(),
            run: first.run,
            number: first.number,
            events: self.event_count(),
            bytes: sizes.map(u64::from).sum(),
        };
        for (index, attempt) in attempts.iter_mut().enumerate() {
            attempt.exchange = Some(exchange);
            if index > 0 {
                (attempt.observed.excerpt, attempt.observed.excerpt_cut) = (Bytes::new(), false);
            }
        }
    }

    fn event_count(&self) -> u32 {
        u32::try_from(self.sent.len()).unwrap_or(u32::MAX)
    }
}

/// Whether an event may have failed because of another event in its batch. If the reply has a result for each event
/// (`reported_by_event`), this is true only if the cause is `FailedWithBatch`. Otherwise it is true for a permanent
/// failure whose cause is `Rejected` or `TooLarge`.
fn may_be_caused_by_another_event(failure: &Failure, reported_by_event: bool) -> bool {
    if reported_by_event {
        return failure.cause == Cause::FailedWithBatch;
    }
    failure.class == FailureClass::Permanent && matches!(failure.cause, Cause::Rejected | Cause::TooLarge)
}

#[cfg(test)]
mod tests {
    use pushrail_adapters::adapter::EventSendResult;
    use pushrail_model::delivery::{Delivery, DeliveryState};
    use pushrail_model::delivery::{FilteringState, PayloadState};
    use pushrail_model::destination::{Destination, DestinationSpec, DestinationState};
    use pushrail_model::event::{Event, EventDetails, NewEvent};
    use pushrail_model::ids::{DestinationNo, EventId, EventSeq, LogIndex, NodeId, Run, TenantNo};
    use pushrail_model::payload::Payload;
    use pushrail_model::retry::RetryPolicy;
    use pushrail_model::shard::{Partition, ShardId};

    use super::*;

    fn due_delivery(index: u64) -> DueDelivery {
        DueDelivery {
            delivery: Delivery {
                destination_index: 0,
                state: DeliveryState::Scheduled { due: Timestamp(1) },
                run: Run(1),
                attempts_made: 0,
                first_due: Timestamp(1),
                held_before: Span::ZERO,
                retries_max: 0,
                marks: Vec::new(),
                discarded_by: String::new(),
                order_group: None,
                cancelled_by_transform: false,
                filtering: FilteringState::AsPublished,
                content: PayloadState::Plain,
                transformed_by: None,
                tracked_by: None,
                waiting_since: None,
            },
            event: Event {
                id: EventId {
                    partition: Partition::default(),
                    seq: EventSeq { index, position: 0 },
                },
                new: NewEvent {
                    tenant: TenantNo(1),
                    event_type: "order.paid".parse().unwrap(),
                    content_type: String::new(),
                    payload: Payload::default(),
                    idempotency: None,
                    routing_revision: LogIndex(1),
                    decisions: Vec::new(),
                    destinations: vec![DestinationNo(1)],
                    received_by: NodeId(1),
                    details: EventDetails::default(),
                    filter_errors: Vec::new(),
                    working_key: None,
                },
                accepted: Timestamp(1),
                stripped: None,
            },
            destination: Destination {
                id: "table".parse().unwrap(),
                number: DestinationNo(1),
                shard: ShardId::default(),
                spec: DestinationSpec {
                    kind: "clickhouse".to_owned(),
                    settings: Bytes::new(),
                    credential: Bytes::new(),
                    retry: RetryPolicy::default(),
                    concurrency: 1,
                    ..DestinationSpec::default()
                },
                state: DestinationState::Active,
                held: Span::ZERO,
                held_since: None,
                version: 1,
                created: Timestamp::ZERO,
                credential_version: 1,
                credential_revision: 0,
                previous: Vec::new(),
            },
            transformed: None,
            working_key: None,
        }
    }

    /// Classifies a reply for these tests. A few codes have their own cause, and all others are permanent failures.
    fn classify_reply(reply: &SendResult) -> Outcome {
        let cause = match &reply.fault {
            None => return Outcome::Delivered,
            Some(SendFault::EventCode(code)) if code == "stopped" => Cause::FailedWithBatch,
            Some(SendFault::Code(code)) if code == "unknown" => Cause::Unknown,
            Some(SendFault::Crashed) => Cause::Unknown,
            Some(_) => Cause::Rejected,
        };
        let class = if cause != Cause::Rejected {
            FailureClass::Transient
        } else {
            FailureClass::Permanent
        };
        Outcome::Failed(Failure {
            class,
            cause,
            disables: false,
            slow_down: false,
            why: String::new(),
        })
    }

    /// Describes a requeued delivery with four values: its event, the size of its next batch, the event whose record
    /// stores the receiver's response, and whether those two events are the same.
    type RequeueSummary = (u64, usize, u64, bool);

    fn split_batch(count: u64, reply: &SendResult, is_repeated: bool) -> (Vec<u64>, Vec<RequeueSummary>) {
        let due: Vec<DueDelivery> = (1..=count).map(due_delivery).collect();
        let batch = SentBatch {
            sent: due.iter().collect(),
            start: Timestamp(5),
            took: Span(7),
        };
        let split = batch.split_reply(reply, is_repeated, classify_reply);
        let attributed = split.attributed.iter().map(|(due, _)| due.event.id.seq.index);
        let returned = split.returned.iter().map(|returned| {
            let rejected = returned.rejection.as_ref().unwrap();
            let stores_response = !rejected.observed.detail.is_empty();
            (
                returned.seq.index,
                returned.batch_max.unwrap(),
                rejected.first.index,
                stores_response,
            )
        });
        (attributed.collect(), returned.collect())
    }

    #[test]
    fn unattributed_rejection_shrinks_batch() {
        let rejected = SendResult::from_fault(SendFault::Code("27".to_owned()), "cannot parse");

        let (attributed, returned) = split_batch(16, &rejected, false);

        assert_eq!((attributed.len(), returned.len()), (0, 16));
        assert_eq!(returned[..2], [(1, 2, 1, true), (2, 2, 1, false)]);
        assert_eq!(
            split_batch(1, &rejected, false),
            (vec![1], vec![]),
            "alone, it is the one"
        );
    }

    #[test]
    fn unknown_code_splits_batch_only_on_repeat() {
        let unknown = SendResult::from_fault(SendFault::Code("unknown".to_owned()), "");
        let returned = |reply: &SendResult, is_repeated| split_batch(16, reply, is_repeated).1.len();

        assert_eq!((returned(&unknown, false), returned(&unknown, true)), (0, 16));
        assert_eq!(returned(&SendResult::from_fault(SendFault::Crashed, ""), true), 0);
        assert_eq!(split_batch(1, &unknown, true), (vec![1], vec![]));
    }

    #[test]
    fn interrupted_event_is_requeued_without_attempt() {
        let due = [1, 2].map(due_delivery);
        let batch = SentBatch {
            sent: due.iter().collect(),
            start: Timestamp(5),
            took: Span(7),
        };
        let events = [None, Some(SendFault::Interrupted)].map(|fault| EventSendResult {
            fault,
            detail: String::new(),
        });
        let reply = SendResult {
            events: events.into(),
            ..SendResult::default()
        };

        let split = batch.split_reply(&reply, false, classify_reply);

        assert_eq!(split.attributed.len(), 1);
        assert_eq!(
            split.returned,
            [DeliveryToRequeue::new_unsent(due[1].event.id.seq)]
        );
    }

    #[test]
    fn per_event_replies_get_separate_results() {
        let own_reply = |code: Option<&str>| EventSendResult {
            fault: code.map(|code| SendFault::EventCode(code.to_owned())),
            detail: code.unwrap_or_default().to_owned(),
        };
        let response = SendResult {
            events: vec![
                own_reply(None),
                own_reply(Some("invalid")),
                own_reply(Some("stopped")),
                own_reply(Some("stopped")),
            ],
            ..SendResult::default()
        };

        let (attributed, returned) = split_batch(4, &response, false);

        assert_eq!(attributed, [1, 2]);
        assert_eq!(returned, [(3, 2, 1, false), (4, 2, 1, false)]);
    }
}
