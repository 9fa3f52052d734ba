//! Counts denied requests by API key and minute, and records the counts every few seconds. A flood of denied requests
//! therefore adds no more entries to the Raft log than a handful would.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use pushrail_machine::command::{Command, RecordDenied};
use pushrail_machine::query::api_keys;
use pushrail_model::api_key::DenialSummary;
use pushrail_model::ids::ApiKeyId;
use pushrail_model::limits;
use pushrail_raft::replica::Replica;
use tracing::debug;

/// How often the counts of denied requests are recorded. A node that crashes loses at most one interval of counts.
const FLUSH_INTERVAL: Duration = Duration::from_secs(10);

/// The denied requests that are not recorded yet.
#[derive(Debug, Default)]
pub(super) struct DeniedRequests(Mutex<BTreeMap<Option<ApiKeyId>, DenialSummary>>);

impl DeniedRequests {
    /// Counts one denied request. `key` is `None` if the request had no valid key.
    pub(super) fn count_denial(&self, key: Option<ApiKeyId>, method: &str, address: &str, reason: &str) {
        let mut denied = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if denied.len() >= limits::COMMAND_DENIED_MAX && !denied.contains_key(&key) {
            return;
        }
        let before = denied.get(&key).map_or(0, |before| before.count);
        let last = DenialSummary {
            key: key.clone(),
            count: before + 1,
            method: method.to_owned(),
            address: address.to_owned(),
            reason: reason.to_owned(),
        };
        denied.insert(key, last);
    }

    /// Records the counts periodically.
    pub(super) async fn flush_periodically(&self, replica: &Replica) {
        loop {
            tokio::time::sleep(FLUSH_INTERVAL).await;
            self.flush(replica).await;
        }
    }

    /// Records the counts now.
    pub(super) async fn flush(&self, replica: &Replica) {
        let denied = std::mem::take(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner));
        if denied.is_empty() {
            return;
        }
        let command = Command::RecordDenied(RecordDenied {
            node: replica.node_id(),
            minute: api_keys::epoch_minute(replica.lease().state_time_now()),
            denied: denied.into_values().collect(),
        });
        let format = pushrail_machine::query::data_format(&replica.view());
        if !format.is_ok_and(|format| format >= command.required_format()) {
            return;
        }
        if let Err(error) = replica.propose(command).await {
            debug!(%error, "failed to record denied requests");
        }
    }
}
