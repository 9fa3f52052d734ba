//! Tests `pushrail listen`. Each of the tenant's events arrives once, in order and signed, whichever node accepted it
//! and whichever node the listener calls. A call that waits for events returns as soon as there is one.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, event};
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::load::{LoadGenerator, LoadPlan};
use harness::process::{OnHarnessExit, Process, Signal, pushrail_binary};
use harness::receiver::{ReceivedRequest, SignatureCheck};
use harness::response_script::ResponseScript;
use pushrail_api::failure::reason;
use pushrail_api::v1;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/// A developer's terminal, in which a listener runs.
struct ListenerProcess {
    process: Process,
    screen: PathBuf,
}

impl ListenerProcess {
    /// Starts a listener for `acme` that forwards to `/hook` and tries these nodes in turn. Returns once it is
    /// listening.
    async fn start(env: &mut TestEnv, nodes: &[u64], name: &str, more: &[&str]) -> Self {
        let home = env.cluster.directory();
        let secret = home.join("secret");
        std::fs::write(&secret, format!("{SECRET}\n")).unwrap();
        env.receiver.verify_signatures("/hook", SECRET);
        let servers: Vec<String> = nodes
            .iter()
            .map(|id| env.cluster.node(*id).client_address().to_string())
            .collect();
        let url = env.receiver.url("/hook");
        let mut args = vec!["listen", "--tenant", "acme", "--forward-to", &url];
        let servers = servers.join(",");
        let secret = secret.display().to_string();
        args.extend(["--server", &servers, "--secret-file", &secret]);
        args.extend(more);
        let args: Vec<String> = args.into_iter().map(str::to_owned).collect();
        let screen = home.join(name);
        let process = Process::spawn(&pushrail_binary(), &args, OnHarnessExit::Kill, &screen).unwrap();
        let terminal = Self { process, screen };
        terminal.wait_for_line("forwarding events of tenant acme").await;
        terminal
    }

    fn output(&self) -> String {
        std::fs::read_to_string(&self.screen).unwrap()
    }

    /// Waits for a line that contains this string.
    async fn wait_for_line(&self, expected: &str) -> String {
        eventually(expected, WAIT_TIMEOUT, || async {
            let text = self.output();
            let line = text.lines().find(|line| line.contains(expected));
            line.map(str::to_owned).ok_or(text.clone())
        })
        .await
    }

    /// Stops the listener with Ctrl-C, and returns the event id that it prints for resuming with `--after`.
    async fn interrupt(mut self) -> String {
        self.process.signal(Signal::Int);
        let status = self.process.wait_for_exit(WAIT_TIMEOUT).await.unwrap();
        let line = self.wait_for_line("--after evt_").await;
        assert!(status.success(), "{status}: {}", self.output());
        line.split_whitespace().last().unwrap().to_owned()
    }
}

async fn wait_for_forwarded(env: &TestEnv, events: usize) -> Vec<ReceivedRequest> {
    eventually("the events are forwarded", WAIT_TIMEOUT, || async {
        let requests = env.receiver.requests_to("/hook");
        if requests.len() >= events {
            Ok(requests)
        } else {
            Err(format!("{} of {events}", requests.len()))
        }
    })
    .await
}

fn webhook_ids(requests: &[ReceivedRequest]) -> Vec<String> {
    requests
        .iter()
        .map(|request| request.webhook_id.clone())
        .collect()
}

fn load_plan(name: &str, events: usize) -> LoadPlan {
    LoadPlan {
        tenants: vec!["acme".to_owned(), "globex".to_owned()],
        event_types: vec!["order.made".to_owned()],
        events,
        batch: 3,
        callers: 6,
        payload_bytes: 200,
        name: name.to_owned(),
    }
}

fn long_poll_request(seconds: i64) -> v1::ListEventsRequest {
    v1::ListEventsRequest {
        tenant: "acme".to_owned(),
        order: v1::Order::OldestFirst.into(),
        wait: Some(prost_types::Duration { seconds, nanos: 0 }),
        ..Default::default()
    }
}

