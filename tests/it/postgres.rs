//! Tests of the destination type `postgres` with a real server.

use std::collections::BTreeSet;

use harness::api_client::event;
use harness::cluster::Cluster;
use harness::postgres::{CREDENTIAL, Postgres};
use pushrail_api::v1;

use crate::rows::{attempts, destination, failed, publish, publish_events, settled};

const TABLE: &str = "CREATE TABLE events (event_id text PRIMARY KEY, event_type text NOT NULL, accepted_at timestamptz NOT NULL, \
                     payload jsonb); GRANT INSERT ON events TO pushrail; GRANT SELECT (event_id) ON events TO pushrail";

#[tokio::test(flavor = "multi_thread")]
async fn each_event_becomes_one_row_even_across_a_server_restart() {
    let mut server = Postgres::start().await;
    server.ask(TABLE);
    let cluster = Cluster::three().await;
    let api = cluster.api(1);
    let settings = format!(
        r#"{{"url":"{}","table":"events"}}"#,
        server.url("?sslmode=require")
    );
    destination(&api, "postgres", settings, CREDENTIAL).await;

    let payload = |number| format!(r#"{{"text":"ä 'quoted' \\n","number":1234567890123456789.{number}}}"#);
    let mut published = publish(&api, (0..300).map(payload)).await;
    assert_eq!(settled(&api).await, (300, 0));
    server.down();
    published.extend(publish(&api, (300..400).map(payload)).await);
    failed(&api, 1).await;
    server.up().await;
    assert_eq!(settled(&api).await, (400, 0));

    let ids: BTreeSet<String> = server
        .ask("SELECT event_id FROM events")
        .lines()
        .map(str::to_owned)
        .collect();
    assert_eq!(ids, published.into_iter().collect());
    let found = server
        .ask("SELECT payload->>'text', payload->'number' FROM events WHERE payload->>'number' LIKE '%.7'");
    assert_eq!(found, "ä 'quoted' \\n|1234567890123456789.7");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_value_fails_only_its_own_row_and_the_attempt_records_why() {
    let server = Postgres::start().await;
    server.ask(
        "CREATE SCHEMA audit; CREATE TABLE audit.amounts (id text PRIMARY KEY, amount int, \"order\" text, at timestamptz); \
         GRANT USAGE ON SCHEMA audit TO pushrail; GRANT INSERT, SELECT ON audit.amounts TO pushrail",
    );
    let cluster = Cluster::three().await;
    let api = cluster.api(1);
    let columns = r#"{"id":"id","amount":"payload","order":"attribute.order","at":"time"}"#;
    let settings = format!(
        r#"{{"url":"{}","table":"audit.amounts","columns":{columns},"batch":{{"events":100,"wait":"2s"}}}}"#,
        server.url("?sslmode=disable")
    );
    destination(&api, "postgres", settings, CREDENTIAL).await;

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

    assert_eq!(settled(&api).await, (99, 1));
    let sums =
        "SELECT count(*), sum(amount), min(\"order\"), extract(epoch FROM max(at))::int FROM audit.amounts";
    assert_eq!(server.ask(sums), "99|4908|№ 0|99");
    let dead = api.dead_letters_of("acme", "rows").await.unwrap();
    assert_eq!(
        (dead[0].event.as_str(), dead[0].cause()),
        (published[42].as_str(), v1::Cause::Rejected)
    );
    let attempts = attempts(&api).await;
    assert_eq!(attempts.len(), 100, "no event used an attempt because of another");
    let refused = attempts.iter().filter(|attempt| !attempt.refusals.is_empty());
    let refused: Vec<&v1::Refusal> = refused.map(|attempt| &attempt.refusals[0]).collect();
    assert_eq!((refused.len(), refused[0].events), (100, 100));
    let told = refused
        .iter()
        .filter(|refusal| refusal.excerpt.windows(9).any(|part| part == b"no number"));
    assert_eq!(told.count(), 1, "the response is recorded once");
}

#[tokio::test(flavor = "multi_thread")]
async fn each_type_of_event_can_have_its_table() {
    let server = Postgres::start().await;
    for table in ["on_order_paid", "on_order_sent"] {
        server.ask(&format!(
            "CREATE TABLE {table} (event_id text PRIMARY KEY, body text); GRANT INSERT, SELECT ON {table} TO pushrail"
        ));
    }
    let cluster = Cluster::three().await;
    let api = cluster.api(1);
    let settings = format!(
        r#"{{"url":"{}","table":"on_{{type}}","columns":{{"event_id":"id","body":"payload"}},"batch":{{"wait":"1s"}}}}"#,
        server.url("?sslmode=disable")
    );
    destination(&api, "postgres", settings, CREDENTIAL).await;

    let types = ["order.paid", "order.sent", "order.lost"];
    let events = (0..300).map(|number| event("acme", types[number % 3], types[number % 3]));
    publish_events(&api, events.collect()).await;

    assert_eq!(settled(&api).await, (200, 100), "order.lost has no table");
    let found = "SELECT count(*), min(body), max(body) FROM";
    assert_eq!(
        server.ask(&format!("{found} on_order_paid")),
        "100|order.paid|order.paid"
    );
    assert_eq!(
        server.ask(&format!("{found} on_order_sent")),
        "100|order.sent|order.sent"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_password_may_be_rotated_before_the_server_knows_the_new_one() {
    let server = Postgres::start().await;
    server.ask(TABLE);
    let cluster = Cluster::three().await;
    let api = cluster.api(1);
    let settings = format!(
        r#"{{"url":"{}","table":"events"}}"#,
        server.url("?sslmode=disable")
    );
    destination(&api, "postgres", settings, CREDENTIAL).await;
    let rotation = v1::RotateCredentialRequest {
        tenant: "acme".to_owned(),
        destination: "rows".to_owned(),
        credential: r#"{"user":"pushrail","password":"battery staple"}"#.to_owned(),
        ..v1::RotateCredentialRequest::default()
    };
    api.destinations().rotate_credential(rotation).await.unwrap();

    publish(&api, (0..10).map(|number: usize| number.to_string())).await;
    assert_eq!(settled(&api).await, (10, 0));
    server.ask("ALTER USER pushrail PASSWORD 'battery staple'");
    publish(&api, (10..20).map(|number: usize| number.to_string())).await;
    assert_eq!(settled(&api).await, (20, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_server_of_a_private_authority_is_trusted_by_its_certificate() {
    let server = Postgres::start().await;
    server.ask(TABLE);
    let cluster = Cluster::three().await;
    let api = cluster.api(1);
    let settings = serde_json::json!({
        "url": server.url("?sslmode=verify-full").replace("127.0.0.1", "localhost"),
        "table": "events",
        "ca_certificate": server.certificate(),
    });
    destination(&api, "postgres", settings.to_string(), CREDENTIAL).await;

    publish(&api, (0..10).map(|number: usize| number.to_string())).await;

    assert_eq!(settled(&api).await, (10, 0));
}

#[tokio::test(flavor = "multi_thread")]
async fn an_unknown_code_that_repeats_splits_the_batch_and_keeps_the_order_of_a_key() {
    let server = Postgres::start().await;
    server.ask(TABLE);
    server.ask(
        "ALTER TABLE events ADD arrival bigint GENERATED ALWAYS AS IDENTITY; \
         CREATE FUNCTION picky() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
         IF NEW.payload = '70' THEN RAISE SQLSTATE 'ZZ123'; END IF; RETURN NEW; END $$; \
         CREATE TRIGGER picky BEFORE INSERT ON events FOR EACH ROW EXECUTE FUNCTION picky()",
    );
    let cluster = Cluster::three().await;
    let api = cluster.api(1);
    let url = server.url("?sslmode=disable");
    let settings = format!(r#"{{"url":"{url}","table":"events"}}"#);
    destination(&api, "postgres", settings, CREDENTIAL).await;
    let keyed = |number: u32| v1::NewEvent {
        ordering_key: "customer 7".to_owned(),
        ..event("acme", "order.paid", number.to_string())
    };

    let events = publish_events(&api, (0..100).map(keyed).collect()).await;

    // The batch's first failure is recorded for its first event. All later failures belong to the bad event, number 70.
    failed(&api, 3).await;
    let attempts = attempts(&api).await;
    let failures = attempts.iter().filter(|attempt| attempt.failure.is_some());
    let others: Vec<_> = failures.filter(|attempt| attempt.event != events[70]).collect();
    assert_eq!(
        others.iter().map(|one| &one.event).collect::<Vec<_>>(),
        [&events[0]]
    );
    assert_eq!(server.ask("SELECT count(*) FROM events"), "70");
    server.ask("DROP TRIGGER picky ON events");
    assert_eq!(settled(&api).await, (100, 0));
    let stored = server.ask("SELECT event_id FROM events ORDER BY arrival");
    assert_eq!(stored.lines().collect::<Vec<_>>(), events);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_trigger_or_policy_affects_only_its_own_row_and_the_attempt_says_what_happened() {
    let server = Postgres::start().await;
    server.ask(TABLE);
    server.ask(
        "CREATE FUNCTION picky() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
         IF NEW.payload = '1' THEN RETURN NULL; END IF; \
         IF NEW.payload = '2' THEN PERFORM no_such_function(); END IF; RETURN NEW; END $$; \
         CREATE TRIGGER picky BEFORE INSERT ON events FOR EACH ROW EXECUTE FUNCTION picky(); \
         ALTER TABLE events ENABLE ROW LEVEL SECURITY; \
         CREATE POLICY picky ON events USING (true) WITH CHECK (payload <> '3')",
    );
    let cluster = Cluster::three().await;
    let api = cluster.api(1);
    let url = server.url("?sslmode=disable");
    destination(
        &api,
        "postgres",
        format!(r#"{{"url":"{url}","table":"events"}}"#),
        CREDENTIAL,
    )
    .await;

    let events = publish(&api, (0..20).map(|number| number.to_string())).await;

    assert_eq!(settled(&api).await, (18, 2));
    assert_eq!(server.ask("SELECT count(*) FROM events"), "17");
    let attempts = attempts(&api).await;
    let skipped = attempts
        .iter()
        .find(|attempt| attempt.event == events[1])
        .unwrap();
    assert!(skipped.detail.contains("not in the table"), "{skipped:?}");
}
