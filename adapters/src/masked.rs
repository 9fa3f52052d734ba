//! Masks a credential's secrets in the replies that a `Link` (a configured destination) returns, for every destination
//! type. Servers repeat secrets in error messages, error codes, bodies and headers, all of which are recorded or shown.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;

use crate::adapter::{Adapter, Dispatch, Fault, Link, Reply};
use crate::http::echo::Echo;
use crate::http::shown::ShownRequest;
use crate::rules::On;
use crate::settings::form::Form;
use crate::settings::values::Values;
use crate::spec::{Batch, Spec};

/// A message of at least this length may have been truncated in the middle of a secret. This is the shorter of two
/// limits: error codes are truncated at this length, and error details at a greater one.
const CUT_FROM_BYTES: usize = 64;

/// A link whose replies contain no secret.
pub(crate) struct Masked {
    link: Arc<dyn Link>,
    spec: &'static Spec,
    echo: Echo,
}

/// Returns the secrets in a credential, except for secret headers. Those are masked by the HTTP code that sends them.
pub(crate) fn secrets(adapter: &dyn Adapter, credential: &Values) -> Vec<String> {
    let fields = adapter.spec().credential.iter();
    let fields = fields.filter(|field| matches!(field.form, Form::Secret(_)));
    // Treat each line of a key file as a secret of its own, because the file is never sent as a whole.
    let lines = fields.flat_map(|field| credential.text(field.name).lines());
    let lines = lines.filter(|line| !line.starts_with("-----"));
    lines
        .map(str::to_owned)
        .chain(adapter.secret_parts(credential))
        .collect()
}

impl Masked {
    pub(crate) fn new(link: Arc<dyn Link>, spec: &'static Spec, secrets: &[String]) -> Self {
        let echo = Echo::of_secrets(secrets.iter().map(String::as_str));
        Self { link, spec, echo }
    }

    fn masked(&self, mut reply: Reply) -> Reply {
        let observed = &mut reply.observed;
        observed.excerpt = self.echo.without(&observed.excerpt, observed.excerpt_cut);
        self.mask_failure(&mut reply.fault, &mut observed.detail);
        for event in &mut reply.events {
            self.mask_failure(&mut event.fault, &mut event.detail);
        }
        if let Some(head) = &mut reply.head {
            self.echo.mark(&mut head.headers);
        }
        reply
    }

    fn mask_failure(&self, fault: &mut Option<Fault>, detail: &mut String) {
        self.mask(detail);
        if let Some(Fault::Code(code) | Fault::EventCode(code)) = fault {
            // Do not mask a code that a rule lists, because the rule would then no longer match it.
            let mut rules = self.spec.rules();
            if !rules.any(|rule| matches!(rule.on, On::Code(known) if known == code.as_str())) {
                self.mask(code);
            }
        }
    }

    fn mask(&self, text: &mut String) {
        let cut = text.len() >= CUT_FROM_BYTES;
        let masked = self.echo.without(&Bytes::from(std::mem::take(text)), cut);
        *text = String::from_utf8_lossy(&masked).into_owned();
    }
}

#[async_trait]
impl Link for Masked {
    fn batch(&self) -> Batch {
        self.link.batch()
    }

    fn extra_time(&self) -> Duration {
        self.link.extra_time()
    }

    async fn send(&self, batch: &[Dispatch<'_>]) -> Reply {
        self.masked(self.link.send(batch).await)
    }

    fn show(&self, batch: &[Dispatch<'_>]) -> Option<ShownRequest> {
        self.link.show(batch)
    }

    async fn probe(&self) -> Reply {
        self.masked(self.link.probe().await)
    }
}
