//! Maps tables to column families, and tunes each family.
//!
//! Tables are grouped into families by the lifetime of their rows. Within a family, a one-byte key prefix identifies
//! the table. The prefixes are stored on disk, so they must never change.

use std::borrow::Cow;

use pushrail_machine::store::Table;
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, ColumnFamilyDescriptor, DBCompressionType, LogLevel,
    LruCacheOptions, Options, WriteBufferManager,
};
use rustix::process::{Resource, getrlimit};

use crate::era::Era;

/// The number of levels in a column family, which is RocksDB's default.
pub(crate) const LEVELS: usize = 7;
const MIB: usize = 1024 * 1024;
/// The minimum size of one shard of the block cache.
const CACHE_SHARD_BYTES: usize = 16 * MIB;
/// The most table and blob files that a database keeps open. It reopens the others when it reads them.
const OPEN_FILES_MAX: i32 = 1024;
/// The same for a process that may open at least `MANY_FILES`. Sealing an era reads all of its blob files in turn, and
/// a day has about 3,000.
const OPEN_FILES_MAX_OF_MANY: i32 = 4096;
const MANY_FILES: u64 = 32 * 1024;
/// The lowest limit on open files that RocksDB accepts.
const OPEN_FILES_MIN: i32 = 20;
/// The minimum size of a value that is stored in a blob file instead of a table file. A 1 KiB payload exceeds this size
/// even when compressed, so compactions of table files do not have to copy such payloads.
pub(crate) const BLOB_BYTES_MIN: u64 = 512;
/// The same for an era. It can be lower, because the values stay in blob files for only a day.
const ERA_BLOB_BYTES_MIN: u64 = 192;

/// RocksDB's limits on memory and file sizes.
#[derive(Clone, Copy, Debug)]
pub struct RocksOptions {
    /// The total size of all memtables, in bytes. Writers stall if flushing cannot keep up.
    pub memtable_bytes: usize,
    /// The size of the cache for uncompressed blocks, indexes and filters, in bytes.
    pub cache_bytes: usize,
    /// The size of a full table or blob file. The sizes of levels and compactions are multiples of it.
    pub file_bytes: u64,
}

impl RocksOptions {
    /// Divides `bytes` of memory between the memtables and the cache. A store with very little memory also gets small
    /// files, so that it behaves like a large store on a small disk.
    pub fn with_memory(bytes: usize) -> Self {
        let memtable_bytes = (bytes / 8 * 3).min(192 * MIB);
        Self {
            memtable_bytes,
            cache_bytes: bytes - memtable_bytes,
            file_bytes: if bytes < 32 * MIB { bytes / 32 } else { 64 * MIB } as u64,
        }
    }
}

impl Default for RocksOptions {
    fn default() -> Self {
        Self::with_memory(128 * MIB)
    }
}

/// A column family, which groups tables whose rows have a similar lifetime.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum TableFamily {
    /// Configuration: few rows, which are rarely written.
    Config,
    /// Rows that are written and deleted with every delivery. Most tombstones are created here.
    Queue,
    /// The events from before the first era. Large values are stored in blob files.
    Events,
    /// The attempt log, which is appended to and deleted by day.
    Attempts,
    /// The events and deliveries of one era.
    Era(Era),
}

impl TableFamily {
    /// Returns the families of a store with these eras, in order.
    pub(crate) fn all(eras: &[Era]) -> impl Iterator<Item = Self> {
        let original = [Self::Config, Self::Queue, Self::Events, Self::Attempts];
        original.into_iter().chain(eras.iter().copied().map(Self::Era))
    }

    /// Returns the name under which the family is stored.
    pub fn name(self) -> Cow<'static, str> {
        match self {
            Self::Config => "config".into(),
            Self::Queue => "queue".into(),
            Self::Events => "events".into(),
            Self::Attempts => "attempts".into(),
            Self::Era(Era { first_index, day }) => format!("era-{day}-{first_index}").into(),
        }
    }

    pub(crate) fn from_name(name: &str) -> Option<Self> {
        let Some(numbers) = name.strip_prefix("era-") else {
            return Self::all(&[]).find(|family| family.name() == name);
        };
        let (day, first_index) = numbers.split_once('-')?;
        Some(Self::Era(Era {
            first_index: first_index.parse().ok()?,
            day: day.parse().ok()?,
        }))
    }

    /// Returns the era, if this family is one.
    pub fn era(self) -> Option<Era> {
        if let Self::Era(era) = self {
            Some(era)
        } else {
            None
        }
    }
}

/// The key prefix of the store's metadata rows in [`TableFamily::Config`], such as the applied index and the
/// membership.
pub(crate) const META: u8 = 0;
/// The key prefix of the markers of erased ranges in [`TableFamily::Config`].
pub(crate) const ERASED: u8 = 254;

