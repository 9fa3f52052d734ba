//! Tests that a batch ends early if a transform or its columns make it larger than its payloads.

use harness::api_client::event;
use harness::cluster::{Cluster, ClusterOptions};
use harness::postgres::{CREDENTIAL, PostgresServer};
use pushrail_api::v1;
use serde_json::json;

use crate::rows::{list_attempts, publish_events, wait_for_final_counts};

#[tokio::test(flavor = "multi_thread")]
async fn grown_batches_are_split_in_order_without_attempts() {
    let server = PostgresServer::start().await;
    let names: Vec<String> = (0..31).map(|number| format!("c{number}")).collect();
    server.query(&format!(
        "CREATE UNLOGGED TABLE wide (n int GENERATED ALWAYS AS IDENTITY, id text PRIMARY KEY, {} text); \
         GRANT INSERT, SELECT ON wide TO pushrail",
        names.join(" text, ")
    ));
    let cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let api = cluster.api(1);
    let mut columns = json!({"id": "id"});
    names
        .iter()
        .for_each(|name| columns[name] = "payload.mapped".into());
    let batch = json!({"bytes": "700KiB", "wait": "1ms"});
    let url = server.url("?sslmode=require");
    let request = v1::CreateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "rows".to_owned(),
        kind: "postgres".to_owned(),
        settings: json!({"url": url, "table": "wide", "columns": columns, "batch": batch}).to_string(),
        credential: CREDENTIAL.to_owned(),
        transform: "({[data.field]: 'x'.repeat(data.size)})".to_owned(),
        ..Default::default()
    };
    api.create_tenant("acme").await.unwrap();
    api.destinations().create(request).await.unwrap();
    api.create_route("acme", "**", "rows").await.unwrap();
    let batches: [&[(&str, usize)]; 4] = [
        // A third result would exceed `batch.bytes`.
        &[("other", 300_000), ("other", 300_000)],
        // The next result is within `batch.bytes`, but the rows would exceed their limit.
        &[("mapped", 280_000)],
        &[("mapped", 280_000)],
        // This event needs more memory than any batch may reserve.
        &[("mapped", 700_000)],
    ];

    let events = batches.concat().into_iter().map(|(field, size)| v1::NewEvent {
        ordering_key: "key".to_owned(),
        ..event(
            "acme",
            "order.paid",
            json!({"field": field, "size": size}).to_string(),
        )
    });
    let published = publish_events(&api, events.collect()).await;

    assert_eq!(wait_for_final_counts(&api).await, (5, 0));
    assert_eq!(list_attempts(&api).await.len(), 5);
    assert_eq!(
        server.query("SELECT id FROM wide ORDER BY n"),
        published.join("\n")
    );
    let statements =
        server.query("SELECT count(*), sum(length(c30)) FROM wide GROUP BY xmin::text ORDER BY min(n)");
    assert_eq!(statements, "2|\n1|280000\n1|280000\n1|700000");
}
