//! A webhook that curl can deliver to nginx, Apache with PHP, Node.js or Go arrives, or its attempt says what to change.
//! The servers' configurations are in `tests/receivers`.

use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use harness::api_client::event;
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::ports::ReservedPort;
use harness::process::{OnHarnessExit, Process};
use pushrail_api::v1;
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::net::TcpStream;

use crate::terminal::CliTerminal;
use crate::test_env::{TestEnv, WAIT_TIMEOUT};
use crate::tidy::repo_root;
use crate::web_client::WebClient;

const AUTHORIZATION: &str = "Bearer 3f0a9c";
const BURST_EVENTS: usize = 100;
const ARRIVES: &str = "";
const NOTHING_IN_COMMON: &str = "in common; on the server, enable TLS 1.3";
const WHOLE_HOST: &str = "for the whole host";

/// The servers at which every event of a burst must arrive once, in its first attempt.
const BURSTS: &[&str] = &[
    "nginx-no-keep-alive",
    "nginx-few-requests",
    "nginx-few-streams",
    "node-few-requests",
    "node-only-http2",
    "go-short-idle",
    "go-no-keep-alive",
];

/// A server, the destination's options, and a part of the attempt's detail.
type Case = (&'static str, &'static str, &'static str);

const CURL_DELIVERS: &[Case] = &[
    ("nginx-cbc", "", NOTHING_IN_COMMON),
    ("nginx-rsa", "", NOTHING_IN_COMMON),
    ("nginx-p521", "", NOTHING_IN_COMMON),
    ("nginx-p521-curve", "", NOTHING_IN_COMMON),
    ("nginx-pss-key", "", "RSA-PSS keys are not supported"),
    ("nginx-pss-signature", "", "without PSS padding"),
    ("nginx-sha512", "", "reissue it with SHA-256"),
    ("nginx-sha512", "trust=ca_and_sha512", ARRIVES),
    ("nginx-common-name", "", "has no `subjectAltName`"),
    ("nginx-self-signed", "trust=self_signed", ARRIVES),
    ("nginx-mutual", "client=client", ARRIVES),
    ("apache-php", "", "set `header_case=title`"),
    ("apache-php", "case=title", ARRIVES),
    ("apache-php", "case=title kind=cloudevents", ARRIVES),
    ("apache-path-tls12", "client=client", WHOLE_HOST),
    ("apache-path-tls13", "client=client", WHOLE_HOST),
    ("apache-host", "client=client case=title", ARRIVES),
];

const CURL_FAILS: &[Case] = &[
    ("nginx-plain", "", "does not use TLS on this port"),
    ("nginx-reversed-dates", "", "ends before it starts"),
    ("nginx-no-chain", "", "send its intermediate"),
    ("nginx-self-signed", "", "is self-signed"),
    ("nginx-other-name", "", "no certificate for this host"),
    ("nginx-mutual", "", "requires a client certificate"),
    ("nginx-mutual", "client=self_signed", "trusts its issuer"),
    ("nginx-mutual", "scheme=http", "URL to https://"),
    ("apache-php", "scheme=http", "URL to https://"),
    ("apache-host", "", "may require a client certificate"),
];

#[tokio::test(flavor = "multi_thread")]
async fn webhook_arrives_or_attempt_names_remedy() {
    let servers = Servers::start().await;
    let env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    env.api().create_tenant("acme").await.unwrap();

    for (number, case) in CURL_DELIVERS.iter().chain(CURL_FAILS).enumerate() {
        let (server, options, expected) = *case;
        let (destination, curl) = servers.destination_and_curl_command(server, options);

        let curl = servers.terminal.run(&curl);
        let attempts = deliver(&env, &format!("case{number}"), destination, 1).await;

        assert_eq!(
            curl.status.success(),
            number < CURL_DELIVERS.len(),
            "{case:?}: {curl:?}"
        );
        let detail = &attempts[0].detail;
        assert_eq!(
            attempts[0].failure.is_none(),
            expected == ARRIVES,
            "{case:?}: {detail}"
        );
        assert!(
            detail.contains(expected) && !detail.contains('['),
            "{case:?}: {detail}"
        );
    }
    for server in BURSTS {
        let (destination, _) = servers.destination_and_curl_command(server, "");

        let attempts = deliver(&env, server, destination, BURST_EVENTS).await;

        assert_eq!(attempts.iter().find(|attempt| attempt.failure.is_some()), None);
        eventually("the server logs each event once", WAIT_TIMEOUT, || async {
            let log = ["nginx.ids", "node.log", "go.log"]
                .map(|name| servers.read(name))
                .concat();
            let wrong = attempts
                .iter()
                .find(|attempt| log.matches(&attempt.event).count() != 1);
            wrong.map_or(Ok(()), |attempt| Err(format!("{attempt:?}")))
        })
        .await;
    }
    assert_token_failures_are_named(&env, &servers).await;
}

/// Uses a server without TLS as the token service, which fails the handshake or returns no token.
async fn assert_token_failures_are_named(env: &TestEnv, servers: &Servers) {
    for (id, options) in [("token-tls", ""), ("token-empty", "scheme=http")] {
        let (provider, _) = servers.destination_and_curl_command("nginx-plain", options);
        let url = &provider["settings"]["url"];
        let destination = json!({
            "kind": "webhook",
            "settings": { "url": url, "token_url": url },
            "credential": { "client_id": "pushrail", "client_secret": "kq2Vr8sWbN" },
        });

        let attempt = deliver(env, id, destination, 1).await.remove(0);

        assert!(
            attempt.detail.starts_with("the token request failed"),
            "{attempt:?}"
        );
        assert_eq!(attempt.request, None);
        assert!(attempt.failure.unwrap().why.starts_with("the identity provider"));
    }
}

/// Creates a destination, publishes `count` events to it at once, and returns at least that many attempts.
async fn deliver(env: &TestEnv, id: &str, mut destination: Value, count: usize) -> Vec<v1::Attempt> {
    destination["destination"] = id.into();
    let web = WebClient::new(env.cluster.http_addresses()[0], "");
    web.call_api_ok("POST tenants/acme/destinations", destination)
        .await;
    let api = env.api();
    api.create_route("acme", id, id).await.unwrap();
    let events = (0..count).map(|_| event("acme", id, "{}")).collect();
    api.publisher()
        .publish_batch(v1::PublishBatchRequest { events })
        .await
        .unwrap();
    eventually("the attempts are recorded", WAIT_TIMEOUT, || async {
        let request = v1::ListAttemptsRequest {
            tenant: "acme".to_owned(),
            destination: id.to_owned(),
            page_size: 200,
            ..Default::default()
        };
        let response = api
            .attempts()
            .list(request)
            .await
            .map_err(|error| error.to_string())?;
        let attempts = response.into_inner().attempts;
        let found = attempts.len();
        (found >= count)
            .then_some(attempts)
            .ok_or(format!("{id}: {found} attempts"))
    })
    .await
}

struct Servers {
    terminal: CliTerminal,
    _processes: [Process; 4],
    ports: BTreeMap<String, ReservedPort>,
    // Order: this field is last, so that the servers exit before their files are removed.
    directory: TempDir,
}

impl Servers {
    async fn start() -> Self {
        let directory = tempfile::tempdir().unwrap();
        let home = directory.path();
        let ports = copy_configurations(home);
        fs::copy(
            repo_root().join("adapters/tests/keys/rsa.pem"),
            home.join("rsa.key"),
        )
        .unwrap();
        let terminal = CliTerminal::without_cluster(home);
        terminal.run_ok("bash certificates.sh");
        let cache = Path::new(env!("CARGO_TARGET_TMPDIR")).join("go-cache");
        terminal.run_ok(&format!(
            "GOCACHE='{}' go build -ldflags=-w server.go",
            cache.display()
        ));
        // Apache gives up root's privileges before it reads the script.
        for path in [home, &home.join("hook.php")] {
            fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        }
        let commands = [
            ("nginx.log", "/usr/sbin/nginx -e stderr -p \"$PWD\" -c nginx.conf"),
            ("apache.log", "/usr/sbin/apache2 -X -d \"$PWD\" -f apache.conf"),
            ("node.log", "node server.mjs"),
            ("go.log", "./server"),
        ];
        let processes = commands.map(|(log, command)| {
            let args = [
                "-c".to_owned(),
                format!("cd '{}' && exec {command}", home.display()),
            ];
            Process::spawn(Path::new("sh"), &args, OnHarnessExit::Kill, &home.join(log)).unwrap()
        });
        let servers = Self {
            terminal,
            _processes: processes,
            ports,
            directory,
        };
        for (name, port) in &servers.ports {
            eventually("the server listens", WAIT_TIMEOUT, || async {
                let connected = TcpStream::connect(port.address()).await;
                connected
                    .map(drop)
                    .map_err(|_| format!("{name}: {:?}", commands.map(|(log, _)| servers.read(log))))
            })
            .await;
        }
        servers
    }

    fn read(&self, name: &str) -> String {
        fs::read_to_string(self.directory.path().join(name)).unwrap()
    }

    /// Returns a request that creates a destination, and a command that posts with the same options.
    fn destination_and_curl_command(&self, server: &str, options: &str) -> (Value, String) {
        let options: BTreeMap<_, _> = options
            .split(' ')
            .filter_map(|pair| pair.split_once('='))
            .collect();
        let scheme = options.get("scheme").unwrap_or(&"https");
        let url = format!("{scheme}://{}/hook.php", self.ports[server].address());
        let trusted = format!("{}.crt", options.get("trust").unwrap_or(&"ca"));
        let mut curl = format!(
            "curl -fsS --noproxy '*' -d 1 -H 'Authorization: {AUTHORIZATION}' --cacert {trusted} {url}"
        );
        let mut credential = json!({ "headers": { "authorization": AUTHORIZATION } });
        if let Some(name) = options.get("client") {
            credential["client_certificate"] = self.read(&format!("{name}.crt")).into();
            credential["client_key"] = self.read(&format!("{name}.key")).into();
            curl += &format!(" --cert {name}.crt --key {name}.key");
        }
        let mut settings = json!({ "url": url, "ca_certificate": self.read(&trusted) });
        if let Some(case) = options.get("case") {
            settings["header_case"] = json!(case);
        }
        let kind = options.get("kind").unwrap_or(&"webhook");
        (
            json!({ "kind": kind, "settings": settings, "credential": credential }),
            curl,
        )
    }
}

/// Copies the servers' files to `home`, and replaces each `@server@` in them with a reserved address.
fn copy_configurations(home: &Path) -> BTreeMap<String, ReservedPort> {
    let names = CURL_DELIVERS
        .iter()
        .chain(CURL_FAILS)
        .map(|(server, ..)| server)
        .chain(BURSTS);
    let ports: BTreeMap<_, _> = names
        .map(|name| ((*name).to_owned(), ReservedPort::reserve()))
        .collect();
    for file in fs::read_dir(repo_root().join("tests/receivers")).unwrap() {
        let file = file.unwrap();
        let mut text = fs::read_to_string(file.path()).unwrap();
        for (name, port) in &ports {
            text = text.replace(&format!("@{name}@"), &port.address().to_string());
        }
        fs::write(home.join(file.file_name()), text).unwrap();
    }
    ports
}
