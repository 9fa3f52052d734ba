//! Rewrites the API's responses for a customer before a portal page receives them. This hides Pushrail's name, node
//! numbers, staff names and advice for operators in one place, so that individual pages do not have to.
//!
//! Invariant: payloads, settings and other text that users wrote are never changed.

use std::any::Any;

use pushrail_api::v1::next_step::Step;
use pushrail_api::v1::{self, ChangeFact};
use pushrail_api::{failure, reasons};
use tonic::{Code, Status};
use tonic_types::StatusExt as _;

use crate::kind_fields;
use crate::request::ConsoleRequest;

/// Phrases of the API's messages that only an operator understands, each with its replacement.
const PHRASES: [(&str, &str); 6] = [
    (" and is not in allowed_networks", ""),
    ("this node's", "the service's"),
    ("this node", "the service"),
    ("of a tenant", "of an account"),
    ("the tenant", "your account"),
    ("its tenant", "your account's ID"),
];
/// The phrases that are replaced in the detail of a failure. A detail often quotes the receiver's own error, so each
/// phrase is long enough to occur only in Pushrail's text.
const DETAIL_PHRASES: [(&str, &str); 5] = [
    (" and is not in allowed_networks", ""),
    (
        "the tenant has used up its share of this node's",
        "your account has used up its share of",
    ),
    (
        "the driver could not reach this node's relay",
        "an internal connection failed",
    ),
    (
        "this node could not start its driver process",
        "an internal process could not start",
    ),
    ("; this is a bug in Pushrail", ""),
];

/// Rewrites a response for the portal. `request` is the encoded request, which contains the names that the customer
/// entered.
pub(crate) fn rewrite_response(console_request: &ConsoleRequest, request: &[u8], response: &mut dyn Any) {
    let rewriter = PortalRewriter(console_request);
    if let Some(list) = response.downcast_mut::<v1::ListKindsResponse>() {
        list.kinds
            .retain(|kind| console_request.allows_destination_kind(&kind.kind));
        list.kinds.iter_mut().for_each(|kind| rewriter.rewrite_kind(kind));
    } else if let Some(found) = response.downcast_mut::<v1::GetKindResponse>() {
        found.kind.iter_mut().for_each(|kind| rewriter.rewrite_kind(kind));
    } else if let Some(setup) = response.downcast_mut::<v1::SetupKindResponse>() {
        // The setup steps must keep any name that the customer entered, even if that name contains "pushrail".
        let is_entered = String::from_utf8_lossy(request)
            .to_lowercase()
            .contains("pushrail");
        // The issuer's address must stay as it is too. Some policies contain it without its scheme.
        let issuer = setup.issuer.split_once("://").map(|(_, address)| address);
        for step in &mut setup.steps {
            rewrite_except_substring(issuer, &mut step.text, |text| rewriter.rewrite_text(text));
            if !is_entered {
                rewrite_except_substring(issuer, &mut step.text, |text| rewriter.rewrite_example(text));
                rewrite_except_substring(issuer, &mut step.code, |text| rewriter.rewrite_example(text));
            }
        }
    } else if let Some(explanation) = response.downcast_mut::<v1::ExplainEventResponse>() {
        rewriter.rewrite_explanation(explanation);
    } else if let Some(found) = response.downcast_mut::<v1::GetEventResponse>() {
        found.event.iter_mut().for_each(clear_event_tenant_and_node);
    } else if let Some(list) = response.downcast_mut::<v1::ListAttemptsResponse>() {
        list.attempts
            .iter_mut()
            .for_each(|item| rewriter.rewrite_attempt(item));
    } else if let Some(found) = response.downcast_mut::<v1::GetDestinationResponse>() {
        found
            .destination
            .iter_mut()
            .for_each(|item| rewriter.rewrite_destination(item));
        found
            .rules
            .iter_mut()
            .for_each(|rule| rewriter.rewrite_text(&mut rule.why));
    } else if let Some(list) = response.downcast_mut::<v1::ListDestinationsResponse>() {
        list.destinations
            .iter_mut()
            .for_each(|item| rewriter.rewrite_destination(item));
    } else if let Some(list) = response.downcast_mut::<v1::ListDeadLettersResponse>() {
        list.dead_letters
            .iter_mut()
            .for_each(|item| rewrite_failure_detail(&mut item.detail));
    } else if let Some(test) = response.downcast_mut::<v1::TestDestinationResponse>() {
        rewriter.rewrite_test_result(test);
    } else if let Some(draft) = response.downcast_mut::<v1::TestDraftResponse>() {
        draft
            .result
            .iter_mut()
            .for_each(|test| rewriter.rewrite_test_result(test));
    } else if let Some(found) = response.downcast_mut::<v1::GetDeadLetterJobResponse>() {
        found.job.iter_mut().for_each(|job| rewriter.rewrite_job(job));
    } else if let Some(list) = response.downcast_mut::<v1::ListDeadLetterJobsResponse>() {
        list.jobs.iter_mut().for_each(|job| rewriter.rewrite_job(job));
    } else if let Some(list) = response.downcast_mut::<v1::ListChangesResponse>() {
        rewriter.rewrite_changes(&mut list.changes);
    }
}

