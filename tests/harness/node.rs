//! One real node: its id, addresses, data directory, log file and process.

use std::fs;
use std::net::SocketAddr;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::ExitStatus;
use std::time::Duration;

use crate::api_client::ApiClient;
use crate::fake_clock::FakeWallClock;
use crate::ports::ReservedPort;
use crate::process::{OnHarnessExit, Process, Signal, log_tail, pushrail_binary};
use crate::shim::FaultShim;

/// A node, which does not run until it is started.
#[derive(Debug)]
pub struct Node {
    id: u64,
    client: ReservedPort,
    peer: ReservedPort,
    http: ReservedPort,
    directory: PathBuf,
    settings: Vec<String>,
    wall_clock: Option<FakeWallClock>,
    faults: Option<FaultShim>,
    stderr: Option<PathBuf>,
    lifetime: OnHarnessExit,
    program: PathBuf,
    // The CA certificate that the node's API client trusts. If it is set, the client uses TLS.
    authority: Option<PathBuf>,
    process: Option<Process>,
}

impl Node {
    /// Creates a node that keeps its files in `directory`. Each item of `settings` is a configuration `key=value`.
    pub fn new(id: u64, directory: &Path, settings: &[String]) -> Self {
        let ports = [
            ReservedPort::reserve(),
            ReservedPort::reserve(),
            ReservedPort::reserve(),
        ];
        Self::with_ports(id, ports, directory, settings)
    }

    /// Like [`Node::new`], but uses the given ports for clients, peers and HTTP.
    pub fn with_ports(
        id: u64,
        [client, peer, http]: [ReservedPort; 3],
        directory: &Path,
        settings: &[String],
    ) -> Self {
        Self {
            id,
            client,
            peer,
            http,
            directory: directory.to_owned(),
            settings: settings.to_vec(),
            wall_clock: None,
            faults: None,
            stderr: None,
            lifetime: OnHarnessExit::Kill,
            program: pushrail_binary(),
            authority: None,
            process: None,
        }
    }

    /// Sets whether the node's process keeps running after the harness exits.
    pub fn set_lifetime(&mut self, lifetime: OnHarnessExit) {
        self.lifetime = lifetime;
    }

    /// Makes the node run `program` from its next start on.
    pub fn set_program(&mut self, program: &Path) {
        program.clone_into(&mut self.program);
    }

    /// Lets the test set the node's wall clock. This takes effect at the node's next start.
    pub fn enable_fake_wall_clock(&mut self) {
        let file = self.directory.join(format!("node-{}.wall", self.id));
        self.wall_clock = Some(FakeWallClock::new(file));
    }

    /// Lets the test set both the node's wall clock and its monotonic clock, to simulate a suspended machine. This
    /// takes effect at the node's next start.
    pub fn enable_fake_suspend(&mut self) {
        let file = self.directory.join(format!("node-{}.wall", self.id));
        self.wall_clock = Some(FakeWallClock::with_monotonic(file));
    }

    /// Preloads the fault injection library from the next start on, unless the node has a fake clock.
    pub fn enable_faults(&mut self) {
        let directory = self.directory.join(format!("node-{}.faults", self.id));
        fs::create_dir_all(&directory).expect("create a directory for the fault controls");
        self.faults = Some(FaultShim::new(&directory, &self.data_dir()).expect("write the fault controls"));
    }

    /// The node's fault controls, if they are enabled.
    pub fn faults(&self) -> Option<&FaultShim> {
        self.faults.as_ref()
    }

    /// Redirects the node's stderr to this file, device or pipe from the next start on.
    pub fn redirect_stderr(&mut self, path: &Path) {
        self.stderr = Some(path.to_owned());
    }

    /// The node's wall clock.
    ///
    /// # Panics
    /// If the clock is not settable.
    pub fn wall_clock(&self) -> &FakeWallClock {
        self.wall_clock
            .as_ref()
            .expect("a node whose wall clock can be set")
    }

    /// Gives the node new ports, which it uses from the next start on.
    pub fn assign_new_ports(&mut self) {
        [self.client, self.peer, self.http] = [
            ReservedPort::reserve(),
            ReservedPort::reserve(),
            ReservedPort::reserve(),
        ];
    }

    /// The node's id.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// The node's address for clients.
    pub fn client_address(&self) -> SocketAddr {
        self.client.address()
    }

    /// The node's address for other nodes.
    pub fn peer_address(&self) -> SocketAddr {
        self.peer.address()
    }

    /// The node's address for health checks and metrics.
    pub fn http_address(&self) -> SocketAddr {
        self.http.address()
    }

    /// The node's data directory.
    pub fn data_dir(&self) -> PathBuf {
        self.directory.join(format!("node-{}", self.id))
    }

    /// The node's log file.
    pub fn log_path(&self) -> PathBuf {
        self.directory.join(format!("node-{}.log", self.id))
    }

