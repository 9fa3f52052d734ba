//! Commands that contact no node: configuration, completions, manual pages.

use std::fs;
use std::path::Path;
use std::process::{Command, Output};

use harness::process::pushrail_binary;

fn run_cli(args: &[&str], environment: &[(&str, &str)]) -> Output {
    let mut command = Command::new(pushrail_binary());
    for (name, _) in std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("PUSHRAIL_")) {
        command.env_remove(name);
    }
    command
        .args(args)
        .envs(environment.iter().copied())
        .output()
        .unwrap()
}

fn successful_stdout(output: &Output) -> String {
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout.clone()).unwrap()
}

#[test]
fn config_check_reports_all_errors_offline() {
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("node.toml");
    fs::write(
        &file,
        "node_id = 1\ndata_dir = \"d\"\n[delivery]\nconcurrency = 0\n",
    )
    .unwrap();
    let file = file.to_str().unwrap();
    let flags = ["config", "check", "--config", file];

    let invalid = run_cli(
        &[&flags[..], &["--listen", "nowhere"]].concat(),
        &[("PUSHRAIL_LOG__FORMAT", "xml"), ("PUSHRAIL_API_TOKEN", "hidden")],
    );
    let valid = run_cli(&[&flags[..], &["--set", "delivery.concurrency=8"]].concat(), &[]);

    let stderr = String::from_utf8(invalid.stderr).unwrap();
    assert_eq!(invalid.status.code(), Some(2), "{stderr}");
    assert!(invalid.stdout.is_empty());
    for part in [
        &format!("delivery.concurrency = `0` ({file}:4)"),
        "listen = `nowhere` (--listen)",
        "log.format = `xml` (PUSHRAIL_LOG__FORMAT)",
        "unknown key api_token (PUSHRAIL_API_TOKEN)",
    ] {
        assert!(stderr.contains(part), "{part}: {stderr}");
    }
    assert!(!stderr.contains("hidden"), "{stderr}");
    assert!(valid.status.success(), "{valid:?}");
    assert!(!Path::new("d").exists(), "nothing was opened");
}

#[test]
fn printed_config_shows_sources_and_round_trips() {
    let directory = tempfile::tempdir().unwrap();
    let flags = ["--node-id", "3", "--data-dir", "d", "--set", "log.level=debug"];
    let environment = [("PUSHRAIL_DELIVERY__CONCURRENCY", "9")];
    let print = |output: &str| {
        let args = [&["config", "print", "-o", output][..], &flags[..]].concat();
        successful_stdout(&run_cli(&args, &environment))
    };

    let table = print("table");
    let json = print("json");
    let toml = print("toml");
    let file = directory.path().join("node.toml");
    fs::write(&file, &toml).unwrap();
    let again = run_cli(
        &[
            "config",
            "print",
            "-o",
            "json",
            "--config",
            file.to_str().unwrap(),
        ],
        &[],
    );

    let words: Vec<&str> = table
        .lines()
        .find(|line| line.starts_with("delivery.concurrency"))
        .unwrap()
        .split_whitespace()
        .collect();
    assert_eq!(
        words,
        ["delivery.concurrency", "9", "PUSHRAIL_DELIVERY__CONCURRENCY"]
    );
    let values = |text: &str| -> Vec<(String, String)> {
        let all: serde_json::Value = serde_json::from_str(text).unwrap();
        let keys = all["configuration"].as_array().unwrap().iter();
        let text = |entry: &serde_json::Value| entry.as_str().unwrap().to_owned();
        keys.map(|entry| (text(&entry["key"]), text(&entry["value"])))
            .collect()
    };
    assert_eq!(values(&successful_stdout(&again)), values(&json));
}

#[test]
fn shell_parses_generated_completions() {
    let script = successful_stdout(&run_cli(&["completion", "bash"], &[]));

    // Use a file, because the script exceeds the maximum length of an argument.
    let directory = tempfile::tempdir().unwrap();
    let file = directory.path().join("pushrail.bash");
    fs::write(&file, &script).unwrap();
    let read = Command::new("bash").arg("-n").arg(&file).output().unwrap();

    assert!(read.status.success(), "{read:?}");
    for verb in ["sandbox", "explain", "consistency"] {
        assert!(script.contains(verb), "{verb}");
    }
}

#[test]
fn writes_man_pages_to_requested_directory() {
    let directory = tempfile::tempdir().unwrap();
    let pages = directory.path().join("man1");

    let first = successful_stdout(&run_cli(&["man", pages.to_str().unwrap()], &[]));

    assert_eq!(first.trim(), pages.join("pushrail.1").to_str().unwrap());
    for page in ["pushrail.1", "pushrail-serve.1", "pushrail-events-explain.1"] {
        assert!(
            fs::read_to_string(pages.join(page)).unwrap().contains(".TH"),
            "{page}"
        );
    }
}
