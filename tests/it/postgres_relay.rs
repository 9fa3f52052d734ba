//! Tests of `pushrail relay postgres` with a real server and a real cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;
use std::time::Duration;

use harness::api_client::WebhookSpec;
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::postgres::{PgBouncer, PostgresServer};
use harness::process::Signal;
use harness::receiver::WebhookReceiver;
use harness::relay::{RelayProcess, create_outbox};
use tokio::time::MissedTickBehavior;
use tokio_postgres::{Client, Error, NoTls};
use tokio_util::sync::CancellationToken;

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::WAIT_TIMEOUT;

const INSERT: &str = "INSERT INTO pushrail_outbox (tenant, type, payload, ordering_key, attributes)";

#[tokio::test(flavor = "multi_thread")]
async fn relays_each_row_once_despite_crashes() {
    let mut server = PostgresServer::start().await;
    create_outbox(&server);
    server.query("CREATE TABLE orders (id uuid, sequence bigint, ordering_key text)");
    server.query(
        "CREATE FUNCTION block() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN \
         PERFORM pg_advisory_xact_lock(1); RETURN OLD; END $$; \
         CREATE TRIGGER block BEFORE DELETE ON pushrail_outbox FOR EACH ROW EXECUTE FUNCTION block()",
    );
    let mut cluster = Cluster::start_three_nodes().await;
    cluster.api(1).create_tenant("acme").await.unwrap();
    let first = RelayProcess::start(&server, &mut cluster, "");
    first.wait_for_health(200, "active").await;
    let holders =
        "SELECT count(*) FROM pg_locks JOIN pg_stat_activity USING (pid) WHERE locktype = 'advisory'";
    // On a direct connection, the relay keeps its lock without a transaction, so that it receives notifications.
    wait_for_query_result(&server, &format!("{holders} AND state = 'idle'"), "1").await;
    let second = RelayProcess::start(&server, &mut cluster, "");
    second.wait_for_health(200, "standby").await;
    let url = server.url("?user=postgres");
    let stop = CancellationToken::new();
    let writers = ["a", "b"].map(|name| tokio::spawn(write_orders(url.clone(), name, stop.clone())));

    // This transaction takes an early sequence number, and commits after later rows have been published and deleted.
    let late = connect(&url).await.unwrap();
    late.batch_execute(&begin_order_sql("NULL")).await.unwrap();
    wait_for_relay_progress(&server).await;
    second
        .wait_for_metric("published_total", |rows| rows == 0.0)
        .await;
    late.batch_execute("COMMIT").await.unwrap();
    drop(first);
    second.wait_for_health(200, "active").await;
    wait_for_relay_progress(&server).await;

    server.kill();
    second.wait_for_health(503, "cannot use the outbox table").await;
    server.restart().await;
    second.wait_for_health(200, "active").await;
    wait_for_relay_progress(&server).await;

    let leader = cluster.leader().await;
    cluster.kill(leader);
    wait_for_relay_progress(&server).await;
    cluster.kill_all();
    second.wait_for_health(503, "cannot publish to the cluster").await;
    for id in cluster.ids() {
        cluster.restart(id);
    }
    wait_for_relay_progress(&server).await;

    // The trigger `block` stops the next deletion, so that this relay is killed between an acknowledgement and its
    // deletion.
    let blocker = connect(&url).await.unwrap();
    blocker.batch_execute("SELECT pg_advisory_lock(1)").await.unwrap();
    let blocked = "FROM pg_stat_activity WHERE wait_event = 'advisory'";
    wait_for_query_result(&server, &format!("SELECT count(*) {blocked}"), "1").await;
    drop(second);
    server.query(&format!("SELECT pg_terminate_backend(pid, 5000) {blocked}"));
    drop(blocker);
    let mut third = RelayProcess::start(&server, &mut cluster, "");
    stop.cancel();
    for writer in writers {
        writer.await.unwrap();
    }
    wait_for_query_result(&server, "SELECT count(*) FROM pushrail_outbox", "0").await;

    let events = idempotency_keys(&CliTerminal::for_node(&mut cluster, 1), "acme");
    let orders = server.query("SELECT id, sequence, ordering_key FROM orders");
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
    assert!(third.process.wait_for_exit(WAIT_TIMEOUT).await.unwrap().success());
}

