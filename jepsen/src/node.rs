//! Manages one node of a run: its addresses, files and environment, and starting and stopping its process.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::history::{HistoryRecord, Micros, ProcessExit, ProcessLifetime};
use crate::ports::ReservedPort;
use crate::process::{OnHarnessExit, Process, Signal, log_tail};
use crate::proxy::SimulatedNetwork;
use crate::recorder::HistoryRecorder;
use crate::shim::FaultShim;

/// How many lines at the end of a node's log are searched for the reason that its process exited.
const LAST_LINES: usize = 20;

/// The exit code of a node that the cluster has removed.
pub const EXIT_REMOVED: i32 = 77;

/// The environment that all nodes of a run share.
#[derive(Clone)]
pub struct NodeEnvironment {
    /// The parent of the nodes' directories.
    pub directory: PathBuf,
    /// The nodes' configuration, as environment variables.
    pub settings: Vec<(String, String)>,
    /// The network between the nodes.
    pub network: Arc<SimulatedNetwork>,
    /// The recorder for the history.
    pub recorder: HistoryRecorder,
}

/// A node, which has no process until it is started.
pub struct Node {
    id: u64,
    client: ReservedPort,
    peer: ReservedPort,
    http: ReservedPort,
    directory: PathBuf,
    program: PathBuf,
    env: NodeEnvironment,
    shim: FaultShim,
    process: Option<(Process, Micros)>,
    is_removed: bool,
}

impl Node {
    /// Creates a node that runs `program`, with an empty directory and free ports.
    pub async fn new(id: u64, program: &Path, env: &NodeEnvironment) -> io::Result<Self> {
        let directory = env.directory.join(format!("node-{id}"));
        fs::create_dir_all(&directory)?;
        let peer = ReservedPort::reserve();
        env.network.add_proxy(id, peer.address()).await;
        Ok(Self {
            id,
            client: ReservedPort::reserve(),
            peer,
            http: ReservedPort::reserve(),
            shim: FaultShim::new(&directory, &directory.join("data"))?,
            directory,
            program: program.to_owned(),
            env: env.clone(),
            process: None,
            is_removed: false,
        })
    }

    /// Returns the node's ID.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Returns the address for gRPC clients.
    pub fn client_address(&self) -> SocketAddr {
        self.client.address()
    }

    /// Returns the HTTP address, which serves health checks and metrics.
    pub fn http_address(&self) -> SocketAddr {
        self.http.address()
    }

