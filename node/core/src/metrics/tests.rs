//! Tests metric names and labels, their rendering, and the page that documents them.

use std::collections::BTreeSet;

use super::*;

#[test]
fn metric_names_are_valid_and_unique() {
    let names: BTreeSet<&str> = ALL.iter().map(|metric| metric.name).collect();

    assert_eq!(names.len(), ALL.len());
    for metric in ALL {
        assert!(metric.name.starts_with("pushrail_"), "{}", metric.name);
        let counts = metric.name.ends_with("_total");
        assert_eq!(
            counts,
            metric.metric_type == MetricType::Counter,
            "{}",
            metric.name
        );
        let labels = [
            "kind", "outcome", "class", "cause", "reason", "level", "version", "node", "state", "what",
            "peer",
        ];
        assert!(metric.labels.iter().all(|label| labels.contains(label)));
    }
}

#[test]
fn docs_list_every_metric() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/metrics.md");
    if std::env::var_os("UPDATE").is_some() {
        let page = std::fs::read_to_string(path).unwrap();
        std::fs::write(path, regenerate_doc_table(&page)).unwrap();
    }
    let page = std::fs::read_to_string(path).unwrap();
    let documented: Vec<&str> = page.lines().filter(|line| line.starts_with("| `")).collect();

    let expected = doc_table_rows();
    assert_eq!(documented, expected);
}

fn doc_table_rows() -> Vec<String> {
    ALL.iter()
        .map(|metric| {
            let labels: Vec<String> = metric.labels.iter().map(|label| format!("`{label}`")).collect();
            let name = metric.name;
            let metric_type = metric.metric_type.name();
            format!(
                "| `{name}` | {metric_type} | {} | {} |",
                labels.join(", "),
                metric.description
            )
        })
        .collect()
}

/// Returns the documentation page with its table of metrics regenerated.
fn regenerate_doc_table(page: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for line in page.lines() {
        if !line.starts_with("| `") {
            lines.push(line.to_owned());
        }
        if line.starts_with("|---") {
            lines.extend(doc_table_rows());
        }
    }
    lines.join("\n") + "\n"
}

#[test]
fn renders_recorded_metrics() {
    let handle = install_recorder();

    metrics::counter!(RETRIES_SCHEDULED_TOTAL, "kind" => "webhook").increment(2);

    let text = handle.render();
    assert!(
        text.contains("pushrail_retries_scheduled_total{kind=\"webhook\"} 2"),
        "{text}"
    );
    assert!(text.contains("# HELP pushrail_build_info"), "{text}");
}
