//! Runs the failure suite for a minute and checks that every guarantee holds. Also checks that the suite finds each
//! deliberate bug.

use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output};
use std::time::{Duration, Instant};

use harness::process::{find_sibling_binary, pushrail_binary};

/// Selects all workloads except backups, which find none of the deliberate bugs and would slow the search.
const WITHOUT_BACKUPS: &str = "--workload=publish,settings,letters,reads";

/// A publish rate that unoptimised nodes can sustain. At a higher rate, draining the backlog outlasts the run.
const RATE: &str = "--rate=100";

/// Runs `pushrail-jepsen run` on this binary. The history is kept if the run fails.
fn run_jepsen(binary: &Path, args: &[&str], environment: &[(&str, &str)]) -> (Output, tempfile::TempDir) {
    let out = tempfile::tempdir().unwrap();
    let program = find_sibling_binary("pushrail-jepsen").expect("the failure suite; `tests/run` builds it");
    let mut command = Command::new(program);
    command.envs(environment.iter().copied());
    command.arg("run").args(args).arg("--binary").arg(binary);
    let output = command.arg("--out").arg(out.path()).output().unwrap();
    (output, out)
}

#[test]
fn guarantees_hold_under_one_minute_of_faults() {
    // Omit the `rolling` fault, which takes as long as three others, and the lasting faults.
    let faults = "--fault=kill,stop,partition,delay,clock,disk,power,damage,members,receivers,restart";
    assert_suite_passes(&[faults, "--time=60s", RATE, "--seed=8526"]);
}

#[test]
fn guarantees_hold_during_rolling_restart() {
    assert_suite_passes(&["--nodes=5", "--fault=rolling", "--time=5s", "--rate=50"]);
}

#[test]
fn hostile_traffic_causes_no_crash_or_loss() {
    assert_suite_passes(&["--fault=hostile", "--time=5s", "--rate=50"]);
}

#[test]
fn guarantees_hold_when_maintenance_is_interrupted() {
    let summary = assert_suite_passes(&["--fault=steps", "--time=3s", "--rate=20"]);

    // These steps recur, so even a starved machine cannot miss them.
    for step in ["starting an era", "sealing an era", "comparing a slice"] {
        let line = summary.lines().find(|line| line.contains(step));
        assert!(
            line.is_some_and(|line| !line.ends_with("kill 0, power 0")),
            "{summary}"
        );
    }
}

/// Returns the summary of the run.
fn assert_suite_passes(args: &[&str]) -> String {
    let (output, out) = run_jepsen(&pushrail_binary(), args, &[]);

    let stdout = String::from_utf8_lossy(&output.stdout);
    let progress = String::from_utf8_lossy(&output.stderr);
    // Other tests may starve the machine. The progress rule is checked last, so this verdict means that no other rule
    // was broken or inconclusive.
    let is_starved = stdout.contains("inconclusive: the machine was overloaded");
    if !output.status.success() && !is_starved {
        panic!(
            "{}\n{progress}\n{stdout}\nsee {}",
            output.status,
            out.keep().display()
        );
    }
    assert!(
        is_starved || stdout.contains("valid: every promise was kept"),
        "{stdout}"
    );
    assert!(
        stdout.contains("kept    A cluster restored from a backup"),
        "{stdout}"
    );
    stdout.into_owned()
}

/// Checks that the suite notices if a restored cluster starts delivering too early. To cause that, a wrapper script
/// around `pushrail` replaces `--dry-run` with `--yes`, so that previewing the resume really resumes the cluster.
#[test]
fn detects_restored_cluster_sending_early() {
    let directory = tempfile::tempdir().unwrap();
    let script = directory.path().join("pushrail");
    let text = r#"#!/bin/bash
        exec "$REAL" "${@/#--dry-run/--yes}""#;
    std::fs::write(&script, text).unwrap();
    std::fs::set_permissions(&script, std::fs::Permissions::from_mode(0o755)).unwrap();

    let args = [
        "--fault=none",
        "--workload=publish,backups",
        "--time=5s",
        "--rate=100",
    ];
    let (output, _out) = run_jepsen(&script, &args, &[("REAL", pushrail_binary().to_str().unwrap())]);

    let verdict = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{verdict}");
    assert!(verdict.contains("a restored cluster sent"), "{verdict}");
}

/// Runs the suite with these faults against `pushrail-faulty`, a build with deliberate bugs. Checks that the suite
/// finds `bug`, and that its report contains one of the strings in `expected`.
fn assert_suite_detects(bug: &str, faults: &str, time: &str, expected: &[&str]) {
    let faulty = find_sibling_binary("pushrail-faulty").expect("`pushrail` with bugs; `tests/run` builds it");
    let started_at = Instant::now();
    let (output, _out) = run_jepsen(
        &faulty,
        // With this seed, each node is cut off at some point, including leaders.
        &[
            "--fault",
            faults,
            "--time",
            time,
            "--seed=2",
            RATE,
            WITHOUT_BACKUPS,
        ],
        &[("FAULTY", bug)],
    );

    let verdict = String::from_utf8_lossy(&output.stdout);
    let progress = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{progress}\n{verdict}");
    assert!(
        expected.iter().any(|expected| verdict.contains(expected)),
        "{progress}\n{verdict}"
    );
    assert!(
        started_at.elapsed() < Duration::from_secs(120),
        "{:?}",
        started_at.elapsed()
    );
}

#[test]
fn detects_ack_before_commit() {
    // The bug `ack-before-commit` shows only when a leader is cut off, and not every time, so the run is long.
    assert_suite_detects("ack-before-commit", "partition", "40s", &["BROKEN"]);
}

#[test]
fn detects_ack_before_fsync() {
    assert_suite_detects("ack-before-fsync", "power", "30s", &["acknowledged data is lost"]);
}

#[test]
fn detects_lost_attempt_outcome() {
    assert_suite_detects("lose-outcome", "none", "5s", &["0 of them on record"]);
}

#[test]
fn detects_delivery_without_lease() {
    // The bug `no-lease` shows only if a node has retries scheduled when it is cut off, so the run is long.
    assert_suite_detects(
        "no-lease",
        "partition",
        "45s",
        &[
            "had been cut off",
            "whose rotation had been acknowledged",
            "after the pause was acknowledged",
        ],
    );
}

#[test]
fn detects_ignored_pause() {
    assert_suite_detects(
        "ignore-pause",
        "none",
        "10s",
        &["after the pause was acknowledged"],
    );
}
