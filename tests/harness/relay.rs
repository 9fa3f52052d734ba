//! A `pushrail relay postgres` process, and the outbox table that it reads.

use std::process::Command;
use std::time::Duration;

use crate::cluster::Cluster;
use crate::eventually::eventually;
use crate::http;
use crate::ports::ReservedPort;
use crate::postgres::PostgresServer;
use crate::process::{OnHarnessExit, Process, pushrail_binary};

/// A running relay, which is killed when it is dropped.
pub struct RelayProcess {
    /// The relay's process.
    pub process: Process,
    port: ReservedPort,
}

/// Creates the table `pushrail_outbox` from the printed schema, and grants the privileges that the manual lists.
pub fn create_outbox(server: &PostgresServer) {
    let printed = Command::new(pushrail_binary())
        .args(["relay", "postgres", "--print-schema"])
        .output()
        .unwrap();
    server.query(&String::from_utf8(printed.stdout).unwrap());
    server.query("GRANT SELECT, DELETE, UPDATE (error) ON pushrail_outbox TO pushrail");
}

impl RelayProcess {
    /// Starts a relay that verifies the database's certificate and knows all nodes. `api_key` may be empty.
    pub fn start(server: &PostgresServer, cluster: &mut Cluster, api_key: &str) -> Self {
        let certificate = cluster.directory().join("database.pem");
        // Another relay may be reading the file.
        if !certificate.exists() {
            std::fs::write(&certificate, server.certificate()).unwrap();
        }
        let options = format!("?sslmode=verify-ca&sslrootcert={}", certificate.display());
        let url = server
            .url(&options)
            .replace("://", "://pushrail:correct%20horse@");
        Self::start_with_url(url, cluster, api_key, &[])
    }

    /// Starts a relay for the database at `url`, with additional flags.
    pub fn start_with_url(url: String, cluster: &mut Cluster, api_key: &str, flags: &[&str]) -> Self {
        let port = ReservedPort::reserve();
        let mut nodes = Vec::new();
        for id in cluster.ids() {
            nodes.push(cluster.node(id).client_address().to_string());
        }
        let environment = [
            ("DATABASE_URL".to_owned(), url),
            ("PUSHRAIL_SERVER".to_owned(), nodes.join(",")),
            ("PUSHRAIL_API_KEY".to_owned(), api_key.to_owned()),
        ];
        let address = port.address().to_string();
        let args = ["relay", "postgres", "--http-listen", address.as_str()];
        let args = Vec::from_iter(args.iter().chain(flags).map(|arg| (*arg).to_owned()));
        let log = cluster
            .directory()
            .join(format!("relay-{}.log", port.address().port()));
        let process =
            Process::spawn_with_env(&environment, &pushrail_binary(), &args, OnHarnessExit::Kill, &log)
                .unwrap();
        Self { process, port }
    }

    /// Waits until `/healthz` responds with this status and body.
    pub async fn wait_for_health(&self, status: u16, body: &str) {
        eventually(body, Duration::from_secs(60), || async {
            let response = http::get(self.port.address(), "/healthz").await?;
            if response.0 == status && response.1.trim() == body {
                Ok(())
            } else {
                Err(format!("{response:?}"))
            }
        })
        .await;
    }

    /// Waits until the metric `pushrail_relay_<name>` has a value that `is_expected` accepts.
    pub async fn wait_for_metric(&self, name: &str, is_expected: impl Fn(f64) -> bool) {
        let prefix = format!("pushrail_relay_{name} ");
        eventually(name, Duration::from_secs(60), || async {
            let (_, text) = http::get(self.port.address(), "/metrics").await?;
            let value = text
                .lines()
                .find_map(|line| line.strip_prefix(prefix.as_str())?.parse::<f64>().ok());
            if value.is_some_and(&is_expected) {
                Ok(())
            } else {
                Err(text)
            }
        })
        .await;
    }
}
