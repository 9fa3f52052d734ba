//! Uploads an object, and handles an existing object of the same name.
//!
//! An upload is conditional, so it never overwrites an object and the store reports if one exists. If the name includes
//! a digest of the content, that object is identical. Otherwise, a second, unconditional upload replaces the object.
//! Invariant: a failed upload counts as delivered only after a response that unambiguously means "the object exists".

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use http::header::IF_NONE_MATCH;
use pushrail_model::outcome::{Cause, FailureClass, Outcome};
use pushrail_model::time::{Span, Timestamp};
use tokio::time::{Instant, timeout_at};

use crate::adapter::{ALREADY_EXISTED_DETAIL, DestinationClient, OutgoingEvent, SendFault, SendResult};
use crate::envelope::to_datetime;
use crate::http::preview::RequestPreview;
use crate::http::{HttpDestination, HttpDestinationClient};
use crate::net::{HttpRequest, OutboundNetwork};
use crate::rules::{OutcomeClass, OutcomeRule, RuleCondition, classify_send_result, rule_without_effect};
use crate::send::GRACE;
use crate::spec::{AdapterSpec, BatchLimits};
use crate::storage::background;
use crate::storage::objects::ObjectSettings;

/// Part of the error message that Amazon, Google, MinIO and Cloudflare return when a condition in the request, such as
/// `If-None-Match`, is not met.
pub(super) const CONDITION_FAILED: &str = "you specified did not hold";

/// The time for encoding a batch on a busy node. The time limit for the store starts afterwards.
const ENCODING_TIME_MAX: Duration = Duration::from_secs(60);

const OBJECT_EXISTS: &str = "object exists";
const TEST_OBJECT_EXISTS: &str = "test object exists";

/// The rules for the codes that this module reports.
pub(super) const RULES: &[OutcomeRule] = &[
    rule_without_effect(
        RuleCondition::Code(OBJECT_EXISTS),
        OutcomeClass::Delivered,
        "the store reported that the object already exists",
    ),
    rule_without_effect(
        RuleCondition::Code(TEST_OBJECT_EXISTS),
        OutcomeClass::Permanent(Cause::Rejected),
        "the store reported that the test event's object already exists, although its name is new and random",
    ),
];

/// The rule for a 412 response that does not prove that the object exists. The cause `Auth` marks it as a problem of
/// the whole destination, so the node does not split the batch.
pub(super) const OTHER_412: &[OutcomeRule] = &[rule_without_effect(
    RuleCondition::Status(412, 412),
    OutcomeClass::Permanent(Cause::Auth),
    "a policy of the bucket or organization rejected the upload, for example because the upload does not use \
     the required encryption",
)];

/// The reasons for a rejected upload that need special handling.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum UploadRejection {
    /// The object exists, and the upload's condition prevented overwriting it.
    Exists,
    /// The object exists, and this credential or bucket does not allow replacing it.
    Locked,
    /// The store does not implement conditional uploads.
    NoConditions,
}

/// An object store. Its [`HttpDestination::build_request`] is an upload that does not replace an existing object.
pub(super) trait ObjectStore: HttpDestination + 'static {
    /// Returns how events become objects.
    fn object_settings(&self) -> &ObjectSettings;

    /// Determines from a response's status, error code and body why the store rejected an upload.
    fn classify_rejection(&self, status: u16, code: &str, body: &str) -> Option<UploadRejection>;

    /// Makes an upload unconditional, so that it overwrites an existing object.
    fn remove_condition(&self, request: &mut HttpRequest) {
        request.headers.remove(IF_NONE_MATCH);
    }

    /// Returns a copy of the upload request with a different URL, if the error code means that the store requires
    /// another form of URL.
    fn with_alternate_url(&self, _request: &HttpRequest, _code: &str) -> Option<HttpRequest> {
        None
    }
}

/// A link to an object store.
pub(super) struct Uploader<S> {
    spec: &'static AdapterSpec,
    http: Arc<HttpDestinationClient<S>>,
    /// The time limit for all requests of one attempt.
    time_limit: Duration,
    /// Whether the store is known not to support conditional uploads: it rejected an upload's condition, and then
    /// accepted the same upload without the condition.
    unconditional: AtomicBool,
}

/// The start time and the deadline of one attempt.
#[derive(Clone, Copy)]
struct AttemptStartAndDeadline {
    now: Option<Timestamp>,
    deadline: Instant,
}

#[async_trait]
impl<S: ObjectStore> DestinationClient for Uploader<S> {
    fn batch_limits(&self) -> BatchLimits {
        self.http.batch_limits()
    }

    fn extra_timeout(&self) -> Duration {
        ENCODING_TIME_MAX
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let start = Instant::now();
        let http = Arc::clone(&self.http);
        let request =
            background::build_request_on_other_thread(batch, move |batch| http.kind.build_request(batch))
                .await;
        let reply = match request {
            Ok(request) => self.upload(request, batch).await,
            Err(fault) => SendResult::from_fault(fault, unsendable_reason(batch)),
        };
        SendResult {
            duration: Span::from_duration(start.elapsed()),
            ..reply
        }
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        self.http.preview_request(batch)
    }

    async fn probe(&self) -> SendResult {
        self.http.probe().await
    }
}

