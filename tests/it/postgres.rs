//! Tests of the destination type `postgres` with a real server.

use std::collections::BTreeSet;

use harness::api_client::event;
use harness::cluster::Cluster;
use harness::postgres::{CREDENTIAL, PostgresServer};
use pushrail_api::v1;

use crate::rows::{
    create_table_destination, list_attempts, publish_events, publish_payloads, wait_for_failed_attempts,
    wait_for_final_counts,
};

const TABLE: &str = "CREATE TABLE events (event_id text PRIMARY KEY, event_type text NOT NULL, accepted_at timestamptz NOT NULL, \
                     payload jsonb); GRANT INSERT ON events TO pushrail; GRANT SELECT (event_id) ON events TO pushrail";

#[tokio::test(flavor = "multi_thread")]
async fn one_row_per_event_across_server_restart() {
    let mut server = PostgresServer::start().await;
    server.query(TABLE);
    let cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    let settings = format!(
        r#"{{"url":"{}","table":"events"}}"#,
        server.url("?sslmode=require")
    );
    create_table_destination(&api, "postgres", settings, CREDENTIAL).await;

    let payload = |number| format!(r#"{{"text":"ä 'quoted' \\n","number":1234567890123456789.{number}}}"#);
    let mut published = publish_payloads(&api, (0..300).map(payload)).await;
    assert_eq!(wait_for_final_counts(&api).await, (300, 0));
    server.kill();
    published.extend(publish_payloads(&api, (300..400).map(payload)).await);
    wait_for_failed_attempts(&api, 1).await;
    server.restart().await;
    assert_eq!(wait_for_final_counts(&api).await, (400, 0));

    let ids: BTreeSet<String> = server
        .query("SELECT event_id FROM events")
        .lines()
        .map(str::to_owned)
        .collect();
    assert_eq!(ids, published.into_iter().collect());
    let found = server
        .query("SELECT payload->>'text', payload->'number' FROM events WHERE payload->>'number' LIKE '%.7'");
    assert_eq!(found, "ä 'quoted' \\n|1234567890123456789.7");
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_value_fails_only_its_own_row() {
    let server = PostgresServer::start().await;
    server.query(
        "CREATE SCHEMA audit; CREATE TABLE audit.amounts (id text PRIMARY KEY, amount int, \"order\" text, at timestamptz); \
         GRANT USAGE ON SCHEMA audit TO pushrail; GRANT INSERT, SELECT ON audit.amounts TO pushrail",
    );
    let cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    let columns = r#"{"id":"id","amount":"payload","order":"attribute.order","at":"time"}"#;
    let settings = format!(
        r#"{{"url":"{}","table":"audit.amounts","columns":{columns},"batch":{{"events":100,"wait":"2s"}}}}"#,
        server.url("?sslmode=disable")
    );
    create_table_destination(&api, "postgres", settings, CREDENTIAL).await;

    let events = (0..100).map(|number| v1::NewEvent {
        attributes: [("order".to_owned(), format!("№ {number}"))].into(),
        time: Some(prost_types::Timestamp {
            seconds: number,
            nanos: 0,
        }),
        ..event(
            "acme",
            "order.paid",
            if number == 42 {
                "no number".to_owned()
            } else {
                number.to_string()
            },
        )
    });
    let published = publish_events(&api, events.collect()).await;

    assert_eq!(wait_for_final_counts(&api).await, (99, 1));
    let sums =
        "SELECT count(*), sum(amount), min(\"order\"), extract(epoch FROM max(at))::int FROM audit.amounts";
    assert_eq!(server.query(sums), "99|4908|№ 0|99");
    let dead = api.list_dead_letters("acme", "rows").await.unwrap();
    assert_eq!(
        (dead[0].event.as_str(), dead[0].cause()),
        (published[42].as_str(), v1::Cause::Rejected)
    );
    let attempts = list_attempts(&api).await;
    assert_eq!(attempts.len(), 100, "no event used an attempt because of another");
    let rejected = attempts.iter().filter(|attempt| !attempt.refusals.is_empty());
    let rejected: Vec<&v1::Refusal> = rejected.map(|attempt| &attempt.refusals[0]).collect();
    assert_eq!((rejected.len(), rejected[0].events), (100, 100));
    let reported = rejected
        .iter()
        .filter(|rejection| rejection.excerpt.windows(9).any(|part| part == b"no number"));
    assert_eq!(reported.count(), 1, "the response is recorded once");
}

#[tokio::test(flavor = "multi_thread")]
async fn unconvertible_events_are_not_shown_as_requests() {
    let server = PostgresServer::start().await;
    server.query(
        "CREATE DOMAIN positive int CHECK (VALUE > 0); \
         CREATE TABLE t (id text PRIMARY KEY, n positive); GRANT ALL ON t TO pushrail",
    );
    let cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    let settings = format!(
        r#"{{"url":"{}","table":"t","columns":{{"id":"id","n":"payload.n"}}}}"#,
        server.url("?sslmode=disable")
    );
    create_table_destination(&api, "postgres", settings, CREDENTIAL).await;

    // Only the server can reject the last value.
    let payloads = ["[]", "NaN", "1", "0"].map(|value| format!(r#"{{"n":{value}}}"#));
    let published = publish_payloads(&api, payloads).await;

    assert_eq!(wait_for_final_counts(&api).await, (1, 3));
    let unsent = &published[..2];
    for attempt in list_attempts(&api).await {
        assert_eq!(attempt.not_sent, unsent.contains(&attempt.event), "{attempt:?}");
        assert!(!attempt.not_sent || (attempt.refusals.is_empty() && attempt.exchange.is_none()));
    }
    for letter in api.list_dead_letters("acme", "rows").await.unwrap() {
        assert_eq!(letter.not_sent, unsent.contains(&letter.event), "{letter:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn dead_letters_name_mislabeled_json_and_nul() {
    const FORM: &str = "application/x-www-form-urlencoded";
    let server = PostgresServer::start().await;
    server.query("CREATE TABLE t (id text PRIMARY KEY, s text, doc jsonb); GRANT ALL ON t TO pushrail");
    let cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    let columns = r#"{"id":"id","s":"payload.s","doc":"payload.doc"}"#;
    let url = server.url("?sslmode=disable");
    let settings = format!(r#"{{"url":"{url}","table":"t","columns":{columns}}}"#);
    create_table_destination(&api, "postgres", settings, CREDENTIAL).await;
    let with_charset = format!("{FORM}; charset=UTF-8");
    let cases = [
        (FORM, r#"{"s":"new",}"#, "not valid JSON"),
        (with_charset.as_str(), "\u{feff} [1,", "not valid JSON"),
        ("application/json", r#"{"s":"\u0000"}"#, "NUL character"),
        ("application/json", r#"{"doc":["\u0000"]}"#, "NUL character"),
        (FORM, "s=new", ""),
        ("text/plain", "[info] started", ""),
    ];

    let events = cases.map(|(content_type, payload, _)| v1::NewEvent {
        content_type: content_type.to_owned(),
        ..event("acme", "order.paid", payload)
    });
    let published = publish_events(&api, events.into()).await;

    assert_eq!(wait_for_final_counts(&api).await, (2, 4));
    let letters = api.list_dead_letters("acme", "rows").await.unwrap();
    for (id, (.., expected)) in published.iter().zip(cases).take(4) {
        let letter = letters.iter().find(|letter| letter.event == *id).unwrap();
        assert!(letter.detail.contains(expected), "{letter:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn transform_does_not_hide_invalid_json() {
    let server = PostgresServer::start().await;
    server.query(
        "CREATE TABLE t (id text PRIMARY KEY, n int, doc jsonb, raw text); GRANT ALL ON t TO pushrail",
    );
    let cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    let columns = r#"{"id":"id","n":"payload.n","doc":"payload","raw":"payload"}"#;
    let url = server.url("?sslmode=disable");
    let settings = format!(r#"{{"url":"{url}","table":"t","columns":{columns}}}"#);
    create_table_destination(&api, "postgres", settings, CREDENTIAL).await;
    let with_bom = |value| format!("\u{feff}{{\"n\":{value}}}");
    publish_payloads(&api, [with_bom("1")]).await;
    assert_eq!(wait_for_final_counts(&api).await, (1, 0));
    let request = v1::UpdateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "rows".to_owned(),
        version: api.destination("acme", "rows").await.unwrap().version,
        transform: Some("({...data, seen: true})".to_owned()),
        ..Default::default()
    };
    api.destinations().update(request).await.unwrap();

    publish_payloads(&api, ["2", r#"3,"confidential":NaN"#].map(with_bom)).await;

    assert_eq!(wait_for_final_counts(&api).await, (2, 1));
    let rows = server.query("SELECT n, doc->'n', doc->'seen', raw LIKE '{%' FROM t ORDER BY n");
    assert_eq!(rows, "1|1||f\n2|2|true|t");
    let attempts = format!("{:?}", list_attempts(&api).await);
    assert!(
        attempts.contains("not valid JSON") && !attempts.contains("confidential"),
        "{attempts}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn event_types_can_use_separate_tables() {
    let server = PostgresServer::start().await;
    for table in ["on_order_paid", "on_order_sent"] {
        server.query(&format!(
            "CREATE TABLE {table} (event_id text PRIMARY KEY, body text); GRANT INSERT, SELECT ON {table} TO pushrail"
        ));
    }
    let cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    let settings = format!(
        r#"{{"url":"{}","table":"on_{{type}}","columns":{{"event_id":"id","body":"payload"}},"batch":{{"wait":"1s"}}}}"#,
        server.url("?sslmode=disable")
    );
    create_table_destination(&api, "postgres", settings, CREDENTIAL).await;

    let types = ["order.paid", "order.sent", "order.lost"];
    let events = (0..300).map(|number| event("acme", types[number % 3], types[number % 3]));
    publish_events(&api, events.collect()).await;

    assert_eq!(
        wait_for_final_counts(&api).await,
        (200, 100),
        "order.lost has no table"
    );
    let found = "SELECT count(*), min(body), max(body) FROM";
    assert_eq!(
        server.query(&format!("{found} on_order_paid")),
        "100|order.paid|order.paid"
    );
    assert_eq!(
        server.query(&format!("{found} on_order_sent")),
        "100|order.sent|order.sent"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn password_can_be_rotated_ahead_of_server() {
    let server = PostgresServer::start().await;
    server.query(TABLE);
    let cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    let settings = format!(
        r#"{{"url":"{}","table":"events"}}"#,
        server.url("?sslmode=disable")
    );
    create_table_destination(&api, "postgres", settings, CREDENTIAL).await;
    let rotation = v1::RotateCredentialRequest {
        tenant: "acme".to_owned(),
        destination: "rows".to_owned(),
        credential: r#"{"user":"pushrail","password":"battery staple"}"#.to_owned(),
        ..v1::RotateCredentialRequest::default()
    };
    api.destinations().rotate_credential(rotation).await.unwrap();

    publish_payloads(&api, (0..10).map(|number: usize| number.to_string())).await;
    assert_eq!(wait_for_final_counts(&api).await, (10, 0));
    server.query("ALTER USER pushrail PASSWORD 'battery staple'");
    publish_payloads(&api, (10..20).map(|number: usize| number.to_string())).await;
    assert_eq!(wait_for_final_counts(&api).await, (20, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn trusts_server_through_configured_private_ca() {
    let server = PostgresServer::start().await;
    server.query(TABLE);
    let cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    let settings = serde_json::json!({
        "url": server.url("?sslmode=verify-full").replace("127.0.0.1", "localhost"),
        "table": "events",
        "ca_certificate": server.certificate(),
    });
    create_table_destination(&api, "postgres", settings.to_string(), CREDENTIAL).await;

    publish_payloads(&api, (0..10).map(|number: usize| number.to_string())).await;

    assert_eq!(wait_for_final_counts(&api).await, (10, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_unknown_error_splits_batch_in_order() {
    let server = PostgresServer::start().await;
    server.query(TABLE);
    server.query(
        "ALTER TABLE events ADD arrival bigint GENERATED ALWAYS AS IDENTITY; \
         CREATE FUNCTION picky() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
         IF NEW.payload = '70' THEN RAISE SQLSTATE 'ZZ123'; END IF; RETURN NEW; END $$; \
         CREATE TRIGGER picky BEFORE INSERT ON events FOR EACH ROW EXECUTE FUNCTION picky()",
    );
    let cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    let url = server.url("?sslmode=disable");
    let settings = format!(r#"{{"url":"{url}","table":"events"}}"#);
    create_table_destination(&api, "postgres", settings, CREDENTIAL).await;
    let keyed = |number: u32| v1::NewEvent {
        ordering_key: "customer 7".to_owned(),
        ..event("acme", "order.paid", number.to_string())
    };

    let events = publish_events(&api, (0..100).map(keyed).collect()).await;

    // The batch's first failure is recorded for its first event. All later failures belong to the bad event, number 70.
    wait_for_failed_attempts(&api, 3).await;
    let attempts = list_attempts(&api).await;
    let failures = attempts.iter().filter(|attempt| attempt.failure.is_some());
    let others: Vec<_> = failures.filter(|attempt| attempt.event != events[70]).collect();
    assert_eq!(
        others.iter().map(|other| &other.event).collect::<Vec<_>>(),
        [&events[0]]
    );
    assert_eq!(server.query("SELECT count(*) FROM events"), "70");
    server.query("DROP TRIGGER picky ON events");
    assert_eq!(wait_for_final_counts(&api).await, (100, 0));
    let stored = server.query("SELECT event_id FROM events ORDER BY arrival");
    assert_eq!(stored.lines().collect::<Vec<_>>(), events);
}

#[tokio::test(flavor = "multi_thread")]
async fn trigger_or_policy_affects_only_its_own_row() {
    let server = PostgresServer::start().await;
    server.query(TABLE);
    server.query(
        "CREATE FUNCTION picky() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
         IF NEW.payload = '1' THEN RETURN NULL; END IF; \
         IF NEW.payload = '2' THEN PERFORM no_such_function(); END IF; RETURN NEW; END $$; \
         CREATE TRIGGER picky BEFORE INSERT ON events FOR EACH ROW EXECUTE FUNCTION picky(); \
         ALTER TABLE events ENABLE ROW LEVEL SECURITY; \
         CREATE POLICY picky ON events USING (true) WITH CHECK (payload <> '3')",
    );
    let cluster = Cluster::start_three_nodes().await;
    let api = cluster.api(1);
    let url = server.url("?sslmode=disable");
    create_table_destination(
        &api,
        "postgres",
        format!(r#"{{"url":"{url}","table":"events"}}"#),
        CREDENTIAL,
    )
    .await;

    let events = publish_payloads(&api, (0..20).map(|number| number.to_string())).await;

    assert_eq!(wait_for_final_counts(&api).await, (18, 2));
    assert_eq!(server.query("SELECT count(*) FROM events"), "17");
    let attempts = list_attempts(&api).await;
    let skipped = attempts
        .iter()
        .find(|attempt| attempt.event == events[1])
        .unwrap();
    assert!(skipped.detail.contains("not in the table"), "{skipped:?}");
}
