//! The options with which a test starts a cluster.

use std::path::{Path, PathBuf};

use crate::process::OnHarnessExit;
use crate::tls::{Certificates, Secured};

/// The options of a cluster.
#[derive(Clone, Debug)]
pub struct Shape {
    pub(super) nodes: u64,
    pub(super) cuttable: bool,
    pub(super) settable_walls: bool,
    pub(super) stderr: Option<PathBuf>,
    pub(super) settings: Vec<String>,
    pub(super) outlives: OnHarnessExit,
    pub(super) program: Option<PathBuf>,
    pub(super) certificates: Option<(Certificates, Secured)>,
}

impl Shape {
    /// Returns the options for three nodes that are allowed to deliver to loopback addresses.
    pub fn three() -> Self {
        Self {
            nodes: 3,
            cuttable: false,
            settable_walls: false,
            stderr: None,
            settings: vec![String::from("delivery.allowed_networks=127.0.0.0/8")],
            outlives: OnHarnessExit::Kill,
            program: None,
            certificates: None,
        }
    }

    /// Sets the number of nodes.
    pub fn nodes(mut self, nodes: u64) -> Self {
        self.nodes = nodes;
        self
    }

    /// Lets the test cut the network connections between nodes.
    pub fn cuttable(mut self) -> Self {
        self.cuttable = true;
        self
    }

    /// Lets the test set the nodes' wall clocks.
    pub fn settable_walls(mut self) -> Self {
        self.settable_walls = true;
        self
    }

    /// Uses this file, device or pipe as every node's stderr.
    pub fn stderr(mut self, path: impl Into<PathBuf>) -> Self {
        self.stderr = Some(path.into());
        self
    }

    /// Lets the nodes' processes keep running after the harness exits.
    pub fn outliving(mut self) -> Self {
        self.outlives = OnHarnessExit::KeepRunning;
        self
    }

    /// Uses another binary.
    pub fn program(mut self, program: &Path) -> Self {
        self.program = Some(program.to_owned());
        self
    }

    /// Gives each node its TLS certificate. `secured` selects the ports that use TLS.
    pub fn certificates(mut self, certificates: &Certificates, secured: Secured) -> Self {
        self.certificates = Some((certificates.clone(), secured));
        self
    }

    /// Adds `key=value` to every node's configuration.
    pub fn set(mut self, setting: &str) -> Self {
        let key = setting.split('=').next().unwrap_or_default();
        self.settings.retain(|other| other.split('=').next() != Some(key));
        self.settings.push(setting.to_owned());
        self
    }
}
