//! Project rules that no linter checks: file headers, forbidden strings, and required docs.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

pub(crate) fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

/// Returns the paths of all project files, relative to the root. Hidden files and build output are excluded.
fn files() -> Vec<PathBuf> {
    fn walk(directory: &Path, root: &Path, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            if name.starts_with('.') || name == "node_modules" || (directory == root && name == "target") {
                continue;
            }
            if path.is_dir() {
                walk(&path, root, found);
            } else {
                found.push(path.strip_prefix(root).unwrap().to_owned());
            }
        }
    }
    let mut found = Vec::new();
    walk(&root(), &root(), &mut found);
    found.sort();
    assert!(found.len() > 50, "the project was not found: {found:?}");
    found
}

pub(crate) fn with_extension(extension: &str) -> Vec<(String, String)> {
    let of = |path: &PathBuf| path.extension().is_some_and(|found| found == extension);
    let read = |path: PathBuf| {
        let text = fs::read_to_string(root().join(&path)).unwrap();
        (path.display().to_string(), text)
    };
    files().into_iter().filter(of).map(read).collect()
}

pub(crate) fn none(rule: &str, broken: Vec<String>) {
    assert!(broken.is_empty(), "{rule}:\n  {}", broken.join("\n  "));
}

#[test]
fn every_file_of_code_opens_with_what_it_is_in_one_to_six_lines() {
    let mut broken = Vec::new();
    for (path, text) in with_extension("rs") {
        let head = text.lines().take_while(|line| line.starts_with("//!")).count();
        if !(1..=6).contains(&head) {
            broken.push(format!("{path}: {head} lines of `//!`"));
        }
    }
    none("the head of a file", broken);
}

#[test]
fn outside_json_becomes_a_value_only_through_the_bounded_parser() {
    let mut broken = Vec::new();
    for (path, text) in with_extension("rs") {
        let is_product = ["adapters/", "node/"]
            .iter()
            .any(|folder| path.starts_with(folder));
        if !is_product || path.contains("tests") || path.ends_with("fuzz.rs") {
            continue;
        }
        let code = text.split("\nmod tests {").next().unwrap();
        for (number, line) in code.lines().enumerate() {
            let names_value = line
                .split(|c: char| !c.is_alphanumeric())
                .any(|word| word == "Value");
            if line.contains("serde_json::from_") && names_value && !line.contains("Value::") {
                broken.push(format!("{path}:{}: {}", number + 1, line.trim()));
            }
        }
    }
    none("use pushrail_model::json instead", broken);
}

#[test]
fn ring_is_the_only_crypto_provider() {
    let lock = fs::read_to_string(root().join("Cargo.lock")).unwrap();
    let is_locked = |name: &&str| lock.contains(&format!("name = \"{name}\""));

    let found: Vec<&str> = ["ring", "aws-lc-rs", "openssl-sys", "native-tls"]
        .into_iter()
        .filter(is_locked)
        .collect();

    assert_eq!(found, ["ring"]);
}

#[test]
fn nothing_is_left_for_later_and_no_test_is_switched_off() {
    // The forbidden markers are assembled at run time, so that this file does not match itself.
    let marks = [
        "TO".to_owned() + "DO",
        "FIX".to_owned() + "ME",
        "XX".to_owned() + "X",
    ];
    let attributes = ["#[ig".to_owned() + "nore", "#[should_".to_owned() + "panic"];
    let mut broken = Vec::new();
    for extension in ["rs", "proto", "toml", "md", "sh"] {
        for (path, text) in with_extension(extension) {
            for (number, line) in text.lines().enumerate() {
                let mark = marks.iter().any(|mark| {
                    line.split(|c: char| !c.is_alphanumeric())
                        .any(|word| word == mark)
                });
                // Skip conventions.md, which names the forbidden markers.
                let named = path.ends_with("conventions.md");
                if !named
                    && (mark
                        || (extension == "rs" && attributes.iter().any(|one| line.contains(one.as_str()))))
                {
                    broken.push(format!("{path}:{}: {}", number + 1, line.trim()));
                }
            }
        }
    }
    none("left for later", broken);
}

#[test]
fn no_test_sleeps_for_a_time_that_somebody_guessed() {
    let sleep = "sle".to_owned() + "ep(";
    let mut broken = Vec::new();
    for (path, text) in with_extension("rs") {
        let test = path.starts_with("tests/");
        for (number, line) in text.lines().enumerate() {
            if test && line.contains(&sleep) {
                broken.push(format!("{path}:{}: {}", number + 1, line.trim()));
            }
        }
    }
    none("sleeps", broken);
}

