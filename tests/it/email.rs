//! Tests email to tenants' contacts against aiosmtpd, with TLS and a login.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead as _, BufReader};
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use harness::api_client::event;
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::{assert_holds_for, eventually};
use harness::ports::ReservedPort;
use harness::response_script::ResponseScript;
use serde_json::{Value, json};
use tempfile::TempDir;

use crate::auth_node::{AuthenticatedNode, create_api_key};
use crate::restore::{restore_command, start_restored};
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};
use crate::tidy::repo_root;
use crate::web_client::WebClient;

#[tokio::test(flavor = "multi_thread")]
async fn outage_email_survives_slow_server_and_failover() {
    let smtp = SmtpServer::start("starttls");
    let mut env = TestEnv::start(smtp.cluster_options()).await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::always(401))
        .await;
    let desk = env
        .create_webhook("acme", "desk", ResponseScript::default())
        .await;
    env.create_webhook("acme", "paused", ResponseScript::default())
        .await;
    let api = env.api();
    api.create_route("acme", "pushrail.destination.recovered", "desk")
        .await
        .unwrap();
    let terminal = CliTerminal::new(&mut env);
    terminal.run_ok(
        "pushrail contacts set ops@acme.example gone@acme.example && pushrail destinations pause paused",
    );
    let forged = r#"{"tenant":"acme","destination":"desk"}"#;
    api.publish(event("acme", "pushrail.destination.failing", forged))
        .await
        .unwrap();
    api.publish(event("acme", "paused.made", "{}")).await.unwrap();

    // The leader dies after the server has received the email, but before the server has confirmed it.
    fs::write(smtp.path("hold"), "").unwrap();
    api.publish(event("acme", "orders.made", "{}")).await.unwrap();
    smtp.wait_for("are failing", 1).await;
    terminal
        .wait_for_output("pushrail emails list --state failed", "No such user")
        .await;
    let leader = env.cluster.leader().await;
    env.cluster.kill(leader);
    let failing = smtp.wait_for("are failing", 2).await;
    // Notices continue while the server does not respond.
    env.receiver.set_script(&hook.path, ResponseScript::default());
    let survivor = env.cluster.running_nodes()[0];
    let terminal = CliTerminal::for_node(&mut env.cluster, survivor);
    terminal
        .wait_for_output(
            "pushrail publish --type orders.made --data 1 -o name || true",
            "evt_",
        )
        .await;
    env.wait_for_events(&desk, 1).await;
    fs::remove_file(smtp.path("hold")).unwrap();
    smtp.wait_for("have recovered", 1).await;

    assert_eq!(failing[0], failing[1]);
    assert_eq!(failing[0]["to"], json!(["ops@acme.example"]));
    assert_eq!(
        failing[0]["headers"]["Subject"],
        "Café: deliveries to orders are failing"
    );
    assert_eq!(
        failing[0]["body"].as_str().unwrap().trim_end(),
        "Café cannot deliver events to your destination \"orders\".\n\n\
         Cause: the destination rejected the credentials (status 401)\n\
         Deliveries waiting: 0\n\
         Failed deliveries that are no longer retried: 1\n\n\
         See what went wrong:\nhttps://cafe.example/acme/hooks/orders\n\n\
         You are receiving this message as a contact of the Café account \"acme\"."
    );
    terminal
        .wait_for_output("pushrail emails list --state sent", "recovered")
        .await;
    let web = WebClient::new(env.cluster.node(survivor).http_address(), "");
    let first = web.call_api_ok("GET emails?page_size=3", "").await;
    let token = first["next_page_token"].as_str().unwrap();
    let second = web
        .call_api_ok(&format!("GET emails?page_token={token}"), "")
        .await;
    let listed: Vec<&Value> = [&first, &second]
        .iter()
        .flat_map(|page| page["emails"].as_array().unwrap())
        .collect();
    let destinations: Vec<&Value> = listed.iter().map(|email| &email["destination"]).collect();
    assert_eq!(destinations, ["orders"; 4]);
    let ids: BTreeSet<String> = listed
        .iter()
        .map(|email| format!("<{}@cafe.example>", email["email"].as_str().unwrap()))
        .collect();
    assert_eq!(ids.len(), 4);
    assert!(ids.contains(failing[0]["headers"]["Message-ID"].as_str().unwrap()));
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_cluster_retries_email_only_after_resume() {
    let smtp = SmtpServer::start("implicit");
    let options = smtp.cluster_options().with_nodes(1);
    let mut env = TestEnv::start(options.clone()).await;
    fs::write(smtp.path("password"), "outdated").unwrap();
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::always(404))
        .await;
    let live = CliTerminal::new(&mut env);
    live.run_ok("pushrail contacts set late@acme.example");
    live.publish("{}");
    live.wait_for_output("pushrail emails list --state pending", "login failed")
        .await;
    live.run_ok("pushrail cluster backup --to backup");
    env.cluster.kill_all();
    fs::write(smtp.path("password"), "mail-password").unwrap();

    let mut restored = Cluster::new_unstarted(options.with_fake_clocks()).await;
    restored.node(1).wall_clock().set_offset(3600);
    live.run_ok(&restore_command(&mut restored, "backup"));
    let terminal = start_restored(&mut restored).await;
    let web = WebClient::new(restored.http_addresses()[0], "");
    assert_holds_for("no attempt is made", Duration::from_secs(3), || async {
        let listed = web.call_api_ok("GET emails", "").await.to_string();
        listed.contains("login failed").then_some(()).ok_or(listed)
    })
    .await;
    terminal.run_ok("pushrail cluster resume --yes");

    // The server defers the first attempt that logs in.
    smtp.wait_for("are failing", 1).await;

    env.receiver.set_script(&hook.path, ResponseScript::always(410));
    terminal.publish("{}");
    smtp.wait_for("hook has been disabled", 1).await;
    terminal
        .wait_for_output("pushrail emails list --state sent", "disabled")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_the_product_sets_valid_contacts() {
    let node = AuthenticatedNode::start().await;
    let backend = WebClient::new(node.http, &create_api_key(node.http, "backend", "").await);
    let operator = WebClient::new(node.http, &create_api_key(node.http, "operator", "").await);
    let set = "POST tenants/acme/contacts:set";
    let contacts = json!({ "addresses": ["ops@acme.example"] });

    backend.call_api_ok(set, &contacts).await;

    assert_eq!(
        WebClient::new(node.http, &node.acme)
            .call_api(set, &contacts)
            .await
            .0,
        403
    );
    for (addresses, expected) in [
        (vec!["a@acme.example\r\nBcc: b@acme.example"], "addresses[0]"),
        (vec!["a@acme.example", "A@acme.example"], "listed twice"),
        (vec!["a@acme.example"; 6], "at most 5 addresses, got 6"),
    ] {
        let (status, problem) = backend.call_api(set, json!({ "addresses": addresses })).await;
        assert_eq!(status, 400, "{problem}");
        assert_contains(&problem.to_string(), expected);
    }
    let stored = operator.call_api_ok("GET tenants/acme/contacts", "").await;
    assert_eq!(stored["contacts"]["addresses"], contacts["addresses"]);
    let changes = operator.call_api_ok("GET changes", "").await.to_string();
    assert!(
        changes.contains("contacts_updated") && !changes.contains("ops@"),
        "{changes}"
    );
}

