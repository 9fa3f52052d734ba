//! Tests `pushrail listen`. Each of the tenant's events arrives once, in order and signed, whichever node accepted it
//! and whichever node the listener calls. A call that waits for events returns as soon as there is one.

use std::path::PathBuf;
use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, event};
use harness::behaviour::Behaviour;
use harness::cluster::Shape;
use harness::eventually::eventually;
use harness::load::{Load, Plan};
use harness::process::{OnHarnessExit, Process, Signal, pushrail_binary};
use harness::receiver::{Request, Signature};
use pushrail_api::failure::reason;
use pushrail_api::v1;

use crate::world::{SOON, World};

const SECRET: &str = "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw";

/// A developer's terminal, in which a listener runs.
struct Terminal {
    process: Process,
    screen: PathBuf,
}

impl Terminal {
    /// Starts a listener for `acme` that forwards to `/hook` and tries these nodes in turn. Returns once it is
    /// listening.
    async fn listen(world: &mut World, nodes: &[u64], name: &str, more: &[&str]) -> Self {
        let home = world.cluster.directory();
        let secret = home.join("secret");
        std::fs::write(&secret, format!("{SECRET}\n")).unwrap();
        world.receiver.check("/hook", SECRET);
        let servers: Vec<String> = nodes
            .iter()
            .map(|id| world.cluster.node(*id).client_address().to_string())
            .collect();
        let url = world.receiver.url("/hook");
        let mut args = vec!["listen", "--tenant", "acme", "--forward-to", &url];
        let (servers, secret) = (servers.join(","), secret.display().to_string());
        args.extend(["--server", &servers, "--secret-file", &secret]);
        args.extend(more);
        let args: Vec<String> = args.into_iter().map(str::to_owned).collect();
        let screen = home.join(name);
        let process = Process::spawn(&pushrail_binary(), &args, OnHarnessExit::Kill, &screen).unwrap();
        let terminal = Self { process, screen };
        terminal.shows("forwarding events of tenant acme").await;
        terminal
    }

    fn text(&self) -> String {
        std::fs::read_to_string(&self.screen).unwrap()
    }

    /// Waits for a line that contains this string.
    async fn shows(&self, words: &str) -> String {
        eventually(words, SOON, || async {
            let text = self.text();
            let line = text.lines().find(|line| line.contains(words));
            line.map(str::to_owned).ok_or(text.clone())
        })
        .await
    }

    /// Stops the listener with Ctrl-C, and returns the event id that it prints for resuming with `--after`.
    async fn end(mut self) -> String {
        self.process.signal(Signal::Int);
        let status = self.process.wait_for_exit(SOON).await.unwrap();
        let line = self.shows("--after evt_").await;
        assert!(status.success(), "{status}: {}", self.text());
        line.split_whitespace().last().unwrap().to_owned()
    }
}

async fn forwarded(world: &World, events: usize) -> Vec<Request> {
    eventually("the events are forwarded", SOON, || async {
        let requests = world.receiver.requests_to("/hook");
        match requests.len() >= events {
            true => Ok(requests),
            false => Err(format!("{} of {events}", requests.len())),
        }
    })
    .await
}

fn ids(requests: &[Request]) -> Vec<String> {
    requests
        .iter()
        .map(|request| request.webhook_id.clone())
        .collect()
}

fn plan(name: &str, events: usize) -> Plan {
    Plan {
        tenants: vec!["acme".to_owned(), "globex".to_owned()],
        event_types: vec!["order.made".to_owned()],
        events,
        batch: 3,
        callers: 6,
        payload_bytes: 200,
        name: name.to_owned(),
    }
}

fn waiting(seconds: i64) -> v1::ListEventsRequest {
    v1::ListEventsRequest {
        tenant: "acme".to_owned(),
        order: v1::Order::OldestFirst.into(),
        wait: Some(prost_types::Duration { seconds, nanos: 0 }),
        ..Default::default()
    }
}

