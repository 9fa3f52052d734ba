//! Data that a released version stored can be read completely, and its scheduled deliveries arrive.

use std::collections::BTreeMap;
use std::fs;
use std::net::SocketAddr;
use std::process::Command;
use std::time::SystemTime;

use harness::cluster::Cluster;
use harness::eventually::eventually;
use harness::http::{Method, get, request, send};
use harness::node::Node;
use harness::ports::{RELEASED_RECEIVER, ReservedPort};
use harness::process::pushrail_binary;
use harness::receiver::WebhookReceiver;
use harness::released::{RELEASES, data_format, unpack_data};
use jiff::Timestamp;
use serde_json::Value;

use crate::test_env::WAIT_TIMEOUT;

/// Fields with explanatory text, whose wording may change between versions.
const PROSE_FIELDS: [&str; 2] = ["why", "disabled_why"];
/// Fields that depend on the time or on the node.
const VOLATILE_FIELDS: [&str; 5] = ["age", "applied", "applied_index", "owner_node", "next_page_token"];

#[tokio::test(flavor = "multi_thread")]
async fn data_from_every_release_is_fully_readable() {
    for release in RELEASES {
        let release_dir = tempfile::tempdir().unwrap();
        unpack_data(release, release_dir.path());
        let at = fs::read_to_string(release_dir.path().join("at")).unwrap();
        let at: Timestamp = format!("{}Z", at.trim().replace(' ', "T")).parse().unwrap();
        let now = SystemTime::now().duration_since(SystemTime::UNIX_EPOCH).unwrap();
        let expected = fs::read_to_string(release_dir.path().join("expected.jsonl")).unwrap();
        let metrics = fs::read_to_string(release_dir.path().join("metrics.txt"));
        let mut cluster = start_on_released_data(
            release_dir,
            at.as_second() - i64::try_from(now.as_secs()).unwrap(),
        );
        cluster.wait_until_ready().await;
        cluster.wait_for_catch_up().await;

        let ids = cluster.ids().into_iter();
        let servers: Vec<String> = ids
            .map(|id| cluster.node(id).client_address().to_string())
            .collect();
        let servers = servers.join(",");
        let mut found = list_everything(&servers);
        let has_format_2 = data_format(release) >= 2;
        if has_format_2 {
            found.extend(list_format_2_data(&servers, cluster.node(2).http_address()).await);
        }
        let has_format_3 = data_format(release) >= 3;
        if has_format_3 {
            found.extend(format_3_responses(&servers));
        }

        let expected = parse_saved_responses(&expected);
        assert_eq!(
            expected.keys().collect::<Vec<_>>(),
            found.keys().collect::<Vec<_>>()
        );
        for (tenant, responses) in &expected {
            let now = &found[tenant];
            assert_eq!(responses.len(), now.len(), "answers about {tenant}");
            for (then, now) in responses.iter().zip(now) {
                if let Err(lost) = check_json_superset(then, now) {
                    panic!("{release}, {tenant}{lost}");
                }
            }
        }
        if has_format_2 {
            assert_released_metrics_exist(&mut cluster, &metrics.unwrap()).await;
            assert_paused_backlog_is_delivered(&servers).await;
        }
        if has_format_3 {
            assert_idempotency_key_kept(cluster.node(1).http_address()).await;
        }
        cluster.assert_no_crashes();
    }
}

/// Starts a release's nodes on their original addresses. Their clocks are offset by `ahead` seconds, so that they show
/// the time at which the data was stored.
fn start_on_released_data(release_dir: tempfile::TempDir, ahead: i64) -> Cluster {
    let keys = release_dir.path().join("keys");
    let settings = [
        "delivery.allowed_networks=127.0.0.0/8".to_owned(),
        format!("credentials.keys_file={}", keys.display()),
    ];
    let nodes = (1..=3_u16).map(|id| {
        let ports = [0, 1, 2].map(|index| ReservedPort::reserve_fixed(24_000 + id * 10 + index));
        let mut node = Node::with_ports(id.into(), ports, release_dir.path(), &settings);
        fs::rename(release_dir.path().join(id.to_string()), node.data_dir()).unwrap();
        node.enable_fake_wall_clock();
        node.wall_clock().set_offset(ahead);
        node.start();
        node
    });
    Cluster::from_nodes(nodes.collect(), release_dir)
}

