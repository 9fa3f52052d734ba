//! Builds the spans of publish calls and attempts.
//!
//! Invariant: a span's attributes are ids, numbers and fixed words. Payloads, event attributes, idempotency keys, URLs
//! and error messages can all contain secrets, so none of them is recorded.

use std::sync::Arc;
use std::time::{Duration, SystemTime};

use opentelemetry::KeyValue;
use opentelemetry::trace::{Link, SpanContext, SpanId, SpanKind, Status, TraceFlags};
use opentelemetry_sdk::trace::{SamplingDecision, ShouldSample as _, SpanData, SpanEvents, SpanLinks};
use pushrail_adapters::rules;
use pushrail_machine::query::due::DueDelivery;
use pushrail_model::attempt::Attempt;
use pushrail_model::ids::{DeliveryId, EventId};
use pushrail_model::outcome::{FailureClass, Outcome};
use pushrail_model::trace::TraceContext;
use pushrail_model::verdict::Verdict;

use crate::traces::Tracer;

const SAMPLED: u8 = 1;
const TENANT: &str = "pushrail.tenant";
const EVENT_ID: &str = "pushrail.event.id";
const ERROR_TYPE: &str = "error.type";

/// The span of a publish call that is in progress.
pub(crate) struct PublishSpan {
    tracer: &'static Tracer,
    own_context: Arc<TraceContext>,
    parent: Option<Arc<TraceContext>>,
    start: SystemTime,
    /// The tenant that the call's events name, if they all name the same one.
    tenant: Option<String>,
}

impl PublishSpan {
    /// The span's own trace context, which is stored with events whose publisher sent none.
    pub(crate) fn context(&self) -> Arc<TraceContext> {
        Arc::clone(&self.own_context)
    }

    /// Ends the span. Each result is an event's id and whether it is a duplicate, or the reason of its API error.
    pub(crate) fn end(self, results: impl Iterator<Item = Result<(EventId, bool), &'static str>>) {
        if self.own_context.flags & SAMPLED == 0 {
            return;
        }
        let mut events = 0_i64;
        let mut duplicates = 0_i64;
        let mut rejected = 0_i64;
        let mut accepted = None;
        let mut error = None;
        for result in results {
            events += 1;
            match result {
                Ok((event, is_duplicate)) => {
                    duplicates += i64::from(is_duplicate);
                    accepted = Some(event);
                }
                Err(reason) => {
                    rejected += 1;
                    error = error.or(Some(reason));
                }
            }
        }
        let mut attributes = vec![
            KeyValue::new("pushrail.publish.events", events),
            KeyValue::new("pushrail.publish.duplicates", duplicates),
            KeyValue::new("pushrail.publish.rejected", rejected),
        ];
        // The tenant is unvalidated input unless one of its events was accepted.
        let tenant = self.tenant.filter(|_| accepted.is_some());
        attributes.extend(tenant.map(|tenant| KeyValue::new(TENANT, tenant)));
        let event = accepted.filter(|_| events == 1);
        attributes.extend(event.map(|event| KeyValue::new(EVENT_ID, event.to_string())));
        let span = self
            .tracer
            .base_span(&self.own_context, self.parent.as_deref(), attributes, error);
        self.tracer.queue.push(SpanData {
            name: "publish".into(),
            span_kind: SpanKind::Server,
            start_time: self.start,
            end_time: SystemTime::now().max(self.start),
            ..span
        });
    }
}

