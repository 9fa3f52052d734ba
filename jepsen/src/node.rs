//! Manages one node of a run: its addresses, files and environment, and starting and stopping its process.

use std::fs;
use std::io;
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use crate::history::{End, Life, Micros, Record};
use crate::ports::Port;
use crate::process::{Outlives, Process, Signal, tail};
use crate::proxy::Network;
use crate::recorder::Recorder;
use crate::shim::Shim;

/// How many lines at the end of a node's log are searched for the reason that its process exited.
const LAST_LINES: usize = 20;

/// The exit code of a node that the cluster has removed.
pub const REMOVED: i32 = 77;

/// The environment that all nodes of a run share.
#[derive(Clone)]
pub struct Surroundings {
    /// The parent of the nodes' directories.
    pub directory: PathBuf,
    /// The nodes' configuration, as environment variables.
    pub settings: Vec<(String, String)>,
    /// The network between the nodes.
    pub network: Arc<Network>,
    /// The recorder for the history.
    pub recorder: Recorder,
}

/// A node, which has no process until it is started.
pub struct Node {
    id: u64,
    client: Port,
    peer: Port,
    http: Port,
    directory: PathBuf,
    program: PathBuf,
    around: Surroundings,
    shim: Shim,
    process: Option<(Process, Micros)>,
    is_removed: bool,
}

