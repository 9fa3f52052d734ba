//! Receivers that were built for another webhook sender keep working: Stripe's and Slack's libraries accept the
//! signatures, and a destination retries the statuses that it lists.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use harness::behaviour::Behaviour;
use harness::cluster::Shape;
use harness::receiver::Request;
use serde_json::{Value, json};

use crate::terminal::{Terminal, has};
use crate::world::World;

/// A Python script that verifies a request with a vendor's library, and prints `valid` or `invalid`.
const VERIFY: &str = "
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
fn python() -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("vendors");
    let packages = Path::new(env!("CARGO_MANIFEST_DIR")).join("it/vendor-packages.txt");
    let script = "cmp -s \"$1\" \"$0/installed\" || { python3 -m venv \"$0\" && \"$0/bin/pip\" install --quiet \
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
fn verify(python: &Path, vendor: &str, secret: &str, request: &Request, body: &str) -> String {
    let headers: BTreeMap<&str, &str> = request
        .headers
        .iter()
        .map(|(name, value)| (name.as_str(), value.to_str().unwrap()))
        .collect();
    let output = Command::new(python)
        .args(["-X", "utf8", "-c", VERIFY, vendor, secret])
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
async fn the_libraries_of_stripe_and_slack_accept_the_signatures() {
    let python = python();
    let mut world = World::of(Shape::three().nodes(1)).await;
    let terminal = Terminal::of(&mut world);
    let senders = [
        ("Stripe", "whsec_Vq3kT8mZ1xN6bR4yH7cJ2wL9dF5gS0aP"),
        ("Slack", "8f742231b10e8888abcd99aaabbb85a5"),
    ];

    for (sender, secret) in senders {
        let vendor = sender.to_lowercase();
        let hook = world.webhook("acme", &vendor, Behaviour::default()).await;
        std::fs::write(terminal.home.join("secret"), format!("plain:{secret}")).unwrap();
        terminal.runs(&format!(
            "pushrail destinations rotate {vendor} --secret-file secret"
        ));
        terminal.runs(&format!(
            "pushrail destinations update {vendor} {}",
            documented_flags(sender)
        ));
        terminal.runs(&format!(
            "pushrail publish --type {vendor}.paid --data '{PAYLOAD}'"
        ));
        world.arrived(&hook, 1).await;

        let request = world.receiver.requests_to(&hook.path).remove(0);
        assert_eq!(request.body, PAYLOAD);
        assert_eq!(
            verify(&python, &vendor, secret, &request, PAYLOAD),
            "valid",
            "{sender}"
        );
        let forged = PAYLOAD.replace("12,50", "99,50");
        assert_eq!(
            verify(&python, &vendor, secret, &request, &forged),
            "invalid",
            "{sender}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_destination_retries_the_statuses_that_it_lists_and_shows_them_in_its_rules() {
    let mut world = World::of(Shape::three().nodes(1)).await;
    let hook = world
        .webhook_with("acme", "hook", Behaviour::first(1, 404), |hook| {
            hook.waits = vec![Duration::from_millis(100); 3];
        })
        .await;
    let terminal = Terminal::of(&mut world);
    let classes_of_404 = || -> Vec<Value> {
        let found = terminal.json("pushrail destinations get hook --consistency linearizable");
        let rules = found["rules"].as_array().unwrap().iter();
        let rules = rules.filter(|rule| rule["on"] == "status 404");
        rules.map(|rule| rule["class"].clone()).collect()
    };
    terminal.story_says(&terminal.publish("{}"), "⇒ dead").await;
    assert_eq!(classes_of_404(), ["permanent"]);

    let error = terminal.fails("pushrail destinations update hook --set retry_statuses=200");
    has(&error, "settings.retry_statuses");
    terminal.runs("pushrail destinations update hook --set retry_statuses=404");

    assert_eq!(classes_of_404(), ["transient"]);
    has(
        &terminal.runs("pushrail destinations get hook --rules"),
        "status 404",
    );
    terminal.story_says(&terminal.publish("{}"), "⇒ delivered").await;
    world.receiver.script(&hook.path, Behaviour::always(404));
    let test = terminal.output("pushrail destinations test hook -o json");
    has(
        &String::from_utf8_lossy(&test.stdout),
        "configured to retry this status",
    );
    world.receiver.script(&hook.path, Behaviour::always(400));
    let event = terminal.publish("{}");
    terminal.story_says(&event, "⇒ dead").await;
    let requests = world.receiver.requests_to(&hook.path);
    assert_eq!(
        requests
            .iter()
            .filter(|request| request.webhook_id == event)
            .count(),
        1
    );
}
