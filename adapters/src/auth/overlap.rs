//! Falls back to previous credentials after a rotation. If a destination rejects the new credential, the request is
//! resent with each previous credential that is still valid. A user can therefore change the credential in Pushrail
//! first and on the receiver later. Webhooks need no fallback, because they are signed with both secrets.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use pushrail_model::outcome::{Cause, Failure, Outcome};

use crate::adapter::{Dispatch, Link, Reply};
use crate::http::shown::ShownRequest;
use crate::rules;
use crate::spec::{Batch, Spec};

/// A `Link` (a configured destination that is ready to send) that falls back to the destination's previous credentials.
pub(crate) struct Overlap {
    pub(crate) spec: &'static Spec,
    pub(crate) newest: Arc<dyn Link>,
    /// One `Link` for each previous credential, newest first.
    pub(crate) previous: Vec<Arc<dyn Link>>,
}

#[async_trait]
impl Link for Overlap {
    fn batch(&self) -> Batch {
        self.newest.batch()
    }

    fn extra_time(&self) -> Duration {
        self.newest.extra_time()
    }

    async fn send(&self, batch: &[Dispatch<'_>]) -> Reply {
        let refused = self.newest.send(batch).await;
        if !self.is_refusal(&refused) {
            return refused;
        }
        for link in &self.previous {
            let reply = link.send(batch).await;
            if !self.is_refusal(&reply) {
                return reply;
            }
        }
        refused
    }

    fn show(&self, batch: &[Dispatch<'_>]) -> Option<ShownRequest> {
        self.newest.show(batch)
    }

    async fn probe(&self) -> Reply {
        self.newest.probe().await
    }
}

impl Overlap {
    fn is_refusal(&self, reply: &Reply) -> bool {
        let outcome = rules::classify(self.spec, &reply.of(0));
        matches!(
            outcome,
            Outcome::Failed(Failure {
                cause: Cause::Auth,
                ..
            })
        )
    }
}
