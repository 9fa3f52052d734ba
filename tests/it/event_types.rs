//! Tests the catalogue of event types: importing it, listing it together with a tenant's recent types, and using its
//! examples as test events.

use std::process::Command;

use harness::api_client::event;
use harness::behaviour::Behaviour;
use harness::cluster::{Cluster, Shape};
use harness::http::{get, post_json};
use harness::process::pushrail_binary;
use harness::released::program;
use serde_json::{Value, json};

use crate::terminal::{Terminal, has};
use crate::world::{SOON, World};

const OPENAPI: &str = "
openapi: 3.1.0
webhooks:
  order.paid:
    post:
      summary: An order was paid.
      requestBody:
        content:
          application/json:
            schema: { $ref: '#/components/schemas/Order' }
            example: { order: 17 }
  order.settled:
    post: { deprecated: true }
components:
  schemas:
    Order: { type: object, properties: { parent: { $ref: '#/components/schemas/Order' } } }
";

/// Runs a command, checks its exit code, and returns its JSON output.
fn run(world: &mut World, line: &str, code: i32) -> Value {
    let server = world.cluster.node(1).client_address().to_string();
    let mut command = Command::new(pushrail_binary());
    command
        .args(line.split_whitespace())
        .args(["-o", "json", "--server", &server]);
    let output = command.current_dir(world.cluster.directory()).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

fn column(rows: &Value, field: &str) -> Value {
    rows.as_array()
        .unwrap()
        .iter()
        .map(|row| row[field].clone())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn importing_again_changes_nothing_whichever_way_the_document_arrives() {
    let mut world = World::of(Shape::three().nodes(1)).await;
    let (home, http) = (world.cluster.directory(), world.cluster.http_addresses()[0]);
    std::fs::write(home.join("openapi.yaml"), OPENAPI).unwrap();
    std::fs::write(home.join("partly.yaml"), "[order.sent, not a type]").unwrap();

    let planned = run(&mut world, "event-types import openapi.yaml --dry-run", 0);
    let first = run(&mut world, "event-types import openapi.yaml", 0);
    let changes = run(&mut world, "changes list", 0)["changes"].clone();
    let listed = run(&mut world, "event-types list", 0);
    std::fs::write(home.join("list.json"), listed.to_string()).unwrap();
    let from_list = run(&mut world, "event-types import list.json", 0);
    let (status, over_http) = post_json(http, "/v1/event-types:import", OPENAPI).await.unwrap();

    assert_eq!(planned["results"], first["results"]);
    assert_eq!(
        column(&first["results"], "outcome"),
        json!(["created", "created"])
    );
    assert_eq!(
        listed["event_types"][0]["schema"]["properties"]["parent"],
        json!({ "$ref": "#" })
    );
    assert_eq!(status, 200, "{over_http}");
    for again in [from_list, serde_json::from_str(&over_http).unwrap()] {
        assert_eq!(
            column(&again["results"], "outcome"),
            json!(["unchanged", "unchanged"])
        );
    }
    assert_eq!(changes[0]["fact"], "event_type_created");
    assert_eq!(run(&mut world, "changes list", 0)["changes"], changes);
    let partly = run(&mut world, "event-types import partly.yaml", 7);
    assert_eq!(
        column(&partly["results"], "outcome"),
        json!(["skipped", "created"])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_sees_its_own_recent_types_and_can_test_only_with_registered_examples() {
    let mut world = World::of(Shape::three().nodes(1)).await;
    let http = world.cluster.http_addresses()[0];
    world.webhook("acme", "orders", Behaviour::always(200)).await;
    world.api().create_tenant("globex").await.unwrap();
    let paid = json!({ "event_type": "order.paid", "example": [{ "order": 17 }] }).to_string();
    assert_eq!(post_json(http, "/v1/event-types", &paid).await.unwrap().0, 200);
    for (tenant, event_type) in [("acme", "invoice.sent"), ("globex", "secret.plan")] {
        world
            .api()
            .publish(event(tenant, event_type, "{}"))
            .await
            .unwrap();
    }

    let (_, listed) = get(http, "/v1/tenants/acme/event-types?brief=true")
        .await
        .unwrap();
    let test = "destinations test orders --tenant acme --type";
    let with_example = run(&mut world, &format!("{test} order.paid --example"), 0);
    let without = run(&mut world, &format!("{test} order.paid"), 0);

    let listed = &serde_json::from_str::<Value>(&listed).unwrap()["event_types"];
    assert_eq!(
        column(listed, "event_type"),
        json!(["invoice.sent", "order.paid"])
    );
    assert_eq!(column(listed, "registered"), json!([false, true]));
    assert_eq!(column(listed, "example"), json!([null, null]));
    assert_eq!(with_example["request"]["body"], r#"[{"order":17}]"#);
    assert!(
        without["request"]["body"]
            .as_str()
            .unwrap()
            .contains("pushrail.test")
    );
    run(&mut world, &format!("{test} invoice.sent --example"), 2);
    let updated = run(
        &mut world,
        "event-types update order.paid --no-example --deprecated",
        0,
    );
    assert_eq!(updated["event_type"]["deprecated"], true);
    run(&mut world, &format!("{test} order.paid --example"), 2);
    run(&mut world, "event-types delete order.paid --yes", 0);
    run(&mut world, "event-types get order.paid", 3);

    // A type that is not registered is offered only while it is among the tenant's newest 1,000 events.
    let terminal = Terminal::of(&mut world);
    for (events, expected) in [(999, "invoice.sent\nuser.made"), (1, "user.made")] {
        terminal.runs(&format!(
            r#"seq {events} | sed 's/.*/{{"type":"user.made","data":&}}/' | pushrail publish --batch-file -"#
        ));
        let listed = terminal.runs("pushrail event-types list --tenant acme -o name");
        assert_eq!(listed.trim(), expected);
    }
}

/// Tests that need a released binary.
mod mixed_versions {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn the_catalogue_waits_for_data_format_3() {
        let aside = tempfile::tempdir().unwrap();
        let old = program("9aaaee1", aside.path());
        let mut cluster = Cluster::start(Shape::three().nodes(1).program(&old)).await;
        cluster.api(1).create_tenant("acme").await.unwrap();
        let terminal = Terminal::at(&mut cluster, 1);
        std::fs::write(terminal.home.join("list.yaml"), "[order.sent]").unwrap();
        let changes = [
            "pushrail event-types create order.paid",
            "pushrail event-types import list.yaml",
        ];
        let example = terminal.fails("pushrail destinations test absent --type order.paid --example");
        has(&example, "catalogue of event types");

        cluster.node(1).terminate(SOON).await;
        cluster.node(1).run_with(&pushrail_binary());
        cluster.restart(1);
        cluster.ready().await;

        terminal.runs("pushrail event-types list");
        for change in changes {
            has(&terminal.exits(5, change), "needs data format 3");
        }
        assert_eq!(cluster.api(1).raise_format().await.unwrap(), 3);
        for change in changes {
            terminal.runs(change);
        }
    }
}
