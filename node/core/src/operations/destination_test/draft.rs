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

use crate::operations::Operations;
use crate::operations::destination_test::{TestEvent, TestResult, TestSender, body, classified, too_many};
use crate::operations::error::ApiError;
use crate::operations::settings::ANSWER_WITHIN;
use crate::operations::settings::destinations::given_spec;
use crate::operations::settings::validator::Validator;

/// The destination's ID in the test payload, unless the caller names one.
const UNNAMED: &str = "unsaved";

impl Operations {
    /// Sends a test event with the settings and the credential of the request.
    pub(crate) async fn test_draft(
        &self,
        mut request: TestDraftRequest,
        sender: TestSender,
    ) -> Result<TestResult, ApiError> {
        let mut validator = Validator::default();
        let or = |given: &str, default: &str| if given.is_empty() { default } else { given }.to_owned();
        let tenant: Option<TenantId> = validator.id("tenant", &request.tenant);
        let id: Option<DestinationId> = validator.id("destination", &or(&request.destination, UNNAMED));
        let event_type: Option<EventType> =
            validator.id("event_type", &or(&request.event_type, sender.event_type()));
        let spec = given_spec(
            &request.kind,
            &request.settings,
            &mut request.credential,
            &mut validator,
        );
        if registry::find_adapter(&spec.kind).is_some() {
            validator.adapter_result(registry::open(&spec, self.net()).map(|_| ()));
        }
        let ((tenant, id), event_type) = validator.finish(tenant.zip(id).zip(event_type))?;
        self.check_fields_format(&spec)?;
        self.prepare_subject(&tenant, &spec, Instant::now() + ANSWER_WITHIN)
            .await?;

        let _slot = self
            .tester()
            .places
            .try_acquire(tenant.as_str(), 1)
            .ok_or_else(too_many)?;
        // The read is linearizable because the tenant may be new.
        let number = |_: &dyn StoreReader, tenant: &Tenant| Ok(tenant.number);
        let found = self
            .query_tenant(Freshness::Linearizable, &tenant, number)
            .await?;
        let (number, token) = (found.value, found.token);
        if self.replica().is_awaiting_resume() {
            return Err(ApiError::Restored);
        }
        let named = Some(&event_type).filter(|_| !request.event_type.is_empty());
        let example = match request.example {
            true => Some(self.example_of(Freshness::AtLeast(token), named).await?),
            false => None,
        };
        let now = self.replica().lease().wall_now();
        let event_id = format!("{TEST_ID_PREFIX}{:032x}", rand::random::<u128>());
        let event = TestEvent {
            id: &event_id,
            event_type: event_type.as_str(),
            body: example.unwrap_or_else(|| body(sender, &tenant, &id, now)),
        };
        let (shown, reply, took) = self
            .sent((spec.clone(), Vec::new()), (&tenant, number), event, now)
            .await;
        let (reply, outcome) = classified(&spec, &reply)?;
        Ok(TestResult {
            event_id,
            request: shown,
            reply,
            outcome,
            took,
            token,
        })
    }
}