impl Tracer {
    /// Starts the span of a publish call. `tenants` yields the tenant of each event.
    pub(crate) fn start_publish_span<'a>(
        &'static self,
        parent: Option<Arc<TraceContext>>,
        mut tenants: impl Iterator<Item = &'a str>,
    ) -> PublishSpan {
        let tenant = tenants
            .next()
            .filter(|first| tenants.all(|other| other == *first));
        PublishSpan {
            tracer: self,
            own_context: Arc::new(self.new_child_context(parent.as_deref())),
            parent,
            start: SystemTime::now(),
            tenant: tenant.map(str::to_owned),
        }
    }

    /// Records the span of a finished attempt, as a child of the event's trace context and with a link to it.
    pub(crate) fn record_attempt_span(&self, tenant: &str, due: &DueDelivery, attempt: &Attempt) {
        let parent = due.event.new.details.trace.as_deref();
        let own_context = self.new_child_context(parent);
        if own_context.flags & SAMPLED == 0 {
            return;
        }
        let delivery = DeliveryId {
            event: due.event.id,
            destination_index: due.delivery.destination_index,
        };
        let mut attributes = vec![
            KeyValue::new(TENANT, tenant.to_owned()),
            KeyValue::new(EVENT_ID, due.event.id.to_string()),
            KeyValue::new("pushrail.event.type", due.event.new.event_type.to_string()),
            KeyValue::new("pushrail.destination.id", due.destination.id.to_string()),
            KeyValue::new("pushrail.destination.type", due.destination.spec.kind.clone()),
            KeyValue::new("pushrail.delivery.id", delivery.to_string()),
            KeyValue::new("pushrail.delivery.run", i64::from(attempt.run.0)),
            KeyValue::new("pushrail.attempt.number", i64::from(attempt.number.0)),
            KeyValue::new("pushrail.attempt.result", verdict_label(attempt.verdict)),
        ];
        let status = attempt.observed.status.map(i64::from);
        attributes.extend(status.map(|status| KeyValue::new("pushrail.attempt.status_code", status)));
        let mut error = None;
        if let Outcome::Failed(failure) = &attempt.outcome {
            let is_transient = failure.class == FailureClass::Transient;
            attributes.push(KeyValue::new("pushrail.attempt.transient", is_transient));
            error = Some(rules::cause_name(failure.cause));
        }
        let mut links = SpanLinks::default();
        links
            .links
            .extend(parent.map(|parent| Link::with_context(span_context(parent, true))));
        let start_time = SystemTime::UNIX_EPOCH + Duration::from_micros(attempt.start.0);
        self.queue.push(SpanData {
            name: format!("deliver {}", due.destination.spec.kind).into(),
            span_kind: if attempt.was_sent() {
                SpanKind::Client
            } else {
                SpanKind::Internal
            },
            start_time,
            end_time: start_time + attempt.duration.as_duration(),
            links,
            ..self.base_span(&own_context, parent, attributes, error)
        });
    }

    /// Creates the context of a new span, and decides whether the span is sampled.
    fn new_child_context(&self, parent: Option<&TraceContext>) -> TraceContext {
        let mut context = parent.cloned().unwrap_or_else(|| TraceContext {
            trace_id: rand::random::<u128>().max(1),
            span_id: 0,
            flags: 0,
            state: String::new(),
        });
        context.span_id = rand::random::<u64>().max(1);
        if parent.is_none() || !self.sampling.follows_parent {
            let sampler = &self.sampling.sampler;
            let sampled =
                sampler.should_sample(None, context.trace_id.into(), "", &SpanKind::Internal, &[], &[]);
            let is_sampled = sampled.decision == SamplingDecision::RecordAndSample;
            context.flags = (context.flags & !SAMPLED) | u8::from(is_sampled);
        }
        context
    }

    /// Returns the parts that all spans have in common. The caller sets the name, the kind and the times.
    fn base_span(
        &self,
        own_context: &TraceContext,
        parent: Option<&TraceContext>,
        mut attributes: Vec<KeyValue>,
        error: Option<&'static str>,
    ) -> SpanData {
        attributes.extend(error.map(|error| KeyValue::new(ERROR_TYPE, error)));
        SpanData {
            span_context: span_context(own_context, false),
            parent_span_id: parent.map_or(SpanId::INVALID, |parent| parent.span_id.into()),
            parent_span_is_remote: parent.is_some(),
            span_kind: SpanKind::Internal,
            name: "".into(),
            start_time: SystemTime::UNIX_EPOCH,
            end_time: SystemTime::UNIX_EPOCH,
            attributes,
            dropped_attributes_count: 0,
            events: SpanEvents::default(),
            links: SpanLinks::default(),
            status: error.map_or(Status::Unset, Status::error),
            instrumentation_scope: self.scope.clone(),
        }
    }
}

fn span_context(context: &TraceContext, is_remote: bool) -> SpanContext {
    SpanContext::new(
        context.trace_id.into(),
        context.span_id.into(),
        TraceFlags::new(context.flags),
        is_remote,
        context.state.parse().unwrap_or_default(),
    )
}

fn verdict_label(verdict: Verdict) -> &'static str {
    match verdict {
        Verdict::Settle => "delivered",
        Verdict::Retry { .. } => "retry",
        Verdict::DeadLetter(_) => "dead",
        Verdict::Cancel | Verdict::Exclude => "cancelled",
    }
}
