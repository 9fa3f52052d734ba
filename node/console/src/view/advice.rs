//! Tells the owner of a destination what to do about a failure. The advice is fixed text, and never quotes a receiver.

use pushrail_api::v1::Cause;

/// Returns the advice for a failure. `kind` is the destination type, and `status` the response's status code.
pub(crate) fn for_failure(kind: &str, cause: Cause, status: Option<u32>) -> &'static str {
    let is_webhook = matches!(kind, "webhook" | "cloudevents");
    match (cause, status.filter(|_| is_webhook)) {
        (_, Some(300..400)) => {
            "Redirects are not followed. Change the URL to the one that your endpoint redirects to."
        }
        (_, Some(405)) => {
            "Check that the URL is correct, and that your endpoint accepts the request's HTTP method."
        }
        (Cause::Auth, Some(_)) => {
            "Check that your endpoint has the current signing secret, and that any token or secret header that it \
             requires is still valid."
        }
        (Cause::Auth, None) => "Check the credential and its permissions, and replace it if it has changed.",
        (Cause::Missing, _) if is_webhook => {
            "Check that the URL is correct, and that your endpoint still exists."
        }
        (Cause::Missing, _) => "Check that the table, bucket, topic or queue in the settings exists.",
        (Cause::Network, _) => {
            "Check that the host and port are correct, that the server is running with a valid certificate, and that \
             no firewall blocks the connection."
        }
        (Cause::Timeout, _) if is_webhook => {
            "Make your endpoint respond before it processes the event, or raise the destination's timeout."
        }
        (Cause::Timeout, _) => "Check the server's load, or raise the destination's timeout.",
        (Cause::Throttle, _) => {
            "Raise the receiver's own limit, or give this destination a rate limit below it."
        }
        (Cause::Server, _) => "Look for the error in your server's logs at that time, and fix it.",
        (Cause::Rejected, _) => {
            "Find the reason in the response or in your server's logs. Make the receiver accept such events, or stop \
             sending them to this destination."
        }
        (Cause::TooLarge, _) => {
            "Raise the receiver's size limit, or stop sending such events to this destination."
        }
        (Cause::Script, _) => "Correct the route's filter or the destination's transform.",
        (Cause::Expired, _) => {
            "Check whether the destination is paused, is failing, or has too low a rate limit."
        }
        (Cause::Bystander, _) => "Look among the failed attempts for the event that made the batch fail.",
        (Cause::Duplicate | Cause::Unknown | Cause::Unspecified, _) => {
            "Find the reason in the response or in your server's logs."
        }
    }
}
