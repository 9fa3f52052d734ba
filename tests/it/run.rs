//! `tests/run` fails if any of its steps fails, and builds only what a named test needs.

use std::collections::BTreeSet;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output};

/// Runs a copy of `tests/run` with stubs in place of all tools. The parameters `cargo` and `rustup` contain the shell
/// code for those two stubs.
fn run_with_stub_tools(args: &[&str], cargo: &str, rustup: &str) -> Output {
    run_with_environment(args, cargo, rustup, &[])
}

/// Also sets environment variables. `UNSHARE_STATUS` is the exit code of the stub for `unshare`.
fn run_with_environment(args: &[&str], cargo: &str, rustup: &str, variables: &[(&str, &str)]) -> Output {
    let checkout = tempfile::tempdir().unwrap();
    let from = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    for file in [
        "tests/run",
        "tests/select.sh",
        "tests/tools.sh",
        "deploy/build-tools.sh",
        "deploy/rocksdb.sh",
    ] {
        let to = checkout.path().join(file);
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        fs::copy(from.join(file), to).unwrap();
    }
    let tools = checkout.path().join("tools");
    fs::create_dir(&tools).unwrap();
    let program = |path: std::path::PathBuf, body: &str| {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, format!("#!/bin/sh\n{body}\n")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    };
    for script in [
        "age",
        "destinations/lint",
        "destinations/run",
        "console/lint",
        "console/run",
        "deploy/lint",
        "deploy/run",
        "sdk/run",
    ] {
        program(checkout.path().join("tests").join(script), "");
    }
    for (tool, body) in [
        ("cargo", cargo),
        ("rustup", rustup),
        ("apt-get", ""),
        ("sudo", ""),
        ("strace", ""),
        ("c++", ""),
        ("make", ""),
        ("node", ""),
        ("setpriv", ""),
        ("unshare", "exit ${UNSHARE_STATUS:-0}"),
    ] {
        program(tools.join(tool), body);
    }
    let path = std::env::var("PATH").unwrap();
    Command::new("bash")
        .arg(checkout.path().join("tests/run"))
        .args(args)
        .env("PATH", format!("{}:{path}", tools.display()))
        .env("LIBCLANG_PATH", &tools)
        .env("ROCKSDB_LIB_DIR", &tools)
        .envs(variables.iter().copied())
        .output()
        .unwrap()
}

#[test]
fn failed_tool_install_fails_its_step() {
    // Make clippy the missing tool. The check after it succeeds, and that success must not hide the failure.
    let without_clippy = "case \"$1\" in clippy) exit 1 ;; esac";

    let output = run_with_stub_tools(&[], without_clippy, "exit 1");

    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(!output.status.success(), "{stdout}");
    assert!(stdout.contains("✗ tools") && !stdout.contains('✓'), "{stdout}");
}

#[test]
fn successful_run_reports_every_step_passed() {
    let output = run_with_stub_tools(&["--all"], "", "");

    let stdout = String::from_utf8_lossy(&output.stdout);
    assert!(output.status.success(), "{stdout}");
    assert!(
        stdout.contains("✓ destinations") && stdout.contains("✓ all") && !stdout.contains('✗'),
        "{stdout}"
    );
}

#[test]
fn failing_cargo_command_fails_its_step() {
    for (command, step) in [
        ("build", "build"),
        ("clippy", "lint"),
        ("nextest", "test"),
        ("doc", "docs"),
    ] {
        let cargo = format!("[ \"$1\" != {command} ] || [ \"$2\" = --version ]");

        let output = run_with_stub_tools(&["--all"], &cargo, "");

        let stdout = String::from_utf8_lossy(&output.stdout);
        assert!(
            !output.status.success() && stdout.contains(&format!("✗ {step}")),
            "{stdout}"
        );
    }
}

#[test]
fn selects_profile_by_released_binaries() {
    for (args, released, profile) in [
        (&[][..], "", "quick"),
        (&[], "releases", "quick-released"),
        (&["--all"], "", "default"),
        (&["--all"], "releases", "released"),
        (&["upgrade"], "", "default"),
        (&["upgrade"], "releases", "released"),
    ] {
        let cargo = r#"[ "$2" != run ] || echo "profile $NEXTEST_PROFILE.""#;

        let output = run_with_environment(args, cargo, "", &[("TESTS_RELEASED", released)]);

        let stdout = String::from_utf8_lossy(&output.stdout);
        assert!(stdout.contains(&format!("profile {profile}.")), "{output:?}");
    }
}

#[test]
fn skips_small_disk_tests_without_namespaces() {
    for (status, is_skipped) in [("0", false), ("1", true)] {
        let cargo = r#"[ "$2" != run ] || echo "$*""#;

        let output = run_with_environment(&[], cargo, "", &[("UNSHARE_STATUS", status)]);

        let stdout = String::from_utf8_lossy(&output.stdout);
        assert_eq!(
            stdout.contains("-- --skip ::small_disk::"),
            is_skipped,
            "{output:?}"
        );
    }
}

#[test]
fn test_name_selects_matching_binaries() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let script = r#". tests/select.sh; select_tests "$@"; echo "${packages[*]:2}: ${targets[*]}""#;
    for (names, expected) in [
        (
            "mistyped_command_gets_suggestion --no-capture",
            "-p pushrail-server: --lib",
        ),
        (
            "formats_retry_policy_on_one_line --no-capture mistyped_command_gets_suggestion",
            "-p pushrail-core -p pushrail-server: --lib",
        ),
        (
            "large_events::retention_command_bounds_deliveries_and_weight",
            "-p pushrail-machine: --test rules",
        ),
        (
            "test_name_selects_matching_binaries",
            "-p pushrail-tests -p pushrail-server -p pushrail-jepsen: --test it",
        ),
        ("-E all()", ": --tests"),
    ] {
        let mut bash = Command::new("bash");
        bash.args(["-euc", script, "-"]).args(names.split(' '));

        let selected = bash.current_dir(root).output().unwrap();

        assert_eq!(
            String::from_utf8_lossy(&selected.stdout).trim_end(),
            expected,
            "{selected:?}"
        );
    }
}

#[test]
fn single_test_builds_with_workspace_features() {
    let features = |selection: &[&str]| -> BTreeSet<String> {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args([
            "tree",
            "--locked",
            "--offline",
            "--prefix=none",
            "--format={p} {f}",
        ]);
        let tree = crate::over_http::run_checked(cargo.args(selection));
        let lines = tree.lines().filter(|line| !line.is_empty());
        lines
            .map(|line| line.trim_end_matches(" (*)").to_owned())
            .collect()
    };

    let whole = features(&["--workspace"]);
    let single = features(&["-p", "pushrail-features"]);

    let missing: Vec<_> = whole.difference(&single).collect();
    assert!(
        missing.is_empty(),
        "add them to tests/features/Cargo.toml: {missing:#?}"
    );
}
