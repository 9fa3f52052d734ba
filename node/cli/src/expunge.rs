//! `pushrail events expunge` and `pushrail tenants expunge`: erase payloads.

use std::time::Duration;

use pushrail_api::json::of;
use pushrail_api::v1::{ExpungeEventRequest, ExpungeTenantRequest, GetExpungeRequest};

use crate::change_args::{ConfirmFlag, linearizable_consistency};
use crate::connection_args::RequestIdFlag;
use crate::error::CliError;
use crate::session::{CommandOutput, ErrorContext as _, Session};

/// How often the progress of a tenant's erasure or deletion is checked.
pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(250);
/// The last line of the output after an erasure.
pub(crate) const DISK_NOTICE: &str = "running nodes will remove the data from their disks within 24 hours\n";

pub(crate) async fn expunge_event(
    session: &Session,
    tenant: String,
    event: String,
    confirm: ConfirmFlag,
) -> Result<(), CliError> {
    let action = format!("erase the payload of {event}");
    confirm.require_yes(&action)?;
    let request = ExpungeEventRequest {
        tenant,
        event: event.clone(),
    };
    let response = session
        .client
        .expunge_event(request)
        .await
        .with_action(|| action)?;
    session.print_output(&CommandOutput {
        text: format!(
            "erased the payload of {event}\nnumber of scheduled deliveries and dead letters discarded: \
             {}\n{DISK_NOTICE}",
            response.discarded
        ),
        json: of(&response),
        names: vec![event],
    })
}

pub(crate) async fn expunge_tenant(
    session: &Session,
    tenant: String,
    confirm: ConfirmFlag,
    request: &RequestIdFlag,
) -> Result<(), CliError> {
    let action = format!("erase all payloads of {tenant}");
    confirm.require_yes(&action)?;
    let begin = |request_id| {
        session.client.expunge_tenant(ExpungeTenantRequest {
            tenant: tenant.clone(),
            request_id,
        })
    };
    session.send_write_request(|| action, request, begin).await?;
    session.print_note(
        "erasing the payloads; if you interrupt this command, the erasure continues in the background",
    );
    loop {
        let request = GetExpungeRequest {
            tenant: tenant.clone(),
            consistency: linearizable_consistency(),
        };
        let progress = session.client.get_expunge(request).await.with_action(|| {
            "check the progress of the erasure (it continues in the background)".to_owned()
        })?;
        if !progress.running {
            return session.print_output(&CommandOutput {
                text: format!(
                    "number of payloads of tenant {tenant} erased: {}\n{DISK_NOTICE}",
                    progress.events
                ),
                json: of(&progress),
                names: vec![tenant],
            });
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}
