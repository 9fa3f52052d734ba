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

use crate::chance::Chance;
use crate::faults::{Broken, Fault, hold};
use crate::hostile::callers;
use crate::hostile::servers::{Behavior, Server};
use crate::world::World;

/// The tenant that owns the destinations of the hostile servers. The checks ignore this tenant's events.
const TENANT: &str = "mallory";
/// How many stalled connections of each kind are opened to each port.
const STALLED: usize = 5;
/// The timeout for each step of this fault. A step could otherwise hang on a node that another fault has suspended.
const STEP_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs hostile clients and servers.
pub(super) struct Hostile;

#[async_trait]
impl Fault for Hostile {
    fn name(&self) -> &'static str {
        "hostile"
    }

    fn about(&self) -> &'static str {
        "runs clients that stall or send huge requests, and servers that try to crash Pushrail's destination \
         drivers"
    }

    async fn strike(&self, world: &World, chance: &mut Chance) -> Result<(), Broken> {
        // Skip this fault if the nodes run two versions of Pushrail, because the older release may not survive it.
        if world.cluster.programs().len() > 1 {
            return Ok(());
        }
        let client = world.cluster.everyone().map_err(Broken::Machine)?;
        let servers = join_all(Behavior::HOSTILE.map(Server::start)).await;
        let servers: io::Result<Vec<Server>> = servers.into_iter().collect();
        let servers = servers.map_err(|error| Broken::Machine(format!("start a hostile server: {error}")))?;
        let _under_way = world.begin_fault(
            self.name(),
            "hostile clients connect to all ports, and events are sent to 4 hostile servers",
        );
        // Ignore errors, which are expected because other faults run at the same time. The checks at the end of the run
        // detect any harm.
        timeout(STEP_TIMEOUT, deliver_to(&client, &servers)).await.ok();
        let nodes = world.cluster.ids().into_iter();
        let nodes = nodes.filter_map(|id| world.cluster.addresses(id));
        let _stalled = join_all(nodes.map(|node| timeout(STEP_TIMEOUT, call(node)))).await;
        hold(chance, 3_000, 6_000).await;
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

fn destination_id(server: &Server) -> String {
    format!("port-{}", server.address().port())
}

async fn deliver_to(client: &Client, servers: &[Server]) -> Result<(), ClientError> {
    let tenant = || TENANT.to_owned();
    let request = v1::CreateTenantRequest {
        tenant: tenant(),
        ..Default::default()
    };
    // Ignore an error, because the tenant already exists if this fault has run before.
    client.create_tenant(request).await.ok();
    for server in servers {
        let (kind, settings, credential) = server.destination("");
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
async fn call(node: v1::MemberAddresses) -> Vec<TcpStream> {
    let ports = [node.http, node.client, node.peer];
    let ports: Vec<SocketAddr> = ports.iter().filter_map(|address| address.parse().ok()).collect();
    let mut open = Vec::new();
    for (address, bytes) in ports
        .iter()
        .flat_map(|port| callers::unfinished().map(|bytes| (*port, bytes)))
    {
        for _ in 0..STALLED {
            open.extend(callers::send(address, &bytes).await);
        }
    }
    if let Some(http) = ports.first() {
        let half_body = callers::request("POST /v1/events:publish", "", 8_000_000, b"{");
        for bytes in callers::expensive(TENANT).iter().chain([&half_body]) {
            open.extend(callers::send(*http, bytes).await);
        }
    }
    open
}