#[tokio::test(flavor = "multi_thread")]
async fn rejected_rows_and_held_tenants_block_no_others() {
    let server = PostgresServer::start().await;
    create_outbox(&server);
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let terminal = CliTerminal::for_node(&mut cluster, 1);
    terminal.run_ok("pushrail tenants create acme");
    terminal.run_ok("pushrail tenants create slow --max-events-per-second 1; pushrail tenants create busy");
    // An unknown tenant, a tenant over its quota and one ordering key each have more rows than a round. All of them
    // come before the rows of `acme`.
    server.query(&format!(
        "{INSERT} SELECT 'later', 'order.paid', '1', NULL, NULL FROM generate_series(1, 2100); \
         {INSERT} SELECT 'slow', 'order.paid', '1', NULL, NULL FROM generate_series(1, 20000); \
         {INSERT} SELECT 'busy', 'order.paid', '1', 'hot', NULL FROM generate_series(1, 20000); \
         {INSERT} VALUES ('acme', 'not a type', '1', 'k', NULL), \
         ('acme', 'order.paid', '1', 'k', '{{\"order\": [17]}}'), \
         ('acme', 'order.paid', repeat('1', 3000000), 'k', NULL), \
         ('acme', 'order.paid', '{{\"b\": 1.50,  \"a\": \"ä\"}}', 'k', '{{\"order\": 17}}')"
    ));
    let id = server.query("SELECT id FROM pushrail_outbox ORDER BY sequence DESC LIMIT 1");

    let relay = RelayProcess::start(&server, &mut cluster, "");

    let count = "SELECT count(*) FROM pushrail_outbox WHERE";
    wait_for_query_result(
        &server,
        &format!("{count} tenant = 'acme' AND error IS NULL"),
        "0",
    )
    .await;
    let errors = server.query("SELECT error FROM pushrail_outbox WHERE error IS NOT NULL ORDER BY sequence");
    let errors: Vec<&str> = errors.lines().collect();
    assert_eq!(errors.len(), 3, "{errors:?}");
    assert_contains(errors[0], "event_type");
    assert_contains(
        errors[1],
        "attributes.order must be a string, a number or a boolean",
    );
    assert_contains(errors[2], "at most 2097152 bytes");
    let event =
        terminal.run_ok("pushrail events list --attribute order=17 --consistency linearizable -o name");
    assert_contains(&terminal.run_ok(&format!("pushrail events explain {event}")), &id);
    assert_contains(
        &terminal.run_ok(&format!("pushrail events get {event}")),
        r#"{"b": 1.50,  "a": "ä"}"#,
    );
    relay.wait_for_metric("rejected_rows", |rows| rows == 3.0).await;
    relay
        .wait_for_metric("oldest_row_age_seconds", |age| age > 1.0)
        .await;
    relay.wait_for_health(200, "active").await;
    assert_eq!(server.query(&format!("{count} tenant = 'later'")), "2100");
    for tenant in ["slow", "busy"] {
        let waiting = server.query(&format!("{count} tenant = '{tenant}' AND error IS NULL"));
        assert!(waiting.parse::<u32>().unwrap() > 2_000, "{tenant}: {waiting}");
    }

    terminal.run_ok("pushrail tenants create later");
    server.query("UPDATE pushrail_outbox SET type = 'order.paid', error = NULL WHERE type = 'not a type'");
    wait_for_query_result(&server, &format!("{count} tenant IN ('acme', 'later')"), "2").await;
    assert_eq!(idempotency_keys(&terminal, "acme").len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn publishes_nothing_without_delete_privilege() {
    let server = PostgresServer::start().await;
    create_outbox(&server);
    server.query("REVOKE DELETE ON pushrail_outbox FROM pushrail");
    server.query(&format!(
        "{INSERT} VALUES ('acme', 'order.paid', '1', NULL, NULL)"
    ));
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let terminal = CliTerminal::for_node(&mut cluster, 1);
    terminal.run_ok("pushrail tenants create acme");

    let relay = RelayProcess::start(&server, &mut cluster, "");

    relay.wait_for_health(503, "cannot use the outbox table").await;
    assert!(idempotency_keys(&terminal, "acme").is_empty());
    server.query("GRANT DELETE ON pushrail_outbox TO pushrail");
    relay.wait_for_metric("published_total", |rows| rows == 1.0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn relay_reports_row_level_security() {
    let server = PostgresServer::start().await;
    create_outbox(&server);
    server.query("ALTER TABLE pushrail_outbox ENABLE ROW LEVEL SECURITY");
    server.query(&format!(
        "{INSERT} VALUES ('acme', 'order.paid', '1', NULL, NULL)"
    ));
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    cluster.api(1).create_tenant("acme").await.unwrap();

    let relay = RelayProcess::start(&server, &mut cluster, "");

    relay.wait_for_health(503, "cannot use the outbox table").await;
    let pooler = PgBouncer::start(&server, 1).await;
    let pooled = RelayProcess::start_with_url(pooler.url(), &mut cluster, "", &[]);
    pooled.wait_for_health(503, "cannot use the outbox table").await;
    drop(pooled);
    server.query("ALTER ROLE pushrail BYPASSRLS");
    relay.wait_for_metric("published_total", |rows| rows == 1.0).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn unauthorized_tenant_does_not_delay_others() {
    let server = PostgresServer::start().await;
    create_outbox(&server);
    server.query(&format!(
        "{INSERT} VALUES ('other', 'order.paid', '1', NULL, NULL), ('acme', 'order.paid', '1', NULL, NULL)"
    ));
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let terminal = CliTerminal::for_node(&mut cluster, 1);
    terminal.run_ok("pushrail tenants create acme; pushrail tenants create other");
    let key = terminal.run_json("pushrail keys create relay --role publisher --tenant acme");
    cluster.kill(1);
    let bootstrap = cluster.directory().join("bootstrap");
    std::fs::write(&bootstrap, "0123456789abcdef".repeat(4)).unwrap();
    std::fs::set_permissions(&bootstrap, Permissions::from_mode(0o600)).unwrap();
    cluster.node(1).add_setting("auth.required=on".to_owned());
    cluster
        .node(1)
        .add_setting(format!("auth.bootstrap_key_file={}", bootstrap.display()));
    cluster.restart(1);

    let _relay = RelayProcess::start(&server, &mut cluster, key["secret"].as_str().unwrap());

    wait_for_query_result(
        &server,
        "SELECT tenant, error IS NULL FROM pushrail_outbox",
        "other|t",
    )
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn relay_leaves_no_state_in_pooled_connection() {
    let server = PostgresServer::start().await;
    create_outbox(&server);
    let insert = format!("{INSERT} VALUES ('acme', 'order.paid', '1', NULL, NULL)");
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    cluster.api(1).create_tenant("acme").await.unwrap();
    // The pool has one connection, so the application gets the one that the relay uses.
    let pooler = PgBouncer::start(&server, 1).await;
    let application = connect(&pooler.url()).await.unwrap();
    let before = session_state(&application).await;
    // Version 0.2.0 holds this lock for its whole session.
    let released = connect(&server.url("?user=postgres")).await.unwrap();
    let lock = "SELECT pg_advisory_lock(1886745448, 'pushrail_outbox'::regclass::oid::int)";
    released
        .batch_execute(&format!("{lock}; {insert}"))
        .await
        .unwrap();

    let first = RelayProcess::start_with_url(pooler.url(), &mut cluster, "", &[]);

    first.wait_for_health(200, "standby").await;
    assert_eq!(session_state(&application).await, before);
    assert_eq!(server.query("SELECT count(*) FROM pushrail_outbox"), "1");
    drop(released);
    first.wait_for_metric("published_total", |rows| rows == 1.0).await;
    assert_eq!(session_state(&application).await, before);

    let other_pooler = PgBouncer::start(&server, 1).await;
    let second = RelayProcess::start_with_url(other_pooler.url(), &mut cluster, "", &[]);
    // On a busy host, the second relay may take over, so either of them can be the standby.
    tokio::select! {
        () = first.wait_for_health(200, "standby") => {}
        () = second.wait_for_health(200, "standby") => {}
    }
    drop(first);
    server.query(&insert);
    second
        .wait_for_metric("published_total", |rows| rows == 1.0)
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn converts_column_types_and_creation_time() {
    let server = PostgresServer::start().await;
    create_outbox(&server);
    server.query(
        "CREATE TYPE kind AS ENUM ('order.paid'); ALTER TABLE pushrail_outbox ALTER sequence TYPE int, \
         ALTER payload TYPE jsonb USING payload::jsonb, ALTER payload DROP NOT NULL, ALTER id TYPE text, \
         ALTER tenant TYPE int USING 0, ALTER type TYPE kind USING type::kind, ALTER ordering_key TYPE int USING 0",
    );
    let insert = |id: &str, payload: &str| {
        server.query(&format!(
            "INSERT INTO pushrail_outbox (id, tenant, type, payload, ordering_key, attributes, created_at) VALUES \
             ('{id}', 42, 'order.paid', {payload}, 7, '{{\"{id}\": true, \"total\": 1.50}}', '2020-02-03T04:05:06Z')"
        ))
    };
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let terminal = CliTerminal::for_node(&mut cluster, 1);
    terminal.run_ok("pushrail tenants create 42");
    let url = server.url("?user=postgres");
    let remaining = "SELECT split_part(error, ':', 1) FROM pushrail_outbox ORDER BY sequence";
    let errors = "FIELD_INVALID\nIDEMPOTENCY_KEY_CONFLICT";

    // Each relay also finds a row that its predecessor, which had the opposite flag, has already published.
    insert("plain", "'[1.50]'");
    let relay = RelayProcess::start_with_url(url.clone(), &mut cluster, "", &[]);
    relay.wait_for_metric("published_total", |rows| rows == 1.0).await;
    drop(relay);
    insert("plain", "'[1.50]'");
    insert("timed", "'[1.50]'");
    let relay = RelayProcess::start_with_url(url.clone(), &mut cluster, "", &["--created-at-as-time"]);
    relay.wait_for_metric("published_total", |rows| rows == 2.0).await;
    drop(relay);
    server.query("ALTER TABLE pushrail_outbox ALTER payload TYPE bytea USING NULL");
    for payload in ["'[1.50]'", "NULL", "'[2]'"] {
        insert("timed", payload);
    }
    let _relay = RelayProcess::start_with_url(url, &mut cluster, "", &[]);

    wait_for_query_result(&server, remaining, errors).await;
    assert_eq!(idempotency_keys(&terminal, "42"), ["plain", "timed"]);
    for (id, has_time) in [("plain", false), ("timed", true)] {
        let event = terminal.run_ok(&format!(
            "pushrail events list --tenant 42 --attribute {id}=true -o name"
        ));
        let get = format!("pushrail events get --tenant 42 {}", event.trim());
        assert_contains(&terminal.run_ok(&get), "[1.50]");
        let event = terminal.run_json(&get).to_string();
        assert_contains(&event, r#""total":"1.50""#);
        assert_eq!(event.contains("2020-02-03T04:05:06"), has_time, "{event}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn slow_filter_does_not_delay_other_tenants() {
    let server = PostgresServer::start().await;
    create_outbox(&server);
    let mut cluster = Cluster::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let terminal = CliTerminal::for_node(&mut cluster, 1);
    terminal.run_ok("pushrail tenants create acme; pushrail tenants create slow");
    let receiver = WebhookReceiver::start().await;
    let webhook = WebhookSpec::new("slow", "hook", &receiver.url("/hook"));
    cluster.api(1).create_webhook(&webhook).await.unwrap();
    terminal.run_ok(
        "pushrail routes create --tenant slow --pattern '**' --destination hook \
         --filter '(() => { const t = Date.now(); while (Date.now() - t < 25); return false })()'",
    );
    // The rows of `acme` need 40 rounds. If each round waited for `slow`, few of that tenant's rows would remain.
    server.query(&format!(
        "{INSERT} SELECT 'slow', 'order.paid', '1', NULL, NULL FROM generate_series(1, 3000); \
         {INSERT} SELECT 'acme', 'order.paid', '1', 'k', NULL FROM generate_series(1, 40)"
    ));

    let _relay = RelayProcess::start(&server, &mut cluster, "");

    let progress =
        "SELECT tenant, count(*) BETWEEN 1000 AND 2999, count(error) FROM pushrail_outbox GROUP BY tenant";
    wait_for_query_result(&server, progress, "slow|t|0").await;

    // Each insert notifies the relay, which must not spend all its time skipping the backlog of `slow`.
    let insert = |rows: u32| {
        format!("{INSERT} SELECT 'slow', 'order.paid', '1', NULL, NULL FROM generate_series(1, {rows})")
    };
    server.query(&insert(200_000));
    let application = connect(&server.url("?user=postgres")).await.unwrap();
    application
        .batch_execute("SET synchronous_commit = off")
        .await
        .unwrap();
    let running = "SELECT 1 FROM pg_stat_activity WHERE usename = 'pushrail' AND state = 'active'";
    eventually("a mostly idle relay", WAIT_TIMEOUT, || async {
        let mut ticks = tokio::time::interval(Duration::from_millis(10));
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut busy = 0;
        for _ in 0..100 {
            ticks.tick().await;
            busy += application.query(running, &[]).await.unwrap().len();
            application.batch_execute(&insert(1)).await.unwrap();
        }
        if busy < 40 {
            Ok(())
        } else {
            Err(format!("it was busy in {busy} of 100 samples"))
        }
    })
    .await;
}

/// Returns the settings, advisory locks, channels and prepared statements of the session that a client gets.
async fn session_state(client: &Client) -> BTreeSet<String> {
    let query = "SELECT concat(name, '=', setting) FROM pg_settings UNION SELECT pg_listening_channels() \
        UNION SELECT locktype FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid() \
        UNION SELECT statement FROM pg_prepared_statements";
    let rows = Box::pin(client.query_typed(query, &[])).await.unwrap();
    rows.iter().map(|row| row.get(0)).collect()
}

/// Writes orders until `stop` is cancelled. Each step commits some rows with ordering keys while an earlier transaction
/// is open, and then commits or rolls back that transaction.
async fn write_orders(url: String, name: &'static str, stop: CancellationToken) {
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
            late.batch_execute(&begin_order_sql("NULL")).await.ok();
            early.batch_execute(&insert_order_sql(&key)).await.ok();
            ticks.tick().await;
            late.batch_execute(end).await.ok();
        }
    }
}

/// Returns a statement that inserts three rows into both the outbox and `orders`. `key` is an SQL expression.
fn insert_order_sql(key: &str) -> String {
    format!(
        "WITH inserted AS ({INSERT} SELECT 'acme', 'order.paid', '1', {key}, NULL FROM generate_series(1, 3) \
         RETURNING id, sequence, ordering_key) INSERT INTO orders SELECT * FROM inserted"
    )
}

fn begin_order_sql(key: &str) -> String {
    format!("BEGIN; {}", insert_order_sql(key))
}

async fn connect(url: &str) -> Result<Client, Error> {
    let (client, connection) = Box::pin(tokio_postgres::connect(url, NoTls)).await?;
    tokio::spawn(connection);
    Ok(client)
}

/// Waits until the relay has published and deleted 50 rows that do not exist yet.
async fn wait_for_relay_progress(server: &PostgresServer) {
    let last = server.query("SELECT coalesce(max(sequence), 0) FROM orders");
    let gone = format!(
        "SELECT count(*) >= 50 FROM orders WHERE sequence > {last} \
         AND sequence NOT IN (SELECT sequence FROM pushrail_outbox)"
    );
    wait_for_query_result(server, &gone, "t").await;
}

async fn wait_for_query_result(server: &PostgresServer, query: &str, expected: &str) {
    eventually(query, WAIT_TIMEOUT, || async {
        let found = server.query(query);
        if found == expected { Ok(()) } else { Err(found) }
    })
    .await;
}

/// Returns the idempotency keys of a tenant's events, in the order in which the events were accepted.
fn idempotency_keys(terminal: &CliTerminal, tenant: &str) -> Vec<String> {
    let list = terminal.run_json(&format!(
        "pushrail events list --tenant {tenant} --all --oldest-first --consistency linearizable --timeout 60s"
    ));
    let events = list["events"].as_array().unwrap().iter();
    events
        .map(|event| event["idempotency_key"].as_str().unwrap().to_owned())
        .collect()
}