/// Creates two tenants without destinations.
async fn tenants(world: &World) {
    for tenant in ["acme", "globex"] {
        world.api().create_tenant(tenant).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listener_gets_each_event_once_in_order_and_signed_though_the_node_that_it_asks_dies() {
    let mut world = World::three().await;
    tenants(&world).await;
    let before = event("acme", "order.made", "{}");
    world.api().publish(before).await.unwrap();
    let asked = world.cluster.follower().await;
    let mut nodes = world.cluster.ids();
    nodes.sort_by_key(|id| *id != asked);
    let terminal = Terminal::listen(&mut world, &nodes, "screen", &["-o", "json"]).await;

    let others: Vec<ApiClient> = world.cluster.apis();
    let others = others.into_iter().filter(|api| api.node() != asked).collect();
    let load = Load::start(others, plan("listen", 900));
    load.reaches(300, SOON).await;
    world.cluster.kill(asked);
    let acknowledged = load.finish(SOON).await.unwrap();

    let mut expected: Vec<String> = acknowledged
        .iter()
        .filter(|one| one.tenant == "acme")
        .map(|one| one.event.clone())
        .collect();
    // Ids sort in the order in which the events were accepted.
    expected.sort();
    let requests = forwarded(&world, expected.len()).await;
    assert_eq!(ids(&requests), expected);
    for request in &requests {
        assert_eq!(request.signature, Signature::Valid);
        let sent = acknowledged
            .iter()
            .find(|one| one.event == request.webhook_id)
            .unwrap();
        assert_eq!(request.body, sent.payload);
        assert_eq!(request.headers["content-type"], "application/json");
    }
    terminal.shows(expected.last().unwrap()).await;
    let shown: Vec<serde_json::Value> = terminal
        .text()
        .lines()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect();
    assert_eq!(shown.len(), expected.len());
    assert!(
        shown.iter().all(|one| one["answer"]["status"] == 200),
        "{shown:?}"
    );
    assert_eq!(&terminal.end().await, expected.last().unwrap());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listener_says_why_an_event_was_refused_and_the_next_one_goes_on_behind_it() {
    let mut world = World::three().await;
    tenants(&world).await;
    let nodes = world.cluster.ids();
    let publish = async |world: &World, event_type: &str| {
        let event = event("acme", event_type, "{}");
        world.api().publish(event).await.unwrap().event
    };
    world.receiver.script("/hook", Behaviour::first(1, 500));
    let orders = ["--type", "order.*"];
    let first = Terminal::listen(&mut world, &nodes, "first", &orders).await;

    let began = Instant::now();
    let failed = publish(&world, "order.made").await;
    let told = first.shows(&failed).await;
    let took = began.elapsed();
    publish(&world, "user.made").await;
    world.receiver.down().await;
    let unreached = publish(&world, "order.paid").await;
    let refused = first.shows(&unreached).await;
    world.receiver.up().await;
    let last = first.end().await;
    let missed = [
        publish(&world, "order.sent").await,
        publish(&world, "order.lost").await,
    ];
    let after = ["--type", "order.*", "--after", &last];
    let second = Terminal::listen(&mut world, &nodes, "second", &after).await;
    let requests = forwarded(&world, 3).await;
    second.shows(&missed[1]).await;

    assert!(told.contains("order.made") && told.contains("  500  "), "{told}");
    assert!(took < Duration::from_secs(1), "{took:?}");
    assert!(refused.to_lowercase().contains("refused"), "{refused}");
    assert_eq!(last, unreached);
    assert_eq!(ids(&requests), [&[failed][..], &missed].concat());
    assert_eq!(second.end().await, missed[1]);
    let destinations = v1::ListDestinationsRequest {
        tenant: "acme".to_owned(),
        ..Default::default()
    };
    let made = world.api().destinations().list(destinations).await.unwrap();
    assert_eq!(made.into_inner().destinations, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_listener_leaves_a_node_that_is_cut_off_from_its_cluster() {
    let mut world = World::of(Shape::three().cuttable()).await;
    tenants(&world).await;
    let asked = world.cluster.follower().await;
    let mut nodes = world.cluster.ids();
    nodes.sort_by_key(|id| *id != asked);
    let _terminal = Terminal::listen(&mut world, &nodes, "screen", &[]).await;
    let other = world.cluster.api(world.cluster.leader().await);
    let mut expected = vec![other.publish(event("acme", "a", "{}")).await.unwrap().event];
    forwarded(&world, 1).await;

    world.cluster.network().isolate(asked);
    let began = Instant::now();
    expected.push(other.publish(event("acme", "b", "{}")).await.unwrap().event);
    let requests = forwarded(&world, 2).await;

    assert_eq!(ids(&requests), expected);
    assert!(began.elapsed() < Duration::from_secs(8), "{:?}", began.elapsed());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_call_that_waits_is_answered_as_soon_as_its_tenant_has_an_event() {
    let world = World::three().await;
    tenants(&world).await;
    let follower = world.cluster.api(world.cluster.follower().await);
    let leader = world.cluster.api(world.cluster.leader().await);
    let wait = |seconds, page_token: &str| {
        let request = v1::ListEventsRequest {
            page_token: page_token.to_owned(),
            ..waiting(seconds)
        };
        let mut events = follower.events();
        async move { events.list(request).await.unwrap().into_inner() }
    };

    let began = Instant::now();
    let (none, _) = tokio::join!(wait(1, ""), leader.publish(event("globex", "a", "{}")));
    let whole = began.elapsed();
    let next = tokio::spawn(wait(15, &none.next_page_token));
    let published = leader.publish(event("acme", "b", "{}")).await.unwrap();
    let acknowledged = Instant::now();
    let one = next.await.unwrap();
    let late = acknowledged.elapsed();
    let end = wait(0, &one.next_page_token).await;

    assert_eq!(none.events, [], "another tenant's event is not shown");
    assert!(whole >= Duration::from_millis(800), "{whole:?}");
    let ids: Vec<&str> = one.events.iter().map(|event| event.event.as_str()).collect();
    assert_eq!(ids, [published.event]);
    assert!(late < Duration::from_secs(1), "{late:?}");
    assert_eq!(end.events, []);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_stops_sends_whoever_waits_to_another_one() {
    let mut world = World::three().await;
    tenants(&world).await;
    let node = world.cluster.follower().await;
    let api = world.cluster.api(node);
    let (mut waits, mut looks) = (api.events(), api.events());

    let (refused, ()) = tokio::join!(waits.list(waiting(15)), async {
        // This second call returns immediately. It shares a connection with the long poll, so once it has returned, the
        // node must have received the long poll too.
        looks.list(waiting(0)).await.unwrap();
        world.cluster.node(node).process().signal(Signal::Term);
    });
    let status = world
        .cluster
        .node(node)
        .process()
        .wait_for_exit(SOON)
        .await
        .unwrap();
    world.cluster.kill(node);

    let refused = refused.unwrap_err();
    assert_eq!(reason(&refused).as_deref(), Some("NODE_STOPPING"), "{refused:?}");
    assert!(status.success(), "{status}");
}
