//! The options with which a test starts a cluster.

use std::path::{Path, PathBuf};

use crate::process::OnHarnessExit;
use crate::tls::{TestCertificates, TlsPorts};

/// The options of a cluster.
#[derive(Clone, Debug)]
pub struct ClusterOptions {
    pub(super) nodes: u64,
    pub(super) partitionable: bool,
    pub(super) fake_clocks: bool,
    pub(super) node_faults: bool,
    pub(super) stderr: Option<PathBuf>,
    pub(super) settings: Vec<String>,
    pub(super) lifetime: OnHarnessExit,
    pub(super) program: Option<PathBuf>,
    pub(super) certificates: Option<(TestCertificates, TlsPorts)>,
}

impl ClusterOptions {
    /// Returns the options for three nodes that are allowed to deliver to loopback addresses.
    pub fn three_nodes() -> Self {
        Self {
            nodes: 3,
            partitionable: false,
            fake_clocks: false,
            node_faults: false,
            stderr: None,
            settings: vec![String::from("delivery.allowed_networks=127.0.0.0/8")],
            lifetime: OnHarnessExit::Kill,
            program: None,
            certificates: None,
        }
    }

    /// Sets the number of nodes.
    pub fn with_nodes(mut self, nodes: u64) -> Self {
        self.nodes = nodes;
        self
    }

    /// Lets the test cut or delay the network connections between nodes.
    pub fn with_network_faults(mut self) -> Self {
        self.partitionable = true;
        self
    }

    /// Lets the test inject faults into each node's disk and outbound connections. This excludes fake clocks.
    pub fn with_node_faults(mut self) -> Self {
        self.node_faults = true;
        self
    }

    /// Lets the test set the nodes' wall clocks.
    pub fn with_fake_clocks(mut self) -> Self {
        self.fake_clocks = true;
        self
    }

    /// Uses this file, device or pipe as every node's stderr.
    pub fn with_stderr(mut self, path: impl Into<PathBuf>) -> Self {
        self.stderr = Some(path.into());
        self
    }

    /// Lets the nodes' processes keep running after the harness exits.
    pub fn with_detached_processes(mut self) -> Self {
        self.lifetime = OnHarnessExit::KeepRunning;
        self
    }

    /// Uses another binary.
    pub fn with_program(mut self, program: &Path) -> Self {
        self.program = Some(program.to_owned());
        self
    }

    /// Gives each node its TLS certificate. `secured` selects the ports that use TLS.
    pub fn with_certificates(mut self, certificates: &TestCertificates, secured: TlsPorts) -> Self {
        self.certificates = Some((certificates.clone(), secured));
        self
    }

    /// Adds `key=value` to every node's configuration.
    pub fn with_setting(mut self, setting: &str) -> Self {
        let key = setting.split('=').next().unwrap_or_default();
        self.settings.retain(|other| other.split('=').next() != Some(key));
        self.settings.push(setting.to_owned());
        self
    }
}