/// A running `tests/harness/smtp_server.py`.
struct SmtpServer {
    process: Child,
    port: ReservedPort,
    directory: TempDir,
    tls: &'static str,
}

impl SmtpServer {
    fn start(tls: &'static str) -> Self {
        let port = ReservedPort::reserve();
        let directory = TempDir::new().unwrap();
        let process = Command::new(repo_root().join("tests/harness/smtp_server.py"))
            .arg(port.address().port().to_string())
            .arg(directory.path())
            .arg(tls)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let mut server = Self {
            process,
            port,
            directory,
            tls,
        };
        let ready = BufReader::new(server.process.stdout.take().unwrap())
            .lines()
            .next();
        assert!(
            ready.is_some(),
            "the SMTP server did not start; tests/run installs python3-aiosmtpd"
        );
        fs::write(server.path("password"), "mail-password\n").unwrap();
        server
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn cluster_options(&self) -> ClusterOptions {
        ClusterOptions::three_nodes()
            .with_setting(&format!("email.server={}", self.port.address()))
            .with_setting(&format!("email.tls={}", self.tls))
            .with_setting(&format!("email.ca_file={}", self.path("ca.pem").display()))
            .with_setting(&format!(
                "email.password_file={}",
                self.path("password").display()
            ))
            .with_setting("email.username=mailer")
            .with_setting("email.from=Café <hooks@cafe.example>")
            .with_setting("email.link=https://cafe.example/{tenant}/hooks/{destination}")
    }

    /// Waits for `count` messages that contain `text`.
    async fn wait_for(&self, text: &str, count: usize) -> Vec<Value> {
        eventually("the emails arrive", WAIT_TIMEOUT, || async {
            let all = fs::read_to_string(self.path("messages.jsonl")).unwrap();
            let lines = all.lines().filter(|line| line.contains(text));
            let found: Vec<Value> = lines.filter_map(|line| serde_json::from_str(line).ok()).collect();
            (found.len() >= count).then_some(found).ok_or(all)
        })
        .await
    }
}

impl Drop for SmtpServer {
    fn drop(&mut self) {
        // Waiting closes the server's stdin, which makes it exit.
        drop(self.process.wait());
    }
}
