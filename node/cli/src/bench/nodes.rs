//! Starts a temporary cluster on this machine, one process per node, and measures its CPU time and memory.

use std::fs::{self, File};
use std::io::Write as _;
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use pushrail_api::{Client, ClientOptions, Patience, Trust, v1};
use tempfile::TempDir;

use crate::bench::http::HttpPublisher;
use crate::bench::{BenchOptions, cli_error_mapper};
use crate::error::CliError;
use crate::ports::{self, loopback};
use crate::session::ErrorContext as _;

const START_LIMIT: Duration = Duration::from_secs(30);
const POLL: Duration = Duration::from_millis(50);
/// The length of a clock tick, the unit in which `/proc` reports CPU times.
const TICK: Duration = Duration::from_millis(10);

/// A running cluster. Dropping it kills the nodes and deletes their data.
pub(super) struct LocalCluster {
    pub(super) client: Client,
    /// The publisher of the production workload.
    pub(super) http: Option<HttpPublisher>,
    processes: Vec<Child>,
    dir: TempDir,
}

/// The credentials with which the benchmark calls its nodes.
struct NodeAccess {
    /// The nodes' self-signed certificate and its private key in PEM format, if they use TLS.
    certificate: Option<(String, String)>,
    /// The bootstrap key, if the nodes require API keys.
    bootstrap_key: Option<String>,
}

/// The CPU time that was used.
#[derive(Clone, Copy, Default)]
pub(super) struct CpuTime {
    /// The time used by the nodes and their child processes.
    pub(super) nodes: Duration,
    /// The time used by the benchmark's own process, which publishes the events and receives the webhooks.
    pub(super) benchmark: Duration,
}

impl CpuTime {
    pub(super) fn since(self, earlier: Self) -> Self {
        Self {
            nodes: self.nodes.saturating_sub(earlier.nodes),
            benchmark: self.benchmark.saturating_sub(earlier.benchmark),
        }
    }
}

impl LocalCluster {
    /// Starts the nodes, forms their cluster, and waits until the shards are evenly distributed. `trusted` is an
    /// optional certificate in PEM format, which the nodes trust when they connect to webhooks.
    pub(super) async fn start(
        count: u32,
        options: &BenchOptions,
        trusted: Option<&str>,
    ) -> Result<Self, CliError> {
        let dir = tempfile::Builder::new()
            .prefix("pushrail-bench-")
            .tempdir_in(&options.dir);
        let ports = ports::find_free(3 * count as usize).map_err(cli_error_mapper("start nodes"))?;
        let member = |(ports, node): (&[u16], u64)| v1::MemberAddresses {
            node,
            client: loopback(ports[0]).to_string(),
            peer: loopback(ports[1]).to_string(),
            http: loopback(ports[2]).to_string(),
        };
        let members: Vec<_> = ports.chunks(3).zip(1..).map(member).collect();
        let access =
            NodeAccess::generate(options).map_err(cli_error_mapper("create the nodes' certificate"))?;
        let mut nodes = Self {
            client: access.client(&members)?,
            http: None,
            processes: Vec::new(),
            dir: dir.map_err(cli_error_mapper(format!(
                "write to the directory {}",
                options.dir.display()
            )))?,
        };
        let program = options
            .program
            .clone()
            .map_or_else(std::env::current_exe, Ok)
            .map_err(cli_error_mapper("find the path of the pushrail executable"))?;
        let mut settings = vec![
            "delivery.allowed_networks=127.0.0.0/8".to_owned(),
            "log.level=error".to_owned(),
        ];
        settings.extend(options.production.then(|| "auth.required=on".to_owned()));
        let (certificate, private_key) = access
            .certificate
            .as_ref()
            .map(|(pem, key)| (&**pem, &**key))
            .unzip();
        for (setting, content) in [
            ("egress.ca_file", trusted),
            ("tls.certificate_file", certificate),
            ("tls.key_file", private_key),
            ("auth.bootstrap_key_file", access.bootstrap_key.as_deref()),
        ] {
            if let Some(content) = content {
                let path = write_private_file(&nodes.dir.path().join(setting), content);
                let path = path.map_err(cli_error_mapper(format!("write the file for {setting}")))?;
                settings.push(format!("{setting}={}", path.display()));
            }
        }
        for member in &members {
            let process = spawn_node(&program, nodes.dir.path(), member, &settings);
            nodes
                .processes
                .push(process.map_err(cli_error_mapper(format!("run {}", program.display())))?);
        }
        let origins = members.iter().map(|member| access.origin(&member.http)).collect();
        tokio::time::timeout(START_LIMIT, nodes.form_cluster(members, &access))
            .await
            .map_err(cli_error_mapper("form the cluster"))??;
        if options.production {
            let publisher = HttpPublisher::new(origins, nodes.create_backend_key().await?, certificate);
            nodes.http = Some(publisher.map_err(cli_error_mapper("create an HTTP client"))?);
        }
        Ok(nodes)
    }

