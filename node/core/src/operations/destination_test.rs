//! Tests a destination by sending one signed test event from this node, and returns the request and the response. A
//! test uses the same adapter, network guard and timeouts as a delivery.
//!
//! Invariant: a test is not recorded, retried or counted as a delivery, and its result never contains the credential.
//!
//! A successful test ends the backoff from a failing destination, and clears the failures from its health.

mod draft;

use std::time::{Duration, Instant};

use bytes::Bytes;
use pushrail_adapters::adapter::{OutgoingEvent, SendFault, SendResult, TEST_ID_PREFIX};
use pushrail_adapters::fair_share::FairShareLimiter;
use pushrail_adapters::http::preview::RequestPreview;
use pushrail_adapters::send::{GRACE, send_catching_panics};
use pushrail_adapters::spec::DestinationFamily;
use pushrail_adapters::{registry, retry_statuses, rules};
use pushrail_machine::command::{ClearFault, Command, RewrapCredentials, RewrappedCredential};
use pushrail_machine::query::{config, health};
use pushrail_machine::store::StoreReader;
use pushrail_model::destination::{Destination, DestinationSpec};
use pushrail_model::event::{EventDetails, EventType};
use pushrail_model::ids::{AttemptNumber, DeliveryId, DestinationId, EventId, EventSeq, TenantId, TenantNo};
use pushrail_model::outcome::Outcome;
use pushrail_model::shard::Partition;
use pushrail_model::tenant::Tenant;
use pushrail_model::time::{Span, Timestamp};
use pushrail_model::token::ConsistencyToken;
use pushrail_raft::state::view::Freshness;
use tracing::debug;

use crate::delivery::waits::{self, ATTEMPTS_READ_MAX};
use crate::issuer;
use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, ObjectType};

/// The maximum number of concurrent destination tests on one node. Each test holds a connection. One tenant may run at
/// most half of these tests.
const TESTS_MAX: usize = 32;
/// The maximum number of times that one test is tried. A test is tried again if its driver process is replaced, or if
/// it has to wait for a resource of this node.
const TRIES_MAX: usize = 5;
/// How long a successful test waits for the failures to be cleared. A test must also work without a leader.
const CLEAR_TIMEOUT: Duration = Duration::from_secs(3);

/// On whose behalf a test event is sent. The portal passes this value in a request extension, so an external caller
/// cannot set it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum TestInitiator {
    #[default]
    Pushrail,
    /// The product, if its portal has a custom name. The product's customer sees the test event, so the event mentions
    /// neither Pushrail nor the tenant.
    Product,
}

impl TestInitiator {
    /// Returns the test event's default type, which is used if the caller specifies none.
    fn event_type(self) -> &'static str {
        match self {
            Self::Pushrail => "pushrail.test",
            Self::Product => "test.event",
        }
    }
}

/// Limits tests on this node.
pub(crate) struct DestinationTestLimiter {
    attempt_timeout: Duration,
    permits: FairShareLimiter,
}

impl DestinationTestLimiter {
    /// Creates a tester whose requests have the same timeout as the node's attempts.
    pub(crate) fn new(attempt_timeout: Duration) -> Self {
        Self {
            attempt_timeout,
            permits: FairShareLimiter::new(TESTS_MAX),
        }
    }
}

struct TestEvent<'a> {
    id: &'a str,
    event_type: &'a str,
    body: Bytes,
}

/// The result of a test.
pub(crate) struct DestinationTestResult {
    /// The test event's id, as sent to the receiver.
    pub(crate) event_id: String,
    /// The request that was sent. It is `None` if the destination type cannot show its requests, or if the adapter
    /// rejected the settings.
    pub(crate) request: Option<RequestPreview>,
    /// The response.
    pub(crate) reply: SendResult,
    /// The outcome that an attempt would have had.
    pub(crate) outcome: Outcome,
    /// How long the request took.
    pub(crate) took: Span,
    /// The consistency token of the state that the destination was read from, or in which its fault was cleared.
    pub(crate) token: ConsistencyToken,
}

