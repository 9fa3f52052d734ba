//! `pushrail cluster restore`: creates the first node of a new cluster from a backup or a stopped node's directory. It
//! contacts no node.

use std::path::PathBuf;

use clap::Args;
use pushrail_api::convert;
use pushrail_api::v1::MemberAddresses;
use pushrail_cli::cluster::parse_member_arg;
use pushrail_cli::error::{CliError, ExitKind};
use pushrail_cli::format::format_disk_bytes;
use pushrail_cli::session::{CommandOutput, Session};
use pushrail_cli::table::{format_pairs, format_table};
use pushrail_core::config::{CredentialsConfig, SecretString};
use pushrail_core::grpc::parse_member;
use pushrail_core::keyring::Keyring;
use pushrail_core::serve::open_files;
use pushrail_core::telemetry::error_chain;
use pushrail_machine::query::{self, ClusterRow};
use pushrail_model::format::NEWEST;
use pushrail_model::time::Timestamp;
use pushrail_raft::directory::inspect::open_state;
use pushrail_raft::directory::restore::ClusterRestore;
use pushrail_raft::error::{RECOVERY_ADVICE, StartError};
use serde_json::json;

use crate::backup::directory::BackupDir;
use crate::backup::encryption::DecryptionKeys;
use crate::backup::generation::{Generation, GenerationId, choose_generation};
use crate::backup::s3::address::S3Address;
use crate::backup::s3::bucket::BucketClient;
use crate::backup::s3::download::GenerationDownload;
use crate::backup::{BackupError, StateSummary};
use crate::commands::backup;

const WITHOUT_LOG: &str = "--without-log applies only to a node's data directory, but --from is a backup";

#[derive(Debug, Args)]
pub(super) struct RestoreArgs {
    /// The backup directory, s3://BUCKET/PREFIX, or the data directory of a stopped node. It is not modified
    #[arg(long, value_name = "DIR|URL")]
    from: PathBuf,
    /// List the generations in S3, newest first, and restore nothing
    #[arg(long, conflicts_with_all = ["data_dir", "member", "generation"])]
    list: bool,
    /// The generation in S3 to restore. The default is the newest complete one
    #[arg(long, value_name = "ID")]
    generation: Option<GenerationId>,
    /// File with the age identity (private key) that decrypts a backup in S3
    #[arg(long, value_name = "PATH", alias = "identity")]
    identity_file: Option<PathBuf>,
    /// The empty data directory of the new cluster's first node
    #[arg(long, value_name = "DIR", required_unless_present = "list")]
    data_dir: Option<PathBuf>,
    /// The new node's ID and the addresses at which others reach it. Add the other nodes later with `pushrail cluster
    /// add`
    #[arg(long, value_name = "NODE=PEER,CLIENT,HTTP", value_parser = parse_member_arg, required_unless_present = "list")]
    member: Option<MemberAddresses>,
    /// File with the key ring that the new nodes will use. You can also set the keys in PUSHRAIL_CREDENTIALS__KEYS
    #[arg(long, value_name = "PATH", env = "PUSHRAIL_CREDENTIALS__KEYS_FILE")]
    keys_file: Option<PathBuf>,
    /// Restore even if encryption keys are missing from the key ring. Credentials and private events that were
    /// encrypted with the missing keys cannot be used
    #[arg(long)]
    without_keys: bool,
    /// Restore from a node whose Raft log is damaged, using only its stored state. The node's most recent writes are
    /// lost
    #[arg(long)]
    without_log: bool,
}

