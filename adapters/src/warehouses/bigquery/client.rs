//! Sends a batch to BigQuery. The streaming API learns of a new table or column only after a delay. If it reports a
//! table or column as missing, this module therefore checks the table's definition before it believes the error.

use std::time::Duration;

use async_trait::async_trait;
use pushrail_model::outcome::{FailureClass, Outcome};

use super::{BigQueryApi, NO_COLUMN, NOT_READY, SPEC, schema};
use crate::adapter::{DestinationClient, OutgoingEvent, SendFault, SendResult};
use crate::cells::ColumnTypes;
use crate::http::HttpDestinationClient;
use crate::http::preview::RequestPreview;
use crate::rules::classify_send_result;
use crate::settings::template;
use crate::spec::BatchLimits;
use crate::warehouses::cache::TableSchemaCache;
use crate::warehouses::with_attempt_timeout;

/// A BigQuery destination, ready to send.
pub(super) struct BigQueryClient {
    pub(super) http: HttpDestinationClient<BigQueryApi>,
    pub(super) time_limit: Duration,
    pub(super) types: TableSchemaCache<ColumnTypes>,
}

#[async_trait]
impl DestinationClient for BigQueryClient {
    fn batch_limits(&self) -> BatchLimits {
        self.http.batch_limits()
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        with_attempt_timeout(self.time_limit, self.insert_batch(batch)).await
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        let kind = &self.http.kind;
        let types = self.types.get(&template::expand_table_name(&kind.table, batch));
        Some(RequestPreview::from_request(
            &kind.insert_request(batch, &types.unwrap_or_default()).ok()?,
        ))
    }

    async fn probe(&self) -> SendResult {
        self.http.probe().await
    }
}

impl BigQueryClient {
    async fn insert_batch(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let kind = &self.http.kind;
        let table = template::expand_table_name(&kind.table, batch);
        let now = batch.first().map(|dispatch| dispatch.now);
        let describe = Box::pin(async {
            let (reply, body) = self
                .http
                .send_and_read_body(kind.get_table_request(&table), now, 0)
                .await;
            match classify_send_result(&SPEC, &reply) {
                Outcome::Delivered => Ok(schema::parse_column_types(&kind.columns, &body)),
                Outcome::Failed(_) => Err(Box::new(reply)),
            }
        });
        let build = |types: &ColumnTypes| kind.insert_request(batch, types);
        let mut reply = match self
            .types
            .build_request_with_column_types(&table, &kind.columns, describe, build)
            .await
        {
            Ok(request) => self.http.send_request(request, now, batch.len()).await,
            Err(reply) => return *reply,
        };
        self.types.invalidate_if_row_rejected(&table, &reply);
        let no_column = Some(SendFault::EventCode(NO_COLUMN.to_owned()));
        if reply.observed.status == Some(404) {
            if self.table_may_exist(batch, |_| true).await {
                reply.fault = Some(SendFault::Code(NOT_READY.to_owned()));
            }
        } else if reply.events.iter().any(|event| event.fault == no_column)
            && self
                .table_may_exist(batch, |table| self.has_all_columns(table))
                .await
        {
            for event in reply.events.iter_mut().filter(|event| event.fault == no_column) {
                event.fault = Some(SendFault::EventCode(NOT_READY.to_owned()));
            }
        }
        reply
    }

    /// Returns whether the table may exist. This is true if `tables.get` finds the table and `check` accepts its
    /// definition. It is also true if `tables.get` fails transiently, because that does not prove that the table is
    /// missing.
    async fn table_may_exist(&self, batch: &[OutgoingEvent<'_>], check: impl Fn(&[u8]) -> bool) -> bool {
        let kind = &self.http.kind;
        let request = kind.get_table_request(&template::expand_table_name(&kind.table, batch));
        let now = batch.first().map(|dispatch| dispatch.now);
        let (reply, body) = self.http.send_and_read_body(request, now, 0).await;
        match classify_send_result(&SPEC, &reply) {
            Outcome::Delivered => check(&body),
            Outcome::Failed(failure) => failure.class == FailureClass::Transient,
        }
    }

    fn has_all_columns(&self, table: &[u8]) -> bool {
        let columns = &self.http.kind.columns;
        schema::parse_column_types(columns, table).len() == columns.len()
    }
}
