//! Tests the log behavior that openraft's conformance suite does not cover: when writes are acknowledged, what survives
//! a killed process, and how corruption is reported.

mod corruption;
mod purge;

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::mpsc::sync_channel;

use bytes::Bytes;
use futures::StreamExt;
use openraft::EntryPayload;
use openraft::storage::RaftLogReader;
use openraft::type_config::TypeConfigExt;

use super::*;
use crate::log::check;
use crate::log::flush::FlushHook;
use crate::log::origin::LogOrigin;
use crate::log::seal::ChecksumFile;
use crate::log::store::open::MIB;
use crate::log::watermark::Watermark;
use crate::types::{EntryBytes, LeaderId};

/// The receiver for a flush's result.
type FlushReceiver = openraft::alias::OneshotReceiverOf<TypeConfig, io::Result<()>>;

const ORIGIN: LogOrigin = LogOrigin {
    directory: 1,
    completed_boot: 1,
    previous_boot: 1,
    now: 1,
};

struct TestLogDir {
    root: tempfile::TempDir,
}

impl TestLogDir {
    fn new() -> Self {
        let disk = Self {
            root: tempfile::tempdir().unwrap(),
        };
        fs::create_dir(disk.root.path().join("log")).unwrap();
        Watermark::create(&disk.root.path().join("watermark"), &ORIGIN).unwrap();
        ChecksumFile::create(&disk.root.path().join("seals"), &ORIGIN).unwrap();
        disk
    }

    /// Returns options with small files, so that a few entries fill several.
    fn options(&self) -> LogOptions {
        LogOptions {
            chunk_bytes: 64 * 1024,
            cache_bytes: 128 * 1024,
            ..LogOptions::new(
                ORIGIN,
                self.root.path().join("log"),
                self.root.path().join("watermark"),
                self.root.path().join("seals"),
            )
        }
    }

    fn open(&self) -> LogStore {
        LogStore::open(self.options()).unwrap()
    }

    fn open_with_hook(&self, hook: FlushHook) -> LogStore {
        LogStore::open(LogOptions {
            after_flush: Some(hook),
            ..self.options()
        })
        .unwrap()
    }

    fn open_error_message(&self) -> String {
        match LogStore::open(self.options()) {
            Ok(_) => panic!("the log was opened"),
            Err(error) => format!("{error}: {:?}", std::error::Error::source(&error)),
        }
    }

    /// Returns the log's files, oldest first.
    fn files(&self) -> Vec<PathBuf> {
        let mut files: Vec<_> = fs::read_dir(self.root.path().join("log"))
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .filter(|path| path.file_name().is_some_and(|name| name != "LOCK"))
            .collect();
        files.sort();
        files
    }

    /// Copies the files in the state in which they would be left if the process were killed now.
    ///
    /// Order: copy the watermark first and the oldest log file last. Even if the log is being written, the copy then
    /// reflects a single moment, with only some of the newest data missing.
    fn crash_image(&self) -> Self {
        let image = Self {
            root: tempfile::tempdir().unwrap(),
        };
        let from = self.root.path();
        let to = image.root.path();
        fs::create_dir(to.join("log")).unwrap();
        // Copy the watermark until the copy is valid. A copy made during a write may contain a half-written record,
        // which a crash cannot leave on disk.
        while Watermark::open(&to.join("watermark"), &ORIGIN).is_err() {
            fs::copy(from.join("watermark"), to.join("watermark")).unwrap();
        }
        fs::copy(from.join("seals"), to.join("seals")).unwrap();
        for file in self.files().into_iter().rev() {
            match fs::copy(&file, to.join("log").join(file.file_name().unwrap())) {
                // The file was purged after it was listed.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                copied => drop(copied.unwrap()),
            }
        }
        image
    }
}

fn log_id_at(term: u64, index: u64) -> LogId {
    LogId {
        leader_id: LeaderId { term, node_id: 1 },
        index,
    }
}

fn entry(term: u64, index: u64, bytes: usize) -> LogEntry {
    let fill = u8::try_from(index % 251).unwrap();
    LogEntry {
        log_id: log_id_at(term, index),
        payload: EntryPayload::Normal(EntryBytes(Bytes::from(vec![fill; bytes]))),
    }
}

async fn start_append(log: &mut LogStore, entries: Vec<LogEntry>) -> FlushReceiver {
    let (flushed_tx, flushed_rx) = TypeConfig::oneshot();
    log.append(entries, IOFlushed::signal(flushed_tx)).await.unwrap();
    flushed_rx
}

async fn append(log: &mut LogStore, entries: Vec<LogEntry>) {
    start_append(log, entries).await.await.unwrap().unwrap();
}

