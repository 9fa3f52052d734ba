//! The `pushrail.v1.Stats` service, which aggregates attempt outcomes from per-minute counters.

use std::collections::BTreeMap;
use std::ops::ControlFlow;

use pushrail_adapters::registry;
use pushrail_api::v1::{GetStatsRequest, GetStatsResponse, StatsGroup, StatsRow, stats_server};
use pushrail_machine::query::config;
use pushrail_machine::query::stats::{self, MinuteStats, StatsScope};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::health::AttemptCounters;
use pushrail_model::ids::{DestinationId, DestinationNo, TenantId, TenantNo};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::time::{Span, Timestamp};
use tonic::Request;

use crate::convert;
use crate::grpc::rpc::{RpcResult, read_result_to_response};
use crate::grpc::service;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::parse;

service!(
    /// Counts the outcomes of attempts.
    StatsService
);

const MINUTE: Span = Span::from_secs(60);
/// The maximum number of rows in a response.
const ROWS_MAX: usize = 10_000;
/// The maximum number of per-minute counters that one call reads, which takes about a second.
const MINUTES_MAX: usize = 1_000_000;

#[tonic::async_trait]
impl stats_server::Stats for StatsService {
    async fn get(&self, request: Request<GetStatsRequest>) -> RpcResult<GetStatsResponse> {
        read_result_to_response(self.query_stats(request.into_inner()).await)
    }
}

/// The tenant, destination and destination type that identify a row of statistics.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
struct StatsRowKey {
    tenant: String,
    destination: String,
    kind: String,
}

/// The result of a count.
enum StatsResult {
    Done(Vec<(StatsRowKey, Timestamp, AttemptCounters)>, AttemptCounters),
    NoTenant,
    NoDestination,
    TooManyRows,
    TooManyMinutes,
}

/// A validated request.
#[derive(Clone)]
struct StatsQuery {
    tenant: Option<TenantId>,
    destination: Option<DestinationId>,
    kind: String,
    group_by: StatsGroup,
    since: Timestamp,
    until: Timestamp,
    interval: Option<Span>,
}

impl StatsService {
    async fn query_stats(&self, request: GetStatsRequest) -> Result<GetStatsResponse, ApiError> {
        let freshness = parse::freshness(request.consistency.as_ref())?;
        let stats_query =
            StatsQuery::from_request(&request, self.operations.replica().lease().state_time_now())?;
        let query_copy = stats_query.clone();
        let queried = self
            .operations
            .query(freshness, move |view| query_copy.aggregate(view))
            .await?;
        let (rows, total) = match queried.value {
            StatsResult::Done(rows, total) => (rows, total),
            StatsResult::NoTenant => {
                return Err(ApiError::NotFound {
                    object_type: ObjectType::Tenant,
                    id: request.tenant,
                });
            }
            StatsResult::NoDestination => {
                return Err(ApiError::NotFound {
                    object_type: ObjectType::Destination,
                    id: request.destination,
                });
            }
            StatsResult::TooManyRows => {
                let reason = format!(
                    "the result would have more than {ROWS_MAX} rows; use a longer interval or a shorter \
                     time range"
                );
                return Err(ApiError::invalid("every", reason));
            }
            StatsResult::TooManyMinutes => {
                let reason = format!(
                    "the time range contains too many per-minute counters ({MINUTES_MAX} or more); use a \
                     later start, or specify a tenant"
                );
                return Err(ApiError::invalid("since", reason));
            }
        };
        Ok(GetStatsResponse {
            total: Some(row_to_proto(StatsRowKey::default(), stats_query.since, total)),
            rows: rows
                .into_iter()
                .map(|(names, starts_at, counted)| row_to_proto(names, starts_at, counted))
                .collect(),
            until: convert::moment(stats_query.until),
            applied: queried.token.to_string(),
            age: queried.age.and_then(convert::length),
        })
    }
}

impl StatsQuery {
    fn from_request(request: &GetStatsRequest, now: Timestamp) -> Result<Self, ApiError> {
        let tenant = match request.tenant.as_str() {
            "" => None,
            text => Some(parse::id("tenant", text)?),
        };
        let destination = match request.destination.as_str() {
            "" => None,
            _ if tenant.is_none() => {
                return Err(ApiError::invalid("destination", "requires `tenant`"));
            }
            text => Some(parse::id("destination", text)?),
        };
        let until = request.until.as_ref().map_or(now, convert::moment_of);
        let since = match &request.since {
            Some(since) => convert::moment_of(since),
            None => until.minus(Span::HOUR),
        };
        if since >= until {
            return Err(ApiError::invalid(
                "since",
                "must be earlier than `until`, which defaults to now",
            ));
        }
        let oldest_retained = now.minus(limits::MINUTE_COUNTS_RETENTION);
        if until <= oldest_retained {
            return Err(ApiError::invalid(
                "until",
                "statistics are only kept for the last 30 days",
            ));
        }
        // Round the time range to whole minutes, and limit it to the minutes whose counters are still kept. The
        // response reports this adjusted range.
        let minute = Span::from_secs(60).0;
        let since = Timestamp(since.max(oldest_retained).0 / minute * minute);
        let until = Timestamp(until.0.div_ceil(minute).saturating_mul(minute)).min(until.max(now));
        if !request.kind.is_empty() && registry::find_adapter(&request.kind).is_none() {
            return Err(ApiError::NotFound {
                object_type: ObjectType::Kind,
                id: request.kind.clone(),
            });
        }
        let every = match &request.every {
            None => None,
            Some(every) => {
                let whole = convert::span_of(every).filter(|every| every.0 > 0 && every.0 % MINUTE.0 == 0);
                Some(whole.ok_or_else(|| {
                    ApiError::invalid("every", "must be a positive whole number of minutes")
                })?)
            }
        };
        Ok(Self {
            tenant,
            destination,
            kind: request.kind.clone(),
            group_by: request.by(),
            // Do not let the time range reach further back than the counters' retention period, because no older
            // counters exist.
            since: since.max(
                until
                    .min(now)
                    .minus(limits::MINUTE_COUNTS_RETENTION.plus(Span::HOUR)),
            ),
            until,
            interval: every,
        })
    }

