//! A real PostgreSQL server, queried with its own client, and a PgBouncer in front of it.

use std::fs;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use crate::eventually::eventually;
use crate::ports::ReservedPort;
use crate::process::{OnHarnessExit, Process};

/// The credential of the server's user.
pub const CREDENTIAL: &str = r#"{"user":"pushrail","password":"correct horse"}"#;

/// A server with an empty database `shop`, a user and a self-signed certificate.
pub struct PostgresServer {
    port: ReservedPort,
    process: Option<Process>,
    // Order: this field is last, so that the server exits before its files are removed.
    directory: TempDir,
}

impl PostgresServer {
    /// Starts a server.
    ///
    /// # Panics
    /// If the server is not installed. `tests/run` installs it.
    pub async fn start() -> Self {
        let directory = tempfile::tempdir().expect("a temporary directory");
        let at = directory.path();
        run_checked(
            Command::new("openssl")
                .args([
                    "req",
                    "-x509",
                    "-newkey",
                    "rsa:2048",
                    "-nodes",
                    "-subj",
                    "/CN=localhost",
                    "-days",
                    "2",
                ])
                .arg("-keyout")
                .arg(at.join("key"))
                .arg("-out")
                .arg(at.join("certificate")),
        );
        if is_root() {
            run_checked(Command::new("chown").args(["-R", "postgres"]).arg(at));
        }
        let data = at.join("data");
        let options = ["-U", "postgres", "-A", "trust", "-E", "UTF8", "--no-sync", "-D"];
        run_checked(
            command_as_postgres_user(&bin_dir().join("initdb"))
                .args(options)
                .arg(&data),
        );
        let hba_rules = "host all postgres 127.0.0.1/32 trust\nhost all all 127.0.0.1/32 scram-sha-256\n";
        fs::write(data.join("pg_hba.conf"), hba_rules).expect("write who is let in");
        let mut server = Self {
            port: ReservedPort::reserve(),
            process: None,
            directory,
        };
        server.restart().await;
        server.query_database("postgres", "CREATE DATABASE shop");
        server.query("CREATE USER pushrail PASSWORD 'correct horse'");
        server
    }

    /// The server's URL, with these options.
    pub fn url(&self, options: &str) -> String {
        format!("postgres://{}/shop{options}", self.port.address())
    }

    /// The server's certificate in PEM, for the name `localhost`.
    pub fn certificate(&self) -> String {
        fs::read_to_string(self.directory.path().join("certificate")).expect("it was just made")
    }

    /// Starts the server again.
    pub async fn restart(&mut self) {
        let at = self.directory.path();
        let set = |name: &str, value: &dyn std::fmt::Display| ["-c".to_owned(), format!("{name}={value}")];
        let settings = [
            set("listen_addresses", &"127.0.0.1"),
            set("port", &self.port.address().port()),
            set("unix_socket_directories", &at.display()),
            set("fsync", &"off"),
            set("ssl", &"on"),
            set("ssl_cert_file", &at.join("certificate").display()),
            set("ssl_key_file", &at.join("key").display()),
        ];
        let server = command_as_postgres_user(&bin_dir().join("postgres"));
        let mut args: Vec<String> = server
            .get_args()
            .map(|arg| arg.to_string_lossy().into_owned())
            .collect();
        args.extend(["-D".to_owned(), at.join("data").display().to_string()]);
        args.extend(settings.into_iter().flatten());
        let log = at.join("log");
        let process = Process::spawn(Path::new(server.get_program()), &args, OnHarnessExit::Kill, &log);
        self.process = Some(process.expect("start postgres; `tests/run` installs it"));
        eventually("PostgreSQL answers", Duration::from_secs(30), || async {
            self.try_query("postgres", "SELECT 1").map(drop)
        })
        .await;
    }

    /// Kills the server.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Runs a statement and returns its result.
    ///
    /// # Panics
    /// If the server rejects the statement.
    pub fn query(&self, statement: &str) -> String {
        self.query_database("shop", statement)
    }

