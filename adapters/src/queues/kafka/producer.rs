//! Sends records to the leaders of their partitions, and reports the result of each.
//!
//! Invariant: a partition's records form one record batch in one request, so Kafka appends all of them in order, or
//! none.

use std::collections::BTreeMap;

use futures::future::join_all;
use tokio::sync::Semaphore;
use tokio::time::Instant;

use crate::adapter::{EventSendResult, SendFault, SendResult, format_attempt_log_detail};
use crate::net::SendError;
use crate::queues::kafka::connection::{BrokerAddress, BrokerConnection};
use crate::queues::kafka::metadata::{MetadataCache, MetadataSnapshot};
use crate::queues::kafka::pool::BrokerPool;
use crate::queues::kafka::records::{self, KafkaRecord, partition_for_key};
use crate::queues::kafka::rules;

/// The maximum number of partition leaders that one batch is sent to concurrently. Each leader needs a connection, and
/// a cluster can name a different leader for each event.
pub(super) const CONCURRENT_LEADERS_MAX: usize = 8;

/// The client of one cluster.
pub(super) struct Producer {
    pub(super) pool: BrokerPool,
    pub(super) metadata: MetadataCache,
}

/// An event's record, with its index in the batch and its topic.
pub(super) struct ProducerMessage {
    pub(super) index: usize,
    pub(super) topic: String,
    pub(super) record: KafkaRecord,
}

/// One leader's messages, by topic and partition.
type MessagesByPartition<'a> = BTreeMap<(&'a str, i32), Vec<&'a ProducerMessage>>;

impl Producer {
    /// Sends these messages within the time limit of an attempt. If `messages` is empty, this only fetches metadata.
    pub(super) async fn send(&self, messages: &[ProducerMessage]) -> SendResult {
        let until = Instant::now() + self.pool.attempt_timeout();
        let mut topics: Vec<&str> = messages.iter().map(|message| message.topic.as_str()).collect();
        topics.sort_unstable();
        topics.dedup();
        let snapshot = match self.metadata.get(&self.pool, &topics, until).await {
            Ok(snapshot) => snapshot,
            Err(SendError { fault, detail }) => return SendResult::from_fault(fault, &detail),
        };
        let mut replies: BTreeMap<usize, EventSendResult> = BTreeMap::new();
        let mut leaders: BTreeMap<i32, (&BrokerAddress, MessagesByPartition<'_>)> = BTreeMap::new();
        for message in messages {
            match select_leader_and_partition(&snapshot, message) {
                Ok((leader, broker, partition)) => {
                    let (_, partitions) = leaders
                        .entry(leader)
                        .or_insert((broker, MessagesByPartition::new()));
                    partitions
                        .entry((&message.topic, partition))
                        .or_default()
                        .push(message);
                }
                Err(code) => {
                    replies.insert(message.index, self.result_for_record(code, &message.topic, 1));
                }
            }
        }
        let slots = &Semaphore::new(CONCURRENT_LEADERS_MAX);
        let sent = leaders.values().map(|(broker, partitions)| async move {
            let _slot = slots.acquire().await;
            self.produce_to_leader(broker, partitions, until).await
        });
        replies.extend(join_all(sent).await.into_iter().flatten());
        let events: Vec<EventSendResult> = replies.into_values().collect();
        if events.iter().all(|event| event.fault.is_none()) {
            return SendResult::default();
        }
        // Discard the cached metadata, because the failure may mean that a partition's leader has changed.
        self.metadata.invalidate();
        failed_batch_result(events)
    }

    /// Sends messages to the leader of their partitions, and returns each message's result with its index in the batch.
    async fn produce_to_leader(
        &self,
        broker: &BrokerAddress,
        partitions: &MessagesByPartition<'_>,
        until: Instant,
    ) -> Vec<(usize, EventSendResult)> {
        let produced = self.append_batches(broker, partitions, until).await;
        let mut replies = Vec::new();
        for (partition, messages) in partitions {
            let reply = match &produced {
                Ok(codes) => {
                    let code = codes.get(partition).copied().unwrap_or(rules::UNKNOWN);
                    self.result_for_record(code, partition.0, messages.len())
                }
                Err(failed) => EventSendResult {
                    fault: Some(failed.fault.clone()),
                    detail: format_attempt_log_detail(&failed.detail),
                },
            };
            replies.extend(messages.iter().map(|message| (message.index, reply.clone())));
        }
        replies
    }

    /// Sends one record batch for each partition, and returns each partition's error code.
    async fn append_batches<'a>(
        &self,
        broker: &BrokerAddress,
        partitions: &MessagesByPartition<'a>,
        until: Instant,
    ) -> Result<BTreeMap<(&'a str, i32), i16>, SendError> {
        let mut batches = BTreeMap::new();
        for (partition, messages) in partitions {
            let records: Vec<&KafkaRecord> = messages.iter().map(|message| &message.record).collect();
            let batch = records::encode_batch(&records, self.pool.compression).await;
            let batch = batch.map_err(|error| SendError {
                fault: SendFault::Unsendable,
                detail: format!("the records could not be compressed: {error}"),
            })?;
            batches.insert(*partition, batch);
        }
        let batches = &batches;
        let request = |mut connection: BrokerConnection| async move {
            Ok((connection.produce(batches).await?, connection))
        };
        self.pool.call(broker, until, request).await
    }

    /// Returns the result for one record, given the error code that the broker returned for its partition. `records` is
    /// the number of records that were sent to that partition together.
    fn result_for_record(&self, code: i16, topic: &str, records: usize) -> EventSendResult {
        let name = rules::error_name(code);
        let fault = match code {
            0 => return EventSendResult::default(),
            rules::NO_TOPIC if !self.metadata.is_topic_missing_after_grace(topic) => rules::NO_TOPIC_YET,
            _ if records > 1 && rules::can_be_caused_by_one_record(code) => rules::REJECTED_WITH_BATCH,
            _ => &name,
        };
        EventSendResult {
            fault: Some(SendFault::EventCode(fault.to_owned())),
            detail: format!("the broker returned {name} for the topic {topic}"),
        }
    }
}

/// Returns where to send a message: the leader's id, the leader's address and the partition. Fails with a Kafka error
/// code.
fn select_leader_and_partition<'a>(
    snapshot: &'a MetadataSnapshot,
    message: &ProducerMessage,
) -> Result<(i32, &'a BrokerAddress, i32), i16> {
    let topic = snapshot.topics.get(&message.topic).ok_or(rules::NO_TOPIC)?;
    if topic.error != 0 {
        return Err(topic.error);
    }
    let partition = partition_for_key(&message.record.key, topic.leaders.len()).ok_or(rules::NO_LEADER)?;
    let (partition, leader) = topic.leaders.get(partition).ok_or(rules::NO_LEADER)?;
    let broker = snapshot.brokers.get(leader).ok_or(rules::NO_LEADER)?;
    Ok((*leader, broker, *partition))
}

/// Returns the reply for a batch with failures. If all events failed with the same unknown code, that code is reported
/// for the batch as a whole, because any single record may have caused it.
fn failed_batch_result(events: Vec<EventSendResult>) -> SendResult {
    if let Some(first) = events.first()
        && let Some(SendFault::EventCode(code)) = &first.fault
        && rules::is_unknown_error(code)
        && events.iter().all(|event| event.fault == first.fault)
    {
        return SendResult::from_fault(SendFault::Code(code.clone()), &first.detail);
    }
    SendResult {
        events,
        ..SendResult::default()
    }
}
