//! Tests the precedence of configuration sources, the rejection of invalid input, and the example file that lists every
//! key.

use std::os::unix::ffi::OsStringExt as _;
use std::path::PathBuf;
use std::time::Duration;

use super::*;

mod input_quirks;

fn write_config_file(text: &str) -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("node.toml");
    std::fs::write(&path, text).unwrap();
    (dir, path)
}

fn flags(config: Option<PathBuf>, set: &[&str]) -> NodeFlags {
    NodeFlags {
        config,
        node_id: Some("1".to_owned()),
        data_dir: Some("/tmp/one".to_owned()),
        set: set.iter().map(|text| (*text).to_owned()).collect(),
        ..NodeFlags::default()
    }
}

fn env(pairs: &[(&str, &str)]) -> impl Iterator<Item = (String, String)> {
    let pairs: Vec<(String, String)> = pairs
        .iter()
        .map(|(name, value)| ((*name).to_owned(), (*value).to_owned()))
        .collect();
    pairs.into_iter()
}

fn error_message(result: Result<Config, ConfigError>) -> String {
    result.unwrap_err().to_string()
}

#[test]
fn rejects_non_utf8_only_in_own_variables() {
    let non_utf8 = || OsString::from_vec(vec![0xff]);
    let others = [
        (non_utf8(), non_utf8()),
        (OsString::from("LS_COLORS"), non_utf8()),
    ];
    let ours = [(OsString::from("PUSHRAIL_DATA_DIR"), non_utf8())];

    let passed = load(&flags(None, &[]), others.into_iter());
    let rejected = error_message(load(&flags(None, &[]), ours.into_iter()));

    assert!(passed.is_ok(), "{passed:?}");
    assert!(
        rejected.contains("PUSHRAIL_DATA_DIR is not valid UTF-8"),
        "{rejected}"
    );
}

#[test]
fn ignores_kubernetes_service_variables() {
    let links = env(&[
        ("PUSHRAIL_SERVICE_HOST", "10.0.0.7"),
        ("PUSHRAIL_SERVICE_PORT", "7400"),
        ("PUSHRAIL_SERVICE_PORT_GRPC", "7400"),
        ("PUSHRAIL_PORT", "tcp://10.0.0.7:7400"),
        ("PUSHRAIL_PORT_7400_TCP", "tcp://10.0.0.7:7400"),
        ("PUSHRAIL_PORT_7400_TCP_PROTO", "tcp"),
        ("PUSHRAIL_PORT_7400_TCP_PORT", "7400"),
        ("PUSHRAIL_PORT_7400_TCP_ADDR", "10.0.0.7"),
        ("PUSHRAIL_NODES_SERVICE_HOST", "None"),
    ]);

    let passed = load(&flags(None, &[]), links);
    let error = error_message(load(&flags(None, &[]), env(&[("PUSHRAIL_PORT", "7400")])));

    assert!(passed.is_ok(), "{passed:?}");
    assert!(error.contains("unknown key port"), "{error}");
}

#[test]
fn precedence_is_flags_env_file_defaults() {
    let (_dir, path) = write_config_file(
        "[delivery]\nconcurrency = 10\nunrecorded_max = 20\nconnect_timeout = \"1s\"\nallowed_networks = [\"10.0.0.0/8\", \"fd00::/8\"]\nrefused_networks = [\"2001:db8::/32\"]\n",
    );
    let environment = env(&[
        ("PUSHRAIL_DELIVERY__CONCURRENCY", "11"),
        ("PUSHRAIL_DELIVERY__UNRECORDED_MAX", "21"),
        (
            "PUSHRAIL_DELIVERY__REFUSED_NETWORKS",
            "198.51.100.0/24, 203.0.113.0/24",
        ),
        ("PUSHRAIL_SERVER", "ignored: the client's"),
        ("HOME", "/root"),
    ]);

    let config = load(&flags(Some(path), &["delivery.concurrency=12"]), environment).unwrap();

    assert_eq!(config.delivery.concurrency, Some(12));
    assert_eq!(config.delivery.unrecorded_max, 21);
    assert_eq!(config.delivery.connect_timeout, Duration::from_secs(1));
    assert_eq!(config.delivery.attempt_timeout, Duration::from_secs(20));
    assert_eq!(config.delivery.allowed_networks.len(), 2);
    assert_eq!(config.delivery.blocked_networks.len(), 2);
}

