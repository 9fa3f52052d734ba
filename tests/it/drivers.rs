//! Tests that a hostile database or broker server cannot stop a node, reach the node's secrets or sockets, or use up
//! another destination's attempts.

use std::fs;
use std::os::unix::net::UnixListener;
use std::process::Command;
use std::sync::atomic::Ordering::Relaxed;

use harness::api_client::{ApiClient, event, linearizable};
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::hostile::servers::{HostileServer, ServerBehavior};
use harness::process::status_kib;
use pushrail_api::v1;
use tonic::Status;

use crate::test_env::WAIT_TIMEOUT;

/// Creates a tenant with one destination for all events. A failed attempt is retried after an hour.
async fn create_tenant_with_destination(
    api: &ApiClient,
    tenant: &str,
    server: &HostileServer,
    options: &str,
) -> Result<(), Status> {
    let (kind, settings, credential) = server.destination_config(options);
    let hour = prost_types::Duration {
        seconds: 3600,
        nanos: 0,
    };
    let request = v1::CreateDestinationRequest {
        tenant: tenant.to_owned(),
        destination: "db".to_owned(),
        kind: kind.to_owned(),
        settings,
        credential: credential.to_owned(),
        retry: Some(v1::RetryPolicy {
            waits: Some(v1::retry_policy::Waits::Explicit(v1::ExplicitWaits {
                waits: vec![hour],
            })),
            ..Default::default()
        }),
        ..Default::default()
    };
    api.create_tenant(tenant).await?;
    api.destinations().create(request).await?;
    api.create_route(tenant, "**", "db").await
}

/// Starts a server for a new tenant, and publishes one event to it.
async fn start_server_and_publish(
    api: &ApiClient,
    tenant: &str,
    behavior: ServerBehavior,
    options: &str,
) -> HostileServer {
    let server = HostileServer::start(behavior).await.unwrap();
    create_tenant_with_destination(api, tenant, &server, options)
        .await
        .unwrap();
    api.publish(event(tenant, "order.paid", "{}")).await.unwrap();
    server
}

/// Waits for this many attempts of a tenant, and returns the error of each, oldest first. A success is an empty string.
async fn wait_for_attempt_errors(api: &ApiClient, tenant: &str, count: usize) -> Vec<String> {
    eventually("the attempts are recorded", WAIT_TIMEOUT, || async {
        let request = v1::ListAttemptsRequest {
            tenant: tenant.to_owned(),
            consistency: Some(linearizable()),
            ..Default::default()
        };
        let listed = api.attempts().list(request).await;
        let attempts = listed.map_err(|status| status.to_string())?.into_inner().attempts;
        let errors = attempts.iter().rev().map(|attempt| match &attempt.failure {
            Some(failure) => format!("{:?}: {}", failure.class(), attempt.detail),
            None => String::new(),
        });
        let errors: Vec<String> = errors.collect();
        (errors.len() >= count)
            .then_some(errors)
            .ok_or(format!("{attempts:?}"))
    })
    .await
}

async fn wait_for_inserts(server: &HostileServer, count: usize) {
    eventually("the insert arrives", WAIT_TIMEOUT, || async {
        let inserts = server.counts().inserts.load(Relaxed);
        (inserts >= count)
            .then_some(())
            .ok_or(format!("{inserts} inserts"))
    })
    .await;
}

