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
use crate::history::{NotRestored, RESTORED_NODE, Restored};
use crate::node::Surroundings;
use crate::plan::TENANTS;
use crate::ports::Port;
use crate::process::{Outlives, Process, tail};
use crate::recorder::hash;

/// The timeout for a command, and for the start of the restored node.
const WITHIN: Duration = Duration::from_secs(120);
/// How long the restored node keeps running after its data has been read, to catch any request that it wrongly sends.
/// The wait is needed because a new leader assigns shards only after earlier leases have expired.
const WATCHED_FOR: Duration = Duration::from_secs(4);

/// A backup directory and the node that is restored from it.
pub(crate) struct Drill<'a> {
    program: &'a Path,
    around: &'a Surroundings,
    directory: PathBuf,
}

impl<'a> Drill<'a> {
    pub(crate) fn new(program: &'a Path, around: &'a Surroundings) -> Self {
        let directory = around.directory.join("restored");
        Self {
            program,
            around,
            directory,
        }
    }

    /// Creates or updates the backup through the node at this address.
    pub(crate) async fn back_up(&self, server: &str) -> Result<(), NotRestored> {
        fs::create_dir_all(self.directory.join("data")).map_err(unknown)?;
        let args = ["--server", server, "--to", &self.path("backup")];
        self.command("backup", &args).await.map(drop)
    }

    /// Restores the backup, runs the restored node for a while, and returns its contents.
    pub(crate) async fn restore(&self) -> Result<Restored, NotRestored> {
        let ports = [(); 3].map(|()| Port::reserve());
        let [peer, client, http] = ports.each_ref().map(|port| port.address().to_string());
        let (data, member) = (self.path("node"), format!("1={peer},{client},{http}"));
        match fs::remove_dir_all(&data) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(unknown(error)),
            Ok(()) | Err(_) => {}
        }
        let args = [
            "--from",
            &self.path("backup"),
            "--data-dir",
            &data,
            "--member",
            &member,
        ];
        self.command("restore", &args).await?;

        let args = [
            "serve".to_owned(),
            "--node-id=1".to_owned(),
            format!("--data-dir={data}"),
            format!("--peer-listen={peer}"),
            format!("--listen={client}"),
            format!("--http-listen={http}"),
        ];
        let log = self.directory.join("log");
        let node = Process::spawn_in(
            &self.around.settings,
            self.program,
            &args,
            Outlives::Nothing,
            &log,
        );
        let mut node = node.map_err(unknown)?;
        self.around.network.is(RESTORED_NODE, node.pid());
        let found = self.read(&client).await;
        sleep(WATCHED_FOR).await;
        match node.ended() {
            Some(status) => Err(NotRestored::Failed(format!(
                "the restored node exited ({status}): {}",
                tail(&log, 1)
            ))),
            None => found,
        }
    }

    async fn read(&self, server: &str) -> Result<Restored, NotRestored> {
        let client = Client::with_options([server.to_owned()], ClientOptions::default()).map_err(unknown)?;
        let events = poll(WITHIN, || async {
            events(&client).await.map_err(|error| error.to_string())
        });
        let events = events.await.map_err(unknown)?;
        let preview = self
            .command("resume", &["--dry-run", "--server", server])
            .await
            .map_err(unknown)?;
        let waiting = deliveries(&preview)
            .ok_or_else(|| unknown(format!("unexpected `cluster resume` output: {preview}")))?;
        Ok(Restored { events, waiting })
    }

    /// Runs `pushrail cluster VERB`, and returns what it printed.
    async fn command(&self, verb: &str, args: &[&str]) -> Result<String, NotRestored> {
        let log = self.directory.join(format!("{verb}.log"));
        fs::write(&log, "").map_err(unknown)?;
        let args = [&["cluster", verb], args, &["--output=json"]].concat();
        let args: Vec<String> = args.into_iter().map(str::to_owned).collect();
        let mut process = Process::spawn(self.program, &args, Outlives::Nothing, &log).map_err(unknown)?;
        let late = |_| unknown(format!("`cluster {verb}` did not finish within {WITHIN:?}"));
        let status = process.end(WITHIN).await.map_err(late)?;
        let printed = fs::read_to_string(&log).map_err(unknown)?;
        if status.success() {
            return Ok(printed);
        }
        let words: Vec<&str> = printed.split_whitespace().collect();
        Err(NotRestored::Failed(format!(
            "`cluster {verb}` failed ({status}): {}",
            words.join(" ")
        )))
    }

    /// Returns the path of `name` in the `data` directory. That directory is removed after a test run that finds no
    /// violation of Pushrail's guarantees.
    fn path(&self, name: &str) -> String {
        self.directory.join("data").join(name).display().to_string()
    }
}

/// Returns all events of a cluster, with the hashes of their payloads.
async fn events(client: &Client) -> Result<BTreeMap<String, String>, ClientError> {
    let mut events = BTreeMap::new();
    for tenant in TENANTS {
        let mut request = v1::ListEventsRequest {
            tenant: tenant.to_owned(),
            payloads: true,
            page_size: 1_000,
            consistency: Some(crate::gather::linearizable()),
            ..Default::default()
        };
        loop {
            let page = client.list_events(request.clone()).await?;
            events.extend(
                page.events
                    .into_iter()
                    .map(|event| (event.event, hash(&event.payload))),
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
fn deliveries(printed: &str) -> Option<usize> {
    let json = printed.get(printed.find('{')?..=printed.rfind('}')?)?;
    let preview: serde_json::Value = serde_json::from_str(json).ok()?;
    usize::try_from(preview.get("deliveries")?.as_u64()?).ok()
}

fn unknown(why: impl ToString) -> NotRestored {
    NotRestored::Unknown(why.to_string())
}
