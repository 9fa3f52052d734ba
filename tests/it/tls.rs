//! Tests TLS on all ports. A running cluster can switch to TLS, and later to another certificate authority. A
//! misconfigured client gets an error that explains what to do.

use std::fs;
use std::path::Path;
use std::process::Command;

use harness::api_client::event;
use harness::behaviour::Behaviour;
use harness::cluster::Shape;
use harness::eventually::eventually;
use harness::http;
use harness::process::pushrail_binary;
use harness::publishers::{Published, Publishers};
use harness::tls::{Certificates, Secured, trust};
use tempfile::TempDir;
use tokio::net::TcpStream;

use crate::rolling::reaches;
use crate::terminal::{Terminal, has};
use crate::world::{SOON, World, logs};

fn certificates() -> (TempDir, Certificates) {
    let directory = tempfile::tempdir().unwrap();
    let certificates = Certificates::make(directory.path(), &[1, 2, 3]);
    (directory, certificates)
}

/// Runs a command that must fail, and returns its error.
fn refused(args: &[&str]) -> String {
    let output = Command::new(pushrail_binary()).args(args).output().unwrap();
    let said = String::from_utf8_lossy(&output.stderr).into_owned();
    assert_eq!(output.status.code(), Some(6), "{args:?}: {said}");
    said
}

