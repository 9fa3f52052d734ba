//! Opens the log. A log that has lost previously synced data is rejected before any of its entries are used.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, RwLock};
use std::time::Duration;

use raft_log::{RaftLog, chunked_wal};

use crate::log::check::{self, LogDamage, LogError};
use crate::log::flush::{FlushHook, Group};
use crate::log::origin::Origin;
use crate::log::seal::{Sealer, Seals};
use crate::log::store::{LogStore, Owner, Shared};
use crate::log::watermark::Watermark;
use crate::supervisor::catch_panic;

pub(super) const MIB: usize = 1024 * 1024;
const CHUNK_RECORDS: usize = 16 * 1024;
/// How long the watermark may be ahead of its copy on disk.
const MARK_SYNC_INTERVAL: Duration = Duration::from_secs(1);

/// Where the log lies and how much memory it may have.
#[derive(Clone)]
pub(crate) struct LogOptions {
    pub(crate) origin: Origin,
    pub(crate) dir: PathBuf,
    pub(crate) watermark: PathBuf,
    pub(crate) seals: PathBuf,
    /// Bytes of one file.
    pub(crate) chunk_bytes: usize,
    /// Records of one file: where entries are small, it is full of these first, and goes the sooner when it is purged.
    pub(crate) chunk_records: usize,
    /// Bytes of entries kept in memory beyond those of the newest file.
    pub(crate) cache_bytes: usize,
    pub(crate) mark_sync_every: Duration,
    pub(crate) after_flush: Option<FlushHook>,
}

impl LogOptions {
    pub(crate) fn new(origin: Origin, dir: PathBuf, watermark: PathBuf, seals: PathBuf) -> Self {
        Self {
            origin,
            dir,
            watermark,
            seals,
            chunk_bytes: 8 * MIB,
            chunk_records: CHUNK_RECORDS,
            cache_bytes: 8 * MIB,
            mark_sync_every: MARK_SYNC_INTERVAL,
            after_flush: None,
        }
    }
}

impl LogStore {
    /// Opens the log in its directory, which must be there; an empty one is a log without entries. Refuses a log
    /// that does not hold what was once on disk.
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
                // Its own wait would delay a lone entry; the grouping is ours.
                flush_batch_wait: Some(Duration::ZERO),
                ..chunked_wal::Config::default()
            },
            log_cache_max_items: Some(options.chunk_records),
            log_cache_capacity: Some(options.cache_bytes),
        };
        let config = Arc::new(config);
        let sealed = watermark.mark().sealed;
        let seals = Seals::open(&options.seals, &options.origin, sealed.chunk)?;
        // Order: before the log is opened, which cuts off what cannot be read at its end.
        let missing = check::check(&config, seals.seals(), &sealed)?;
        let before = check::files_in(&options.dir).map_err(failed)?;
        let log = RaftLog::open(Arc::clone(&config)).map_err(|source| {
            // The log's crate names a place in the whole log, which helps nobody who has files.
            check::locate(&config).map_or_else(|| failed(source), LogError::Damage)
        })?;
        let cut = check::cut_since(&before, &options.dir).map_err(failed)?;
        if cut > 0 {
            tracing::warn!(
                dir = %options.dir.display(),
                bytes = cut,
                "the end of the log was torn before it was flushed, and is cut off; nobody was told that it is there"
            );
        }
        if let Some(lost) = check::lost(&log, &watermark.mark()).map_err(failed)? {
            return Err(match missing {
                Some(path) => LogError::Damage(LogDamage::Missing { path }),
                None => LogError::Lost {
                    dir: options.dir,
                    lost,
                },
            });
        }
        // A process that was killed leaves entries that no flush has reached. From now on the node has them, and says so.
        check::sync_from(&config.wal, &options.dir, sealed.chunk).map_err(failed)?;
        // Order: after the log's own checks, so that one that is refused stays as it was.
        watermark.begin()?;
        let (tasks, received) = std::sync::mpsc::channel();
        let end = check::end_in(&options.dir).map_err(failed)?;
        let group = Group::new(
            watermark,
            Sealer::new(config.wal.clone(), seals, sealed),
            end,
            tasks.clone(),
            options.chunk_bytes as u64,
            options.after_flush,
        );
        let shared = Arc::new(Shared {
            log: RwLock::new(log),
            group: Arc::new(group),
        });
        let beside = Arc::clone(&shared);
        let thread = std::thread::Builder::new()
            .name("log-flush".to_owned())
            .spawn(move || {
                let work = || beside.serve(&received, options.mark_sync_every);
                if let Err(failure) = catch_panic("flushing the log", work) {
                    beside.group.tell_failure(failure);
                }
            })
            .map_err(failed)?;
        Ok(Self {
            owner: Arc::new(Owner {
                shared,
                tasks,
                thread: Mutex::new(Some(thread)),
            }),
        })
    }
}
