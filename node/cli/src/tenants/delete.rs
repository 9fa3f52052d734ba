//! `pushrail tenants delete`: deletes a tenant, and waits until the deletion is complete.

use clap::Args;
use pushrail_api::v1::{DeleteTenantRequest, GetTenantRequest};

use crate::change_args::{
    ConfirmFlag, VersionFlag, linearizable_consistency, print_removed, print_removed_with_message,
};
use crate::connection_args::{RequestIdFlag, parse_non_empty};
use crate::error::{CliError, ExitKind};
use crate::expunge::{DISK_NOTICE, POLL_INTERVAL};
use crate::session::{ErrorContext as _, Session};

/// The arguments of `tenants delete`.
#[derive(Debug, Args)]
pub(crate) struct DeleteArgs {
    /// The tenant's ID
    #[arg(value_parser = parse_non_empty)]
    tenant: String,
    /// Also delete the tenant's API keys, routes and destinations, and cancel its jobs, scheduled deliveries and dead
    /// letters
    #[arg(long)]
    cascade: bool,
    /// Also erase the tenant's stored payloads, which otherwise stay on disk until their retention period ends
    #[arg(long, requires = "cascade")]
    erase_payloads: bool,
    #[command(flatten)]
    version: VersionFlag,
    #[command(flatten)]
    confirm: ConfirmFlag,
    #[command(flatten)]
    request: RequestIdFlag,
}

pub(super) async fn run(session: &Session, args: DeleteArgs) -> Result<(), CliError> {
    let tenant = args.tenant.as_str();
    let action = if args.cascade {
        format!("delete tenant {tenant} with everything in it")
    } else {
        format!("delete tenant {tenant}")
    };
    args.confirm.require_yes(&action)?;
    let delete = |request_id| {
        session.client.delete_tenant(DeleteTenantRequest {
            tenant: tenant.to_owned(),
            version: args.version.version.unwrap_or_default(),
            cascade: args.cascade,
            erase_payloads: args.erase_payloads,
            request_id,
        })
    };
    let response = session
        .send_write_request(|| action, &args.request, delete)
        .await?;
    if args.erase_payloads && !response.erases_payloads {
        let reason = format!(
            "the tenant was deleted, but the node is too old for --erase-payloads; run `pushrail tenants expunge \
             {tenant} --yes`"
        );
        return Err(CliError::new(format!("erase the payloads of {tenant}"), reason));
    }
    if response.running {
        session.print_note(
            "deleting the tenant; if you interrupt this command, the deletion continues in the background",
        );
        while is_deleting(session, tenant).await? {
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }
    if args.erase_payloads {
        let text = format!("tenant {tenant} removed, and its payloads erased\n{DISK_NOTICE}");
        return print_removed_with_message(session, text, tenant, &response.token);
    }
    print_removed(session, "tenant", tenant, &response.token)?;
    session.print_note(&format!(
        "the tenant's payloads stay on disk until their retention period ends; to erase them now, run `pushrail \
         tenants expunge {tenant} --yes`"
    ));
    Ok(())
}

async fn is_deleting(session: &Session, tenant: &str) -> Result<bool, CliError> {
    let request = GetTenantRequest {
        tenant: tenant.to_owned(),
        consistency: linearizable_consistency(),
    };
    let found = session.client.get_tenant(request).await;
    match found
        .with_action(|| "check the progress of the deletion (it continues in the background)".to_owned())
    {
        Ok(found) => Ok(found.tenant.is_some_and(|tenant| tenant.deleting)),
        Err(error) if error.exit_kind() == ExitKind::NotFound => Ok(false),
        Err(error) => Err(error),
    }
}
