//! Checks that crates and modules depend only on the layers below them.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;

use crate::tidy::{assert_no_violations, read_files_with_extension, repo_root};

#[test]
fn crate_dependencies_follow_layer_order() {
    // The crates that each crate may depend on, as in section 2 of architecture.md. The second list has the additional
    // crates that only its tests may use.
    let allowed: BTreeMap<&str, (&[&str], &[&str])> = BTreeMap::from([
        ("storage/model", (&[][..], &[][..])),
        ("storage/machine", (&["model"], &["rocks"])),
        ("storage/rocks", (&["machine"], &[])),
        ("raft", (&["rocks", "machine", "model"], &[])),
        ("adapters", (&["model"], &[])),
        ("node/api", (&["model"], &[])),
        ("node/scripts", (&[], &[])),
        ("node/console", (&["api", "model"], &[])),
        ("node/cli", (&["api", "adapters", "model"], &[])),
        (
            "node/core",
            (
                &[
                    "console", "scripts", "raft", "adapters", "api", "machine", "model",
                ],
                &[],
            ),
        ),
        (
            "node/server",
            (
                &[
                    "core", "cli", "scripts", "raft", "adapters", "api", "machine", "model",
                ],
                &[],
            ),
        ),
        ("jepsen", (&["api"], &[])),
        ("tests/fuzzer", (&[], &[])),
        ("tests/features", (&[], &["adapters", "server", "tests"])),
        (
            "tests",
            (
                &["api", "jepsen"],
                &["server", "raft", "rocks", "machine", "model"],
            ),
        ),
    ]);
    let ours = |table: Option<&toml::Value>| -> BTreeSet<String> {
        let names = table
            .and_then(toml::Value::as_table)
            .map(|table| table.keys().cloned().collect());
        let names: Vec<String> = names.unwrap_or_default();
        names
            .iter()
            .filter_map(|name| name.strip_prefix("pushrail-"))
            .map(str::to_owned)
            .collect()
    };
    let workspace: toml::Table = fs::read_to_string(repo_root().join("Cargo.toml"))
        .unwrap()
        .parse()
        .unwrap();
    let members = workspace["workspace"]["members"].as_array().unwrap();
    assert_eq!(
        members.len(),
        allowed.len(),
        "a new crate is a decision: add it in architecture.md and here"
    );

    let mut broken = Vec::new();
    for member in members {
        let crate_dir = member.as_str().unwrap();
        let (uses, tests_use) = allowed
            .get(crate_dir)
            .unwrap_or_else(|| panic!("{crate_dir} is not in the table"));
        let text = fs::read_to_string(repo_root().join(crate_dir).join("Cargo.toml")).unwrap();
        let manifest: toml::Table = text.parse().unwrap();
        for name in ours(manifest.get("dependencies")) {
            if !uses.contains(&name.as_str()) {
                broken.push(format!("{crate_dir} → {name}"));
            }
        }
        for name in ours(manifest.get("dev-dependencies")) {
            // The tests of every crate may use the fuzzer.
            if !uses.contains(&name.as_str()) && !tests_use.contains(&name.as_str()) && name != "fuzzer" {
                broken.push(format!("{crate_dir} → {name}, in its tests"));
            }
        }
    }
    assert_no_violations("arrows", broken);
}

#[test]
fn module_imports_follow_layer_order() {
    // The modules of each crate from the lowest layer to the highest, as in architecture.md.
    let core = "text_file config telemetry metrics traces keyring issuer readiness state_reader convert transform \
                shards delivery gauges operations upkeep email notices sign_on auth admission grpc http probes \
                console_backend certificates serve";
    let server = "version backup relay sandbox commands";

    check_module_order("node/core/src/", core, &[]);
    check_module_order("node/server/src/", server, &[]);
}

#[test]
fn raft_modules_import_only_lower_layers() {
    // From the lowest layer to the highest, as in raft/README.md.
    let order = "metrics runtime stopwatch error supervisor hints types wire faulty time disk status tls port config \
                 log local state snapshot peer propose lease health leadership membership directory tasks observe \
                 service start replica";
    let exceptions = [
        // Detecting a diverged log requires the applied index.
        ("log/divergence.rs", "state"),
        // openraft builds and installs snapshots through the state machine.
        ("state/machine.rs", "snapshot"),
        // A transfer uses the connections to peers, and openraft starts it through its network interface.
        ("snapshot/transfer/receive.rs", "peer"),
        ("snapshot/transfer/send.rs", "peer"),
        // The leader reads the current voters, and changes to the membership depend on leases.
        ("lease/leader_service.rs", "membership"),
    ];

    check_module_order("raft/src/", order, &exceptions);
}

/// Checks that each module in `folder` imports only the modules before it in `order`. An exception names a file and a
/// higher module that it imports. An unused exception fails the check.
fn check_module_order(folder: &str, order: &str, exceptions: &[(&str, &str)]) {
    let rank = |module: &str| order.split(' ').position(|name| name == module);
    let sources = read_files_with_extension("rs");
    let mut upward = BTreeSet::new();
    for (path, text) in &sources {
        let Some(file) = path.strip_prefix(folder) else {
            continue;
        };
        let module = file.split(['/', '.']).next().unwrap();
        if ["lib", "main", "bin"].contains(&module) {
            continue;
        }
        assert!(rank(module).is_some(), "{path}: add its module to the order");
        let higher =
            referenced_modules(text, file.split('/').count()).filter(|used| rank(used) > rank(module));
        upward.extend(higher.map(|used| (file, used)));
    }

    let allowed: BTreeSet<_> = exceptions.iter().copied().collect();
    let describe = |(file, used): &(&str, &str)| format!("{folder}{file} → {used}");
    assert_no_violations(
        "imports from a higher module",
        upward.difference(&allowed).map(describe).collect(),
    );
    assert_no_violations(
        "exceptions that are no longer needed",
        allowed.difference(&upward).map(describe).collect(),
    );
}

/// Returns the top-level modules that a source file refers to. `depth` is the file's depth below the crate root, which
/// is the number of `super::` segments that lead to the root.
fn referenced_modules(text: &str, depth: usize) -> impl Iterator<Item = &str> {
    let parents = "super::".repeat(depth);
    let paths = text.split("crate::").skip(1);
    let paths: Vec<&str> = paths.chain(text.split(&parents).skip(1)).collect();
    let segments = paths.into_iter().flat_map(|path| match path.strip_prefix('{') {
        Some(group) => group.split(';').next().unwrap().split(',').collect(),
        None => vec![path],
    });
    segments.filter_map(|path| {
        path.trim()
            .split(|c: char| !c.is_alphanumeric() && c != '_')
            .next()
    })
}
