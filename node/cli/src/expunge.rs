//! `pushrail events expunge` and `pushrail tenants expunge`: erase payloads.

use std::time::Duration;

use pushrail_api::json::of;
use pushrail_api::v1::{ExpungeEventRequest, ExpungeTenantRequest, GetExpungeRequest};

use crate::change_args::{Confirm, linearizable};
use crate::connection_args::RequestId;
use crate::error::CliError;
use crate::session::{Output, Session, Trying as _};

/// How often the progress of a tenant's erasure or deletion is checked.
pub(crate) const LOOK_EVERY: Duration = Duration::from_millis(250);
/// The last line of the output after an erasure.
pub(crate) const DISKS: &str = "running nodes will remove the data from their disks within 24 hours\n";

pub(crate) async fn event(
    session: &Session,
    tenant: String,
    event: String,
    confirm: Confirm,
) -> Result<(), CliError> {
    let tried = format!("erase the payload of {event}");
    confirm.check(&tried)?;
    let request = ExpungeEventRequest {
        tenant,
        event: event.clone(),
    };
    let answer = session.client.expunge_event(request).await.trying(|| tried)?;
    session.show(&Output {
        text: format!(
            "erased the payload of {event}\nnumber of scheduled deliveries and dead letters discarded: \
             {}\n{DISKS}",
            answer.discarded
        ),
        json: of(&answer),
        names: vec![event],
    })
}

pub(crate) async fn tenant(
    session: &Session,
    tenant: String,
    confirm: Confirm,
    request: &RequestId,
) -> Result<(), CliError> {
    let tried = format!("erase all payloads of {tenant}");
    confirm.check(&tried)?;
    let begin = |request_id| {
        session.client.expunge_tenant(ExpungeTenantRequest {
            tenant: tenant.clone(),
            request_id,
        })
    };
    session.change(|| tried, request, begin).await?;
    session
        .note("erasing the payloads; if you interrupt this command, the erasure continues in the background");
    loop {
        let request = GetExpungeRequest {
            tenant: tenant.clone(),
            consistency: linearizable(),
        };
        let progress = session
            .client
            .get_expunge(request)
            .await
            .trying(|| "check the progress of the erasure (it continues in the background)".to_owned())?;
        if !progress.running {
            return session.show(&Output {
                text: format!(
                    "number of payloads of tenant {tenant} erased: {}\n{DISKS}",
                    progress.events
                ),
                json: of(&progress),
                names: vec![tenant],
            });
        }
        tokio::time::sleep(LOOK_EVERY).await;
    }
}
