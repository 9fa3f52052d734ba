//! Runs a child process with a log file. The process is killed when its handle is dropped or the test harness dies, so
//! that no test leaves a node running.

use std::fs::{self, OpenOptions};
use std::io;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Mutex, OnceLock, PoisonError};
use std::time::Duration;

use crate::eventually::poll;

/// A signal that the test harness can send to a process.
#[derive(Clone, Copy, Debug)]
pub enum Signal {
    /// SIGTERM, which requests a graceful stop.
    Term,
    /// SIGINT, as sent by Ctrl-C.
    Int,
    /// SIGSTOP, which suspends the process.
    Stop,
    /// SIGCONT, which resumes the process.
    Cont,
}

/// What happens to a process when the harness that started it exits.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnHarnessExit {
    /// The process is killed, no matter how the harness exits.
    Kill,
    /// The process keeps running if the harness is killed or detaches the process. Dropping the `Process` handle still
    /// kills it.
    KeepRunning,
}

/// A running process.
#[derive(Debug)]
pub struct Process {
    // `None` once the process is detached.
    child: Option<Child>,
}

impl Process {
    /// Starts `program` and appends its output to the file `log`.
    pub fn spawn(program: &Path, args: &[String], on_exit: OnHarnessExit, log: &Path) -> io::Result<Self> {
        Self::spawn_with_env(&[], program, args, on_exit, log)
    }

    /// Like [`Process::spawn`], with additional environment variables.
    pub fn spawn_with_env(
        environment: &[(String, String)],
        program: &Path,
        args: &[String],
        on_exit: OnHarnessExit,
        log: &Path,
    ) -> io::Result<Self> {
        let out = OpenOptions::new().create(true).append(true).open(log)?;
        let mut command = match on_exit {
            OnHarnessExit::Kill => {
                // `setpriv` asks the kernel to kill the process when its parent dies, and then executes the program
                // under the same process ID.
                let mut command = Command::new("setpriv");
                command.args(["--pdeathsig", "KILL", "--"]).arg(program);
                command
            }
            OnHarnessExit::KeepRunning => Command::new(program),
        };
        command.args(args);
        // The `PUSHRAIL_` variables of the user's shell must not affect the test's nodes.
        for (name, _) in
            std::env::vars_os().filter(|(name, _)| name.to_string_lossy().starts_with("PUSHRAIL_"))
        {
            command.env_remove(name);
        }
        command.envs(environment.iter().map(|(name, value)| (name, value)));
        command.stdin(Stdio::null()).stdout(out.try_clone()?).stderr(out);
        let name = command.get_program().display().to_string();
        let child = spawn_on_dedicated_thread(command)
            .map_err(|error| io::Error::new(error.kind(), format!("run {name}: {error}")))?;
        Ok(Self { child: Some(child) })
    }

    fn child(&mut self) -> &mut Child {
        self.child
            .as_mut()
            .expect("the process should not be used after it has been detached")
    }

    /// Returns the process ID.
    pub fn pid(&self) -> u32 {
        self.child
            .as_ref()
            .expect("the process should not be used after it has been detached")
            .id()
    }

    /// Sends SIGKILL and waits for the process to exit.
    pub fn kill(&mut self) {
        // The process may have exited already, which is fine.
        drop(self.child().kill());
        self.child().wait().expect("failed to wait for a killed process");
    }

    /// Detaches the process, so that it keeps running.
    pub fn detach(mut self) {
        self.child = None;
    }

    /// Sends a signal.
    ///
    /// # Panics
    /// Panics if the signal cannot be sent because the process has exited.
    pub fn signal(&self, signal: Signal) {
        let name = match signal {
            Signal::Term => "TERM",
            Signal::Int => "INT",
            Signal::Stop => "STOP",
            Signal::Cont => "CONT",
        };
        let sent = Command::new("sh")
            .args(["-c", "kill -s \"$0\" \"$1\"", name, &self.pid().to_string()])
            .status()
            .expect("run sh");
        assert!(sent.success(), "send {name} to {}", self.pid());
    }

    /// Returns the exit status if the process has exited.
    pub fn exit_status(&mut self) -> Option<ExitStatus> {
        self.child()
            .try_wait()
            .expect("failed to check whether a process has exited")
    }

