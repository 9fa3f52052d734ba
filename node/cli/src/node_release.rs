//! Prevents new options from being sent to nodes of earlier releases. Such a node ignores the request fields that it
//! does not know, so it would carry out the command without the option.

use pushrail_api::ClientError;
use pushrail_api::v1::ListEventTypesRequest;
use tonic::Code;

use crate::error::CliError;
use crate::session::Session;

/// Fails unless a node supports the options that were added with data format 3. `flag` is the option's name for the
/// error message.
///
/// The check calls an API method that was added in the same release as those options. The client skips nodes that lack
/// the method, and sends its next call to the node that responded.
pub(crate) async fn require_format_v3(session: &Session, tenant: &str, flag: &str) -> Result<(), CliError> {
    let request = ListEventTypesRequest {
        tenant: tenant.to_owned(),
        brief: true,
        page_size: 1,
        ..ListEventTypesRequest::default()
    };
    match session.client.list_event_types(request).await {
        Ok(_) => Ok(()),
        // The command itself reports an unknown tenant.
        Err(ClientError::Refused { status, .. }) if status.code() == Code::NotFound => Ok(()),
        Err(error) => Err(CliError::from_client_error(format!("use {flag}"), &error)),
    }
}
