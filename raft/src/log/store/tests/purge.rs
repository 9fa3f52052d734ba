//! Tests purging. The log must reopen after the process is killed at any point, and a file that is missing without
//! having been purged must still be detected.

use super::*;

/// An entry size at which six entries fill a log file.
const ENTRY_BYTES: usize = 10_000;

/// Appends the entries in `range`, waiting for each to be flushed.
async fn append_range(log: &mut LogStore, range: std::ops::Range<u64>) {
    for index in range {
        append(log, vec![entry(1, index, ENTRY_BYTES)]).await;
    }
}

/// Waits until the purged log files and their checksums have been removed.
fn wait_for_file_removal(log: &LogStore) {
    log.read_lock().wait_worker_idle().unwrap();
}

/// Returns the number of log files whose checksum is stored in the `seals` file.
fn count_checksums(disk: &TestLogDir) -> usize {
    let newest = Watermark::open(&disk.root.path().join("watermark"), &ORIGIN).unwrap();
    let sealed = newest.position().sealed.chunk;
    let seals = ChecksumFile::open(&disk.root.path().join("seals"), &ORIGIN, sealed).unwrap();
    seals.checksums().len()
}

#[tokio::test(flavor = "multi_thread")]
async fn log_reopens_after_crash_during_purge() {
    let disk = Arc::new(TestLogDir::new());
    let killed = Arc::new(Mutex::new(Vec::new()));
    let from = Arc::clone(&disk);
    let into = Arc::clone(&killed);
    // The hook runs after a flush, before the watermark is updated or any file is removed.
    let mut log = disk.open_with_hook(Arc::new(move || {
        into.lock().unwrap().push(from.crash_image());
        Ok(())
    }));
    append_range(&mut log, 0..40).await;
    killed.lock().unwrap().clear();

    for up_to in [9, 10, 25, 39] {
        log.purge(log_id_at(1, up_to)).await.unwrap();
        wait_for_file_removal(&log);
        killed.lock().unwrap().push(disk.crash_image());
    }

    let images = std::mem::take(&mut *killed.lock().unwrap());
    assert_eq!(images.len(), 8);
    for (point, image) in images.into_iter().enumerate() {
        let purged = [9, 10, 25, 39][point / 2];
        let files = image.files();
        let needed = count_files_after(&image, purged);
        for gone in 0..files.len() {
            let some_gone = image.crash_image();
            for file in some_gone.files().iter().take(gone) {
                fs::remove_file(file).unwrap();
            }
            match LogStore::open(some_gone.options()) {
                Ok(mut found) => {
                    assert_eq!(found.last_purged_id(), Some(log_id_at(1, purged)));
                    assert_eq!(read_all_entries(&mut found).await.len() as u64, 39 - purged);
                    append_range(&mut found, 40..50).await;
                    drop(found);
                    assert_eq!(
                        read_all_entries(&mut some_gone.open()).await.len() as u64,
                        49 - purged
                    );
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
fn count_files_after(disk: &TestLogDir, purged: u64) -> usize {
    let extent = disk.crash_image().open().extent();
    let full = extent.files.iter().filter(|file| file.last > Some(purged));
    full.count() + 1
}

#[tokio::test(flavor = "multi_thread")]
async fn repeated_purges_leak_no_files_or_checksums() {
    let disk = TestLogDir::new();
    let mut log = disk.open();

    for index in 0..600 {
        append(&mut log, vec![entry(1, index, ENTRY_BYTES)]).await;
        if index % 20 == 19 {
            log.purge(log_id_at(1, index - 10)).await.unwrap();
        }
    }
    wait_for_file_removal(&log);

    assert!(disk.files().len() < 6, "{:?}", disk.files());
    assert!(log.extent().bytes < 6 * 70_000, "{}", log.extent().bytes);
    drop(log);
    assert!(count_checksums(&disk) < 8, "{}", count_checksums(&disk));
    let mut found = disk.open();
    assert_eq!(read_all_entries(&mut found).await.len(), 10);
    let extent = found.extent();
    assert_eq!((extent.first, extent.end), (590, 600));
}

#[tokio::test(flavor = "multi_thread")]
async fn log_reopens_after_close_during_purge() {
    let disk = TestLogDir::new();
    let mut log = disk.open_with_hook(Arc::new(|| {
        std::thread::sleep(Duration::from_millis(5));
        Ok(())
    }));
    append_range(&mut log, 0..30).await;

    // The purge waits for the flush in progress.
    let flushed = start_append(&mut log, vec![entry(1, 30, 10)]).await;
    log.purge(log_id_at(1, 28)).await.unwrap();
    drop(log);

    flushed.await.unwrap().unwrap();
    assert!(disk.files().len() < 3, "{:?}", disk.files());
    assert_eq!(read_all_entries(&mut disk.open()).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn detects_missing_file_in_purged_log() {
    let disk = TestLogDir::new();
    let mut log = disk.open();
    append_range(&mut log, 0..60).await;
    log.purge(log_id_at(1, 29)).await.unwrap();
    append_range(&mut log, 60..70).await;
    drop(log);
    disk.open();
    let files = disk.files();
    assert!(files.len() > 4);

    for file in files {
        let image = disk.crash_image();
        let name = file.file_name().unwrap();
        fs::remove_file(image.root.path().join("log").join(name)).unwrap();
        let rejection = image.open_error_message();
        assert!(
            rejection.contains(&*name.to_string_lossy()),
            "{name:?}: {rejection}"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn externally_deleted_file_keeps_its_checksum() {
    let disk = TestLogDir::new();
    let mut log = disk.open();
    append_range(&mut log, 0..30).await;
    let oldest = disk.files().remove(0);

    fs::remove_file(&oldest).unwrap();
    append_range(&mut log, 30..60).await;
    drop(log);

    let rejection = disk.open_error_message();
    assert!(rejection.contains(&*oldest.to_string_lossy()), "{rejection}");
}

#[tokio::test(flavor = "multi_thread")]
async fn reset_discards_all_entries() {
    let disk = TestLogDir::new();
    let mut log = disk.open();
    append_range(&mut log, 0..20).await;
    log.purge(log_id_at(1, 4)).await.unwrap();
    log.save_committed(Some(log_id_at(1, 8))).await.unwrap();

    // Simulate a later term whose committed entries have replaced this log's uncommitted entries.
    log.discard_all_and_resume_after(log_id_at(2, 12)).unwrap();
    assert_eq!(log.last_log_id(), Some(log_id_at(2, 12)));
    let killed = disk.crash_image();
    append(&mut log, vec![entry(2, 13, 10), entry(2, 14, 10)]).await;
    drop(log);

    let mut found = disk.open();
    assert_eq!(
        read_all_entries(&mut found).await,
        [entry(2, 13, 10), entry(2, 14, 10)]
    );
    assert_eq!(found.last_purged_id(), Some(log_id_at(2, 12)));
    assert!(LogStore::open(killed.options()).is_ok());
}

#[tokio::test(flavor = "multi_thread")]
async fn rotate_and_purge_are_crash_safe() {
    let disk = TestLogDir::new();
    let mut log = disk.open();
    log.save_vote(&Vote::new(1, 1)).await.unwrap();
    append_range(&mut log, 0..2).await;
    let first = disk.files().remove(0);

    let offset = log.rotate().unwrap();
    append_range(&mut log, 2..3).await;
    let killed = disk.crash_image();
    assert_eq!(log.last_index_before_offset(offset), Some(1));
    log.purge(log_id_at(1, 1)).await.unwrap();
    // Flush twice, because purged files are removed after one flush completes and before the next begins.
    log.wait_for_flush().await.unwrap();
    log.wait_for_flush().await.unwrap();

    assert_eq!(log.last_index_before_offset(offset), None);
    assert!(!first.exists());
    assert_eq!(read_all_entries(&mut killed.open()).await.len(), 3);
    let killed = disk.crash_image();
    let mut found = killed.open();
    assert_eq!(read_all_entries(&mut found).await, [entry(1, 2, ENTRY_BYTES)]);
    assert_eq!(found.vote(), Some(Vote::new(1, 1)));
}