/// Returns a table's original column family and its key prefix.
pub(crate) fn family_and_prefix(table: Table) -> (TableFamily, u8) {
    match table {
        Table::Meta => (TableFamily::Config, 1),
        Table::Tenants => (TableFamily::Config, 2),
        Table::TenantNames => (TableFamily::Config, 3),
        Table::Destinations => (TableFamily::Config, 4),
        Table::DestinationNames => (TableFamily::Config, 5),
        Table::Routes => (TableFamily::Config, 6),
        Table::Assignment => (TableFamily::Config, 7),
        Table::Replays => (TableFamily::Config, 8),
        Table::Sessions => (TableFamily::Queue, 9),
        Table::SessionBatches => (TableFamily::Queue, 10),
        Table::Idempotency => (TableFamily::Queue, 11),
        Table::IdempotencyExpiry => (TableFamily::Queue, 12),
        Table::Events => (TableFamily::Events, 13),
        Table::Deliveries => (TableFamily::Queue, 14),
        Table::Due => (TableFamily::Queue, 15),
        Table::DeadLetters => (TableFamily::Queue, 16),
        Table::DeadLetterExpiry => (TableFamily::Queue, 17),
        Table::DestinationCounts => (TableFamily::Queue, 18),
        Table::ShardCounts => (TableFamily::Queue, 19),
        Table::Attempts => (TableFamily::Attempts, 20),
        Table::AttemptsByTenant => (TableFamily::Attempts, 21),
        Table::EventCursors => (TableFamily::Queue, 40),
        Table::RetainedEvents => (TableFamily::Queue, 41),
        Table::CauseCounts => (TableFamily::Queue, 30),
        Table::Jobs => (TableFamily::Config, 31),
        Table::RunningJobs => (TableFamily::Config, 32),
        Table::FormerRoutes => (TableFamily::Config, 22),
        // Do not reuse prefix 23. It was once used for rows that marked removed objects.
        Table::Removals => (TableFamily::Config, 24),
        Table::Changes => (TableFamily::Config, 25),
        Table::ChangesByTime => (TableFamily::Config, 26),
        Table::FormerDestinations => (TableFamily::Config, 33),
        // These tables belong in the queue family because their rows expire over time, as idempotency keys do.
        Table::Requests => (TableFamily::Queue, 27),
        Table::RequestExpiry => (TableFamily::Queue, 28),
        Table::MinuteCounts => (TableFamily::Queue, 42),
        Table::Ordered => (TableFamily::Queue, 43),
        Table::EventIndex => (TableFamily::Queue, 60),
        Table::FailedAttempts => (TableFamily::Attempts, 61),
        Table::AttemptsByRecord => (TableFamily::Attempts, 70),
        Table::Transformed => (TableFamily::Events, 71),
        Table::WorkingKeys => (TableFamily::Queue, 72),
        Table::Waiting => (TableFamily::Queue, 73),
    }
}

/// The queue family's options for which RocksDB's C interface has no function.
const QUEUE_OPTIONS: [(&str, &str); 1] = [
    // When a scan skips this many consecutive tombstones, RocksDB replaces them with one range tombstone, which speeds
    // up later scans. This matters when a shard moves. The new owner scans each queue from its start, and every
    // delivery since the last compaction has left a tombstone there. The test
    // `second_scan_skips_tombstones` measures the effect.
    ("min_tombstones_for_range_conversion", "64"),
];

/// The number of level 0 files at which they are compacted.
pub(crate) const LEVEL0_FILES: u8 = 8;

/// The options of an era that receives no new events. RocksDB leaves its files alone until `merge_late_changes` sizes
/// its levels, and it never stalls writes.
pub(crate) const FINISHED_ERA_OPTIONS: [(&str, &str); 5] = [
    ("enable_blob_files", "false"),
    ("disable_auto_compactions", "true"),
    ("level0_slowdown_writes_trigger", "10000"),
    ("level0_stop_writes_trigger", "10000"),
    // The first read after each range deletion sorts all range tombstones in the memtable.
    ("memtable_max_range_deletions", "2000"),
];

/// The resources that a database's column families share.
pub(crate) struct SharedResources {
    pub(crate) options: RocksOptions,
    pub(crate) cache: Cache,
    pub(crate) memtables: WriteBufferManager,
}

impl SharedResources {
    pub(crate) fn new(options: &RocksOptions) -> Self {
        Self {
            options: *options,
            cache: Cache::new_lru_cache_opts(&block_cache_options(options.cache_bytes)),
            // `true` stalls writers when the memtables are full. Otherwise, memory use would double while flushes lag
            // behind.
            memtables: WriteBufferManager::new_write_buffer_manager(options.memtable_bytes, true),
        }
    }
}

