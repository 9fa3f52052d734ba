//! Tests TLS on all ports. A running cluster can switch to TLS, and later to another certificate authority. A
//! misconfigured client gets an error that explains what to do.

use std::fs;
use std::path::Path;
use std::process::Command;

use harness::api_client::event;
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::http;
use harness::process::pushrail_binary;
use harness::publishers::{PublishResults, PublisherPool};
use harness::response_script::ResponseScript;
use harness::tls::{TestCertificates, TlsPorts, trust_from_file};
use tempfile::TempDir;
use tokio::net::TcpStream;

use crate::rolling::wait_for_acknowledged;
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT, wait_for_log};

fn generate_certificates() -> (TempDir, TestCertificates) {
    let directory = tempfile::tempdir().unwrap();
    let certificates = TestCertificates::generate(directory.path(), &[1, 2, 3]);
    (directory, certificates)
}

/// Runs a command that must fail, and returns its error.
fn run_failing(args: &[&str]) -> String {
    let output = Command::new(pushrail_binary()).args(args).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(6), "{args:?}: {stderr}");
    stderr
}

fn expect_no_failures(published: PublishResults) -> Vec<harness::load::AcknowledgedEvent> {
    let failed = &published.failed;
    assert!(failed.is_empty(), "{} failed: {failed:#?}", failed.len());
    published.acknowledged
}

#[tokio::test(flavor = "multi_thread")]
async fn tls_cluster_delivers_and_rejects_untrusted() {
    let (_directory, certificates) = generate_certificates();
    let mut env =
        TestEnv::start(ClusterOptions::three_nodes().with_certificates(&certificates, TlsPorts::All)).await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let node = env.cluster.node(1);
    let client = node.client_address();
    let peer = node.peer_address();
    let web = node.http_address();

    // Connections that send nothing do not block other clients.
    let silent = [TcpStream::connect(client).await, TcpStream::connect(web).await];
    let receipt = env
        .api()
        .publish(event("acme", "orders.made", "{}"))
        .await
        .unwrap();
    env.wait_for_events(&hook, 1).await;
    let ready = certificates.https_get(web, "/readyz").await.unwrap();
    assert_eq!((receipt.deliveries, ready.0), (1, 200), "{ready:?}");
    assert!(silent.iter().all(Result::is_ok));

    // The caller's address is recorded, as it is without TLS.
    let server = format!("https://{client}");
    let authority = certificates.authority_path().display().to_string();
    let listed = Command::new(pushrail_binary())
        .args(["changes", "list", "--tenant", "acme", "-o", "json"])
        .args(["--server", &server, "--ca-file", &authority])
        .output()
        .unwrap();
    let listed = String::from_utf8_lossy(&listed.stdout).into_owned();
    assert!(listed.contains("127.0.0.1:"), "{listed}");

    let plain = http::get(web, "/v1/tenants").await.unwrap();
    assert!(
        plain.0 == 503 && plain.1.contains(&format!("use https://{web}")),
        "{plain:?}"
    );
    let plain = run_failing(&["tenants", "list", "--server", &client.to_string()]);
    assert!(plain.contains(&format!("--server https://{client}")), "{plain}");
    let unknown = run_failing(&["tenants", "list", "--server", &server]);
    assert!(unknown.contains("--ca-file"), "{unknown}");

    // The peer port responds only to nodes with a certificate from the cluster's authority.
    let (_foreign_directory, foreign) = self::generate_certificates();
    assert!(
        certificates
            .peer_port_responds(peer, Some((&certificates, 2)))
            .await
    );
    assert!(!certificates.peer_port_responds(peer, None).await);
    assert!(!certificates.peer_port_responds(peer, Some((&foreign, 2))).await);
    let plain = http::get(peer, "/").await.unwrap();
    assert!(plain.0 == 400 && plain.1.contains("must use TLS"), "{plain:?}");
    env.cluster.assert_no_crashes();
}