    /// Returns the data directory.
    pub fn data_dir(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// Returns the controls for the node's clock, disk and outbound connections.
    pub fn shim(&self) -> &FaultShim {
        &self.shim
    }

    /// Sets the binary for the next start.
    pub fn set_program(&mut self, program: &Path) {
        program.clone_into(&mut self.program);
    }

    /// Marks the node as being removed from the cluster, so that its exit is not reported as a failure.
    pub fn mark_removed(&mut self) {
        self.is_removed = true;
    }

    /// Starts the process, unless it is already running.
    pub fn start(&mut self) -> io::Result<()> {
        if self.process.is_some() {
            return Ok(());
        }
        let mut environment = self.shim.environment();
        environment.extend(self.env.settings.iter().cloned());
        let data = self.data_dir();
        let args = [
            "serve",
            "--node-id",
            &self.id.to_string(),
            "--data-dir",
            &data.display().to_string(),
            "--listen",
            &self.client.address().to_string(),
            "--peer-listen",
            &self.peer.address().to_string(),
            "--http-listen",
            &self.http.address().to_string(),
        ];
        let process = Process::spawn_with_env(
            &environment,
            &self.program,
            &args.map(str::to_owned),
            OnHarnessExit::Kill,
            &self.log_path(),
        )?;
        self.env.network.register_process(self.id, process.pid());
        self.process = Some((process, self.env.recorder.now()));
        Ok(())
    }

    /// Returns the path of the process log.
    pub fn log_path(&self) -> PathBuf {
        self.directory.join("log")
    }

    /// Whether the node has a process.
    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// Kills the process with SIGKILL.
    pub fn kill(&mut self) {
        if let Some((mut process, started_at)) = self.process.take() {
            // A process that had just exited on its own is also recorded as killed.
            process.kill();
            self.record_exit(started_at, ProcessExit::Killed);
        }
    }

    /// Sends SIGTERM, and then SIGKILL if the process does not exit in time.
    pub async fn terminate(&mut self, timeout: Duration) {
        if let Some((process, _)) = &mut self.process {
            process.signal(Signal::Term);
            let end = process.wait_for_exit(timeout).await;
            match (end, self.process.take()) {
                (Ok(_), Some((_, started_at))) => self.record_exit(started_at, ProcessExit::Stopped),
                (Err(_), Some((mut process, started_at))) => {
                    process.kill();
                    self.record_exit(
                        started_at,
                        ProcessExit::Unasked(
                            "it was killed because it did not stop in time after SIGTERM".to_owned(),
                        ),
                    );
                }
                (_, None) => {}
            }
        }
    }

    /// Suspends the process with SIGSTOP.
    pub fn suspend(&self) {
        if let Some((process, _)) = &self.process {
            process.signal(Signal::Stop);
        }
    }

    /// Resumes the process with SIGCONT.
    pub fn resume(&self) {
        if let Some((process, _)) = &self.process {
            process.signal(Signal::Cont);
        }
    }

    /// Waits for the process to exit. A fault calls this if it requires the node to exit. Returns whether the process
    /// exited in time with one of `codes`.
    pub async fn wait_for_exit_code(&mut self, codes: &[i32], timeout: Duration) -> bool {
        let Some((process, started_at)) = &mut self.process else {
            return false;
        };
        let started_at = *started_at;
        let Ok(status) = process.wait_for_exit(timeout).await else {
            return false;
        };
        self.process = None;
        let expected = status.code().filter(|code| codes.contains(code));
        let end = expected.map_or_else(
            || self.unexpected_exit(&status.to_string()),
            ProcessExit::Demanded,
        );
        self.record_exit(started_at, end);
        expected.is_some()
    }

    /// Checks whether the process has exited even though no fault required it to. If so, records the exit in the
    /// history and returns how the process ended.
    pub fn check_unexpected_exit(&mut self) -> Option<ProcessExit> {
        let (process, started_at) = self.process.as_mut()?;
        let status = process.exit_status()?;
        let started_at = *started_at;
        self.process = None;
        let removed = status
            .code()
            .filter(|code| self.is_removed && *code == EXIT_REMOVED);
        let end = removed.map_or_else(
            || self.unexpected_exit(&status.to_string()),
            ProcessExit::Demanded,
        );
        self.record_exit(started_at, end.clone());
        Some(end)
    }

    /// If the process has exited, returns its status and last log message.
    pub fn describe_exit(&mut self) -> Option<String> {
        let (process, _) = self.process.as_mut()?;
        let status = process.exit_status()?;
        Some(format!(
            "node {} exited unexpectedly ({status}):\n{}",
            self.id,
            self.last_log_message()
        ))
    }

    /// Returns the last error in the log, or else its last line.
    fn last_log_message(&self) -> String {
        let last = log_tail(&self.log_path(), LAST_LINES);
        let errors = last
            .lines()
            .rfind(|line| line.contains("ERROR") || line.contains("error") || line.contains("panicked"));
        errors.or(last.lines().last()).unwrap_or_default().to_owned()
    }

    fn unexpected_exit(&self, status: &str) -> ProcessExit {
        ProcessExit::Unasked(format!("{status}\n{}", self.last_log_message()))
    }

    fn record_exit(&self, started_at: Micros, end: ProcessExit) {
        self.env.recorder.write(&HistoryRecord::Life(ProcessLifetime {
            node: self.id,
            began: started_at,
            ended: self.env.recorder.now(),
            end,
        }));
    }

    /// Removes the data directory. The node must not be running.
    pub fn wipe_data(&mut self) -> io::Result<()> {
        match fs::remove_dir_all(self.data_dir()) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;
    use crate::eventually::eventually;

    /// Runs a node whose process exits with code 77, and returns how that exit is classified. `done` can change the
    /// node before it starts.
    async fn classify_exit(done: impl FnOnce(&mut Node)) -> ProcessExit {
        let directory = tempfile::tempdir().unwrap();
        let program = directory.path().join("leaves");
        fs::write(&program, "#!/bin/sh\nexit 77\n").unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        let env = NodeEnvironment {
            directory: directory.path().to_owned(),
            settings: Vec::new(),
            network: Arc::new(SimulatedNetwork::with_proxies(&[]).await),
            recorder: HistoryRecorder::create(directory.path()).unwrap(),
        };
        let mut node = Node::new(1, &program, &env).await.unwrap();
        done(&mut node);
        node.start().unwrap();
        eventually("the process ends", Duration::from_secs(10), || {
            let end = node.check_unexpected_exit();
            async { end.ok_or("it runs".to_owned()) }
        })
        .await
    }

    #[tokio::test]
    async fn only_removed_node_may_exit_as_removed() {
        let removed = classify_exit(Node::mark_removed).await;
        let member = classify_exit(|_| {}).await;

        assert_eq!(removed, ProcessExit::Demanded(EXIT_REMOVED));
        assert!(matches!(member, ProcessExit::Unasked(_)), "{member:?}");
    }
}
