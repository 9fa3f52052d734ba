//! `pushrail cluster backup`: copies the state of a running cluster into a local directory and verifies the copy. A
//! backup to S3 does the same in a temporary directory, and then uploads it, unless it is incremental.

use std::path::{Path, PathBuf};
use std::time::Duration;

use clap::Args;
use pushrail_api::Client;
use pushrail_api::v1::{FinishBackupRequest, StartBackupRequest, StartBackupResponse};
use pushrail_cli::error::{CliError, ExitKind};
use pushrail_cli::format::format_disk_bytes;
use pushrail_cli::session::{CommandOutput, ErrorContext as _, Session};
use pushrail_cli::table::format_pairs;
use pushrail_core::serve::open_files;
use pushrail_core::telemetry::error_chain;
use pushrail_raft::supervisor::propagate_panic;
use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};

use crate::backup::directory::BackupDir;
use crate::backup::encryption::RecipientPublicKeys;
use crate::backup::fetch::fetch_files;
use crate::backup::generation::{Generation, GenerationId, check_unencrypted_allowed, preferred_node};
use crate::backup::s3::address::S3Address;
use crate::backup::s3::bucket::BucketClient;
use crate::backup::s3::incremental::IncrementalUpload;
use crate::backup::s3::prune::prune_old_generations;
use crate::backup::s3::upload::upload;
use crate::backup::scratch::ScratchDir;
use crate::backup::{BackupError, Manifest, StoredBackup, VERSION};

/// The timeout of each API call of a backup. It is long because the first call waits for the node to flush its state to
/// disk.
const CALL_TIMEOUT: Duration = Duration::from_secs(30);
/// The same timeout for an incremental backup, whose first call also inspects each file of a state that may be huge.
const INCREMENTAL_CALL_TIMEOUT: Duration = Duration::from_secs(5 * 60);

#[derive(Debug, Args)]
pub(super) struct BackupArgs {
    /// Directory for the backup, or s3://BUCKET/PREFIX. A directory must be new, be empty, or contain an earlier backup
    /// of this cluster, which is replaced by downloading only changed files. In S3, each backup is a new generation
    #[arg(long, value_name = "DIR|URL")]
    to: PathBuf,
    /// How many generations of this cluster to keep in S3. Older ones are deleted after a successful backup. Without
    /// this flag, all are kept
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=1000))]
    keep: Option<u16>,
    /// Upload only the files that are not in S3 yet, without a local copy. Generations then share objects, and their
    /// rows are verified only by a restore
    #[arg(long)]
    incremental: bool,
    /// Encrypt the backup in S3 to this age recipient (public key). Repeat the flag for more recipients
    #[arg(long, value_name = "KEY")]
    recipient: Vec<String>,
    /// Encrypt the backup in S3 to the age recipients in this file, one per line
    #[arg(long, value_name = "PATH")]
    recipients_file: Option<PathBuf>,
}

pub(super) async fn run(session: &Session, args: BackupArgs) -> Result<(), CliError> {
    let address =
        S3Address::parse("--to", &args.to).map_err(|error| to_cli_error("back up".to_owned(), &error))?;
    let action = format!("back up to {}", args.to.display());
    if let Some(address) = address {
        return back_up_to_bucket(session, &args, address, &action).await;
    }
    if args.keep.is_some() || !args.recipient.is_empty() || args.recipients_file.is_some() {
        return Err(CliError::usage(
            action,
            "--keep, --recipient and --recipients-file apply only to s3://BUCKET/PREFIX, but --to is a directory",
        ));
    }
    if args.incremental {
        return Err(CliError::usage(
            action,
            "--incremental applies only to s3://BUCKET/PREFIX; a backup to a directory always reuses unchanged files",
        ));
    }
    let (client, started) = start_backup(session, &action).await?;
    let stored = store_backup(&client, &started, &args.to).await;
    finish_backup(&session.client, started, stored.is_ok()).await;
    let (stored, _) = stored.map_err(|error| to_cli_error(action, &error))?;
    stored.print_summary(session, &args, None)
}