    /// Creates the kind of key that a product's backend has, and returns its secret.
    async fn create_backend_key(&self) -> Result<String, CliError> {
        let request = v1::CreateApiKeyRequest {
            role: v1::Role::Backend.into(),
            ..Default::default()
        };
        let created = self.client.create_api_key(request).await;
        Ok(created.with_action(|| "create an API key".to_owned())?.secret)
    }

    async fn form_cluster(
        &mut self,
        members: Vec<v1::MemberAddresses>,
        access: &NodeAccess,
    ) -> Result<(), CliError> {
        for (process, member) in self.processes.iter_mut().zip(&members) {
            while tokio::net::TcpStream::connect(&member.client).await.is_err() {
                if let Ok(Some(status)) = process.try_wait() {
                    let log = fs::read_to_string(self.dir.path().join("log")).unwrap_or_default();
                    let error = CliError::new(format!("start node {}", member.node), status.to_string());
                    return Err(error.with_notes(log.lines().map(str::to_owned)));
                }
                tokio::time::sleep(POLL).await;
            }
            // A node accepts connections before it has opened its data. Wait for a response, because forming the
            // cluster fails if a node is slow to respond.
            access
                .client(std::slice::from_ref(member))?
                .cluster_status(v1::ClusterStatusRequest {})
                .await
                .with_action(|| format!("start node {}", member.node))?;
        }
        let action = || "form the cluster".to_owned();
        self.client
            .init_cluster(v1::InitClusterRequest { members })
            .await
            .with_action(action)?;
        loop {
            let status = self
                .client
                .cluster_status(v1::ClusterStatusRequest {})
                .await
                .with_action(action)?;
            let owned = status.members.iter().map(|member| member.shards_owned);
            let min = owned.clone().min().unwrap_or(0);
            let max = owned.max().unwrap_or(0);
            if status.shards_unowned == 0 && min > max * 9 / 10 {
                return Ok(());
            }
            tokio::time::sleep(POLL).await;
        }
    }

    /// Returns the CPU time that the nodes and the benchmark have used so far.
    pub(super) fn cpu_time(&self) -> Option<CpuTime> {
        let nodes: Vec<u32> = self.processes.iter().map(Child::id).collect();
        let mut time = CpuTime::default();
        for (pid, parent, used) in list_processes()? {
            if nodes.contains(&pid) || nodes.contains(&parent) {
                time.nodes += used;
            } else if pid == std::process::id() {
                time.benchmark += used;
            }
        }
        Some(time)
    }

    /// Returns the peak resident memory of the node that used the most.
    pub(super) fn peak_memory_bytes(&self) -> Option<u64> {
        self.processes
            .iter()
            .filter_map(|node| read_peak_memory(node.id()))
            .max()
    }

    /// Like [`Self::peak_memory_bytes`], but for each node's script and driver processes together.
    pub(super) fn peak_child_memory_bytes(&self) -> Option<u64> {
        let all: Vec<_> = list_processes()?.collect();
        let sum = |node: &Child| {
            let children = all.iter().filter(|(_, parent, _)| *parent == node.id());
            children.filter_map(|(pid, ..)| read_peak_memory(*pid)).sum()
        };
        self.processes.iter().map(sum).max()
    }
}

