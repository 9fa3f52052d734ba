//! `pushrail certs`: generates a certificate authority and node certificates to get started with TLS.
//!
//! Invariant: it never overwrites a file, leaves nothing behind if it fails, and creates key files that only their
//! owner can read.

use std::fs;
use std::io::{self, ErrorKind, Write as _};
use std::path::{Path, PathBuf, absolute};

use clap::Args;
use pushrail_cli::error::{CliError, ExitKind};
use pushrail_cli::session::write_stdout;
use pushrail_core::certificates::generate::{self, CertificateKeyPair};
use pushrail_core::certificates::trust::{TrustError, verify_issued_certificate};

use crate::commands::certs::new_files::CreatedFilesGuard;

mod new_files;

const RESTORE_AUTHORITY: &str = "nothing was changed: put the CA's ca.crt and ca.key into the directory, or use an \
                                 empty directory to create a new CA";

/// Generate a private CA and TLS certificates for the nodes
#[derive(Debug, Args)]
#[command(after_help = "\
Examples:
  pushrail certs --out certs --node 1=node-1.example.com,10.0.0.1 --node 2=10.0.0.2

The command prints the TLS configuration for each node, and never overwrites a file.
To add nodes under the same CA, run it again with the same directory.")]
pub(super) struct CertsArgs {
    /// The output directory; created if it does not exist
    #[arg(long, value_name = "DIR")]
    out: PathBuf,
    /// A node's ID, and all host names and IP addresses at which others reach it. Can be repeated
    #[arg(long = "node", value_name = "NUMBER=HOST,…", required = true, value_parser = parse_node)]
    nodes: Vec<NodeHosts>,
}

/// A node that gets a certificate.
#[derive(Clone, Debug, PartialEq, Eq)]
struct NodeHosts {
    number: u64,
    hosts: Vec<String>,
}

fn parse_node(text: &str) -> Result<NodeHosts, String> {
    let syntax_error =
        || "expected a node ID and hosts without ports, such as 1=node-1.example.com,10.0.0.1".to_owned();
    let (number, hosts) = text.split_once('=').ok_or_else(syntax_error)?;
    let hosts: Vec<String> = hosts.split(',').map(|host| host.trim().to_owned()).collect();
    let is_host = |host: &String| {
        let name = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | '*');
        host.parse::<std::net::IpAddr>().is_ok() || (!host.is_empty() && host.chars().all(name))
    };
    match number.trim().parse() {
        Ok(number) if number > 0 && hosts.iter().all(is_host) => Ok(NodeHosts { number, hosts }),
        Ok(_) | Err(_) => Err(syntax_error()),
    }
}

/// The files of a certificate and its key.
struct CertificatePaths {
    certificate: PathBuf,
    key: PathBuf,
}

impl CertificatePaths {
    fn new(directory: &Path, name: &str) -> Self {
        Self {
            certificate: directory.join(format!("{name}.crt")),
            key: directory.join(format!("{name}.key")),
        }
    }

    fn create_files(&self, pair: &CertificateKeyPair, new: &mut CreatedFilesGuard) -> Result<(), String> {
        let files = [
            (&self.key, 0o600, &pair.key),
            (&self.certificate, 0o644, &pair.certificate),
        ];
        files.into_iter().try_for_each(|(path, mode, text)| {
            let created = new.create_file(path, mode, text);
            created.map_err(|error| format!("create {}: {error}", path.display()))
        })
    }
}

pub(super) fn run(certs: &CertsArgs) -> Result<(), CliError> {
    let generated = generate_all(certs)?;
    write_stdout(generated.configuration.as_bytes())?;
    generated.files.keep();
    // Ignore write errors, because the exit code reports the result even if stderr is closed.
    drop(io::stderr().lock().write_all(generated.notes.as_bytes()));
    Ok(())
}

/// The files that `pushrail certs` has created, and the text that it prints about them.
struct GeneratedCerts {
    files: CreatedFilesGuard,
    configuration: String,
    notes: String,
}

fn generate_all(certs: &CertsArgs) -> Result<GeneratedCerts, CliError> {
    let action = || format!("create certificates in {}", certs.out.display());
    let failed = |error: &dyn std::fmt::Display| CliError::new(action(), error.to_string());
    let directory = absolute(&certs.out).map_err(|error| failed(&error))?;
    let nodes: Vec<(&NodeHosts, CertificatePaths)> = certs
        .nodes
        .iter()
        .map(|node| {
            (
                node,
                CertificatePaths::new(&directory, &format!("node-{}", node.number)),
            )
        })
        .collect();
    // Order: check all nodes before creating any file.
    for (at, (node, files)) in nodes.iter().enumerate() {
        if nodes
            .iter()
            .take(at)
            .any(|(other, _)| other.number == node.number)
        {
            return Err(CliError::usage(
                action(),
                format!("node {} is listed twice", node.number),
            ));
        }
        let existing_file = [&files.certificate, &files.key]
            .into_iter()
            .find(|path| path.exists());
        if let Some(path) = existing_file {
            return Err(
                CliError::new(action(), format!("{} already exists", path.display()))
                    .with_exit_kind(ExitKind::Conflict)
                    .with_advice(
                        "nothing was changed: omit this node from the command, or move its files away if you \
                         want to renew its certificate",
                    ),
            );
        }
    }
    let authority_files = CertificatePaths::new(&directory, "ca");
    let unusable = |reason: String| CliError::new(action(), reason).with_advice(RESTORE_AUTHORITY);
    let existing = read_certificate_authority(&directory, &authority_files).map_err(unusable)?;
    let mut new = CreatedFilesGuard::default();
    let authority = match existing {
        Some(authority) => authority,
        None => {
            let authority = generate::generate_authority().map_err(|error| failed(&error))?;
            new.create_directory(&directory).map_err(|error| failed(&error))?;
            authority_files
                .create_files(&authority, &mut new)
                .map_err(|error| failed(&error))?;
            authority
        }
    };
    let mut configuration = String::new();
    for (node, files) in &nodes {
        let pair = issue_certificate(&authority, &authority_files, node).map_err(unusable)?;
        files
            .create_files(&pair, &mut new)
            .map_err(|error| failed(&error))?;
        configuration.push_str(&format_tls_section(
            node.number,
            files,
            &authority_files.certificate,
        ));
    }
    let notes = format!(
        "To connect to these nodes, use --ca-file {0} or PUSHRAIL_CA_FILE={0}.\n\
         Do not copy {1} to the nodes: anyone who has it can issue node certificates.\n",
        authority_files.certificate.display(),
        authority_files.key.display()
    );
    Ok(GeneratedCerts {
        files: new,
        configuration,
        notes,
    })
}