fn clean(published: Published) -> Vec<harness::load::Acknowledged> {
    let failed = &published.failed;
    assert!(failed.is_empty(), "{} failed: {failed:#?}", failed.len());
    published.acknowledged
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_with_tls_delivers_and_refuses_all_who_do_not_belong() {
    let (_directory, certificates) = certificates();
    let mut world = World::of(Shape::three().certificates(&certificates, Secured::All)).await;
    let hook = world.webhook("acme", "orders", Behaviour::default()).await;
    let node = world.cluster.node(1);
    let (client, peer, web) = (node.client_address(), node.peer_address(), node.http_address());

    // Connections that send nothing do not block other clients.
    let silent = [TcpStream::connect(client).await, TcpStream::connect(web).await];
    let receipt = world
        .api()
        .publish(event("acme", "orders.made", "{}"))
        .await
        .unwrap();
    world.arrived(&hook, 1).await;
    let ready = certificates.get(web, "/readyz").await.unwrap();
    assert_eq!((receipt.deliveries, ready.0), (1, 200), "{ready:?}");
    assert!(silent.iter().all(Result::is_ok));

    // The caller's address is recorded, as it is without TLS.
    let server = format!("https://{client}");
    let authority = certificates.authority().display().to_string();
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
    let plain = refused(&["tenants", "list", "--server", &client.to_string()]);
    assert!(plain.contains(&format!("--server https://{client}")), "{plain}");
    let unknown = refused(&["tenants", "list", "--server", &server]);
    assert!(unknown.contains("--ca-file"), "{unknown}");

    // The peer port responds only to nodes with a certificate from the cluster's authority.
    let (_foreign_directory, foreign) = self::certificates();
    assert!(certificates.is_answered(peer, Some((&certificates, 2))).await);
    assert!(!certificates.is_answered(peer, None).await);
    assert!(!certificates.is_answered(peer, Some((&foreign, 2))).await);
    let plain = http::get(peer, "/").await.unwrap();
    assert!(plain.0 == 400 && plain.1.contains("must use TLS"), "{plain:?}");
    world.cluster.check();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_cluster_is_moved_from_plain_text_to_tls_without_a_failed_publish() {
    let (_directory, certificates) = certificates();
    let mut world = World::three().await;
    world.webhook("acme", "orders", Behaviour::default()).await;
    let ids = world.cluster.ids();
    let plain: Vec<String> = ids
        .iter()
        .map(|id| world.cluster.node(*id).client_address().to_string())
        .collect();
    let secured: Vec<String> = plain.iter().map(|address| format!("https://{address}")).collect();
    let early = refused(&["tenants", "list", "--server", &secured[0]]);
    assert!(
        early.contains(&format!("--server http://{}", plain[0])),
        "{early}"
    );
    let mut acknowledged = Vec::new();

    // First all nodes accept both plaintext and TLS. Then the clients switch, and finally the nodes accept only TLS.
    for (accept_plain, addresses) in [(true, &plain), (false, &secured)] {
        if !accept_plain {
            for id in &ids {
                world.cluster.node(*id).trust(&certificates.authority());
            }
        }
        for id in &ids {
            let name = format!("{accept_plain}-{id}");
            let publishers = Publishers::start(&name, 6, addresses, &certificates.trust(), &world.endpoints);
            reaches(&publishers, 100).await;
            for setting in certificates.settings(*id, Secured::All) {
                world.cluster.node(*id).set(setting);
            }
            world
                .cluster
                .node(*id)
                .set(format!("tls.accept_plain={accept_plain}"));
            let status = world.cluster.node(*id).terminate(SOON).await;
            assert_eq!(status.code(), Some(0), "node {id}");
            world.cluster.restart(*id);
            world.cluster.ready().await;
            reaches(&publishers, publishers.acknowledged() + 100).await;
            acknowledged.extend(clean(publishers.stop().await));
        }
    }

    let audit = world.audit(&world.api(), &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, acknowledged.len());
    let late = refused(&["tenants", "list", "--server", &plain[0]]);
    assert!(late.contains("https://"), "{late}");
}

/// Replaces a file atomically by renaming a new one over it, as Kubernetes and certbot do.
fn replace(path: &Path, content: &[u8]) {
    let beside = path.with_extension("new");
    fs::write(&beside, content).unwrap();
    fs::rename(beside, path).unwrap();
}

/// Waits until every node's log contains this line this many times.
async fn logged(world: &mut World, line: &str, times: usize) {
    let ids = world.cluster.ids();
    let logs: Vec<_> = ids.iter().map(|id| world.cluster.node(*id).log()).collect();
    eventually("all nodes have read their certificates", SOON, || async {
        let counts: Vec<usize> = logs
            .iter()
            .map(|log| fs::read_to_string(log).unwrap_or_default().matches(line).count())
            .collect();
        let done = counts.iter().all(|count| *count >= times);
        done.then_some(()).ok_or(format!("{line}: {counts:?} of {times}"))
    })
    .await;
}

async fn restarted(world: &mut World, id: u64) {
    world.cluster.node(id).terminate(SOON).await;
    world.cluster.restart(id);
    world.cluster.ready().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn another_authority_takes_over_by_files_alone_without_a_failed_publish() {
    const APPLIED: &str = "certificates reloaded";
    let (directory, certificates) = certificates();
    let (_next_directory, next) = self::certificates();
    let read = |path: &Path| fs::read(path).unwrap();
    let (old_authority, new_authority) = (read(&certificates.authority()), read(&next.authority()));
    let both = directory.path().join("both.crt");
    fs::write(&both, [old_authority, new_authority.clone()].concat()).unwrap();
    let mut world = World::of(Shape::three().certificates(&certificates, Secured::All)).await;
    world.webhook("acme", "orders", Behaviour::default()).await;
    let ids = world.cluster.ids();
    let mut nodes = Vec::new();
    for id in &ids {
        world.cluster.node(*id).trust(&both);
        nodes.push(format!("https://{}", world.cluster.node(*id).client_address()));
    }
    let publishers = Publishers::start("renewal", 6, &nodes, &trust(&both), &world.endpoints);

    // An invalid CA file is reported, and the nodes keep their current certificates.
    replace(&certificates.authority(), b"no certificate");
    logged(&mut world, "failed to reload certificates", 1).await;
    // Every node and client trusts both authorities before any node presents a certificate from the new one.
    replace(&certificates.authority(), &read(&both));
    logged(&mut world, APPLIED, 1).await;
    for id in &ids {
        replace(&certificates.certificate(*id), &read(&next.certificate(*id)));
        replace(&certificates.key(*id), &read(&next.key(*id)));
    }
    // Each node logs two more reloads: one for the client port's certificate, and one for the peer port's.
    logged(&mut world, APPLIED, 3).await;
    replace(&certificates.authority(), &new_authority);
    logged(&mut world, APPLIED, 4).await;
    reaches(&publishers, publishers.acknowledged() + 100).await;
    // The reloads did not affect existing connections. Restart each node, so that all connections use the new
    // certificates.
    for id in ids {
        restarted(&mut world, id).await;
    }
    reaches(&publishers, publishers.acknowledged() + 100).await;

    let acknowledged = clean(publishers.stop().await);
    let audit = world.audit(&world.api(), &acknowledged).await;
    audit.assert_clean();
    assert_eq!(audit.delivered, acknowledged.len());
    let web = world.cluster.node(1).http_address();
    assert!(next.get(web, "/readyz").await.is_ok());
    assert!(
        certificates.get(web, "/readyz").await.is_ok(),
        "its file names the new authority"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_keeps_its_certificate_if_its_peers_would_reject_the_new_one() {
    let (directory, certificates) = certificates();
    let (_foreign_directory, foreign) = self::certificates();
    let shape = Shape::three().nodes(2).certificates(&certificates, Secured::All);
    let mut world = World::of(shape).await;
    let node = world.cluster.node(1);
    let (peer, web) = (node.peer_address(), node.http_address());
    let terminal = Terminal::without_cluster(directory.path());
    terminal.runs("pushrail certs --out . --node 4=another.example.com");
    let install = |from: &Certificates, id| {
        replace(
            &certificates.certificate(1),
            &fs::read(from.certificate(id)).unwrap(),
        );
        replace(&certificates.key(1), &fs::read(from.key(id)).unwrap());
    };

    for (from, id, why) in [
        (&certificates, 4, "not valid for name"),
        (&foreign, 1, "it is not signed by any CA in tls.peer_ca_file"),
    ] {
        install(from, id);

        logs(&mut world.cluster, 1, why).await;
        assert!(certificates.is_answered(peer, Some((&certificates, 2))).await);
        certificates.get(web, "/healthz").await.unwrap();
    }
    assert!(!world.cluster.node(1).tail().contains("certificates reloaded"));

    // The running node keeps using its old certificate, but a restart with these files would fail.
    let arguments = world.cluster.node(1).args()[1..].join(" ");
    let checked = terminal.exits(2, &format!("pushrail config check {arguments}"));
    has(&checked, "it is not signed by any CA in tls.peer_ca_file");
    install(&certificates, 3);
    for files in ["tls.certificate_file, ", "tls.peer_certificate_file, "] {
        logs(&mut world.cluster, 1, files).await;
    }
}

#[test]
fn a_rejected_certs_command_writes_nothing() {
    for (damage, command, why) in [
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
        let terminal = Terminal::without_cluster(directory.path());
        terminal.runs(&format!("pushrail certs --out a/b --node 1=a; cd a/b; {damage}"));
        let list = || terminal.runs("find . -type f -exec cksum {} + -o -print | sort");
        let before = list();

        let error = terminal.fails(&format!("pushrail certs --out a/b {command}"));

        assert_eq!(list(), before, "{damage}");
        has(&error, why);
    }
}
