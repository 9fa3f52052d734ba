//! Counts a destination's dead letters by the time at which they became dead letters. The counts serve as a preview of
//! a replay.

use pushrail_api::v1::{CountDeadLettersRequest, CountDeadLettersResponse, DeadLetterPart};
use pushrail_machine::query::{config, dead_letters};
use pushrail_machine::store::StoreReader;
use pushrail_model::ids::{DestinationId, TenantId};
use pushrail_model::limits;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};

use crate::convert;
use crate::grpc::filter;
use crate::grpc::page::PageRequest;
use crate::operations::Operations;
use crate::operations::error::{ApiError, ObjectType};
use crate::operations::parse;
use crate::operations::settings::validator::Validator;

/// The default number of parts that the time range is divided into.
const PARTS_DEFAULT: u32 = 48;

/// Counts dead letters.
pub(super) async fn count(
    operations: &Operations,
    request: CountDeadLettersRequest,
) -> Result<CountDeadLettersResponse, ApiError> {
    let mut validator = Validator::default();
    let tenant: Option<TenantId> = validator.id("tenant", &request.tenant);
    let destination: Option<DestinationId> = validator.id("destination", &request.destination);
    let parts = parts(&mut validator, request.parts);
    let (tenant, destination) = validator.finish(tenant.zip(destination))?;
    let cause = filter::cause(request.cause)?;
    let freshness = parse::freshness(request.consistency.as_ref())?;
    let asked = CountDeadLettersRequest {
        page_token: String::new(),
        consistency: None,
        ..request.clone()
    };
    let page_request = PageRequest::of(0, &request.page_token, "deaths", &asked)?;
    let place = page_request.after.as_deref().map(Place::read).transpose()?;
    // The time range excludes its end, so add one microsecond to include a dead letter that is created right now.
    let now = operations.replica().lease().state_now().plus(Span(1));
    let query = move |view: &dyn StoreReader, tenant: &Tenant| {
        let of = (Partition::for_tenant(&tenant.id), tenant.number);
        let Some(destination) = config::destination(view, tenant, &destination)? else {
            return Ok(None);
        };
        let (since, until, after) = match &place {
            Some(place) => (place.since, place.until, Some(place.after.as_slice())),
            None => match dead_letters::oldest_time(view, of, destination.number)? {
                Some(oldest) => (oldest, now.max(oldest.plus(Span(1))), None),
                None => return Ok(Some((now, now, None))),
            },
        };
        let of = (of.0, of.1, destination.number);
        let span = (since, until, parts);
        let deaths = dead_letters::histogram(view, of, cause, span, after, limits::COUNT_READS_MAX)?;
        Ok(Some((since, until, Some(deaths))))
    };
    let answered = operations.query_tenant(freshness, &tenant, query).await?;
    let (since, until, deaths) = answered.value.ok_or(ApiError::NotFound {
        object_type: ObjectType::Destination,
        id: request.destination,
    })?;
    let (parts, next) = deaths.map_or_else(Default::default, |deaths| (deaths.parts, deaths.next));
    let next = next.map(|after| Place { since, until, after }.bytes());
    Ok(CountDeadLettersResponse {
        parts: parts
            .into_iter()
            .map(|(start, dead)| DeadLetterPart {
                start: convert::moment(start),
                dead,
            })
            .collect(),
        until: convert::moment(until),
        next_page_token: page_request.next(next.as_deref()),
        applied: answered.token.to_string(),
        age: answered.age.and_then(convert::length),
    })
}

/// Validates the number of parts that the time range is divided into. 0 selects the default.
pub(in crate::grpc) fn parts(validator: &mut Validator, parts: u32) -> u32 {
    if parts > limits::COUNT_PARTS_MAX {
        let why = format!("must be at most {}, got {parts}", limits::COUNT_PARTS_MAX);
        validator.reject("parts", why);
    }
    if parts == 0 { PARTS_DEFAULT } else { parts }
}

/// The position at which a paginated count continues. It includes the time range, so that all pages cover the same
/// range.
#[derive(Clone, Debug)]
struct Place {
    since: Timestamp,
    until: Timestamp,
    after: Vec<u8>,
}

impl Place {
    fn read(bytes: &[u8]) -> Result<Self, ApiError> {
        let (since, rest) = bytes.split_first_chunk::<8>().ok_or(ApiError::PageToken)?;
        let (until, after) = rest.split_first_chunk::<8>().ok_or(ApiError::PageToken)?;
        Ok(Self {
            since: Timestamp(u64::from_be_bytes(*since)),
            until: Timestamp(u64::from_be_bytes(*until)),
            after: after.to_vec(),
        })
    }

    fn bytes(&self) -> Vec<u8> {
        let (since, until) = (self.since.0.to_be_bytes(), self.until.0.to_be_bytes());
        [since.as_slice(), &until, &self.after].concat()
    }
}
