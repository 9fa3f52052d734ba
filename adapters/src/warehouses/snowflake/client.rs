//! Sends a batch to Snowflake, and polls a statement that is still running when Snowflake responds.

use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use http::Method;
use pushrail_model::outcome::Outcome;
use serde_json::Map;

use super::{SPEC, SnowflakeApi, headers, types};
use crate::adapter::{DestinationClient, OutgoingEvent, SendFault, SendResult};
use crate::cells::ColumnTypes;
use crate::http::HttpDestinationClient;
use crate::http::preview::RequestPreview;
use crate::net::HttpRequest;
use crate::rules::classify_send_result;
use crate::spec::BatchLimits;
use crate::warehouses::cache::TableSchemaCache;
use crate::warehouses::with_attempt_timeout;

const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// A Snowflake destination, ready to send.
pub(super) struct SnowflakeClient {
    pub(super) http: HttpDestinationClient<SnowflakeApi>,
    pub(super) time_limit: Duration,
    pub(super) types: TableSchemaCache<ColumnTypes>,
}

#[async_trait]
impl DestinationClient for SnowflakeClient {
    fn batch_limits(&self) -> BatchLimits {
        self.http.batch_limits()
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        with_attempt_timeout(self.time_limit, self.write_batch(batch)).await
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        let kind = &self.http.kind;
        let types = self.types.get(&kind.qualified_table_name(batch));
        Some(RequestPreview::from_request(
            &kind.insert_request(batch, &types.unwrap_or_default()).ok()?,
        ))
    }

    async fn probe(&self) -> SendResult {
        self.http.probe().await
    }
}

impl SnowflakeClient {
    async fn write_batch(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let kind = &self.http.kind;
        let table = kind.qualified_table_name(batch);
        let describe = Box::pin(self.describe_table(batch, &table));
        let build = |types: &ColumnTypes| kind.insert_request(batch, types);
        let reply = match self
            .types
            .build_request_with_column_types(&table, &kind.columns, describe, build)
            .await
        {
            Ok(request) => self.run_statement(batch, request).await,
            Err(reply) => return *reply,
        };
        self.types.invalidate_if_row_rejected(&table, &reply);
        reply
    }

    async fn describe_table(
        &self,
        batch: &[OutgoingEvent<'_>],
        table: &str,
    ) -> Result<ColumnTypes, Box<SendResult>> {
        let kind = &self.http.kind;
        let request = kind.statement_request(&format!("DESCRIBE TABLE {table}"), Map::new());
        let now = batch.first().map(|dispatch| dispatch.now);
        let (reply, body) = self.http.send_and_read_body(request, now, 0).await;
        if classify_send_result(&SPEC, &reply) != Outcome::Delivered {
            return Err(Box::new(reply));
        }
        let unreadable = || {
            SendResult::from_fault(
                SendFault::Broken,
                "the response to `DESCRIBE TABLE` lists no columns",
            )
        };
        types::parse_column_types(&kind.columns, &body).ok_or_else(|| Box::new(unreadable()))
    }

    async fn run_statement(&self, batch: &[OutgoingEvent<'_>], request: HttpRequest) -> SendResult {
        let now = batch.first().map(|dispatch| dispatch.now);
        let (reply, body) = self.http.send_and_read_body(request, now, batch.len()).await;
        // Snowflake responds with 202 if the statement is still running after 45 seconds, regardless of the statement's
        // timeout.
        let is_running = reply.observed.status == Some(202);
        let Some(poll) = is_running.then(|| self.build_poll_request(&body)).flatten() else {
            return reply;
        };
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let (polled, _) = self.http.send_and_read_body(poll.clone(), now, batch.len()).await;
            match polled.observed.status {
                Some(200 | 408 | 422) => return polled,
                Some(202) => {}
                // A failed poll says nothing about the statement and must not create a dead letter. Return the original
                // 202 reply, which is a transient failure.
                _ => return reply,
            }
        }
    }

    /// Builds the request that polls the status of the statement named in `response`.
    fn build_poll_request(&self, response: &[u8]) -> Option<HttpRequest> {
        let response = pushrail_model::json::parse_object(response).ok()?;
        let handle = response.get("statementHandle")?.as_str()?;
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'-';
        if !(1..=64).contains(&handle.len()) || !handle.bytes().all(is_allowed) {
            return None;
        }
        let mut url = self.http.kind.url.clone();
        url.path_segments_mut().ok()?.push(handle);
        Some(HttpRequest {
            method: Method::GET,
            url,
            headers: headers(),
            body: Bytes::new(),
        })
    }
}