    fn query_database(&self, database: &str, statement: &str) -> String {
        self.try_query(database, statement)
            .expect("an answer of PostgreSQL")
    }

    fn try_query(&self, database: &str, statement: &str) -> Result<String, String> {
        let done = Command::new("psql")
            .args([
                "-h",
                "127.0.0.1",
                "-U",
                "postgres",
                "-v",
                "ON_ERROR_STOP=1",
                "-Atc",
                statement,
                "-d",
                database,
            ])
            .args(["-p", &self.port.address().port().to_string()])
            .output()
            .map_err(|error| error.to_string())?;
        let printed = if done.status.success() {
            &done.stdout
        } else {
            &done.stderr
        };
        let printed = String::from_utf8_lossy(printed).trim().to_owned();
        if done.status.success() {
            Ok(printed)
        } else {
            Err(printed)
        }
    }
}

/// A PgBouncer in transaction mode, which is killed when it is dropped.
pub struct PgBouncer {
    port: ReservedPort,
    _process: Process,
}

impl PgBouncer {
    /// Starts a pooler whose clients share `connections` connections of the user `pushrail`.
    pub async fn start(server: &PostgresServer, connections: u32) -> Self {
        let port = ReservedPort::reserve();
        let address = port.address();
        let file = server
            .directory
            .path()
            .join(format!("pgbouncer-{}.ini", address.port()));
        let settings = format!(
            "[databases]\nshop = host=127.0.0.1 port={} user=pushrail password='correct horse'\n\
             [pgbouncer]\nlisten_addr = 127.0.0.1\nlisten_port = {}\nunix_socket_dir =\nauth_type = any\n\
             pool_mode = transaction\ndefault_pool_size = {connections}\n",
            server.port.address().port(),
            address.port()
        );
        fs::write(&file, settings).expect("write the configuration");
        let mut command = command_as_postgres_user(Path::new("/usr/sbin/pgbouncer"));
        command.arg(&file);
        let args = Vec::from_iter(command.get_args().map(|arg| arg.to_string_lossy().into_owned()));
        let log = file.with_extension("log");
        let process = Process::spawn(Path::new(command.get_program()), &args, OnHarnessExit::Kill, &log);
        let process = process.expect("start pgbouncer; `tests/run` installs it");
        eventually("PgBouncer listens", Duration::from_secs(30), || async {
            TcpStream::connect(address)
                .map(drop)
                .map_err(|error| error.to_string())
        })
        .await;
        Self {
            port,
            _process: process,
        }
    }

    /// The URL at which clients connect.
    pub fn url(&self) -> String {
        format!("postgres://pushrail@{}/shop", self.port.address())
    }
}

/// The directory in which Debian installs the newest version's programs.
fn bin_dir() -> PathBuf {
    let versions = fs::read_dir("/usr/lib/postgresql")
        .into_iter()
        .flatten()
        .flatten();
    let newest = versions.map(|version| version.path()).max();
    newest.expect("PostgreSQL; `tests/run` installs it").join("bin")
}

/// Builds a command that runs a program as the user `postgres` if the tests run as root, because PostgreSQL refuses to
/// run as root. The command sets the parent-death signal again, because changing the user clears that signal.
fn command_as_postgres_user(program: &Path) -> Command {
    if !is_root() {
        return Command::new(program);
    }
    let mut command = Command::new("setpriv");
    command.args([
        "--reuid",
        "postgres",
        "--regid",
        "postgres",
        "--init-groups",
        "--pdeathsig",
        "KILL",
        "--",
    ]);
    command.arg(program);
    command
}

fn is_root() -> bool {
    let done = Command::new("id").arg("-u").output();
    done.is_ok_and(|done| done.stdout.trim_ascii() == b"0")
}

fn run_checked(command: &mut Command) {
    let done = command.output().expect("run a program of PostgreSQL or openssl");
    assert!(done.status.success(), "{done:?}");
}
