//! Runs every file in `scenarios/`. A file consists of blocks separated by blank lines. Each block has commands, then a
//! line of dashes, then the expected output. `UPDATE=1` rewrites the expected output, so review the diff after using
//! it.

use std::fs;
use std::path::PathBuf;

use crate::script::ScenarioRunner;

const DASHES: &str = "----";

#[test]
fn scenarios_match_expected_output() {
    let folder = PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("scenarios");
    let mut paths: Vec<_> = fs::read_dir(&folder)
        .unwrap()
        .map(|file| file.unwrap().path())
        .collect();
    paths.sort();
    assert!(!paths.is_empty(), "there are scenarios in {}", folder.display());
    let update = std::env::var("UPDATE").is_ok_and(|update| update == "1");

    let mut differing = Vec::new();
    for path in paths {
        let expected = fs::read_to_string(&path).unwrap();
        let actual = run_scenario(&expected);
        if actual != expected {
            if update {
                fs::write(&path, &actual).unwrap();
            } else {
                differing.push(describe_difference(&path, &expected, &actual));
            }
        }
    }

    assert!(
        differing.is_empty(),
        "{}\nUPDATE=1 writes what comes now",
        differing.join("\n")
    );
}

/// Runs a scenario, and returns the scenario's text with the actual output in place of the expected output.
fn run_scenario(expected: &str) -> String {
    let mut script = ScenarioRunner::new();
    let mut actual = String::new();
    for block in expected
        .split("\n\n")
        .map(str::trim_end)
        .filter(|block| !block.is_empty())
    {
        let commands: Vec<&str> = block.lines().take_while(|line| *line != DASHES).collect();
        actual.push_str(&commands.join("\n"));
        actual.push('\n');
        let mut output = Vec::new();
        for line in commands.iter().filter(|line| !line.starts_with('#')) {
            output.extend(script.run_line(line));
        }
        if commands.iter().any(|line| !line.starts_with('#')) {
            actual.push_str(DASHES);
            actual.push('\n');
            for line in output {
                actual.push_str(&line);
                actual.push('\n');
            }
        }
        actual.push('\n');
    }
    actual.truncate(actual.trim_end().len());
    actual.push('\n');
    actual
}

fn describe_difference(path: &std::path::Path, expected: &str, actual: &str) -> String {
    let line = expected
        .lines()
        .zip(actual.lines())
        .position(|(expected, actual)| expected != actual)
        .unwrap_or_else(|| expected.lines().count().min(actual.lines().count()));
    format!(
        "{}:{}: written {:?}, comes {:?}",
        path.display(),
        line + 1,
        expected.lines().nth(line).unwrap_or_default(),
        actual.lines().nth(line).unwrap_or_default(),
    )
}
