//! Backs a node up to MinIO, and restores the backup.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::PathBuf;
use std::process::Command;

use harness::eventually::eventually;
use harness::http;
use harness::node::Node;
use harness::ports::ReservedPort;
use harness::process::{OnHarnessExit, Process};
use tempfile::TempDir;

use crate::nodes::{Files, KEY_RING, run_command};
use crate::{Options, TIMEOUT};

const URL: &str = "s3://backups/pushrail";
/// Both the user name and the password of MinIO.
const CREDENTIAL: &str = "test-of-age";

pub(crate) struct Backups {
    _server: Process,
    port: ReservedPort,
    directory: TempDir,
    program: PathBuf,
}

impl Backups {
    /// Starts MinIO, which `tests/age` puts on the path.
    pub(crate) async fn start(options: &Options) -> Self {
        let directory = tempfile::tempdir().unwrap();
        let home = directory.path().display().to_string();
        fs::create_dir_all(format!("{home}/data/backups")).unwrap();
        let port = ReservedPort::reserve();
        let environment = [
            ("HOME", home.as_str()),
            ("MINIO_ROOT_USER", CREDENTIAL),
            ("MINIO_ROOT_PASSWORD", CREDENTIAL),
            ("MINIO_BROWSER", "off"),
            ("MINIO_UPDATE", "off"),
        ]
        .map(|(name, value)| (name.to_owned(), value.to_owned()));
        let args = [
            "server".to_owned(),
            format!("--address={}", port.address()),
            format!("{home}/data"),
        ];
        let log = options.out.join("minio.log");
        let server =
            Process::spawn_with_env(&environment, "minio".as_ref(), &args, OnHarnessExit::Kill, &log);
        eventually("MinIO is ready", TIMEOUT, || async {
            let (status, body) = http::get(port.address(), "/minio/health/cluster").await?;
            (status == 200).then_some(()).ok_or(body)
        })
        .await;
        Self {
            _server: server.unwrap(),
            port,
            directory,
            program: options.program(),
        }
    }

    /// Takes a backup, incrementally if the binary can, and returns the bytes that MinIO stored for it.
    pub(crate) fn back_up(&self, node: &Node) -> f64 {
        let bucket = self.directory.path().join("data/backups");
        let before = Files::list(&bucket);
        let mut command = self.command("backup");
        command.args([
            "--to",
            URL,
            "--keep=3",
            "--server",
            &node.client_address().to_string(),
        ]);
        if run_command(self.command("backup").arg("--help")).contains("--incremental") {
            command.arg("--incremental");
        }
        run_command(&mut command);
        Files::list(&bucket).bytes_since(&before)
    }

    /// Restores the last backup into the empty data directory of a node.
    pub(crate) fn restore(&self, node: &Node) {
        let keys = self.directory.path().join("keys");
        fs::write(&keys, KEY_RING).unwrap();
        fs::set_permissions(&keys, fs::Permissions::from_mode(0o600)).unwrap();
        let member = format!(
            "{}={},{},{}",
            node.id(),
            node.peer_address(),
            node.client_address(),
            node.http_address()
        );
        let mut command = self.command("restore");
        command.args(["--from", URL, "--member", &member]);
        run_command(
            command
                .arg("--keys-file")
                .arg(keys)
                .arg("--data-dir")
                .arg(node.data_dir()),
        );
    }

    fn command(&self, verb: &str) -> Command {
        let mut command = Command::new(&self.program);
        command
            .args(["cluster", verb])
            .env_clear()
            .env("HOME", self.directory.path())
            .env("TMPDIR", self.directory.path())
            .env("AWS_ENDPOINT_URL", format!("http://{}", self.port.address()))
            .env("AWS_ALLOW_HTTP", "true")
            .env("AWS_ACCESS_KEY_ID", CREDENTIAL)
            .env("AWS_SECRET_ACCESS_KEY", CREDENTIAL);
        command
    }
}
