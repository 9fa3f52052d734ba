//! Sends batches of spans to the collector with OpenTelemetry's OTLP exporter, one batch at a time. It runs on its own
//! thread, so that encoding and compression never delay the node's other tasks.

use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

use async_trait::async_trait;
use axum::http::HeaderMap;
use bytes::Bytes;
use metrics::counter;
use opentelemetry_http::{HttpClient, HttpError, Request, Response};
use opentelemetry_otlp::{
    Compression, SpanExporter, WithExportConfig as _, WithHttpConfig as _, WithTonicConfig as _,
};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::trace::{SpanData, SpanExporter as _};
use pushrail_adapters::net::trust;
use rustls::sign::SingleCertAndKey;
use tokio::time::timeout;
use tonic::metadata::MetadataMap;
use tonic::transport::{Certificate, ClientTlsConfig, Endpoint, Identity};
use tracing::{info, warn};

use crate::metrics::TRACE_SPANS_TOTAL;
use crate::telemetry::error_chain;
use crate::traces::queue::SpanQueue;
use crate::traces::settings::{ExportSettings, OtlpProtocol};

/// The shortest time between two warnings about lost spans.
const WARNING_INTERVAL: Duration = Duration::from_secs(60);
/// How long a gRPC connection may be silent during an export before a ping checks it. A dead connection is then closed,
/// together with the requests that it still holds.
const PING_AFTER: Duration = Duration::from_secs(30);
/// The most bytes that are read from a collector's HTTP response, which normally has an empty body.
const RESPONSE_BYTES_MAX: usize = 64 * 1024;

type SetupError = Box<dyn std::error::Error + Send + Sync>;
/// The latest connection error of the HTTP client. The OTLP exporter reports all such errors in the same words.
type LatestConnectionError = Arc<Mutex<Option<String>>>;

/// Exports the spans of a queue.
pub(super) struct BatchExporter {
    otlp: SpanExporter,
    timeout: Duration,
    latest_error: LatestConnectionError,
}

impl BatchExporter {
    /// Starts the thread that exports until the queue is closed. This does not connect to the collector yet.
    pub(super) fn spawn(
        settings: &ExportSettings,
        resource: &Resource,
        queue: Arc<SpanQueue>,
    ) -> Result<(), SetupError> {
        let runtime = tokio::runtime::Builder::new_current_thread()
            .enable_all()
            .build()?;
        let latest_error = LatestConnectionError::default();
        let mut otlp = {
            let _entered = runtime.enter();
            match settings.protocol {
                OtlpProtocol::Http => build_http_exporter(settings, Arc::clone(&latest_error))?,
                OtlpProtocol::Grpc => build_grpc_exporter(settings)?,
            }
        };
        otlp.set_resource(resource);
        let exporter = Self {
            otlp,
            timeout: settings.timeout,
            latest_error,
        };
        let thread = std::thread::Builder::new().name("traces".to_owned());
        thread.spawn(move || runtime.block_on(Box::pin(exporter.run(&queue))))?;
        Ok(())
    }

    async fn run(&self, queue: &SpanQueue) {
        let mut warned_at = None::<Instant>;
        let mut is_failure_logged = false;
        let mut lost = 0;
        while let Some(batch) = queue.next_batch().await {
            let spans = batch.len() as u64;
            let error = self.export(batch).await.err();
            let (outcome, failed) = if error.is_some() {
                ("failed", spans)
            } else {
                ("exported", 0)
            };
            counter!(TRACE_SPANS_TOTAL, "outcome" => outcome).increment(spans);
            let newly_lost = failed + queue.take_dropped_count();
            lost += newly_lost;
            if newly_lost > 0 && warned_at.is_none_or(|at| at.elapsed() >= WARNING_INTERVAL) {
                let error = error.as_deref().unwrap_or("the queue of spans was full");
                warn!(
                    error,
                    spans = lost,
                    "spans were lost; deliveries are not affected"
                );
                (warned_at, is_failure_logged, lost) = (Some(Instant::now()), true, 0);
            } else if newly_lost == 0 && is_failure_logged {
                info!("the collector accepts spans again");
                is_failure_logged = false;
            }
        }
    }