async fn read_all_entries(log: &mut LogStore) -> Vec<LogEntry> {
    log.try_get_log_entries(0..).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn appends_wait_for_flush_and_share_next_one() {
    let disk = TestLogDir::new();
    let (permit, permitted) = sync_channel::<()>(0);
    let permitted = Mutex::new(permitted);
    let mut log = disk.open_with_hook(Arc::new(move || {
        permitted.lock().unwrap().recv().ok();
        Ok(())
    }));

    let mut first = start_append(&mut log, vec![entry(1, 0, 10)]).await;
    let mut second = start_append(&mut log, vec![entry(1, 1, 10)]).await;
    let mut third = start_append(&mut log, vec![entry(1, 2, 10), entry(1, 3, 10)]).await;

    // The entries are readable immediately, but not yet acknowledged.
    assert_eq!(read_all_entries(&mut log).await.len(), 4);
    assert!(first.try_recv().is_err());
    permit.send(()).unwrap();
    first.await.unwrap().unwrap();
    assert!(second.try_recv().is_err());
    assert!(third.try_recv().is_err());
    permit.send(()).unwrap();
    second.await.unwrap().unwrap();
    third.await.unwrap().unwrap();
    drop(permit);
}

#[tokio::test(flavor = "multi_thread")]
async fn many_appends_share_few_flushes() {
    let disk = TestLogDir::new();
    let flushes = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&flushes);
    let mut log = disk.open_with_hook(Arc::new(move || {
        counted.fetch_add(1, Ordering::Relaxed);
        std::thread::sleep(Duration::from_millis(5));
        Ok(())
    }));

    let mut flushed = Vec::new();
    for index in 0..200 {
        flushed.push(start_append(&mut log, vec![entry(1, index, 10)]).await);
    }
    for flushed_rx in flushed {
        flushed_rx.await.unwrap().unwrap();
    }

    assert!(flushes.load(Ordering::Relaxed) < 100, "{flushes:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn watermark_syncs_under_continuous_flushes() {
    let disk = TestLogDir::new();
    let slow: FlushHook = Arc::new(|| {
        std::thread::sleep(Duration::from_millis(5));
        Ok(())
    });
    let mut log = LogStore::open(LogOptions {
        // Use large files, because filling one would also trigger a sync.
        chunk_bytes: 16 * MIB,
        watermark_sync_interval: Duration::from_millis(200),
        after_flush: Some(slow),
        ..disk.options()
    })
    .unwrap();
    let synced = log.group_commit().watermark().synced_sequence();

    // Keep one append waiting during each flush, so that the background thread is never idle for long.
    let mut in_flight = start_append(&mut log, vec![entry(1, 0, 10)]).await;
    for index in 1..200 {
        let next = start_append(&mut log, vec![entry(1, index, 10)]).await;
        in_flight.await.unwrap().unwrap();
        in_flight = next;
    }

    assert!(log.group_commit().watermark().synced_sequence() > synced);
    in_flight.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_writes_after_failed_flush() {
    let disk = TestLogDir::new();
    let mut log = disk.open_with_hook(Arc::new(|| Err(io::Error::other("the disk is gone"))));

    let flushed = start_append(&mut log, vec![entry(1, 0, 10)]).await.await.unwrap();

    assert!(flushed.unwrap_err().to_string().contains("the disk is gone"));
    let (rejected, _) = TypeConfig::oneshot();
    assert!(
        log.append([entry(1, 1, 10)], IOFlushed::signal(rejected))
            .await
            .is_err()
    );
    assert!(log.save_vote(&Vote::new(2, 1)).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn file_creation_error_is_fatal() {
    let disk = TestLogDir::new();
    let mut log = disk.open();
    append(&mut log, vec![entry(1, 0, 10)]).await;
    fs::rename(disk.root.path().join("log"), disk.root.path().join("gone")).unwrap();

    let (flushed_tx, _flushed_rx) = TypeConfig::oneshot();
    let full = (1..9).map(|index| entry(1, index, 10_000));
    let rejected = log
        .append(full.collect::<Vec<_>>(), IOFlushed::signal(flushed_tx))
        .await;

    assert!(rejected.is_err());
    let failure = log.watch_failure().borrow().clone().unwrap();
    assert_eq!(failure.cause, FailureCause::Disk, "{failure}");
    assert!(
        log.save_vote(&Vote::new(2, 1)).await.is_err(),
        "nothing is tried again"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn acknowledged_entries_survive_crash() {
    let disk = TestLogDir::new();
    let mut log = disk.open();
    let acknowledged = Arc::new(AtomicU64::new(0));
    let done = Arc::clone(&acknowledged);
    let writer = tokio::spawn(async move {
        for index in 0..3000 {
            // Write entries of varying sizes across many files.
            append(
                &mut log,
                vec![entry(1, index, usize::try_from(index * 37 % 900).unwrap())],
            )
            .await;
            done.store(index + 1, Ordering::SeqCst);
        }
    });

    let mut images = 0;
    while !writer.is_finished() {
        let kept = acknowledged.load(Ordering::SeqCst);
        let mut found = disk.crash_image().open();
        let entries = read_all_entries(&mut found).await;
        assert!(entries.len() as u64 >= kept, "{} of {kept}", entries.len());
        for (index, found) in entries.into_iter().enumerate() {
            let index = index as u64;
            assert_eq!(found, entry(1, index, usize::try_from(index * 37 % 900).unwrap()));
        }
        images += 1;
    }
    writer.await.unwrap();
    assert!(images > 2, "{images}");
}

#[tokio::test(flavor = "multi_thread")]
async fn saved_vote_is_durable() {
    let disk = TestLogDir::new();
    let mut log = disk.open();
    append(&mut log, vec![entry(1, 0, 10)]).await;

    log.save_vote(&Vote::new(7, 2)).await.unwrap();

    let image = disk.crash_image();
    assert_eq!(image.open().read_vote().await.unwrap(), Some(Vote::new(7, 2)));
    let newest = image.files().pop().unwrap();
    let bytes = fs::read(&newest).unwrap();
    fs::write(&newest, &bytes[..bytes.len() - 5]).unwrap();
    assert!(
        image.open_error_message().contains("ends at byte"),
        "{}",
        image.open_error_message()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn truncated_log_reopens_cleanly() {
    let disk = TestLogDir::new();
    let mut log = disk.open();
    append(&mut log, (0..10).map(|index| entry(1, index, 100)).collect()).await;

    log.truncate_after(Some(log_id_at(1, 4))).await.unwrap();

    let at_once = disk.crash_image();
    assert!(read_all_entries(&mut at_once.open()).await.len() >= 5);
    append(&mut log, vec![entry(2, 5, 20)]).await;
    let later = read_all_entries(&mut disk.crash_image().open()).await;
    assert_eq!(later.len(), 6);
    assert_eq!(later[5], entry(2, 5, 20));
    log.truncate_after(None).await.unwrap();
    append(&mut log, vec![entry(3, 0, 20)]).await;
    assert_eq!(
        read_all_entries(&mut disk.crash_image().open()).await,
        [entry(3, 0, 20)]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn flush_after_truncate_keeps_watermark_low() {
    let disk = TestLogDir::new();
    let (permit, permitted) = sync_channel::<()>(0);
    let permitted = Mutex::new(permitted);
    let mut log = disk.open_with_hook(Arc::new(move || {
        permitted.lock().unwrap().recv().ok();
        Ok(())
    }));
    let flushed = start_append(&mut log, (0..4).map(|index| entry(1, index, 10)).collect()).await;

    log.truncate_after(Some(log_id_at(1, 1))).await.unwrap();
    drop(permit);
    flushed.await.unwrap().unwrap();
    append(&mut log, vec![entry(2, 2, 10)]).await;
    drop(log);

    let found = read_all_entries(&mut disk.open()).await;
    assert_eq!(found, [entry(1, 0, 10), entry(1, 1, 10), entry(2, 2, 10)]);
}

#[tokio::test(flavor = "multi_thread")]
async fn commit_index_survives_crash_within_log() {
    let disk = TestLogDir::new();
    let mut log = disk.open();
    append(&mut log, (0..4).map(|index| entry(1, index, 10)).collect()).await;

    log.save_committed(Some(log_id_at(1, 2))).await.unwrap();
    log.save_committed(Some(log_id_at(1, 9))).await.unwrap();

    assert_eq!(log.read_committed().await.unwrap(), Some(log_id_at(1, 2)));
    // The commit index is written to the file system and synced with the next entry.
    append(&mut log, vec![entry(1, 4, 10)]).await;
    assert_eq!(
        disk.crash_image().open().read_committed().await.unwrap(),
        Some(log_id_at(1, 2))
    );
    assert!(log.truncate_after(Some(log_id_at(1, 1))).await.is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn reads_are_bounded_except_one_large_entry() {
    let disk = TestLogDir::new();
    let mut log = disk.open();
    append(
        &mut log,
        (0..8).map(|index| entry(1, index, 400 * 1024)).collect(),
    )
    .await;
    append(&mut log, vec![entry(1, 8, 2 * MIB)]).await;

    assert_eq!(log.limited_get_log_entries(0, 9).await.unwrap().len(), 2);
    assert_eq!(log.limited_get_log_entries(8, 9).await.unwrap().len(), 1);
    assert_eq!(log.limited_get_log_entries(4, 4).await.unwrap().len(), 0);
    let mut reader = log.get_log_reader().await;
    let streamed: Vec<_> = reader
        .entries_stream(1..)
        .await
        .map(|entry| entry.unwrap().log_id.index)
        .collect()
        .await;
    assert_eq!(streamed, (1..9).collect::<Vec<_>>());
}

#[tokio::test(flavor = "multi_thread")]
async fn purge_persists_and_deletes_files() {
    let disk = TestLogDir::new();
    let mut log = disk.open();
    for index in 0..40 {
        append(&mut log, vec![entry(1, index, 10_000)]).await;
    }
    let files = disk.files().len();
    let bytes = log.extent().bytes;

    log.purge(log_id_at(1, 29)).await.unwrap();
    append(&mut log, vec![entry(1, 40, 10)]).await;
    drop(log);

    assert!(disk.files().len() < files);
    let mut found = disk.open();
    assert!(found.extent().bytes < bytes);
    assert_eq!(read_all_entries(&mut found).await.len(), 11);
    assert_eq!(
        found.get_log_state().await.unwrap().last_purged_log_id,
        Some(log_id_at(1, 29))
    );
}
