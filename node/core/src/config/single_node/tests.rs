//! Tests the defaults of a single node, with and without the packaged configuration.

use std::fs;

use super::*;
use crate::config::file;

const PACKAGED: &str = include_str!("../../../../../deploy/debian/node.toml");

/// Reads the configuration `text` with these flags, on a machine that has these files among the packaged secrets.
fn read_config(text: &str, flags: &[(&str, &str)], files: &[&str]) -> Result<Config, String> {
    let directory = tempfile::tempdir().unwrap();
    for name in files {
        fs::write(directory.path().join(name), "").unwrap();
    }
    let text = text.replace(PACKAGED_SECRETS, directory.path().to_str().unwrap());
    let mut keys = ConfigKeys::default();
    for entry in file::parse(&text).0 {
        keys.set(
            &entry.key,
            &entry.value,
            ValueSource::File("node.toml".into(), entry.line),
        );
    }
    for (key, value) in [("single_node", "true")].iter().chain(flags) {
        keys.set(key, value, ValueSource::Program);
    }
    unset_missing_files(&mut keys, directory.path());
    set_generated_file_paths(&mut keys);
    Config::read(&mut keys).map_err(|error| error.to_string())
}

#[test]
fn default_node_is_local_and_requires_key() {
    let config = read_config("", &[], &[]).unwrap();

    assert!(config.requires_api_keys() && config.generates_key_ring());
    assert_eq!(config.tls.certificate_file, None);
    let first_key = "./pushrail-data/secrets/first-key";
    assert_eq!(config.auth.bootstrap_key_file, Some(first_key.into()));
}

#[test]
fn packaged_config_gets_tls_and_local_peer_port() {
    let config = read_config(PACKAGED, &[], &[]).unwrap();

    assert!(config.generates_certificate() && config.generates_key_ring());
    assert!(config.http_listen.ip().is_unspecified());
    assert_eq!(config.peer_listen.to_string(), "127.0.0.1:7401");
}

#[test]
fn insecure_listen_disables_tls_but_not_auth() {
    for text in [PACKAGED, "http_listen = \"0.0.0.0:7402\""] {
        let config = read_config(text, &[("insecure_listen", "true")], &[]).unwrap();

        assert_eq!(config.tls.certificate_file, None);
        assert!(config.requires_api_keys() && config.peer_listen.ip().is_loopback());
    }
}

#[test]
fn keeps_user_supplied_secrets() {
    let mounted = read_config(PACKAGED, &[], &["node.crt", "node.key", "credential-keys"]).unwrap();
    let mistyped = read_config("", &[("credentials.keys_file", "/no/such/file")], &[]).unwrap();
    let inline = read_config(PACKAGED, &[("credentials.keys", "a:b")], &[]).unwrap();

    assert!(!mounted.generates_certificate() && !mounted.generates_key_ring());
    assert!(mounted.tls.requires_client_tls() && mounted.peer_listen.ip().is_loopback());
    assert!(!mistyped.generates_key_ring());
    assert_eq!(inline.credentials.keys_file, None);
}

#[test]
fn tls_names_require_generated_certificate() {
    let names = ("tls.names", "events.example.com, 10.0.0.1");

    let generated = read_config("", &[names], &[]).unwrap();
    let own = read_config(PACKAGED, &[names], &["node.crt", "node.key"]).unwrap_err();
    let url = read_config("", &[("tls.names", "https://example.com")], &[]).unwrap_err();

    assert!(generated.generates_certificate());
    assert_eq!(generated.tls.names, ["events.example.com", "10.0.0.1"]);
    assert!(own.contains("tls.names") && own.contains("no value"), "{own}");
    assert!(url.contains("host names"), "{url}");
}
