//! Stops one thread of a real process while its other threads keep running. Tests use this to stop the thread that
//! applies log entries. The node's Raft log then grows, but its state does not advance.

use std::cell::Cell;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::eventually::eventually;
use crate::process::{OnHarnessExit, Process, Signal};

/// The thread that applies committed entries.
pub const APPLY_THREAD: &str = "apply";

/// The number of consecutive polls in which both `strace` and the traced thread must be sleeping. `strace` can then be
/// stopped, which blocks the thread at its next system call.
const SLEEPING_POLLS: u32 = 5;

/// A guard that keeps one thread of another process stopped until the guard is dropped.
#[derive(Debug)]
pub struct ThreadPauseGuard {
    // The stopped `strace` process. The traced thread blocks at its next system call, and resumes when `strace` exits.
    _tracer: Process,
}

impl ThreadPauseGuard {
    /// Stops the thread named `thread` in the process `pid`. The thread stops the next time it wakes up. Call this only
    /// while the thread is idle, or it could stop while holding a lock.
    ///
    /// # Panics
    /// If there is no such thread, or if `strace` is missing. `tests/run` installs `strace`.
    pub async fn pause(pid: u32, thread: &str) -> Self {
        let task = find_thread(pid, thread).expect("a thread of this name");
        let id = task.file_name().expect("a thread's number").to_string_lossy();
        let args = ["-qq", "-o", "/dev/null", "-p", &id].map(str::to_owned);
        let tracer = Process::spawn(
            Path::new("strace"),
            &args,
            OnHarnessExit::Kill,
            Path::new("/dev/null"),
        );
        let tracer = tracer.expect("start strace");
        let tracer_dir = PathBuf::from(format!("/proc/{}", tracer.pid()));
        let polls = Cell::new(0);
        eventually("the thread is traced", Duration::from_secs(10), || async {
            let thread = read_proc_status(&task)?;
            let tracer = read_proc_status(&tracer_dir)?;
            let is_sleeping = |status: &str| status.contains("State:\tS");
            let traced = !thread.contains("TracerPid:\t0\n");
            polls.set(if traced && is_sleeping(&thread) && is_sleeping(&tracer) {
                polls.get() + 1
            } else {
                0
            });
            (polls.get() >= SLEEPING_POLLS).then_some(()).ok_or(thread)
        })
        .await;
        tracer.signal(Signal::Stop);
        Self { _tracer: tracer }
    }
}

fn read_proc_status(process: &Path) -> Result<String, String> {
    fs::read_to_string(process.join("status")).map_err(|error| error.to_string())
}

fn find_thread(pid: u32, thread: &str) -> Option<PathBuf> {
    let tasks = fs::read_dir(format!("/proc/{pid}/task")).ok()?;
    tasks
        .filter_map(|task| Some(task.ok()?.path()))
        .find(|task| fs::read_to_string(task.join("comm")).is_ok_and(|name| name.trim_end() == thread))
}