/// Waits until the node has exactly one child process, and returns its id.
async fn wait_for_driver_pid(node: u32) -> u32 {
    eventually("one driver process runs", WAIT_TIMEOUT, || async {
        let threads = fs::read_dir(format!("/proc/{node}/task")).unwrap().flatten();
        let children = threads.flat_map(|thread| fs::read_to_string(thread.path().join("children")));
        let children: String = children.collect();
        children.trim().parse().map_err(|_| children.clone())
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn hostile_response_fails_with_bounded_memory() {
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let api = cluster.api(1);
    let node = cluster.node(1).process().pid();
    let before = status_kib(node, "VmHWM");
    let members = (0..1000).map(|number| format!("127.0.{}.{}:1", 1 + number / 250, 1 + number % 250));
    let cases = [
        (ServerBehavior::MongoNested, "stack overflow"),
        (ServerBehavior::RabbitNested, ""),
        (ServerBehavior::PostgresEndless, "a response of more than"),
        (ServerBehavior::MySqlEndless, ""),
        (
            ServerBehavior::MongoMembers(members.collect()),
            "more than 256 connections",
        ),
    ];

    for (number, (behavior, reason)) in cases.into_iter().enumerate() {
        let tenant = format!("hostile-{number}");
        let _server = start_server_and_publish(&api, &tenant, behavior, "").await;

        let errors = wait_for_attempt_errors(&api, &tenant, 1).await;
        assert!(
            matches!(errors.as_slice(), [one] if one.starts_with("Transient") && one.contains(reason)),
            "{tenant}: {errors:?}"
        );
    }
    cluster.assert_no_crashes();
    assert!(status_kib(node, "VmHWM") < before + 100 * 1024);
}

#[tokio::test(flavor = "multi_thread")]
async fn driver_crash_affects_only_its_destination() {
    let cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let api = cluster.api(1);
    let innocent = start_server_and_publish(&api, "innocent", ServerBehavior::MongoWaiting, "").await;
    wait_for_inserts(&innocent, 1).await;

    let hostile = start_server_and_publish(&api, "hostile", ServerBehavior::MongoNested, "").await;
    wait_for_attempt_errors(&api, "hostile", 1).await;
    wait_for_inserts(&innocent, 2).await;
    innocent.set_behavior(ServerBehavior::MongoHealthy);

    assert_eq!(wait_for_attempt_errors(&api, "innocent", 1).await, [""]);
    let inserts = || hostile.counts().inserts.load(Relaxed);
    assert_eq!(inserts(), 2, "one in the shared process, and one alone");
    // Each step gives the server's behaviour and the expected total number of inserts. Destinations share one driver
    // process. If an insert crashes that shared process, the insert is repeated. No other insert is repeated.
    let steps = [
        (ServerBehavior::MongoNested, 3),
        (ServerBehavior::MongoHealthy, 4),
        (ServerBehavior::MongoNested, 6),
    ];
    for (step, (behavior, expected)) in steps.into_iter().enumerate() {
        hostile.set_behavior(behavior);
        api.publish(event("hostile", "order.paid", "{}")).await.unwrap();
        wait_for_attempt_errors(&api, "hostile", step + 2).await;
        assert_eq!(inserts(), expected, "step {step}");
    }
    let request = v1::TestDestinationRequest {
        tenant: "hostile".to_owned(),
        destination: "db".to_owned(),
        ..Default::default()
    };
    let tested = api.destinations().test(request).await.unwrap().into_inner();
    assert!(tested.detail.contains("stack overflow"), "{tested:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn hung_or_killed_driver_process_is_replaced() {
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let api = cluster.api(1);

    for signal in ["STOP", "KILL"] {
        let tenant = signal.to_lowercase();
        let server = start_server_and_publish(&api, &tenant, ServerBehavior::MongoWaiting, "").await;
        wait_for_inserts(&server, 1).await;
        let child = wait_for_driver_pid(cluster.node(1).process().pid()).await;
        let file = |name: &str| fs::read_to_string(format!("/proc/{child}/{name}"));
        assert!(file("status").unwrap().contains("Seccomp:\t2"));
        // The driver process's environment must be empty or unreadable. The process is sandboxed, so only root can read
        // its environment.
        assert_eq!(file("environ").unwrap_or_default(), "");

        let sent = Command::new("sh")
            .args(["-c", &format!("kill -s {signal} {child}")])
            .status();
        assert!(sent.unwrap().success());
        wait_for_inserts(&server, 2).await;
        server.set_behavior(ServerBehavior::MongoHealthy);

        assert_eq!(wait_for_attempt_errors(&api, &tenant, 1).await, [""], "{signal}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn mongodb_driver_limits_access_and_connections() {
    let cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let api = cluster.api(1);
    let directory = tempfile::Builder::new()
        .prefix("socket")
        .rand_bytes(12)
        .tempdir()
        .unwrap();
    let path = directory.path().join("private.sock");
    let socket = UnixListener::bind(&path).unwrap();
    socket.set_nonblocking(true).unwrap();
    // Percent-encode every byte of the socket path to preserve its upper-case letters. The MongoDB driver converts the
    // name of a replica set member to lower case before it decodes the name.
    let path = path.to_str().unwrap().strip_suffix(".sock").unwrap();
    let member: String = path.bytes().map(|byte| format!("%{byte:02x}")).collect();

    let pool = "?minPoolSize=200&maxPoolSize=200&maxConnecting=200";
    let server = start_server_and_publish(
        &api,
        "acme",
        ServerBehavior::MongoMembers(vec![member + ".sock"]),
        pool,
    )
    .await;
    let identity = "?authMechanism=MONGODB-OIDC&authMechanismProperties=ENVIRONMENT:k8s";
    let created = create_tenant_with_destination(&api, "globex", &server, identity).await;

    assert_eq!(wait_for_attempt_errors(&api, "acme", 1).await, [""]);
    assert_eq!(
        created.unwrap_err().message(),
        "settings.url: `authMechanism` must be one of SCRAM-SHA-256, SCRAM-SHA-1, PLAIN, MONGODB-X509"
    );
    assert!(socket.accept().is_err(), "the driver connected to a Unix socket");
    let connections = server.counts().connections.load(Relaxed);
    assert!(connections < 10, "{connections} connections");
}