/// Runs a command that must succeed, and returns its stdout.
fn run_cli(servers: &str, line: &str) -> String {
    let mut command = Command::new(pushrail_binary());
    command
        .args(line.split_whitespace())
        .env("PUSHRAIL_SERVER", servers);
    let output = command.output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "`{line}`: {}: {stderr}", output.status);
    String::from_utf8(output.stdout).unwrap()
}

/// Returns everything that the command line can list, by tenant.
fn list_everything(servers: &str) -> BTreeMap<String, Vec<Value>> {
    let run = |line: &str| run_cli(servers, line);
    let mut all = BTreeMap::new();
    for tenant in run("tenants list -o name").lines() {
        let mut responses = run(&format!("tenants get {tenant} -o json"));
        for noun in ["destinations", "routes", "deliveries", "attempts", "changes"] {
            responses += &run(&format!("{noun} list --tenant {tenant} --all -o json"));
        }
        for destination in run(&format!("destinations list --tenant {tenant} --all -o name")).lines() {
            responses += &run(&format!(
                "dlq list --tenant {tenant} --destination {destination} --all -o json"
            ));
        }
        let mut events: Vec<String> = run(&format!("deliveries list --tenant {tenant} --all -o json"))
            .split('"')
            .filter(|word| word.starts_with("evt_"))
            .map(str::to_owned)
            .collect();
        events.sort_unstable();
        events.dedup();
        for event in events {
            responses += &run(&format!("events get {event} --tenant {tenant} -o json"));
        }
        all.insert(tenant.to_owned(), parse_json_values(&responses));
    }
    all
}

/// Reads the extra responses that are saved for releases with data format 2: the lists of API keys, events and jobs,
/// and the tenants' lists over HTTP. The results are keyed by the headings in `expected.jsonl`.
async fn list_format_2_data(servers: &str, http: SocketAddr) -> BTreeMap<String, Vec<Value>> {
    let over_http = async |path: String| get(http, &format!("/v1/tenants/{path}")).await.unwrap().1;
    let mut all = BTreeMap::from([(
        "(all)".to_owned(),
        parse_json_values(&run_cli(servers, "keys list -o json")),
    )]);
    for tenant in ["Org_2.Live", "vault", "globex"] {
        let mut responses = run_cli(servers, &format!("events list --tenant {tenant} --all -o json"));
        responses += &run_cli(servers, &format!("jobs list --tenant {tenant} -o json"));
        for list in [
            "",
            "/routes",
            "/events",
            "/deliveries",
            "/attempts",
            "/dead-letters",
        ] {
            responses += &over_http(format!("{tenant}{list}")).await;
        }
        all.insert(format!("{tenant} (more)"), parse_json_values(&responses));
    }
    let by_attribute = over_http("Org_2.Live/events?attributes[step]=3".to_owned()).await;
    all.insert(
        "Org_2.Live (by attribute)".to_owned(),
        parse_json_values(&by_attribute),
    );
    all
}

/// Reads the extra responses that are saved for releases with data format 3, keyed by their headings in
/// `expected.jsonl`.
fn format_3_responses(servers: &str) -> BTreeMap<String, Vec<Value>> {
    let settings = ["event-types list", "portal get", "issuer get"]
        .map(|command| run_cli(servers, &format!("{command} -o json")));
    let tenant = ["events list --all", "jobs list", "issuer subject"]
        .map(|command| run_cli(servers, &format!("{command} --tenant third -o json")));
    BTreeMap::from([
        (
            "(cluster settings)".to_owned(),
            parse_json_values(&settings.concat()),
        ),
        ("third (more)".to_owned(), parse_json_values(&tenant.concat())),
    ])
}