/// Creates two tenants without destinations.
async fn create_tenants(env: &TestEnv) {
    for tenant in ["acme", "globex"] {
        env.api().create_tenant(tenant).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn forwards_once_in_order_despite_node_crash() {
    let mut env = TestEnv::start_three_nodes().await;
    create_tenants(&env).await;
    let before = event("acme", "order.made", "{}");
    env.api().publish(before).await.unwrap();
    let queried = env.cluster.follower().await;
    let mut nodes = env.cluster.ids();
    nodes.sort_by_key(|id| *id != queried);
    let terminal = ListenerProcess::start(&mut env, &nodes, "screen", &["-o", "json"]).await;

    let others: Vec<ApiClient> = env.cluster.apis();
    let others = others.into_iter().filter(|api| api.node() != queried).collect();
    let load = LoadGenerator::start(others, load_plan("listen", 900));
    load.wait_for_acknowledged(300, WAIT_TIMEOUT).await;
    env.cluster.kill(queried);
    let acknowledged = load.finish(WAIT_TIMEOUT).await.unwrap();

    let mut expected: Vec<String> = acknowledged
        .iter()
        .filter(|item| item.tenant == "acme")
        .map(|item| item.event.clone())
        .collect();
    // Ids sort in the order in which the events were accepted.
    expected.sort();
    let requests = wait_for_forwarded(&env, expected.len()).await;
    assert_eq!(webhook_ids(&requests), expected);
    for request in &requests {
        assert_eq!(request.signature, SignatureCheck::Valid);
        let sent = acknowledged
            .iter()
            .find(|item| item.event == request.webhook_id)
            .unwrap();
        assert_eq!(request.body, sent.payload);
        assert_eq!(request.headers["content-type"], "application/json");
    }
    terminal.wait_for_line(expected.last().unwrap()).await;
    let shown: Vec<serde_json::Value> = terminal
        .output()
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect();
    assert_eq!(shown.len(), expected.len());
    assert!(
        shown.iter().all(|item| item["answer"]["status"] == 200),
        "{shown:?}"
    );
    assert_eq!(&terminal.interrupt().await, expected.last().unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn listener_reports_rejections_and_can_resume() {
    let mut env = TestEnv::start_three_nodes().await;
    create_tenants(&env).await;
    let nodes = env.cluster.ids();
    let publish = async |env: &TestEnv, event_type: &str| {
        let event = event("acme", event_type, "{}");
        env.api().publish(event).await.unwrap().event
    };
    env.receiver
        .set_script("/hook", ResponseScript::fail_first(1, 500));
    let orders = ["--type", "order.*"];
    let first = ListenerProcess::start(&mut env, &nodes, "first", &orders).await;

    let started_at = Instant::now();
    let failed = publish(&env, "order.made").await;
    let line = first.wait_for_line(&failed).await;
    let took = started_at.elapsed();
    publish(&env, "user.made").await;
    env.receiver.stop_listening().await;
    let unreached = publish(&env, "order.paid").await;
    let rejected = first.wait_for_line(&unreached).await;
    env.receiver.start_listening().await;
    let last = first.interrupt().await;
    let missed = [
        publish(&env, "order.sent").await,
        publish(&env, "order.lost").await,
    ];
    let after = ["--type", "order.*", "--after", &last];
    let second = ListenerProcess::start(&mut env, &nodes, "second", &after).await;
    let requests = wait_for_forwarded(&env, 3).await;
    second.wait_for_line(&missed[1]).await;

    assert!(line.contains("order.made") && line.contains("  500  "), "{line}");
    assert!(took < Duration::from_secs(1), "{took:?}");
    assert!(rejected.to_lowercase().contains("refused"), "{rejected}");
    assert_eq!(last, unreached);
    assert_eq!(webhook_ids(&requests), [&[failed][..], &missed].concat());
    assert_eq!(second.interrupt().await, missed[1]);
    let destinations = v1::ListDestinationsRequest {
        tenant: "acme".to_owned(),
        ..Default::default()
    };
    let listed = env.api().destinations().list(destinations).await.unwrap();
    assert_eq!(listed.into_inner().destinations, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn listener_fails_over_from_partitioned_node() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_network_faults()).await;
    create_tenants(&env).await;
    let queried = env.cluster.follower().await;
    let mut nodes = env.cluster.ids();
    nodes.sort_by_key(|id| *id != queried);
    let _terminal = ListenerProcess::start(&mut env, &nodes, "screen", &[]).await;
    let other = env.cluster.api(env.cluster.leader().await);
    let mut expected = vec![other.publish(event("acme", "a", "{}")).await.unwrap().event];
    wait_for_forwarded(&env, 1).await;

    env.cluster.network().isolate(queried);
    let started_at = Instant::now();
    expected.push(other.publish(event("acme", "b", "{}")).await.unwrap().event);
    let requests = wait_for_forwarded(&env, 2).await;

    assert_eq!(webhook_ids(&requests), expected);
    assert!(
        started_at.elapsed() < Duration::from_secs(8),
        "{:?}",
        started_at.elapsed()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn long_poll_returns_when_tenant_has_event() {
    let env = TestEnv::start_three_nodes().await;
    create_tenants(&env).await;
    let follower = env.cluster.api(env.cluster.follower().await);
    let leader = env.cluster.api(env.cluster.leader().await);
    let wait = |seconds, page_token: &str| {
        let request = v1::ListEventsRequest {
            page_token: page_token.to_owned(),
            ..long_poll_request(seconds)
        };
        let mut events = follower.events();
        async move { events.list(request).await.unwrap().into_inner() }
    };

    let started_at = Instant::now();
    let (none, _) = tokio::join!(wait(1, ""), leader.publish(event("globex", "a", "{}")));
    let elapsed = started_at.elapsed();
    let next = tokio::spawn(wait(15, &none.next_page_token));
    let published = leader.publish(event("acme", "b", "{}")).await.unwrap();
    let acknowledged = Instant::now();
    let item = next.await.unwrap();
    let late = acknowledged.elapsed();
    let end = wait(0, &item.next_page_token).await;

    assert_eq!(none.events, [], "another tenant's event is not shown");
    assert!(elapsed >= Duration::from_millis(800), "{elapsed:?}");
    let ids: Vec<&str> = item.events.iter().map(|event| event.event.as_str()).collect();
    assert_eq!(ids, [published.event]);
    assert!(late < Duration::from_secs(1), "{late:?}");
    assert_eq!(end.events, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn stopping_node_tells_long_polls_to_retry() {
    let mut env = TestEnv::start_three_nodes().await;
    create_tenants(&env).await;
    let node = env.cluster.follower().await;
    let api = env.cluster.api(node);
    let mut poller = api.events();
    let mut reader = api.events();

    let (rejected, ()) = tokio::join!(poller.list(long_poll_request(15)), async {
        // This second call returns immediately. It shares a connection with the long poll, so once it has returned, the
        // node must have received the long poll too.
        reader.list(long_poll_request(0)).await.unwrap();
        env.cluster.node(node).process().signal(Signal::Term);
    });
    let status = env
        .cluster
        .node(node)
        .process()
        .wait_for_exit(WAIT_TIMEOUT)
        .await
        .unwrap();
    env.cluster.kill(node);

    let rejected = rejected.unwrap_err();
    assert_eq!(
        reason(&rejected).as_deref(),
        Some("NODE_STOPPING"),
        "{rejected:?}"
    );
    assert!(status.success(), "{status}");
}