/// Reads the CA's certificate and key. Returns `None` if the directory contains neither a CA nor any node certificates.
fn read_certificate_authority(
    directory: &Path,
    files: &CertificatePaths,
) -> Result<Option<CertificateKeyPair>, String> {
    let read = |path: &Path| match fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        Err(error) => Err(format!("read {}: {error}", path.display())),
    };
    match (read(&files.certificate)?, read(&files.key)?) {
        (Some(certificate), Some(key)) => Ok(Some(CertificateKeyPair { certificate, key })),
        (Some(_), None) => Err(format!("{} is missing", files.key.display())),
        (None, Some(_)) => Err(format!("{} is missing", files.certificate.display())),
        (None, None) => {
            let entries = fs::read_dir(directory).into_iter().flatten().flatten();
            let mut names = entries.map(|entry| entry.file_name().to_string_lossy().into_owned());
            match names.find(|name| name.starts_with("node-") && name.ends_with(".crt")) {
                Some(name) => Err(format!(
                    "the directory contains {name}, but not the CA that signed it"
                )),
                None => Ok(None),
            }
        }
    }
}

/// Issues a node's certificate, and verifies it against the CA in the same way that the other nodes will verify it.
fn issue_certificate(
    authority: &CertificateKeyPair,
    files: &CertificatePaths,
    node: &NodeHosts,
) -> Result<CertificateKeyPair, String> {
    let certificate = files.certificate.display();
    let key = files.key.display();
    let cannot_sign = |reason: &dyn std::fmt::Display| {
        format!("{certificate} and {key} cannot sign certificates: {reason}")
    };
    let pair = generate::issue_node_certificate(authority, node.number, &node.hosts)
        .map_err(|error| cannot_sign(&error))?;
    match verify_issued_certificate(&pair.certificate, &authority.certificate) {
        Ok(()) => Ok(pair),
        Err(TrustError::Unsigned) => Err(format!("{key} is not the key of {certificate}")),
        Err(reason) => Err(cannot_sign(&reason)),
    }
}

/// Returns the `[tls]` section of a node's configuration.
fn format_tls_section(node: u64, files: &CertificatePaths, authority: &Path) -> String {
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
    use pushrail_core::certificates::NodeCertificates;
    use pushrail_core::config::tls::TlsConfig;

    fn run_certs(out: &Path, nodes: &[&str]) -> Result<(), CliError> {
        let generated = generate_all(&CertsArgs {
            out: out.to_owned(),
            nodes: nodes.iter().map(|text| parse_node(text).unwrap()).collect(),
        });
        generated.map(|generated| generated.files.keep())
    }

    #[test]
    fn parses_node_id_and_hosts() {
        let parsed = parse_node("2=node-2.example.com, 10.0.0.2,fd00::2").unwrap();

        assert_eq!(parsed.number, 2);
        assert_eq!(parsed.hosts, ["node-2.example.com", "10.0.0.2", "fd00::2"]);
        for invalid in ["", "1", "1=", "0=a", "x=a", "1=a,,b", "1=a:7400", "1=a b"] {
            assert!(parse_node(invalid).is_err(), "{invalid}");
        }
    }

    #[test]
    fn second_run_reuses_ca_without_overwriting() {
        let dir = tempfile::tempdir().unwrap();
        let out = dir.path().join("certs");
        run_certs(&out, &["1=localhost"]).unwrap();
        let first = fs::read(out.join("node-1.crt")).unwrap();
        let authority = fs::read(out.join("ca.crt")).unwrap();

        let rejected = run_certs(&out, &["2=localhost", "1=localhost"]).err().unwrap();
        run_certs(&out, &["2=localhost,127.0.0.1"]).unwrap();

        assert_eq!(rejected.exit_kind(), ExitKind::Conflict);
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
            names: Vec::new(),
            peer_certificate_file: certificate,
            peer_key_file: key,
            peer_ca_file: authority,
            accept_plain: false,
        };
        assert!(NodeCertificates::load(&tls).is_ok());
    }
}
