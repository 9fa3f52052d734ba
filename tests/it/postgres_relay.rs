//! Tests of `pushrail relay postgres` with a real server and a real cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use harness::cluster::{Cluster, Shape};
use harness::eventually::eventually;
use harness::postgres::Postgres;
use harness::process::Signal;
use harness::relay::{Relay, create_outbox};
use tokio::time::MissedTickBehavior;
use tokio_postgres::{Client, Error, NoTls};
use tokio_util::sync::CancellationToken;

use crate::terminal::{Terminal, has};
use crate::world::SOON;

const INSERT: &str = "INSERT INTO pushrail_outbox (tenant, type, payload, ordering_key, attributes)";

#[tokio::test(flavor = "multi_thread")]
async fn each_committed_row_becomes_one_event_while_relay_database_and_leader_are_killed() {
    let mut server = Postgres::start().await;
    create_outbox(&server);
    server.ask("CREATE TABLE orders (id uuid, sequence bigint, ordering_key text)");
    server.ask(
        "CREATE FUNCTION block() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
         PERFORM pg_advisory_xact_lock(1); RETURN OLD; END $$; \
         CREATE TRIGGER block BEFORE DELETE ON pushrail_outbox FOR EACH ROW EXECUTE FUNCTION block()",
    );
    let mut cluster = Cluster::three().await;
    cluster.api(1).create_tenant("acme").await.unwrap();
    let first = Relay::start(&server, &mut cluster, "");
    first.reports(200, "active").await;
    let second = Relay::start(&server, &mut cluster, "");
    second.reports(200, "standby").await;
    let (url, stop) = (server.url("?user=postgres"), CancellationToken::new());
    let writers = ["a", "b"].map(|name| tokio::spawn(write(url.clone(), name, stop.clone())));

    // This transaction takes an early sequence number, and commits after later rows have been published and deleted.
    let late = connect(&url).await.unwrap();
    late.batch_execute(&begin_order("NULL")).await.unwrap();
    progresses(&server).await;
    second.measures("published_total", |rows| rows == 0.0).await;
    late.batch_execute("COMMIT").await.unwrap();
    drop(first);
    second.reports(200, "active").await;
    progresses(&server).await;

    server.down();
    second.reports(503, "cannot use the outbox table").await;
    server.up().await;
    second.reports(200, "active").await;
    progresses(&server).await;

    let leader = cluster.leader().await;
    cluster.kill(leader);
    progresses(&server).await;
    cluster.kill_all();
    second.reports(503, "cannot publish to the cluster").await;
    for id in cluster.ids() {
        cluster.restart(id);
    }
    progresses(&server).await;

    // The trigger `block` stops the next deletion, so that this relay is killed between an acknowledgement and its deletion.
    let blocker = connect(&url).await.unwrap();
    blocker.batch_execute("SELECT pg_advisory_lock(1)").await.unwrap();
    let blocked = "FROM pg_stat_activity WHERE wait_event = 'advisory'";
    returns(&server, &format!("SELECT count(*) {blocked}"), "1").await;
    drop(second);
    server.ask(&format!("SELECT pg_terminate_backend(pid, 5000) {blocked}"));
    drop(blocker);
    let mut third = Relay::start(&server, &mut cluster, "");
    stop.cancel();
    for writer in writers {
        writer.await.unwrap();
    }
    returns(&server, "SELECT count(*) FROM pushrail_outbox", "0").await;

    let events = idempotency_keys(&Terminal::at(&mut cluster, 1), "acme");
    let orders = server.ask("SELECT id, sequence, ordering_key FROM orders");
    let mut committed = BTreeMap::new();
    for line in orders.lines() {
        let columns: Vec<&str> = line.split('|').collect();
        committed.insert(columns[0], (columns[1].parse::<i64>().unwrap(), columns[2]));
    }
    assert_eq!(events.len(), committed.len());
    let published: BTreeSet<&str> = events.iter().map(String::as_str).collect();
    assert_eq!(published, committed.keys().copied().collect::<BTreeSet<_>>());
    let mut latest = BTreeMap::new();
    for id in &events {
        let (sequence, key) = committed[id.as_str()];
        let previous = latest.insert(key, sequence);
        assert!(
            key.is_empty() || previous < Some(sequence),
            "{key}: {sequence} after {previous:?}"
        );
    }
    third.process.signal(Signal::Term);
    assert!(third.process.wait_for_exit(SOON).await.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rejected_row_keeps_its_error_and_a_held_tenant_delays_no_other() {
    let server = Postgres::start().await;
    create_outbox(&server);
    let mut cluster = Cluster::start(Shape::three().nodes(1)).await;
    let terminal = Terminal::at(&mut cluster, 1);
    terminal.runs("pushrail tenants create acme");
    terminal.runs("pushrail tenants create slow --max-events-per-second 1; pushrail tenants create busy");
    // An unknown tenant, a tenant over its quota and one ordering key each have more rows than a round. All of them
    // come before the rows of `acme`.
    server.ask(&format!(
        "{INSERT} SELECT 'later', 'order.paid', '1', NULL, NULL FROM generate_series(1, 2100); \
         {INSERT} SELECT 'slow', 'order.paid', '1', NULL, NULL FROM generate_series(1, 20000); \
         {INSERT} SELECT 'busy', 'order.paid', '1', 'hot', NULL FROM generate_series(1, 20000); \
         {INSERT} VALUES ('acme', 'not a type', '1', 'k', NULL), \
         ('acme', 'order.paid', '1', 'k', '{{\"order\": 17}}'), \
         ('acme', 'order.paid', repeat('1', 3000000), 'k', NULL), \
         ('acme', 'order.paid', '{{\"b\": 1.50,  \"a\": \"ä\"}}', 'k', '{{\"order\": \"17\"}}')"
    ));
    let id = server.ask("SELECT id FROM pushrail_outbox ORDER BY sequence DESC LIMIT 1");

    let relay = Relay::start(&server, &mut cluster, "");

    let count = "SELECT count(*) FROM pushrail_outbox WHERE";
    returns(
        &server,
        &format!("{count} tenant = 'acme' AND error IS NULL"),
        "0",
    )
    .await;
    let errors = server.ask("SELECT error FROM pushrail_outbox WHERE error IS NOT NULL ORDER BY sequence");
    let errors: Vec<&str> = errors.lines().collect();
    assert_eq!(errors.len(), 3, "{errors:?}");
    has(errors[0], "event_type");
    has(errors[1], "`order` must be a string");
    has(errors[2], "at most 2097152 bytes");
    let event = terminal.runs("pushrail events list --attribute order=17 --consistency linearizable -o name");
    has(&terminal.runs(&format!("pushrail events explain {event}")), &id);
    has(
        &terminal.runs(&format!("pushrail events get {event}")),
        r#"{"b": 1.50,  "a": "ä"}"#,
    );
    relay.measures("rejected_rows", |rows| rows == 3.0).await;
    relay.measures("oldest_row_age_seconds", |age| age > 1.0).await;
    relay.reports(200, "active").await;
    assert_eq!(server.ask(&format!("{count} tenant = 'later'")), "2100");
    for tenant in ["slow", "busy"] {
        let waiting = server.ask(&format!("{count} tenant = '{tenant}' AND error IS NULL"));
        assert!(waiting.parse::<u32>().unwrap() > 2_000, "{tenant}: {waiting}");
    }

    terminal.runs("pushrail tenants create later");
    server.ask("UPDATE pushrail_outbox SET type = 'order.paid', error = NULL WHERE type = 'not a type'");
    returns(&server, &format!("{count} tenant IN ('acme', 'later')"), "2").await;
    assert_eq!(idempotency_keys(&terminal, "acme").len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_relay_that_cannot_delete_rows_publishes_nothing() {
    let server = Postgres::start().await;
    create_outbox(&server);
    server.ask("REVOKE DELETE ON pushrail_outbox FROM pushrail");
    server.ask(&format!(
        "{INSERT} VALUES ('acme', 'order.paid', '1', NULL, NULL)"
    ));
    let mut cluster = Cluster::start(Shape::three().nodes(1)).await;
    let terminal = Terminal::at(&mut cluster, 1);
    terminal.runs("pushrail tenants create acme");

    let relay = Relay::start(&server, &mut cluster, "");

    relay.reports(503, "cannot use the outbox table").await;
    assert!(idempotency_keys(&terminal, "acme").is_empty());
    server.ask("GRANT DELETE ON pushrail_outbox TO pushrail");
    relay.measures("published_total", |rows| rows == 1.0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn row_level_security_is_reported_instead_of_hiding_rows() {
    let server = Postgres::start().await;
    create_outbox(&server);
    server.ask("ALTER TABLE pushrail_outbox ENABLE ROW LEVEL SECURITY");
    server.ask(&format!(
        "{INSERT} VALUES ('acme', 'order.paid', '1', NULL, NULL)"
    ));
    let mut cluster = Cluster::start(Shape::three().nodes(1)).await;
    cluster.api(1).create_tenant("acme").await.unwrap();

    let relay = Relay::start(&server, &mut cluster, "");

    relay.reports(503, "cannot use the outbox table").await;
    server.ask("ALTER ROLE pushrail BYPASSRLS");
    relay.measures("published_total", |rows| rows == 1.0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tenant_that_the_api_key_does_not_cover_delays_no_other() {
    let server = Postgres::start().await;
    create_outbox(&server);
    server.ask(&format!(
        "{INSERT} VALUES ('other', 'order.paid', '1', NULL, NULL), ('acme', 'order.paid', '1', NULL, NULL)"
    ));
    let mut cluster = Cluster::start(Shape::three().nodes(1)).await;
    let terminal = Terminal::at(&mut cluster, 1);
    terminal.runs("pushrail tenants create acme; pushrail tenants create other");
    let key = terminal.json("pushrail keys create relay --role publisher --tenant acme");
    cluster.kill(1);
    let bootstrap = cluster.directory().join("bootstrap");
    std::fs::write(&bootstrap, "0123456789abcdef".repeat(4)).unwrap();
    std::fs::set_permissions(&bootstrap, Permissions::from_mode(0o600)).unwrap();
    cluster.node(1).set("auth.required=on".to_owned());
    cluster
        .node(1)
        .set(format!("auth.bootstrap_key_file={}", bootstrap.display()));
    cluster.restart(1);

    let _relay = Relay::start(&server, &mut cluster, key["secret"].as_str().unwrap());

    returns(
        &server,
        "SELECT tenant, error IS NULL FROM pushrail_outbox",
        "other|t",
    )
    .await;
}

/// Writes orders until `stop` is cancelled. Each step commits some rows with ordering keys while an earlier transaction
/// is open, and then commits or rolls back that transaction.
async fn write(url: String, name: &'static str, stop: CancellationToken) {
    let mut ticks = tokio::time::interval(Duration::from_millis(50));
    ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let key = format!("'{name}' || floor(random() * 8)");
    while !stop.is_cancelled() {
        ticks.tick().await;
        let (Ok(early), Ok(late)) = (connect(&url).await, connect(&url).await) else {
            continue;
        };
        // Errors are expected while the database is down. The table `orders` shows which transactions committed.
        for end in ["COMMIT", "ROLLBACK"].repeat(4) {
            late.batch_execute(&begin_order("NULL")).await.ok();
            early.batch_execute(&order(&key)).await.ok();
            ticks.tick().await;
            late.batch_execute(end).await.ok();
        }
    }
}

/// Returns a statement that inserts three rows into both the outbox and `orders`. `key` is an SQL expression.
fn order(key: &str) -> String {
    format!(
        "WITH inserted AS ({INSERT} SELECT 'acme', 'order.paid', '1', {key}, NULL FROM generate_series(1, 3) \
         RETURNING id, sequence, ordering_key) INSERT INTO orders SELECT * FROM inserted"
    )
}

fn begin_order(key: &str) -> String {
    format!("BEGIN; {}", order(key))
}

async fn connect(url: &str) -> Result<Client, Error> {
    let (client, connection) = Box::pin(tokio_postgres::connect(url, NoTls)).await?;
    tokio::spawn(connection);
    Ok(client)
}

/// Waits until the relay has published and deleted 50 rows that do not exist yet.
async fn progresses(server: &Postgres) {
    let last = server.ask("SELECT coalesce(max(sequence), 0) FROM orders");
    let gone = format!(
        "SELECT count(*) >= 50 FROM orders WHERE sequence > {last} \
         AND sequence NOT IN (SELECT sequence FROM pushrail_outbox)"
    );
    returns(server, &gone, "t").await;
}

async fn returns(server: &Postgres, query: &str, expected: &str) {
    eventually(query, SOON, || async {
        let found = server.ask(query);
        if found == expected { Ok(()) } else { Err(found) }
    })
    .await;
}

/// Returns the idempotency keys of a tenant's events, in the order in which the events were accepted.
fn idempotency_keys(terminal: &Terminal, tenant: &str) -> Vec<String> {
    let list = terminal.json(&format!(
        "pushrail events list --tenant {tenant} --all --oldest-first --consistency linearizable --timeout 60s"
    ));
    let events = list["events"].as_array().unwrap().iter();
    events
        .map(|event| event["idempotency_key"].as_str().unwrap().to_owned())
        .collect()
}