#[test]
fn the_root_has_only_the_known_entries() {
    let known = [
        "Cargo.lock",
        "Cargo.toml",
        "README.md",
        "adapters",
        "deploy",
        "jepsen",
        "node",
        "raft",
        "storage",
        "target",
        "tests",
    ];
    let mut broken = Vec::new();
    for entry in fs::read_dir(root()).unwrap() {
        let name = entry.unwrap().file_name().to_string_lossy().into_owned();
        if !name.starts_with('.') && !known.contains(&name.as_str()) {
            broken.push(name);
        }
    }
    none("top-level entries", broken);
}

#[test]
fn every_crate_has_its_docs() {
    let docs = [
        "README.md",
        "node/docs/architecture.md",
        "node/docs/conventions.md",
        "node/docs/loss-contract.md",
        "node/docs/errors.md",
        "node/docs/cluster.md",
        "deploy/config/node.toml",
        "storage/model/README.md",
        "storage/machine/README.md",
        "storage/rocks/README.md",
        "raft/README.md",
        "adapters/README.md",
        "node/api/README.md",
        "node/cli/README.md",
        "node/console/README.md",
        "node/core/README.md",
        "node/scripts/README.md",
        "node/server/README.md",
        "tests/README.md",
        "jepsen/README.md",
        "deploy/README.md",
    ];
    let missing = docs
        .iter()
        .filter(|doc| !root().join(doc).is_file())
        .map(|doc| (*doc).to_owned());
    none("docs", missing.collect());
}

#[test]
fn every_field_and_call_of_the_public_contract_says_what_it_is() {
    let mut broken = Vec::new();
    for (path, text) in with_extension("proto") {
        if !path.starts_with("node/api/proto/pushrail") {
            continue;
        }
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        for (number, pair) in lines.windows(2).enumerate() {
            let (before, line) = (pair[0], pair[1]);
            let of_the_file = line.starts_with("syntax") || line.starts_with("option ");
            let field = line.ends_with(';') && line.contains(" = ") && !of_the_file;
            let named = ["rpc ", "message ", "service ", "enum "]
                .iter()
                .any(|word| line.starts_with(word));
            if (field || named) && !before.starts_with("//") {
                broken.push(format!("{path}:{}: {line}", number + 2));
            }
        }
    }
    none("fields and calls without a comment", broken);
}

#[test]
fn openraft_and_bincode_stay_where_they_can_be_exchanged() {
    let mut broken = Vec::new();
    for (path, text) in with_extension("rs") {
        let code: Vec<&str> = text
            .lines()
            .filter(|line| !line.trim_start().starts_with("//"))
            .collect();
        let names = |word: &str| code.iter().any(|line| line.contains(&format!("{word}::")));
        // Skip this test file, which has to name both crates in order to search for them.
        let here = path == "tests/it/tidy.rs";
        if names("openraft") && !path.starts_with("raft/") && !here {
            broken.push(format!("{path} names openraft"));
        }
        if names("bincode") && path != "raft/src/local.rs" && path != "raft/src/local/tests.rs" && !here {
            broken.push(format!("{path} names bincode"));
        }
    }
    none("foreign names", broken);
}

#[test]
fn every_sentence_of_the_loss_contract_names_a_check_that_exists() {
    let contract = fs::read_to_string(root().join("node/docs/loss-contract.md")).unwrap();
    let code: Vec<String> = with_extension("rs").into_iter().map(|(_, text)| text).collect();
    let scenarios: BTreeSet<String> = with_extension("txt").into_iter().map(|(path, _)| path).collect();
    let mut checks = 0;
    let mut broken = Vec::new();
    for (number, line) in contract.lines().enumerate() {
        let Some(row) = line.strip_prefix("| ") else {
            continue;
        };
        let Some(last) = row.trim_end().trim_end_matches('|').rsplit('|').next() else {
            continue;
        };
        for check in last.split('`').skip(1).step_by(2) {
            checks += 1;
            let name = check.rsplit("::").next().unwrap();
            let function = format!("fn {name}(");
            let known = code.iter().any(|text| text.contains(&function))
                || scenarios.iter().any(|path| path.ends_with(check));
            if !known {
                broken.push(format!("line {}: {check}", number + 1));
            }
        }
    }
    assert!(checks >= 10, "only {checks} checks are named");
    none("checks that do not exist", broken);
}

#[test]
fn no_file_knows_the_machine_it_was_written_on() {
    let homes = [
        "/ro".to_owned() + "ot/",
        "/wo".to_owned() + "rk/",
        "/ho".to_owned() + "me/",
    ];
    let mut broken = Vec::new();
    for extension in ["rs", "proto", "toml", "md", "sh"] {
        for (path, text) in with_extension(extension) {
            for (number, line) in text.lines().enumerate() {
                if homes.iter().any(|home| line.contains(home.as_str())) {
                    broken.push(format!("{path}:{}: {}", number + 1, line.trim()));
                }
            }
        }
    }
    none("paths of one machine", broken);
}
