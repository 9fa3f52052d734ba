//! Copies the operator's defaults into a request for a new webhook. Values in the request take precedence.

use pushrail_adapters::{registry, retry_statuses};
use pushrail_api::v1::retry_policy::Waits;
use pushrail_api::v1::{CreateDestinationRequest, ExplicitWaits};
use pushrail_machine::query;
use pushrail_model::format::FORMAT_V3;

use crate::convert;
use crate::operations::ApiOperations;
use crate::operations::error::ApiError;

impl ApiOperations {
    /// Adds the default retry policy and settings, if the request is for a webhook.
    pub(super) fn add_webhook_defaults(
        &self,
        request: &mut CreateDestinationRequest,
    ) -> Result<(), ApiError> {
        if registry::is_webhook_type(&request.kind) {
            let defaults = &self.inner.webhook_defaults;
            let retry = request.retry.get_or_insert_default();
            if retry.waits.is_none() && !defaults.retry_waits.is_empty() {
                let waits = defaults
                    .retry_waits
                    .iter()
                    .copied()
                    .filter_map(convert::length)
                    .collect();
                retry.waits = Some(Waits::Explicit(ExplicitWaits { waits }));
            }
            retry.window = retry.window.or(defaults.retry_window.and_then(convert::length));
        }
        self.add_default_webhook_settings(&request.kind, &mut request.settings)
    }

    /// Adds the default settings, if they are for a webhook and the cluster's data format supports them.
    pub(in crate::operations) fn add_default_webhook_settings(
        &self,
        kind: &str,
        settings: &mut String,
    ) -> Result<(), ApiError> {
        let statuses = &self.inner.webhook_defaults.retry_statuses;
        if !statuses.is_empty()
            && registry::is_webhook_type(kind)
            && query::data_format(&self.replica().view())? >= FORMAT_V3
        {
            retry_statuses::set_if_omitted(settings, statuses);
        }
        Ok(())
    }
}
