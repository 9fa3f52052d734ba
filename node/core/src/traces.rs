//! Exports OpenTelemetry spans for publish calls and attempts, if the standard `OTEL_*` variables ask for it.
//!
//! Invariant: recording a span never waits for the collector. While exporting is off, it costs one check of `TRACER`.

pub(crate) mod context;
mod exporter;
mod queue;
mod settings;
pub(crate) mod spans;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use opentelemetry::{InstrumentationScope, KeyValue};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::resource::TelemetryResourceDetector;
use pushrail_model::ids::NodeId;
use tracing::{error, info};

use crate::telemetry::error_chain;
use crate::traces::exporter::BatchExporter;
use crate::traces::queue::SpanQueue;
use crate::traces::settings::{ExportSettings, SamplingConfig};

/// How long an exiting process waits for the collector to accept the remaining spans.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(1);
const NAME: &str = "pushrail";
const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The process's tracer, which is set only if spans are exported.
static TRACER: OnceLock<Tracer> = OnceLock::new();

/// Spans cannot be exported as configured.
#[derive(Debug, thiserror::Error)]
pub enum TracesError {
    /// A variable has an invalid value. The message never contains a value that could be a secret.
    #[error("{name} {reason}")]
    Variable {
        /// The variable's name.
        name: String,
        /// What is wrong with its value.
        reason: String,
    },
    /// The exporter could not be created.
    #[error("failed to set up the OTLP exporter")]
    Exporter(#[source] Box<dyn std::error::Error + Send + Sync>),
}

/// Decides which spans are sampled, and queues them for export.
pub(crate) struct Tracer {
    sampling: SamplingConfig,
    scope: InstrumentationScope,
    queue: Arc<SpanQueue>,
}

/// Validates the `OTEL_*` variables and the files that they name.
pub fn check_environment() -> Result<(), TracesError> {
    ExportSettings::from_env().map(drop)
}

/// Starts to export spans, if the environment asks for it. A node runs without traces if a variable is invalid, because
/// a platform may set the variables for all of its programs, with values that only some of them support.
pub(crate) fn start_span_export(node: NodeId) {
    if let Err(error) = try_start_span_export(node) {
        error!(error = %error_chain(&error), "traces are not exported");
    }
}

/// Returns the tracer, or `None` if spans are not exported.
#[inline]
pub(crate) fn tracer() -> Option<&'static Tracer> {
    TRACER.get()
}

/// Waits a limited time until the queued spans are exported. Call this before the process exits.
pub(crate) fn flush() {
    if let Some(tracer) = tracer() {
        tracer.queue.close(FLUSH_TIMEOUT);
    }
}

fn try_start_span_export(node: NodeId) -> Result<(), TracesError> {
    let Some(settings) = ExportSettings::from_env()? else {
        return Ok(());
    };
    let resource = Resource::builder_empty()
        .with_detector(Box::new(TelemetryResourceDetector))
        .with_service_name(NAME)
        .with_attribute(KeyValue::new("service.version", VERSION))
        .with_attribute(KeyValue::new("service.instance.id", node.to_string()))
        .with_attributes(settings.resource.clone())
        .build();
    let queue = Arc::new(SpanQueue::new(settings.batching));
    BatchExporter::spawn(&settings, &resource, Arc::clone(&queue)).map_err(TracesError::Exporter)?;
    // Log only the origin, because the rest of a URL can contain a token.
    let collector = settings.endpoint.origin().ascii_serialization();
    info!(collector, protocol = ?settings.protocol, "exporting traces");
    TRACER.get_or_init(|| Tracer {
        sampling: settings.sampling,
        scope: InstrumentationScope::builder(NAME).with_version(VERSION).build(),
        queue,
    });
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::hint::black_box;
    use std::time::Instant;

    use axum::http::{HeaderMap, HeaderValue};
    use pushrail_fuzzer::Fuzzer;

    use super::*;

    #[test]
    #[allow(clippy::print_stderr, reason = "`--no-capture` shows the measured time")]
    fn disabled_tracing_has_no_overhead() {
        let mut headers = HeaderMap::new();
        for name in ["content-type", "te", "authorization", "grpc-timeout"] {
            headers.insert(name, HeaderValue::from_static("x"));
        }
        // An event that is published over HTTP and delivered once makes both checks twice.
        let event = || {
            for _ in 0..2 {
                assert!(
                    context::from_headers(black_box(&headers)).is_none() && black_box(tracer()).is_none()
                );
            }
        };

        // Other processes can only slow a round down, so the fastest of many short rounds is free of their noise.
        let rounds = (0..500).map(|_| {
            let started_at = Instant::now();
            (0..100).for_each(|_| event());
            started_at.elapsed() / 100
        });
        let fastest = rounds.min().unwrap();

        eprintln!("tracing that is off takes {fastest:?} for each event");
        assert!(fastest < Duration::from_micros(10), "{fastest:?}");
        Fuzzer::new(["x"])
            .with_cases(0)
            .with_memory_limit(0, 0)
            .run(|_| event());
    }
}
