//! `pushrail doctor` and `pushrail config check` report a node's certificates before and after they expire.

use std::fs;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::tls::{TestCertificates, TlsPorts};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, date_time_ymd};

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::WAIT_TIMEOUT;

/// The settings of a node that has a different certificate for clients and for peers.
const CHECK: &str = "pushrail config check --node-id 1 --data-dir data \
    --set tls.certificate_file=./node-1.crt --set tls.key_file=./node-1.key \
    --set tls.peer_certificate_file=./node-2.crt --set tls.peer_key_file=./node-2.key \
    --set tls.peer_ca_file=./ca.crt";

/// Returns the parameters of a certificate that expires in `hours` hours, which can be negative.
fn params_expiring_in(hours: i64) -> CertificateParams {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_secs();
    let mut params = CertificateParams::new(["127.0.0.1".to_owned()]).unwrap();
    params.not_after =
        date_time_ymd(1970, 1, 1) + Duration::from_secs(now.saturating_add_signed(hours * 3600));
    params
}

fn load_issuer(certificates: &TestCertificates) -> Issuer<'static, KeyPair> {
    let key = fs::read_to_string(certificates.authority_path().with_extension("key")).unwrap();
    let certificate = fs::read_to_string(certificates.authority_path()).unwrap();
    Issuer::from_ca_cert_pem(&certificate, KeyPair::from_pem(&key).unwrap()).unwrap()
}

/// Replaces a node's certificate, but not its key.
fn reissue_certificate(certificates: &TestCertificates, node: u64, issuer: &Issuer<'_, KeyPair>, hours: i64) {
    let key = KeyPair::from_pem(&fs::read_to_string(certificates.key_path(node)).unwrap()).unwrap();
    let certificate = params_expiring_in(hours).signed_by(&key, issuer).unwrap();
    fs::write(certificates.certificate_path(node), certificate.pem()).unwrap();
}

/// Returns the parameters and the key of another CA.
fn other_authority(hours: i64) -> (CertificateParams, KeyPair) {
    let mut params = params_expiring_in(hours);
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, "another CA");
    (params, KeyPair::generate().unwrap())
}

/// Adds a second CA to the trusted ones, as during a change of the CA.
fn trust_another_authority(certificates: &TestCertificates, hours: i64) {
    let (params, key) = other_authority(hours);
    let both =
        fs::read_to_string(certificates.authority_path()).unwrap() + &params.self_signed(&key).unwrap().pem();
    fs::write(certificates.authority_path(), both).unwrap();
}

/// Gives a node a long-lived certificate from an intermediate CA that expires in `hours` hours.
fn reissue_through_intermediate(certificates: &TestCertificates, node: u64, hours: i64) {
    let (params, key) = other_authority(hours);
    let intermediate = params.signed_by(&key, &load_issuer(certificates)).unwrap();
    reissue_certificate(certificates, node, &Issuer::new(params, key), 9000);
    let chain = fs::read_to_string(certificates.certificate_path(node)).unwrap() + &intermediate.pem();
    fs::write(certificates.certificate_path(node), chain).unwrap();
}