impl<S: ObjectStore> Uploader<S> {
    pub(super) fn new(spec: &'static AdapterSpec, kind: S, net: &OutboundNetwork) -> Self {
        Self {
            spec,
            http: Arc::new(HttpDestinationClient {
                kind,
                connections: net.new_http_connection_pool(),
            }),
            time_limit: net.stream_connector().total_timeout,
            unconditional: AtomicBool::new(false),
        }
    }

    async fn upload(&self, mut request: HttpRequest, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let store = &self.http.kind;
        let times = AttemptStartAndDeadline {
            now: batch.first().map(|first| first.now),
            deadline: Instant::now() + self.time_limit,
        };
        // A test event's id is random, so its object cannot already exist.
        let is_test = batch.iter().any(OutgoingEvent::is_test);
        let is_conditional = !self.unconditional.load(Ordering::Relaxed);
        if !is_conditional {
            store.remove_condition(&mut request);
        }
        // A token request may precede the upload, so limit both together. The later deadline lets a single request
        // report its own timeout, which names the server.
        let deadline = times.deadline + GRACE / 2;
        let mut first = self
            .send_before_deadline(request.clone(), AttemptStartAndDeadline { deadline, ..times })
            .await;
        if let Some(readdressed) = store.with_alternate_url(&request, error_code(&first)) {
            request = readdressed;
            first = self.send_before_deadline(request.clone(), times).await;
        }

        let rejection = self.classify_rejection(&first, is_conditional);
        let needs_second = match rejection {
            Some(UploadRejection::NoConditions) => true,
            _ if is_test => false,
            Some(UploadRejection::Exists) => !store.object_settings().is_content_addressed(),
            Some(UploadRejection::Locked) => false,
            // A bucket policy can also cause a 412. Repeat the upload without its condition, so that it either succeeds
            // or fails with its real error.
            None => is_conditional && first.observed.status == Some(412),
        };
        if !needs_second {
            return self.normalize_object_exists_result(first, rejection, is_test);
        }

        store.remove_condition(&mut request);
        let second = self.send_before_deadline(request, times).await;
        match (rejection, classify_send_result(self.spec, &second)) {
            (Some(UploadRejection::NoConditions), Outcome::Delivered) => {
                self.unconditional.store(true, Ordering::Relaxed);
                second
            }
            // The object exists, but overwriting it failed permanently. Report the response to the first, conditional
            // upload, which says that the object exists. Do this for any permanent failure, because no error code
            // identifies a bucket policy that forbids overwrites.
            (Some(UploadRejection::Exists), Outcome::Failed(failure))
                if failure.class == FailureClass::Permanent =>
            {
                self.normalize_object_exists_result(first, rejection, is_test)
            }
            _ => {
                let rejection = self.classify_rejection(&second, false);
                self.normalize_object_exists_result(second, rejection, is_test)
            }
        }
    }

    /// Sends a request within the attempt's time limit.
    async fn send_before_deadline(&self, request: HttpRequest, times: AttemptStartAndDeadline) -> SendResult {
        let reply = timeout_at(times.deadline, self.http.send_request(request, times.now, 0)).await;
        reply.unwrap_or_else(|_| {
            SendResult::from_fault(
                SendFault::Timeout,
                &format!("no response within {:?}", self.time_limit),
            )
        })
    }

    /// Returns the attempt's reply. If the response means that the object exists, its error code is replaced with
    /// `OBJECT_EXISTS` or `TEST_OBJECT_EXISTS`.
    fn normalize_object_exists_result(
        &self,
        mut reply: SendResult,
        rejection: Option<UploadRejection>,
        is_test: bool,
    ) -> SendResult {
        if !matches!(rejection, Some(UploadRejection::Exists | UploadRejection::Locked)) {
            return reply;
        }
        let (code, meaning) = match (is_test, self.http.kind.object_settings().is_content_addressed()) {
            (true, _) => (TEST_OBJECT_EXISTS, "the test object was not stored"),
            (false, true) => (OBJECT_EXISTS, "an object with the same content exists"),
            (false, false) => (OBJECT_EXISTS, ALREADY_EXISTED_DETAIL),
        };
        reply.fault = Some(SendFault::Code(code.to_owned()));
        reply.observed.detail = format!("{meaning} ({})", reply.observed.detail);
        reply
    }

    /// Determines why an upload was rejected. For an unconditional upload, only `Locked` is reported, because the other
    /// reasons refer to the upload's condition.
    fn classify_rejection(&self, reply: &SendResult, is_conditional: bool) -> Option<UploadRejection> {
        let status = reply.observed.status.filter(|status| *status >= 400)?;
        let body = String::from_utf8_lossy(&reply.observed.excerpt);
        let rejection = self
            .http
            .kind
            .classify_rejection(status, error_code(reply), &body);
        rejection.filter(|rejection| is_conditional || *rejection == UploadRejection::Locked)
    }
}

/// Explains why no request could be built for these events.
fn unsendable_reason(batch: &[OutgoingEvent<'_>]) -> &'static str {
    if batch
        .iter()
        .any(|event| to_datetime(event.occurred_at()).is_err())
    {
        "the event's time is later than 9999-12-30T22:00:00Z, the latest that a line of JSON can hold"
    } else {
        "the event cannot be written as an object"
    }
}

/// Returns the store's error code, or an empty string.
fn error_code(reply: &SendResult) -> &str {
    match &reply.fault {
        Some(SendFault::Code(code)) => code,
        _ => "",
    }
}
