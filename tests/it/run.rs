//! `tests/run` fails if any of its steps fails.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Output};

/// Runs a copy of the script with stand-ins for all tools; `cargo` and `rustup` do what is given.
fn judged(cargo: &str, rustup: &str) -> Output {
    let checkout = tempfile::tempdir().unwrap();
    let from = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    for file in ["tests/run", "deploy/build-tools.sh", "deploy/rocksdb.sh"] {
        let to = checkout.path().join(file);
        fs::create_dir_all(to.parent().unwrap()).unwrap();
        fs::copy(from.join(file), to).unwrap();
    }
    let tools = checkout.path().join("tools");
    fs::create_dir(&tools).unwrap();
    let program = |path: std::path::PathBuf, does: &str| {
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, format!("#!/bin/sh\n{does}\n")).unwrap();
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
    };
    for script in [
        "destinations/lint",
        "destinations/run",
        "console/lint",
        "console/run",
        "deploy/lint",
        "deploy/run",
    ] {
        program(checkout.path().join("tests").join(script), "");
    }
    for (tool, does) in [
        ("cargo", cargo),
        ("rustup", rustup),
        ("apt-get", ""),
        ("sudo", ""),
        ("strace", ""),
        ("c++", ""),
        ("make", ""),
        ("setpriv", ""),
    ] {
        program(tools.join(tool), does);
    }
    let path = std::env::var("PATH").unwrap();
    Command::new("bash")
        .arg(checkout.path().join("tests/run"))
        .env("PATH", format!("{}:{path}", tools.display()))
        .env("LIBCLANG_PATH", &tools)
        .env("ROCKSDB_LIB_DIR", &tools)
        .output()
        .unwrap()
}

#[test]
fn a_tool_that_cannot_be_installed_fails_the_step_that_installs_it() {
    // What is missing is not the last tool to be looked for: the one after it is there.
    let without_clippy = "case \"$1\" in clippy) exit 1 ;; esac";

    let judged = judged(without_clippy, "exit 1");

    let said = String::from_utf8_lossy(&judged.stdout);
    assert!(!judged.status.success(), "{said}");
    assert!(said.contains("✗ tools") && !said.contains('✓'), "{said}");
}

#[test]
fn where_all_goes_well_every_step_is_said_to_have_gone_well() {
    let judged = judged("", "");

    let said = String::from_utf8_lossy(&judged.stdout);
    assert!(judged.status.success(), "{said}");
    assert!(
        said.contains("✓ tools") && said.contains("✓ all") && !said.contains('✗'),
        "{said}"
    );
}
