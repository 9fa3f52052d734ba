//! Fetches and caches a cluster's brokers and partition leaders, and decides when an unknown topic is really missing.
//!
//! Invariant: a topic is never considered missing after a single response, because a broker that is starting reports
//! every topic as unknown.

use std::collections::BTreeMap;
use std::hash::{DefaultHasher, Hasher as _};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use tokio::sync::Mutex as AsyncMutex;
use tokio::time::{Instant, sleep, timeout_at};

use crate::adapter::SendFault;
use crate::auth::tokens;
use crate::net::SendError;
use crate::queues::kafka::connection::{BrokerAddress, BrokerConnection, TopicMetadata};
use crate::queues::kafka::pool::BrokerPool;
use crate::queues::kafka::rules;

/// How long metadata is cached.
const CACHE_TIME: Duration = Duration::from_secs(60);
/// How long a bootstrap broker has to respond before the next one is tried as well.
const HEAD_START: Duration = Duration::from_secs(1);
/// How long brokers may report a topic that existed earlier as unknown before it counts as missing. This matches
/// librdkafka's `topic.metadata.propagation.max.ms`.
const GRACE_IF_SEEN: Duration = Duration::from_secs(30);
/// How long brokers may report a topic as unknown before it counts as missing, if this node has never seen the topic.
/// An attempt waits out this period if its time limit allows, so that a wrong topic name fails without retries.
const GRACE_IF_UNSEEN: Duration = Duration::from_secs(6);
/// The pause between metadata requests while an attempt waits for an unknown topic to appear.
const POLL_PAUSE: Duration = Duration::from_millis(500);
/// The maximum number of topics whose `TopicHistory` is kept. It exceeds the number of events in the largest batch, so
/// that all topics of a batch fit.
const TOPICS_MAX: usize = 4096;

/// One metadata response.
pub(super) struct MetadataSnapshot {
    pub(super) brokers: BTreeMap<i32, BrokerAddress>,
    pub(super) topics: BTreeMap<String, TopicMetadata>,
    received: Instant,
}

/// The metadata of one destination.
pub(super) struct MetadataCache {
    pub(super) bootstrap: Vec<BrokerAddress>,
    state: Mutex<CacheState>,
    /// The lock that is held while metadata is fetched, so that concurrent attempts share one fetch.
    fetching: AsyncMutex<()>,
}

#[derive(Default)]
struct CacheState {
    cached: Option<Arc<MetadataSnapshot>>,
    /// The index of the bootstrap broker to try first.
    first: usize,
    /// The history of each topic, keyed by the hash of its name, because names can be long.
    topics: BTreeMap<u64, TopicHistory>,
}

#[derive(Clone, Copy, Default)]
struct TopicHistory {
    was_seen: bool,
    unknown_since: Option<Instant>,
}

impl MetadataCache {
    pub(super) fn new(bootstrap: Vec<BrokerAddress>) -> Self {
        Self {
            bootstrap,
            state: Mutex::default(),
            fetching: AsyncMutex::default(),
        }
    }

    /// Returns the metadata of these topics. If the brokers report a topic as unknown and this node has never seen it,
    /// waits briefly for the topic to appear.
    pub(super) async fn get(
        &self,
        pool: &BrokerPool,
        topics: &[&str],
        until: Instant,
    ) -> Result<Arc<MetadataSnapshot>, SendError> {
        // Leave the rest of the attempt's time for sending the records.
        let wait_until = until - pool.attempt_timeout() / 4;
        let is_awaited = |topic: &&str| {
            let history = self.topic_history(topic);
            !history.was_seen && history.unknown_since.is_some() && !history.is_missing_after_grace()
        };
        loop {
            let snapshot = self.get_or_fetch(pool, topics, until).await?;
            if !topics.iter().any(is_awaited) || Instant::now() + POLL_PAUSE > wait_until {
                return Ok(snapshot);
            }
            sleep(POLL_PAUSE).await;
        }
    }

    /// Returns whether a topic has been unknown for longer than its grace period.
    pub(super) fn is_topic_missing_after_grace(&self, topic: &str) -> bool {
        self.topic_history(topic).is_missing_after_grace()
    }

    /// Discards the cached metadata.
    pub(super) fn invalidate(&self) {
        self.lock_state().cached = None;
    }

    async fn get_or_fetch(
        &self,
        pool: &BrokerPool,
        topics: &[&str],
        until: Instant,
    ) -> Result<Arc<MetadataSnapshot>, SendError> {
        let started_at = Instant::now();
        // Use a cached error for a topic only if the metadata response arrived during this call. If the error is older,
        // fetch the metadata again.
        let is_usable = |snapshot: &Arc<MetadataSnapshot>| {
            let is_current = |topic: &TopicMetadata| topic.error == 0 || snapshot.received > started_at;
            let has = |topic: &&str| snapshot.topics.get(*topic).is_some_and(is_current);
            snapshot.received.elapsed() < CACHE_TIME && topics.iter().all(has)
        };
        let cached = || self.lock_state().cached.clone().filter(is_usable);
        if let Some(snapshot) = cached() {
            return Ok(snapshot);
        }
        let fetching = timeout_at(until, self.fetching.lock()).await;
        let _fetching = fetching.map_err(|_| pool.timeout_error(None))?;
        if let Some(snapshot) = cached() {
            return Ok(snapshot);
        }
        match self.fetch(pool, topics, until).await {
            Ok((broker, snapshot)) => Ok(self.lock_state().record_snapshot(broker, snapshot, topics)),
            Err(failed) => {
                // Restart the grace period of every unknown topic. An outage must not count towards it, because brokers
                // that start after the outage report every topic as unknown at first.
                let mut state = self.lock_state();
                state
                    .topics
                    .values_mut()
                    .for_each(|topic| topic.unknown_since = None);
                Err(failed)
            }
        }
    }

