//! No log or metric contains a payload, a credential, a header or a URL's query, even at level debug and after
//! every kind of failure.

use std::fs;
use std::time::Duration;

use harness::api_client::event;
use harness::behaviour::{Answer, Behaviour};
use harness::cluster::Shape;
use harness::eventually::eventually;
use harness::http::get;
use pushrail_api::v1;

use crate::world::{SOON, World};

/// Marker strings that the test puts in payloads, credentials and headers. None may appear in any log or metric, and
/// neither may the decoded bytes of the signing secret.
const PAYLOAD: &str = "marker-payload-7f3a";
const REPLY: &str = "marker-reply-7f3a";
const REPLY_HEADER: &str = "marker-header-7f3a";
const QUERY: &str = "marker-query-7f3a";
const STATIC: &str = "marker-static-7f3a";
const BEARER: &str = "marker-bearer-7f3a";
const USER: &str = "marker-user-7f3a";
const KEY: &str = "marker-idempotency-7f3a";
/// Base64 of `marker-secret-7f3a-marker-secret`.
const SECRET: &str = "bWFya2VyLXNlY3JldC03ZjNhLW1hcmtlci1zZWNyZXQ=";
const SECRET_BYTES: &str = "marker-secret-7f3a";

#[tokio::test(flavor = "multi_thread")]
async fn no_log_and_no_metric_holds_anything_of_a_customers() {
    let mut world = World::of(Shape::three().set("log.level=debug").set("log.format=json")).await;
    let base = world.receiver.url("");
    for (name, behaviour) in [
        ("well", Behaviour::first(2, 503)),
        ("ill", telling(401)),
        ("late", Behaviour::hold()),
        ("broken", Behaviour::hangs_up(usize::MAX)),
    ] {
        world.receiver.script(&format!("/{name}"), behaviour);
        destination(&world, name, &base).await;
    }
    // Nothing listens on port 1, so the connection fails. The resulting error must not reveal the URL's query.
    destination(&world, "gone", "http://127.0.0.1:1").await;

    work(&mut world).await;

    // Check that the markers were really sent.
    let request = world.receiver.requests_to("/well").remove(0);
    assert!(String::from_utf8_lossy(&request.body).contains(PAYLOAD));
    assert_eq!(request.headers["x-static"], STATIC);
    assert_eq!(request.headers["authorization"], BEARER);
    let mut searched = 0;
    for id in world.cluster.ids() {
        let log = fs::read_to_string(world.cluster.node(id).log()).unwrap();
        assert!(
            log.contains("\"level\":\"DEBUG\""),
            "node {id} logs at level debug"
        );
        clean(&format!("node {id}'s log"), &log);
        searched += 1;
    }
    for address in world.cluster.http_addresses() {
        let (_, text) = get(address, "/metrics").await.unwrap();
        clean(&format!("/metrics of {address}"), &text);
        searched += 1;
    }
    assert_eq!(searched, 6);
}

/// Asserts that no line contains a marker. A failure shows the line.
fn clean(place: &str, text: &str) {
    for marker in [
        PAYLOAD,
        REPLY,
        REPLY_HEADER,
        QUERY,
        STATIC,
        BEARER,
        USER,
        KEY,
        SECRET,
        SECRET_BYTES,
    ] {
        let found = text.lines().find(|line| line.contains(marker));
        assert_eq!(found, None, "{marker} is in {place}");
    }
}

/// Returns a script that responds with this status, and with marker strings in the body and in a header.
fn telling(status: u16) -> Behaviour {
    Behaviour::of(move |_| Answer::Status {
        status,
        headers: vec![("x-marker", REPLY_HEADER.to_owned())],
        body: REPLY.to_owned(),
    })
}