#[tokio::test(flavor = "multi_thread")]
async fn migration_to_tls_fails_no_publishes() {
    let (_directory, certificates) = generate_certificates();
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let ids = env.cluster.ids();
    let plain: Vec<String> = ids
        .iter()
        .map(|id| env.cluster.node(*id).client_address().to_string())
        .collect();
    let secured: Vec<String> = plain.iter().map(|address| format!("https://{address}")).collect();
    let early = run_failing(&["tenants", "list", "--server", &secured[0]]);
    assert!(
        early.contains(&format!("--server http://{}", plain[0])),
        "{early}"
    );
    let mut acknowledged = Vec::new();

    // First all nodes accept both plaintext and TLS. Then the clients switch, and finally the nodes accept only TLS.
    for (accept_plain, addresses) in [(true, &plain), (false, &secured)] {
        if !accept_plain {
            for id in &ids {
                env.cluster
                    .node(*id)
                    .trust_authority(&certificates.authority_path());
            }
        }
        for id in &ids {
            let name = format!("{accept_plain}-{id}");
            let publishers =
                PublisherPool::start(&name, 6, addresses, &certificates.client_trust(), &env.endpoints);
            wait_for_acknowledged(&publishers, 100).await;
            for setting in certificates.settings(*id, TlsPorts::All) {
                env.cluster.node(*id).add_setting(setting);
            }
            env.cluster
                .node(*id)
                .add_setting(format!("tls.accept_plain={accept_plain}"));
            let status = env.cluster.node(*id).terminate(WAIT_TIMEOUT).await;
            assert_eq!(status.code(), Some(0), "node {id}");
            env.cluster.restart(*id);
            env.cluster.wait_until_ready().await;
            wait_for_acknowledged(&publishers, publishers.acknowledged_count() + 100).await;
            acknowledged.extend(expect_no_failures(publishers.stop().await));
        }
    }

    let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, acknowledged.len());
    let late = run_failing(&["tenants", "list", "--server", &plain[0]]);
    assert!(late.contains("https://"), "{late}");
}

/// Replaces a file atomically by renaming a new one over it, as Kubernetes and certbot do.
fn replace_file_atomically(path: &Path, content: &[u8]) {
    let temporary = path.with_extension("new");
    fs::write(&temporary, content).unwrap();
    fs::rename(temporary, path).unwrap();
}

/// Waits until every node's log contains this line this many times.
async fn wait_for_log_lines(env: &mut TestEnv, line: &str, times: usize) {
    let ids = env.cluster.ids();
    let logs: Vec<_> = ids.iter().map(|id| env.cluster.node(*id).log_path()).collect();
    eventually("all nodes have read their certificates", WAIT_TIMEOUT, || async {
        let counts: Vec<usize> = logs
            .iter()
            .map(|log| fs::read_to_string(log).unwrap_or_default().matches(line).count())
            .collect();
        let done = counts.iter().all(|count| *count >= times);
        done.then_some(()).ok_or(format!("{line}: {counts:?} of {times}"))
    })
    .await;
}

