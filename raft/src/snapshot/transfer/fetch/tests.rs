//! Tests a single snapshot transfer with a sender that corrupts chunks.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use tokio_stream::wrappers::ReceiverStream;

use super::*;

const MIB: usize = 1024 * 1024;

/// Serves requests for one file and corrupts the first chunk. Counts the requested chunks.
async fn serve_with_corrupt_chunk(
    file: Vec<u8>,
    mut requests: mpsc::Receiver<Result<proto::SnapshotWish, Status>>,
    parts: mpsc::Sender<Result<proto::SnapshotPart, Status>>,
    chunks: Arc<AtomicU64>,
) {
    while let Some(Ok(request)) = requests.recv().await {
        let part = match request.wish.unwrap() {
            Wish::Piece(range) => {
                let from = usize::try_from(range.offset).unwrap();
                let mut data = file[from..from + range.length as usize].to_vec();
                let sum = crc32c::crc32c(&data);
                if chunks.fetch_add(1, Ordering::SeqCst) == 0 {
                    data[7] ^= 1;
                }
                Part::Piece(proto::SnapshotPiece {
                    data: Bytes::from(data),
                    sum,
                })
            }
            Wish::Sum(prefix) => Part::Sum(crc32c::crc32c(&file[..usize::try_from(prefix.length).unwrap()])),
            Wish::Kept(_) | Wish::Installed(_) | Wish::PreviousSender(_) => continue,
        };
        parts
            .send(Ok(proto::SnapshotPart { part: Some(part) }))
            .await
            .unwrap();
    }
}

/// Fetches `file` into `dir` and returns the number of chunks requested.
async fn fetch_and_count_chunks(dir: &Path, name: &str, file: &[u8]) -> Result<u64, Status> {
    fetch_next_to_state(dir, &dir.join("none"), &mut VerifiedFiles::default(), name, file).await
}

async fn fetch_next_to_state(
    dir: &Path,
    state_dir: &Path,
    verified: &mut VerifiedFiles,
    name: &str,
    file: &[u8],
) -> Result<u64, Status> {
    let (requests, requests_rx) = mpsc::channel(16);
    let (parts, sent) = mpsc::channel(16);
    let chunks = Arc::new(AtomicU64::new(0));
    tokio::spawn(serve_with_corrupt_chunk(
        file.to_vec(),
        requests_rx,
        parts,
        Arc::clone(&chunks),
    ));
    let mut download = SnapshotDownload {
        dir: dir.to_path_buf(),
        state_dir: state_dir.to_path_buf(),
        verified,
        needed: &NeededSnapshot::default(),
        parts: ReceiverStream::new(sent),
        requests: &requests,
    };
    let offered = proto::SnapshotFile {
        name: name.to_owned(),
        bytes: file.len() as u64,
    };
    download.fetch(&[offered]).await?;
    Ok(chunks.load(Ordering::SeqCst))
}

#[tokio::test]
async fn refetches_corrupt_chunk() {
    let dir = tempfile::tempdir().unwrap();
    let file: Vec<u8> = (0..=250).cycle().take(5 * MIB + 3).collect();

    let chunks = fetch_and_count_chunks(dir.path(), "000007.sst", &file)
        .await
        .unwrap();

    assert_eq!(chunks, 7, "six, and one of them again");
    assert!(fs::read(dir.path().join("000007.sst")).unwrap() == file);
}

#[tokio::test]
async fn resumes_matching_partial_download() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("000007.sst");
    let file: Vec<u8> = (0..=250).cycle().take(4 * MIB).collect();
    fs::write(dir.path().join("000001.sst"), "of a file that is gone").unwrap();

    fs::write(&path, &file[..3 * MIB]).unwrap();
    let rest = fetch_and_count_chunks(dir.path(), "000007.sst", &file)
        .await
        .unwrap();
    assert_eq!(rest, 2, "one, and that again");
    assert!(fs::read(&path).unwrap() == file);

    let mut other = file.clone();
    other[9] ^= 1;
    fs::write(&path, other).unwrap();
    let all = fetch_and_count_chunks(dir.path(), "000007.sst", &file)
        .await
        .unwrap();
    assert_eq!(all, 5);
    assert!(fs::read(&path).unwrap() == file);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
}

#[tokio::test]
async fn partial_download_survives_only_brief_shortages() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("000007.sst");
    fs::write(&path, "a part").unwrap();
    let (requests, _) = mpsc::channel(1);
    let download = SnapshotDownload {
        dir: dir.path().to_path_buf(),
        state_dir: PathBuf::new(),
        verified: &mut VerifiedFiles::default(),
        needed: &NeededSnapshot::default(),
        parts: futures::stream::empty::<Result<proto::SnapshotPart, Status>>(),
        requests: &requests,
    };
    let mut now = Instant::now();

    for (needed_bytes, is_kept) in [(u64::MAX, true), (0, true), (u64::MAX, true), (u64::MAX, false)] {
        now += PARTIAL_DOWNLOAD_TTL;
        let checked = download.check_space(needed_bytes, now).await;

        assert_eq!((checked.is_ok(), path.exists()), (needed_bytes == 0, is_kept));
    }
}

#[tokio::test]
async fn rejects_file_name_outside_directory() {
    let dir = tempfile::tempdir().unwrap();

    for name in ["../identity", "/etc/passwd", "..", ""] {
        let rejected = fetch_and_count_chunks(dir.path(), name, b"anything")
            .await
            .unwrap_err();
        assert_eq!(rejected.code(), tonic::Code::InvalidArgument, "{name}");
    }
}

#[tokio::test]
async fn reuses_state_file_but_never_overwrites_it() {
    let [dir, state] = [(); 2].map(|()| tempfile::tempdir().unwrap());
    let name = "000007.sst";
    fs::write(state.path().join(name), "the first").unwrap();
    let mut verified = VerifiedFiles::default();

    for (database, content, expected_chunks) in [
        (Some(1), "the first", 0),
        (Some(2), "the other", 2),
        (None, "the third", 2),
        (None, "the final", 2),
    ] {
        verified.select_database(database);
        let chunks = fetch_next_to_state(dir.path(), state.path(), &mut verified, name, content.as_bytes());

        assert_eq!(chunks.await.unwrap(), expected_chunks, "{content}");
        assert_eq!(fs::read_to_string(dir.path().join(name)).unwrap(), content);
        assert_eq!(fs::read_to_string(state.path().join(name)).unwrap(), "the first");
    }
}