/// Rewrites an error for the portal. The code, the reason and the list of invalid fields are kept, because pages depend
/// on them.
pub(crate) fn rewrite_error(request: &ConsoleRequest, error: &Status) -> Status {
    let rewriter = PortalRewriter(request);
    let reason = failure::reason(error).unwrap_or_default();
    let is_any = |all: &[reasons::Reason]| all.iter().any(|item| item.name == reason);
    let code = error.code();
    let mut message = if is_any(&[reasons::NODE_BUSY]) {
        "too many requests are in progress. Try again in a moment"
    } else if matches!(code, Code::Unavailable | Code::Internal | Code::DataLoss)
        || is_any(&[reasons::CLUSTER_RESTORED, reasons::DISK_RESERVE])
    {
        // A change may have taken effect even though its request failed, and repeating a replay would send events
        // twice. So ask the visitor to check before retrying.
        if request.is_post() {
"the service is temporarily unavailable. Before you try again, check whether your request took effect"
} else {
"the service is temporarily unavailable. Reload the page in a moment"
}
    } else if is_any(&[reasons::FORMAT_NEEDED]) {
        "this feature is not available yet"
    } else if is_any(&[reasons::TENANT_NOT_FOUND, reasons::TENANT_DELETING]) {
        "this account no longer exists"
    } else if code == Code::PermissionDenied {
        "you do not have access to this page"
    } else if code == Code::Unauthenticated {
        "reload the page to continue"
    } else {
        error.message()
    }
    .to_owned();
    rewriter.rewrite_text(&mut message);
    let mut details = error.get_error_details();
    if let Some(bad) = details.bad_request() {
        let mut violations = bad.field_violations.clone();
        violations
            .iter_mut()
            .for_each(|item| rewriter.rewrite_text(&mut item.description));
        details.set_bad_request(violations);
    }
    Status::with_error_details(error.code(), message, details)
}

/// Rewrites the parts of `text` around each occurrence of `kept`.
fn rewrite_except_substring(kept: Option<&str>, text: &mut String, rewrite: impl Fn(&mut String)) {
    let Some(kept) = kept else {
        return rewrite(text);
    };
    let mut parts: Vec<String> = text.split(kept).map(str::to_owned).collect();
    parts.iter_mut().for_each(rewrite);
    *text = parts.join(kept);
}

/// Removes an event's tenant and the node that received it.
fn clear_event_tenant_and_node(event: &mut v1::Event) {
    event.door_node = 0;
    event.tenant.clear();
}

