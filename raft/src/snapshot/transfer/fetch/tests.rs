//! Tests a single snapshot transfer with a sender that corrupts chunks.

use std::sync::atomic::{AtomicU64, Ordering};

use bytes::Bytes;
use tokio_stream::wrappers::ReceiverStream;

use super::*;

const MIB: usize = 1024 * 1024;

/// Serves requests for one file and corrupts the first chunk. Counts the requested chunks.
async fn send(
    file: Vec<u8>,
    mut wishes: mpsc::Receiver<Result<proto::SnapshotWish, Status>>,
    parts: mpsc::Sender<Result<proto::SnapshotPart, Status>>,
    pieces: Arc<AtomicU64>,
) {
    while let Some(Ok(wish)) = wishes.recv().await {
        let part = match wish.wish.unwrap() {
            Wish::Piece(range) => {
                let from = usize::try_from(range.offset).unwrap();
                let mut data = file[from..from + range.length as usize].to_vec();
                let sum = crc32c::crc32c(&data);
                if pieces.fetch_add(1, Ordering::SeqCst) == 0 {
                    data[7] ^= 1;
                }
                Part::Piece(proto::SnapshotPiece {
                    data: Bytes::from(data),
                    sum,
                })
            }
            Wish::Sum(beginning) => Part::Sum(crc32c::crc32c(
                &file[..usize::try_from(beginning.length).unwrap()],
            )),
            Wish::Kept(_) | Wish::Installed(_) => continue,
        };
        parts
            .send(Ok(proto::SnapshotPart { part: Some(part) }))
            .await
            .unwrap();
    }
}

/// Fetches `file` into `dir` and returns the number of chunks requested.
async fn fetch(dir: &Path, name: &str, file: &[u8]) -> Result<u64, Status> {
    let (wishes, wished) = mpsc::channel(16);
    let (parts, sent) = mpsc::channel(16);
    let pieces = Arc::new(AtomicU64::new(0));
    tokio::spawn(send(file.to_vec(), wished, parts, Arc::clone(&pieces)));
    let mut fetching = Fetching {
        dir: dir.to_path_buf(),
        parts: ReceiverStream::new(sent),
        wishes: &wishes,
    };
    let offered = proto::SnapshotFile {
        name: name.to_owned(),
        bytes: file.len() as u64,
    };
    fetching.fetch(&[offered]).await?;
    Ok(pieces.load(Ordering::SeqCst))
}

#[tokio::test]
async fn a_piece_that_came_damaged_is_fetched_again() {
    let dir = tempfile::tempdir().unwrap();
    let file: Vec<u8> = (0..=250).cycle().take(5 * MIB + 3).collect();

    let pieces = fetch(dir.path(), "000007.sst", &file).await.unwrap();

    assert_eq!(pieces, 7, "six, and one of them again");
    assert!(fs::read(dir.path().join("000007.sst")).unwrap() == file);
}

#[tokio::test]
async fn what_an_earlier_transfer_left_is_kept_where_it_is_the_same() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("000007.sst");
    let file: Vec<u8> = (0..=250).cycle().take(4 * MIB).collect();
    fs::write(dir.path().join("000001.sst"), "of a file that is gone").unwrap();

    fs::write(&path, &file[..3 * MIB]).unwrap();
    let rest = fetch(dir.path(), "000007.sst", &file).await.unwrap();
    assert_eq!(rest, 2, "one, and that again");
    assert!(fs::read(&path).unwrap() == file);

    let mut other = file.clone();
    other[9] ^= 1;
    fs::write(&path, other).unwrap();
    let all = fetch(dir.path(), "000007.sst", &file).await.unwrap();
    assert_eq!(all, 5);
    assert!(fs::read(&path).unwrap() == file);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
}

#[tokio::test]
async fn a_file_elsewhere_is_no_part_of_a_snapshot() {
    let dir = tempfile::tempdir().unwrap();

    for name in ["../identity", "/etc/passwd", "..", ""] {
        let refused = fetch(dir.path(), name, b"anything").await.unwrap_err();
        assert_eq!(refused.code(), tonic::Code::InvalidArgument, "{name}");
    }
}
