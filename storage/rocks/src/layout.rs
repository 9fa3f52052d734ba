//! Maps tables to column families, and tunes each family.
//!
//! Tables are grouped into families by the lifetime of their rows. Within a family, a one-byte key prefix identifies
//! the table. The prefixes are stored on disk, so they must never change.

use pushrail_machine::store::Table;
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, ColumnFamilyDescriptor, DBCompressionType, LogLevel,
    LruCacheOptions, Options, WriteBufferManager,
};
use rustix::process::{Resource, getrlimit};

const MIB: usize = 1024 * 1024;
/// The minimum size of one shard of the block cache.
const CACHE_SHARD_BYTES: usize = 16 * MIB;
/// The most table and blob files that a database keeps open. It reopens the others when it reads them.
const OPEN_FILES_MAX: i32 = 1024;
/// The lowest limit on open files that RocksDB accepts.
const OPEN_FILES_MIN: i32 = 20;
/// The fraction of blob files, starting with the oldest, whose live values a compaction moves to new files.
pub(crate) const BLOB_GC_AGE_CUTOFF: f64 = 0.25;
/// The minimum size of a value that is stored in a blob file instead of a table file. A 1 KiB payload exceeds this size
/// even when compressed, so compactions of table files do not have to copy such payloads.
pub(crate) const BLOB_BYTES_MIN: u64 = 512;

/// RocksDB's limits on memory and threads.
#[derive(Clone, Copy, Debug)]
pub struct RocksOptions {
    /// The total size of all memtables, in bytes. Writers stall if flushing cannot keep up.
    pub memtable_bytes: usize,
    /// The size of the cache for uncompressed blocks, indexes and filters, in bytes.
    pub cache_bytes: usize,
    /// The number of threads for flushes and compactions.
    pub background_jobs: i32,
}

impl Default for RocksOptions {
    fn default() -> Self {
        Self {
            memtable_bytes: 48 * MIB,
            cache_bytes: 24 * MIB,
            // Normally one thread flushes and one compacts. RocksDB uses the third thread when compaction falls behind,
            // for example while a long rewrite of the database's files occupies the second thread.
            background_jobs: 3,
        }
    }
}

/// A column family, which groups tables whose rows have a similar lifetime.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TableFamily {
    /// Configuration: few rows, which are rarely written.
    Config,
    /// Rows that are written and deleted with every delivery. Most tombstones are created here.
    Queue,
    /// Events, which are written once, read a few times and deleted in ranges. Large values are stored in blob files.
    Events,
    /// The attempt log, which is appended to and deleted by day.
    Attempts,
}

impl TableFamily {
    pub(crate) const ALL: [Self; 4] = [Self::Config, Self::Queue, Self::Events, Self::Attempts];

    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Config => "config",
            Self::Queue => "queue",
            Self::Events => "events",
            Self::Attempts => "attempts",
        }
    }
}

/// The key prefix of the store's metadata rows in [`TableFamily::Config`], such as the applied index and the
/// membership.
pub(crate) const META: u8 = 0;

/// Returns a table's column family and key prefix.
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
    }
}

/// Options that RocksDB's C interface can only set on an open database.
pub(crate) const QUEUE_DYNAMIC: [(&str, &str); 1] = [
    // When a scan skips this many consecutive tombstones, RocksDB replaces them with one range tombstone, which speeds
    // up later scans. This matters when a shard moves. The new owner scans each queue from its start, and every
    // delivery since the last compaction has left a tombstone there. The test
    // `second_scan_skips_tombstones` measures the effect.
    ("min_tombstones_for_range_conversion", "64"),
];

/// The resources that a database's column families share.
pub(crate) struct SharedResources {
    pub(crate) cache: Cache,
    pub(crate) memtables: WriteBufferManager,
}

impl SharedResources {
    pub(crate) fn new(options: &RocksOptions) -> Self {
        Self {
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
pub(crate) fn database_options(options: &RocksOptions, shared: &SharedResources) -> Options {
    let mut db = with_open_file_limit();
    db.create_if_missing(true);
    db.create_missing_column_families(true);
    // Invariant: all column families are flushed atomically. There is no write-ahead log, so after a crash the stored
    // applied index might otherwise not match the stored rows.
    db.set_atomic_flush(true);
    db.set_write_buffer_manager(&shared.memtables);
    db.set_paranoid_checks(true);
    db.set_max_background_jobs(options.background_jobs);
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
    let files = i32::try_from(process_limit / 4)
        .unwrap_or(i32::MAX)
        .clamp(OPEN_FILES_MIN, OPEN_FILES_MAX);
    let mut db = Options::default();
    db.set_max_open_files(files);
    // Each shard of the file cache rounds its capacity up, so the default of 64 shards would exceed a low limit.
    db.set_table_cache_num_shard_bits((files / 16).ilog2().cast_signed());
    db
}

/// Returns all column families with their options. RocksDB's `default` family stays empty.
pub(crate) fn family_descriptors(
    options: &RocksOptions,
    shared: &SharedResources,
) -> Vec<ColumnFamilyDescriptor> {
    let default = ColumnFamilyDescriptor::new("default", base_options(options, shared, 4 * 1024));
    let ours = TableFamily::ALL
        .into_iter()
        .map(|family| ColumnFamilyDescriptor::new(family.name(), family_options(family, options, shared)));
    std::iter::once(default).chain(ours).collect()
}

fn family_options(family: TableFamily, options: &RocksOptions, shared: &SharedResources) -> Options {
    match family {
        TableFamily::Config => base_options(options, shared, 4 * 1024),
        // Ordinary compactions, which writes trigger, are enough to remove this family's tombstones. Periodic
        // compaction stays off, because it would rewrite a month of deliveries only to save a few milliseconds when a
        // shard moves.
        TableFamily::Queue => base_options(options, shared, 8 * 1024),
        TableFamily::Events => {
            let mut events = base_options(options, shared, 16 * 1024);
            events.set_enable_blob_files(true);
            events.set_min_blob_size(BLOB_BYTES_MIN);
            events.set_blob_file_size(64 * MIB as u64);
            // Payloads are compressed when they are published, so compressing them again would waste CPU.
            events.set_blob_compression_type(DBCompressionType::None);
            events.set_enable_blob_gc(true);
            events.set_blob_gc_age_cutoff(BLOB_GC_AGE_CUTOFF);
            // RocksDB's forced blob garbage collection stays off, because it does not check for free disk space.
            // `reclaim.rs` collects the garbage instead.
            events
        }
        // The block size is a compromise. Larger blocks compress better, but the `explain` query reads a whole block
        // for each delivery.
        TableFamily::Attempts => base_options(options, shared, 16 * 1024),
    }
}

fn base_options(options: &RocksOptions, shared: &SharedResources, block_bytes: usize) -> Options {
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
    family.set_level_zero_file_num_compaction_trigger(8);
    family.set_level_zero_slowdown_writes_trigger(24);
    family.set_level_zero_stop_writes_trigger(40);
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
        assert!(bytes.insert(META));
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
