//! `pushrail deliveries get`: shows the part of an event's explanation that concerns one delivery.

use clap::Args;
use pushrail_api::json::of;
use pushrail_api::v1::{Delivery, ExplainEventRequest};
use pushrail_model::ids::DeliveryId;

use crate::connection_args::ConsistencyFlag;
use crate::error::{CliError, ExitKind};
use crate::events::OptionalTenantFlag;
use crate::resource::StateFreshness;
use crate::session::{CommandOutput, ErrorContext as _, Session};
use crate::{explain, json};

/// The delivery to show.
#[derive(Debug, Args)]
pub(crate) struct GetArgs {
    /// ID of the delivery (dlv_…)
    delivery: DeliveryId,
    #[command(flatten)]
    tenant: OptionalTenantFlag,
    #[command(flatten)]
    fresh: ConsistencyFlag,
}

pub(super) async fn run(session: &Session, args: GetArgs) -> Result<(), CliError> {
    let id = args.delivery.to_string();
    let action = || format!("show delivery {id}");
    let request = ExplainEventRequest {
        tenant: args.tenant.tenant.unwrap_or_default(),
        event: args.delivery.event.to_string(),
        consistency: Some(args.fresh.consistency.clone()),
    };
    let response = session.client.explain_event(request).await.with_action(action);
    let response = response.map_err(|error| args.fresh.adjust_not_found_hint(error))?;
    let event = response.event.unwrap_or_default();
    let mut deliveries = response.deliveries.iter();
    let found = deliveries.find(|item| item.delivery.as_ref().is_some_and(|own| own.delivery == id));
    let Some(explained) = found else {
        return Err(CliError::new(action(), "its event has no delivery with this ID")
            .with_exit_kind(ExitKind::NotFound)
            .with_suggested_command(&format!("pushrail events explain {}", event.event)));
    };

    let times = session.times.with_now(response.now);
    let accepted = times.format_with_relative(event.accepted);
    let mut text = format!("{}  {}\naccepted   {accepted}\n\n", event.event, event.event_type);
    explain::write_delivery(&mut text, &event.tenant, explained, &times);
    let delivery = Delivery {
        event_type: event.event_type,
        accepted: event.accepted,
        ..explained.delivery.clone().unwrap_or_default()
    };
    let state_info = StateFreshness::new(&response.applied, response.age);
    let mut value = state_info.wrap_in_json_object("delivery", of(&delivery));
    value["story"] = json::from_explained_delivery(explained);
    session.print_output(&CommandOutput {
        text,
        json: value,
        names: vec![id],
    })?;
    session.print_state_freshness(&state_info);
    Ok(())
}
