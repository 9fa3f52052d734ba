//! Sends a batch to BigQuery. The streaming API learns of a new table or column only after a delay. If it reports a
//! table or column as missing, this module therefore checks the table's definition before it believes the error.

use std::time::Duration;

use async_trait::async_trait;
use pushrail_model::outcome::{FailureClass, Outcome};
use serde::Deserialize;

use super::{Configured, NO_COLUMN, NOT_READY, SPEC};
use crate::adapter::{Dispatch, Fault, Link, Reply};
use crate::http::HttpLink;
use crate::http::shown::ShownRequest;
use crate::rules::classify;
use crate::settings::template;
use crate::spec::Batch;
use crate::warehouses::within;

/// A BigQuery destination, ready to send.
pub(super) struct BigQueryLink {
    pub(super) http: HttpLink<Configured>,
    pub(super) time_limit: Duration,
}

/// The response to `tables.get`.
#[derive(Default, Deserialize)]
struct Table {
    schema: Schema,
}

#[derive(Default, Deserialize)]
struct Schema {
    fields: Vec<Column>,
}

#[derive(Deserialize)]
struct Column {
    name: String,
}

#[async_trait]
impl Link for BigQueryLink {
    fn batch(&self) -> Batch {
        self.http.batch()
    }

    async fn send(&self, batch: &[Dispatch<'_>]) -> Reply {
        within(self.time_limit, self.write(batch)).await
    }

    fn show(&self, batch: &[Dispatch<'_>]) -> Option<ShownRequest> {
        self.http.show(batch)
    }

    async fn probe(&self) -> Reply {
        self.http.probe().await
    }
}

impl BigQueryLink {
    async fn write(&self, batch: &[Dispatch<'_>]) -> Reply {
        let mut reply = self.http.send(batch).await;
        let no_column = Some(Fault::EventCode(NO_COLUMN.to_owned()));
        if reply.observed.status == Some(404) {
            if self.may_exist(batch, |_| true).await {
                reply.fault = Some(Fault::Code(NOT_READY.to_owned()));
            }
        } else if reply.events.iter().any(|event| event.fault == no_column)
            && self.may_exist(batch, |table| self.has_all_columns(table)).await
        {
            for event in reply.events.iter_mut().filter(|event| event.fault == no_column) {
                event.fault = Some(Fault::EventCode(NOT_READY.to_owned()));
            }
        }
        reply
    }

    /// Returns whether the table may exist. This is true if `tables.get` finds the table and `check` accepts its
    /// definition. It is also true if `tables.get` fails transiently, because that does not prove that the table is
    /// missing.
    async fn may_exist(&self, batch: &[Dispatch<'_>], check: impl Fn(&[u8]) -> bool) -> bool {
        let kind = &self.http.kind;
        let request = kind.get(&template::table(&kind.table, batch));
        let now = batch.first().map(|dispatch| dispatch.now);
        let (reply, body) = self.http.fetch(request, now, 0).await;
        match classify(&SPEC, &reply) {
            Outcome::Delivered => check(&body),
            Outcome::Failed(failure) => failure.class == FailureClass::Transient,
        }
    }

    /// Returns whether a table's definition has all configured columns. Column names are compared without case, as in
    /// BigQuery.
    fn has_all_columns(&self, table: &[u8]) -> bool {
        let table: Table = serde_json::from_slice(table).unwrap_or_default();
        let fields = &table.schema.fields;
        let mut columns = self.http.kind.columns.keys();
        columns.all(|column| fields.iter().any(|field| field.name.eq_ignore_ascii_case(column)))
    }
}