pub(super) async fn run(session: &Session, args: RestoreArgs) -> Result<(), CliError> {
    let bucket = args.open_bucket()?;
    let (Some(data_dir), Some(member)) = (&args.data_dir, &args.member) else {
        return args
            .list_generations(session, &bucket.expect("--list is set, and requires S3"))
            .await;
    };
    let (node, addresses) = parse_member("--member", member.clone())
        .map_err(|status| CliError::from_status(args.describe_action(), &status))?;
    let keys = CredentialsConfig {
        keys_file: args.keys_file.clone(),
        keys: SecretString::new(std::env::var("PUSHRAIL_CREDENTIALS__KEYS").unwrap_or_default()),
    };
    let keyring =
        Keyring::load(&keys).map_err(|error| CliError::usage(args.describe_action(), error_chain(&error)))?;
    if bucket.is_none() && !args.from.is_dir() {
        return Err(CliError::usage(
            args.describe_action(),
            "--from is not a directory",
        ));
    }
    open_files::raise_limit();
    let restore = ClusterRestore::begin(data_dir, node).map_err(|error| args.to_cli_error(error))?;
    let (source, state) = match &bucket {
        Some(bucket) => Box::pin(args.download_generation(session, bucket, &restore, &keyring)).await?,
        None => args.copy_and_verify_state(&restore, &keyring)?,
    };
    let missing = args.missing_keys(&keyring, &state)?;
    let cluster = restore
        .finish_as_new_cluster(source, addresses)
        .await
        .map_err(|error| args.to_cli_error(error))?;
    let cluster = format!("{cluster:032x}");
    let source = format!("{:032x}", source.cluster);
    session.print_output(&CommandOutput {
        text: format_pairs(&[
            ("new cluster", cluster.clone()),
            ("from cluster", source.clone()),
            ("up to", format!("index {}, {}", state.index, state.time)),
            ("credential keys", state.format_key_names()),
        ]),
        json: json!({
            "cluster": cluster,
            "source_cluster": source,
            "node": node.0,
            "term": state.term,
            "index": state.index,
            "time": state.time,
            "credential_keys": state.credential_keys,
            "missing_keys": missing,
        }),
        names: vec![cluster],
    })?;
    if !missing.is_empty() {
        session.warn(&format!(
            "warning: credential keys are missing: {}. Destinations that need these keys receive nothing until \
             you rotate their credentials. Private events that need these keys cannot be delivered",
            missing.join(", ")
        ));
    }
    if args.without_log {
        session.warn(&format!(
            "warning: everything that the cluster accepted after {} is lost",
            state.time
        ));
    }
    session.print_note(&format!(
        "next: start node {node} on {} (set auth.bootstrap_key_file if it requires API keys), add the other nodes \
         with `pushrail cluster add`, then run `pushrail cluster resume`",
        data_dir.display()
    ));
    Ok(())
}

impl RestoreArgs {
    /// Returns a client for `--from`, or `None` if that is a directory. Rejects flags that do not apply to it.
    fn open_bucket(&self) -> Result<Option<BucketClient>, CliError> {
        let address = S3Address::parse("--from", &self.from)
            .map_err(|error| backup::to_cli_error("restore".to_owned(), &error))?;
        let message = match address {
            None if self.list || self.generation.is_some() || self.identity_file.is_some() => {
                "--list, --generation and --identity-file apply only to s3://BUCKET/PREFIX, but --from is a directory"
            }
            None => return Ok(None),
            Some(_) if self.without_log => WITHOUT_LOG,
            Some(address) => {
                let opened = BucketClient::open(address).map(Some);
                return opened.map_err(|error| backup::to_cli_error(self.describe_action(), &error));
            }
        };
        Err(CliError::usage(self.describe_action(), message))
    }

    async fn list_generations(&self, session: &Session, bucket: &BucketClient) -> Result<(), CliError> {
        let listed = bucket.list_generations().await;
        let mut all =
            listed.map_err(|error| backup::to_cli_error(format!("read {}", bucket.address), &error))?;
        all.reverse();
        if all.is_empty() {
            session.print_note(&format!(
                "there are no backups in {}; check the prefix",
                bucket.address
            ));
        }
        let written = |generation: &Generation| {
            let seconds = u64::try_from(generation.written_unix_seconds).unwrap_or_default();
            convert::rfc3339(Timestamp(seconds.saturating_mul(1_000_000)))
        };
        let yes_or_no = |flag: bool| if flag { "yes" } else { "no" }.to_owned();
        let rows = all.iter().map(|generation| {
            vec![
                generation.id.to_string(),
                generation.id.cluster.clone(),
                written(generation),
                format_disk_bytes(generation.bytes),
                yes_or_no(generation.is_encrypted),
                yes_or_no(generation.is_intact()),
            ]
        });
        let objects = all.iter().map(|generation| {
            json!({
                "generation": generation.id.to_string(),
                "cluster": generation.id.cluster,
                "written_at": written(generation),
                "bytes": generation.bytes,
                "encrypted": generation.is_encrypted,
                "complete": generation.is_intact(),
                "incremental": generation.is_incremental,
            })
        });
        let complete = all.iter().filter(|generation| generation.is_intact());
        session.print_output(&CommandOutput {
            text: format_table(
                &[
                    "generation",
                    "cluster",
                    "written",
                    "size",
                    "encrypted",
                    "complete",
                ],
                rows,
            ),
            json: json!({ "generations": Vec::from_iter(objects) }),
            names: complete.map(|generation| generation.id.to_string()).collect(),
        })
    }

