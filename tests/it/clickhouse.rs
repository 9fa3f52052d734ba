//! Tests the destination type `clickhouse` against Debian's ClickHouse server. That server is an old version, so the
//! test also shows that old versions are supported.

use std::collections::BTreeSet;

use harness::clickhouse::{CREDENTIAL, ClickHouseServer};
use harness::cluster::Cluster;
use pushrail_api::v1;

use crate::rows::{
    create_table_destination, list_attempts, publish_payloads, wait_for_failed_attempts,
    wait_for_final_counts,
};

#[tokio::test(flavor = "multi_thread")]
async fn inserts_batches_once_despite_server_outage() {
    let mut server = ClickHouseServer::start().await;
    server
        .query(
            "CREATE TABLE events (event_id String, event_type String, accepted_at String, payload String) \
             ENGINE = ReplacingMergeTree ORDER BY event_id",
        )
        .await;
    let cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    let settings = format!(r#"{{"url":"{}","table":"events"}}"#, server.url());
    create_table_destination(&api, "clickhouse", settings, CREDENTIAL).await;

    let mut published = publish_payloads(
        &api,
        (0..300).map(|number| format!(r#"{{"text":"ä \\n","number":{number}}}"#)),
    )
    .await;
    assert_eq!(wait_for_final_counts(&api).await, (300, 0));
    let together = list_attempts(&api).await;
    server.kill();
    published.extend(publish_payloads(&api, (0..100).map(|number| format!("again {number}"))).await);
    wait_for_failed_attempts(&api, 100).await;
    server.restart().await;
    assert_eq!(wait_for_final_counts(&api).await, (400, 0));

    let exchanges: BTreeSet<&str> = together
        .iter()
        .map(|attempt| attempt.exchange.as_ref().unwrap().first_attempt.as_str())
        .collect();
    assert!(
        exchanges.len() <= 3,
        "300 events were published at once: {exchanges:?}"
    );
    let ids: BTreeSet<String> = server
        .query("SELECT event_id FROM events FINAL")
        .await
        .lines()
        .map(str::to_owned)
        .collect();
    assert_eq!(ids, published.iter().cloned().collect());
    let payload = server
        .query("SELECT payload FROM events FINAL WHERE payload LIKE '%:7}' FORMAT TSVRaw")
        .await;
    assert_eq!(payload, r#"{"text":"ä \\n","number":7}"#);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_row_does_not_fail_its_batch() {
    let server = ClickHouseServer::start().await;
    server
        .query("CREATE TABLE amounts (id String, amount UInt32, at DateTime) ENGINE = ReplacingMergeTree ORDER BY id")
        .await;
    let cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    let columns = r#"{"id":"id","amount":"payload","at":"accepted"}"#;
    let settings = format!(
        r#"{{"url":"{}","table":"amounts","columns":{columns},"batch":{{"events":"100","wait":"2s"}}}}"#,
        server.url()
    );
    create_table_destination(&api, "clickhouse", settings, CREDENTIAL).await;

    let payloads = (0..100).map(|number| {
        if number == 42 {
            "no number".to_owned()
        } else {
            number.to_string()
        }
    });
    let published = publish_payloads(&api, payloads).await;

    assert_eq!(wait_for_final_counts(&api).await, (99, 1));
    assert_eq!(
        server
            .query("SELECT count(), sum(amount) FROM amounts FINAL WHERE at > now() - 600")
            .await,
        "99\t4908"
    );
    let dead = api.list_dead_letters("acme", "rows").await.unwrap();
    assert_eq!(
        (dead[0].event.as_str(), dead[0].cause()),
        (published[42].as_str(), v1::Cause::Rejected)
    );
    let attempts = list_attempts(&api).await;
    assert_eq!(
        attempts.len(),
        100,
        "no event used up an attempt because of another"
    );
}
