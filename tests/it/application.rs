//! Runs the example applications from the README and from the manual's page on publishing, exactly as they are written
//! there.

use std::fs;
use std::os::unix::fs::symlink;
use std::path::{Path, PathBuf};
use std::process::Command;

use harness::audit::settled;
use harness::behaviour::Behaviour;
use harness::process::{OnHarnessExit, Process, log_tail};

use crate::over_http::{node_packages, run};
use crate::world::{SOON, World};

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
const MORE: &str = "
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

    let commands = block(section, "sh").replace(&format!("~/{name}"), &folder.display().to_string());
    let output = Command::new("sh")
        .args(["-ec", &commands])
        .current_dir(root)
        .env("PIP_CONSTRAINT", root.join("tests/it/python-packages.txt"))
        .env("PIP_ONLY_BINARY", ":all:")
        .env("PIP_DISABLE_PIP_VERSION_CHECK", "1")
        .output()
        .unwrap();
    assert!(output.status.success(), "{commands}\n{output:?}");
    fs::write(folder.join("publish.py"), block(section, "python")).unwrap();
    folder
}

/// Returns the first code block in this language.
fn block<'a>(text: &'a str, language: &str) -> &'a str {
    let (_, after) = text.split_once(&format!("```{language}\n")).unwrap();
    after.split_once("```").unwrap().0
}

#[tokio::test(flavor = "multi_thread")]
async fn the_readmes_application_publishes_once_and_goes_on_when_the_first_node_dies() {
    let folder = set_up("README.md", "\n## Publish from your application\n", "shop");

    publishes_once_and_survives_the_first_node(&folder, SDK).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_pages_python_grpc_client_publishes_once_and_survives_the_first_node() {
    let folder = set_up("node/docs/publish.md", "\n## gRPC\n", "shop-grpc");

    publishes_once_and_survives_the_first_node(&folder, GRPC).await;
}

/// Runs the program in `folder` twice. During the second run, publishes more events with `send`, and kills node 1.
async fn publishes_once_and_survives_the_first_node(folder: &Path, send: &str) {
    let mut world = World::three().await;
    let hook = world.webhook("acme", "order", Behaviour::default()).await;
    let (mut servers, mut http_servers) = (Vec::new(), Vec::new());
    for id in world.cluster.ids() {
        servers.push(world.cluster.node(id).client_address().to_string());
        http_servers.push(world.cluster.node(id).http_address().to_string());
    }
    let environment = [
        ("PUSHRAIL_SERVER".to_owned(), servers.join(",")),
        ("PUSHRAIL_HTTP_SERVERS".to_owned(), http_servers.join(",")),
        ("PUSHRAIL_TENANT".to_owned(), "acme".to_owned()),
        ("PYTHONPATH".to_owned(), folder.display().to_string()),
    ];
    let log = world.cluster.directory().join("application.log");
    let enough = world.cluster.directory().join("enough");
    let python = |args: &[String]| {
        let python = folder.join("venv/bin/python");
        Process::spawn_with_env(&environment, &python, args, OnHarnessExit::Kill, &log).unwrap()
    };

    let program = folder.join("publish.py").display().to_string();
    let once = python(&[program]).wait_for_exit(SOON).await.unwrap();
    let script = format!("{send}{MORE}");
    let mut more = python(&["-c".to_owned(), script, enough.display().to_string()]);
    world.arrived(&hook, 50).await;
    world.cluster.kill(1);
    let before = world.receiver.taken(&hook.path).len();
    world.arrived(&hook, before + 50).await;
    fs::write(&enough, "").unwrap();
    let ended = more.wait_for_exit(SOON).await.unwrap();
    settled(&world.api(), &world.endpoints, SOON).await.unwrap();

    let printed = log_tail(&log, 50);
    assert!(once.success() && ended.success(), "{printed}");
    let [first, again, published] = printed.lines().collect::<Vec<_>>()[..] else {
        panic!("{printed}");
    };
    assert!(first.starts_with("evt_"), "{printed}");
    assert_eq!(first, again, "the same idempotency key is the same event");
    let arrived = world.receiver.taken(&hook.path).len();
    assert_eq!(arrived.to_string(), published, "each event was published once");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_pages_programs_in_typescript_publish_one_event() {
    let folder = node_packages().join("publish");
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap();
    let page = fs::read_to_string(root.join("node/docs/publish.md")).unwrap();
    let mut world = World::three().await;
    let hook = world.webhook("acme", "order", Behaviour::default()).await;
    let node = world.cluster.node(1);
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
        let node = |words: String| {
            let mut node = Command::new("node");
            node.args(words.split(' ')).current_dir(&folder);
            run(node
                .env("PUSHRAIL_URL", &url)
                .env("PUSHRAIL_SERVER", &server)
                .env("PUSHRAIL_TENANT", "acme"))
        };
        let compiler =
            "../node_modules/typescript/bin/tsc --strict --module nodenext --target es2022 --types node";
        node(format!("{compiler} {program}.mts"));
        printed.push(node(format!("{program}.mjs")));
    }
    settled(&world.api(), &world.endpoints, SOON).await.unwrap();

    let event = printed[1].trim_end();
    assert!(
        event.starts_with("evt_") && printed[0].contains(event),
        "{printed:?}"
    );
    assert_eq!(
        world.receiver.taken(&hook.path).len(),
        1,
        "the same idempotency key is the same event"
    );
}
