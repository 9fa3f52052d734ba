//! `pushrail certs`: generates a certificate authority and node certificates to get started with TLS.
//!
//! Invariant: it never overwrites a file, and key files are readable only by their owner.

use std::fs::{self, OpenOptions};
use std::io::{self, ErrorKind, Write as _};
use std::os::unix::fs::OpenOptionsExt as _;
use std::path::{Path, PathBuf, absolute};

use clap::Args;
use pushrail_cli::error::{CliError, Exit};
use pushrail_cli::session::write;

use crate::commands::certs::make::Pair;

mod make;

/// Make certificates for a start: an authority of your own, and one for each node
#[derive(Debug, Args)]
#[command(after_help = "\
A second run with the same directory adds nodes with the same authority. Nothing is overwritten.
The configuration of each node goes to stdout.")]
pub(super) struct Certs {
    /// The directory; created if missing
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// A node's number, and all names and addresses by which others reach it; may be repeated
    #[arg(long = "node", value_name = "NUMBER=HOST,…", required = true, value_parser = node)]
    nodes: Vec<Node>,
}

/// A node that gets a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Node {
    number: u64,
    hosts: Vec<String>,
}

fn node(text: &str) -> Result<Node, String> {
    let wrong =
        || "a number and hosts without ports are needed, such as 1=node-1.example.com,10.0.0.1".to_owned();
    let (number, hosts) = text.split_once('=').ok_or_else(wrong)?;
    let hosts: Vec<String> = hosts.split(',').map(|host| host.trim().to_owned()).collect();
    let is_host = |host: &String| {
        let name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | '*');
        host.parse::<std::net::IpAddr>().is_ok() || (!host.is_empty() && host.chars().all(name))
    };
    match number.trim().parse() {
        Ok(number) if number > 0 && hosts.iter().all(is_host) => Ok(Node { number, hosts }),
        Ok(_) | Err(_) => Err(wrong()),
    }
}

/// The files of a certificate and its key.
struct Files {
    certificate: PathBuf,
    key: PathBuf,
}

impl Files {
    fn new(directory: &Path, name: &str) -> Self {
        Self {
            certificate: directory.join(format!("{name}.crt")),
            key: directory.join(format!("{name}.key")),
        }
    }

    fn read(&self) -> io::Result<Pair> {
        Ok(Pair {
            certificate: fs::read_to_string(&self.certificate)?,
            key: fs::read_to_string(&self.key)?,
        })
    }

    fn create(&self, pair: &Pair) -> io::Result<()> {
        create(&self.key, 0o600, &pair.key)?;
        create(&self.certificate, 0o644, &pair.certificate)
    }
}

fn create(path: &Path, mode: u32, text: &str) -> io::Result<()> {
    let mut options = OpenOptions::new();
    let mut file = options.write(true).create_new(true).mode(mode).open(path)?;
    file.write_all(text.as_bytes())?;
    file.sync_all()
}

pub(super) fn run(certs: &Certs) -> Result<(), CliError> {
    let made = make_all(certs)?;
    write(made.configuration.as_bytes())?;
    // If stderr is closed, the exit code still tells.
    drop(io::stderr().lock().write_all(made.notes.as_bytes()));
    Ok(())
}

/// What is said about new certificates.
struct Made {
    configuration: String,
    notes: String,
}

