//! `pushrail cluster backup`: copies the state of a running cluster into a local directory and verifies the copy.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use pushrail_api::Client;
use pushrail_api::v1::{FinishBackupRequest, StartBackupRequest, StartBackupResponse};
use pushrail_cli::error::{CliError, Exit};
use pushrail_cli::format::disk_bytes;
use pushrail_cli::session::{Output, Session, Trying as _};
use pushrail_cli::table::pairs;
use pushrail_core::serve::open_files;
use pushrail_core::telemetry::chain;
use pushrail_raft::supervisor::joined;
use serde_json::json;

use crate::backup::directory::BackupDir;
use crate::backup::fetch::fetch;
use crate::backup::{BackupError, Manifest, VERSION};

/// The timeout of each API call of a backup. It is long because the first call waits for the node to flush its state to
/// disk.
const ANSWER_WITHIN: Duration = Duration::from_secs(30);

#[derive(Debug, Args)]
pub(super) struct Backup {
    /// Directory for the backup. It must be new, be empty, or contain an earlier backup of this cluster. An earlier
    /// backup is replaced, and only changed files are downloaded
    #[arg(long, value_name = "DIR")]
    to: PathBuf,
}

pub(super) async fn run(session: &Session, args: Backup) -> Result<(), CliError> {
    let tried = || format!("back up to {}", args.to.display());
    open_files::raise_limit();
    let client = session.client.waiting(ANSWER_WITHIN);
    let started = client.start_backup(StartBackupRequest {}).await.trying(tried)?;
    let bytes: u64 = started.files.iter().map(|file| file.bytes).sum();
    session.note(&format!(
        "copying and verifying {} from node {}",
        disk_bytes(bytes),
        started.node
    ));
    let stored = store(&client, &started, &args.to).await;
    let finish = FinishBackupRequest {
        backup: started.backup,
        stored: stored.is_ok(),
    };
    // Ignore errors. If this call fails, the node still deletes its temporary backup files after a minute.
    session.client.finish_backup(finish).await.ok();
    let (manifest, fetched_bytes) = stored.map_err(|error| failed(tried(), &error))?;
    let state = &manifest.state;
    session.show(&Output {
        text: pairs(&[
            ("cluster", manifest.cluster.clone()),
            ("verified up to", format!("index {}, {}", state.index, state.time)),
            ("data format", state.format.to_string()),
            (
                "size",
                format!("{}, {} downloaded", disk_bytes(bytes), disk_bytes(fetched_bytes)),
            ),
            ("credential keys", state.keys_text()),
        ]),
        json: json!({
            "cluster": manifest.cluster,
            "node": manifest.node,
            "index": state.index,
            "format": state.format,
            "time": state.time,
            "digest": state.digest,
            "credential_keys": state.credential_keys,
            "files": manifest.files.len(),
            "bytes": bytes,
            "fetched_bytes": fetched_bytes,
        }),
        names: vec![args.to.display().to_string()],
    })?;
    if !state.credential_keys.is_empty() {
        session.note(
            "keep a copy of this backup's credential keys, which are in credentials.keys_file: a restore needs \
             them to decrypt credentials, and they are not in the backup",
        );
    }
    Ok(())
}

async fn store(
    client: &Client,
    started: &StartBackupResponse,
    to: &Path,
) -> Result<(Manifest, u64), BackupError> {
    let dir = BackupDir::create(to, &started.cluster)?;
    let (files, fetched_bytes) = fetch(client, started, &dir).await?;
    // Verify the files on a blocking thread, so that this thread keeps responding to the connection's keepalive pings.
    let reading = tokio::task::spawn_blocking(move || (dir.read_through(&files), dir, files));
    let (state, dir, files) = joined(reading.await).expect("the runtime outlives the command");
    let manifest = Manifest {
        version: VERSION,
        cluster: started.cluster.clone(),
        node: started.node,
        state: state?,
        files,
    };
    dir.commit(&manifest)?;
    Ok((manifest, fetched_bytes))
}

/// Converts a backup error to a `CliError` with the appropriate exit code.
pub(super) fn failed(tried: String, error: &BackupError) -> CliError {
    match error {
        BackupError::Call(error) => match CliError::of(tried, error) {
            // A "not found" error means that the node that started the backup is gone, and that another node responded
            // instead. Report it as "unavailable".
            lost if lost.exit() == Exit::NotFound => lost.exiting(Exit::Unavailable),
            other => other,
        },
        BackupError::Refused(why) => CliError::failed(tried, why).exiting(Exit::Conflict),
        BackupError::Io { .. } | BackupError::Damaged(_) | BackupError::State(_) => {
            CliError::failed(tried, chain(error))
        }
    }
}
