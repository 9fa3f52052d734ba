//! Tests the HTTP API with public tools: a fuzzer that reads `/openapi.json`, and clients that are generated from it.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::net::SocketAddr;
use std::os::unix::fs::MetadataExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use harness::http::get;
use harness::process::{OnHarnessExit, Process, log_tail, pushrail_binary};
use harness::response_script::ResponseScript;

use crate::test_env::TestEnv;

/// How long the fuzzer sends requests.
const FUZZ_SECONDS: &str = "40";
/// The fuzzer's time limit on a loaded machine, including the time to start its nodes.
const FUZZ_TIMEOUT: Duration = Duration::from_secs(150);

/// The directory with the tools' files.
fn tools_dir() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("http")
}

/// Runs a command to completion, and returns its output.
pub(crate) fn run_checked(command: &mut Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}\n{output:?}");
    String::from_utf8(output.stdout).unwrap()
}

/// Returns a folder in which `install` has installed the packages of the file `list`. The folder is reused between test
/// runs until that file changes.
fn cached_install(list: &str, install: impl Fn(&Path)) -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("http-{list}"));
    let list = tools_dir().join(list);
    // Lock the folder, because tests that run in parallel may need the same packages.
    let lock = File::create(folder.with_extension("lock")).unwrap();
    lock.lock().unwrap();
    let installed = folder.join("installed");
    if fs::read(&installed).ok() != fs::read(&list).ok() {
        drop(fs::remove_dir_all(&folder));
        fs::create_dir_all(&folder).unwrap();
        install(&folder);
        fs::copy(&list, &installed).unwrap();
    }
    folder
}

/// Installs a list of Python packages, and returns the folder of their programs.
fn install_python_packages(list: &str) -> PathBuf {
    let folder = cached_install(list, |folder| {
        run_checked(Command::new("python3").args(["-m", "venv"]).arg(folder));
        let quiet = ["install", "--quiet", "--disable-pip-version-check"];
        let mut pip = Command::new(folder.join("bin/pip"));
        pip.args(quiet).args(["--only-binary", ":all:", "-r"]);
        run_checked(pip.arg(tools_dir().join(list)));
    });
    folder.join("bin")
}

/// Returns a folder with the packages that the TypeScript programs need.
pub(crate) fn install_node_packages() -> PathBuf {
    cached_install("package-lock.json", |folder| {
        for file in ["package.json", "package-lock.json"] {
            fs::copy(tools_dir().join(file), folder.join(file)).unwrap();
        }
        let quiet = ["ci", "--ignore-scripts", "--no-audit", "--no-fund"];
        run_checked(Command::new("npm").args(quiet).current_dir(folder));
    })
}

/// Starts three nodes with a destination for `order.*`, and fetches the OpenAPI document from one of them.
async fn start_and_fetch_openapi() -> (TestEnv, SocketAddr, String) {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "order", ResponseScript::default())
        .await;
    let address = env.cluster.node(2).http_address();
    let (status, document) = get(address, "/openapi.json").await.unwrap();
    assert_eq!(status, 200);
    (env, address, document)
}

#[tokio::test(flavor = "multi_thread")]
async fn fuzzed_requests_get_documented_responses() {
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("log");
    let python = install_python_packages("fuzz-packages.txt").join("python");
    let is_root = fs::metadata("/proc/self").unwrap().uid() == 0;
    // The fuzzer creates destinations, so run it in a network namespace with only loopback, where they cannot reach
    // other hosts. Also give it a PID namespace, so that all its processes exit when the first one does.
    let alone = if is_root { "--net" } else { "--map-root-user --net" };
    let inside = "setpriv --pdeathsig KILL -- unshare --pid --fork --kill-child --";
    let words = [alone, inside].into_iter().flat_map(str::split_whitespace);
    let mut args: Vec<String> = words.map(str::to_owned).collect();
    let paths = [python, tools_dir().join("fuzz.py"), pushrail_binary()];
    args.extend(paths.map(|path| path.display().to_string()));
    args.push(FUZZ_SECONDS.to_owned());
    let environment = [
        ("TMPDIR".to_owned(), folder.path().display().to_string()),
        ("PYTHONDONTWRITEBYTECODE".to_owned(), "1".to_owned()),
    ];

    let fuzzer = Process::spawn_with_env(
        &environment,
        Path::new("unshare"),
        &args,
        OnHarnessExit::Kill,
        &log,
    );
    let ended = fuzzer.unwrap().wait_for_exit(FUZZ_TIMEOUT).await;

    assert!(
        ended.is_ok_and(|status| status.success()),
        "{}",
        log_tail(&log, 200)
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn generated_python_client_publishes_and_lists() {
    let (env, address, document) = start_and_fetch_openapi().await;
    let programs = install_python_packages("client-packages.txt");
    let folder = env.cluster.directory();
    let openapi = folder.join("openapi.json");
    let config = folder.join("generator.yaml");
    fs::write(&openapi, document).unwrap();
    // Treat NDJSON as binary data, because the generator does not support it. Also disable the hooks that would run an
    // external code formatter.
    let overrides =
        "content_type_overrides: {application/x-ndjson: application/octet-stream}\npost_hooks: []\n";
    fs::write(&config, overrides).unwrap();

    let generated = folder.join("pushrail_client");
    let mut generator = Command::new(programs.join("openapi-python-client"));
    generator.args(["generate", "--meta", "none", "--fail-on-warning", "--path"]);
    generator.arg(&openapi).arg("--config").arg(&config);
    run_checked(generator.arg("--output-path").arg(&generated));
    let mut client = Command::new(programs.join("python"));
    client
        .env("PYTHONPATH", folder)
        .arg(tools_dir().join("client.py"));
    let printed = run_checked(client.arg(format!("http://{address}")));

    assert_eq!(printed, "['order']\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn generated_typescript_client_publishes_and_lists() {
    let (_world, address, document) = start_and_fetch_openapi().await;
    let folder = install_node_packages();
    for file in ["client.ts", "tsconfig.json"] {
        fs::copy(tools_dir().join(file), folder.join(file)).unwrap();
    }
    fs::write(folder.join("openapi.json"), document).unwrap();

    let node = |args: &[&OsStr]| run_checked(Command::new("node").args(args).current_dir(&folder));
    let generator = "node_modules/openapi-typescript/bin/cli.js";
    node(&[generator, "openapi.json", "-o", "schema.d.ts"].map(OsStr::new));
    node(&["node_modules/typescript/bin/tsc"].map(OsStr::new));
    let printed = node(&["client.js", &format!("http://{address}")].map(OsStr::new));

    assert_eq!(printed, "[\"order\"]\n");
}