    /// Requests metadata from the bootstrap brokers. Returns the first response that arrives, with the index of the
    /// broker that sent it.
    async fn fetch(
        &self,
        pool: &BrokerPool,
        topics: &[&str],
        until: Instant,
    ) -> Result<(usize, MetadataSnapshot), SendError> {
        let count = self.bootstrap.len();
        let head_start =
            HEAD_START.min(pool.attempt_timeout() / 2 / u32::try_from(count).unwrap_or(u32::MAX));
        let request = |mut connection: BrokerConnection| async move {
            Ok((connection.fetch_metadata(topics).await?, connection))
        };
        let first = self.lock_state().first;
        let mut waiting = (first..first + count).map(|index| index % count);
        let mut requests = FuturesUnordered::new();
        let mut failures = Vec::new();
        loop {
            if let Some(index) = waiting.next() {
                let broker = &self.bootstrap[index];
                requests.push(async move { (index, pool.call(broker, until, request).await) });
            }
            tokio::select! {
                done = requests.next() => match done {
                    Some((index, Ok((brokers, topics)))) => {
                        let received = Instant::now();
                        return Ok((index, MetadataSnapshot { brokers, topics, received }));
                    }
                    // The other brokers would only repeat the same token request.
                    Some((_, Err(failed))) if tokens::is_permanent_rejection(&failed) => return Err(failed),
                    Some((_, Err(failed))) => failures.push(failed),
                    None => break,
                },
                () = sleep(head_start), if waiting.len() > 0 => {}
            }
        }
        // Choose which failure to report. An error code from a broker is the most informative. A blocked address ranks
        // last, because that failure is permanent and must not hide another broker's transient outage.
        let rank = |failed: &SendError| {
            (
                // A broker that was not tried may work.
                failed.fault != SendFault::Interrupted,
                !matches!(failed.fault, SendFault::Code(_)),
                failed.fault == SendFault::AddressRefused,
            )
        };
        Err(failures
            .into_iter()
            .min_by_key(rank)
            .unwrap_or_else(|| pool.timeout_error(None)))
    }

    fn topic_history(&self, topic: &str) -> TopicHistory {
        self.lock_state()
            .topics
            .get(&hash_topic(topic))
            .copied()
            .unwrap_or_default()
    }

    fn lock_state(&self) -> MutexGuard<'_, CacheState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CacheState {
    /// Caches the response of a bootstrap broker, and updates the history of the requested topics.
    fn record_snapshot(
        &mut self,
        broker: usize,
        snapshot: MetadataSnapshot,
        topics: &[&str],
    ) -> Arc<MetadataSnapshot> {
        if self.topics.len() > TOPICS_MAX {
            self.topics.clear();
        }
        self.first = broker;
        for topic in topics {
            let error = snapshot
                .topics
                .get(*topic)
                .map_or(rules::NO_TOPIC, |topic| topic.error);
            let history = self.topics.entry(hash_topic(topic)).or_default();
            history.was_seen |= error == 0;
            history.unknown_since =
                (error == rules::NO_TOPIC).then(|| history.unknown_since.unwrap_or(snapshot.received));
            if error != 0 {
                // This broker's metadata may be out of date, so start with the next broker next time.
                self.first = broker + 1;
            }
        }
        Arc::clone(self.cached.insert(Arc::new(snapshot)))
    }
}

impl TopicHistory {
    fn is_missing_after_grace(self) -> bool {
        let grace = if self.was_seen {
            GRACE_IF_SEEN
        } else {
            GRACE_IF_UNSEEN
        };
        self.unknown_since.is_some_and(|since| since.elapsed() >= grace)
    }
}

fn hash_topic(topic: &str) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(topic.as_bytes());
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Records these metadata responses for one topic, and returns whether the topic then counts as missing. Each
    /// response is given as its age in seconds and its error code.
    fn is_missing_after(responses: &[(u64, i16)]) -> bool {
        let metadata = MetadataCache::new(Vec::new());
        for &(age, error) in responses {
            let leaders = Vec::new();
            let snapshot = MetadataSnapshot {
                brokers: BTreeMap::new(),
                topics: [("orders".to_owned(), TopicMetadata { error, leaders })].into(),
                received: Instant::now() - Duration::from_secs(age),
            };
            metadata.lock_state().record_snapshot(0, snapshot, &["orders"]);
        }
        metadata.is_topic_missing_after_grace("orders")
    }

    #[test]
    fn unknown_topic_is_missing_after_grace_period() {
        assert!(!is_missing_after(&[(0, 3)]));
        assert!(is_missing_after(&[(7, 3), (0, 3)]));
        assert!(!is_missing_after(&[(40, 0), (7, 3), (0, 3)]));
        assert!(is_missing_after(&[(40, 0), (31, 3), (0, 3)]));
        assert!(!is_missing_after(&[(50, 3), (40, 0), (0, 3)]));
    }
}
