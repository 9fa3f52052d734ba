//! Tests that a replay with `--refilter` sends only the events that the current routes and filters select, and that
//! each attempt shows the request that it actually sent.

use harness::behaviour::Behaviour;
use harness::cluster::Shape;
use harness::process::pushrail_binary;
use harness::released::program;
use serde_json::Value;

use crate::private::OLD_KEY;
use crate::terminal::{Terminal, has};
use crate::world::{SOON, World};

const MAKE_PRIVATE: &str =
    "age-keygen -o me.key; pushrail tenants update acme --recipient $(age-keygen -y me.key)";
const UPDATE_ROUTE: &str = "pushrail routes update main";

/// Starts a cluster with the webhook `hook`, whose only route is `main`.
async fn with_hook() -> (World, Terminal) {
    let mut world = World::of(Shape::three().set(&format!("credentials.keys={OLD_KEY}"))).await;
    world.webhook("acme", "hook", Behaviour::default()).await;
    let terminal = Terminal::of(&mut world);
    terminal.runs("pushrail routes delete $(pushrail routes list -o name --consistency linearizable) --yes");
    terminal.runs("pushrail routes create main --pattern 'hook.*' --destination hook");
    (world, terminal)
}

/// Publishes an event on which the route's filter fails, and waits for its dead letter.
async fn dead(terminal: &Terminal, payload: &str) -> String {
    let event = terminal.publish(payload);
    terminal.story_says(&event, "⇒ dead").await;
    event
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_with_refilter_sends_what_the_current_routes_select() {
    let (world, terminal) = with_hook().await;
    terminal.runs(&format!("{UPDATE_ROUTE} --filter 'data.account.vip'"));
    let wanted = dead(&terminal, r#"{"order":{"big":true}}"#).await;
    let unwanted = dead(&terminal, r#"{"order":{"big":false}}"#).await;
    let odd = dead(&terminal, "{}").await;
    terminal.runs(&format!("{UPDATE_ROUTE} --filter 'data.order.big'"));

    terminal.runs("pushrail dlq replay --all --destination hook --refilter");

    terminal.story_says(&wanted, "⇒ delivered").await;
    terminal.story_says(&unwanted, "⇒ excluded").await;
    has(&terminal.story_says(&odd, "'big'").await, "⇒ dead");
    assert_eq!(world.receiver.count("/acme/hook"), 1);
    has(&terminal.runs("pushrail deliveries list"), "excluded");
    has(&terminal.runs("pushrail changes list -o json"), "refilter");
    has(
        &terminal.fails(&format!("pushrail events replay {unwanted}")),
        "--refilter",
    );
    let count = "pushrail deliveries replay --since 1h --dry-run";
    has(&terminal.runs(count), "to replay: 2");
    has(&terminal.runs(&format!("{count} --refilter")), "to replay: 3");

    // A route that is switched off selects nothing, but the dead letter stays for when the route is on again.
    terminal.runs("pushrail routes create second --pattern '**' --destination hook --filter '!data.order'");
    terminal.runs("pushrail routes disable second; pushrail routes disable main");
    terminal.runs(&format!("pushrail events replay {odd} --refilter"));
    has(&terminal.story_says(&odd, "switch it on").await, "⇒ dead");
    // The event is sent if one route selects it, even though another route's filter still fails.
    terminal.runs("pushrail routes enable second; pushrail routes enable main");
    terminal.runs(&format!("pushrail events replay {odd} --refilter"));
    terminal.story_says(&odd, "⇒ delivered").await;
    terminal.runs(&format!("{UPDATE_ROUTE} --no-filter"));
    terminal.runs("pushrail deliveries replay --since 1h --refilter");
    terminal.story_says(&unwanted, "⇒ delivered").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_private_event_is_refiltered_without_revealing_its_payload() {
    let (world, terminal) = with_hook().await;
    terminal.runs(MAKE_PRIVATE);
    terminal.runs(&format!("{UPDATE_ROUTE} --filter 'data.account.vip'"));
    let event = dead(&terminal, r#"{"card":"Zq7xV3mK9p"}"#).await;
    let replay = format!("pushrail events replay {event} --refilter");

    terminal.runs(&format!(
        "{UPDATE_ROUTE} --filter '(() => {{ throw new Error(data.card) }})()'"
    ));
    terminal.runs(&replay);
    terminal.story_says(&event, "replayed: run 2\n").await;
    let shown = terminal.runs(&format!(
        "pushrail events explain {event} -o json; pushrail dlq list -o json"
    ));
    assert!(!shown.contains("Zq7xV3mK9p"), "{shown}");

    terminal.runs("pushrail routes delete main --yes");
    terminal.runs(&replay);
    terminal.story_says(&event, "⇒ excluded").await;
    terminal.runs(
        "pushrail routes create main --pattern '**' --destination hook --filter 'data.card.length == 10'",
    );
    has(&terminal.fails(&replay), "--identity");
    terminal.runs(&format!("{replay} --identity me.key"));
    terminal.story_says(&event, "⇒ delivered").await;
    assert_eq!(world.receiver.count("/acme/hook"), 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_attempt_shows_the_request_that_it_sent() {
    let (world, terminal) = with_hook().await;
    let (old, new) = (
        world.receiver.url("/acme/hook"),
        world.receiver.url("/acme/moved"),
    );
    let requests = |line: &str| -> Vec<Value> {
        let story = terminal.json(&format!("pushrail events explain {line}"));
        let attempts = story["deliveries"][0]["attempts"].as_array().unwrap();
        attempts.iter().map(|one| one["request"].clone()).collect()
    };
    let event = terminal.publish("{}");
    terminal.story_says(&event, "⇒ delivered").await;

    terminal.runs(&format!(
        "pushrail destinations update hook --set url={new} --set method=PUT --set header_prefix=x-"
    ));
    terminal.runs(&format!("pushrail events replay {event}"));

    let story = terminal.story_says(&event, &format!("PUT {new}")).await;
    has(&story, &format!("POST {old}"));
    has(&terminal.runs("pushrail attempts list --wide"), &old);
    let shown = requests(&event);
    assert_eq!(shown[0]["headers"]["webhook-event-type"], "hook.made");
    assert_eq!(shown[1]["headers"]["x-event-type"], "hook.made");
    for (shown, received) in shown.iter().zip(world.receiver.requests()) {
        for (name, value) in shown["headers"].as_object().unwrap() {
            assert_eq!(received.headers[name.as_str()], value.as_str().unwrap(), "{name}");
        }
    }

    // A URL that a transform set is erased and sealed like the payload.
    terminal.runs("pushrail destinations update hook --transform 'function handler(w) { w.url += `/${w.payload.id}`; return w }'");
    has(
        &terminal.runs("pushrail destinations preview hook"),
        "x-event-type: hook.made",
    );
    let erased = terminal.publish(r#"{"id":"first"}"#);
    terminal.story_says(&erased, &format!("PUT {new}/first")).await;
    has(&terminal.runs("pushrail attempts list --wide"), "/moved/first");
    terminal.runs(&format!("pushrail events expunge {erased} --yes"));
    terminal.runs(MAKE_PRIVATE);
    let sealed = terminal.publish(r#"{"id":"second"}"#);
    terminal.story_says(&sealed, "set by the transform; sealed").await;
    terminal.story_says(&erased, "set by the transform; erased").await;
    let listed = terminal.runs("pushrail attempts list -o json");
    assert!(
        !listed.contains("/first") && !listed.contains("/second"),
        "{listed}"
    );
    assert_eq!(
        requests(&format!("{sealed} --identity me.key"))[0]["url"],
        format!("{new}/second")
    );
}

/// Tests that need a released binary.
mod mixed_versions {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn refilter_pattern_lists_and_the_urls_of_attempts_wait_for_format_3() {
        let aside = tempfile::tempdir().unwrap();
        let old = program("9aaaee1", aside.path());
        let mut world = World::of(Shape::three().nodes(1).program(&old)).await;
        world.webhook("acme", "hook", Behaviour::default()).await;
        // The released node would ignore these options.
        let terminal = Terminal::of(&mut world);
        for line in [
            "deliveries replay --since 1h --refilter",
            "routes create --pattern a --destination hook --disabled",
        ] {
            has(
                &terminal.fails(&format!("pushrail {line}")),
                "older than the client",
            );
        }
        world.cluster.node(1).terminate(SOON).await;
        world.cluster.node(1).run_with(&pushrail_binary());
        world.cluster.restart(1);
        world.cluster.ready().await;
        let terminal = Terminal::of(&mut world);
        let event = terminal.publish("{}");

        has(
            &terminal.story_says(&event, "⇒ delivered").await,
            "URL (not recorded)",
        );
        for replay in [
            format!("events replay {event}"),
            "dlq replay --all --destination hook".to_owned(),
            "deliveries replay --since 1h".to_owned(),
        ] {
            has(
                &terminal.exits(5, &format!("pushrail {replay} --refilter")),
                "format 3",
            );
        }
        for line in [
            "routes create --pattern a,b --destination hook",
            "routes create --pattern a --destination hook --disabled",
            "destinations create shop --url http://127.0.0.1:9/ --pattern a",
        ] {
            has(&terminal.exits(5, &format!("pushrail {line}")), "format 3");
        }

        terminal.runs(&format!(
            "pushrail cluster raise-format; pushrail events replay {event} --refilter"
        ));
        let url = world.receiver.url("/acme/hook");
        has(
            &terminal.story_says(&event, &format!("POST {url}")).await,
            "URL (not recorded)",
        );
    }
}