async fn destination(world: &World, name: &str, base: &str) {
    let api = world.api();
    api.create_tenant("acme").await.unwrap();
    let url = format!("{base}/{name}?token={QUERY}");
    let request = v1::CreateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: name.to_owned(),
        kind: "webhook".to_owned(),
        settings: serde_json::json!({ "url": url, "headers": { "x-static": STATIC } }).to_string(),
        credential: serde_json::json!({
            "secret": format!("whsec_{SECRET}"),
            "headers": { "authorization": BEARER },
        })
        .to_string(),
        retry: Some(v1::RetryPolicy {
            waits: Some(v1::retry_policy::Waits::Explicit(v1::ExplicitWaits {
                waits: vec![millis(50), millis(50)],
            })),
            floor: Some(millis(10)),
            ..Default::default()
        }),
        ..Default::default()
    };
    api.destinations().create(request.clone()).await.unwrap();
    // Creating a destination with a password in its URL fails, and the log must not contain the rejected URL.
    let with_user = url.replace("http://", &format!("http://{USER}:{USER}@"));
    let refused = v1::CreateDestinationRequest {
        destination: "refused".to_owned(),
        settings: serde_json::json!({ "url": with_user, "headers": { "authorization": REPLY_HEADER } })
            .to_string(),
        ..request
    };
    api.destinations().create(refused).await.unwrap_err();
    api.create_route("acme", &format!("{name}.*"), name)
        .await
        .unwrap();
}

fn millis(millis: i32) -> prost_types::Duration {
    prost_types::Duration {
        seconds: 0,
        nanos: millis * 1_000_000,
    }
}

/// Publishes through every node, with failing attempts, dead letters, replays, and a killed leader.
async fn work(world: &mut World) {
    let payload = format!("{{\"note\":\"{PAYLOAD}\"}}");
    for api in world.cluster.apis() {
        for name in ["well", "ill", "late", "broken", "gone"] {
            let mut event = event("acme", &format!("{name}.made"), payload.clone());
            event.idempotency_key = format!("{KEY}-{name}-{}", api.node());
            api.publish(event.clone()).await.unwrap();
            event.payload = b"another".to_vec().into();
            // Reusing the idempotency key with another payload is rejected.
            api.publish(event).await.unwrap_err();
        }
        // Publish an invalid event, and an event for a tenant that does not exist.
        api.publish(event("acme", "bad..type", payload.clone()))
            .await
            .unwrap_err();
        api.publish(event("nobody", "well.made", payload.clone()))
            .await
            .unwrap_err();
    }
    let leader = world.cluster.leader().await;
    world.cluster.kill(leader);
    eventually("all that can be is delivered", SOON, || async {
        let taken = world.receiver.taken("/well").len();
        (taken == 3).then_some(()).ok_or(format!("{taken} of 3"))
    })
    .await;
    for name in ["broken", "gone"] {
        dead(world, name).await;
    }
    let letters = dead(world, "ill").await;
    let before = world.receiver.count("/ill");
    let request = v1::ReplayDeadLettersRequest {
        tenant: "acme".to_owned(),
        deliveries: letters.into_iter().map(|letter| letter.delivery).collect(),
        request_id: "replay".to_owned(),
        retransform: false,
        refilter: false,
    };
    world.api().dead_letters().replay(request).await.unwrap();
    eventually("they are tried again", SOON, || async {
        let count = world.receiver.count("/ill");
        (count >= before + 3).then_some(()).ok_or(format!("{count}"))
    })
    .await;
    world.cluster.restart(leader);
    world.cluster.ready().await;
    // Release the requests that the receiver still holds. The requests that the killed leader sent have already been
    // interrupted.
    world.receiver.release();
    for id in world.cluster.ids() {
        world.cluster.node(id).terminate(Duration::from_secs(60)).await;
        world.cluster.restart(id);
    }
    world.cluster.ready().await;
}

/// Waits until all three events are dead letters of a destination.
async fn dead(world: &World, name: &str) -> Vec<v1::DeadLetter> {
    eventually("three are dead letters", SOON, || async {
        let letters = world.api().dead_letters_of("acme", name).await;
        let letters = letters.map_err(|status| status.to_string())?;
        (letters.len() == 3)
            .then_some(letters.clone())
            .ok_or(format!("{} of {name} are", letters.len()))
    })
    .await
}
