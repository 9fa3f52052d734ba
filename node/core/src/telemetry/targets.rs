//! Adapts `log.level` filters that were written for earlier releases, so that they still work. A filter names module
//! paths, and some modules have moved since those releases.

/// The modules that write to the log and have moved. Each pair is a released path and the current path.
///
/// A path is translated only once, so a module that has moved twice needs a pair for each of its released paths.
const MOVED: &[(&str, &str)] = &[
    // Paths in version 0.1.0.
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
    ("pushrail_raft::clockwatch", "pushrail_raft::tasks::clock_monitor"),
    ("pushrail_raft::disk", "pushrail_raft::tasks::disk"),
    ("pushrail_raft::drain", "pushrail_raft::leadership::candidacy"),
    ("pushrail_raft::duplicates", "pushrail_raft::peer::duplicates"),
    ("pushrail_raft::eraser", "pushrail_raft::tasks::eraser"),
    ("pushrail_raft::forward", "pushrail_raft::propose::forward"),
    (
        "pushrail_raft::leadership_transfer",
        "pushrail_raft::leadership::handover",
    ),
    ("pushrail_raft::log_store", "pushrail_raft::log::store"),
    ("pushrail_raft::peers", "pushrail_raft::peer::connections"),
    ("pushrail_raft::reachability", "pushrail_raft::peer::reachability"),
    ("pushrail_raft::steward", "pushrail_raft::membership::reconciler"),
    ("pushrail_raft::stores", "pushrail_raft::directory::stores"),
    ("pushrail_raft::timekeeper", "pushrail_raft::time::leader_clock"),
    ("pushrail_raft::transfer", "pushrail_raft::snapshot::transfer"),
    ("pushrail_raft::trim", "pushrail_raft::tasks::trim"),
    ("pushrail_raft::verifier", "pushrail_raft::tasks::verifier"),
    (
        "pushrail_raft::batcher::open",
        "pushrail_raft::propose::batcher::pending",
    ),
    ("pushrail_server::housekeeping", "pushrail_core::gauges"),
    (
        "pushrail_server::upkeep::disabled",
        "pushrail_core::upkeep::auto_disable",
    ),
    // Paths in version 0.2.0.
    (
        "pushrail_raft::leadership::drain",
        "pushrail_raft::leadership::candidacy",
    ),
    ("pushrail_core::housekeeping", "pushrail_core::gauges"),
    (
        "pushrail_core::upkeep::disabled",
        "pushrail_core::upkeep::auto_disable",
    ),
    (
        "pushrail_raft::membership::steward",
        "pushrail_raft::membership::reconciler",
    ),
    (
        "pushrail_raft::propose::batcher::open",
        "pushrail_raft::propose::batcher::pending",
    ),
    (
        "pushrail_raft::time::timekeeper",
        "pushrail_raft::time::leader_clock",
    ),
    ("pushrail_raft::tls::dial", "pushrail_raft::tls::connect"),
    ("pushrail_raft::tls::refuse", "pushrail_raft::tls::reject"),
    ("pushrail_raft::directory::disk", "pushrail_raft::tasks::disk"),
    ("pushrail_raft::directory::local", "pushrail_raft::local"),
    ("pushrail_raft::log::trim", "pushrail_raft::tasks::trim"),
    ("pushrail_raft::peer::service", "pushrail_raft::service"),
    ("pushrail_raft::state::eraser", "pushrail_raft::tasks::eraser"),
    (
        "pushrail_raft::state::reclaimer",
        "pushrail_raft::tasks::reclaimer",
    ),
    ("pushrail_raft::state::verifier", "pushrail_raft::tasks::verifier"),
    (
        "pushrail_raft::time::clockwatch",
        "pushrail_raft::tasks::clock_monitor",
    ),
];

/// Returns the filter with added directives. For each moved module that the filter names by its old path, a directive
/// for the module's current path is added.
pub(super) fn with_moved_module_directives(filter: &str) -> String {
    let mut directives: Vec<_> = filter.split(',').map(split_target).collect();
    // Order: if two directives name the same path, the later one takes effect. So put the general directives first,
    // then the specific ones, and the operator's original filter last.
    directives.sort_by_key(|(target, _)| target.len());
    let added = directives
        .into_iter()
        .flat_map(|(target, rest)| current_module_paths(target).map(move |path| format!("{path}{rest},")));
    added.chain([filter.to_owned()]).collect()
}

/// Splits a directive after its target. The rest is an optional `[span]` and an optional `=level`.
fn split_target(directive: &str) -> (&str, &str) {
    directive.split_at(directive.find(['[', '=']).unwrap_or(directive.len()))
}

/// Returns the current paths of `target` and of the modules within it, if they have moved outside `target`.
fn current_module_paths(target: &str) -> impl Iterator<Item = String> {
    let paths = MOVED
        .iter()
        .filter_map(move |(old, new)| match target.strip_prefix(old) {
            Some(rest) => Some(format!("{new}{rest}")),
            None => old.starts_with(target).then(|| (*new).to_owned()),
        });
    paths.filter(move |path| !path.starts_with(target))
}

#[cfg(test)]
mod tests;