    /// Waits for the process to exit on its own.
    pub async fn wait_for_exit(&mut self, timeout: Duration) -> Result<ExitStatus, String> {
        let child = Mutex::new(self.child());
        poll(timeout, || async {
            let mut child = child.lock().unwrap_or_else(PoisonError::into_inner);
            match child.try_wait() {
                Ok(Some(status)) => Ok(status),
                Ok(None) => Err(format!("process {} is running", child.id())),
                Err(error) => Err(error.to_string()),
            }
        })
        .await
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        if self.child.is_some() {
            self.kill();
        }
    }
}

type SpawnRequest = (Command, Sender<io::Result<Child>>);

/// Spawns `command` from a dedicated thread that lives as long as the harness. The kernel sends the parent-death signal
/// when the *thread* that created the child exits, so spawning from a runtime's worker thread could kill the child
/// early.
fn spawn_on_dedicated_thread(command: Command) -> io::Result<Child> {
    static SPAWNER: OnceLock<Mutex<Sender<SpawnRequest>>> = OnceLock::new();
    let spawner = SPAWNER.get_or_init(|| {
        let (send, requests) = channel::<SpawnRequest>();
        std::thread::spawn(move || {
            for (mut command, reply) in requests {
                // Sending fails only if the caller is gone. The child's handle is then dropped together with the reply.
                drop(reply.send(command.spawn()));
            }
        });
        Mutex::new(send)
    });
    let (reply, response) = channel();
    spawner
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .send((command, reply))
        .expect("the thread that spawns processes should be running");
    response
        .recv()
        .expect("the thread that spawns processes should reply")
}

/// Returns the path of the `pushrail` binary. It is in the same directory as the running executable, or in the parent
/// directory if that executable is a test.
///
/// # Panics
/// Panics if the binary is missing. `tests/run` builds it.
pub fn pushrail_binary() -> PathBuf {
    find_sibling_binary("pushrail").expect(
        "the `pushrail` binary should be in the same directory as this program; `tests/run` builds it",
    )
}

/// Looks for the binary `name` in the directory of the running executable. Also looks in the parent directory, which is
/// where a test executable finds it.
pub fn find_sibling_binary(name: &str) -> Option<PathBuf> {
    let current_exe = std::env::current_exe().ok()?;
    let mut directories = current_exe.ancestors().skip(1).take(2);
    directories.find_map(|directory| Some(directory.join(name)).filter(|path| path.is_file()))
}

/// Reads a size in KiB from `/proc/PID/status`, such as `VmHWM` for the process's peak memory.
///
/// # Panics
/// Panics if the process has exited.
pub fn status_kib(pid: u32, name: &str) -> u64 {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).expect("a running process");
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    let kib = line.and_then(|line| line.split_whitespace().nth(1)?.parse().ok());
    kib.expect("a running process")
}

/// Returns the last lines of a log file, for an error message.
pub fn log_tail(log: &Path, lines: usize) -> String {
    let text = fs::read(log).unwrap_or_default();
    let text = String::from_utf8_lossy(&text);
    let all: Vec<&str> = text.lines().collect();
    all[all.len().saturating_sub(lines)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    fn spawn_sleep() -> Process {
        let log = tempfile::NamedTempFile::new().unwrap();
        Process::spawn(
            Path::new("sleep"),
            &[String::from("1000")],
            OnHarnessExit::Kill,
            log.path(),
        )
        .unwrap()
    }

    fn process_state(pid: u32) -> Option<String> {
        let status = fs::read_to_string(format!("/proc/{pid}/stat")).ok()?;
        status
            .rsplit(')')
            .next()?
            .split_whitespace()
            .next()
            .map(str::to_owned)
    }

    #[tokio::test]
    async fn signals_suspend_resume_and_terminate() {
        let mut process = spawn_sleep();
        let pid = process.pid();

        process.signal(Signal::Stop);
        poll(Duration::from_secs(10), || async {
            (process_state(pid).as_deref() == Some("T"))
                .then_some(())
                .ok_or(format!("{:?}", process_state(pid)))
        })
        .await
        .unwrap();
        process.signal(Signal::Cont);
        process.signal(Signal::Term);
        let ended = process.wait_for_exit(Duration::from_secs(10)).await.unwrap();

        assert!(!ended.success());
    }

    #[test]
    fn dropping_handle_kills_process() {
        let process = spawn_sleep();
        let pid = process.pid();

        drop(process);

        assert_eq!(process_state(pid), None);
    }
}
