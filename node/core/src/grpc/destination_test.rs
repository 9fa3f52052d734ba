//! The methods `Test` and `TestDraft` of `pushrail.v1.Destinations`, which send a test event to a destination.

use pushrail_adapters::http::preview::RequestPreview;
use pushrail_api::v1::{
    Cause, TestDestinationRequest, TestDestinationResponse, TestDraftRequest, TestDraftResponse, TestHeader,
    TestRequest,
};
use pushrail_raft::replica::Replica;
use pushrail_raft::state::view::Freshness;
use pushrail_raft::status::health::OutboundStatus;
use tonic::Request;

use crate::convert;
use crate::operations::ApiOperations;
use crate::operations::destination_test::{DestinationTestResult, TestInitiator};
use crate::operations::error::ApiError;
use crate::operations::parse;

/// Sends the test event, and returns the request that was sent, the receiver's response and the outcome.
pub(super) async fn send_test_event(
    operations: &ApiOperations,
    request: Request<TestDestinationRequest>,
) -> Result<TestDestinationResponse, ApiError> {
    let sender = test_sender_from_request(&request);
    let request = request.into_inner();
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
    let example = if request.example {
        Some(operations.example_payload(freshness, event_type.as_ref()).await?)
    } else {
        None
    };
    let result = operations
        .test_destination(
            freshness,
            tenant,
            destination,
            event_type.as_ref(),
            example,
            sender,
        )
        .await?;
    Ok(result_to_proto(operations.replica(), result))
}

/// Sends the test event to a destination that has not been saved.
pub(super) async fn send_test_event_to_draft(
    operations: &ApiOperations,
    request: Request<TestDraftRequest>,
) -> Result<TestDraftResponse, ApiError> {
    let sender = test_sender_from_request(&request);
    let request = request.into_inner();
    let result = operations.test_unsaved_destination(request, sender).await?;
    Ok(TestDraftResponse {
        result: Some(result_to_proto(operations.replica(), result)),
    })
}

fn test_sender_from_request<T>(request: &Request<T>) -> TestInitiator {
    request.extensions().get().copied().unwrap_or_default()
}

fn result_to_proto(replica: &Replica, result: DestinationTestResult) -> TestDestinationResponse {
    let response = convert::answer(&result.reply.observed, result.reply.protocol_and_headers());
    let observed = result.reply.observed;
    let mut detail = observed.detail;
    // A database's error has no status, so it is not in `response`. It may quote the event, but a test event is not
    // secret.
    if response.is_none() && !observed.excerpt.is_empty() {
        detail = format!("{detail}: {}", String::from_utf8_lossy(&observed.excerpt));
        detail.truncate(detail.floor_char_boundary(pushrail_model::limits::DETAIL_BYTES_MAX));
    }
    let mut test = TestDestinationResponse {
        node: replica.node_id().0,
        event: result.event_id,
        request: result.request.map(request_to_proto),
        answer: response,
        failure: convert::failure(&result.outcome),
        detail,
        took: convert::span(result.took),
        retry_after: observed.retry_after.and_then(convert::span),
        remote: observed.remote,
        applied: result.token.to_string(),
    };
    if replica.cluster_health().local.outbound == OutboundStatus::Failing {
        mention_outbound_fault(&mut test);
    }
    test
}

/// Explains a failure that this node's own network may have caused. Customers also read this text, in the portal.
fn mention_outbound_fault(test: &mut TestDestinationResponse) {
    if test.answer.is_none()
        && let Some(failure) = &mut test.failure
        && matches!(failure.cause(), Cause::Network | Cause::Timeout)
    {
        failure.why = format!(
            "the sending server's own network is failing, so the destination may not be at fault: {}",
            failure.why
        );
    }
}

fn request_to_proto(shown: RequestPreview) -> TestRequest {
    let headers = shown.headers.into_iter();
    TestRequest {
        method: shown.method,
        url: shown.url,
        headers: headers.map(|(name, value)| TestHeader { name, value }).collect(),
        body: shown.body,
    }
}
