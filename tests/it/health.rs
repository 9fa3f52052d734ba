//! Health checks over HTTP and gRPC, and reflection.

use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt as _;
use harness::api_client::{ApiClient, event};
use harness::behaviour::Behaviour;
use harness::eventually::{assert_holds_for, eventually};
use harness::http::get;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

use crate::world::{SOON, World};

/// The gRPC health service names that are healthy only with a quorum. The empty name stands for the whole node.
const TOGETHER: [&str; 3] = ["", "pushrail.v1.Publisher", "pushrail.v1.Destinations"];
/// Services that need no quorum.
const ALONE: [&str; 3] = [
    "pushrail.v1.Events",
    "pushrail.v1.Attempts",
    "pushrail.v1.Cluster",
];

/// How long a test watches a node. This is longer than a restarted node needs to rejoin the cluster.
const A_WHILE: Duration = Duration::from_secs(5);

async fn says(api: &ApiClient, service: &str) -> Result<ServingStatus, String> {
    let request = HealthCheckRequest {
        service: service.to_owned(),
    };
    let answer = HealthClient::new(api.channel()).check(request).await;
    answer
        .map(|answer| answer.into_inner().status())
        .map_err(|status| format!("{service}: {status}"))
}

async fn all_say(api: &ApiClient, services: &[&str], expected: ServingStatus) -> Result<(), String> {
    for service in services {
        let said = says(api, service).await?;
        if said != expected {
            return Err(format!("{service}: {said:?}"));
        }
    }
    Ok(())
}

/// Checks the status of `/readyz` and returns its text.
pub(crate) async fn readyz(address: SocketAddr, expected: u16) -> Result<String, String> {
    let (status, body) = get(address, "/readyz").await?;
    (status == expected)
        .then(|| body.clone())
        .ok_or(format!("{status} {body}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_quorum_is_alive_and_not_ready() {
    let mut world = World::three().await;
    let alone = world.cluster.follower().await;
    let address = world.cluster.node(alone).http_address();
    let api = world.cluster.api(alone);
    assert_eq!(get(address, "/healthz").await.unwrap().0, 200);
    let ready = eventually("it is ready", SOON, || readyz(address, 200)).await;
    assert_eq!(ready, "ready\n");
    eventually("everything serves", SOON, || {
        all_say(&api, &TOGETHER, ServingStatus::Serving)
    })
    .await;

    let ids = world.cluster.ids();
    let others: Vec<u64> = ids.into_iter().filter(|id| *id != alone).collect();
    for other in &others {
        world.cluster.kill(*other);
    }

    let why = eventually("it is not ready", SOON, || readyz(address, 503)).await;
    assert!(why.starts_with("not ready: ") && why.contains("leader"), "{why}");
    eventually("what needs a quorum does not serve", SOON, || {
        all_say(&api, &TOGETHER, ServingStatus::NotServing)
    })
    .await;
    all_say(&api, &ALONE, ServingStatus::Serving).await.unwrap();
    assert_eq!(get(address, "/healthz").await.unwrap().0, 200);

    for other in others {
        world.cluster.restart(other);
    }
    eventually("it is ready again", SOON, || readyz(address, 200)).await;
    eventually("everything serves again", SOON, || {
        all_say(&api, &TOGETHER, ServingStatus::Serving)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_lost_its_disk_makes_no_quorum_and_is_filled_once_there_is_one() {
    let mut world = World::three().await;
    world.webhook("acme", "orders", Behaviour::default()).await;
    let leader = world.cluster.leader().await;
    let others = world.cluster.ids().into_iter().filter(|id| *id != leader);
    let [emptied, other]: [u64; 2] = others.collect::<Vec<_>>().try_into().unwrap();
    let address = world.cluster.node(leader).http_address();
    world.cluster.kill(emptied);
    // Commit an entry that the killed node never receives. When the node returns with an empty disk, the leader sends
    // this entry first, and must not count the node's reply as an acknowledgement.
    let api = world.cluster.api(leader);
    api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    world.cluster.kill(other);
    eventually("the leader is alone", SOON, || readyz(address, 503)).await;

    fs::remove_dir_all(world.cluster.node(emptied).data_dir()).unwrap();
    world.cluster.restart(emptied);

    assert_holds_for("two of three run, and nothing can be kept", A_WHILE, || async {
        readyz(address, 503).await.map(drop)
    })
    .await;
    world.cluster.restart(other);
    for node in [leader, emptied, other] {
        let address = world.cluster.node(node).http_address();
        eventually("it is ready", SOON, || readyz(address, 200)).await;
        let api = world.cluster.api(node);
        api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    }
    world.cluster.has_its_share(emptied).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_service_that_reflection_shows_is_known_to_health() {
    let world = World::three().await;
    let api = world.api();
    let request = ServerReflectionRequest {
        host: String::new(),
        message_request: Some(MessageRequest::ListServices(String::new())),
    };

    let asked = futures::stream::iter([request]);
    let mut answers = ServerReflectionClient::new(api.channel())
        .server_reflection_info(asked)
        .await
        .unwrap()
        .into_inner();
    let answer = answers.next().await.unwrap().unwrap().message_response;

    let Some(MessageResponse::ListServicesResponse(list)) = answer else {
        panic!("no list of services: {answer:?}");
    };
    let names: Vec<&str> = list.service.iter().map(|service| service.name.as_str()).collect();
    let ours: Vec<&str> = names
        .into_iter()
        .filter(|name| name.starts_with("pushrail.v1."))
        .collect();
    assert!(ours.contains(&"pushrail.v1.Publisher"), "{ours:?}");
    eventually("all of them serve", SOON, || {
        all_say(&api, &ours, ServingStatus::Serving)
    })
    .await;
}
