//! Tests the catalogue of event types: importing it, listing it together with a tenant's recent types, and using its
//! examples as test events.

use std::process::Command;

use harness::api_client::event;
use harness::cluster::{Cluster, ClusterOptions};
use harness::http::{get, post_json};
use harness::process::pushrail_binary;
use harness::released::unpack_binary;
use harness::response_script::ResponseScript;
use serde_json::{Value, json};

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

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
fn run_cli_json(env: &mut TestEnv, line: &str, code: i32) -> Value {
    let server = env.cluster.node(1).client_address().to_string();
    let mut command = Command::new(pushrail_binary());
    command
        .args(line.split_whitespace())
        .args(["-o", "json", "--server", &server]);
    let output = command.current_dir(env.cluster.directory()).output().unwrap();
    assert_eq!(output.status.code(), Some(code), "{line}: {output:?}");
    serde_json::from_slice(&output.stdout).unwrap_or_default()
}

fn field_values(rows: &Value, field: &str) -> Value {
    rows.as_array()
        .unwrap()
        .iter()
        .map(|row| row[field].clone())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn import_is_idempotent_over_cli_and_http() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let home = env.cluster.directory();
    let http = env.cluster.http_addresses()[0];
    std::fs::write(home.join("openapi.yaml"), OPENAPI).unwrap();
    std::fs::write(home.join("partly.yaml"), "[order.sent, not a type]").unwrap();

    let planned = run_cli_json(&mut env, "event-types import openapi.yaml --dry-run", 0);
    let first = run_cli_json(&mut env, "event-types import openapi.yaml", 0);
    let changes = run_cli_json(&mut env, "changes list", 0)["changes"].clone();
    let listed = run_cli_json(&mut env, "event-types list", 0);
    std::fs::write(home.join("list.json"), listed.to_string()).unwrap();
    let from_list = run_cli_json(&mut env, "event-types import list.json", 0);
    let (status, over_http) = post_json(http, "/v1/event-types:import", OPENAPI).await.unwrap();

    assert_eq!(planned["results"], first["results"]);
    assert_eq!(
        field_values(&first["results"], "outcome"),
        json!(["created", "created"])
    );
    assert_eq!(
        listed["event_types"][0]["schema"]["properties"]["parent"],
        json!({ "$ref": "#" })
    );
    assert_eq!(status, 200, "{over_http}");
    for again in [from_list, serde_json::from_str(&over_http).unwrap()] {
        assert_eq!(
            field_values(&again["results"], "outcome"),
            json!(["unchanged", "unchanged"])
        );
    }
    assert_eq!(changes[0]["fact"], "event_type_created");
    assert_eq!(run_cli_json(&mut env, "changes list", 0)["changes"], changes);
    let partly = run_cli_json(&mut env, "event-types import partly.yaml", 7);
    assert_eq!(
        field_values(&partly["results"], "outcome"),
        json!(["skipped", "created"])
    );

    let terminal = CliTerminal::new(&mut env);
    let schema = json!({ "properties": { "type": { "enum": ["batch.done"] }, "id": { "example": 7 } } });
    let body = json!({ "content": { "application/json": { "schema": schema } } });
    let document = json!({ "webhooks": { "batch_done": { "post": { "requestBody": body } } } });
    std::fs::write(home.join("batch.json"), document.to_string()).unwrap();
    let import = "pushrail event-types import batch.json";
    let warning = terminal.run_ok(&format!("{import} 2>&1 >/dev/null"));
    assert_contains(&warning, "batch_done: its schema names the type `batch.done`");
    let renamed = terminal.run_expecting_code(0, &format!("{import} --names-from-schema"));
    assert_contains(&renamed, "`batch_done` is still registered");
    let stored = terminal.run_json("pushrail event-types get batch.done");
    assert_eq!(
        stored["event_type"]["example"],
        json!({ "id": 7, "type": "batch.done" })
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn tenant_lists_own_types_and_tests_with_examples() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let http = env.cluster.http_addresses()[0];
    env.create_webhook("acme", "orders", ResponseScript::always(200))
        .await;
    env.api().create_tenant("globex").await.unwrap();
    let paid = json!({ "event_type": "order.paid", "example": [{ "order": 17 }] }).to_string();
    assert_eq!(post_json(http, "/v1/event-types", &paid).await.unwrap().0, 200);
    for (tenant, event_type) in [("acme", "invoice.sent"), ("globex", "secret.plan")] {
        env.api().publish(event(tenant, event_type, "{}")).await.unwrap();
    }

    let (_, listed) = get(http, "/v1/tenants/acme/event-types?brief=true")
        .await
        .unwrap();
    let test = "destinations test orders --tenant acme --type";
    let with_example = run_cli_json(&mut env, &format!("{test} order.paid --example"), 0);
    let without = run_cli_json(&mut env, &format!("{test} order.paid"), 0);

    let listed = &serde_json::from_str::<Value>(&listed).unwrap()["event_types"];
    assert_eq!(
        field_values(listed, "event_type"),
        json!(["invoice.sent", "order.paid"])
    );
    assert_eq!(field_values(listed, "registered"), json!([false, true]));
    assert_eq!(field_values(listed, "example"), json!([null, null]));
    assert_eq!(with_example["request"]["body"], r#"[{"order":17}]"#);
    assert!(
        without["request"]["body"]
            .as_str()
            .unwrap()
            .contains("pushrail.test")
    );
    run_cli_json(&mut env, &format!("{test} invoice.sent --example"), 2);
    let updated = run_cli_json(
        &mut env,
        "event-types update order.paid --no-example --deprecated",
        0,
    );
    assert_eq!(updated["event_type"]["deprecated"], true);
    run_cli_json(&mut env, &format!("{test} order.paid --example"), 2);
    run_cli_json(&mut env, "event-types delete order.paid --yes", 0);
    run_cli_json(&mut env, "event-types get order.paid", 3);

    // A type that is not registered is offered only while it is among the tenant's newest 1,000 events.
    let terminal = CliTerminal::new(&mut env);
    for (events, expected) in [(999, "invoice.sent\nuser.made"), (1, "user.made")] {
        terminal.run_ok(&format!(
            r#"seq {events} | sed 's/.*/{{"type":"user.made","data":&}}/' | pushrail publish --batch-file -"#
        ));
        let listed = terminal.run_ok("pushrail event-types list --tenant acme -o name");
        assert_eq!(listed.trim(), expected);
    }
}

/// Tests that need a released binary.
mod mixed_versions {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    async fn event_type_catalogue_requires_format_3() {
        let scratch_dir = tempfile::tempdir().unwrap();
        let old = unpack_binary("9aaaee1", scratch_dir.path());
        let mut cluster =
            Cluster::start(ClusterOptions::three_nodes().with_nodes(1).with_program(&old)).await;
        cluster.api(1).create_tenant("acme").await.unwrap();
        let terminal = CliTerminal::for_node(&mut cluster, 1);
        std::fs::write(terminal.home.join("list.yaml"), "[order.sent]").unwrap();
        let changes = [
            "pushrail event-types create order.paid",
            "pushrail event-types import list.yaml",
        ];
        let example = terminal.run_failing("pushrail destinations test absent --type order.paid --example");
        assert_contains(&example, "catalogue of event types");

        cluster.node(1).terminate(WAIT_TIMEOUT).await;
        cluster.node(1).set_program(&pushrail_binary());
        cluster.restart(1);
        cluster.wait_until_ready().await;

        terminal.run_ok("pushrail event-types list");
        for change in changes {
            assert_contains(&terminal.run_expecting_code(5, change), "needs data format 3");
        }
        cluster.api(1).raise_format().await.unwrap();
        for change in changes {
            terminal.run_ok(change);
        }
    }
}