#[test]
fn unknown_key_error_names_source() {
    let (_dir, path) = write_config_file("[delivery]\nconcurency = 10\n");

    let text = error_message(load(
        &flags(Some(path.clone()), &["delivery=5"]),
        env(&[("PUSHRAIL_LISEN", "x")]),
    ));

    assert!(text.contains("unknown key delivery.concurency"), "{text}");
    assert!(text.contains("unknown key lisen (PUSHRAIL_LISEN)"), "{text}");
    assert!(text.contains("unknown key delivery (--set)"), "{text}");
    assert!(text.contains("did you mean delivery.concurrency?"), "{text}");
    assert!(text.contains("did you mean listen?"), "{text}");
    assert!(text.contains(&format!("{}:2", path.display())), "{text}");
}

#[test]
fn invalid_value_error_lists_allowed_values() {
    let cases = [
        ("delivery.attempt_timeout=20", "a duration from 10ms to 5m"),
        ("publish.payload_bytes_max=2MiB", "from 1B to 1MiB"),
        ("delivery.concurrency=0", "a whole number from 1 to 65536"),
        ("log.format=xml", "one of auto, json, human"),
        ("log.level=", "error, warn, info, debug or trace"),
        ("listen=localhost", "an IP address and port"),
        (
            "delivery.allowed_networks=10.0.0.0/99",
            "networks in CIDR notation",
        ),
        (
            "delivery.refused_networks=2001:db8::",
            "networks in CIDR notation",
        ),
        ("insecure_listen=yes", "true or false"),
        ("raft.election_min=150ms", "at least twice raft.heartbeat"),
        ("raft.election_max=400ms", "more than raft.election_min"),
        (
            "delivery.attempt_timeout_max=5s",
            "at least delivery.attempt_timeout",
        ),
        ("webhook_defaults.retry_waits=5s,8d", "at most 7d each"),
        ("webhook_defaults.retry_window=8d", "from 1s to 7d"),
        ("webhook_defaults.retry_statuses=200", "from 300 to 999"),
        ("delivery.connect_timeout=30s", "at most delivery.attempt_timeout"),
        ("egress.proxy=proxy.internal:3128", "http://host:port"),
        ("egress.proxy=https://proxy.internal:3128", "http://host:port"),
        ("egress.proxy_credentials_file=/x", "egress.proxy is not set"),
        ("peer_listen=127.0.0.1:7400", "a different address from listen"),
    ];
    for (set, allowed) in cases {
        let (key, value) = set.split_once('=').unwrap();

        let text = error_message(load(&flags(None, &[set]), env(&[])));

        assert!(text.contains(&format!("{key} = `{value}` (--set)")), "{text}");
        assert!(text.contains(allowed), "{set}: {text}");
        assert!(text.contains("pushrail config check"), "{text}");
    }
}

#[test]
fn rejects_and_masks_password_in_url() {
    let set = ["egress.proxy=http://node:hunter2@proxy.internal:3128"];

    let text = error_message(load(&flags(None, &set), env(&[])));

    assert!(
        text.contains("egress.proxy = `http://…@proxy.internal:3128`"),
        "{text}"
    );
}

#[test]
fn reports_all_errors_at_once() {
    let (_dir, path) = write_config_file("colour = = 1\n[log]\nformat = \"xml\"\n");
    let flags = NodeFlags {
        node_id: None,
        ..flags(Some(path.clone()), &["nothing", "raft.heartbeat=1"])
    };

    let text = error_message(load(&flags, env(&[("PUSHRAIL_LISTEN", "here")])));

    for part in [
        format!("{}:1: invalid TOML", path.display()),
        format!("log.format = `xml` ({}:3)", path.display()),
        "node_id is required".to_owned(),
        "listen = `here` (PUSHRAIL_LISTEN)".to_owned(),
        "--set argument number 1 is invalid".to_owned(),
        "raft.heartbeat = `1` (--set)".to_owned(),
    ] {
        assert!(text.contains(&part), "{part}: {text}");
    }
}

