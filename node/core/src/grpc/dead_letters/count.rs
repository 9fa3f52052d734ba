//! Counts a destination's dead letters by the time at which they became dead letters. The counts serve as a preview of
//! a replay.

use pushrail_api::v1::{CountDeadLettersRequest, CountDeadLettersResponse, DeadLetterPart};
use pushrail_machine::query::{config, dead_letters};
use pushrail_machine::store::{StoreError, StoreReader};
use pushrail_model::ids::{DestinationId, TenantId};
use pushrail_model::limits;
use pushrail_model::outcome::Cause;
use pushrail_model::route::Patterns;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};

use crate::convert;
use crate::grpc::filter;
use crate::grpc::page::PageRequest;
use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::parse;
use crate::operations::settings::validator::FieldValidator;

/// The default number of parts that the time range is divided into.
const PARTS_DEFAULT: u32 = 48;

/// Counts dead letters.
pub(super) async fn count(
    operations: &ApiOperations,
    request: CountDeadLettersRequest,
) -> Result<CountDeadLettersResponse, ApiError> {
    let mut validator = FieldValidator::default();
    let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
    let destination: Option<DestinationId> = validator.parse_id("destination", &request.destination);
    let parts = validate_interval_count(&mut validator, request.parts);
    let (tenant, destination) = validator.into_result(tenant.zip(destination))?;
    let cause = filter::parse_cause(request.cause)?;
    let event_type = filter::parse_event_type(&request.event_type)?;
    let freshness = parse::freshness(request.consistency.as_ref())?;
    let token_filter = CountDeadLettersRequest {
        page_token: String::new(),
        consistency: None,
        ..request.clone()
    };
    let page_request = PageRequest::parse_for_list_request(0, &request.page_token, "deaths", &token_filter)?;
    let cursor = page_request
        .after
        .as_deref()
        .map(CountCursor::decode)
        .transpose()?;
    // The time range excludes its end, so add one microsecond to include a dead letter that is created right now.
    let now = operations.replica().lease().state_time_now().plus(Span(1));
    let query = move |view: &dyn StoreReader, tenant: &Tenant| {
        let scope = (Partition::for_tenant(&tenant.id), tenant.number);
        let Some(destination) = config::destination(view, tenant, &destination)? else {
            return Ok(None);
        };
        let (since, until, after) = match &cursor {
            Some(cursor) => (cursor.since, cursor.until, Some(cursor.after.as_slice())),
            None => match dead_letters::oldest_time(view, scope, destination.number)? {
                Some(oldest) => (oldest, now.max(oldest.plus(Span(1))), None),
                None => return Ok(Some((now, now, None))),
            },
        };
        let scope = (scope.0, scope.1, destination.number);
        let span = (since, until, parts);
        let counts = dead_letters::histogram(
            view,
            scope,
            cause,
            event_type.as_ref(),
            span,
            after,
            limits::COUNT_READS_MAX,
        )?;
        Ok(Some((since, until, Some(counts))))
    };
    let queried = operations.query_tenant(freshness, &tenant, query).await?;
    let (since, until, counts) = queried.value.ok_or(ApiError::NotFound {
        object_type: ObjectType::Destination,
        id: request.destination,
    })?;
    let (parts, next) = counts.map_or_else(Default::default, |counts| (counts.parts, counts.next));
    let next = next.map(|after| CountCursor { since, until, after }.encode());
    Ok(CountDeadLettersResponse {
        parts: parts
            .into_iter()
            .map(|(start, dead)| DeadLetterPart {
                start: convert::moment(start),
                dead,
            })
            .collect(),
        until: convert::moment(until),
        next_page_token: page_request.next_token(next.as_deref()),
        applied: queried.token.to_string(),
        age: queried.age.and_then(convert::length),
    })
}

/// Counts a destination's dead letters of some event types, for which no counters are stored. Returns `None` if there
/// are too many dead letters to read, or if the destination does not exist.
pub(super) fn count_by_event_type(
    view: &dyn StoreReader,
    tenant: &Tenant,
    destination: &DestinationId,
    cause: Option<Cause>,
    patterns: &Patterns,
) -> Result<Option<u64>, StoreError> {
    let Some(destination) = config::destination(view, tenant, destination)? else {
        return Ok(None);
    };
    let scope = (
        Partition::for_tenant(&tenant.id),
        tenant.number,
        destination.number,
    );
    let span = (Timestamp::ZERO, Timestamp::MAX, 1);
    let counts = dead_letters::histogram(
        view,
        scope,
        cause,
        Some(patterns),
        span,
        None,
        limits::COUNT_READS_MAX,
    )?;
    let total = counts.parts.iter().map(|(_, dead)| dead).sum();
    Ok(counts.next.is_none().then_some(total))
}

/// Validates the number of parts that the time range is divided into. 0 selects the default.
pub(in crate::grpc) fn validate_interval_count(validator: &mut FieldValidator, parts: u32) -> u32 {
    if parts > limits::COUNT_PARTS_MAX {
        let reason = format!("must be at most {}, got {parts}", limits::COUNT_PARTS_MAX);
        validator.add_error("parts", reason);
    }
    if parts == 0 { PARTS_DEFAULT } else { parts }
}

/// The position at which a paginated count continues. It includes the time range, so that all pages cover the same
/// range.
#[derive(Clone, Debug)]
struct CountCursor {
    since: Timestamp,
    until: Timestamp,
    after: Vec<u8>,
}

impl CountCursor {
    fn decode(bytes: &[u8]) -> Result<Self, ApiError> {
        let (since, rest) = bytes.split_first_chunk::<8>().ok_or(ApiError::PageToken)?;
        let (until, after) = rest.split_first_chunk::<8>().ok_or(ApiError::PageToken)?;
        Ok(Self {
            since: Timestamp(u64::from_be_bytes(*since)),
            until: Timestamp(u64::from_be_bytes(*until)),
            after: after.to_vec(),
        })
    }

    fn encode(&self) -> Vec<u8> {
        let since = self.since.0.to_be_bytes();
        let until = self.until.0.to_be_bytes();
        [since.as_slice(), &until, &self.after].concat()
    }
}
