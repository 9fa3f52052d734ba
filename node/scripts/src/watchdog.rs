//! Limits the CPU time of the script that is running in this child process. Time spent waiting for a CPU is not
//! counted. The JavaScript engine checks the deadline between instructions. A separate thread handles loops in the
//! engine's native code, which never check it.

use std::cell::Cell;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

use super::failure::ScriptFailure;

/// How often the watchdog thread checks the running script. The thread also waits this long after a deadline, so that
/// the JavaScript engine has a chance to stop the script itself.
const INTERVAL: Duration = Duration::from_millis(40);
/// How long a reading of the CPU time is cached. Each reading needs a system call, which costs more than running most
/// filters.
const PRECISION: Duration = Duration::from_millis(1);

static TIMER: Mutex<Option<CpuTimer>> = Mutex::new(None);

#[derive(Clone, Copy)]
struct CpuTimer {
    budget: Duration,
    deadline: Duration,
}

/// Runs `work` with a CPU time limit of `budget`. Fails if the limit was exceeded, even if the script caught the
/// interruption and `work` succeeded.
pub(crate) fn with_cpu_limit<T>(
    budget: Duration,
    work: impl FnOnce() -> Result<T, ScriptFailure>,
) -> Result<T, ScriptFailure> {
    let deadline = cpu_time() + budget;
    let outer = lock_timer().replace(CpuTimer { budget, deadline });
    let result = work();
    *lock_timer() = outer;
    if cpu_time() > deadline {
        Err(ScriptFailure::out_of_time(budget))
    } else {
        result
    }
}

/// Whether the running script has used up its time.
pub(crate) fn is_cpu_limit_exceeded() -> bool {
    lock_timer().is_some_and(|timer| cpu_time() > timer.deadline)
}

/// The loop of the watchdog thread. If a script runs past its deadline and the engine cannot stop it, calls `report`
/// and exits the process.
pub(crate) fn run_watchdog(report: impl FnOnce(ScriptFailure)) -> ! {
    loop {
        std::thread::park_timeout(INTERVAL);
        // Invariant: the timer's lock is held until the process exits. Otherwise the slow script could still finish,
        // and the timeout would be attributed to the next script.
        let guard = lock_timer();
        if let Some(timer) = *guard
            && cpu_time() > timer.deadline + INTERVAL
        {
            report(ScriptFailure::out_of_time(timer.budget));
            std::process::exit(1);
        }
    }
}

/// Returns the CPU time that this process has used. The value is cached, and is at most [`PRECISION`] old.
pub(crate) fn cpu_time() -> Duration {
    thread_local!(static LAST: Cell<Option<(Instant, Duration)>> = const { Cell::new(None) });
    let now = Instant::now();
    if let Some((read_at, used)) = LAST.get()
        && now < read_at + PRECISION
    {
        return used;
    }
    let used = clock_gettime(ClockId::ProcessCPUTime)
        .try_into()
        .expect("CPU time is not negative");
    LAST.set(Some((now, used)));
    used
}

fn lock_timer() -> MutexGuard<'static, Option<CpuTimer>> {
    TIMER.lock().unwrap_or_else(PoisonError::into_inner)
}