/// Gives a changed field the name that a customer knows it by, and returns whether to show it. A job's internal
/// counters and unused options are hidden.
fn rewrite_changed_field(field: &mut v1::FieldChange, is_job: bool) -> bool {
    if is_job {
        // A job's earlier values only describe its progress.
        field.before = None;
        let value = field.after.as_deref().unwrap_or_default();
        if matches!(field.field.as_str(), "taken" | "passed" | "state")
            || matches!(value, "" | "any" | "unknown" | "false" | "its beginning")
        {
            return false;
        }
    }
    field.field = match field.field.as_str() {
        "kind" => "type",
        "total" => "deliveries",
        "pattern" => "event types",
        "refilter" => "apply the current filters",
        "retransform" => "use the current transform",
        "failed_only" => "failed deliveries only",
        "hold_behind_dead" => "hold events behind a dead letter",
        other => other,
    }
    .replace('_', " ");
    true
}

/// Rewrites the detail of a failure for the portal. Any quoted response from the receiver is left unchanged.
fn rewrite_failure_detail(text: &mut String) {
    for (phrase, replacement) in DETAIL_PHRASES {
        *text = text.replace(phrase, replacement);
    }
}

/// Replaces Pushrail's name and the phrases that are meant for operators. Text in backticks or double quotes is kept,
/// because it is a name or a value that the customer may have entered.
fn replace_operator_wording(text: &str, product: &str) -> String {
    let mut reworded = String::new();
    let mut open_quote = None;
    for part in text.split_inclusive(['`', '"']) {
        let last = part.chars().next_back();
        if open_quote.is_some() {
            reworded.push_str(part);
            open_quote = open_quote.filter(|quote| Some(*quote) != last);
            continue;
        }
        let phrases = PHRASES.into_iter().chain([("Pushrail", product)]);
        reworded.push_str(&phrases.fold(part.to_owned(), |part, (old, new)| part.replace(old, new)));
        open_quote = last;
    }
    reworded
}

struct PortalRewriter<'a>(&'a ConsoleRequest);

