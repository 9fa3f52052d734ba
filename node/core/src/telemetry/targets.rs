//! Adapts `log.level` filters that were written for earlier releases, so that they still work. A filter names module
//! paths, and some modules have moved since those releases.

/// The modules that write to the log and have moved. Each pair is the path in version 0.1.0 and the current path.
const MOVED: &[(&str, &str)] = &[
    ("pushrail_server", "pushrail_core"),
    ("pushrail_server::api", "pushrail_core::operations"),
    ("pushrail_server::scripts", "pushrail_scripts"),
    ("pushrail_server::send", "pushrail_adapters::send"),
    ("pushrail_server::services", "pushrail_core::grpc"),
    (
        "pushrail_server::services::status",
        "pushrail_core::operations::status",
    ),
    ("pushrail_raft::applier", "pushrail_raft::state::applier"),
    ("pushrail_raft::batcher", "pushrail_raft::propose::batcher"),
    ("pushrail_raft::bootstrap", "pushrail_raft::membership::bootstrap"),
    ("pushrail_raft::clockwatch", "pushrail_raft::time::clockwatch"),
    ("pushrail_raft::disk", "pushrail_raft::directory::disk"),
    ("pushrail_raft::drain", "pushrail_raft::leadership::drain"),
    ("pushrail_raft::duplicates", "pushrail_raft::peer::duplicates"),
    ("pushrail_raft::eraser", "pushrail_raft::state::eraser"),
    ("pushrail_raft::forward", "pushrail_raft::propose::forward"),
    (
        "pushrail_raft::leadership_transfer",
        "pushrail_raft::leadership::handover",
    ),
    ("pushrail_raft::log_store", "pushrail_raft::log::store"),
    ("pushrail_raft::peers", "pushrail_raft::peer::connections"),
    ("pushrail_raft::reachability", "pushrail_raft::peer::reachability"),
    ("pushrail_raft::service", "pushrail_raft::peer::service"),
    ("pushrail_raft::steward", "pushrail_raft::membership::steward"),
    ("pushrail_raft::stores", "pushrail_raft::directory::stores"),
    ("pushrail_raft::timekeeper", "pushrail_raft::time::timekeeper"),
    ("pushrail_raft::transfer", "pushrail_raft::snapshot::transfer"),
    ("pushrail_raft::trim", "pushrail_raft::log::trim"),
    ("pushrail_raft::verifier", "pushrail_raft::state::verifier"),
];

/// Returns the filter with added directives. For each moved module that the filter names by its old path, a directive
/// for the module's current path is added.
pub(super) fn with_current_paths(filter: &str) -> String {
    let mut directives: Vec<_> = filter.split(',').filter_map(|one| one.split_once('=')).collect();
    // Order: if two directives name the same path, the later one takes effect. So put the general directives first,
    // then the specific ones, and the operator's original filter last.
    directives.sort_by_key(|(target, _)| target.len());
    let added = directives
        .into_iter()
        .flat_map(|(target, level)| current_paths(target).map(move |path| format!("{path}={level},")));
    added.chain([filter.to_owned()]).collect()
}

/// Returns the current paths of `target` and of the modules within it, if they have moved outside `target`.
fn current_paths(target: &str) -> impl Iterator<Item = String> {
    let paths = MOVED
        .iter()
        .filter_map(move |(old, new)| match target.strip_prefix(old) {
            Some(rest) => Some(format!("{new}{rest}")),
            None => old.starts_with(target).then(|| (*new).to_owned()),
        });
    paths.filter(move |path| !path.starts_with(target))
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use tracing::Level;
    use tracing_subscriber::filter::Targets;

    use super::*;

    #[test]
    fn a_filter_of_a_release_selects_the_same_modules() {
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
            let targets: Targets = with_current_paths(filter).parse().unwrap();

            assert_eq!(
                targets.would_enable(module, &Level::DEBUG),
                is_shown,
                "{filter}: {module}"
            );
        }
    }

    #[test]
    fn every_current_path_is_a_module() {
        let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("../..");
        for (_, new) in MOVED {
            let path = new.strip_prefix("pushrail_").unwrap();
            let (name, module) = path.split_once("::").unwrap_or((path, "lib"));
            let file = format!("{name}/src/{}.rs", module.replace("::", "/"));

            assert!(
                root.join(&file).exists() || root.join("node").join(&file).exists(),
                "{new}"
            );
        }
    }
}
