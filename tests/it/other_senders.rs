//! Receivers that were built for another webhook sender keep working: Stripe's and Slack's libraries accept the
//! signatures, and a destination retries the statuses that it lists.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use harness::cluster::ClusterOptions;
use harness::receiver::ReceivedRequest;
use harness::response_script::ResponseScript;
use serde_json::{Value, json};

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::TestEnv;

/// A Python script that verifies a request with a vendor's library, and prints `valid` or `invalid`.
const VERIFY_SCRIPT: &str = "
import json, sys
vendor, secret, headers, body = sys.argv[1], sys.argv[2], json.loads(sys.argv[3]), sys.argv[4].encode()
if vendor == 'stripe':
    import stripe
    try:
        is_valid = stripe.Webhook.construct_event(body, headers['stripe-signature'], secret).id == 'evt_1'
    except stripe.SignatureVerificationError:
        is_valid = False
else:
    from slack_sdk.signature import SignatureVerifier
    is_valid = SignatureVerifier(secret).is_valid_request(body, headers)
print('valid' if is_valid else 'invalid')
";
/// The payload contains placeholders, which must be signed as they are.
const PAYLOAD: &str = r#"{"id":"evt_1","object":"event","note":"12,50 € {id} {timestamp} {body}"}"#;

/// Installs the vendors' libraries unless they are already installed, and returns the path of their Python interpreter.
pub(crate) fn install_vendor_libraries() -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("vendors");
    let packages = Path::new(env!("CARGO_MANIFEST_DIR")).join("it/vendor-packages.txt");
    let script = "exec 9>\"$0.lock\"; flock 9; \
                  cmp -s \"$1\" \"$0/installed\" || { python3 -m venv \"$0\" && \"$0/bin/pip\" install --quiet \
                  --disable-pip-version-check --no-compile --only-binary :all: -r \"$1\" && \
                  cp \"$1\" \"$0/installed\"; }";
    let mut shell = Command::new("sh");
    let output = shell
        .args(["-ec", script])
        .arg(&folder)
        .arg(packages)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    folder.join("bin/python")
}

/// Returns what a vendor's library says about the headers of `request` together with `body`.
fn verify_with_vendor_library(
    python: &Path,
    vendor: &str,
    secret: &str,
    request: &ReceivedRequest,
    body: &str,
) -> String {
    let headers: BTreeMap<&str, &str> = request
        .headers
        .iter()
        .map(|(name, value)| (name.as_str(), value.to_str().unwrap()))
        .collect();
    let output = Command::new(python)
        .args(["-X", "utf8", "-c", VERIFY_SCRIPT, vendor, secret])
        .arg(json!(headers).to_string())
        .arg(body)
        .output()
        .unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Returns the settings that the manual gives for a sender, as flags of the command line.
fn documented_flags(sender: &str) -> String {
    let page = include_str!("../../adapters/pages/webhook.md");
    let start = format!("| {sender} |");
    let row = page.lines().find(|line| line.starts_with(&start)).unwrap();
    let settings = row.split('|').nth(3).unwrap().split('`').skip(1).step_by(2);
    let flags: Vec<String> = settings.map(|setting| format!("--set '{setting}'")).collect();
    flags.join(" ")
}

#[tokio::test(flavor = "multi_thread")]
async fn stripe_and_slack_libraries_accept_signatures() {
    let python = install_vendor_libraries();
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let terminal = CliTerminal::new(&mut env);
    let senders = [
        ("Stripe", "whsec_Vq3kT8mZ1xN6bR4yH7cJ2wL9dF5gS0aP"),
        ("Slack", "8f742231b10e8888abcd99aaabbb85a5"),
    ];

    for (sender, secret) in senders {
        let vendor = sender.to_lowercase();
        let hook = env
            .create_webhook("acme", &vendor, ResponseScript::default())
            .await;
        std::fs::write(terminal.home.join("secret"), format!("plain:{secret}")).unwrap();
        terminal.run_ok(&format!(
            "pushrail destinations rotate {vendor} --secret-file secret"
        ));
        terminal.run_ok(&format!(
            "pushrail destinations update {vendor} {}",
            documented_flags(sender)
        ));
        terminal.run_ok(&format!(
            "pushrail publish --type {vendor}.paid --data '{PAYLOAD}'"
        ));
        env.wait_for_events(&hook, 1).await;

        let request = env.receiver.requests_to(&hook.path).remove(0);
        assert_eq!(request.body, PAYLOAD);
        assert_eq!(
            verify_with_vendor_library(&python, &vendor, secret, &request, PAYLOAD),
            "valid",
            "{sender}"
        );
        let forged = PAYLOAD.replace("12,50", "99,50");
        assert_eq!(
            verify_with_vendor_library(&python, &vendor, secret, &request, &forged),
            "invalid",
            "{sender}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn destination_retries_configured_statuses() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let hook = env
        .create_webhook_with("acme", "hook", ResponseScript::fail_first(1, 404), |hook| {
            hook.retry_delays = vec![Duration::from_millis(100); 3];
        })
        .await;
    let terminal = CliTerminal::new(&mut env);
    let classes_of_404 = || -> Vec<Value> {
        let found = terminal.run_json("pushrail destinations get hook --consistency linearizable");
        let rules = found["rules"].as_array().unwrap().iter();
        let rules = rules.filter(|rule| rule["on"] == "status 404");
        rules.map(|rule| rule["class"].clone()).collect()
    };
    terminal
        .wait_for_explanation(&terminal.publish("{}"), "⇒ dead")
        .await;
    assert_eq!(classes_of_404(), ["permanent"]);

    let error = terminal.run_failing("pushrail destinations update hook --set retry_statuses=200");
    assert_contains(&error, "settings.retry_statuses");
    terminal.run_ok("pushrail destinations update hook --set retry_statuses=404");

    assert_eq!(classes_of_404(), ["transient"]);
    assert_contains(
        &terminal.run_ok("pushrail destinations get hook --rules"),
        "status 404",
    );
    terminal
        .wait_for_explanation(&terminal.publish("{}"), "⇒ delivered")
        .await;
    env.receiver.set_script(&hook.path, ResponseScript::always(404));
    let test = terminal.run("pushrail destinations test hook -o json");
    assert_contains(
        &String::from_utf8_lossy(&test.stdout),
        "configured to retry this status",
    );
    env.receiver.set_script(&hook.path, ResponseScript::always(400));
    let event = terminal.publish("{}");
    terminal.wait_for_explanation(&event, "⇒ dead").await;
    let requests = env.receiver.requests_to(&hook.path);
    assert_eq!(
        requests
            .iter()
            .filter(|request| request.webhook_id == event)
            .count(),
        1
    );
}
