//! Tests the destination type `clickhouse` against Debian's ClickHouse server. That server is an old version, so the
//! test also shows that old versions are supported.

use std::collections::BTreeSet;

use harness::clickhouse::{CREDENTIAL, ClickHouse};
use harness::cluster::Cluster;
use pushrail_api::v1;

use crate::rows::{attempts, destination, failed, publish, settled};

#[tokio::test(flavor = "multi_thread")]
async fn events_arrive_together_each_once_also_where_the_server_was_away() {
    let mut server = ClickHouse::start().await;
    server
        .ask(
            "CREATE TABLE events (event_id String, event_type String, accepted_at String, payload String) \
             ENGINE = ReplacingMergeTree ORDER BY event_id",
        )
        .await;
    let cluster = Cluster::three().await;
    let api = cluster.api(1);
    let settings = format!(r#"{{"url":"{}","table":"events"}}"#, server.url());
    destination(&api, "clickhouse", settings, CREDENTIAL).await;

    let mut published = publish(
        &api,
        (0..300).map(|number| format!(r#"{{"text":"ä \\n","number":{number}}}"#)),
    )
    .await;
    assert_eq!(settled(&api).await, (300, 0));
    let together = attempts(&api).await;
    server.down();
    published.extend(publish(&api, (0..100).map(|number| format!("again {number}"))).await);
    failed(&api, 100).await;
    server.up().await;
    assert_eq!(settled(&api).await, (400, 0));

    let exchanges: BTreeSet<&str> = together
        .iter()
        .map(|attempt| attempt.exchange.as_ref().unwrap().first_attempt.as_str())
        .collect();
    assert!(
        exchanges.len() <= 3,
        "300 events were published at once: {exchanges:?}"
    );
    let ids: BTreeSet<String> = server
        .ask("SELECT event_id FROM events FINAL")
        .await
        .lines()
        .map(str::to_owned)
        .collect();
    assert_eq!(ids, published.iter().cloned().collect());
    let payload = server
        .ask("SELECT payload FROM events FINAL WHERE payload LIKE '%:7}' FORMAT TSVRaw")
        .await;
    assert_eq!(payload, r#"{"text":"ä \\n","number":7}"#);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_that_the_table_refuses_takes_no_other_with_it() {
    let server = ClickHouse::start().await;
    server
        .ask("CREATE TABLE amounts (id String, amount UInt32, at DateTime) ENGINE = ReplacingMergeTree ORDER BY id")
        .await;
    let cluster = Cluster::three().await;
    let api = cluster.api(1);
    let columns = r#"{"id":"id","amount":"payload","at":"accepted"}"#;
    let settings = format!(
        r#"{{"url":"{}","table":"amounts","columns":{columns},"batch":{{"events":"100","wait":"2s"}}}}"#,
        server.url()
    );
    destination(&api, "clickhouse", settings, CREDENTIAL).await;

    let payloads = (0..100).map(|number| {
        if number == 42 {
            "no number".to_owned()
        } else {
            number.to_string()
        }
    });
    let published = publish(&api, payloads).await;

    assert_eq!(settled(&api).await, (99, 1));
    assert_eq!(
        server
            .ask("SELECT count(), sum(amount) FROM amounts FINAL WHERE at > now() - 600")
            .await,
        "99\t4908"
    );
    let dead = api.dead_letters_of("acme", "rows").await.unwrap();
    assert_eq!(
        (dead[0].event.as_str(), dead[0].cause()),
        (published[42].as_str(), v1::Cause::Rejected)
    );
    let attempts = attempts(&api).await;
    assert_eq!(
        attempts.len(),
        100,
        "no event used up an attempt because of another"
    );
}