/// Repeats a publish that the release accepted, and checks that it is recognized as a duplicate.
async fn assert_idempotency_key_kept(http: SocketAddr) {
    let publish = request(Method::POST, http, "/v1/tenants/third/events?type=invoice.sent")
        .header("content-type", "application/x-www-form-urlencoded")
        .header("idempotency-key", "t1")
        .body(r#"{"n":1}"#);
    let (_, body) = send(publish).await.unwrap();
    assert_eq!(parse_json_values(&body)[0]["duplicate"], true, "{body}");
}

/// Checks that some node still exports each metric of a release. Each line of `released` has a metric's name and type.
async fn assert_released_metrics_exist(cluster: &mut Cluster, released: &str) {
    let addresses = cluster.http_addresses();
    eventually("every released metric is there", WAIT_TIMEOUT, || async {
        let mut pages = String::new();
        for address in &addresses {
            pages += &get(*address, "/metrics").await?.1;
        }
        let missing = released
            .lines()
            .find(|metric| !pages.contains(&format!("# TYPE {metric}\n")));
        missing.map_or(Ok(()), |metric| Err(format!("{metric} is gone")))
    })
    .await;
}

/// Resumes the destinations that are paused in the data of formats 2 and 3, and checks that their events arrive in
/// order, transformed and decrypted.
async fn assert_paused_backlog_is_delivered(servers: &str) {
    let receiver = WebhookReceiver::start_on(ReservedPort::reserve_fixed(RELEASED_RECEIVER)).await;
    for (tenant, destination, expected) in [
        (
            "Org_2.Live",
            "inline",
            r#"{"n":1}{"n":2}{"n":3}{"n":4}{"n":5}{"n":6}"#,
        ),
        (
            "Org_2.Live",
            "shaped",
            r#"{"n":4,"twice":8}{"n":5,"twice":10}{"n":6,"twice":12}"#,
        ),
        ("vault", "sealed", r#"{"last4":"4242"}"#),
    ] {
        run_cli(
            servers,
            &format!("destinations resume {destination} --tenant {tenant} --timeout 30s"),
        );
        eventually(destination, WAIT_TIMEOUT, || async {
            let requests = receiver.requests_to(&format!("/{destination}"));
            let bodies: String = requests
                .iter()
                .map(|request| String::from_utf8_lossy(&request.body))
                .collect();
            (bodies == expected).then_some(()).ok_or(bodies)
        })
        .await;
    }
}

/// Parses the release's responses. Each tenant has a line with its name, followed by its responses.
fn parse_saved_responses(expected: &str) -> BTreeMap<String, Vec<Value>> {
    let mut parts = expected.split("\ntenant ");
    let first = parts.next().and_then(|first| first.strip_prefix("tenant "));
    first
        .into_iter()
        .chain(parts)
        .map(|part| {
            let (tenant, responses) = part.split_once('\n').unwrap();
            (tenant.to_owned(), parse_json_values(responses))
        })
        .collect()
}

fn parse_json_values(text: &str) -> Vec<Value> {
    let values = serde_json::Deserializer::from_str(text).into_iter();
    values.map(Result::unwrap).collect()
}

fn is_non_empty_string(value: &Value) -> bool {
    value.as_str().is_some_and(|text| !text.is_empty())
}

/// Checks that the current response contains everything in the release's response. It may contain more.
fn check_json_superset(then: &Value, now: &Value) -> Result<(), String> {
    match (then, now) {
        (Value::Object(then), Value::Object(now)) => {
            for (name, value) in then {
                if VOLATILE_FIELDS.contains(&name.as_str()) {
                    continue;
                }
                let now = now.get(name).ok_or_else(|| format!(".{name} is gone"))?;
                if PROSE_FIELDS.contains(&name.as_str())
                    && is_non_empty_string(value)
                    && is_non_empty_string(now)
                {
                    continue;
                }
                check_json_superset(value, now).map_err(|lost| format!(".{name}{lost}"))?;
            }
            Ok(())
        }
        (Value::Array(then), Value::Array(now)) if then.len() == now.len() => {
            for (index, (then, now)) in then.iter().zip(now).enumerate() {
                check_json_superset(then, now).map_err(|lost| format!("[{index}]{lost}"))?;
            }
            Ok(())
        }
        _ if then == now => Ok(()),
        _ => Err(format!(": {then} became {now}")),
    }
}
