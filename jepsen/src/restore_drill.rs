//! Creates and restores a backup with the command line, as an operator would. The restored node must not send anything,
//! although it has the same configuration as the live nodes and so can reach the receivers. Any request that it does
//! send is recorded under the node ID [`RESTORED_NODE`].

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::path::{Path, PathBuf};
use std::time::Duration;

use pushrail_api::{Client, ClientError, ClientOptions, v1};
use tokio::time::sleep;

use crate::eventually::poll;
use crate::history::{RESTORED_NODE, RestoreError, RestoredData};
use crate::node::NodeEnvironment;
use crate::plan::TENANTS;
use crate::ports::ReservedPort;
use crate::process::{OnHarnessExit, Process, log_tail};
use crate::recorder::payload_hash;
use crate::shim::FaultShim;

/// The timeout for a command, and for the start of the restored node.
const TIMEOUT: Duration = Duration::from_secs(120);
/// How long the restored node keeps running after its data has been read, to catch any request that it wrongly sends.
/// The wait is needed because a new leader assigns shards only after earlier leases have expired.
const OBSERVATION_PERIOD: Duration = Duration::from_secs(4);

/// A backup directory and the node that is restored from it.
pub(crate) struct RestoreDrill<'a> {
    program: &'a Path,
    env: &'a NodeEnvironment,
    directory: PathBuf,
}

impl<'a> RestoreDrill<'a> {
    pub(crate) fn new(program: &'a Path, env: &'a NodeEnvironment) -> Self {
        let directory = env.directory.join("restored");
        Self {
            program,
            env,
            directory,
        }
    }

    /// Creates or updates the backup through the node at this address.
    pub(crate) async fn back_up(&self, server: &str) -> Result<(), RestoreError> {
        fs::create_dir_all(self.directory.join("data")).map_err(inconclusive_error)?;
        let args = ["--server", server, "--to", &self.data_path("backup")];
        self.run_cluster_command("backup", &args).await.map(drop)
    }

    /// Restores the backup, runs the restored node for a while, and returns its contents.
    pub(crate) async fn restore(&self) -> Result<RestoredData, RestoreError> {
        let ports = [(); 3].map(|()| ReservedPort::reserve());
        let [peer, client, http] = ports.each_ref().map(|port| port.address().to_string());
        let data = self.data_path("node");
        let member = format!("1={peer},{client},{http}");
        match fs::remove_dir_all(&data) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(inconclusive_error(error)),
            Ok(()) | Err(_) => {}
        }
        let args = [
            "--from",
            &self.data_path("backup"),
            "--data-dir",
            &data,
            "--member",
            &member,
        ];
        self.run_cluster_command("restore", &args).await?;

        let args = [
            "serve".to_owned(),
            "--node-id=1".to_owned(),
            format!("--data-dir={data}"),
            format!("--peer-listen={peer}"),
            format!("--listen={client}"),
            format!("--http-listen={http}"),
        ];
        let log = self.directory.join("log");
        // Without the library, the node could not resolve the receivers' names, so its requests would go unnoticed.
        let shim = FaultShim::new(&self.directory, Path::new(&data)).map_err(inconclusive_error)?;
        let environment = [shim.environment(), self.env.settings.clone()].concat();
        let node = Process::spawn_with_env(&environment, self.program, &args, OnHarnessExit::Kill, &log);
        let mut node = node.map_err(inconclusive_error)?;
        self.env.network.register_process(RESTORED_NODE, node.pid());
        let found = self.read_restored_data(&client).await;
        sleep(OBSERVATION_PERIOD).await;
        match node.exit_status() {
            Some(status) => Err(RestoreError::Failed(format!(
                "the restored node exited ({status}): {}",
                log_tail(&log, 1)
            ))),
            None => found,
        }
    }

    async fn read_restored_data(&self, server: &str) -> Result<RestoredData, RestoreError> {
        let client = Client::with_options([server.to_owned()], ClientOptions::default())
            .map_err(inconclusive_error)?;
        let events = poll(TIMEOUT, || async {
            list_event_hashes(&client)
                .await
                .map_err(|error| error.to_string())
        });
        let events = events.await.map_err(inconclusive_error)?;
        let preview = self
            .run_cluster_command("resume", &["--dry-run", "--server", server])
            .await
            .map_err(inconclusive_error)?;
        let waiting = parse_delivery_count(&preview)
            .ok_or_else(|| inconclusive_error(format!("unexpected `cluster resume` output: {preview}")))?;
        Ok(RestoredData { events, waiting })
    }

    /// Runs `pushrail cluster VERB`, and returns what it printed.
    async fn run_cluster_command(&self, verb: &str, args: &[&str]) -> Result<String, RestoreError> {
        let log = self.directory.join(format!("{verb}.log"));
        fs::write(&log, "").map_err(inconclusive_error)?;
        let args = [&["cluster", verb], args, &["--output=json"]].concat();
        let args: Vec<String> = args.into_iter().map(str::to_owned).collect();
        let mut process =
            Process::spawn(self.program, &args, OnHarnessExit::Kill, &log).map_err(inconclusive_error)?;
        let late = |_| inconclusive_error(format!("`cluster {verb}` did not finish within {TIMEOUT:?}"));
        let status = process.wait_for_exit(TIMEOUT).await.map_err(late)?;
        let printed = fs::read_to_string(&log).map_err(inconclusive_error)?;
        if status.success() {
            return Ok(printed);
        }
        let words: Vec<&str> = printed.split_whitespace().collect();
        Err(RestoreError::Failed(format!(
            "`cluster {verb}` failed ({status}): {}",
            words.join(" ")
        )))
    }

    /// Returns the path of `name` in the `data` directory. That directory is removed after a test run that finds no
    /// violation of Pushrail's guarantees.
    fn data_path(&self, name: &str) -> String {
        self.directory.join("data").join(name).display().to_string()
    }
}

/// Returns all events of a cluster, with the hashes of their payloads.
async fn list_event_hashes(client: &Client) -> Result<BTreeMap<String, String>, ClientError> {
    let mut events = BTreeMap::new();
    for tenant in TENANTS {
        let mut request = v1::ListEventsRequest {
            tenant: tenant.to_owned(),
            payloads: true,
            page_size: 1_000,
            consistency: Some(crate::final_state::linearizable()),
            ..Default::default()
        };
        loop {
            let page = client.list_events(request.clone()).await?;
            events.extend(
                page.events
                    .into_iter()
                    .map(|event| (event.event, payload_hash(&event.payload))),
            );
            if page.next_page_token.is_empty() {
                break;
            }
            request.page_token = page.next_page_token;
        }
    }
    Ok(events)
}

/// Parses the output of `cluster resume --dry-run`, and returns how many deliveries a resume would send. The JSON in
/// the output may be surrounded by lines from stderr.
fn parse_delivery_count(printed: &str) -> Option<usize> {
    let json = printed.get(printed.find('{')?..=printed.rfind('}')?)?;
    let preview: serde_json::Value = serde_json::from_str(json).ok()?;
    usize::try_from(preview.get("deliveries")?.as_u64()?).ok()
}

fn inconclusive_error(reason: impl ToString) -> RestoreError {
    RestoreError::Unknown(reason.to_string())
}
