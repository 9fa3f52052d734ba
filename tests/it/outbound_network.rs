//! A node that cannot connect to destinations gives up its shards, and customers are not blamed for its failures.

use std::time::Duration;

use harness::api_client::{WebhookSpec, event};
use harness::audit::WebhookEndpoint;
use harness::cluster::{ClusterOptions, format_status, member_id};
use harness::eventually::{assert_holds_for, eventually};
use harness::http;
use harness::receiver::WebhookReceiver;
use harness::response_script::ResponseScript;
use harness::shim::OutboundFault;
use pushrail_api::v1;

use crate::health::check_readyz;
use crate::test_env::{TestEnv, WAIT_TIMEOUT, wait_for_log};

const CANNOT_CONNECT: &str = "this node cannot connect to the destinations of several tenants";

#[tokio::test(flavor = "multi_thread")]
async fn node_without_dns_hands_over_and_returns() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_node_faults()).await;
    // These destinations keep their connections, so only the last one is affected.
    for (node, tenant) in [(1, "acme"), (2, "globex"), (2, "initech")] {
        create_working(&mut env, node, tenant).await;
    }
    let affected = env
        .create_webhook_owned_by(2, "umbrella", ResponseScript::default(), on_own_host)
        .await;

    set_fault(&env, 2, Some(OutboundFault::LookupsFail));
    publish(&env, &affected, 12).await;

    env.wait_for_events(&affected, 12).await;
    let status = env.api().status().await.unwrap();
    let broken = status.members.iter().find(|member| member_id(member) == 2);
    assert_eq!(broken.unwrap().shards_owned, 0, "{}", format_status(&status));
    eventually("the destination is not rated failing", WAIT_TIMEOUT, || async {
        let health = destination(&env, &affected).await?.health.unwrap();
        (health.status() != v1::HealthStatus::Failing)
            .then_some(())
            .ok_or(format!("{health:?}"))
    })
    .await;
    eventually("a test names the node's own fault", WAIT_TIMEOUT, || async {
        let request = v1::TestDestinationRequest {
            tenant: affected.tenant.clone(),
            destination: affected.destination.clone(),
            ..v1::TestDestinationRequest::default()
        };
        let test = format!("{:?}", env.cluster.api(2).destinations().test(request).await);
        test.contains("own network is failing").then_some(()).ok_or(test)
    })
    .await;

    set_fault(&env, 2, None);
    wait_for_log(&mut env.cluster, 2, "this node can connect to destinations again").await;
    let address = env.cluster.node(2).http_address();
    eventually("the node returns", WAIT_TIMEOUT, || check_readyz(address, 200)).await;
    env.cluster.wait_for_shard_share(2).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_receivers_are_not_blamed_on_node() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1).with_node_faults()).await;
    create_working(&mut env, 1, "acme").await;
    let dead = WebhookReceiver::start().await;
    dead.stop_listening().await;

    for tenant in ["globex", "initech", "umbrella", "hooli"] {
        let on_dead_host =
            |webhook: &mut WebhookSpec| webhook.url = dead.url_on_host(&format!("{tenant}.test"), "/");
        let endpoint = env
            .create_webhook_with(tenant, "hook", ResponseScript::default(), on_dead_host)
            .await;
        publish(&env, &endpoint, 1).await;
    }

    let log = env.cluster.node(1).log_path();
    assert_holds_for("the node trusts its network", Duration::from_secs(13), || async {
        let log = std::fs::read_to_string(&log).unwrap();
        (!log.contains(CANNOT_CONNECT)).then_some(()).ok_or(log)
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn outage_of_all_nodes_alerts_and_moves_nothing() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_node_faults()).await;
    let mut endpoints = Vec::new();
    for number in 0..9 {
        endpoints.push(create_working(&mut env, number % 3 + 1, &format!("tenant-{number}")).await);
    }

    set_fault(&env, 1, Some(OutboundFault::LookupsTimeOut));
    set_fault(&env, 2, Some(OutboundFault::ConnectionsFail));
    set_fault(&env, 3, Some(OutboundFault::ConnectionsTimeOut));
    for node in 1..=3 {
        env.cluster.faults(node).break_outbound_connections().unwrap();
    }
    for endpoint in &endpoints {
        publish(&env, endpoint, 1).await;
    }

    for node in 1..=3 {
        wait_for_log(&mut env.cluster, node, CANNOT_CONNECT).await;
    }
    wait_for_pause(&env, true).await;
    for node in 1..=3 {
        env.cluster.wait_for_shard_share(node).await;
    }

    (1..=3).for_each(|node| set_fault(&env, node, None));
    for endpoint in &endpoints {
        env.wait_for_events(endpoint, 2).await;
    }
    wait_for_pause(&env, false).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn long_outage_disables_nothing_despite_restarts() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1).with_node_faults()).await;
    for tenant in ["acme", "globex", "initech"] {
        create_working(&mut env, 1, tenant).await;
    }
    let unreachable = env.endpoints.clone();
    // This receiver has an IP address, so the node still reaches it.
    let gone = env
        .create_webhook("umbrella", "gone", ResponseScript::always(404))
        .await;
    for endpoint in &env.endpoints {
        let request = v1::UpdateDestinationRequest {
            tenant: endpoint.tenant.clone(),
            destination: endpoint.destination.clone(),
            version: 1,
            disable_after: Some(Duration::from_secs(5 * 3600).try_into().unwrap()),
            ..v1::UpdateDestinationRequest::default()
        };
        env.api().destinations().update(request).await.unwrap();
    }

    // A destination is disabled only if it fails in each fifth of its period.
    set_fault(&env, 1, Some(OutboundFault::LookupsFail));
    for (round, next_minute) in (1..).zip([60, 120, 180, 240, 290, 310]) {
        for endpoint in &env.endpoints {
            publish(&env, endpoint, 2).await;
            eventually("the failures are recorded", WAIT_TIMEOUT, || async {
                let health = destination(&env, endpoint).await?.health.unwrap();
                (health.failures >= 2 * round)
                    .then_some(())
                    .ok_or(format!("{health:?}"))
            })
            .await;
        }
        env.cluster.kill(1);
        env.cluster
            .faults(1)
            .set_clock(Duration::from_secs(next_minute * 60), Duration::ZERO)
            .unwrap();
        env.cluster.restart(1);
        env.cluster.wait_until_ready().await;
    }

    eventually("the dead receiver is disabled", WAIT_TIMEOUT, || async {
        let state = destination(&env, &gone).await?.state();
        (state == v1::DestinationState::Disabled)
            .then_some(())
            .ok_or(format!("{state:?}"))
    })
    .await;
    for endpoint in &unreachable {
        publish(&env, endpoint, 1).await;
    }
    wait_for_log(&mut env.cluster, 1, "automatic disabling is paused").await;
    for endpoint in &unreachable {
        assert_eq!(
            destination(&env, endpoint).await.unwrap().state(),
            v1::DestinationState::Active
        );
    }
}