async fn restart_node(env: &mut TestEnv, id: u64) {
    env.cluster.node(id).terminate(WAIT_TIMEOUT).await;
    env.cluster.restart(id);
    env.cluster.wait_until_ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn ca_rotation_by_file_reload_fails_no_publishes() {
    const APPLIED: &str = "certificates reloaded";
    let (directory, certificates) = generate_certificates();
    let (_next_directory, next) = self::generate_certificates();
    let read = |path: &Path| fs::read(path).unwrap();
    let old_authority = read(&certificates.authority_path());
    let new_authority = read(&next.authority_path());
    let both = directory.path().join("both.crt");
    fs::write(&both, [old_authority, new_authority.clone()].concat()).unwrap();
    let mut env =
        TestEnv::start(ClusterOptions::three_nodes().with_certificates(&certificates, TlsPorts::All)).await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let ids = env.cluster.ids();
    let mut nodes = Vec::new();
    for id in &ids {
        env.cluster.node(*id).trust_authority(&both);
        nodes.push(format!("https://{}", env.cluster.node(*id).client_address()));
    }
    let publishers = PublisherPool::start("renewal", 6, &nodes, &trust_from_file(&both), &env.endpoints);

    // An invalid CA file is reported, and the nodes keep their current certificates.
    replace_file_atomically(&certificates.authority_path(), b"no certificate");
    wait_for_log_lines(&mut env, "failed to reload certificates", 1).await;
    // Every node and client trusts both authorities before any node presents a certificate from the new one.
    replace_file_atomically(&certificates.authority_path(), &read(&both));
    wait_for_log_lines(&mut env, APPLIED, 1).await;
    for id in &ids {
        replace_file_atomically(
            &certificates.certificate_path(*id),
            &read(&next.certificate_path(*id)),
        );
        replace_file_atomically(&certificates.key_path(*id), &read(&next.key_path(*id)));
    }
    // Each node logs two more reloads: one for the client port's certificate, and one for the peer port's.
    wait_for_log_lines(&mut env, APPLIED, 3).await;
    replace_file_atomically(&certificates.authority_path(), &new_authority);
    wait_for_log_lines(&mut env, APPLIED, 4).await;
    wait_for_acknowledged(&publishers, publishers.acknowledged_count() + 100).await;
    // The reloads did not affect existing connections. Restart each node, so that all connections use the new
    // certificates.
    for id in ids {
        restart_node(&mut env, id).await;
    }
    wait_for_acknowledged(&publishers, publishers.acknowledged_count() + 100).await;

    let acknowledged = expect_no_failures(publishers.stop().await);
    let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, acknowledged.len());
    let web = env.cluster.node(1).http_address();
    assert!(next.https_get(web, "/readyz").await.is_ok());
    assert!(
        certificates.https_get(web, "/readyz").await.is_ok(),
        "its file names the new authority"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn reload_ignores_certificate_peers_would_reject() {
    let (directory, certificates) = generate_certificates();
    let (_foreign_directory, foreign) = self::generate_certificates();
    let options = ClusterOptions::three_nodes()
        .with_nodes(2)
        .with_certificates(&certificates, TlsPorts::All);
    let mut env = TestEnv::start(options).await;
    let node = env.cluster.node(1);
    let peer = node.peer_address();
    let web = node.http_address();
    let terminal = CliTerminal::without_cluster(directory.path());
    terminal.run_ok("pushrail certs --out . --node 4=another.example.com");
    let install = |from: &TestCertificates, id| {
        replace_file_atomically(
            &certificates.certificate_path(1),
            &fs::read(from.certificate_path(id)).unwrap(),
        );
        replace_file_atomically(&certificates.key_path(1), &fs::read(from.key_path(id)).unwrap());
    };

    for (from, id, reason) in [
        (&certificates, 4, "not valid for name"),
        (&foreign, 1, "it is not signed by any CA in tls.peer_ca_file"),
    ] {
        install(from, id);

        wait_for_log(&mut env.cluster, 1, reason).await;
        assert!(
            certificates
                .peer_port_responds(peer, Some((&certificates, 2)))
                .await
        );
        certificates.https_get(web, "/healthz").await.unwrap();
    }
    assert!(!env.cluster.node(1).log_tail().contains("certificates reloaded"));

    // The running node keeps using its old certificate, but a restart with these files would fail.
    let arguments = env.cluster.node(1).args()[1..].join(" ");
    let checked = terminal.run_expecting_code(2, &format!("pushrail config check {arguments}"));
    assert_contains(&checked, "it is not signed by any CA in tls.peer_ca_file");
    install(&certificates, 3);
    for files in ["tls.certificate_file, ", "tls.peer_certificate_file, "] {
        wait_for_log(&mut env.cluster, 1, files).await;
    }
}

#[test]
fn rejected_certs_command_writes_nothing() {
    for (damage, command, reason) in [
        ("rm ca.key", "--node 2=b", "ca.key is missing"),
        ("rm ca.crt", "--node 2=b", "ca.crt is missing"),
        ("rm ca.crt ca.key", "--node 2=b", "node-1.crt"),
        ("cp node-1.key ca.key", "--node 2=b", "is not the key of"),
        ("echo nonsense > ca.key", "--node 2=b", "ca.key"),
        ("echo nonsense > ca.crt", "--node 2=b", "ca.crt"),
        ("ln -s nowhere node-3.crt", "--node 2=b --node 3=c", "node-3.crt"),
        ("true", "--node 2=b > /dev/full", "stdout"),
        ("cd ../..; rm -r a", "--node 2=b > /dev/full", "stdout"),
    ] {
        let directory = tempfile::tempdir().unwrap();
        let terminal = CliTerminal::without_cluster(directory.path());
        terminal.run_ok(&format!("pushrail certs --out a/b --node 1=a; cd a/b; {damage}"));
        let list = || terminal.run_ok("find . -type f -exec cksum {} + -o -print | sort");
        let before = list();

        let error = terminal.run_failing(&format!("pushrail certs --out a/b {command}"));

        assert_eq!(list(), before, "{damage}");
        assert_contains(&error, reason);
    }
}
