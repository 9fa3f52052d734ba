//! Tests that the log filters of released versions still select the same modules.

use std::path::Path;

use tracing::Level;
use tracing_subscriber::filter::Targets;

use super::*;

#[test]
fn old_log_filters_match_moved_modules() {
    for (filter, module, is_shown) in [
        ("info,pushrail_server=debug", "pushrail_core::delivery", true),
        ("info,pushrail_server=debug", "pushrail_scripts::dispatcher", true),
        ("info,pushrail_server=debug", "pushrail_raft::lease", false),
        (
            "info,pushrail_server::delivery=debug",
            "pushrail_core::delivery::recorder",
            true,
        ),
        (
            "info,pushrail_server::delivery=debug",
            "pushrail_core::upkeep",
            false,
        ),
        (
            "pushrail_server::api=off,pushrail_server=debug",
            "pushrail_core::operations",
            false,
        ),
        (
            "pushrail_server::scripts=off,pushrail_server=debug",
            "pushrail_scripts",
            false,
        ),
        (
            "pushrail_raft::log_store=debug",
            "pushrail_raft::log::store::open",
            true,
        ),
        (
            "pushrail_raft=debug,pushrail_raft::log=warn",
            "pushrail_raft::log::store",
            false,
        ),
        (
            "pushrail_core=warn,pushrail_server=debug",
            "pushrail_core::serve",
            false,
        ),
    ] {
        let targets: Targets = with_moved_module_directives(filter).parse().unwrap();

        assert_eq!(
            targets.would_enable(module, &Level::DEBUG),
            is_shown,
            "{filter}: {module}"
        );
    }
}

#[test]
fn filters_follow_a_module_that_moved_twice() {
    for (filter, is_shown) in [
        ("pushrail_raft::eraser=debug", true),
        ("pushrail_raft::state::eraser=debug", true),
        ("pushrail_raft::state::eraser", true),
        ("pushrail_raft::state=debug", true),
        ("pushrail_raft::state", true),
        ("pushrail_raft::log=debug", false),
        ("pushrail_raft::state=off,pushrail_raft=debug", false),
        (
            "pushrail_raft::state::eraser=off,pushrail_raft::state=debug",
            false,
        ),
    ] {
        let targets: Targets = with_moved_module_directives(filter).parse().unwrap();

        assert_eq!(
            targets.would_enable("pushrail_raft::tasks::eraser", &Level::DEBUG),
            is_shown,
            "{filter}"
        );
    }
}

#[test]
fn translation_keeps_field_filters() {
    let filter = "info,pushrail_raft::trim[{node=1}]=debug";

    assert_eq!(
        with_moved_module_directives(filter),
        format!("pushrail_raft::tasks::trim[{{node=1}}]=debug,{filter}")
    );
}

#[test]
fn mapped_paths_are_existing_modules() {
    for (_, new) in MOVED {
        assert!(module_exists(new), "{new}");
    }
}

#[test]
fn released_targets_exist_or_are_translated() {
    let is_translated = |target: &str| {
        MOVED.iter().any(|(old, new)| {
            target
                .strip_prefix(old)
                .is_some_and(|rest| module_exists(&format!("{new}{rest}")))
        })
    };

    let missing: Vec<_> = include_str!("released.txt")
        .lines()
        .filter(|line| !line.starts_with('#'))
        .filter(|target| !module_exists(target) && !is_translated(target))
        .collect();

    assert!(missing.is_empty(), "add these paths to MOVED: {missing:#?}");
}

fn module_exists(target: &str) -> bool {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
    let path = target.strip_prefix("pushrail_").unwrap();
    let (name, module) = path.split_once("::").unwrap_or((path, "lib"));
    let file = format!("{name}/src/{}.rs", module.replace("::", "/"));
    [".", "node", "storage"]
        .iter()
        .any(|folder| root.join(folder).join(&file).exists())
}
