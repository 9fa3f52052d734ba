//! Opens the log. A log that has lost previously synced data is rejected before any of its entries are used.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

use raft_log::{RaftLog, chunked_wal};

use crate::log::check::{self, LogDamage, LogError};
use crate::log::flush::{FlushHook, GroupCommit};
use crate::log::origin::LogOrigin;
use crate::log::seal::{ChecksumFile, LogChecksummer};
use crate::log::store::{FlushThreadGuard, LogStore, SharedLog};
use crate::log::watermark::Watermark;
use crate::supervisor::catch_panic;

pub(super) const MIB: usize = 1024 * 1024;
const CHUNK_RECORDS: usize = 16 * 1024;
/// The maximum time between syncs of the watermark.
const WATERMARK_SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// The log's paths, file sizes and memory limit.
#[derive(Clone)]
pub(crate) struct LogOptions {
    pub(crate) origin: LogOrigin,
    pub(crate) dir: PathBuf,
    pub(crate) watermark: PathBuf,
    pub(crate) seals: PathBuf,
    /// The maximum size of one file.
    pub(crate) chunk_bytes: usize,
    /// The maximum number of records in one file. A file of small entries reaches this limit before the size limit, so
    /// the file is closed sooner and can be purged sooner.
    pub(crate) chunk_records: usize,
    /// The size of the entry cache. The entries of the newest file always stay in the cache, even if it then
    /// exceeds this size.
    pub(crate) cache_bytes: usize,
    pub(crate) watermark_sync_interval: Duration,
    pub(crate) after_flush: Option<FlushHook>,
}

impl LogOptions {
    pub(crate) fn new(origin: LogOrigin, dir: PathBuf, watermark: PathBuf, seals: PathBuf) -> Self {
        Self {
            origin,
            dir,
            watermark,
            seals,
            chunk_bytes: 8 * MIB,
            chunk_records: CHUNK_RECORDS,
            cache_bytes: 8 * MIB,
            watermark_sync_interval: WATERMARK_SYNC_INTERVAL,
            after_flush: None,
        }
    }
}

impl LogStore {
    /// Opens the log in an existing directory. An empty directory is an empty log. Fails if the log has lost data that
    /// was synced.
    pub(crate) fn open(options: LogOptions) -> Result<Self, LogError> {
        let watermark = Watermark::open(&options.watermark, &options.origin)?;
        let failed = |source| LogError::Io {
            dir: options.dir.clone(),
            source,
        };
        let config = raft_log::Config {
            wal: chunked_wal::Config {
                dir: options.dir.to_string_lossy().into_owned(),
                read_buffer_size: Some(MIB),
                chunk_max_records: Some(options.chunk_records),
                chunk_max_size: Some(options.chunk_bytes),
                truncate_incomplete_record: Some(true),
                // Disable the flush delay of `raft-log`, which would slow down a single entry. `flush.rs` implements
                // group commit instead.
                flush_batch_wait: Some(Duration::ZERO),
                ..chunked_wal::Config::default()
            },
            log_cache_max_items: Some(options.chunk_records),
            log_cache_capacity: Some(options.cache_bytes),
        };
        let config = Arc::new(config);
        let sealed = watermark.position().sealed;
        let seals = ChecksumFile::open(&options.seals, &options.origin, sealed.chunk)?;
        // Order: check before opening the log, because opening truncates unreadable data at its end.
        let missing = check::verify_log_files(&config, seals.checksums(), &sealed)?;
        let before = check::list_log_files(&options.dir).map_err(failed)?;
        let log = RaftLog::open(Arc::clone(&config)).map_err(|source| {
            // `raft-log` reports an offset in the whole log, but an operator needs a file and an offset in it.
            check::locate_damage(&config).map_or_else(|| failed(source), LogError::Damage)
        })?;
        let truncated = check::truncated_bytes(&before, &options.dir).map_err(failed)?;
        if truncated > 0 {
            tracing::warn!(
                dir = %options.dir.display(),
                bytes = truncated,
                "truncated an incomplete write at the end of the log; it was never acknowledged"
            );
        }
        if let Some(lost) = check::describe_lost_data(&log, &watermark.position()).map_err(failed)? {
            return Err(match missing {
                Some(path) => LogError::Damage(LogDamage::Missing { path }),
                None => LogError::Lost {
                    dir: options.dir,
                    lost,
                },
            });
        }
        // A killed process may leave unsynced entries. The node will now report them as stored, so sync them first.
        check::sync_files_from(&config.wal, &options.dir, sealed.chunk).map_err(failed)?;
        // Order: update the watermark after the checks, so that it stays unchanged if the log is rejected.
        watermark.stamp_with_current_boot()?;
        let (tasks, received) = std::sync::mpsc::channel();
        let end = check::log_end_offset(&options.dir).map_err(failed)?;
        let group = GroupCommit::new(
            watermark,
            LogChecksummer::new(config.wal.clone(), seals, sealed),
            end,
            tasks.clone(),
            options.chunk_bytes as u64,
            options.after_flush,
        );
        let shared = Arc::new(SharedLog {
            log: RwLock::new(log),
            group: Arc::new(group),
            last_size: Mutex::default(),
            abandoned_before: 0.into(),
        });
        let for_thread = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("log-flush".to_owned())
            .spawn(move || {
                let work = || for_thread.run_flush_thread(&received, options.watermark_sync_interval);
                if let Err(failure) = catch_panic("flushing the log", work) {
                    for_thread.group.report_failure(failure);
                }
            })
            .map_err(failed)?;
        Ok(Self {
            owner: Arc::new(FlushThreadGuard {
                shared,
                tasks,
                thread: Mutex::new(Some(thread)),
            }),
        })
    }
}