fn make_all(certs: &Certs) -> Result<Made, CliError> {
    let tried = || format!("make certificates in {}", certs.out.display());
    let failed = |error: &dyn std::fmt::Display| CliError::failed(tried(), error.to_string());
    let directory = absolute(&certs.out).map_err(|error| failed(&error))?;
    let nodes: Vec<(&Node, Files)> = certs
        .nodes
        .iter()
        .map(|node| (node, Files::new(&directory, &format!("node-{}", node.number))))
        .collect();
    // Order: nothing is made where a part cannot be.
    for (at, (node, files)) in nodes.iter().enumerate() {
        if nodes
            .iter()
            .take(at)
            .any(|(other, _)| other.number == node.number)
        {
            return Err(CliError::usage(
                tried(),
                format!("node {} is given twice", node.number),
            ));
        }
        let there = [&files.certificate, &files.key]
            .into_iter()
            .find(|path| path.exists());
        if let Some(path) = there {
            return Err(
                CliError::failed(tried(), format!("{} exists already", path.display()))
                    .exiting(Exit::Conflict)
                    .advising(
                        "nothing was changed: leave this node out, or move its files away to renew them",
                    ),
            );
        }
    }
    fs::create_dir_all(&directory).map_err(|error| failed(&error))?;
    let authority_files = Files::new(&directory, "ca");
    let authority = match authority_files.read() {
        Ok(authority) => authority,
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let authority = make::authority().map_err(|error| failed(&error))?;
            authority_files.create(&authority).map_err(|error| {
                CliError::failed(tried(), error.to_string())
                    .advising("the authority needs both its files, ca.crt and ca.key, or none of them")
            })?;
            authority
        }
        Err(error) => return Err(failed(&error)),
    };
    let mut configuration = String::new();
    for (node, files) in &nodes {
        let pair = make::node(&authority, node.number, &node.hosts).map_err(|error| failed(&error))?;
        files.create(&pair).map_err(|error| failed(&error))?;
        configuration.push_str(&section(node.number, files, &authority_files.certificate));
    }
    let notes = format!(
        "Callers trust these nodes with --ca-file {0} or PUSHRAIL_CA_FILE={0}.\n\
         Keep {1} away from the nodes: whoever has it can make further ones.\n",
        authority_files.certificate.display(),
        authority_files.key.display()
    );
    Ok(Made { configuration, notes })
}

/// The section of a node's configuration.
fn section(node: u64, files: &Files, authority: &Path) -> String {
    let lines = [
        ("certificate_file", &*files.certificate),
        ("key_file", &files.key),
        ("peer_certificate_file", &files.certificate),
        ("peer_key_file", &files.key),
        ("peer_ca_file", authority),
    ];
    let line = |(key, path): &(&str, &Path)| {
        let path = toml::Value::String(path.display().to_string());
        format!("{key} = {path}\n")
    };
    let lines: String = lines.iter().map(line).collect();
    format!("# node {node}\n[tls]\n{lines}\n")
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;
    use pushrail_core::certificates::Certificates;
    use pushrail_core::config::tls::TlsConfig;

    fn certs(out: &Path, nodes: &[&str]) -> Result<Made, CliError> {
        make_all(&Certs {
            out: out.to_owned(),
            nodes: nodes.iter().map(|text| node(text).unwrap()).collect(),
        })
    }

    #[test]
    fn a_node_has_a_number_and_hosts() {
        let parsed = node("2=node-2.example.com, 10.0.0.2,fd00::2").unwrap();

        assert_eq!(parsed.number, 2);
        assert_eq!(parsed.hosts, ["node-2.example.com", "10.0.0.2", "fd00::2"]);
        for wrong in ["", "1", "1=", "0=a", "x=a", "1=a,,b", "1=a:7400", "1=a b"] {
            assert!(node(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_second_run_adds_nodes_of_the_same_authority_and_overwrites_nothing() {
        let dir = tempfile::tempdir().unwrap();
        let out = dir.path().join("certs");
        certs(&out, &["1=localhost"]).unwrap();
        let first = fs::read(out.join("node-1.crt")).unwrap();
        let authority = fs::read(out.join("ca.crt")).unwrap();

        let refused = certs(&out, &["2=localhost", "1=localhost"]).err().unwrap();
        certs(&out, &["2=localhost,127.0.0.1"]).unwrap();

        assert_eq!(refused.exit(), Exit::Conflict);
        assert_eq!(fs::read(out.join("node-1.crt")).unwrap(), first);
        assert_eq!(fs::read(out.join("ca.crt")).unwrap(), authority);
        for key in ["ca.key", "node-1.key", "node-2.key"] {
            let mode = fs::metadata(out.join(key)).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{key}");
        }
        let [certificate, key, authority] =
            ["node-2.crt", "node-2.key", "ca.crt"].map(|file| Some(out.join(file)));
        let tls = TlsConfig {
            certificate_file: certificate.clone(),
            key_file: key.clone(),
            peer_certificate_file: certificate,
            peer_key_file: key,
            peer_ca_file: authority,
            accept_plain: false,
        };
        assert!(Certificates::load(&tls).is_ok());
    }
}
