//! `pushrail doctor --data-dir`: checks a stopped node's directory or a backup by reading every log file and every row
//! of the state.

use std::io::ErrorKind;
use std::path::Path;

use pushrail_cli::doctor::report::DoctorReport;
use pushrail_cli::format::format_disk_bytes;
use pushrail_core::serve::open_files;
use pushrail_core::telemetry::error_chain;
use pushrail_machine::query;
use pushrail_raft::directory::inspect::{LogPosition, StoppedNode};
use pushrail_raft::disk;
use pushrail_raft::error::{RECOVERY_ADVICE, StartError};

use crate::backup::directory::BackupDir;
use crate::backup::{BackupError, StateSummary};

const RAISE_FILE_LIMIT: &str = "raise the limit on open files (`ulimit -n`) and run the command again";

/// Less free disk space than this is reported as an error, because the node would soon fail to flush its state.
const FREE_BYTES_MIN: u64 = 64 << 20;
/// Less free disk space than this is reported as a warning. The value is the default of `disk.reserve`.
const FREE_BYTES_LOW: u64 = 1 << 30;

pub(super) fn check_directory(dir: &Path) -> DoctorReport {
    open_files::raise_limit();
    let mut report = DoctorReport::default();
    if !BackupDir::exists_at(dir) {
        match StoppedNode::open(dir) {
            Ok(node) => check_stopped_node(&mut report, &node),
            Err(error) => report_start_error(&mut report, &error),
        }
        check_free_space(&mut report, dir);
    } else if let Err(error) = check_backup(&mut report, dir) {
        let is_unread = matches!(error, BackupError::UnusableDirectory(_))
            || matches!(&error, BackupError::Io { source, .. } if source.kind() == ErrorKind::PermissionDenied);
        let remedy = if is_out_of_files(&error) {
            RAISE_FILE_LIMIT
        } else if is_unread {
            "fix this problem and run the command again; the backup itself may be intact"
        } else {
            "take a new backup with `pushrail cluster backup`, or use another backup"
        };
        report.add_error(error_chain(&error), remedy);
    }
    report
}

/// Whether the process reached its limit on open files. RocksDB reports that only as text.
fn is_out_of_files(error: &dyn std::error::Error) -> bool {
    error_chain(error).contains("Too many open files")
}

fn check_backup(report: &mut DoctorReport, dir: &Path) -> Result<(), BackupError> {
    let (dir, manifest) = BackupDir::open(dir)?;
    report.add_fact("cluster", &manifest.cluster);
    report_state(report, &manifest.state);
    dir.verify(&manifest)?;
    report_log_position(report, dir.applied_log_position(&manifest.files)?);
    Ok(())
}

fn check_stopped_node(report: &mut DoctorReport, node: &StoppedNode) {
    report.add_fact("node", node.node().0);
    report.add_fact(
        "cluster",
        node.cluster_id().map(|cluster| format!("{cluster:032x}")),
    );
    match node.read_state(|view| Ok((StateSummary::from_view(view)?, query::restore_origin(view)?))) {
        Ok((state, restored)) => {
            report_state(report, &state);
            if restored.is_some() {
                report.add_warning(
                    "the data was restored, and the cluster has not been resumed yet",
                    "start the node, and run `pushrail cluster resume`",
                );
            }
        }
        Err(error) => report_start_error(report, &error),
    }
    match node.check_log() {
        Ok(position) => report_log_position(report, position),
        Err(error) => report_start_error(report, &error),
    }
    if node.cluster_id().is_none() {
        report.add_warning(
            "the node does not belong to a cluster",
            "start the node, and run `pushrail cluster init` or `pushrail cluster add`",
        );
    }
}

/// Adds the facts by which an operator chooses the most recent copy of the data, in the order of their importance.
fn report_log_position(report: &mut DoctorReport, position: LogPosition) {
    report.add_fact("log_term", position.term);
    report.add_fact("log_leader", position.leader);
    report.add_fact("log_index", position.index);
}

fn report_state(report: &mut DoctorReport, state: &StateSummary) {
    report.add_fact("format", state.format);
    report.add_fact("applied_index", state.index);
    report.add_fact("time", &state.time);
    report.add_fact("digest", &state.digest);
    report.add_fact("credential_keys", &state.credential_keys);
}

fn check_free_space(report: &mut DoctorReport, dir: &Path) {
    let Some(free) = disk::free_bytes(dir) else { return };
    report.add_fact("disk_free_bytes", free);
    let problem = format!("the disk has only {} free", format_disk_bytes(free));
    let remedy = "enlarge the disk or delete files outside the data directory, then start the node";
    if free < FREE_BYTES_MIN {
        report.add_error(problem, remedy);
    } else if free < FREE_BYTES_LOW {
        report.add_warning(problem, remedy);
    }
}

fn report_start_error(report: &mut DoctorReport, error: &StartError) {
    let remedy = match error {
        _ if is_out_of_files(error) => RAISE_FILE_LIMIT,
        StartError::Damaged { .. } => {
            "move this directory aside and start the node on an empty one; it will copy the data from the other \
             nodes. If those nodes are lost, run `pushrail cluster restore` on a backup. If only the log is \
             damaged, you can instead restore from this directory with --without-log"
        }
        StartError::Rejected { .. } => {
            "set --data-dir to a backup or a stopped node's directory; to check a running node, use --server"
        }
        StartError::Removed { .. } => "delete this directory",
        StartError::Version { .. } => "use the version of pushrail that wrote this data",
        StartError::Directory { .. }
        | StartError::State(_)
        | StartError::Log(_)
        | StartError::Listen { .. }
        | StartError::Setting(_)
        | StartError::Core(_) => "run this command as the user that runs the node, and check the disk",
    };
    report.add_error(
        error_chain(error).replace(&format!("; {RECOVERY_ADVICE}"), ""),
        remedy,
    );
}
