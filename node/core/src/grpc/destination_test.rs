//! The methods `Test` and `TestDraft` of `pushrail.v1.Destinations`, which send a test event to a destination.

use pushrail_adapters::http::preview::RequestPreview;
use pushrail_api::v1::{
    TestDestinationRequest, TestDestinationResponse, TestDraftRequest, TestDraftResponse, TestHeader,
    TestRequest,
};
use pushrail_model::ids::NodeId;
use pushrail_raft::state::view::Freshness;
use tonic::Request;

use crate::convert;
use crate::operations::Operations;
use crate::operations::destination_test::{TestResult, TestSender};
use crate::operations::error::ApiError;
use crate::operations::parse;

/// Sends the test event, and returns the request that was sent, the receiver's response and the outcome.
pub(super) async fn test(
    operations: &Operations,
    request: Request<TestDestinationRequest>,
) -> Result<TestDestinationResponse, ApiError> {
    let (sender, request) = (sender(&request), request.into_inner());
    let tenant = parse::id("tenant", &request.tenant)?;
    let destination = parse::id("destination", &request.destination)?;
    let freshness = match request.consistency {
        Some(_) => parse::freshness(request.consistency.as_ref())?,
        // By default, read the latest settings, because a test usually follows a change to them.
        None => Freshness::Linearizable,
    };
    let event_type = match request.event_type.as_str() {
        "" => None,
        event_type => Some(parse::id("event_type", event_type)?),
    };
    let example = match request.example {
        true => Some(operations.example_of(freshness, event_type.as_ref()).await?),
        false => None,
    };
    let result = operations
        .test(
            freshness,
            tenant,
            destination,
            event_type.as_ref(),
            example,
            sender,
        )
        .await?;
    Ok(message(operations.replica().node(), result))
}

/// Sends the test event to a destination that has not been saved.
pub(super) async fn test_draft(
    operations: &Operations,
    request: Request<TestDraftRequest>,
) -> Result<TestDraftResponse, ApiError> {
    let (sender, request) = (sender(&request), request.into_inner());
    let result = operations.test_draft(request, sender).await?;
    Ok(TestDraftResponse {
        result: Some(message(operations.replica().node(), result)),
    })
}

fn sender<T>(request: &Request<T>) -> TestSender {
    request.extensions().get().copied().unwrap_or_default()
}

fn message(node: NodeId, result: TestResult) -> TestDestinationResponse {
    let answer = convert::answer(&result.reply.observed, result.reply.protocol_and_headers());
    let observed = result.reply.observed;
    let mut detail = observed.detail;
    // A database's error has no status, so it is not in `answer`. It may quote the event, but a test event is not secret.
    if answer.is_none() && !observed.excerpt.is_empty() {
        detail = format!("{detail}: {}", String::from_utf8_lossy(&observed.excerpt));
        detail.truncate(detail.floor_char_boundary(pushrail_model::limits::DETAIL_BYTES_MAX));
    }
    TestDestinationResponse {
        node: node.0,
        event: result.event_id,
        request: result.request.map(request),
        answer,
        failure: convert::failure(&result.outcome),
        detail,
        took: convert::span(result.took),
        retry_after: observed.retry_after.and_then(convert::span),
        remote: observed.remote,
        applied: result.token.to_string(),
    }
}

fn request(shown: RequestPreview) -> TestRequest {
    let headers = shown.headers.into_iter();
    TestRequest {
        method: shown.method,
        url: shown.url,
        headers: headers.map(|(name, value)| TestHeader { name, value }).collect(),
        body: shown.body,
    }
}
