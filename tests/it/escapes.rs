//! Untrusted text cannot control a terminal or forge a line on it. Pipes receive that text unchanged.

use harness::cluster::ClusterOptions;
use harness::response_script::{ResponseScript, ScriptedResponse};

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::TestEnv;

const TEXT: &str = "a\u{1b}[2Jb\u{9b}c\u{202e}d\u{61c}e\u{7f}\rf\nforged";
const CONTROLS: [char; 6] = ['\u{1b}', '\u{9b}', '\u{202e}', '\u{61c}', '\u{7f}', '\r'];

/// Returns what a command prints on a pseudo-terminal.
fn run_on_pty(terminal: &CliTerminal, command: &str) -> String {
    std::fs::write(terminal.home.join("command"), command).unwrap();
    let printed = terminal
        .run("script -qc 'stty cols 500 -onlcr; bash command' /dev/null")
        .stdout;
    // Normalise line endings, because CSV output ends its lines with CR LF.
    String::from_utf8(printed).unwrap().replace("\r\n", "\n")
}

#[tokio::test(flavor = "multi_thread")]
async fn terminal_output_escapes_control_characters() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let terminal = CliTerminal::new(&mut env);
    std::fs::write(terminal.home.join("text"), TEXT).unwrap();
    let rejects = |_: &_| ScriptedResponse::Status {
        status: 400,
        headers: Vec::new(),
        body: format!("<Error><Code>{TEXT}</Code></Error>"),
    };
    let url = env.receiver.url("");
    env.receiver.set_script("/", ResponseScript::from_fn(rejects));
    terminal.run_ok(&format!(
        r#"pushrail tenants create acme --description "$(cat text)"
        echo '{{"access_key_id":"a","secret_access_key":"b"}}' |
          pushrail destinations create queue --kind sqs --set url={url} --credential-file -
        pushrail routes create all --pattern '**' --destination queue"#
    ));
    let publish = r#"pushrail publish --type a --content-type text/plain -o name --data"#;
    let event = terminal.run_ok(&format!(r#"{publish} "$(cat text)""#));
    let readable = terminal.run_ok(&format!(r"{publish} $'a\nforged'"));
    terminal.wait_for_explanation(&event, "dead since").await;

    for command in [
        "tenants get acme",
        "tenants list -o json",
        "changes export",
        "changes export --format csv",
        "attempts export",
        "attempts export --format csv",
        "destinations test queue",
        &format!("events explain {event}"),
        &format!("events get {readable}"),
        &format!("destinations preview --transform data --event {event}"),
        r#"events get "$(cat text)""#,
    ] {
        let printed = run_on_pty(&terminal, &format!("pushrail {command}"));

        assert!(printed.contains("forged"), "{command}: {printed}");
        assert!(!printed.contains(CONTROLS), "{command}: {printed:?}");
        assert!(
            !printed.lines().any(|line| line.trim().starts_with("forged")),
            "{command}: {printed}"
        );
    }
    let json = run_on_pty(&terminal, "pushrail tenants get acme -o json");
    let json: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(json["tenant"]["description"], TEXT);
    let payload = format!("pushrail events get {event} --payload");
    assert!(!run_on_pty(&terminal, &payload).contains(CONTROLS));
    assert_eq!(terminal.run_ok(&payload), TEXT);
    assert_contains(&terminal.run_ok("pushrail changes export --format csv"), TEXT);
    terminal.run_ok("pushrail changes export | pushrail changes verify -");
}
