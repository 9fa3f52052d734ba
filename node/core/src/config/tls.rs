//! The TLS configuration: the paths of the node's certificates and the ports that they protect.

use std::path::{Path, PathBuf};

use crate::config::keys::ConfigKeys;
use crate::config::parsers;

const CERTIFICATE: &str = "tls.certificate_file";
const KEY: &str = "tls.key_file";
const PEER_CERTIFICATE: &str = "tls.peer_certificate_file";
const PEER_KEY: &str = "tls.peer_key_file";
const PEER_CA: &str = "tls.peer_ca_file";
const ACCEPT_PLAIN: &str = "tls.accept_plain";

/// The configuration of TLS.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TlsConfig {
    /// The certificate chain of the gRPC and HTTP ports.
    pub certificate_file: Option<PathBuf>,
    /// The private key for `certificate_file`.
    pub key_file: Option<PathBuf>,
    /// Additional host names and IP addresses for the certificate that a single node generates.
    pub names: Vec<String>,
    /// The certificate chain with which this node authenticates to other nodes.
    pub peer_certificate_file: Option<PathBuf>,
    /// The private key for `peer_certificate_file`.
    pub peer_key_file: Option<PathBuf>,
    /// The certificate authorities that sign the nodes' peer certificates.
    pub peer_ca_file: Option<PathBuf>,
    /// Whether plaintext connections are accepted too, while a cluster is migrated to TLS.
    pub accept_plain: bool,
}

/// A file's path, together with the configuration key that names it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct ConfiguredFile<'a> {
    /// The configuration key.
    pub(crate) key: &'static str,
    /// The file's path.
    pub(crate) path: &'a Path,
}

impl TlsConfig {
    /// Whether the gRPC and HTTP ports require TLS.
    pub fn requires_client_tls(&self) -> bool {
        self.client_files().is_some() && !self.accept_plain
    }

    /// Whether the peer port requires mutual TLS.
    pub fn requires_peer_tls(&self) -> bool {
        self.peer_files().is_some() && !self.accept_plain
    }

    /// Returns the certificate and key files of the gRPC and HTTP ports.
    pub(crate) fn client_files(&self) -> Option<[ConfiguredFile<'_>; 2]> {
        Some([
            configured_file(CERTIFICATE, self.certificate_file.as_ref())?,
            configured_file(KEY, self.key_file.as_ref())?,
        ])
    }

    /// Returns the certificate, key and CA files of the peer port.
    pub(crate) fn peer_files(&self) -> Option<[ConfiguredFile<'_>; 3]> {
        Some([
            configured_file(PEER_CERTIFICATE, self.peer_certificate_file.as_ref())?,
            configured_file(PEER_KEY, self.peer_key_file.as_ref())?,
            configured_file(PEER_CA, self.peer_ca_file.as_ref())?,
        ])
    }

    /// Reads the configuration keys of the `tls` section.
    pub(super) fn read(keys: &mut ConfigKeys) -> Self {
        Self {
            certificate_file: keys.read_or_default(CERTIFICATE, "", parsers::path_or_empty()),
            key_file: keys.read_or_default(KEY, "", parsers::path_or_empty()),
            names: keys.read_or_default("tls.names", "", parsers::host_list()),
            peer_certificate_file: keys.read_or_default(PEER_CERTIFICATE, "", parsers::path_or_empty()),
            peer_key_file: keys.read_or_default(PEER_KEY, "", parsers::path_or_empty()),
            peer_ca_file: keys.read_or_default(PEER_CA, "", parsers::path_or_empty()),
            accept_plain: keys.read_or_default(ACCEPT_PLAIN, "false", parsers::boolean()),
        }
    }

    /// Checks that related files, such as a certificate and its key, are either all set or all unset.
    pub(super) fn check(&self, keys: &mut ConfigKeys) {
        let groups = [
            &[(CERTIFICATE, &self.certificate_file), (KEY, &self.key_file)][..],
            &[
                (PEER_CERTIFICATE, &self.peer_certificate_file),
                (PEER_KEY, &self.peer_key_file),
                (PEER_CA, &self.peer_ca_file),
            ],
        ];
        let mut rejected = false;
        for group in groups {
            let Some((set_key, _)) = group.iter().find(|(_, path)| path.is_some()) else {
                continue;
            };
            for (key, _) in group.iter().filter(|(_, path)| path.is_none()) {
                rejected = true;
                keys.add_value_error(key, &format!("a file path, because {set_key} is set"));
            }
        }
        let none = self.client_files().is_none() && self.peer_files().is_none();
        if self.accept_plain && none && !rejected {
            keys.add_value_error(
                ACCEPT_PLAIN,
                &format!("false, because TLS is off unless {CERTIFICATE} or {PEER_CERTIFICATE} is set"),
            );
        }
    }
}

fn configured_file<'a>(key: &'static str, path: Option<&'a PathBuf>) -> Option<ConfiguredFile<'a>> {
    path.map(|path| ConfiguredFile { key, path })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::keys::ValueSource;

    fn read_config(settings: &[(&str, &str)]) -> Result<TlsConfig, String> {
        let mut keys = ConfigKeys::default();
        for (key, value) in settings {
            keys.set(key, value, ValueSource::Program);
        }
        let tls = TlsConfig::read(&mut keys);
        tls.check(&mut keys);
        keys.take_errors()
            .map(|()| tls)
            .map_err(|error| error.to_string())
    }

    #[test]
    fn related_files_must_be_set_together() {
        for (settings, missing) in [
            (&[(CERTIFICATE, "/c")][..], &[KEY][..]),
            (&[(KEY, "/k")], &[CERTIFICATE]),
            (&[(PEER_KEY, "/k")], &[PEER_CERTIFICATE, PEER_CA]),
            (&[(PEER_CERTIFICATE, "/c"), (PEER_KEY, "/k")], &[PEER_CA]),
            (&[(ACCEPT_PLAIN, "true")], &[ACCEPT_PLAIN]),
        ] {
            let error = read_config(settings).unwrap_err();

            assert_eq!(error.matches("): expected ").count(), missing.len(), "{error}");
            assert!(
                missing.iter().all(|key| error.contains(&format!("{key} ="))),
                "{error}"
            );
        }
    }

    #[test]
    fn tls_is_required_unless_plaintext_accepted() {
        let all = [
            (CERTIFICATE, "/c"),
            (KEY, "/k"),
            (PEER_CERTIFICATE, "/c"),
            (PEER_KEY, "/k"),
            (PEER_CA, "/a"),
            (ACCEPT_PLAIN, "true"),
        ];
        let protects = |settings: &[(&str, &str)]| {
            let tls = read_config(settings).unwrap();
            (tls.requires_client_tls(), tls.requires_peer_tls())
        };

        assert_eq!(protects(&[]), (false, false));
        assert_eq!(protects(&all[..2]), (true, false));
        assert_eq!(protects(&all[2..5]), (false, true));
        assert_eq!(protects(&all[..5]), (true, true));
        assert_eq!(protects(&all), (false, false));
    }
}
