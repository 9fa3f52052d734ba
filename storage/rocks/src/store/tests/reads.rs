//! Tests the cost of a read in a table that is much larger than the cache.

use super::*;

const ROWS: u32 = 400_000;
const READS: u32 = 200;

fn key(number: u32) -> [u8; 16] {
    let mut key = [0; 16];
    key[12..].copy_from_slice(&number.to_be_bytes());
    key
}

#[test]
fn point_read_loads_bounded_index_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let options = RocksOptions {
        cache_bytes: 1024 * 1024,
        ..RocksOptions::default()
    };
    let store = RocksStore::open(&dir.path().join("db"), &options).unwrap();
    for from in (0..ROWS).step_by(1000) {
        let rows = (from..from + 1000).map(|number| put(Table::Deliveries, key(number), vec![7; 64]));
        store.commit(&WriteSet(rows.collect()), &[]).unwrap();
    }
    store.flush().unwrap();
    // Compact the files out of level 0. The indexes and filters of level 0 files are pinned in the cache, which would
    // hide the cost of reading them.
    let queue = &store.db().expect_handle(TableFamily::Queue);
    store.db().compact_range_cf(queue, None::<&[u8]>, None::<&[u8]>);

    set_perf_stats(PerfStatsLevel::EnableCount);
    let mut counts = PerfContext::default();
    counts.reset();
    for read in 0..READS {
        let number = read * (ROWS / READS);
        assert!(store.get(Table::Deliveries, &key(number)).unwrap().is_some());
    }
    let bytes = counts.metric(PerfMetric::BlockReadByte) / u64::from(READS);

    assert!(bytes < 32 * 1024, "{bytes} bytes a read");
}
