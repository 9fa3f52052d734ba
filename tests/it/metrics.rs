//! Checks that running nodes export every metric in `node/docs/metrics.md`, and no undocumented metric.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

use harness::api_client::event;
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::http::get;
use harness::response_script::ResponseScript;
use harness::tls::{TestCertificates, TlsPorts};

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// A metric's type and labels.
type MetricSchema = (String, BTreeSet<String>);

#[tokio::test(flavor = "multi_thread")]
async fn exported_metrics_match_documentation() {
    let directory = tempfile::tempdir().unwrap();
    let certificates = TestCertificates::generate(directory.path(), &[1, 2, 3]);
    let mut env =
        TestEnv::start(ClusterOptions::three_nodes().with_certificates(&certificates, TlsPorts::Peers)).await;
    let documented = documented_metrics();

    generate_activity(&mut env).await;

    // Some metrics are updated only every few seconds.
    eventually("every documented metric appears", WAIT_TIMEOUT, || async {
        let exported = parse_metric_schemas(&scrape_all_nodes(&env).await?);
        let missing: Vec<&String> = documented
            .keys()
            .filter(|name| !exported.contains_key(*name))
            .collect();
        missing
            .is_empty()
            .then_some(())
            .ok_or(format!("{missing:?} do not"))
    })
    .await;
    let exported = parse_metric_schemas(&scrape_all_nodes(&env).await.unwrap());
    for (name, schema) in &exported {
        assert_eq!(
            documented.get(name),
            Some(schema),
            "{name}: documented (left), and as it appears (right)"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn counters_match_generated_activity() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::fail_first(1, 500))
        .await;
    for _ in 0..10 {
        env.api()
            .publish(event("acme", "orders.paid", "{}"))
            .await
            .unwrap();
    }
    env.wait_for_events(&hook, 10).await;

    // Poll the metrics, because the last attempts may not be recorded in the log yet.
    eventually("all ten are counted", WAIT_TIMEOUT, || async {
        let texts = scrape_all_nodes(&env).await?;
        let counts = [
            ("pushrail_publish_acknowledged_total{outcome=\"accepted\"}", 10),
            ("pushrail_attempts_total", 20),
            ("pushrail_deliveries_total", 10),
            ("pushrail_retries_scheduled_total", 10),
            ("pushrail_raft_is_leader", 1),
            ("pushrail_shards_owned", 1024),
        ];
        let mismatches: Vec<String> = counts
            .into_iter()
            .map(|(name, expected)| (name, expected, sum_metric(&texts, name)))
            .filter(|(_, expected, found)| expected != found)
            .map(|(name, expected, found)| format!("{name} is {found}, not {expected}"))
            .collect();
        mismatches.is_empty().then_some(()).ok_or(mismatches.join("; "))
    })
    .await;
    // Each label must have a fixed set of values, so no tenant or destination name may appear as a label value.
    let all = scrape_all_nodes(&env).await.unwrap().join("\n");
    assert!(
        !all.contains("acme") && !all.contains("orders"),
        "a tenant or a destination is in the metrics"
    );
}

/// Generates activity for the metrics: a success, a transient and a permanent failure, a rejected event and a
/// duplicate.
async fn generate_activity(env: &mut TestEnv) {
    let recovering = env
        .create_webhook("acme", "well", ResponseScript::fail_first(1, 500))
        .await;
    let failing = env
        .create_webhook_with("acme", "ill", ResponseScript::always(401), |webhook| {
            webhook.retry_delays = vec![Duration::from_millis(10)];
        })
        .await;
    let fast = env
        .create_webhook("acme", "fast", ResponseScript::default())
        .await;
    for api in env.cluster.apis() {
        for destination in ["well", "ill", "fast"] {
            let mut event = event("acme", &format!("{destination}.made"), "{}");
            event.idempotency_key = format!("{destination}-{}", api.node());
            let first = api.publish(event.clone()).await.unwrap();
            let again = api.publish(event).await.unwrap();
            assert!(again.duplicate && !first.duplicate);
        }
        api.publish(event("nobody", "well.made", "{}")).await.unwrap_err();
    }
    env.wait_for_events(&recovering, 3).await;
    env.wait_for_events(&fast, 3).await;
    eventually("three are dead letters", WAIT_TIMEOUT, || async {
        let dead_letters = env
            .api()
            .list_dead_letters("acme", "ill")
            .await
            .map_err(|status| status.to_string())?;
        (dead_letters.len() == 3)
            .then_some(())
            .ok_or(format!("{} are", dead_letters.len()))
    })
    .await;
    assert!(failing.receiver.request_count(&failing.path) >= 3);
}

/// Returns the documented metrics.
fn documented_metrics() -> BTreeMap<String, MetricSchema> {
    let page = Path::new(env!("CARGO_MANIFEST_DIR")).join("../node/docs/metrics.md");
    let page = fs::read_to_string(page).unwrap();
    let rows = page.lines().filter(|line| line.starts_with("| `pushrail_"));
    rows.map(|row| {
        let cells: Vec<&str> = row.split('|').map(str::trim).collect();
        let quoted = |cell: &str| -> BTreeSet<String> {
            let names = cell.split('`').skip(1).step_by(2);
            names.map(str::to_owned).collect()
        };
        let name = quoted(cells[1]).pop_first().unwrap();
        (name, (cells[2].to_owned(), quoted(cells[3])))
    })
    .collect()
}

/// Returns the metrics of all running nodes.
async fn scrape_all_nodes(env: &TestEnv) -> Result<Vec<String>, String> {
    let mut texts = Vec::new();
    for address in env.cluster.http_addresses() {
        let (status, text) = get(address, "/metrics").await?;
        assert_eq!(status, 200);
        texts.push(text);
    }
    Ok(texts)
}

/// Parses metrics pages, and returns the type and label names of each metric.
fn parse_metric_schemas(texts: &[String]) -> BTreeMap<String, MetricSchema> {
    let mut found: BTreeMap<String, MetricSchema> = BTreeMap::new();
    for line in texts.iter().flat_map(|text| text.lines()) {
        if let Some(rest) = line.strip_prefix("# TYPE ") {
            let (name, kind) = rest.split_once(' ').unwrap();
            found.entry(name.to_owned()).or_default().0 = kind.to_owned();
        } else if !line.is_empty() && !line.starts_with('#') {
            let (name, labels) = parse_sample_labels(line);
            let base_name = ["_bucket", "_sum", "_count"]
                .iter()
                .find_map(|end| name.strip_suffix(end))
                .filter(|base_name| {
                    found
                        .get(*base_name)
                        .is_some_and(|schema| schema.0 == "histogram")
                });
            let schema = found.entry(base_name.unwrap_or(&name).to_owned()).or_default();
            schema.1.extend(labels.into_iter().filter(|label| label != "le"));
        }
    }
    found
}

/// Returns a sample's name and label names. None of Pushrail's labels contains a quotation mark or a comma.
fn parse_sample_labels(line: &str) -> (String, Vec<String>) {
    let sample = line.rsplit_once(' ').unwrap().0;
    let Some((name, rest)) = sample.split_once('{') else {
        return (sample.to_owned(), Vec::new());
    };
    let pairs = rest.trim_end_matches('}').split(',');
    let names = pairs
        .filter_map(|pair| pair.split_once('='))
        .map(|(name, _)| name.to_owned());
    (name.to_owned(), names.collect())
}

/// Returns the sum of a metric over all labels and nodes.
fn sum_metric(texts: &[String], name: &str) -> u64 {
    let lines = texts.iter().flat_map(|text| text.lines());
    let values = lines
        .filter(|line| line.starts_with(name))
        .filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
    values.sum()
}