    /// Sends one batch. The OTLP exporter retries transient failures within the time limit.
    async fn export(&self, batch: Vec<SpanData>) -> Result<(), String> {
        let result = timeout(self.timeout, Box::pin(self.otlp.export(batch))).await;
        let cause = self
            .latest_error
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .take();
        match result {
            Ok(Ok(())) => Ok(()),
            Ok(Err(error)) => Err(cause.unwrap_or_else(|| error.to_string())),
            Err(_) => {
                Err(cause
                    .unwrap_or_else(|| format!("the collector did not respond within {:?}", self.timeout)))
            }
        }
    }
}

fn build_grpc_exporter(settings: &ExportSettings) -> Result<SpanExporter, SetupError> {
    let mut endpoint = Endpoint::from_shared(settings.endpoint.to_string())?
        .connect_timeout(settings.timeout)
        .http2_keep_alive_interval(PING_AFTER);
    if settings.endpoint.scheme() == "https" {
        let mut tls = ClientTlsConfig::new()
            .with_webpki_roots()
            .timeout(settings.timeout);
        if !settings.authorities.is_empty() {
            tls = tls.ca_certificate(Certificate::from_pem(&settings.authorities));
        }
        if let Some(client) = &settings.client_certificate {
            tls = tls.identity(Identity::from_pem(&client.chain_pem, &client.key_pem));
        }
        endpoint = endpoint.tls_config(tls)?;
    }
    let mut builder = SpanExporter::builder()
        .with_tonic()
        .with_channel(endpoint.connect_lazy())
        .with_metadata(MetadataMap::from_headers(settings.headers.clone()))
        .with_timeout(settings.timeout);
    if settings.is_compressed {
        builder = builder.with_compression(Compression::Gzip);
    }
    Ok(builder.build()?)
}

fn build_http_exporter(
    settings: &ExportSettings,
    latest_error: LatestConnectionError,
) -> Result<SpanExporter, SetupError> {
    let mut tls = trust::tls_config(trust::parse_certificates(&settings.authorities)?)?;
    if let Some(client) = &settings.client_certificate {
        tls.client_auth_cert_resolver = Arc::new(SingleCertAndKey::from(client.key.clone()));
    }
    let client = reqwest::Client::builder()
        .tls_backend_preconfigured(tls)
        .redirect(reqwest::redirect::Policy::none())
        .no_proxy()
        .build()?;
    let mut builder = SpanExporter::builder()
        .with_http()
        .with_http_client(CollectorClient {
            client,
            headers: settings.headers.clone(),
            latest_error,
        })
        .with_protocol(opentelemetry_otlp::Protocol::HttpBinary)
        .with_endpoint(settings.endpoint.as_str())
        .with_timeout(settings.timeout);
    if settings.is_compressed {
        builder = builder.with_compression(Compression::Gzip);
    }
    Ok(builder.build()?)
}

/// Makes the OTLP exporter's HTTP requests.
#[derive(Debug)]
struct CollectorClient {
    client: reqwest::Client,
    headers: HeaderMap,
    latest_error: LatestConnectionError,
}

impl CollectorClient {
    async fn send(&self, mut request: Request<Bytes>) -> Result<Response<Bytes>, reqwest::Error> {
        request.headers_mut().extend(self.headers.clone());
        let mut response = self.client.execute(request.try_into()?).await?;
        let mut body = Vec::new();
        // Ignore an error in the body. The status has already given the result, and a retry would duplicate the spans.
        while body.len() < RESPONSE_BYTES_MAX
            && let Ok(Some(chunk)) = response.chunk().await
        {
            body.extend_from_slice(&chunk);
        }
        let mut copy = Response::new(Bytes::from(body));
        *copy.status_mut() = response.status();
        *copy.headers_mut() = std::mem::take(response.headers_mut());
        Ok(copy)
    }
}

#[async_trait]
impl HttpClient for CollectorClient {
    async fn send_bytes(&self, request: Request<Bytes>) -> Result<Response<Bytes>, HttpError> {
        // Remove the URL from errors, because it can contain a token.
        let result = self.send(request).await.map_err(reqwest::Error::without_url);
        let cause = result.as_ref().err().map(|error| error_chain(error));
        *self.latest_error.lock().unwrap_or_else(PoisonError::into_inner) = cause;
        Ok(result?)
    }
}