#[test]
fn errors_mask_possible_secrets() {
    let set = [
        "hidden-1",
        "whsec_MfKQ9r8GKYqrTwjUPD8ILPZIo2LaLaSw==",
        "credentials.keys_file=k1:hidden3",
        "egress.proxy_credentials_file=node:hidden4",
        "credentials.keys=k1:hidden5",
    ];
    let text = error_message(load(
        &flags(None, &set),
        env(&[("PUSHRAIL_PROXY_USER", "hidden6")]),
    ));

    for part in [
        "--set argument number 1 is",
        "--set argument number 2 is",
        "credentials.keys_file = `***` (--set): expected a file path",
        "egress.proxy_credentials_file = `***` (--set)",
        "credentials.keys is a secret",
        "unknown key proxy_user (PUSHRAIL_PROXY_USER)",
    ] {
        assert!(text.contains(part), "{part}: {text}");
    }
    assert!(!text.contains("hidden") && !text.contains("MfKQ"), "{text}");
}

#[test]
fn reports_source_of_every_key() {
    let (_dir, path) = write_config_file("# mine\n[delivery]\nconcurrency = 10\n");
    let environment = env(&[("PUSHRAIL_LOG__LEVEL", "debug")]);

    let (_, values) =
        load_with_sources(&flags(Some(path.clone()), &["raft.heartbeat=50ms"]), environment).unwrap();

    let lookup = |key: &str| {
        let found = values.iter().find(|value| value.key == key).unwrap();
        (found.value.clone(), found.source.to_string())
    };
    let pair = |value: &str, source: &str| (value.to_owned(), source.to_owned());
    assert_eq!(
        lookup("delivery.concurrency"),
        pair("10", &format!("{}:3", path.display()))
    );
    assert_eq!(lookup("log.level"), pair("debug", "PUSHRAIL_LOG__LEVEL"));
    assert_eq!(lookup("raft.heartbeat"), pair("50ms", "--set"));
    assert_eq!(lookup("node_id"), pair("1", "--node-id"));
    assert_eq!(lookup("log.format"), pair("auto", "the default"));
}

#[test]
fn public_address_requires_insecure_listen() {
    let open = ["http_listen=0.0.0.0:7402"];

    let rejected = error_message(load(&flags(None, &open), env(&[])));
    let allowed = load(
        &NodeFlags {
            insecure_listen: true,
            ..flags(None, &open)
        },
        env(&[]),
    );

    assert!(rejected.contains("http_listen = `0.0.0.0:7402`"), "{rejected}");
    assert!(rejected.contains("insecure_listen = true"), "{rejected}");
    assert!(allowed.is_ok());
}

#[test]
fn requires_node_id_and_data_dir() {
    let text = error_message(load(&NodeFlags::default(), env(&[])));

    assert!(text.contains("node_id is required"), "{text}");
    assert!(text.contains("--data-dir, PUSHRAIL_DATA_DIR"), "{text}");
}

#[test]
fn missing_or_invalid_file_error_names_path() {
    let (dir, path) = write_config_file("node_id = = 1");
    let missing = dir.path().join("none.toml");

    let syntax = error_message(load(&flags(Some(path.clone()), &[]), env(&[])));
    let absent = error_message(load(&flags(Some(missing.clone()), &[]), env(&[])));

    assert!(syntax.contains(&path.display().to_string()));
    assert!(absent.contains(&missing.display().to_string()));
}

#[test]
fn example_file_lists_all_defaults() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/config/node.toml");
    let text = std::fs::read_to_string(path).unwrap();
    let (documented, faults) = file::parse(&text);
    assert_eq!(faults, []);
    let documented: Vec<(String, String)> = documented
        .into_iter()
        .map(|entry| (entry.key, entry.value))
        .collect();
    let mut keys = ConfigKeys::default();
    keys.set("node_id", "1", ValueSource::Program);
    keys.set("data_dir", "x", ValueSource::Program);

    Config::read(&mut keys).unwrap();

    let known: Vec<(String, String)> = keys
        .known_keys()
        .iter()
        .map(|known| {
            let value = |default: &str| (known.key.to_owned(), default.to_owned());
            let example = documented.iter().find(|(key, _)| key == known.key).cloned();
            known.default.map_or_else(|| example.unwrap_or_default(), value)
        })
        .collect();
    let mut documented = documented;
    let mut expected = known;
    documented.sort();
    expected.sort();
    assert_eq!(documented, expected);
}
