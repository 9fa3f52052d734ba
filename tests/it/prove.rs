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
fn run(binary: &Path, args: &[&str], environment: &[(&str, &str)]) -> (Output, tempfile::TempDir) {
    let out = tempfile::tempdir().unwrap();
    let program = find_sibling_binary("pushrail-jepsen").expect("the failure suite; `tests/run` builds it");
    let mut command = Command::new(program);
    command.envs(environment.iter().copied());
    command.arg("run").args(args).arg("--binary").arg(binary);
    let output = command.arg("--out").arg(out.path()).output().unwrap();
    (output, out)
}

#[test]
fn a_minute_of_faults_breaks_no_promise() {
    // Omit the `rolling` fault, because it takes as long as three other faults.
    let faults = "--fault=kill,stop,partition,delay,clock,disk,power,damage,members,receivers,restart";
    is_valid(&[faults, "--time=60s", RATE, "--seed=8526"]);
}

#[test]
fn a_rolling_restart_of_five_nodes_breaks_no_promise() {
    is_valid(&["--nodes=5", "--fault=rolling", "--time=5s", "--rate=50"]);
}

#[test]
fn hostile_callers_and_servers_stop_no_node_and_lose_nothing() {
    is_valid(&["--fault=hostile", "--time=5s", "--rate=50"]);
}

fn is_valid(args: &[&str]) {
    let (output, out) = run(&pushrail_binary(), args, &[]);

    let (said, progress) = (
        String::from_utf8_lossy(&output.stdout),
        String::from_utf8_lossy(&output.stderr),
    );
    if !output.status.success() {
        panic!(
            "{}\n{progress}\n{said}\nsee {}",
            output.status,
            out.keep().display()
        );
    }
    assert!(said.contains("valid: every promise was kept"), "{said}");
    assert!(
        said.contains("kept    A cluster restored from a backup"),
        "{said}"
    );
}

/// Checks that the suite notices if a restored cluster starts delivering too early. To cause that, a wrapper script
/// around `pushrail` replaces `--dry-run` with `--yes`, so that previewing the resume really resumes the cluster.
#[test]
fn a_restored_cluster_that_sends_is_found() {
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
    let (output, _out) = run(&script, &args, &[("REAL", pushrail_binary().to_str().unwrap())]);

    let judged = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{judged}");
    assert!(judged.contains("a restored cluster sent"), "{judged}");
}

/// Runs the suite with these faults against `pushrail-faulty`, a build with deliberate bugs. Checks that the suite
/// finds `bug`, and that its report contains one of the strings in `said`.
fn finds(bug: &str, faults: &str, time: &str, said: &[&str]) {
    let faulty = find_sibling_binary("pushrail-faulty").expect("`pushrail` with bugs; `tests/run` builds it");
    let began = Instant::now();
    let (output, _out) = run(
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

    let judged = String::from_utf8_lossy(&output.stdout);
    let progress = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{progress}\n{judged}");
    assert!(
        said.iter().any(|said| judged.contains(said)),
        "{progress}\n{judged}"
    );
    assert!(
        began.elapsed() < Duration::from_secs(120),
        "{:?}",
        began.elapsed()
    );
}

#[test]
fn an_acknowledgement_before_the_commit_is_found() {
    // The bug `ack-before-commit` shows only when a leader is cut off, and not every time, so the run is long.
    finds("ack-before-commit", "partition", "40s", &["BROKEN"]);
}

#[test]
fn an_acknowledgement_before_the_fsync_is_found() {
    finds("ack-before-fsync", "power", "30s", &["acknowledged data is lost"]);
}

#[test]
fn a_lost_outcome_is_found() {
    finds("lose-outcome", "none", "5s", &["0 of them on record"]);
}

#[test]
fn a_node_without_a_lease_is_found() {
    // The bug `no-lease` shows only if a node has retries scheduled when it is cut off, so the run is long.
    finds(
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
fn a_pause_that_is_ignored_is_found() {
    finds(
        "ignore-pause",
        "none",
        "10s",
        &["after the pause was acknowledged"],
    );
}
