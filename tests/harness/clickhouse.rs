//! A real ClickHouse server, queried over HTTP.

use std::fs;
use std::path::Path;
use std::time::Duration;

use tempfile::TempDir;

use crate::eventually::eventually;
use crate::http;
use crate::ports::ReservedPort;
use crate::process::{OnHarnessExit, Process};

/// The credential of the server's user.
pub const CREDENTIAL: &str = r#"{"user":"pushrail","password":"correct horse"}"#;

/// A server with an empty directory.
pub struct ClickHouseServer {
    http: ReservedPort,
    _tcp: ReservedPort,
    process: Option<Process>,
    // Order: this field is last, so that the server exits before its files are removed.
    directory: TempDir,
}

impl ClickHouseServer {
    /// Starts a server.
    ///
    /// # Panics
    /// If the server is not installed. `tests/run` installs it.
    pub async fn start() -> Self {
        let http = ReservedPort::reserve();
        let tcp = ReservedPort::reserve();
        let directory = tempfile::tempdir().expect("a temporary directory");
        let at = directory.path().display();
        let config = format!(
            "<yandex><logger><level>warning</level><console>true</console></logger>\
             <http_port>{}</http_port><tcp_port>{}</tcp_port><listen_host>127.0.0.1</listen_host>\
             <path>{at}/data/</path><tmp_path>{at}/tmp/</tmp_path><users_config>{at}/users.xml</users_config>\
             <default_profile>default</default_profile><default_database>default</default_database>\
             <mark_cache_size>1000000</mark_cache_size></yandex>",
            http.address().port(),
            tcp.address().port()
        );
        let user = |name: &str, password: &str| {
            format!(
                "<{name}><password>{password}</password><networks><ip>127.0.0.1</ip></networks>\
                 <profile>default</profile><quota>default</quota></{name}>"
            )
        };
        let users = format!(
            "<yandex><profiles><default/></profiles><users>{}{}</users><quotas><default/></quotas></yandex>",
            user("default", ""),
            user("pushrail", "correct horse")
        );
        fs::write(directory.path().join("config.xml"), config).expect("write the server's configuration");
        fs::write(directory.path().join("users.xml"), users).expect("write the server's users");
        let mut server = Self {
            http,
            _tcp: tcp,
            process: None,
            directory,
        };
        server.restart().await;
        server
    }

    /// The server's URL.
    pub fn url(&self) -> String {
        format!("http://{}", self.http.address())
    }

    /// Starts the server again.
    pub async fn restart(&mut self) {
        let config = self.directory.path().join("config.xml");
        let args = [format!("--config-file={}", config.display())];
        let log = self.directory.path().join("log");
        let process = Process::spawn(Path::new("clickhouse-server"), &args, OnHarnessExit::Kill, &log);
        self.process = Some(process.expect("start clickhouse-server; `tests/run` installs it"));
        eventually("ClickHouse answers", Duration::from_secs(30), || async {
            self.try_query("SELECT 1").await.map(drop)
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
    pub async fn query(&self, statement: &str) -> String {
        self.try_query(statement).await.expect("an answer of ClickHouse")
    }

    async fn try_query(&self, statement: &str) -> Result<String, String> {
        let request = http::request(http::Method::POST, self.http.address(), "/");
        let (status, body) = http::send(request.body(statement.to_owned())).await?;
        if status == 200 {
            Ok(body.trim().to_owned())
        } else {
            Err(body)
        }
    }
}
