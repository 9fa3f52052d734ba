//! The `hostile` fault. It runs clients that stall or send expensive requests. It also adds a tenant with destinations
//! on hostile servers, whose responses are meant to crash Pushrail's database drivers.

use std::io;
use std::net::SocketAddr;
use std::time::Duration;

use async_trait::async_trait;
use futures::future::join_all;
use pushrail_api::{Client, ClientError, v1};
use tokio::net::TcpStream;
use tokio::time::timeout;

use crate::context::RunContext;
use crate::faults::{Fault, FaultError, sleep_random};
use crate::hostile::callers;
use crate::hostile::servers::{HostileServer, ServerBehavior};
use crate::rng::SeededRng;

/// The tenant that owns the destinations of the hostile servers. The checks ignore this tenant's events.
const TENANT: &str = "mallory";
/// How many stalled connections of each kind are opened to each port.
const STALLED_CONNECTIONS: usize = 5;
/// The timeout for each step of this fault. A step could otherwise hang on a node that another fault has suspended.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs hostile clients and servers.
pub(super) struct HostileFault;

#[async_trait]
impl Fault for HostileFault {
    fn name(&self) -> &'static str {
        "hostile"
    }

    fn description(&self) -> &'static str {
        "runs clients that stall or send huge requests, and servers that try to crash Pushrail's destination \
         drivers"
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        // Skip this fault if the nodes run two versions of Pushrail, because the older release may not survive it.
        if context.cluster.programs().len() > 1 {
            return Ok(());
        }
        let client = context.cluster.cluster_client().map_err(FaultError::Machine)?;
        let servers = join_all(ServerBehavior::HOSTILE.map(HostileServer::start)).await;
        let servers: io::Result<Vec<HostileServer>> = servers.into_iter().collect();
        let servers =
            servers.map_err(|error| FaultError::Machine(format!("start a hostile server: {error}")))?;
        let _under_way = context.begin_fault(
            self.name(),
            "hostile clients connect to all ports, and events are sent to 4 hostile servers",
        );
        // Ignore errors, which are expected because other faults run at the same time. The checks at the end of the run
        // detect any harm.
        timeout(STEP_TIMEOUT, deliver_to_servers(&client, &servers))
            .await
            .ok();
        let nodes = context.cluster.ids().into_iter();
        let nodes = nodes.filter_map(|id| context.cluster.addresses(id));
        let _stalled = join_all(nodes.map(|node| timeout(STEP_TIMEOUT, send_hostile_requests(node)))).await;
        sleep_random(rng, 3_000, 6_000).await;
        let deletions = servers.iter().map(|server| {
            let request = v1::DeleteDestinationRequest {
                tenant: TENANT.to_owned(),
                destination: destination_id(server),
                ..Default::default()
            };
            timeout(STEP_TIMEOUT, client.delete_destination(request))
        });
        join_all(deletions).await;
        Ok(())
    }
}

fn destination_id(server: &HostileServer) -> String {
    format!("port-{}", server.address().port())
}

async fn deliver_to_servers(client: &Client, servers: &[HostileServer]) -> Result<(), ClientError> {
    let tenant = || TENANT.to_owned();
    let request = v1::CreateTenantRequest {
        tenant: tenant(),
        ..Default::default()
    };
    // Ignore an error, because the tenant already exists if this fault has run before.
    client.create_tenant(request).await.ok();
    for server in servers {
        let (kind, settings, credential) = server.destination_config("");
        let request = v1::CreateDestinationRequest {
            tenant: tenant(),
            destination: destination_id(server),
            kind: kind.to_owned(),
            settings,
            credential: credential.to_owned(),
            ..Default::default()
        };
        client.create_destination(request).await?;
        let request = v1::CreateRouteRequest {
            tenant: tenant(),
            pattern: "**".to_owned(),
            destination: destination_id(server),
            ..Default::default()
        };
        client.create_route(request).await?;
    }
    let event = Some(v1::NewEvent {
        tenant: tenant(),
        event_type: "attack.begun".to_owned(),
        payload: "{}".into(),
        ..Default::default()
    });
    client.publish(v1::PublishRequest { event }).await.map(drop)
}

/// Sends stalled and expensive requests to a node. Returns the connections, which stay open until they are dropped.
async fn send_hostile_requests(node: v1::MemberAddresses) -> Vec<TcpStream> {
    let ports = [node.http, node.client, node.peer];
    let ports: Vec<SocketAddr> = ports.iter().filter_map(|address| address.parse().ok()).collect();
    let mut open = Vec::new();
    for (address, bytes) in ports
        .iter()
        .flat_map(|port| callers::partial_requests().map(|bytes| (*port, bytes)))
    {
        for _ in 0..STALLED_CONNECTIONS {
            open.extend(callers::connect_and_send(address, &bytes).await);
        }
    }
    if let Some(http) = ports.first() {
        let half_body = callers::raw_request("POST /v1/events:publish", "", 8_000_000, b"{");
        for bytes in callers::expensive_requests(TENANT).iter().chain([&half_body]) {
            open.extend(callers::connect_and_send(*http, bytes).await);
        }
    }
    open
}