    /// Downloads a generation into the new directory, and verifies it there.
    async fn download_generation(
        &self,
        session: &Session,
        bucket: &BucketClient,
        restore: &ClusterRestore,
        keyring: &Keyring,
    ) -> Result<(ClusterRow, StateSummary), CliError> {
        let failed = |error| {
            let failure = backup::to_cli_error(self.describe_action(), &error);
            if matches!(error, BackupError::Damaged(_)) {
                return failure.with_advice("choose another generation with --generation; --list shows them");
            }
            failure
        };
        let identities = self.identity_file.as_deref().map(DecryptionKeys::load);
        let identities = identities.transpose().map_err(failed)?;
        let all = bucket.list_generations().await.map_err(failed)?;
        let generation = choose_generation(&all, self.generation.as_ref()).map_err(failed)?;
        session.print_note(&format!(
            "downloading and verifying generation {} ({})",
            generation.id,
            format_disk_bytes(generation.bytes)
        ));
        let target = restore.state_path();
        let download = GenerationDownload::start(bucket, generation, identities.as_ref(), &target)
            .await
            .map_err(failed)?;
        let manifest = download.fetch_manifest().await.map_err(failed)?;
        self.missing_keys(keyring, &manifest.state)?;
        download.fetch_files(&manifest).await.map_err(failed)?;
        let (source, state) = self.read_state(restore)?;
        manifest.check_state(&state).map_err(failed)?;
        Ok((source, state))
    }

    /// Copies the state into the new directory, and verifies it there.
    fn copy_and_verify_state(
        &self,
        restore: &ClusterRestore,
        keyring: &Keyring,
    ) -> Result<(ClusterRow, StateSummary), CliError> {
        if !BackupDir::exists_at(&self.from) {
            let loaded = if self.without_log {
                restore.load_state_without_log(&self.from)
            } else {
                restore.load_from_stopped_node(&self.from)
            };
            loaded.map_err(|error| self.to_cli_error(error))?;
            return self.read_state(restore);
        }
        if self.without_log {
            return Err(CliError::usage(self.describe_action(), WITHOUT_LOG));
        }
        let failed = |error| backup::to_cli_error(self.describe_action(), &error);
        let (dir, manifest) = BackupDir::open(&self.from).map_err(failed)?;
        // Check for missing encryption keys before copying the files, because the copy can take a long time.
        self.missing_keys(keyring, &manifest.state)?;
        dir.copy_to(&manifest, &restore.state_path()).map_err(failed)?;
        let (source, state) = self.read_state(restore)?;
        manifest.check_state(&state).map_err(failed)?;
        Ok((source, state))
    }

    fn read_state(&self, restore: &ClusterRestore) -> Result<(ClusterRow, StateSummary), CliError> {
        let read = open_state(&restore.state_path())
            .and_then(|view| Ok((query::cluster_identity(&view)?, StateSummary::from_view(&view)?)));
        let message = match read.map_err(|error| self.to_cli_error(error.into()))? {
            (Some(source), state) if state.format <= NEWEST => return Ok((source, state)),
            (Some(_), state) => format!(
                "the data has format {}, but this version of pushrail supports only formats up to {NEWEST}",
                state.format
            ),
            (None, _) => "the data comes from a node that never belonged to a cluster".to_owned(),
        };
        Err(CliError::new(self.describe_action(), message))
    }

    fn missing_keys(&self, keyring: &Keyring, state: &StateSummary) -> Result<Vec<String>, CliError> {
        let missing = keyring.missing_keys(&state.credential_keys);
        if missing.is_empty() || self.without_keys {
            return Ok(missing);
        }
        let message = format!(
            "credential keys are missing (listed as id.fingerprint): {}",
            missing.join(", ")
        );
        let error = CliError::new(self.describe_action(), message).with_exit_kind(ExitKind::Conflict);
        Err(error.with_suggested_command("the same command with a --keys-file that has these keys, or with --without-keys if they are lost"))
    }

    fn to_cli_error(&self, error: StartError) -> CliError {
        // Replace the error's usual advice, which is to recover from the other nodes. That advice does not apply,
        // because a restore is needed only if the other nodes are lost.
        let message = error_chain(&error).replace(
            RECOVERY_ADVICE,
            "restore from another node or a backup, or use --without-log if only the log is damaged",
        );
        let is_refused = matches!(error, StartError::Rejected { .. });
        CliError::new(self.describe_action(), message).with_exit_kind(if is_refused {
            ExitKind::Conflict
        } else {
            ExitKind::Failed
        })
    }

    fn describe_action(&self) -> String {
        format!("restore from {}", self.from.display())
    }
}
