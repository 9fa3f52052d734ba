//! Tracks and serves the backups in progress on this node. A backup writes nothing to the log, so it works with every
//! data format.

use std::collections::HashMap;
use std::io;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use pushrail_api::backup::{PIECE_BYTES, checksum};
use pushrail_api::v1;
use pushrail_model::time::Timestamp;
use pushrail_raft::directory::backup::BackupCheckpoint;
use pushrail_raft::state::view::Freshness;
use pushrail_raft::supervisor::propagate_panic;
use tokio::sync::{Semaphore, watch};
use tokio::task::spawn_blocking;
use tokio::time::timeout;

use crate::grpc::maintenance::incremental;
use crate::metrics::BACKUP_TIMESTAMP_SECONDS;
use crate::operations::ApiOperations;
use crate::operations::error::{ApiError, ObjectType};
use crate::telemetry::error_chain;

/// The maximum number of concurrent backups. The limit exists because a backup in progress keeps files on disk that
/// would otherwise be deleted.
const BACKUPS_MAX: usize = 4;
/// A backup is abandoned if it is not read for this long.
const IDLE_MAX: Duration = Duration::from_secs(60);

/// The backups in progress. Cheap to clone.
#[derive(Clone)]
pub(super) struct ActiveBackups {
    open: Arc<Mutex<HashMap<String, OpenBackup>>>,
    permits: Arc<Semaphore>,
}

struct OpenBackup {
    source: Arc<BackupCheckpoint>,
    /// Signals each read of the backup, which resets its idle timeout. Dropping the sender ends the backup.
    reads: watch::Sender<()>,
}

impl ActiveBackups {
    pub(super) fn new() -> Self {
        Self {
            open: Arc::default(),
            permits: Arc::new(Semaphore::new(BACKUPS_MAX)),
        }
    }

    pub(super) async fn start(
        &self,
        operations: &ApiOperations,
        request: v1::StartBackupRequest,
    ) -> Result<v1::StartBackupResponse, ApiError> {
        let permit = Arc::clone(&self.permits)
            .try_acquire_owned()
            // Do not return `Busy`, because the client would then try the next node and have to download all files
            // again.
            .map_err(|_| ApiError::LimitReached {
                resource: "backups at a time".to_owned(),
                limit: BACKUPS_MAX as u64,
            })?;
        let replica = operations.replica().clone();
        // Order: the node catches up with the leader first, so that the backup contains every acknowledged write.
        let source = operations.query(Freshness::Linearizable, move |_| {
            replica.create_backup_checkpoint()
        });
        let source = Arc::new(source.await?.value);
        let files = source
            .files()
            .iter()
            .cloned()
            .map(|(name, bytes)| v1::BackupFile {
                name,
                bytes,
                fingerprint: String::new(),
            });
        let mut started = v1::StartBackupResponse {
            backup: format!("{:032x}", rand::random::<u128>()),
            cluster: format!(
                "{:032x}",
                operations.replica().status().cluster.ok_or(ApiError::NotFormed)?
            ),
            node: operations.replica().node_id().0,
            files: files.collect(),
            state: None,
        };
        if request.incremental {
            let source = Arc::clone(&source);
            let described = spawn_blocking(move || incremental::describe_checkpoint(source.path(), started));
            started = propagate_panic(described.await).ok_or(ApiError::Stopping)??;
        }
        let (reads, mut was_read) = watch::channel(());
        let this = self.clone();
        let id = started.backup.clone();
        self.lock().insert(
            id.clone(),
            OpenBackup {
                source: Arc::clone(&source),
                reads,
            },
        );
        tokio::spawn(async move {
            while let Ok(Ok(())) = timeout(IDLE_MAX, was_read.changed()).await {}
            this.lock().remove(&id);
            // Dropping the backup's source deletes its files, which may block, so use a blocking thread.
            spawn_blocking(move || drop((source, permit)));
        });
        Ok(started)
    }

    pub(super) async fn read(
        &self,
        request: v1::ReadBackupRequest,
    ) -> Result<v1::ReadBackupResponse, ApiError> {
        let not_found = ApiError::NotFound {
            object_type: ObjectType::Backup,
            id: request.backup.clone(),
        };
        let source = self.lock().get(&request.backup).map(|open| {
            open.reads.send_replace(());
            Arc::clone(&open.source)
        });
        let Some(source) = source else {
            return Err(not_found);
        };
        let read = move || match source.read(&request.file, request.offset, PIECE_BYTES) {
            Ok(Some(mut data)) => {
                let checksum = checksum(&data);
                if checksum == request.known_checksum {
                    data.clear();
                }
                Ok(v1::ReadBackupResponse {
                    data: data.into(),
                    checksum,
                })
            }
            Ok(None) => Err(ApiError::invalid(
                "file",
                format!("`{}` is not a file of this backup", request.file),
            )),
            // The backup's files are gone. This happens when a payload is erased, because erasing deletes all earlier
            // RocksDB checkpoints, including this backup's.
            Err(error) if error.kind() == io::ErrorKind::NotFound => Err(not_found),
            Err(error) => Err(ApiError::Unreadable {
                reason: error_chain(&error),
            }),
        };
        propagate_panic(spawn_blocking(read).await).ok_or(ApiError::Stopping)?
    }

    /// Ends a backup. If the caller reports that it has stored the backup, this also updates the backup metric. The
    /// metric is updated even for an unknown backup id, because the backup may have timed out on this node while the
    /// caller was verifying its copy.
    pub(super) fn finish(&self, request: &v1::FinishBackupRequest, now: Timestamp) {
        self.lock().remove(&request.backup);
        if request.stored {
            metrics::gauge!(BACKUP_TIMESTAMP_SECONDS).set(Duration::from_micros(now.0));
        }
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, OpenBackup>> {
        self.open.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