#[test]
fn config_check_reports_certificate_expiry() {
    type CertificateChange = fn(&TestCertificates, i64);
    let changes: [(&str, CertificateChange); 4] = [
        ("tls.certificate_file ./node-1.crt", |all, hours| {
            reissue_certificate(all, 1, &load_issuer(all), hours)
        }),
        ("tls.peer_certificate_file ./node-2.crt", |all, hours| {
            reissue_certificate(all, 2, &load_issuer(all), hours)
        }),
        ("tls.certificate_file ./node-1.crt", |all, hours| {
            reissue_through_intermediate(all, 1, hours)
        }),
        ("tls.peer_ca_file ./ca.crt", trust_another_authority),
    ];
    for (file, change) in changes {
        let directory = tempfile::tempdir().unwrap();
        let certificates = TestCertificates::generate(directory.path(), &[1, 2]);
        let terminal = CliTerminal::without_cluster(directory.path());

        change(&certificates, 14 * 24 + 1);
        assert_eq!(
            terminal.run_expecting_code(0, CHECK),
            "the configuration of node 1 is valid\n"
        );

        change(&certificates, 14 * 24 - 1);
        assert_contains(
            &terminal.run_expecting_code(0, CHECK),
            &format!("warning: a certificate in {file} expires at 2"),
        );

        change(&certificates, -1);
        assert_contains(
            &terminal.run_expecting_code(2, CHECK),
            &format!("a certificate in {file} expired at 2"),
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_reports_expiring_certs_until_renewed() {
    let directory = tempfile::tempdir().unwrap();
    let certificates = TestCertificates::generate(directory.path(), &[1, 2, 3]);
    let issuer = load_issuer(&certificates);
    let mut cluster =
        Cluster::start(ClusterOptions::three_nodes().with_certificates(&certificates, TlsPorts::All)).await;
    let terminal = CliTerminal::without_cluster(directory.path());
    let [through_1, through_3] = [1, 3].map(|node| {
        let address = cluster.node(node).client_address();
        format!("pushrail doctor --ca-file ca.crt --server https://{address}")
    });
    let report = terminal.wait_for_output(&through_1, "members").await;
    assert!(!report.contains("certificate"), "{report}");

    // A running node loads these files, and another node reports them.
    reissue_certificate(&certificates, 2, &issuer, 13 * 24);
    for name in ["API", "peer"] {
        let warning = format!("warning: the {name} certificate of node 2 expires in 1");
        terminal.wait_for_output(&through_1, &warning).await;
    }
    let status = terminal.run_json(&through_1.replace("doctor", "cluster status"));
    let [soon, later] = [1, 0].map(|at| {
        status["members"][at]["peer_certificate_expires"]
            .as_str()
            .unwrap()
    });
    assert!(soon < later, "{status}");
    reissue_certificate(&certificates, 2, &issuer, 9000);
    eventually("the warnings are gone", WAIT_TIMEOUT, || async {
        let report = String::from_utf8(terminal.run(&through_1).stdout).unwrap();
        let is_gone = report.contains("members") && !report.contains("certificate");
        is_gone.then_some(()).ok_or(report)
    })
    .await;

    trust_another_authority(&certificates, -1);
    for node in cluster.ids() {
        let error = format!("error: a CA certificate of node {node} expired 1 h");
        terminal.wait_for_output(&through_1, &error).await;
    }
    terminal.run_expecting_code(1, &through_1);

    // A node starts with an expired certificate, but then no client can connect to it.
    cluster.kill(3);
    reissue_certificate(&certificates, 3, &issuer, -1);
    cluster.restart(3);
    let error = terminal
        .wait_for_output(&through_3, "the server's certificate has expired")
        .await;
    assert_contains(&error, "renew the node's certificate");
}

#[tokio::test(flavor = "multi_thread")]
async fn doctor_reports_expired_peer_certificates() {
    let directory = tempfile::tempdir().unwrap();
    let certificates = TestCertificates::generate(directory.path(), &[1, 2]);
    let mut cluster = Cluster::start(
        ClusterOptions::three_nodes()
            .with_nodes(2)
            .with_certificates(&certificates, TlsPorts::Peers),
    )
    .await;
    let terminal = CliTerminal::for_node(&mut cluster, 1);
    let [first, second] = [1, 2].map(|node| cluster.node(node).client_address());

    cluster.kill_all();
    for node in [1, 2] {
        reissue_certificate(&certificates, node, &load_issuer(&certificates), -1);
        cluster.restart(node);
    }

    eventually("both nodes report their certificate", WAIT_TIMEOUT, || async {
        let output = terminal.run(&format!("pushrail doctor --server {first},{second}"));
        let report = String::from_utf8(output.stdout).unwrap();
        let is_named = |node| report.contains(&format!("error: the peer certificate of node {node} expired"));
        let is_complete = is_named(1) && is_named(2) && !report.contains("API certificate");
        is_complete.then_some(()).ok_or(report)
    })
    .await;
}