    /// An API client for the node.
    pub fn api(&self) -> ApiClient {
        match &self.authority {
            Some(authority) => ApiClient::with_tls(self.id, self.client_address(), authority),
            None => ApiClient::new(self.id, self.client_address()),
        }
    }

    /// Makes the node's API clients use TLS and trust this authority from now on.
    pub fn trust_authority(&mut self, authority: &Path) {
        self.authority = Some(authority.to_owned());
    }

    /// Adds `key=value` to the node's configuration from the next start on.
    pub fn add_setting(&mut self, setting: String) {
        let key = setting.split('=').next().unwrap_or_default().to_owned();
        self.settings
            .retain(|other| other.split('=').next() != Some(key.as_str()));
        self.settings.push(setting);
    }

    /// Returns the command-line arguments of the node's process.
    pub fn args(&self) -> Vec<String> {
        let mut args = vec![
            String::from("serve"),
            String::from("--node-id"),
            self.id.to_string(),
            String::from("--data-dir"),
            self.data_dir().display().to_string(),
            String::from("--listen"),
            self.client_address().to_string(),
            String::from("--peer-listen"),
            self.peer_address().to_string(),
            String::from("--http-listen"),
            self.http_address().to_string(),
        ];
        if !self.settings.is_empty() {
            args.extend([String::from("--config"), self.config_path().display().to_string()]);
        }
        args
    }

    fn config_path(&self) -> PathBuf {
        self.directory.join(format!("node-{}.toml", self.id))
    }

    /// Starts the node's process, and returns the process id.
    ///
    /// # Panics
    /// If the node is already running, or cannot be started.
    pub fn start(&mut self) -> u32 {
        assert!(self.process.is_none(), "node {} is running", self.id);
        let lines: Vec<String> = self
            .settings
            .iter()
            .filter_map(|setting| setting.split_once('='))
            .map(|(key, value)| format!("{key} = \"{value}\"\n"))
            .collect();
        fs::write(self.config_path(), lines.concat()).expect("write a node's configuration");
        let environment = self
            .wall_clock
            .as_ref()
            .map(FakeWallClock::environment)
            .or_else(|| self.faults().map(FaultShim::environment))
            .unwrap_or_default();
        let (program, args) = match &self.stderr {
            None => (self.program.clone(), self.args()),
            Some(path) => wrap_with_stderr_redirect(path, &self.program, self.args()),
        };
        let process = Process::spawn_with_env(&environment, &program, &args, self.lifetime, &self.log_path())
            .expect("start a node");
        self.process.insert(process).pid()
    }

    /// Whether the node has a process. This includes a process that has exited but has not been reaped.
    pub fn is_running(&self) -> bool {
        self.process.is_some()
    }

    /// The node's process.
    ///
    /// # Panics
    /// If the node is not running.
    pub fn process(&mut self) -> &mut Process {
        self.process.as_mut().expect("a running node")
    }

    /// Detaches the node's process so that it keeps running, and returns the process id.
    pub fn detach(&mut self) -> Option<u32> {
        let process = self.process.take()?;
        let pid = process.pid();
        process.detach();
        Some(pid)
    }

    /// Kills the node with SIGKILL.
    pub fn kill(&mut self) {
        if let Some(mut process) = self.process.take() {
            process.kill();
        }
    }

    /// Stops the node with SIGTERM, and returns the exit status.
    pub async fn terminate(&mut self, within: Duration) -> ExitStatus {
        self.process().signal(Signal::Term);
        let ended = self.process().wait_for_exit(within).await;
        match ended {
            Ok(status) => {
                self.process = None;
                status
            }
            Err(last_seen) => panic!(
                "node {} did not end on SIGTERM within {within:?}: {last_seen}\n{}",
                self.id,
                self.log_tail()
            ),
        }
    }

    /// Returns an error if the node has exited unexpectedly.
    pub fn check_not_crashed(&mut self) -> Result<(), String> {
        let Some(process) = &mut self.process else {
            return Ok(());
        };
        match process.exit_status() {
            None => Ok(()),
            Some(status) => Err(format!(
                "node {} ended by itself (code {:?}, signal {:?}):\n{}",
                self.id,
                status.code(),
                status.signal(),
                self.log_tail()
            )),
        }
    }

    /// Returns the last lines of the node's log.
    pub fn log_tail(&self) -> String {
        format!(
            "--- the end of node {}'s log:\n{}",
            self.id,
            log_tail(&self.log_path(), 40)
        )
    }
}

/// Wraps a command in a shell that appends the command's stderr to `path`. The shell uses `exec`, so the program keeps
/// the shell's process id.
fn wrap_with_stderr_redirect(path: &Path, program: &Path, args: Vec<String>) -> (PathBuf, Vec<String>) {
    let script = format!("exec \"$0\" \"$@\" 2>>'{}'", path.display());
    let mut all = vec!["-c".to_owned(), script, program.display().to_string()];
    all.extend(args);
    (PathBuf::from("sh"), all)
}
