//! Prevents new options from being sent to nodes of earlier releases. Such a node ignores the request fields that it
//! does not know, so it would carry out the command without the option.

use pushrail_api::v1::{ListAttemptsRequest, ListEmailsRequest, ListEventTypesRequest};
use pushrail_api::{Client, ClientError};
use tonic::Code;

use crate::change_args::linearizable_consistency;
use crate::error::CliError;
use crate::session::{ErrorContext as _, Session};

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

/// Fails unless the responding node has version 0.3.0 or later. Every key that can read `tenant` may make this check.
pub(crate) async fn require_release_0_3(session: &Session, tenant: &str, flag: &str) -> Result<(), CliError> {
    let action = || format!("use {flag}");
    let probe = session.client.list_attempts(ListAttemptsRequest {
        tenant: tenant.to_owned(),
        page_size: 1,
        consistency: linearizable_consistency(),
        ..ListAttemptsRequest::default()
    });
    if probe.await.with_action(action)?.supports_payloads {
        Ok(())
    } else {
        Err(CliError::new(
            action(),
            format!("the node is too old for {flag}; upgrade it"),
        ))
    }
}

/// Returns the client that starts or counts a job for the types in `event_type`. It calls only a node that was checked,
/// because an older one would replay or discard the events of every type.
pub(crate) async fn client_for_job(
    session: &Session,
    tenant: &str,
    event_type: &str,
) -> Result<Client, CliError> {
    if event_type.is_empty() {
        return Ok(session.client.clone());
    }
    require_release_0_3(session, tenant, "--type").await?;
    Ok(session.client.pinned())
}

/// Returns a client that calls only a node of version 0.3.0 or later. The check needs a key that can read all tenants.
pub(crate) async fn client_for_release_0_3(session: &Session, flag: &str) -> Result<Client, CliError> {
    let probe = session.client.list_emails(ListEmailsRequest {
        page_size: 1,
        ..ListEmailsRequest::default()
    });
    probe.await.with_action(|| format!("use {flag}"))?;
    Ok(session.client.pinned())
}
