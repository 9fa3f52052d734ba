//! Runs the example applications from the README and from the manual's page on publishing, exactly as they are written
//! there.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::audit::wait_until_drained;
use harness::process::{OnHarnessExit, Process, log_tail};
use harness::response_script::ResponseScript;

use crate::over_http::{install_node_packages, run_checked};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// Imports the README's program, and defines `send` with its client.
const SDK: &str = "
from publish import pushrail
def send(key):
    pushrail.publish('acme', type='order.sent', data={}, idempotency_key=key)
";

/// Imports the manual's gRPC program, and defines `send` with its client.
const GRPC: &str = "
from publish import api, publish
def send(key):
    publish(api.NewEvent(tenant='acme', event_type='order.sent', payload=b'{}', idempotency_key=key))
";

/// A Python script that follows `SDK` or `GRPC`, whose import publishes one event. The script keeps publishing until
/// the file named by its argument exists. Finally, it prints the number of published events.
const PUBLISH_LOOP: &str = "
import itertools, os, sys
for number in itertools.count(2):
    send('sent-%d' % number)
    if os.path.exists(sys.argv[1]):
        break
print(number)
";

/// Runs the setup commands under a page's heading, and returns the application's directory, which the page calls
/// `~/{name}`. The directory is kept between test runs, so that packages are downloaded only once.
fn set_up(page: &str, heading: &str, name: &str) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(name);
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let page = fs::read_to_string(root.join(page)).unwrap();
    let (_, section) = page.split_once(heading).expect("the page has the heading");

    let commands =
        first_code_block(section, "sh").replace(&format!("~/{name}"), &folder.display().to_string());
    let output = Command::new("sh")
        .args(["-ec", &commands])
        .current_dir(root)
        .env("PIP_CONSTRAINT", root.join("tests/it/python-packages.txt"))
        .env("PIP_ONLY_BINARY", ":all:")
        .env("PIP_DISABLE_PIP_VERSION_CHECK", "1")
        .output()
        .unwrap();
    assert!(output.status.success(), "{commands}\n{output:?}");
    fs::write(folder.join("publish.py"), first_code_block(section, "python")).unwrap();
    folder
}

/// Returns the first code block in this language.
fn first_code_block<'a>(text: &'a str, language: &str) -> &'a str {
    let (_, after) = text.split_once(&format!("```{language}\n")).unwrap();
    after.split_once("```").unwrap().0
}

#[tokio::test(flavor = "multi_thread")]
async fn readme_app_publishes_once_and_fails_over() {
    let folder = set_up("README.md", "\n## Publish from your application\n", "shop");

    assert_dedupes_and_fails_over(&folder, SDK).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn python_grpc_example_dedupes_and_fails_over() {
    let folder = set_up("node/docs/publish.md", "\n## gRPC\n", "shop-grpc");

    assert_dedupes_and_fails_over(&folder, GRPC).await;
}

/// Runs the program in `folder` twice. During the second run, publishes more events with `send`, and kills node 1.
async fn assert_dedupes_and_fails_over(folder: &Path, send: &str) {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "order", ResponseScript::default())
        .await;
    let mut servers = Vec::new();
    let mut http_servers = Vec::new();
    for id in env.cluster.ids() {
        servers.push(env.cluster.node(id).client_address().to_string());
        http_servers.push(env.cluster.node(id).http_address().to_string());
    }
    let environment = [
        ("PUSHRAIL_SERVER".to_owned(), servers.join(",")),
        ("PUSHRAIL_HTTP_SERVERS".to_owned(), http_servers.join(",")),
        ("PUSHRAIL_TENANT".to_owned(), "acme".to_owned()),
        ("PYTHONPATH".to_owned(), folder.display().to_string()),
    ];
    let log = env.cluster.directory().join("application.log");
    let stop_file = env.cluster.directory().join("enough");
    let python = |args: &[String]| {
        let python = folder.join("venv/bin/python");
        Process::spawn_with_env(&environment, &python, args, OnHarnessExit::Kill, &log).unwrap()
    };

    let program = folder.join("publish.py").display().to_string();
    let once = python(&[program]).wait_for_exit(WAIT_TIMEOUT).await.unwrap();
    let script = format!("{send}{PUBLISH_LOOP}");
    let mut more = python(&["-c".to_owned(), script, stop_file.display().to_string()]);
    env.wait_for_events(&hook, 50).await;
    env.cluster.kill(1);
    let before = env.receiver.accepted_counts(&hook.path).len();
    env.wait_for_events(&hook, before + 50).await;
    fs::write(&stop_file, "").unwrap();
    let ended = more.wait_for_exit(WAIT_TIMEOUT).await.unwrap();
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    let printed = log_tail(&log, 50);
    assert!(once.success() && ended.success(), "{printed}");
    let [first, again, published] = printed.lines().collect::<Vec<_>>()[..] else {
        panic!("{printed}");
    };
    assert!(first.starts_with("evt_"), "{printed}");
    assert_eq!(first, again, "the same idempotency key is the same event");
    let arrived = env.receiver.accepted_counts(&hook.path).len();
    assert_eq!(arrived.to_string(), published, "each event was published once");
}

#[tokio::test(flavor = "multi_thread")]
async fn typescript_examples_publish_one_event() {
    let folder = install_node_packages().join("publish");
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let page = fs::read_to_string(root.join("node/docs/publish.md")).unwrap();
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "order", ResponseScript::default())
        .await;
    let node = env.cluster.node(1);
    let url = format!("http://{}/v1/tenants/acme", node.http_address());
    let server = node.client_address().to_string();
    drop(fs::remove_dir_all(&folder));
    fs::create_dir_all(&folder).unwrap();
    symlink(root.join("node/api/proto"), folder.join("proto")).unwrap();

    let mut printed = Vec::new();
    for (program, text) in [("http", 1), ("grpc", 2)] {
        let text = page.split("```ts\n").nth(text).unwrap();
        fs::write(
            folder.join(program).with_extension("mts"),
            text.split("```").next().unwrap(),
        )
        .unwrap();
        let node = |command_line: String| {
            let mut node = Command::new("node");
            node.args(command_line.split(' ')).current_dir(&folder);
            run_checked(
                node.env("PUSHRAIL_URL", &url)
                    .env("PUSHRAIL_SERVER", &server)
                    .env("PUSHRAIL_TENANT", "acme"),
            )
        };
        let compiler =
            "../node_modules/typescript/bin/tsc --strict --module nodenext --target es2022 --types node";
        node(format!("{compiler} --skipLibCheck {program}.mts"));
        printed.push(node(format!("{program}.mjs")));
    }
    wait_until_drained(&env.api(), &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    let event = printed[1].trim_end();
    assert!(
        event.starts_with("evt_") && printed[0].contains(event),
        "{printed:?}"
    );
    assert_eq!(
        env.receiver.accepted_counts(&hook.path).len(),
        1,
        "the same idempotency key is the same event"
    );
}