    fn aggregate(&self, view: &dyn StoreReader) -> Result<StatsResult, StoreError> {
        let mut scope = StatsScope::default();
        if let Some(id) = &self.tenant {
            let Some(tenant) = config::tenant(view, id)? else {
                return Ok(StatsResult::NoTenant);
            };
            scope.tenant = Some((Partition::for_tenant(&tenant.id), tenant.number));
            if let Some(id) = &self.destination {
                let Some(destination) = config::destination(view, &tenant, id)? else {
                    return Ok(StatsResult::NoDestination);
                };
                scope.destination = Some(destination.number);
            }
        }
        let mut sums: BTreeMap<(Partition, TenantNo, DestinationNo, Timestamp), AttemptCounters> =
            BTreeMap::new();
        let mut minutes = 0;
        stats::scan_minute_counters(view, scope, self.since, self.until, |minute| {
            minutes += 1;
            let MinuteStats {
                partition,
                tenant,
                destination,
                ..
            } = minute;
            let sum = sums.entry((
                partition,
                tenant,
                destination,
                self.interval_start(minute.starts_at),
            ));
            let sum = sum.or_default();
            *sum = sum.merge(minute.counts);
            if minutes >= MINUTES_MAX {
                ControlFlow::Break(())
            } else {
                ControlFlow::Continue(())
            }
        })?;
        if minutes >= MINUTES_MAX {
            return Ok(StatsResult::TooManyMinutes);
        }
        self.group_rows(view, sums)
    }

    /// Returns the start of the reporting interval that contains `minute`.
    fn interval_start(&self, minute: Timestamp) -> Timestamp {
        let first = Timestamp(self.since.0 / MINUTE.0 * MINUTE.0);
        match self.interval {
            None => first,
            Some(every) => first.plus(Span(minute.since(first).0 / every.0 * every.0)),
        }
    }

    fn group_rows(
        &self,
        view: &dyn StoreReader,
        sums: BTreeMap<(Partition, TenantNo, DestinationNo, Timestamp), AttemptCounters>,
    ) -> Result<StatsResult, StoreError> {
        let mut total = AttemptCounters::default();
        let mut rows: BTreeMap<(StatsRowKey, Timestamp), AttemptCounters> = BTreeMap::new();
        let mut known: Option<((Partition, TenantNo, DestinationNo), StatsRowKey)> = None;
        for ((partition, tenant, destination, starts_at), counted) in sums {
            let key = (partition, tenant, destination);
            let names = match known.take().filter(|(at, _)| *at == key) {
                Some((_, names)) => names,
                None if self.kind.is_empty() && self.group_by == StatsGroup::Unspecified => {
                    StatsRowKey::default()
                }
                None => look_up_row_key(view, key)?,
            };
            let names = &known.insert((key, names)).1;
            if !self.kind.is_empty() && self.kind != names.kind {
                continue;
            }
            total = total.merge(counted);
            let shown = match self.group_by {
                StatsGroup::Unspecified if self.interval.is_none() => continue,
                StatsGroup::Unspecified => StatsRowKey::default(),
                StatsGroup::Tenant => StatsRowKey {
                    tenant: names.tenant.clone(),
                    ..StatsRowKey::default()
                },
                StatsGroup::Destination => names.clone(),
                StatsGroup::Kind => StatsRowKey {
                    kind: names.kind.clone(),
                    ..StatsRowKey::default()
                },
            };
            let row = rows.entry((shown, starts_at)).or_default();
            *row = row.merge(counted);
            if rows.len() > ROWS_MAX {
                return Ok(StatsResult::TooManyRows);
            }
        }
        let rows = rows
            .into_iter()
            .map(|((names, starts_at), counted)| (names, starts_at, counted));
        Ok(StatsResult::Done(rows.collect(), total))
    }
}

/// Looks up the tenant id, destination id and type of a destination, which may have been deleted.
fn look_up_row_key(
    view: &dyn StoreReader,
    (partition, tenant, destination): (Partition, TenantNo, DestinationNo),
) -> Result<StatsRowKey, StoreError> {
    let tenant_row = config::tenant_by_number(view, partition, tenant)?;
    let at = config::destination_by_number(view, partition, tenant, destination)?;
    Ok(StatsRowKey {
        tenant: tenant_row.map(|tenant| tenant.id.to_string()).unwrap_or_default(),
        destination: at.as_ref().map(|at| at.id.to_string()).unwrap_or_default(),
        kind: at.map(|at| at.spec.kind).unwrap_or_default(),
    })
}

fn row_to_proto(names: StatsRowKey, starts_at: Timestamp, counted: AttemptCounters) -> StatsRow {
    let attempts = counted.delivered + counted.failed;
    let mean = counted.total_duration.0.checked_div(attempts).map(Span);
    StatsRow {
        tenant: names.tenant,
        destination: names.destination,
        kind: names.kind,
        begins: convert::moment(starts_at),
        delivered: counted.delivered,
        dead: counted.dead,
        failed_attempts: counted.failed,
        mean: mean.and_then(convert::span),
        slowest: mean.and_then(|_| convert::span(counted.slowest)),
    }
}
