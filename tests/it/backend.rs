//! Tests the features that a product's backend needs: API keys for all tenants, the `backend` role, and creating and
//! deleting tenants.

use futures::future::join_all;
use harness::behaviour::Behaviour;
use harness::cluster::Shape;
use harness::eventually::eventually;
use harness::http;
use harness::process::pushrail_binary;
use harness::released::program;
use serde_json::{Value, json};

use crate::browser::Browser;
use crate::terminal::{Terminal, has};
use crate::world::{SOON, World};

const BOOTSTRAP: &str = "the-first-administrators-key";

#[tokio::test(flavor = "multi_thread")]
async fn a_backend_signs_customers_up_and_its_links_end_with_its_key() {
    let mut world = World::of(Shape::three().nodes(1)).await;
    let file = world.cluster.directory().join("first-key");
    std::fs::write(&file, BOOTSTRAP).unwrap();
    world.cluster.kill(1);
    world.cluster.node(1).set("auth.required=on".to_owned());
    world
        .cluster
        .node(1)
        .set(format!("auth.bootstrap_key_file={}", file.display()));
    world.cluster.restart(1);
    let address = world.cluster.http_addresses()[0];
    eventually("the node is ready", SOON, || async {
        let (status, why) = http::get(address, "/readyz").await?;
        (status == 200).then_some(()).ok_or(why)
    })
    .await;
    let (admin, terminal) = (Browser::new(address, BOOTSTRAP), Terminal::of(&mut world));
    let keys = |rest: &str| format!("PUSHRAIL_API_KEY={BOOTSTRAP} pushrail keys {rest}");
    let create = |rest: &str| {
        let created = terminal.json(&keys(&format!("create {rest}")));
        Browser::new(address, created["secret"].as_str().unwrap())
    };

    // Neither a missing nor an empty tenant creates a key for all tenants.
    has(
        &terminal.exits(2, &keys("create pub --role publisher")),
        "give `--tenant` or `--all-tenants`",
    );
    terminal.exits(2, &keys("create pub --role publisher --tenant ''"));
    for wrong in [
        json!({ "role": "reader", "tenant": "" }),
        json!({ "role": "reader", "tenant": "acme", "all_tenants": true }),
        json!({ "role": "tenant", "all_tenants": true }),
        json!({ "role": "backend", "tenant": "acme" }),
    ] {
        assert_eq!(admin.api("POST api-keys", &wrong).await.0, 400, "{wrong}");
    }

    let backend = create("shop --role backend");
    let support = create("support --role reader --all-tenants");
    let publisher = create("pub --role publisher --all-tenants");
    for tenant in ["acme", "globex"] {
        backend.ok("POST tenants", json!({ "tenant": tenant })).await;
        let event = json!({ "event": { "event_type": "order.paid", "payload": "1" } });
        for key in [&backend, &publisher] {
            key.ok(&format!("POST tenants/{tenant}/events:publish"), &event)
                .await;
        }
        let events = support.ok(&format!("GET tenants/{tenant}/events"), "").await;
        assert_eq!(events["events"].as_array().unwrap().len(), 2);
    }
    // A reader for all tenants does not see the changes to API keys.
    let changes = support.ok("GET changes", "").await;
    let facts: Vec<&Value> = changes["changes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|one| &one["fact"])
        .collect();
    assert_eq!(facts, ["tenant_created"; 2]);

    let portal = backend.portal().await;
    assert_eq!(portal.get("events").await.0, 200);
    assert_eq!(terminal.runs(&keys("revoke shop --yes")), "API key shop revoked");
    assert_eq!(portal.get("events").await.0, 401);
}

#[tokio::test(flavor = "multi_thread")]
async fn of_racing_sign_ups_one_creates_the_tenant_and_labels_find_it() {
    let mut world = World::three().await;
    let terminal = Terminal::of(&mut world);
    let addresses = world.cluster.http_addresses();
    let nodes: Vec<Browser> = addresses
        .iter()
        .map(|address| Browser::new(*address, ""))
        .collect();

    let sign_ups = nodes.iter().cycle().take(9).enumerate().map(|(number, node)| {
        let request = json!({
            "tenant": "acme",
            "if_not_exists": true,
            "display_name": format!("Acme {number}"),
            "labels": { "plan": "pro", "region": "eu" },
        });
        node.ok("POST tenants", request)
    });
    let responses = join_all(sign_ups).await;

    assert_eq!(responses.iter().filter(|one| one["existed"] == false).count(), 1);
    assert!(
        responses
            .iter()
            .all(|one| one["tenant"] == responses[0]["tenant"])
    );
    assert_eq!(
        nodes[0].api("POST tenants", json!({ "tenant": "acme" })).await.0,
        409
    );
    for wrong in [
        json!({ "if_not_exists": true }),
        json!({ "display_name": "x".repeat(257) }),
        json!({ "display_name": "two\nlines" }),
        json!({ "labels": { "a b": "c" } }),
    ] {
        assert_eq!(nodes[0].api("POST tenants", &wrong).await.0, 400, "{wrong}");
    }

    terminal.runs("pushrail tenants create globex --label plan=free");
    terminal.runs("pushrail tenants create initech --label plan=pro --display-name Initech");
    terminal.runs("pushrail tenants update initech --description kept");
    let updated = terminal.json("pushrail tenants update acme --display-name 'Acme AG' --label region=");
    assert_eq!(
        (&updated["tenant"]["display_name"], &updated["tenant"]["labels"]),
        (&json!("Acme AG"), &json!({ "plan": "pro" }))
    );
    has(&terminal.runs("pushrail tenants get initech"), "Initech");
    let first = nodes[0].ok("GET tenants?labels[plan]=pro&page_size=1", "").await;
    let token = first["next_page_token"].as_str().unwrap();
    let second = nodes[0]
        .ok(&format!("GET tenants?labels[plan]=pro&page_token={token}"), "")
        .await;
    assert_eq!(
        [&first["tenants"][0]["tenant"], &second["tenants"][0]["tenant"]],
        ["acme", "initech"]
    );
    assert_eq!(
        terminal.runs("pushrail tenants list --label plan=free -o name"),
        "globex"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_is_deleted_with_everything_in_it_although_the_leader_dies() {
    let mut world = World::three().await;
    world.webhook("acme", "hook", Behaviour::default()).await;
    let (leader, follower) = (world.cluster.leader().await, world.cluster.follower().await);
    let terminal = Terminal::at(&mut world.cluster, follower);
    let api = Browser::new(world.cluster.node(follower).http_address(), "");
    terminal.runs("pushrail destinations pause hook");
    terminal.runs("pushrail keys create own --role tenant --tenant acme");
    terminal.publish("secret");
    // Cancelling a backlog at each of many destinations takes the leader several rounds.
    let more = (0..40).map(|number| {
        let api = &api;
        async move {
            let id = format!("more-{number}");
            let settings = json!({ "url": "http://127.0.0.1:9/" });
            let destination = json!({ "destination": id, "kind": "webhook", "settings": settings });
            api.ok("POST tenants/acme/destinations", destination).await;
            api.ok(&format!("POST tenants/acme/destinations/{id}:pause"), "{}")
                .await;
            api.ok(
                "POST tenants/acme/routes",
                json!({ "destination": id, "pattern": "**" }),
            )
            .await;
        }
    });
    join_all(more).await;
    terminal.publish("secret");
    has(&terminal.fails("pushrail tenants delete acme --yes"), "--cascade");

    let started = api
        .ok("DELETE tenants/acme?cascade=true&erase_payloads=true", "")
        .await;
    world.cluster.kill(leader);

    assert_eq!(started["running"], true);
    terminal
        .says(
            "pushrail tenants get acme --consistency linearizable",
            "there is no tenant",
        )
        .await;
    let changes = api.ok("GET changes?tenant=acme&page_size=1000", "").await;
    let facts: Vec<&Value> = changes["changes"]
        .as_array()
        .unwrap()
        .iter()
        .map(|one| &one["fact"])
        .collect();
    assert_eq!(facts[..3], ["tenant_removed", "expunge_done", "expunge_started"]);
    for fact in ["destination_removed", "route_removed", "deliveries_cancelled"] {
        assert_eq!(facts.iter().filter(|one| **one == fact).count(), 41, "{fact}");
    }
    assert_eq!(api.ok("GET tenants/acme/expunge", "").await["events"], 2);
    assert_eq!(terminal.runs("pushrail keys list -o name"), "");

    let again = terminal.json("pushrail tenants create acme --if-not-exists");
    assert_eq!(
        (&again["existed"], &again["tenant"]["destinations"]),
        (&json!(false), &json!(0))
    );
    has(
        &terminal.runs("pushrail tenants delete acme --cascade --erase-payloads --yes"),
        "its payloads erased",
    );
}

/// Tests that need a released binary.
mod mixed_versions {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn new_options_are_not_ignored_by_an_old_node_and_wait_for_format_3() {
        let aside = tempfile::tempdir().unwrap();
        let old = program("9aaaee1", aside.path());
        let mut world = World::of(Shape::three().nodes(1).program(&old)).await;
        let terminal = Terminal::of(&mut world);
        terminal.runs("pushrail tenants create acme; pushrail tenants create globex");

        assert_eq!(
            terminal.runs("pushrail tenants list --label plan=pro -o name"),
            ""
        );
        for line in [
            "pushrail events list --tenant acme 17",
            "pushrail events list --tenant acme --outcome failed",
            "pushrail tenants delete globex --cascade --erase-payloads --yes",
        ] {
            has(&terminal.exits(1, line), "the node is too old");
        }

        world.cluster.node(1).terminate(SOON).await;
        world.cluster.node(1).run_with(&pushrail_binary());
        world.cluster.restart(1);
        world.cluster.ready().await;
        let need_format_3 = [
            "pushrail keys create shop --role backend",
            "pushrail keys create prometheus --role metrics",
            "pushrail keys create backup --role backup",
            "pushrail keys create support --role reader --all-tenants",
            "pushrail tenants create initech --label plan=pro",
            "pushrail tenants update acme --display-name Acme",
            "pushrail tenants delete acme --cascade --yes",
        ];
        for line in need_format_3 {
            has(&terminal.exits(5, line), "format 3");
        }
        terminal.runs("pushrail tenants create acme --if-not-exists");
        terminal.runs("pushrail events list --tenant acme 17");

        terminal.runs("pushrail cluster raise-format");
        for line in need_format_3 {
            terminal.runs(line);
        }
    }
}
