//! The `pushrail.v1.Publisher` service, which accepts events.

use std::sync::Arc;
use std::time::Instant;

use pushrail_api::v1::publisher_server;
use pushrail_api::v1::{
    NewEvent, PublishBatchRequest, PublishBatchResponse, PublishRequest, PublishResponse, PublishResult,
    Receipt, publish_result,
};
use pushrail_api::{content, failure};
use pushrail_model::limits;
use pushrail_model::trace::TraceContext;
use tonic::{Request, Response};

use crate::grpc::deadline::call_deadline_with_timeout;
use crate::grpc::rpc::RpcResult;
use crate::grpc::service;
use crate::metrics::{PUBLISH_ACK_DURATION_SECONDS, PUBLISH_ACKNOWLEDGED_TOTAL, PUBLISH_REJECTED_TOTAL};
use crate::operations::error::{ApiError, FieldError};
use crate::operations::publish::{AcceptedEvent, PUBLISH_TIMEOUT};
use crate::operations::status;
use crate::traces;
use crate::traces::spans::PublishSpan;

service!(
    /// Accepts events.
    PublisherService
);

#[tonic::async_trait]
impl publisher_server::Publisher for PublisherService {
    async fn publish(&self, request: Request<PublishRequest>) -> RpcResult<PublishResponse> {
        let until = call_deadline_with_timeout(&request, PUBLISH_TIMEOUT);
        let parent = traces::context::from_headers(request.metadata().as_ref());
        let event = request.into_inner().event;
        let event = event.ok_or_else(|| status::from_write_error(ApiError::invalid("event", "required")))?;
        let failed = status::write_error_mapper(&event.idempotency_key);
        let mut results = self.publish_events(vec![event], parent, until).await;
        let result = results.pop().unwrap_or(Err(ApiError::RoutingUnsettled));
        match result {
            Ok(receipt) => Ok(Response::new(PublishResponse {
                receipt: Some(receipt),
            })),
            Err(error) => Err(failed(prefix_error_field_paths("event", error))),
        }
    }

    async fn publish_batch(&self, request: Request<PublishBatchRequest>) -> RpcResult<PublishBatchResponse> {
        let until = call_deadline_with_timeout(&request, PUBLISH_TIMEOUT);
        let parent = traces::context::from_headers(request.metadata().as_ref());
        let events = request.into_inner().events;
        check_batch_limits(&events).map_err(status::from_write_error)?;
        let failed: Vec<_> = events
            .iter()
            .map(|event| status::write_error_mapper(&event.idempotency_key))
            .collect();
        let results = self.publish_events(events, parent, until).await;
        let results = results
            .into_iter()
            .zip(failed)
            .enumerate()
            .map(|(at, (result, failed))| {
                let result = match result {
                    Ok(receipt) => publish_result::Result::Accepted(receipt),
                    Err(error) => {
                        let status = failed(prefix_error_field_paths(&format!("events[{at}]"), error));
                        publish_result::Result::Error(failure::to_message(&status))
                    }
                };
                PublishResult { result: Some(result) }
            })
            .collect();
        Ok(Response::new(PublishBatchResponse { results }))
    }
}

impl PublisherService {
    /// Publishes events, updates the metrics, and records a span. `parent` is the publisher's trace context.
    async fn publish_events(
        &self,
        events: Vec<NewEvent>,
        parent: Option<Arc<TraceContext>>,
        until: tokio::time::Instant,
    ) -> Vec<Result<Receipt, ApiError>> {
        let started_at = Instant::now();
        let warnings: Vec<_> = events.iter().map(content::warnings).collect();
        let tenants = events.iter().map(|event| event.tenant.as_str());
        let span = traces::tracer().map(|tracer| tracer.start_publish_span(parent.clone(), tenants));
        let trace = parent.or_else(|| span.as_ref().map(PublishSpan::context));
        let results = self.operations.publish(events, trace, until).await;
        if let Some(span) = span {
            span.end(results.iter().map(|result| match result {
                Ok(accepted) => Ok((accepted.event, accepted.duplicate)),
                Err(error) => Err(status::error_reason(error).name),
            }));
        }
        for result in &results {
            match result {
                Ok(accepted) => {
                    let outcome = if accepted.duplicate {
                        "duplicate"
                    } else {
                        "accepted"
                    };
                    metrics::counter!(PUBLISH_ACKNOWLEDGED_TOTAL, "outcome" => outcome).increment(1);
                    metrics::histogram!(PUBLISH_ACK_DURATION_SECONDS).record(started_at.elapsed());
                }
                Err(error) => {
                    let reason = status::error_reason(error).name;
                    metrics::counter!(PUBLISH_REJECTED_TOTAL, "reason" => reason).increment(1);
                }
            }
        }
        let results = results.into_iter().zip(warnings);
        results
            .map(|(result, warnings)| result.map(|accepted| build_receipt(accepted, warnings)))
            .collect()
    }
}

/// Checks the number of events in a batch and their total size. The individual events are validated later.
fn check_batch_limits(events: &[NewEvent]) -> Result<(), ApiError> {
    let max = limits::PUBLISH_BATCH_EVENTS_MAX;
    if events.is_empty() || events.len() > max {
        return Err(ApiError::invalid(
            "events",
            format!("must have 1 to {max} events, got {}", events.len()),
        ));
    }
    let bytes: usize = events.iter().map(prost::Message::encoded_len).sum();
    let max = limits::PUBLISH_BATCH_BYTES_MAX;
    if bytes > max {
        return Err(ApiError::invalid(
            "events",
            format!("must be at most {max} bytes in total, got {bytes}"),
        ));
    }
    Ok(())
}

fn build_receipt(accepted: AcceptedEvent, warnings: Vec<String>) -> Receipt {
    Receipt {
        event: accepted.event.to_string(),
        duplicate: accepted.duplicate,
        deliveries: accepted.deliveries,
        token: accepted.token.to_string(),
        warnings,
    }
}

/// Prefixes field names with their path in the request.
fn prefix_error_field_paths(path: &str, error: ApiError) -> ApiError {
    let ApiError::Invalid(errors) = error else {
        return error;
    };
    let errors = errors.into_iter().map(|field_error| FieldError {
        field: format!("{path}.{}", field_error.field),
        reason: field_error.reason,
    });
    ApiError::Invalid(errors.collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn event(bytes: usize) -> NewEvent {
        NewEvent {
            payload: vec![0; bytes].into(),
            ..NewEvent::default()
        }
    }

    #[test]
    fn batch_limits_count_and_total_size() {
        assert_eq!(check_batch_limits(&[event(1)]), Ok(()));
        assert!(check_batch_limits(&[]).is_err());
        assert!(check_batch_limits(&vec![event(1); 501]).is_err());
        assert!(
            check_batch_limits(&vec![event(1024 * 1024); 4]).is_err(),
            "envelopes count too"
        );
        assert_eq!(check_batch_limits(&vec![event(1024 * 1024 - 1024); 4]), Ok(()));
    }

    #[test]
    fn field_error_includes_batch_index() {
        let error = prefix_error_field_paths("events[3]", ApiError::invalid("payload", "too large"));

        assert_eq!(error, ApiError::invalid("events[3].payload", "too large"));
    }
}