impl ApiOperations {
    /// Tests a destination, even if it is paused or disabled. An `example` replaces the default payload.
    pub(crate) async fn test_destination(
        &self,
        freshness: Freshness,
        tenant: TenantId,
        id: DestinationId,
        event_type: Option<&EventType>,
        example: Option<Bytes>,
        sender: TestInitiator,
    ) -> Result<DestinationTestResult, ApiError> {
        let _slot = self
            .destination_test_limiter()
            .permits
            .try_acquire(tenant.as_str(), 1)
            .ok_or_else(too_many_tests_error)?;
        let destination_id = id.clone();
        let state_time = self.replica().lease().state_time_now();
        let query = move |view: &dyn StoreReader, tenant: &Tenant| {
            let Some(destination) = config::destination(view, tenant, &destination_id)? else {
                return Ok(None);
            };
            let tenant_key = (Partition::for_tenant(&tenant.id), tenant.number);
            let inputs = health::read_inputs(view, tenant_key.0, tenant.number, &destination, state_time)?;
            let pacer =
                waits::estimate_pacer(view, tenant.number, &destination, ATTEMPTS_READ_MAX, state_time)?;
            let is_failing = inputs.latest.failures > 0 || pacer.is_probing();
            // Recent failures must be cleared even while there are too few attempts for a failure rate.
            let failed_recently =
                inputs.recent.failed > 0 && inputs.latest.cleared < inputs.latest.last_failed_at();
            let has_fault = inputs.latest.failures > 0 || inputs.expired || failed_recently;
            Ok(Some((destination, tenant_key, is_failing, has_fault)))
        };
        let queried = self.query_tenant(freshness, &tenant, query).await?;
        let (destination, tenant_key, is_failing, has_fault) =
            queried.value.ok_or_else(|| ApiError::NotFound {
                object_type: ObjectType::Destination,
                id: id.to_string(),
            })?;
        // Order: check `is_paused_after_restore` after reading the destination. A node without any state may have received a
        // restored cluster's state during that read.
        if self.replica().is_paused_after_restore() {
            return Err(ApiError::Restored);
        }
        let now = self.replica().lease().wall_time_now();
        let event_id = format!("{TEST_ID_PREFIX}{:032x}", rand::random::<u128>());
        let body = example.unwrap_or_else(|| test_payload(sender, &tenant, &destination.id, now));
        let plain = self.decrypt_credentials(&tenant, &destination)?;
        let event = TestEvent {
            id: &event_id,
            event_type: event_type.map_or(sender.event_type(), EventType::as_str),
            body,
        };
        let (request, reply, took) = self
            .send_test_event(plain, (&tenant, tenant_key.1), event, now)
            .await;
        let (reply, outcome) = classify_reply(&destination.spec, &reply)?;
        if outcome == Outcome::Delivered && is_failing {
            self.reset_backoff(tenant_key, &destination);
        }
        let mut token = queried.token;
        if outcome == Outcome::Delivered && has_fault {
            token = self.clear_fault(tenant_key, &destination).await.unwrap_or(token);
        }
        Ok(DestinationTestResult {
            event_id,
            request,
            reply,
            outcome,
            took,
            token,
        })
    }

    /// Clears the failures from a destination's health. If that fails, as it does before data format 4, the next
    /// successful delivery clears them.
    async fn clear_fault(
        &self,
        (partition, tenant): (Partition, TenantNo),
        destination: &Destination,
    ) -> Option<ConsistencyToken> {
        let command = Command::ClearFault(ClearFault {
            partition,
            tenant,
            destination: destination.number,
            version: destination.version,
        });
        let deadline = tokio::time::Instant::now() + CLEAR_TIMEOUT;
        Some(self.propose(command, deadline).await.ok()?.token)
    }

    /// Makes the shard's owner stop backing off from a failing destination and send at full speed again. Any change to
    /// the destination has that effect, so this function proposes a command that replaces the credential with itself.
    /// If the command is lost, the next successful attempt also ends the backoff.
    fn reset_backoff(&self, (partition, tenant): (Partition, TenantNo), destination: &Destination) {
        let no_op = RewrappedCredential {
            partition,
            tenant,
            destination: destination.number,
            revision: destination.credential_revision,
            credential: destination.spec.credential.clone(),
            previous: destination.previous.clone(),
        };
        let command = Command::RewrapCredentials(RewrapCredentials {
            credentials: vec![no_op],
        });
        let replica = self.replica().clone();
        tokio::spawn(async move {
            if let Err(error) = replica.propose(command).await {
                debug!(%error, "failed to notify the shard's owner that a failing destination has recovered");
            }
        });
    }

