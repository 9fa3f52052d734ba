//! Runs the demo, from starting the nodes to checking the result.

use std::process::ExitCode;
use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, linearizable};
use harness::audit::{audit_deliveries, wait_until_drained};
use harness::cluster::{Cluster, ClusterOptions};
use harness::load::{AcknowledgedEvent, LoadGenerator};
use pushrail_api::v1;

use crate::CleanupMode;
use crate::keep;
use crate::output::{ProgressReporter, bold, dim, green, print_line, red};
use crate::report::{RunStats, format_report};
use crate::scenario::{DemoScenario, EVENTS};

/// The time limit for each step of the demo. It is far longer than a step usually takes.
const STEP_TIMEOUT: Duration = Duration::from_secs(120);

pub(crate) async fn run_demo(after: CleanupMode) -> ExitCode {
    match run_steps(after).await {
        Ok(code) => code,
        Err(reason) => {
            print_line(red(&format!("the demo failed: {reason}")));
            ExitCode::FAILURE
        }
    }
}

async fn run_steps(after: CleanupMode) -> Result<ExitCode, String> {
    print_line(bold("Three nodes"));
    let mut scenario = DemoScenario::start_receivers().await;
    let shape = match after {
        CleanupMode::Clean => ClusterOptions::three_nodes(),
        CleanupMode::Keep => ClusterOptions::three_nodes().with_detached_processes(),
    };
    let started = Instant::now();
    let mut cluster = Cluster::start(shape).await;
    for api in cluster.apis() {
        let node = cluster.node(api.node());
        print_line(format!(
            "  node {} on {}, data in {}",
            api.node(),
            node.client_address(),
            node.data_dir().display()
        ));
    }
    print_line(dim(&format!(
        "  cluster ready after {:.1} s",
        started.elapsed().as_secs_f64()
    )));

    print_line(bold("\nThree customers and their endpoints"));
    for line in scenario
        .create_resources(&cluster.api(1))
        .await
        .map_err(|status| status.to_string())?
    {
        print_line(line);
    }

    print_line(bold(&format!(
        "\nPublishing {EVENTS} events through all three nodes"
    )));
    scenario.offline.stop_listening().await;
    let published = publish_and_kill_leader(&mut cluster).await?;
    scenario.offline.start_listening().await;

    let killed = published.killed;
    cluster.wait_until_ready().await;
    let follower = cluster.follower().await;
    let api = cluster.api(follower);
    wait_for_deliveries(&api, &scenario, &published.acknowledged).await?;

    let audit = audit_deliveries(&api, &published.acknowledged, &scenario.endpoints).await;
    let stats = RunStats::compute(&published, &scenario, &audit);
    print_line(bold("\nResults"));
    print_line(format_report(&stats, &audit));
    explain_retried_event(&mut cluster, &api, &published.acknowledged).await?;

    for fault in audit.faults.iter().take(20) {
        print_line(red(&format!("  unaccounted for: {fault}")));
    }
    let code = if audit.faults.is_empty() {
        print_line(green(&format!(
            "\n✓ every acknowledged event is accounted for, although node {killed} was killed halfway through"
        )));
        ExitCode::SUCCESS
    } else {
        print_line(red(&format!(
            "\n✗ the audit found {} problems",
            audit.faults.len()
        )));
        ExitCode::FAILURE
    };
    if after == CleanupMode::Keep {
        keep::keep_cluster_running(cluster, scenario).await?;
    }
    Ok(code)
}

/// The result of the publishing phase.
pub(crate) struct PublishSummary {
    pub(crate) acknowledged: Vec<AcknowledgedEvent>,
    pub(crate) started_at: Instant,
    pub(crate) repeats: usize,
    pub(crate) killed: u64,
    pub(crate) killed_at: Instant,
}

