//! Tests a destination that has not been saved. It is validated like a new destination, and the test has the same
//! limits as any other.
//!
//! Invariant: the test uses only the settings and the credential of its request, and never reads a stored destination.

use pushrail_adapters::adapter::TEST_ID_PREFIX;
use pushrail_adapters::registry;
use pushrail_api::v1::TestDraftRequest;
use pushrail_machine::store::StoreReader;
use pushrail_model::event::EventType;
use pushrail_model::ids::{DestinationId, TenantId};
use pushrail_model::tenant::Tenant;
use pushrail_raft::state::view::Freshness;
use tokio::time::Instant;

use crate::operations::ApiOperations;
use crate::operations::destination_test::{
    DestinationTestResult, TestEvent, TestInitiator, classify_reply, test_payload, too_many_tests_error,
};
use crate::operations::error::ApiError;
use crate::operations::settings::CALL_TIMEOUT;
use crate::operations::settings::destinations::spec_from_request;
use crate::operations::settings::validator::FieldValidator;

/// The destination's ID in the test payload, unless the caller names one.
const DEFAULT_DESTINATION_ID: &str = "unsaved";

impl ApiOperations {
    /// Sends a test event with the settings and the credential of the request.
    pub(crate) async fn test_unsaved_destination(
        &self,
        mut request: TestDraftRequest,
        sender: TestInitiator,
    ) -> Result<DestinationTestResult, ApiError> {
        let mut validator = FieldValidator::default();
        let or_default =
            |input: &str, default: &str| if input.is_empty() { default } else { input }.to_owned();
        let tenant: Option<TenantId> = validator.parse_id("tenant", &request.tenant);
        let id: Option<DestinationId> = validator.parse_id(
            "destination",
            &or_default(&request.destination, DEFAULT_DESTINATION_ID),
        );
        let event_type: Option<EventType> = validator.parse_id(
            "event_type",
            &or_default(&request.event_type, sender.event_type()),
        );
        self.add_default_webhook_settings(&request.kind, &mut request.settings)?;
        let spec = spec_from_request(
            &request.kind,
            &request.settings,
            &mut request.credential,
            &mut validator,
        );
        if registry::find_adapter(&spec.kind).is_some() {
            self.validate_with_adapter(b"", &spec, &mut validator);
        }
        let ((tenant, id), event_type) = validator.into_result(tenant.zip(id).zip(event_type))?;
        self.check_format_supports_fields(&spec)?;
        self.ensure_subject_if_keyless(&tenant, &spec, Instant::now() + CALL_TIMEOUT)
            .await?;

        let _slot = self
            .destination_test_limiter()
            .permits
            .try_acquire(tenant.as_str(), 1)
            .ok_or_else(too_many_tests_error)?;
        // The read is linearizable because the tenant may be new.
        let number = |_: &dyn StoreReader, tenant: &Tenant| Ok(tenant.number);
        let found = self
            .query_tenant(Freshness::Linearizable, &tenant, number)
            .await?;
        let number = found.value;
        let token = found.token;
        if self.replica().is_paused_after_restore() {
            return Err(ApiError::Restored);
        }
        let named = (!request.event_type.is_empty()).then_some(&event_type);
        let example = if request.example {
            Some(self.example_payload(Freshness::AtLeast(token), named).await?)
        } else {
            None
        };
        let now = self.replica().lease().wall_time_now();
        let event_id = format!("{TEST_ID_PREFIX}{:032x}", rand::random::<u128>());
        let event = TestEvent {
            id: &event_id,
            event_type: event_type.as_str(),
            body: example.unwrap_or_else(|| test_payload(sender, &tenant, &id, now)),
        };
        let (shown, reply, took) = self
            .send_test_event((spec.clone(), Vec::new()), (&tenant, number), event, now)
            .await;
        let (reply, outcome) = classify_reply(&spec, &reply)?;
        Ok(DestinationTestResult {
            event_id,
            request: shown,
            reply,
            outcome,
            took,
            token,
        })
    }
}