/// Configures a block cache with a few large cache shards. By default, RocksDB splits the cache into up to 64 cache
/// shards of about a megabyte each. A block of nearly that size would evict everything else in its cache shard, and a
/// larger block would be read from disk again on every use.
fn block_cache_options(bytes: usize) -> LruCacheOptions {
    let parts = (bytes / CACHE_SHARD_BYTES).clamp(1, 64);
    let mut cache = LruCacheOptions::default();
    cache.set_capacity(bytes);
    cache.set_num_shard_bits(i32::try_from(parts.ilog2()).unwrap_or_default());
    cache
}

/// Returns the database-wide options.
pub(crate) fn database_options(shared: &SharedResources) -> Options {
    let mut db = with_open_file_limit();
    db.create_if_missing(true);
    db.create_missing_column_families(true);
    // Invariant: all column families are flushed atomically. There is no write-ahead log, so after a crash the stored
    // applied index might otherwise not match the stored rows.
    db.set_atomic_flush(true);
    db.set_write_buffer_manager(&shared.memtables);
    db.set_paranoid_checks(true);
    // Normally one thread flushes and one compacts. RocksDB uses the third thread when compaction falls behind, for
    // example while a long rewrite of the database's files occupies the second thread.
    db.set_max_background_jobs(3);
    // Each start reads the whole manifest, and each checkpoint copies it. By default, it grows to a gigabyte.
    db.set_max_manifest_file_size(4 * MIB);
    // Each start would otherwise open 20 files of every era, to count their tombstones. Without those counts, RocksDB
    // schedules the compactions of existing files by their size.
    db.set_skip_stats_update_on_db_open(true);
    // Sync large files incrementally, so that the Raft log's fsync does not wait behind them.
    db.set_bytes_per_sync(MIB as u64);
    db.set_keep_log_file_num(4);
    db.set_max_log_file_size(8 * MIB);
    db.set_log_level(LogLevel::Warn);
    db.set_stats_dump_period_sec(0);
    db
}

/// Returns options that limit a database to a quarter of the process's file descriptors. Every database must be opened
/// with them, because by default RocksDB keeps all of its files open.
pub(crate) fn with_open_file_limit() -> Options {
    let process_limit = getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX);
    let files_max = if process_limit < MANY_FILES {
        OPEN_FILES_MAX
    } else {
        OPEN_FILES_MAX_OF_MANY
    };
    let files = i32::try_from(process_limit / 4)
        .unwrap_or(i32::MAX)
        .clamp(OPEN_FILES_MIN, files_max);
    let mut db = Options::default();
    db.set_max_open_files(files);
    // Each shard of the file cache rounds its capacity up, so the default of 64 shards would exceed a low limit.
    db.set_table_cache_num_shard_bits((files / 16).ilog2().cast_signed());
    db
}

/// Returns all column families with their options. RocksDB's `default` family stays empty.
pub(crate) fn family_descriptors(shared: &SharedResources, eras: &[Era]) -> Vec<ColumnFamilyDescriptor> {
    let default = ColumnFamilyDescriptor::new("default", base_options(shared, 4 * 1024));
    // Parsing options is slow, so all finished eras get copies.
    let finished = with_named_options(era_options(shared), &FINISHED_ERA_OPTIONS);
    let ours = TableFamily::all(eras).map(|family| {
        let options = if family.era().is_some_and(|era| Some(&era) != eras.last()) {
            finished.clone()
        } else {
            family_options(family, shared)
        };
        ColumnFamilyDescriptor::new(family.name(), options)
    });
    std::iter::once(default).chain(ours).collect()
}

/// Returns the options of a family. An era gets those for receiving events.
pub(crate) fn family_options(family: TableFamily, shared: &SharedResources) -> Options {
    match family {
        TableFamily::Config => base_options(shared, 4 * 1024),
        // Ordinary compactions, which writes trigger, are enough to remove this family's tombstones. Periodic
        // compaction stays off, because it would rewrite a month of indexes only to save a few milliseconds when a
        // shard moves.
        TableFamily::Queue => with_named_options(base_options(shared, 8 * 1024), &QUEUE_OPTIONS),
        TableFamily::Events => blob_options(shared, BLOB_BYTES_MIN),
        // The block size is a compromise. Larger blocks compress better, but the `explain` query reads a whole block
        // for each delivery.
        TableFamily::Attempts => base_options(shared, 16 * 1024),
        TableFamily::Era(_) => era_options(shared),
    }
}

fn era_options(shared: &SharedResources) -> Options {
    let mut era = blob_options(shared, ERA_BLOB_BYTES_MIN);
    // There can be hundreds of eras, so one that gets few writes must use little memory.
    era.set_memtable_prefix_bloom_ratio(0.0);
    era.set_arena_block_size(32 * 1024);
    // By default, RocksDB would rewrite an era 30 days after any change to it.
    era.set_ttl(0);
    era
}