impl NodeAccess {
    fn generate(options: &BenchOptions) -> Result<Self, rcgen::Error> {
        let pair = options
            .tls
            .then(|| rcgen::generate_simple_self_signed([loopback(0).ip().to_string()]));
        Ok(Self {
            certificate: pair
                .transpose()?
                .map(|pair| (pair.cert.pem(), pair.signing_key.serialize_pem())),
            bootstrap_key: options
                .production
                .then(|| format!("{:032x}", rand::random::<u128>())),
        })
    }

    fn origin(&self, address: &str) -> String {
        let scheme = if self.certificate.is_some() {
            "https"
        } else {
            "http"
        };
        format!("{scheme}://{address}")
    }

    /// Returns a client for these nodes whose calls may take as long as a node may take to start.
    fn client(&self, members: &[v1::MemberAddresses]) -> Result<Client, CliError> {
        let options = ClientOptions {
            deadline: START_LIMIT,
            patience: Patience::Whole,
            ..ClientOptions::default()
        };
        let trust = self
            .certificate
            .as_ref()
            .map_or(Ok(Trust::public()), |(pem, _)| Trust::only(pem.as_bytes()));
        let origins = members.iter().map(|member| self.origin(&member.client));
        let client = trust.and_then(|trust| Client::with_trust(origins, options, &trust));
        let client = client.with_action(|| "start nodes".to_owned())?;
        Ok(match &self.bootstrap_key {
            Some(key) => client
                .with_api_key(key)
                .expect("hexadecimal digits are a valid header"),
            None => client,
        })
    }
}

/// Writes a file that only this user can read, and returns its absolute path.
fn write_private_file(path: &Path, content: &str) -> std::io::Result<PathBuf> {
    let mut file = File::options()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(path)?;
    file.write_all(content.as_bytes())?;
    std::path::absolute(path)
}

fn read_peak_memory(pid: u32) -> Option<u64> {
    let status = fs::read_to_string(format!("/proc/{pid}/status")).ok()?;
    let kib = status.split_once("VmHWM:")?.1.split_whitespace().next()?;
    Some(kib.parse::<u64>().ok()? * 1024)
}

/// Returns the id, parent and CPU time of every process.
fn list_processes() -> Option<impl Iterator<Item = (u32, u32, Duration)>> {
    let entries = fs::read_dir("/proc").ok()?.flatten();
    Some(entries.filter_map(|entry| read_process_stat(&entry.path())))
}

/// Reads a process's id, parent and CPU time from its directory in `/proc`.
fn read_process_stat(dir: &Path) -> Option<(u32, u32, Duration)> {
    let pid = dir.file_name()?.to_str()?.parse().ok()?;
    let stat = fs::read_to_string(dir.join("stat")).ok()?;
    // Skip past the process name (field 2) before splitting, because the name may contain spaces. The `field` closure
    // takes a field number as listed in proc_pid_stat(5).
    let fields = stat.rsplit_once(") ")?.1.split(' ');
    let field = |number: usize| fields.clone().nth(number - 3)?.parse::<u32>().ok();
    Some((pid, field(4)?, TICK * (field(14)? + field(15)?)))
}

fn spawn_node(
    program: &Path,
    dir: &Path,
    member: &v1::MemberAddresses,
    settings: &[String],
) -> std::io::Result<Child> {
    let node = member.node.to_string();
    Command::new(program)
        .args(["serve", "--node-id", &node, "--data-dir"])
        .arg(dir.join(&node))
        .args([
            "--listen",
            &member.client,
            "--peer-listen",
            &member.peer,
            "--http-listen",
            &member.http,
        ])
        .args(settings.iter().flat_map(|setting| ["--set", setting]))
        // Clear the environment, so that the benchmark's nodes do not inherit the settings of a real node on this
        // machine.
        .env_clear()
        .envs(std::env::vars_os().filter(|(name, _)| !name.as_encoded_bytes().starts_with(b"PUSHRAIL_")))
        .stdin(Stdio::null())
        .stdout(Stdio::null())
        .stderr(File::options().create(true).append(true).open(dir.join("log"))?)
        .spawn()
}

impl Drop for LocalCluster {
    fn drop(&mut self) {
        for process in &mut self.processes {
            // Ignore errors, which mean that the process has already exited.
            drop(process.kill().and_then(|()| process.wait()));
        }
    }
}