async fn back_up_to_bucket(
    session: &Session,
    args: &BackupArgs,
    address: S3Address,
    action: &str,
) -> Result<(), CliError> {
    let fail = |error| to_cli_error(action.to_owned(), &error);
    let recipients =
        RecipientPublicKeys::load(&args.recipient, args.recipients_file.as_deref()).map_err(fail)?;
    let bucket = BucketClient::open(address).map_err(fail)?;
    // Order: list the generations first. This finds wrong settings before any data is copied, and ensures that the new
    // generation has more recent data than all generations with a lower number.
    let earlier = bucket.list_generations().await.map_err(fail)?;
    if recipients.is_none() {
        check_unencrypted_allowed(&earlier).map_err(fail)?;
    }
    // Systemd and Kubernetes stop a job with this signal. Its default action would leave the unencrypted copy behind.
    let mut terminate = signal(SignalKind::terminate())
        .map_err(|error| CliError::new("listen for signals", error.to_string()))?;
    let (client, started) = if args.incremental {
        Box::pin(start_incremental_backup(session, &earlier, action)).await?
    } else {
        start_backup(session, action).await?
    };
    let id = GenerationId::next_after(&earlier, &started.cluster);
    let copy_and_upload = async {
        if args.incremental {
            session.print_note(&format!(
                "uploading the new files of node {} as generation {id}",
                started.node
            ));
            let upload = IncrementalUpload {
                client: &client,
                started: &started,
                bucket: &bucket,
                id: &id,
                recipients: recipients.as_ref(),
            };
            return Box::pin(upload.run()).await;
        }
        let sizes = || started.files.iter().map(|file| file.bytes);
        // One file at a time also exists in encrypted form.
        let scratch = ScratchDir::create(sizes().sum::<u64>() + sizes().max().unwrap_or_default())?;
        let (stored, dir) = store_backup(&client, &started, &scratch.path()).await?;
        session.print_note(&format!("uploading generation {id}"));
        upload(&bucket, &id, &dir, &stored.manifest, recipients.as_ref()).await?;
        Ok::<_, BackupError>(stored)
    };
    let stored = tokio::select! {
        stored = Box::pin(copy_and_upload) => stored.map_err(fail),
        _ = terminate.recv() => Err(CliError::new(action, "the command was terminated")),
    };
    finish_backup(&client, started, stored.is_ok()).await;
    stored?.print_summary(session, args, Some(&id))?;
    let pruned = prune_old_generations(&bucket, &id, args.keep.map_or(usize::MAX, usize::from)).await;
    let deleted = pruned.map_err(|error| {
        let message = format!("the new backup is complete, but {}", error_chain(&error));
        CliError::new("delete old generations", message).with_exit_kind(ExitKind::PartialSuccess)
    })?;
    for id in deleted {
        session.print_note(&format!("deleted generation {id}"));
    }
    Ok(())
}

async fn start_backup(session: &Session, action: &str) -> Result<(Client, StartBackupResponse), CliError> {
    open_files::raise_limit();
    let client = session.client.waiting(CALL_TIMEOUT);
    let started = client
        .start_backup(StartBackupRequest::default())
        .await
        .with_action(|| action.to_owned())?;
    let bytes: u64 = started.files.iter().map(|file| file.bytes).sum();
    session.print_note(&format!(
        "copying and verifying {} from node {}",
        format_disk_bytes(bytes),
        started.node
    ));
    Ok((client, started))
}

/// Starts a backup on the node whose files are in the bucket already, or on another node if that one is unavailable.
async fn start_incremental_backup(
    session: &Session,
    earlier: &[Generation],
    action: &str,
) -> Result<(Client, StartBackupResponse), CliError> {
    let request = StartBackupRequest { incremental: true };
    let client = session.client.waiting(INCREMENTAL_CALL_TIMEOUT);
    let started = client
        .start_backup(request)
        .await
        .with_action(|| action.to_owned())?;
    let Some(node) = preferred_node(earlier, &started.cluster).filter(|node| *node != started.node) else {
        return Ok((client, started));
    };
    // The role `backup` cannot look up a node's address, so try each address in turn.
    finish_backup(&client, started, false).await;
    for other in client.others() {
        match other.start_backup(request).await {
            Ok(started) if started.node == node => return Ok((other, started)),
            Ok(started) => finish_backup(&other, started, false).await,
            Err(_) => {}
        }
    }
    let started = client
        .start_backup(request)
        .await
        .with_action(|| action.to_owned())?;
    if started.node != node {
        session.warn(&format!(
            "warning: node {node} served the previous backup, but is unavailable or not in --server. Node {} has \
             different files, so this backup may upload all data",
            started.node
        ));
    }
    Ok((client, started))
}