impl PortalRewriter<'_> {
    /// Rewrites a message or a description for the portal, and removes any clause that recommends a CLI command.
    fn rewrite_text(&self, text: &mut String) {
        if let Some((advice, _)) = text.split_once("`pushrail ") {
            let end = advice.rfind([';', '.', ':']).unwrap_or(advice.len());
            text.truncate(end);
        }
        *text = replace_operator_wording(text, self.0.product_name());
    }

    /// Replaces "pushrail" with the product's name in an example user name or path. The product's name is simplified so
    /// that it needs no quoting in SQL or in a shell.
    fn rewrite_example(&self, text: &mut String) {
        let chars = self.0.product_name().chars().filter(char::is_ascii_alphanumeric);
        let mut name: String = chars.skip_while(char::is_ascii_digit).take(16).collect();
        if name.is_empty() {
            name.push_str("events");
        }
        *text = text
            .replace("pushrail", &name.to_lowercase())
            .replace("PUSHRAIL", &name.to_uppercase())
            .replace("Pushrail", &name);
    }

    /// Replaces the name of a change's author with one of four labels: the customer's own team, the receiver, the
    /// system, or the product.
    fn rewrite_actor(&self, name: &mut String) {
        let has_name = self
            .0
            .portal
            .as_ref()
            .is_some_and(|portal| !portal.name.is_empty());
        *name = match name.as_str() {
            "" => "",
            own if own.ends_with("/portal") => "your team",
            "receiver" => "your endpoint",
            "retention" | "pushrail" => "the system",
            _ if has_name => self.0.product_name(),
            _ => "your provider",
        }
        .to_owned();
    }

    fn rewrite_kind(&self, kind: &mut v1::Kind) {
        self.rewrite_text(&mut kind.description);
        self.rewrite_text(&mut kind.repeats);
        kind.rules
            .iter_mut()
            .for_each(|rule| self.rewrite_text(&mut rule.why));
        self.rewrite_fields(&mut kind.settings);
        self.rewrite_fields(&mut kind.credential);
    }

    fn rewrite_fields(&self, fields: &mut [v1::KindField]) {
        for field in fields {
            self.rewrite_text(&mut field.description);
            field.example = kind_fields::example_value(field);
            self.rewrite_example(&mut field.example);
            // Hide a default that contains "pushrail". It cannot be reworded, because the receiver gets that exact
            // value.
            if field.default_value.contains("pushrail") {
                field.default_value.clear();
            }
            self.rewrite_fields(&mut field.fields);
        }
    }

    fn rewrite_destination(&self, destination: &mut v1::Destination) {
        if let Some(health) = &mut destination.health {
            self.rewrite_text(&mut health.why);
        }
    }

    fn rewrite_attempt(&self, attempt: &mut v1::Attempt) {
        attempt.node = 0;
        rewrite_failure_detail(&mut attempt.detail);
        if let Some(failure) = &mut attempt.failure {
            self.rewrite_text(&mut failure.why);
        }
    }

    fn rewrite_explanation(&self, explanation: &mut v1::ExplainEventResponse) {
        explanation.event.iter_mut().for_each(clear_event_tenant_and_node);
        for delivery in &mut explanation.deliveries {
            delivery
                .attempts
                .iter_mut()
                .for_each(|item| self.rewrite_attempt(item));
            let step = delivery.next.as_mut().and_then(|next| next.step.as_mut());
            if let Some(Step::Discarded(end)) = step {
                self.rewrite_actor(&mut end.by);
            } else if let Some(Step::Held(held)) = step {
                self.rewrite_text(&mut held.why);
            } else if let Some(Step::Attempt(next)) = step
                && !next.locked.is_empty()
            {
                next.locked = "Delivery is delayed on our side.".to_owned();
            }
        }
    }

    fn rewrite_test_result(&self, test: &mut v1::TestDestinationResponse) {
        test.node = 0;
        rewrite_failure_detail(&mut test.detail);
        if let Some(failure) = &mut test.failure {
            self.rewrite_text(&mut failure.why);
        }
        if let Some(request) = &mut test.request {
            request.headers.retain(|header| header.name != "user-agent");
        }
    }

    fn rewrite_job(&self, job: &mut v1::DeadLetterJob) {
        self.rewrite_actor(&mut job.actor);
        self.rewrite_actor(&mut job.ended_by);
    }

    fn rewrite_changes(&self, changes: &mut Vec<v1::Change>) {
        // Hide changes to the tenant itself, because they contain the product's internal notes, labels and quotas.
        let internal = [
            ChangeFact::TenantCreated,
            ChangeFact::TenantUpdated,
            ChangeFact::TenantRemoved,
        ];
        changes.retain(|change| !internal.contains(&change.fact()));
        for change in changes {
            change.tenant.clear();
            let is_job = !change.job.is_empty();
            change
                .fields
                .retain_mut(|field| rewrite_changed_field(field, is_job));
            let actor = change.actor.get_or_insert_default();
            if actor.name.is_empty() {
                // Without a name, the page would show the caller's address.
                actor.name = "unnamed".to_owned();
            }
            self.rewrite_actor(&mut actor.name);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn internal_job_fields_are_hidden() {
        let mut fields = Vec::from(
            [("taken", "3"), ("passed", "0"), ("cause", "any"), ("total", "3")].map(|(name, value)| {
                v1::FieldChange {
                    field: name.to_owned(),
                    after: Some(value.to_owned()),
                    ..Default::default()
                }
            }),
        );

        fields.retain_mut(|field| rewrite_changed_field(field, true));

        let names: Vec<_> = fields.iter().map(|item| item.field.as_str()).collect();
        assert_eq!(names, ["deliveries"]);
    }

    #[test]
    fn quoted_values_are_not_reworded() {
        let message = r#"Pushrail rejects `Pushrail` and "the tenant's `a`" for the tenant"#;

        assert_eq!(
            replace_operator_wording(message, "Acme"),
            r#"Acme rejects `Pushrail` and "the tenant's `a`" for your account"#
        );
    }

    #[test]
    fn receiver_error_is_not_reworded() {
        let original = "the tenant_id column is missing on this node; user Pushrail cannot add it";
        let mut text = original.to_owned();

        rewrite_failure_detail(&mut text);

        assert_eq!(text, original);
    }
}