async fn publish_and_kill_leader(cluster: &mut Cluster) -> Result<PublishSummary, String> {
    let leader = cluster.leader().await;
    let mut progress = ProgressReporter::new("acknowledged", EVENTS);
    let load = LoadGenerator::start(cluster.apis(), DemoScenario::load_plan());

    wait_for_acks(&load, EVENTS / 2, &mut progress).await;
    cluster.kill(leader);
    let killed_at = Instant::now();
    progress.print_above(&format!(
        "  killed the leader, node {leader}, with SIGKILL after {} acknowledged events",
        load.acknowledged_count()
    ));
    wait_for_acks(&load, EVENTS * 3 / 4, &mut progress).await;
    cluster.restart(leader);
    progress.print_above(&format!(
        "  restarted node {leader} after {} acknowledged events",
        load.acknowledged_count()
    ));
    wait_for_acks(&load, EVENTS, &mut progress).await;
    progress.finish();

    let started_at = load.started_at();
    let repeats = load.retry_count();
    let acknowledged = load.finish(STEP_TIMEOUT).await?;
    Ok(PublishSummary {
        acknowledged,
        started_at,
        repeats,
        killed: leader,
        killed_at,
    })
}

async fn wait_for_acks(load: &LoadGenerator, events: usize, progress: &mut ProgressReporter) {
    let mut tick = tokio::time::interval(Duration::from_millis(10));
    let deadline = Instant::now() + STEP_TIMEOUT;
    while load.acknowledged_count() < events && Instant::now() < deadline {
        progress.set_position(load.acknowledged_count());
        tick.tick().await;
    }
    progress.set_position(load.acknowledged_count());
}

async fn wait_for_deliveries(
    api: &ApiClient,
    scenario: &DemoScenario,
    acknowledged: &[AcknowledgedEvent],
) -> Result<(), String> {
    let expected = acknowledged
        .iter()
        .map(|ack| usize::try_from(ack.deliveries).unwrap_or(0))
        .sum();
    let mut progress = ProgressReporter::new("delivered", expected);
    let wait = wait_until_drained(api, &scenario.endpoints, STEP_TIMEOUT);
    tokio::pin!(wait);
    let mut tick = tokio::time::interval(Duration::from_millis(100));
    let result = loop {
        tokio::select! {
            result = &mut wait => break result,
            _ = tick.tick() => {
                let arrived = scenario.endpoints.iter().map(|ack| ack.receiver.accepted_counts(&ack.path).len()).sum();
                progress.set_position(arrived);
            }
        }
    };
    progress.finish();
    result
}

/// Runs `pushrail events explain` against a follower, for an event that needed a retry.
async fn explain_retried_event(
    cluster: &mut Cluster,
    api: &ApiClient,
    acknowledged: &[AcknowledgedEvent],
) -> Result<(), String> {
    let mut chosen = None;
    for ack in acknowledged
        .iter()
        .filter(|ack| ack.tenant == "acme" && ack.deliveries > 1)
    {
        let explanation = api
            .explain(&ack.tenant, &ack.event, linearizable())
            .await
            .map_err(|status| status.to_string())?;
        let attempts = |explained: &v1::ExplainedDelivery| explained.attempts.len();
        if explanation.deliveries.iter().map(attempts).max().unwrap_or(0) > 1 {
            chosen = Some(ack);
            break;
        }
    }
    let Some(ack) = chosen else { return Ok(()) };
    let server = cluster.node(api.node()).client_address().to_string();
    let args = [
        "events",
        "explain",
        &ack.event,
        "--tenant",
        &ack.tenant,
        "--server",
        &server,
    ];
    print_line(bold(&format!(
        "\nThe history of one event, read from node {}, which is not the leader",
        api.node()
    )));
    print_line(dim(&format!("  $ pushrail {}", args.join(" "))));
    let output = tokio::process::Command::new(harness::process::pushrail_binary())
        .args(args)
        .output()
        .await
        .map_err(|error| format!("run pushrail: {error}"))?;
    if !output.status.success() {
        return Err(format!(
            "pushrail {}: {}",
            args.join(" "),
            String::from_utf8_lossy(&output.stderr)
        ));
    }
    for line in String::from_utf8_lossy(&output.stdout).lines() {
        print_line(format!("  {line}"));
    }
    Ok(())
}
