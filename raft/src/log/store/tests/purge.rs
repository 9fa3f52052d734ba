//! Tests purging. The log must reopen after the process is killed at any point, and a file that is missing without
//! having been purged must still be detected.

use super::*;

/// An entry size at which six entries fill a log file.
const BYTES: usize = 10_000;

/// Appends the entries in `range`, waiting for each to be flushed.
async fn fill(log: &mut LogStore, range: std::ops::Range<u64>) {
    for index in range {
        append(log, vec![entry(1, index, BYTES)]).await;
    }
}

/// Waits until the purged log files and their checksums have been removed.
fn settle(log: &LogStore) {
    log.read().wait_worker_idle().unwrap();
}

/// Returns the number of log files whose checksum is stored in the `seals` file.
fn seals(disk: &Disk) -> usize {
    let newest = Watermark::open(&disk.root.path().join("watermark"), &ORIGIN).unwrap();
    let sealed = newest.mark().sealed.chunk;
    let seals = Seals::open(&disk.root.path().join("seals"), &ORIGIN, sealed).unwrap();
    seals.seals().len()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_kill_at_any_point_of_a_purge_leaves_a_log_that_starts() {
    let disk = Arc::new(Disk::new());
    let killed = Arc::new(Mutex::new(Vec::new()));
    let (from, into) = (Arc::clone(&disk), Arc::clone(&killed));
    // The hook runs after a flush, before the watermark is updated or any file is removed.
    let mut log = disk.hooked(Arc::new(move || {
        into.lock().unwrap().push(from.image());
        Ok(())
    }));
    fill(&mut log, 0..40).await;
    killed.lock().unwrap().clear();

    for upto in [9, 10, 25, 39] {
        log.purge(id(1, upto)).await.unwrap();
        settle(&log);
        killed.lock().unwrap().push(disk.image());
    }

    let images = std::mem::take(&mut *killed.lock().unwrap());
    assert_eq!(images.len(), 8);
    for (point, image) in images.into_iter().enumerate() {
        let purged = [9, 10, 25, 39][point / 2];
        let (files, needed) = (image.files(), files_after(&image, purged));
        for gone in 0..files.len() {
            let some_gone = image.image();
            for file in some_gone.files().iter().take(gone) {
                fs::remove_file(file).unwrap();
            }
            match LogStore::open(some_gone.options()) {
                Ok(mut found) => {
                    assert_eq!(found.purged(), Some(id(1, purged)));
                    assert_eq!(all(&mut found).await.len() as u64, 39 - purged);
                    fill(&mut found, 40..50).await;
                    drop(found);
                    assert_eq!(all(&mut some_gone.open()).await.len() as u64, 49 - purged);
                }
                // Opening may fail only if more files are missing than were purged.
                Err(error) => {
                    let error = error.to_string();
                    assert!(
                        error.contains("is missing"),
                        "{point}, without {gone} files: {error}"
                    );
                    assert!(gone > files.len() - needed, "{point}, {gone}");
                }
            }
        }
    }
}

/// Returns how many files contain data after the entry `purged`.
fn files_after(disk: &Disk, purged: u64) -> usize {
    let extent = disk.image().open().extent();
    let full = extent.files.iter().filter(|file| file.last > Some(purged));
    full.count() + 1
}

#[tokio::test(flavor = "multi_thread")]
async fn a_long_life_leaves_neither_files_nor_seals() {
    let disk = Disk::new();
    let mut log = disk.open();

    for index in 0..600 {
        append(&mut log, vec![entry(1, index, BYTES)]).await;
        if index % 20 == 19 {
            log.purge(id(1, index - 10)).await.unwrap();
        }
    }
    settle(&log);

    assert!(disk.files().len() < 6, "{:?}", disk.files());
    assert!(log.bytes() < 6 * 70_000, "{}", log.bytes());
    drop(log);
    assert!(seals(&disk) < 8, "{}", seals(&disk));
    let mut found = disk.open();
    assert_eq!(all(&mut found).await.len(), 10);
    let extent = found.extent();
    assert_eq!((extent.first, extent.end), (590, 600));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_is_closed_in_the_middle_of_a_purge_starts_again() {
    let disk = Disk::new();
    let mut log = disk.hooked(Arc::new(|| {
        std::thread::sleep(Duration::from_millis(5));
        Ok(())
    }));
    fill(&mut log, 0..30).await;

    // The purge waits for the flush in progress.
    let told = begin(&mut log, vec![entry(1, 30, 10)]).await;
    log.purge(id(1, 28)).await.unwrap();
    drop(log);

    told.await.unwrap().unwrap();
    assert!(disk.files().len() < 3, "{:?}", disk.files());
    assert_eq!(all(&mut disk.open()).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_nobody_purged_is_missed_in_a_purged_log_too() {
    let disk = Disk::new();
    let mut log = disk.open();
    fill(&mut log, 0..60).await;
    log.purge(id(1, 29)).await.unwrap();
    fill(&mut log, 60..70).await;
    drop(log);
    disk.open();
    let files = disk.files();
    assert!(files.len() > 4);

    for file in files {
        let image = disk.image();
        let name = file.file_name().unwrap();
        fs::remove_file(image.root.path().join("log").join(name)).unwrap();
        let refusal = image.refusal();
        assert!(refusal.contains(&*name.to_string_lossy()), "{name:?}: {refusal}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_vanishes_while_the_log_is_written_stays_sealed() {
    let disk = Disk::new();
    let mut log = disk.open();
    fill(&mut log, 0..30).await;
    let oldest = disk.files().remove(0);

    fs::remove_file(&oldest).unwrap();
    fill(&mut log, 30..60).await;
    drop(log);

    let refusal = disk.refusal();
    assert!(refusal.contains(&*oldest.to_string_lossy()), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_log_that_begins_anew_holds_nothing_of_what_it_had() {
    let disk = Disk::new();
    let mut log = disk.open();
    fill(&mut log, 0..20).await;
    log.purge(id(1, 4)).await.unwrap();
    log.save_committed(Some(id(1, 8))).await.unwrap();

    // Simulate a later term whose committed entries have replaced this log's uncommitted entries.
    log.begin_after(id(2, 12)).unwrap();
    assert_eq!(log.last(), Some(id(2, 12)));
    let killed = disk.image();
    append(&mut log, vec![entry(2, 13, 10), entry(2, 14, 10)]).await;
    drop(log);

    let mut found = disk.open();
    assert_eq!(all(&mut found).await, [entry(2, 13, 10), entry(2, 14, 10)]);
    assert_eq!(found.purged(), Some(id(2, 12)));
    assert!(LogStore::open(killed.options()).is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_rotated_file_goes_with_its_entries_and_a_kill_meanwhile_loses_nothing() {
    let disk = Disk::new();
    let mut log = disk.open();
    log.save_vote(&Vote::new(1, 1)).await.unwrap();
    fill(&mut log, 0..2).await;
    let first = disk.files().remove(0);

    let offset = log.rotate().unwrap();
    fill(&mut log, 2..3).await;
    let killed = disk.image();
    assert_eq!(log.last_before(offset), Some(1));
    log.purge(id(1, 1)).await.unwrap();
    // Flush twice, because purged files are removed after one flush completes and before the next begins.
    log.flushed().await.unwrap();
    log.flushed().await.unwrap();

    assert_eq!(log.last_before(offset), None);
    assert!(!first.exists());
    assert_eq!(all(&mut killed.open()).await.len(), 3);
    let killed = disk.image();
    let mut found = killed.open();
    assert_eq!(all(&mut found).await, [entry(1, 2, BYTES)]);
    assert_eq!(found.vote(), Some(Vote::new(1, 1)));
}