fn with_named_options(mut options: Options, named: &[(&str, &str)]) -> Options {
    let pairs: Vec<_> = named
        .iter()
        .map(|(name, value)| format!("{name}={value}"))
        .collect();
    options
        .get_options_from_string(pairs.join(";"))
        .expect("the options are valid")
}

fn blob_options(shared: &SharedResources, blob_bytes_min: u64) -> Options {
    let mut family = base_options(shared, 16 * 1024);
    family.set_enable_blob_files(true);
    family.set_min_blob_size(blob_bytes_min);
    family.set_blob_file_size(shared.options.file_bytes);
    // Payloads are compressed when they are published, so compressing them again would waste CPU.
    family.set_blob_compression_type(DBCompressionType::None);
    // Only `move_blobs` raises the cutoff. RocksDB would move the oldest values again and again, just before they
    // expire, and without checking for free disk space.
    family.set_enable_blob_gc(true);
    family.set_blob_gc_age_cutoff(0.0);
    family
}

fn base_options(shared: &SharedResources, block_bytes: usize) -> Options {
    let options = &shared.options;
    let mut blocks = BlockBasedOptions::default();
    blocks.set_block_cache(&shared.cache);
    blocks.set_block_size(block_bytes);
    blocks.set_format_version(6);
    blocks.set_bloom_filter(10.0, false);
    blocks.set_optimize_filters_for_memory(true);
    blocks.set_cache_index_and_filter_blocks(true);
    blocks.set_cache_index_and_filter_blocks_with_high_priority(true);
    blocks.set_pin_l0_filter_and_index_blocks_in_cache(true);
    // Partition indexes and filters, so that a lookup loads only a few kilobytes of them. Without partitioning, they
    // take megabytes per file, and are constantly evicted and reloaded once they outgrow the cache.
    blocks.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    blocks.set_partition_filters(true);
    blocks.set_metadata_block_size(4 * 1024);

    let mut family = Options::default();
    family.set_block_based_table_factory(&blocks);
    // Give all families the same memtable size. With atomic flush, the first memtable that fills up triggers a flush of
    // all families. Equal sizes ensure that this is normally the memtable with the payloads. The size is a third of the
    // total, so that one set of memtables can fill while another set is flushed.
    family.set_write_buffer_size(options.memtable_bytes / 3);
    family.set_max_write_buffer_number(4);
    // Most rows that `apply` looks up are not in a memtable. A Bloom filter lets those lookups skip the memtable.
    family.set_memtable_prefix_bloom_ratio(0.01);
    family.set_memtable_whole_key_filtering(true);
    // Compaction is most of a busy node's work. To compact less often, let more level 0 files accumulate than RocksDB
    // does by default.
    family.set_level_zero_file_num_compaction_trigger(LEVEL0_FILES.into());
    family.set_level_zero_slowdown_writes_trigger(24);
    family.set_level_zero_stop_writes_trigger(40);
    family.set_target_file_size_base(options.file_bytes);
    family.set_max_bytes_for_level_base(4 * options.file_bytes);
    // Small compactions need little free space, and keep the rewrite of one row from spreading to many files.
    family.set_max_compaction_bytes(4 * options.file_bytes);
    family.set_compression_type(DBCompressionType::Lz4);
    family.set_bottommost_compression_type(DBCompressionType::Zstd);
    // Use zstd's default window and strategy. Choose the fast compression level 1, because the database has few LSM
    // levels and therefore rewrites the bottom one often.
    family.set_bottommost_compression_options(-14, 1, 0, 0, true);
    family
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;
    use std::fs;

    use super::*;
    use crate::store::RocksStore;

    #[test]
    fn table_prefixes_are_unique() {
        let mut bytes: BTreeSet<u8> = Table::ALL
            .into_iter()
            .map(|table| family_and_prefix(table).1)
            .collect();

        assert_eq!(bytes.len(), Table::ALL.len());
        assert!(bytes.insert(META) && bytes.insert(ERASED));
        // A scan uses the prefix plus one as its upper bound, which must not overflow.
        assert!(!bytes.contains(&u8::MAX));
    }

    #[test]
    fn age_based_compaction_is_disabled() {
        let dir = tempfile::tempdir().unwrap();
        let store = RocksStore::open(dir.path(), &RocksOptions::default()).unwrap();

        // RocksDB records each column family's options in these files.
        let files = fs::read_dir(store.path()).unwrap().map(|file| file.unwrap());
        let options = files.filter(|file| file.file_name().to_string_lossy().starts_with("OPTIONS-"));
        let text: String = options
            .map(|file| fs::read_to_string(file.path()).unwrap())
            .collect();
        let ages = text
            .lines()
            .filter_map(|line| line.trim().strip_prefix("periodic_compaction_seconds="));
        let ages: BTreeSet<&str> = ages.collect();

        assert_eq!(ages, BTreeSet::from(["0"]));
    }
}
