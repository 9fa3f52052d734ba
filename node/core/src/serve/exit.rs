//! A node's exit codes: 0 (stopped), 1 (failed), 2 (invalid configuration), and four codes from `sysexits.h`.

use pushrail_raft::error::{Cause, RECOVERY};

use crate::telemetry;

/// Data on the disk are damaged or outdated: the node will not start again on this directory.
const DAMAGE: u8 = 65;
/// A background task ended because of a defect. The node can be started again.
pub const INTERNAL: u8 = 70;
/// The cluster has removed the node for good: it will not start again on this directory.
const REMOVED: u8 = 77;
/// The disk failed to write, sync or read: it should be checked first.
const DISK: u8 = 74;

/// The node was told to stop.
pub const STOPPED: u8 = 0;
/// Any other failure.
pub const FAILED: u8 = 1;
/// The configuration is wrong: flags, environment, file, or a file that these name.
pub(crate) const MISCONFIGURED: u8 = 2;

pub(super) fn code(cause: Cause) -> u8 {
    match cause {
        Cause::Disk => DISK,
        Cause::Damage | Cause::Parted | Cause::Outdated => DAMAGE,
        Cause::Internal => INTERNAL,
        Cause::Removed => REMOVED,
        Cause::Other => FAILED,
    }
}

/// Ends the process at once after writing the log. A normal exit would run the store's C++ destructors while its
/// threads are still at work; that aborts the process, and a supervisor would see a signal instead of the code.
pub fn end(code: u8) -> ! {
    telemetry::flush();
    signal_hook::low_level::exit(code.into())
}

/// The message for the process log, and what to do.
pub(super) fn message(cause: Cause) -> String {
    match cause {
        Cause::Disk => {
            "the disk failed, ending the process: look after the disk before this node is started again"
                .to_owned()
        }
        Cause::Damage => format!("data of this node are damaged, ending the process: {RECOVERY}"),
        Cause::Parted => "this node holds another history than the others, ending the process: find out whose data \
                          directory was put back to an older copy, and keep a copy of each before you empty any, since \
                          either may hold events that the others lack"
            .to_owned(),
        Cause::Outdated => format!("this node cannot use its data directory again, ending the process: {RECOVERY}"),
        Cause::Internal => {
            "a part of the node ended that must not, ending the process: this is a defect of Pushrail; the node may be \
             started again"
                .to_owned()
        }
        Cause::Removed => "this node is no member of its cluster any more, and ends".to_owned(),
        Cause::Other => "node failed, ending the process".to_owned(),
    }
}
