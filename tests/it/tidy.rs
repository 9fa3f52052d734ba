//! Project rules that no linter checks: file headers, forbidden strings, and required docs.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

pub(crate) fn repo_root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_owned()
}

/// Returns the paths of all project files, relative to the root. Hidden files and build output are excluded.
fn project_files() -> Vec<PathBuf> {
    fn collect_files(directory: &Path, root: &Path, found: &mut Vec<PathBuf>) {
        for entry in fs::read_dir(directory).unwrap() {
            let path = entry.unwrap().path();
            let name = path.file_name().unwrap().to_string_lossy().into_owned();
            if name.starts_with('.') || name == "node_modules" || (directory == root && name == "target") {
                continue;
            }
            if path.is_dir() {
                collect_files(&path, root, found);
            } else {
                found.push(path.strip_prefix(root).unwrap().to_owned());
            }
        }
    }
    let mut found = Vec::new();
    collect_files(&repo_root(), &repo_root(), &mut found);
    found.sort();
    assert!(found.len() > 50, "the project was not found: {found:?}");
    found
}

pub(crate) fn read_files_with_extension(extension: &str) -> Vec<(String, String)> {
    let has_extension = |path: &PathBuf| path.extension().is_some_and(|found| found == extension);
    let read = |path: PathBuf| {
        let text = fs::read_to_string(repo_root().join(&path)).unwrap();
        (path.display().to_string(), text)
    };
    project_files()
        .into_iter()
        .filter(has_extension)
        .map(read)
        .collect()
}

pub(crate) fn assert_no_violations(rule: &str, broken: Vec<String>) {
    assert!(broken.is_empty(), "{rule}:\n  {}", broken.join("\n  "));
}

#[test]
fn source_files_start_with_short_doc_comment() {
    let mut broken = Vec::new();
    for (path, text) in read_files_with_extension("rs") {
        let head = text.lines().take_while(|line| line.starts_with("//!")).count();
        if !(1..=6).contains(&head) {
            broken.push(format!("{path}: {head} lines of `//!`"));
        }
    }
    assert_no_violations("the head of a file", broken);
}

#[test]
fn untrusted_json_uses_bounded_parser() {
    let mut broken = Vec::new();
    for (path, text) in read_files_with_extension("rs") {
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
    assert_no_violations("use pushrail_model::json instead", broken);
}

#[test]
fn ring_is_the_only_crypto_provider() {
    let lock = fs::read_to_string(repo_root().join("Cargo.lock")).unwrap();
    let is_locked = |name: &&str| lock.contains(&format!("name = \"{name}\""));

    let found: Vec<&str> = ["ring", "aws-lc-rs", "openssl-sys", "native-tls"]
        .into_iter()
        .filter(is_locked)
        .collect();

    assert_eq!(found, ["ring"]);
}

#[test]
fn no_todo_markers_or_ignored_tests() {
    // The forbidden markers are assembled at run time, so that this file does not match itself.
    let marks = [
        "TO".to_owned() + "DO",
        "FIX".to_owned() + "ME",
        "XX".to_owned() + "X",
    ];
    let attributes = ["#[ig".to_owned() + "nore", "#[should_".to_owned() + "panic"];
    let mut broken = Vec::new();
    for extension in ["rs", "proto", "toml", "md", "sh"] {
        for (path, text) in read_files_with_extension(extension) {
            for (number, line) in text.lines().enumerate() {
                let mark = marks.iter().any(|mark| {
                    line.split(|c: char| !c.is_alphanumeric())
                        .any(|word| word == mark)
                });
                // Skip conventions.md, which names the forbidden markers.
                let named = path.ends_with("conventions.md");
                if !named
                    && (mark
                        || (extension == "rs"
                            && attributes
                                .iter()
                                .any(|attribute| line.contains(attribute.as_str()))))
                {
                    broken.push(format!("{path}:{}: {}", number + 1, line.trim()));
                }
            }
        }
    }
    assert_no_violations("left for later", broken);
}

#[test]
fn tests_do_not_use_fixed_sleeps() {
    let sleep = "sle".to_owned() + "ep(";
    let mut broken = Vec::new();
    for (path, text) in read_files_with_extension("rs") {
        let test = path.starts_with("tests/");
        for (number, line) in text.lines().enumerate() {
            if test && line.contains(&sleep) {
                broken.push(format!("{path}:{}: {}", number + 1, line.trim()));
            }
        }
    }
    assert_no_violations("sleeps", broken);
}

#[test]
fn repo_root_has_only_known_entries() {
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
    for entry in fs::read_dir(repo_root()).unwrap() {
        let name = entry.unwrap().file_name().to_string_lossy().into_owned();
        if !name.starts_with('.') && !known.contains(&name.as_str()) {
            broken.push(name);
        }
    }
    assert_no_violations("top-level entries", broken);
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
        .filter(|doc| !repo_root().join(doc).is_file())
        .map(|doc| (*doc).to_owned());
    assert_no_violations("docs", missing.collect());
}

#[test]
fn public_proto_items_are_documented() {
    let mut broken = Vec::new();
    for (path, text) in read_files_with_extension("proto") {
        if !path.starts_with("node/api/proto/pushrail") {
            continue;
        }
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        for (number, pair) in lines.windows(2).enumerate() {
            let before = pair[0];
            let line = pair[1];
            let is_file_level = line.starts_with("syntax") || line.starts_with("option ");
            let field = line.ends_with(';') && line.contains(" = ") && !is_file_level;
            let named = ["rpc ", "message ", "service ", "enum "]
                .iter()
                .any(|word| line.starts_with(word));
            if (field || named) && !before.starts_with("//") {
                broken.push(format!("{path}:{}: {line}", number + 2));
            }
        }
    }
    assert_no_violations("fields and calls without a comment", broken);
}

#[test]
fn openraft_and_bincode_stay_in_allowed_modules() {
    let mut broken = Vec::new();
    for (path, text) in read_files_with_extension("rs") {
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
    assert_no_violations("foreign names", broken);
}

#[test]
fn loss_contract_references_existing_checks() {
    let contract = fs::read_to_string(repo_root().join("node/docs/loss-contract.md")).unwrap();
    let code: Vec<String> = read_files_with_extension("rs")
        .into_iter()
        .map(|(_, text)| text)
        .collect();
    let scenarios: BTreeSet<String> = read_files_with_extension("txt")
        .into_iter()
        .map(|(path, _)| path)
        .collect();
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
    assert_no_violations("checks that do not exist", broken);
}

#[test]
fn files_contain_no_machine_specific_paths() {
    let homes = [
        "/ro".to_owned() + "ot/",
        "/wo".to_owned() + "rk/",
        "/ho".to_owned() + "me/",
    ];
    let mut broken = Vec::new();
    for extension in ["rs", "proto", "toml", "md", "sh"] {
        for (path, text) in read_files_with_extension(extension) {
            for (number, line) in text.lines().enumerate() {
                if homes.iter().any(|home| line.contains(home.as_str())) {
                    broken.push(format!("{path}:{}: {}", number + 1, line.trim()));
                }
            }
        }
    }
    assert_no_violations("paths of one machine", broken);
}