impl Node {
    /// Creates a node that runs `program`, with an empty directory and free ports.
    pub async fn new(id: u64, program: &Path, around: &Surroundings) -> io::Result<Self> {
        let directory = around.directory.join(format!("node-{id}"));
        fs::create_dir_all(&directory)?;
        let peer = Port::reserve();
        around.network.add(id, peer.address()).await;
        Ok(Self {
            id,
            client: Port::reserve(),
            peer,
            http: Port::reserve(),
            shim: Shim::new(&directory)?,
            directory,
            program: program.to_owned(),
            around: around.clone(),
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
    pub fn data(&self) -> PathBuf {
        self.directory.join("data")
    }

    /// Returns the controls for the node's clock and disk.
    pub fn shim(&self) -> &Shim {
        &self.shim
    }

    /// Sets the binary for the next start.
    pub fn set_program(&mut self, program: &Path) {
        program.clone_into(&mut self.program);
    }

    /// Marks the node as being removed from the cluster, so that its exit is not reported as a failure.
    pub fn is_to_leave(&mut self) {
        self.is_removed = true;
    }

    /// Starts the process, unless it is already running.
    pub fn start(&mut self) -> io::Result<()> {
        if self.process.is_some() {
            return Ok(());
        }
        let mut environment = self.shim.environment();
        environment.extend(self.around.settings.iter().cloned());
        let data = self.data();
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
        let process = Process::spawn_in(
            &environment,
            &self.program,
            &args.map(str::to_owned),
            Outlives::Nothing,
            &self.log(),
        )?;
        self.around.network.is(self.id, process.pid());
        self.process = Some((process, self.around.recorder.now()));
        Ok(())
    }

    fn log(&self) -> PathBuf {
        self.directory.join("log")
    }

    /// Whether the node has a process.
    pub fn runs(&self) -> bool {
        self.process.is_some()
    }

    /// Kills the process with SIGKILL.
    pub fn kill(&mut self) {
        if let Some((mut process, began)) = self.process.take() {
            // A process that had just exited on its own is also recorded as killed.
            process.kill();
            self.ended(began, End::Killed);
        }
    }

    /// Sends SIGTERM, and then SIGKILL if the process does not exit in time.
    pub async fn terminate(&mut self, within: Duration) {
        if let Some((process, _)) = &mut self.process {
            process.signal(Signal::Term);
            let end = process.end(within).await;
            match (end, self.process.take()) {
                (Ok(_), Some((_, began))) => self.ended(began, End::Stopped),
                (Err(_), Some((mut process, began))) => {
                    process.kill();
                    self.ended(
                        began,
                        End::Unasked(
                            "it was killed because it did not stop in time after SIGTERM".to_owned(),
                        ),
                    );
                }
                (_, None) => {}
            }
        }
    }

    /// Suspends the process with SIGSTOP.
    pub fn stop(&self) {
        if let Some((process, _)) = &self.process {
            process.signal(Signal::Stop);
        }
    }

    /// Resumes the process with SIGCONT.
    pub fn go_on(&self) {
        if let Some((process, _)) = &self.process {
            process.signal(Signal::Cont);
        }
    }

    /// Waits for the process to exit. A fault calls this if it requires the node to exit. Returns whether the process
    /// exited in time with one of `codes`.
    pub async fn ends_with(&mut self, codes: &[i32], within: Duration) -> bool {
        let Some((process, began)) = &mut self.process else {
            return false;
        };
        let began = *began;
        let Ok(status) = process.end(within).await else {
            return false;
        };
        self.process = None;
        let demanded = status.code().filter(|code| codes.contains(code));
        let end = demanded.map_or_else(|| self.unasked(&status.to_string()), End::Demanded);
        self.ended(began, end);
        demanded.is_some()
    }

    /// Checks whether the process has exited even though no fault required it to. If so, records the exit in the
    /// history and returns how the process ended.
    pub fn end_unasked(&mut self) -> Option<End> {
        let (process, began) = self.process.as_mut()?;
        let (status, began) = (process.ended()?, *began);
        self.process = None;
        let removed = status.code().filter(|code| self.is_removed && *code == REMOVED);
        let end = removed.map_or_else(|| self.unasked(&status.to_string()), End::Demanded);
        self.ended(began, end.clone());
        Some(end)
    }

    /// If the process has exited, returns its status and last log message.
    pub fn has_ended(&mut self) -> Option<String> {
        let (process, _) = self.process.as_mut()?;
        let status = process.ended()?;
        Some(format!(
            "node {} exited unexpectedly ({status}):\n{}",
            self.id,
            self.last_words()
        ))
    }

    /// Returns the last error in the log, or else its last line.
    fn last_words(&self) -> String {
        let last = tail(&self.log(), LAST_LINES);
        let errors = last
            .lines()
            .rfind(|line| line.contains("ERROR") || line.contains("error") || line.contains("panicked"));
        errors.or(last.lines().last()).unwrap_or_default().to_owned()
    }

    fn unasked(&self, status: &str) -> End {
        End::Unasked(format!("{status}\n{}", self.last_words()))
    }

    fn ended(&self, began: Micros, end: End) {
        self.around.recorder.write(&Record::Life(Life {
            node: self.id,
            began,
            ended: self.around.recorder.now(),
            end,
        }));
    }

    /// Removes the data directory. The node must not be running.
    pub fn wipe(&mut self) -> io::Result<()> {
        match fs::remove_dir_all(self.data()) {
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
    async fn ends(done: impl FnOnce(&mut Node)) -> End {
        let directory = tempfile::tempdir().unwrap();
        let program = directory.path().join("leaves");
        fs::write(&program, "#!/bin/sh\nexit 77\n").unwrap();
        fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
        let around = Surroundings {
            directory: directory.path().to_owned(),
            settings: Vec::new(),
            network: Arc::new(Network::before(&[]).await),
            recorder: Recorder::create(directory.path()).unwrap(),
        };
        let mut node = Node::new(1, &program, &around).await.unwrap();
        done(&mut node);
        node.start().unwrap();
        eventually("the process ends", Duration::from_secs(10), || {
            let end = node.end_unasked();
            async { end.ok_or("it runs".to_owned()) }
        })
        .await
    }

    #[tokio::test]
    async fn a_node_that_was_removed_ends_as_it_has_to_however_late_and_no_other_does() {
        let removed = ends(Node::is_to_leave).await;
        let member = ends(|_| {}).await;

        assert_eq!(removed, End::Demanded(REMOVED));
        assert!(matches!(member, End::Unasked(_)), "{member:?}");
    }
}
