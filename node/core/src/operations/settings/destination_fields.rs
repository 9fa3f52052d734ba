//! Validates the fields that appear in both create and update requests for a destination, and applies them to the
//! destination's spec.

use pushrail_api::v1;
use pushrail_model::destination::DestinationSpec;
use pushrail_model::retry::RetryPolicy;

use crate::operations::settings::validator::FieldValidator;

/// The fields of a destination request other than the type, the settings and the credential. Fields that are `None` are
/// left unchanged.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(crate) struct DestinationFields<'a> {
    retry: Option<&'a v1::RetryPolicy>,
    /// Whether fields that `retry` omits are reset to their defaults.
    retry_reset: bool,
    concurrency: Option<u32>,
    description: Option<&'a str>,
    labels: Option<&'a v1::Labels>,
    rate_limit: Option<u32>,
    hold_behind_dead: Option<bool>,
    transform: Option<&'a str>,
    disable_after: Option<&'a prost_types::Duration>,
}

impl<'a> From<&'a v1::CreateDestinationRequest> for DestinationFields<'a> {
    fn from(request: &'a v1::CreateDestinationRequest) -> Self {
        Self {
            retry: request.retry.as_ref(),
            retry_reset: false,
            concurrency: Some(request.concurrency),
            description: Some(&request.description),
            labels: request.labels.as_ref(),
            rate_limit: Some(request.rate_limit),
            hold_behind_dead: Some(request.hold_behind_dead),
            transform: Some(&request.transform),
            disable_after: request.disable_after.as_ref(),
        }
    }
}

impl<'a> From<&'a v1::UpdateDestinationRequest> for DestinationFields<'a> {
    fn from(request: &'a v1::UpdateDestinationRequest) -> Self {
        Self {
            retry: request
                .retry
                .as_ref()
                .filter(|retry| **retry != v1::RetryPolicy::default()),
            retry_reset: request.retry_reset,
            concurrency: request.concurrency,
            description: request.description.as_deref(),
            labels: request.labels.as_ref(),
            rate_limit: request.rate_limit,
            hold_behind_dead: request.hold_behind_dead,
            transform: request.transform.as_deref(),
            disable_after: request.disable_after.as_ref(),
        }
    }
}

impl DestinationFields<'_> {
    /// Applies the fields to a spec and validates them.
    pub(crate) fn apply_to(
        &self,
        current: DestinationSpec,
        validator: &mut FieldValidator,
    ) -> DestinationSpec {
        let retry = if self.retry_reset {
            RetryPolicy::default()
        } else {
            current.retry
        };
        DestinationSpec {
            retry: validator.merge_retry_policy(self.retry, retry),
            concurrency: match self.concurrency {
                Some(concurrency) => validator.check_concurrency(concurrency),
                None => current.concurrency,
            },
            description: match self.description {
                Some(description) => validator.check_description(description),
                None => current.description,
            },
            labels: match self.labels {
                Some(labels) => validator.check_string_map("labels", &labels.labels),
                None => current.labels,
            },
            rate_limit: match self.rate_limit {
                Some(rate_limit) => validator.check_rate_limit(rate_limit),
                None => current.rate_limit,
            },
            hold_behind_dead: self.hold_behind_dead.unwrap_or(current.hold_behind_dead),
            disable_after: validator
                .check_disable_after(self.disable_after)
                .or(current.disable_after),
            transform: self.transform.map_or(current.transform, str::to_owned),
            ..current
        }
    }
}
