//! Tests input as people type it or save it in files. Ordinary input works, and errors identify the mistake.

use std::path::PathBuf;
use std::process::Command;

use harness::audit::settled;
use harness::behaviour::Behaviour;
use harness::process::pushrail_binary;

use crate::world::{SOON, World};

/// Runs commands whose arguments have spaces and quotes in them.
struct Shell {
    server: String,
    home: PathBuf,
}

impl Shell {
    fn of(world: &mut World) -> Self {
        Self {
            server: world.cluster.node(1).client_address().to_string(),
            home: world.cluster.directory(),
        }
    }

    /// Runs a command that must exit with this code, and returns its stdout and stderr.
    fn exits(&self, words: &[&str], code: i32) -> (String, String) {
        let mut command = Command::new(pushrail_binary());
        command.args(words).current_dir(&self.home);
        command
            .env("PUSHRAIL_SERVER", &self.server)
            .env("PUSHRAIL_TENANT", "acme")
            .env("TZ", "<+0530>-05:30");
        let output = command.output().unwrap();
        let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).into_owned();
        let (data, said) = (text(&output.stdout), text(&output.stderr));
        assert_eq!(output.status.code(), Some(code), "{words:?} said: {said}");
        (data, said)
    }

    fn publishes(&self, file: &[u8]) -> String {
        std::fs::write(self.home.join("events"), file).unwrap();
        self.exits(&["publish", "--batch-file", "events"], 0).1
    }
}

fn bodies(world: &World, path: &str) -> Vec<String> {
    let requests = world.receiver.requests_to(path);
    let text = |body: &[u8]| String::from_utf8_lossy(body).into_owned();
    let mut bodies: Vec<String> = requests.iter().map(|one| text(&one.body)).collect();
    bodies.sort();
    bodies
}

#[tokio::test(flavor = "multi_thread")]
async fn events_are_published_as_they_were_typed_or_saved() {
    let mut world = World::three().await;
    let hook = world.webhook("acme", "orders", Behaviour::default()).await;
    let shell = Shell::of(&mut world);
    let one = |number: usize| format!(r#"{{"type":"orders.paid","data":{number}}}"#);
    let marked = format!("\u{feff}{}\r\n{}\r\n", one(12), one(13));
    let wide: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let item = [
        "publish",
        "--type",
        "orders.paid",
        "--content-type",
        "text/plain",
        "--data",
        "- item",
    ];
    let broken = ["publish", "--type", "orders.paid", "--data", "{total:12}"];

    for file in [
        marked.as_bytes(),
        &wide,
        format!("[{},{}]", one(14), one(15)).as_bytes(),
        one(16).replace(',', ",\n  ").as_bytes(),
        br#"{"type":"orders.paid","data":null}"#,
    ] {
        let said = shell.publishes(file);
        assert!(!said.contains("warning"), "{said}");
    }
    let text = shell
        .publishes(b"{\"type\":\"orders.paid\",\"data\":17}\n{\"type\":\"orders.paid\",\"text\":\"{a\"}\n");
    let (_, plain) = shell.exits(&item, 0);
    let (_, warned) = shell.exits(&broken, 0);
    world.arrived(&hook, 12).await;

    assert_eq!(
        bodies(&world, &hook.path),
        [
            "- item",
            "12",
            "12",
            "13",
            "13",
            "14",
            "15",
            "16",
            "17",
            "null",
            "{a",
            "{total:12}"
        ]
    );
    assert!(!plain.contains("warning"), "{plain}");
    for part in ["warning: ", "line 1 column 2", "--content-type"] {
        assert!(warned.contains(part) && text.contains(part), "{warned}{text}");
    }
    assert!(text.contains("line 2: not valid JSON"), "{text}");
    std::fs::write(shell.home.join("list"), "[\"orders.paid\",null,null,null,1]\n").unwrap();
    let (_, list) = shell.exits(&["publish", "--batch-file", "list"], 2);
    assert!(list.contains("one JSON object per line"), "{list}");
    let (_, forgotten) = shell.exits(&["publish", "--type", "orders.paid", "--data", "--utc"], 2);
    assert!(
        forgotten.contains("a value is required for '--data"),
        "{forgotten}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_counts_with_its_date_and_what_tables_print_can_be_given_back() {
    let mut world = World::three().await;
    let hook = world.webhook("acme", "orders", Behaviour::default()).await;
    let shell = Shell::of(&mut world);
    shell.exits(&["publish", "--type", "orders.paid", "--data", "{}"], 0);
    world.arrived(&hook, 1).await;
    settled(&world.api(), &world.endpoints, SOON).await.unwrap();
    let list = |more: &[&str]| {
        let words = [&["attempts", "list", "--consistency", "linearizable"], more].concat();
        shell.exits(&words, 0).0
    };
    let count = |more: &[&str]| list(&[more, &["-o", "name"]].concat()).lines().count();

    for past in ["2020-01-01T23:59", "2020-01-01", "yesterday", "-2h"] {
        assert_eq!(
            (count(&["--since", past]), count(&["--until", past])),
            (1, 0),
            "{past}"
        );
    }
    for zone in [&[][..], &["--utc"]] {
        let table = list(zone);
        let row = table.lines().nth(1).unwrap();
        let (printed, _) = row.split_once("  ").unwrap_or_else(|| panic!("{table}"));

        assert_eq!(count(&[zone, &["--since", printed]].concat()), 1, "{printed}");
        assert_eq!(count(&[zone, &["--until", printed]].concat()), 0, "{printed}");
    }
    let (_, said) = shell.exits(&["changes", "list", "--since", "last week"], 2);
    assert!(
        said.contains("--since last week") && said.contains("yesterday"),
        "{said}"
    );
}

#[test]
fn quotes_from_an_environment_file_and_unknown_schemes_are_refused() {
    let home = tempfile::tempdir().unwrap();
    let refused = |words: &[&str], name: &str, value: &str, reason: &str| {
        let mut command = Command::new(pushrail_binary());
        command.args(words).current_dir(home.path()).env(name, value);
        let output = command.output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{said}");
        assert!(said.contains(value) && said.contains(reason), "{said}");
    };

    let (serve, list) = (["serve", "--node-id", "1"], ["tenants", "list"]);
    refused(
        &serve,
        "PUSHRAIL_DATA_DIR",
        "\"data\"",
        "quotes are treated as part of the value",
    );
    refused(
        &list,
        "PUSHRAIL_SERVER",
        "\"127.0.0.1:1\"",
        "quotes are treated as part of the value",
    );
    refused(
        &list,
        "PUSHRAIL_ACTOR",
        "\"ann\"",
        "quotes are treated as part of the value",
    );
    refused(&list, "PUSHRAIL_SERVER", "ftp://127.0.0.1:1", "not supported");
    assert_eq!(std::fs::read_dir(home.path()).unwrap().count(), 0);
}
