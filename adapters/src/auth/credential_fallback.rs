//! Falls back to previous credentials after a rotation. If a destination rejects the new credential, the request is
//! resent with each previous credential that is still valid. A user can therefore change the credential in Pushrail
//! first and on the receiver later. Webhooks need no fallback, because they are signed with both secrets.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use pushrail_model::outcome::{Cause, Failure, Outcome};

use crate::adapter::{DestinationClient, OutgoingEvent, SendResult};
use crate::http::preview::RequestPreview;
use crate::rules;
use crate::spec::{AdapterSpec, BatchLimits};

/// A `DestinationClient` (a configured destination that is ready to send) that falls back to the destination's previous
/// credentials.
pub(crate) struct CredentialFallbackClient {
    pub(crate) spec: &'static AdapterSpec,
    pub(crate) newest: Arc<dyn DestinationClient>,
    /// One `DestinationClient` for each previous credential, newest first.
    pub(crate) previous: Vec<Arc<dyn DestinationClient>>,
}

#[async_trait]
impl DestinationClient for CredentialFallbackClient {
    fn batch_limits(&self) -> BatchLimits {
        self.newest.batch_limits()
    }

    fn extra_timeout(&self) -> Duration {
        self.newest.extra_timeout()
    }

    async fn send(&self, batch: &[OutgoingEvent<'_>]) -> SendResult {
        let rejected = self.newest.send(batch).await;
        if !self.is_credential_rejection(&rejected) {
            return rejected;
        }
        for link in &self.previous {
            let reply = link.send(batch).await;
            if !self.is_credential_rejection(&reply) {
                return reply;
            }
        }
        rejected
    }

    fn preview_request(&self, batch: &[OutgoingEvent<'_>]) -> Option<RequestPreview> {
        self.newest.preview_request(batch)
    }

    async fn probe(&self) -> SendResult {
        self.newest.probe().await
    }
}

impl CredentialFallbackClient {
    fn is_credential_rejection(&self, reply: &SendResult) -> bool {
        let outcome = rules::classify_send_result(self.spec, &reply.for_event_at_index(0));
        matches!(
            outcome,
            Outcome::Failed(Failure {
                cause: Cause::Auth,
                ..
            })
        )
    }
}
