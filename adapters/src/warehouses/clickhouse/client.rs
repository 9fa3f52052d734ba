//! Sends a batch to ClickHouse: reads the table's column types when they are not cached, and inserts the rows.

use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use http::HeaderValue;
use pushrail_model::outcome::{FailureClass, Outcome};

use super::layout::RowLayout;
use super::rules::{ACCESS_DENIED, STILL_RUNNING};
use super::{ClickHouseApi, SPEC};
use crate::adapter::{DestinationClient, OutgoingEvent, SendFault, SendResult};
use crate::http::HttpDestinationClient;
use crate::http::preview::RequestPreview;
use crate::rules::classify_send_result;
use crate::settings::{columns, template};
use crate::spec::BatchLimits;
use crate::warehouses::cache::TableSchemaCache;
use crate::warehouses::{request_error_code, with_attempt_timeout};

const QUERY_ID: &str = "x-clickhouse-query-id";

/// A ClickHouse destination, ready to send.
pub(super) struct ClickHouseClient {
    http: HttpDestinationClient<ClickHouseApi>,
    time_limit: Duration,
    layouts: TableSchemaCache<RowLayout>,
    state: Mutex<ClientState>,
}

#[derive(Default)]
struct ClientState {
    /// The query ids of inserts that timed out or lost their response, and may still be running. Later inserts reuse
    /// these ids, and ClickHouse rejects an id that is still in use. The server therefore never runs more inserts than
    /// the destination's `concurrency`. This works without any ClickHouse setting, and without the privilege to run
    /// `KILL QUERY`.
    abandoned: Vec<String>,
}

#[async_trait]
impl DestinationClient for ClickHouseClient {
    fn batch_limits(&self) -> BatchLimits {
        self.http.batch_limits()
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let reused = self.lock_state().abandoned.pop();
        let query_id = reused.clone().unwrap_or_else(|| {
            let first = batch.first();
            first.map_or_else(String::new, |first| {
                format!("pushrail-{}-{}", first.delivery, first.now.0)
            })
        });
        let reply = with_attempt_timeout(self.time_limit, self.write_batch(batch, &query_id)).await;
        let may_be_running = (reply.observed.status.is_none() && reply.fault != Some(SendFault::Unsendable))
            || matches!(reply.observed.status, Some(502 | 504))
            || request_error_code(&reply) == Some(STILL_RUNNING)
            || (reused.is_some() && !is_delivered(&reply));
        if may_be_running {
            self.lock_state().abandoned.push(query_id);
        }
        reply
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        let layout = self
            .layouts
            .get(&template::expand_table_name(&self.http.kind.table, batch));
        let request = self.http.kind.insert_request(batch, &layout.unwrap_or_default());
        Some(RequestPreview::from_request(&request.ok()?))
    }

    async fn probe(&self) -> SendResult {
        self.http.probe().await
    }
}

impl ClickHouseClient {
    pub(super) fn new(http: HttpDestinationClient<ClickHouseApi>, time_limit: Duration) -> Self {
        Self {
            http,
            time_limit,
            layouts: TableSchemaCache::default(),
            state: Mutex::default(),
        }
    }

    async fn write_batch(&self, batch: &[OutgoingEvent<'_>], query_id: &str) -> SendResult {
        let table = template::expand_table_name(&self.http.kind.table, batch);
        let mut rejected = None;
        if let Some(layout) = self.layouts.get(&table) {
            let reply = self.insert(batch, &layout, query_id).await;
            if !is_permanent_failure(&reply) {
                return reply;
            }
            // The insert failed permanently, possibly because the table has changed. Discard its cached column types.
            self.layouts.remove(&table);
            rejected = Some((layout, reply));
        }
        let mut layout = match self.describe_table(batch, &table).await {
            Ok(layout) => layout,
            Err(reply) => return *reply,
        };
        loop {
            let reply = match rejected.take_if(|(tried, _)| *tried == layout) {
                Some((_, reply)) => reply,
                None => self.insert(batch, &layout, query_id).await,
            };
            match request_error_code(&reply)
                .and_then(|code| layout.fallback_after_error(code, &self.http.kind.columns))
            {
                Some(next) => layout = next,
                None => {
                    if layout.is_described || is_delivered(&reply) {
                        self.layouts.insert(table, layout);
                    }
                    return reply;
                }
            }
        }
    }

    /// Reads the table's column types. If the user's grants or a proxy allow only inserts, this returns encodings that
    /// do not depend on the column types. Fields of the payload have no such encoding, so they need the types.
    async fn describe_table(
        &self,
        batch: &[OutgoingEvent<'_>],
        table: &str,
    ) -> Result<RowLayout, Box<SendResult>> {
        let now = batch.first().map(|dispatch| dispatch.now);
        let (reply, body) = self
            .http
            .send_and_read_body(self.http.kind.describe_table_request(table), now, 0)
            .await;
        let is_forbidden = match request_error_code(&reply) {
            Some(code) => code == ACCESS_DENIED,
            None => matches!(reply.observed.status, Some(400 | 403..=405)),
        };
        let needs_types = columns::has_payload_fields(&self.http.kind.columns);
        if is_delivered(&reply) || (is_forbidden && !needs_types) {
            Ok(RowLayout::from_describe_table_response(
                &self.http.kind.columns,
                &body,
            ))
        } else {
            Err(Box::new(reply))
        }
    }

    async fn insert(&self, batch: &[OutgoingEvent<'_>], layout: &RowLayout, query_id: &str) -> SendResult {
        let mut request = match self.http.kind.insert_request(batch, layout) {
            Ok(request) => request,
            Err(failed) => return SendResult::from_fault(failed.fault, &failed.detail),
        };
        if let Ok(query_id) = HeaderValue::from_str(query_id) {
            request.headers.insert(QUERY_ID, query_id);
        }
        let now = batch.first().map(|dispatch| dispatch.now);
        self.http.send_and_read_body(request, now, batch.len()).await.0
    }

    fn lock_state(&self) -> MutexGuard<'_, ClientState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn is_delivered(reply: &SendResult) -> bool {
    classify_send_result(&SPEC, reply) == Outcome::Delivered
}

fn is_permanent_failure(reply: &SendResult) -> bool {
    matches!(classify_send_result(&SPEC, reply), Outcome::Failed(failure) if failure.class == FailureClass::Permanent)
}