/// Gives a webhook its tenant's host name, and a retry delay that no test waits for.
fn on_own_host(webhook: &mut WebhookSpec) {
    webhook.url = webhook
        .url
        .replace("127.0.0.1", &format!("{}.test", webhook.tenant));
    webhook.retry_delays = vec![Duration::from_secs(6 * 3600)];
    webhook.window = Duration::from_secs(24 * 3600);
}

/// Creates a destination in a shard of `node`, and delivers one event to it.
async fn create_working(env: &mut TestEnv, node: u64, tenant: &str) -> WebhookEndpoint {
    let endpoint = env
        .create_webhook_owned_by(node, tenant, ResponseScript::default(), on_own_host)
        .await;
    publish(env, &endpoint, 1).await;
    env.wait_for_events(&endpoint, 1).await;
    endpoint
}

async fn publish(env: &TestEnv, endpoint: &WebhookEndpoint, events: usize) {
    let event = event(&endpoint.tenant, &format!("{}.made", endpoint.destination), "x");
    for _ in 0..events {
        env.api().publish(event.clone()).await.unwrap();
    }
}

async fn destination(env: &TestEnv, endpoint: &WebhookEndpoint) -> Result<v1::Destination, String> {
    let found = env
        .api()
        .destination(&endpoint.tenant, &endpoint.destination)
        .await;
    found.map_err(|status| status.to_string())
}

fn set_fault(env: &TestEnv, node: u64, fault: Option<OutboundFault>) {
    env.cluster.faults(node).set_outbound_fault(fault).unwrap();
}

async fn wait_for_pause(env: &TestEnv, expected: bool) {
    eventually(
        "the gauge shows whether disabling is paused",
        WAIT_TIMEOUT,
        || async {
            let mut is_paused = false;
            for address in env.cluster.http_addresses() {
                let (_, page) = http::get(address, "/metrics").await?;
                is_paused |= page.lines().any(|line| line == "pushrail_auto_disable_paused 1");
            }
            (is_paused == expected)
                .then_some(())
                .ok_or(format!("paused: {is_paused}"))
        },
    )
    .await;
}
