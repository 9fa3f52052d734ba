//! Checks that running nodes export every metric in `node/docs/metrics.md`, and no undocumented metric.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::time::Duration;

use harness::api_client::event;
use harness::behaviour::Behaviour;
use harness::cluster::Shape;
use harness::eventually::eventually;
use harness::http::get;
use harness::tls::{Certificates, Secured};

use crate::world::{SOON, World};

/// A metric's type and labels.
type Figure = (String, BTreeSet<String>);

#[tokio::test(flavor = "multi_thread")]
async fn every_documented_metric_appears_and_every_one_that_appears_is_documented() {
    let directory = tempfile::tempdir().unwrap();
    let certificates = Certificates::make(directory.path(), &[1, 2, 3]);
    let mut world = World::of(Shape::three().certificates(&certificates, Secured::Peers)).await;
    let documented = documented();

    work(&mut world).await;

    // Some metrics are updated only every few seconds.
    eventually("every documented metric appears", SOON, || async {
        let appear = figures(&scraped(&world).await?);
        let missing: Vec<&String> = documented
            .keys()
            .filter(|name| !appear.contains_key(*name))
            .collect();
        missing
            .is_empty()
            .then_some(())
            .ok_or(format!("{missing:?} do not"))
    })
    .await;
    let appear = figures(&scraped(&world).await.unwrap());
    for (name, figure) in &appear {
        assert_eq!(
            documented.get(name),
            Some(figure),
            "{name}: documented (left), and as it appears (right)"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_metrics_count_what_was_done() {
    let mut world = World::three().await;
    let hook = world.webhook("acme", "orders", Behaviour::first(1, 500)).await;
    for _ in 0..10 {
        world
            .api()
            .publish(event("acme", "orders.paid", "{}"))
            .await
            .unwrap();
    }
    world.arrived(&hook, 10).await;

    // Poll the metrics, because the last attempts may not be recorded in the log yet.
    eventually("all ten are counted", SOON, || async {
        let texts = scraped(&world).await?;
        let counts = [
            ("pushrail_publish_acknowledged_total{outcome=\"accepted\"}", 10),
            ("pushrail_attempts_total", 20),
            ("pushrail_deliveries_total", 10),
            ("pushrail_retries_scheduled_total", 10),
            ("pushrail_raft_is_leader", 1),
            ("pushrail_shards_owned", 1024),
        ];
        let wrong: Vec<String> = counts
            .into_iter()
            .map(|(name, expected)| (name, expected, sum(&texts, name)))
            .filter(|(_, expected, found)| expected != found)
            .map(|(name, expected, found)| format!("{name} is {found}, not {expected}"))
            .collect();
        wrong.is_empty().then_some(()).ok_or(wrong.join("; "))
    })
    .await;
    // Each label must have a fixed set of values, so no tenant or destination name may appear as a label value.
    let all = scraped(&world).await.unwrap().join("\n");
    assert!(
        !all.contains("acme") && !all.contains("orders"),
        "a tenant or a destination is in the metrics"
    );
}

/// Generates activity for the metrics: a success, a transient and a permanent failure, a rejected event and a
/// duplicate.
async fn work(world: &mut World) {
    let well = world.webhook("acme", "well", Behaviour::first(1, 500)).await;
    let ill = world
        .webhook_with("acme", "ill", Behaviour::always(401), |webhook| {
            webhook.waits = vec![Duration::from_millis(10)];
        })
        .await;
    let fast = world.webhook("acme", "fast", Behaviour::default()).await;
    for api in world.cluster.apis() {
        for destination in ["well", "ill", "fast"] {
            let mut event = event("acme", &format!("{destination}.made"), "{}");
            event.idempotency_key = format!("{destination}-{}", api.node());
            let first = api.publish(event.clone()).await.unwrap();
            let again = api.publish(event).await.unwrap();
            assert!(again.duplicate && !first.duplicate);
        }
        api.publish(event("nobody", "well.made", "{}")).await.unwrap_err();
    }
    world.arrived(&well, 3).await;
    world.arrived(&fast, 3).await;
    eventually("three are dead letters", SOON, || async {
        let letters = world
            .api()
            .dead_letters_of("acme", "ill")
            .await
            .map_err(|status| status.to_string())?;
        (letters.len() == 3)
            .then_some(())
            .ok_or(format!("{} are", letters.len()))
    })
    .await;
    assert!(ill.receiver.count(&ill.path) >= 3);
}

/// Returns the documented metrics.
fn documented() -> BTreeMap<String, Figure> {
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
async fn scraped(world: &World) -> Result<Vec<String>, String> {
    let mut texts = Vec::new();
    for address in world.cluster.http_addresses() {
        let (status, text) = get(address, "/metrics").await?;
        assert_eq!(status, 200);
        texts.push(text);
    }
    Ok(texts)
}

/// Parses metrics pages, and returns the type and label names of each metric.
fn figures(texts: &[String]) -> BTreeMap<String, Figure> {
    let mut found: BTreeMap<String, Figure> = BTreeMap::new();
    for line in texts.iter().flat_map(|text| text.lines()) {
        if let Some(rest) = line.strip_prefix("# TYPE ") {
            let (name, sort) = rest.split_once(' ').unwrap();
            found.entry(name.to_owned()).or_default().0 = sort.to_owned();
        } else if !line.is_empty() && !line.starts_with('#') {
            let (name, labels) = labels(line);
            let whole = ["_bucket", "_sum", "_count"]
                .iter()
                .find_map(|end| name.strip_suffix(end))
                .filter(|whole| found.get(*whole).is_some_and(|figure| figure.0 == "histogram"));
            let figure = found.entry(whole.unwrap_or(&name).to_owned()).or_default();
            figure.1.extend(labels.into_iter().filter(|label| label != "le"));
        }
    }
    found
}

/// Returns a sample's name and label names. None of Pushrail's labels contains a quotation mark or a comma.
fn labels(line: &str) -> (String, Vec<String>) {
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
fn sum(texts: &[String], name: &str) -> u64 {
    let lines = texts.iter().flat_map(|text| text.lines());
    let values = lines
        .filter(|line| line.starts_with(name))
        .filter_map(|line| line.rsplit(' ').next()?.parse::<u64>().ok());
    values.sum()
}
