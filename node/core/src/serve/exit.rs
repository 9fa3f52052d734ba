//! A node's exit codes: 0 (stopped), 1 (failed), 2 (invalid configuration), and four codes from `sysexits.h`.

use pushrail_raft::error::{FailureCause, RECOVERY_ADVICE};

use crate::telemetry;

/// The data on disk is corrupt or outdated. The node will not start again with this directory.
pub(super) const DAMAGE: u8 = 65;
/// A background task exited because of a bug. The node can be restarted.
pub const INTERNAL: u8 = 70;
/// The node was permanently removed from the cluster. It will not start again with this directory.
const REMOVED: u8 = 77;
/// The disk failed to write, sync or read. It should be checked before the node is restarted.
const DISK: u8 = 74;

/// The node stopped on request.
pub const STOPPED: u8 = 0;
/// Any other failure.
pub const FAILED: u8 = 1;
/// The configuration is invalid. The error may be in the flags, the environment, the configuration file, or any file
/// that they refer to.
pub(crate) const MISCONFIGURED: u8 = 2;

pub(super) fn exit_code_for(cause: FailureCause) -> u8 {
    match cause {
        FailureCause::Disk => DISK,
        FailureCause::Damage | FailureCause::Diverged | FailureCause::Outdated => DAMAGE,
        FailureCause::Internal => INTERNAL,
        FailureCause::Removed => REMOVED,
        FailureCause::Other => FAILED,
    }
}

/// Flushes the process log and exits immediately. A normal exit would run the store's C++ destructors while the store's
/// threads are still running. The process would then abort, and a supervisor would see a signal instead of the exit
/// code.
pub fn flush_and_exit(code: u8) -> ! {
    telemetry::flush();
    signal_hook::low_level::exit(code.into())
}

/// Returns the message for the process log, including what the operator should do.
pub(super) fn exit_message_for(cause: FailureCause) -> String {
    match cause {
        FailureCause::Disk => {
            "disk failure, exiting; check the disk before you restart this node"
                .to_owned()
        }
        FailureCause::Damage => format!("this node's data is damaged, exiting; {RECOVERY_ADVICE}"),
        FailureCause::Diverged => "this node's history differs from the other nodes', exiting; find out which data directory was replaced \
             with an older copy; back up every data directory before you empty any of them, because each may have \
             events that the others lack"
            .to_owned(),
        FailureCause::Outdated => format!("this node's data directory can no longer be used, exiting; {RECOVERY_ADVICE}"),
        FailureCause::Internal => {
            "an essential task stopped, exiting; this is a bug in Pushrail, and it is safe to restart the node"
                .to_owned()
        }
        FailureCause::Removed => "this node was removed from its cluster, exiting".to_owned(),
        FailureCause::Other => "node failed, exiting".to_owned(),
    }
}