async fn finish_backup(client: &Client, started: StartBackupResponse, stored: bool) {
    let request = FinishBackupRequest {
        backup: started.backup,
        stored,
    };
    // Ignore errors. If this call fails, the node still deletes its temporary backup files after a minute.
    client.finish_backup(request).await.ok();
}

async fn store_backup(
    client: &Client,
    started: &StartBackupResponse,
    to: &Path,
) -> Result<(StoredBackup, BackupDir), BackupError> {
    let dir = BackupDir::create(to, &started.cluster)?;
    let (files, fetched_bytes) = fetch_files(client, started, &dir).await?;
    // Verify the files on a blocking thread, so that this thread keeps responding to the connection's keepalive pings.
    let reading = tokio::task::spawn_blocking(move || (dir.scan_and_summarize(&files), dir, files));
    let (state, dir, files) = propagate_panic(reading.await).expect("the runtime outlives the command");
    let manifest = Manifest {
        version: VERSION,
        cluster: started.cluster.clone(),
        node: started.node,
        state: state?,
        files,
    };
    dir.commit_manifest_and_prune(&manifest)?;
    Ok((
        StoredBackup {
            manifest,
            fetched_bytes,
        },
        dir,
    ))
}

impl StoredBackup {
    fn print_summary(
        &self,
        session: &Session,
        args: &BackupArgs,
        generation: Option<&GenerationId>,
    ) -> Result<(), CliError> {
        let manifest = &self.manifest;
        let state = &self.manifest.state;
        let bytes: u64 = manifest.files.iter().map(|file| file.bytes).sum();
        let mut lines = vec![
            ("cluster", manifest.cluster.clone()),
            (
                if args.incremental {
                    "up to"
                } else {
                    "verified up to"
                },
                format!("index {}, {}", state.index, state.time),
            ),
            ("data format", state.format.to_string()),
            (
                "size",
                format!(
                    "{}, {} downloaded",
                    format_disk_bytes(bytes),
                    format_disk_bytes(self.fetched_bytes)
                ),
            ),
            ("credential keys", state.format_key_names()),
        ];
        let mut json = json!({
            "cluster": manifest.cluster,
            "node": manifest.node,
            "index": state.index,
            "format": state.format,
            "time": state.time,
            "digest": state.digest,
            "credential_keys": state.credential_keys,
            "files": manifest.files.len(),
            "bytes": bytes,
            "fetched_bytes": self.fetched_bytes,
        });
        if let Some(id) = generation {
            let is_encrypted = !args.recipient.is_empty() || args.recipients_file.is_some();
            lines.push(("generation", id.to_string()));
            lines.push(("encrypted", if is_encrypted { "yes" } else { "no" }.to_owned()));
            json["generation"] = id.to_string().into();
            json["encrypted"] = is_encrypted.into();
            json["incremental"] = args.incremental.into();
        }
        session.print_output(&CommandOutput {
            text: format_pairs(&lines),
            json,
            names: vec![generation.map_or_else(|| args.to.display().to_string(), ToString::to_string)],
        })?;
        if !state.credential_keys.is_empty() {
            session.print_note(
                "keep a copy of the key ring (credentials.keys_file, or secrets/credential-keys on a single node): a \
                 restore needs it to decrypt credentials, and it is not in the backup",
            );
        }
        Ok(())
    }
}

/// Converts a backup error to a `CliError` with the appropriate exit code.
pub(super) fn to_cli_error(action: String, error: &BackupError) -> CliError {
    match error {
        BackupError::Call(error) => match CliError::from_client_error(action, error) {
            // "Not found" means that the node has restarted or cancelled the backup. Report it as "unavailable".
            lost if lost.exit_kind() == ExitKind::NotFound => lost.with_exit_kind(ExitKind::Unavailable),
            other => other,
        },
        BackupError::UnusableDirectory(reason) => {
            CliError::new(action, reason).with_exit_kind(ExitKind::Conflict)
        }
        BackupError::Invalid(reason) => CliError::usage(action, reason),
        BackupError::Missing(reason) => CliError::new(action, reason).with_exit_kind(ExitKind::NotFound),
        BackupError::Denied(reason) => CliError::new(action, reason).with_exit_kind(ExitKind::NotAllowed),
        BackupError::Store(reason) => CliError::new(action, reason).with_exit_kind(ExitKind::Unavailable),
        BackupError::Io { .. } | BackupError::Damaged(_) | BackupError::State(_) => {
            CliError::new(action, error_chain(error))
        }
    }
}
