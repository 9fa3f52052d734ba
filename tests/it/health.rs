//! Health checks over HTTP and gRPC, and reflection.

use std::fs;
use std::net::SocketAddr;
use std::time::Duration;

use futures::StreamExt as _;
use harness::api_client::{ApiClient, event};
use harness::eventually::{assert_holds_for, eventually};
use harness::http::get;
use harness::response_script::ResponseScript;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_check_response::ServingStatus;
use tonic_health::pb::health_client::HealthClient;
use tonic_reflection::pb::v1::ServerReflectionRequest;
use tonic_reflection::pb::v1::server_reflection_client::ServerReflectionClient;
use tonic_reflection::pb::v1::server_reflection_request::MessageRequest;
use tonic_reflection::pb::v1::server_reflection_response::MessageResponse;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// The gRPC health service names that are healthy only with a quorum. The empty name stands for the whole node.
const QUORUM_SERVICES: [&str; 3] = ["", "pushrail.v1.Publisher", "pushrail.v1.Destinations"];
/// Services that need no quorum.
const LOCAL_SERVICES: [&str; 3] = [
    "pushrail.v1.Events",
    "pushrail.v1.Attempts",
    "pushrail.v1.Cluster",
];

/// How long a test watches a node. This is longer than a restarted node needs to rejoin the cluster.
const OBSERVATION_TIME: Duration = Duration::from_secs(5);

async fn health_status(api: &ApiClient, service: &str) -> Result<ServingStatus, String> {
    let request = HealthCheckRequest {
        service: service.to_owned(),
    };
    let response = HealthClient::new(api.channel()).check(request).await;
    response
        .map(|response| response.into_inner().status())
        .map_err(|status| format!("{service}: {status}"))
}

async fn check_all_statuses(
    api: &ApiClient,
    services: &[&str],
    expected: ServingStatus,
) -> Result<(), String> {
    for service in services {
        let actual = health_status(api, service).await?;
        if actual != expected {
            return Err(format!("{service}: {actual:?}"));
        }
    }
    Ok(())
}

/// Checks the status of `/readyz` and returns its text.
pub(crate) async fn check_readyz(address: SocketAddr, expected: u16) -> Result<String, String> {
    let (status, body) = get(address, "/readyz").await?;
    (status == expected)
        .then(|| body.clone())
        .ok_or(format!("{status} {body}"))
}

#[tokio::test(flavor = "multi_thread")]
async fn node_without_quorum_is_live_but_not_ready() {
    let mut env = TestEnv::start_three_nodes().await;
    let alone = env.cluster.follower().await;
    let address = env.cluster.node(alone).http_address();
    let api = env.cluster.api(alone);
    assert_eq!(get(address, "/healthz").await.unwrap().0, 200);
    let ready = eventually("it is ready", WAIT_TIMEOUT, || check_readyz(address, 200)).await;
    assert_eq!(ready, "ready\n");
    eventually("everything serves", WAIT_TIMEOUT, || {
        check_all_statuses(&api, &QUORUM_SERVICES, ServingStatus::Serving)
    })
    .await;

    let ids = env.cluster.ids();
    let others: Vec<u64> = ids.into_iter().filter(|id| *id != alone).collect();
    for other in &others {
        env.cluster.kill(*other);
    }

    let reason = eventually("it is not ready", WAIT_TIMEOUT, || check_readyz(address, 503)).await;
    assert!(
        reason.starts_with("not ready: ") && reason.contains("leader"),
        "{reason}"
    );
    eventually("what needs a quorum does not serve", WAIT_TIMEOUT, || {
        check_all_statuses(&api, &QUORUM_SERVICES, ServingStatus::NotServing)
    })
    .await;
    check_all_statuses(&api, &LOCAL_SERVICES, ServingStatus::Serving)
        .await
        .unwrap();
    assert_eq!(get(address, "/healthz").await.unwrap().0, 200);

    for other in others {
        env.cluster.restart(other);
    }
    eventually("it is ready again", WAIT_TIMEOUT, || check_readyz(address, 200)).await;
    eventually("everything serves again", WAIT_TIMEOUT, || {
        check_all_statuses(&api, &QUORUM_SERVICES, ServingStatus::Serving)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wiped_node_needs_others_quorum_to_catch_up() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let leader = env.cluster.leader().await;
    let others = env.cluster.ids().into_iter().filter(|id| *id != leader);
    let [emptied, other]: [u64; 2] = others.collect::<Vec<_>>().try_into().unwrap();
    let address = env.cluster.node(leader).http_address();
    env.cluster.kill(emptied);
    // Commit an entry that the killed node never receives. When the node returns with an empty disk, the leader sends
    // this entry first, and must not count the node's reply as an acknowledgement.
    let api = env.cluster.api(leader);
    api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    env.cluster.kill(other);
    eventually("the leader is alone", WAIT_TIMEOUT, || check_readyz(address, 503)).await;

    fs::remove_dir_all(env.cluster.node(emptied).data_dir()).unwrap();
    env.cluster.restart(emptied);

    assert_holds_for(
        "two of three run, and nothing can be kept",
        OBSERVATION_TIME,
        || async { check_readyz(address, 503).await.map(drop) },
    )
    .await;
    env.cluster.restart(other);
    for node in [leader, emptied, other] {
        let address = env.cluster.node(node).http_address();
        eventually("it is ready", WAIT_TIMEOUT, || check_readyz(address, 200)).await;
        let api = env.cluster.api(node);
        api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    }
    env.cluster.wait_for_shard_share(emptied).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn health_check_covers_all_reflected_services() {
    let env = TestEnv::start_three_nodes().await;
    let api = env.api();
    let request = ServerReflectionRequest {
        host: String::new(),
        message_request: Some(MessageRequest::ListServices(String::new())),
    };

    let requests = futures::stream::iter([request]);
    let mut responses = ServerReflectionClient::new(api.channel())
        .server_reflection_info(requests)
        .await
        .unwrap()
        .into_inner();
    let response = responses.next().await.unwrap().unwrap().message_response;

    let Some(MessageResponse::ListServicesResponse(list)) = response else {
        panic!("no list of services: {response:?}");
    };
    let names: Vec<&str> = list.service.iter().map(|service| service.name.as_str()).collect();
    let ours: Vec<&str> = names
        .into_iter()
        .filter(|name| name.starts_with("pushrail.v1."))
        .collect();
    assert!(ours.contains(&"pushrail.v1.Publisher"), "{ours:?}");
    eventually("all of them serve", WAIT_TIMEOUT, || {
        check_all_statuses(&api, &ours, ServingStatus::Serving)
    })
    .await;
}
