//! The events that the `steps` fault erases or lets expire. They have their own tenant, which the rules do not check.

use std::time::Duration;

use futures::future::join_all;
use pushrail_api::{Client, ClientError, v1};
use tokio::process::Command;

use crate::cluster::Cluster;
use crate::eventually::poll;
use crate::faults::{FaultError, STOP_TIMEOUT, machine_error};

/// How far in the past the cluster is formed. It exceeds the shortest retention period, which is a day.
pub(crate) const OLD_ERA_AGE: Duration = Duration::from_secs(2 * 86_400);
const TENANT: &str = "maintenance";
/// The timeout for a call or an erasure, which allows for a heavily loaded machine.
const TIMEOUT: Duration = Duration::from_secs(120);

/// An event whose payload can be found on a disk.
pub(super) struct MarkedEvent {
    id: String,
    marker: String,
}

/// Stores an era in a cluster that was formed in the past, and restarts the nodes at the correct time.
pub(crate) async fn create_old_era(cluster: &Cluster) -> Result<(), FaultError> {
    let request = v1::CreateTenantRequest {
        tenant: TENANT.to_owned(),
        if_not_exists: true,
        ..Default::default()
    };
    let client = connect(cluster)?;
    retry(|| client.create_tenant(request.clone())).await?;
    // A node has no eras until it has noticed the cluster's format.
    poll(TIMEOUT, || async {
        publish(cluster).await.map_err(|error| format!("{error:?}"))?;
        let nodes = cluster.lock_all().await;
        let mut logs = nodes
            .iter()
            .map(|node| std::fs::read_to_string(node.log_path()).unwrap_or_default());
        logs.all(|log| log.contains(super::START.message))
            .then_some(())
            .ok_or("a node has started no era".to_owned())
    })
    .await
    .map_err(FaultError::TimedOut)?;
    // Order: stop gracefully, because after a kill the events could be applied again into a new era.
    join_all(
        cluster
            .lock_all()
            .await
            .iter_mut()
            .map(|node| node.terminate(STOP_TIMEOUT)),
    )
    .await;
    cluster.restart_all(Duration::ZERO).await.map_err(machine_error)?;
    let ready = cluster.wait_until_caught_up().await;
    ready.map_err(|error| FaultError::TimedOut(error.to_string()))
}

/// Lets the events of the old era expire.
pub(super) async fn shorten_retention(cluster: &Cluster) -> Result<(), FaultError> {
    let request = v1::UpdateTenantRequest {
        tenant: TENANT.to_owned(),
        version: 1,
        retention: Some(v1::Retention {
            events: prost_types::Duration::try_from(OLD_ERA_AGE / 2).ok(),
            ..Default::default()
        }),
        request_id: "shorten-retention".to_owned(),
        ..Default::default()
    };
    let client = connect(cluster)?;
    retry(|| client.update_tenant(request.clone())).await.map(drop)
}

pub(super) async fn publish(cluster: &Cluster) -> Result<MarkedEvent, FaultError> {
    let marker = format!("{:016x}", rand::random::<u64>());
    // The random bytes keep compression from changing the marker.
    let payload: Vec<u8> = marker
        .bytes()
        .chain((0..32 * 1024).map(|_| rand::random::<u8>()))
        .collect();
    let event = Some(v1::NewEvent {
        tenant: TENANT.to_owned(),
        event_type: "file.uploaded".to_owned(),
        content_type: "application/octet-stream".to_owned(),
        payload: payload.into(),
        idempotency_key: rand::random::<u64>().to_string(),
        ..Default::default()
    });
    let client = connect(cluster)?;
    let response = retry(|| client.publish(v1::PublishRequest { event: event.clone() })).await?;
    Ok(MarkedEvent {
        id: response.receipt.unwrap_or_default().event,
        marker,
    })
}

impl MarkedEvent {
    pub(super) async fn erase(&self, cluster: &Cluster) -> Result<(), FaultError> {
        let request = v1::ExpungeEventRequest {
            tenant: TENANT.to_owned(),
            event: self.id.clone(),
        };
        let client = connect(cluster)?;
        retry(|| client.expunge_event(request.clone())).await.map(drop)
    }

    /// Waits until no node's files contain the payload.
    pub(super) async fn wait_until_off_disks(&self, cluster: &Cluster) -> Result<(), String> {
        let directories: Vec<_> = cluster
            .lock_all()
            .await
            .iter()
            .map(|node| node.data_dir())
            .collect();
        poll(TIMEOUT, || async {
            let found = Command::new("grep")
                .args(["-rlF", &self.marker])
                .args(&directories)
                .output()
                .await;
            let found = found.map_err(|error| error.to_string())?;
            let files = String::from_utf8_lossy(&found.stdout);
            // This exit code means that all files were read, and that none matched.
            (found.status.code() == Some(1))
                .then_some(())
                .ok_or(format!("the erased payload of {} is still in {files}", self.id))
        })
        .await
    }
}

fn connect(cluster: &Cluster) -> Result<Client, FaultError> {
    cluster.cluster_client().map_err(FaultError::Machine)
}

async fn retry<T, Call: Future<Output = Result<T, ClientError>>>(
    call: impl Fn() -> Call,
) -> Result<T, FaultError> {
    let result = poll(TIMEOUT, || async {
        call().await.map_err(|error| error.to_string())
    });
    result.await.map_err(FaultError::TimedOut)
}