    async fn send_test_event(
        &self,
        (spec, previous): (DestinationSpec, Vec<Bytes>),
        (tenant, number): (&TenantId, TenantNo),
        event: TestEvent<'_>,
        now: Timestamp,
    ) -> (Option<RequestPreview>, SendResult, Span) {
        let adapter = registry::find_adapter(&spec.kind);
        let signs = adapter.is_some_and(|adapter| adapter.spec().family == DestinationFamily::Webhooks);
        // Pass previous credentials only to webhooks, which use them for signing. Other destination types would fall
        // back to a previous credential, so the test could succeed even though the receiver rejects the current
        // credential.
        let previous = if signs { previous } else { Vec::new() };
        let tenant_key = (Partition::for_tenant(tenant), number);
        let net = issuer::network_with_tenant_identity(
            self.outbound_network(),
            self.replica(),
            &self.inner.keyring,
            tenant_key,
        );
        let link = match registry::open_with_previous_credentials(&spec, &previous, &net) {
            Ok(link) => link,
            Err(invalid) => return (None, SendResult::for_invalid_config(&invalid), Span::ZERO),
        };
        let details = EventDetails::default();
        let dispatch = OutgoingEvent {
            event_id: event.id.to_owned(),
            // This delivery id is a placeholder. No destination type sends it to the receiver.
            delivery: DeliveryId {
                event: EventId {
                    partition: Partition::default(),
                    seq: EventSeq::ZERO,
                },
                destination_index: 0,
            },
            number: AttemptNumber(1),
            tenant: tenant.as_str(),
            event_type: event.event_type,
            content_type: "application/json",
            body: event.body,
            details: &details,
            created: now,
            now,
            is_transformed: false,
            overrides: None,
        };
        let request = link.preview_request(std::slice::from_ref(&dispatch));
        let started_at = Instant::now();
        let time_limit: Duration = self.destination_test_limiter().attempt_timeout + GRACE;
        let mut reply = SendResult::default();
        for _ in 0..TRIES_MAX {
            reply = send_catching_panics(link.as_ref(), std::slice::from_ref(&dispatch), time_limit).await;
            if reply.for_event_at_index(0).fault != Some(SendFault::Interrupted) {
                break;
            }
        }
        (request, reply, Span::from_duration(started_at.elapsed()))
    }
}

fn too_many_tests_error() -> ApiError {
    ApiError::Busy {
        resource: "destination tests in progress (at most 16 for one tenant)",
    }
}

/// Returns the reply for the test event, and the outcome that an attempt with this reply would have had.
fn classify_reply(spec: &DestinationSpec, reply: &SendResult) -> Result<(SendResult, Outcome), ApiError> {
    if reply.for_event_at_index(0).fault == Some(SendFault::Interrupted) {
        return Err(ApiError::Busy {
            resource: "driver processes, connections or DNS lookups in use",
        });
    }
    // Some destination types report a separate result for each event.
    let reply = reply.for_event_at_index(0);
    let outcome = match registry::find_adapter(&spec.kind) {
        Some(adapter) => retry_statuses::classify_send_result(adapter.spec(), &spec.settings, &reply),
        None => Outcome::Failed(rules::unknown_kind_failure()),
    };
    Ok((reply, outcome))
}

/// Builds the test payload, which identifies the destination and the time of the test.
fn test_payload(
    sender: TestInitiator,
    tenant: &TenantId,
    destination: &DestinationId,
    now: Timestamp,
) -> Bytes {
    let sent = i64::try_from(now.0)
        .ok()
        .and_then(|micros| jiff::Timestamp::from_microsecond(micros).ok());
    let mut body = serde_json::json!({
        "type": sender.event_type(),
        "tenant": tenant.to_string(),
        "destination": destination.to_string(),
        "sent": sent.map(|sent| sent.to_string()),
    });
    if let (TestInitiator::Product, Some(fields)) = (sender, body.as_object_mut()) {
        fields.retain(|name, _| name != "tenant");
    }
    body.to_string().into()
}
