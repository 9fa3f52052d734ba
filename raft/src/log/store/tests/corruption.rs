//! Tests the errors reported when a log is opened with corrupt, missing or replaced files.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn rejects_log_truncated_below_watermark() {
    let disk = TestLogDir::new();
    let mut log = disk.open();
    for index in 0..5 {
        append(&mut log, vec![entry(1, index, 100)]).await;
    }
    drop(log);
    let newest = disk.files().pop().unwrap();
    let bytes = fs::read(&newest).unwrap();

    fs::write(&newest, &bytes[..bytes.len() - 60]).unwrap();

    assert!(
        disk.open_error_message().contains("ends at"),
        "{}",
        disk.open_error_message()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn tolerates_torn_unflushed_tail() {
    let disk = TestLogDir::new();
    let mut log = disk.open();
    append(&mut log, vec![entry(1, 0, 100), entry(1, 1, 100)]).await;
    let before = disk.crash_image();
    append(&mut log, vec![entry(1, 2, 100)]).await;
    let torn = disk.crash_image();

    fs::copy(
        before.root.path().join("watermark"),
        torn.root.path().join("watermark"),
    )
    .unwrap();
    let newest = torn.files().pop().unwrap();
    let bytes = fs::read(&newest).unwrap();
    let whole = fs::metadata(before.files().pop().unwrap()).unwrap().len();
    fs::write(&newest, &bytes[..usize::try_from(whole).unwrap() + 20]).unwrap();
    let directory = newest.parent().unwrap();
    let left = check::list_log_files(directory).unwrap();

    let mut found = torn.open();
    assert_eq!(read_all_entries(&mut found).await.len(), 2);
    assert_eq!(
        check::truncated_bytes(&left, directory).unwrap(),
        20,
        "what is cut off is said"
    );
    append(&mut found, vec![entry(2, 2, 50)]).await;
    drop(found);
    assert_eq!(read_all_entries(&mut torn.open()).await.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn open_detects_every_bit_flip() {
    let disk = TestLogDir::new();
    let mut log = disk.open();
    for index in 0..6 {
        append(&mut log, vec![entry(1, index, 40)]).await;
    }
    log.save_vote(&Vote::new(3, 1)).await.unwrap();
    drop(log);
    let newest = disk.files().pop().unwrap();
    let name = newest.file_name().unwrap().to_string_lossy().into_owned();
    let bytes = fs::read(&newest).unwrap();

    for offset in 0..bytes.len() {
        let image = disk.crash_image();
        let mut flipped = bytes.clone();
        flipped[offset] ^= 1 << (offset % 8);
        fs::write(
            image.root.path().join("log").join(newest.file_name().unwrap()),
            flipped,
        )
        .unwrap();
        assert!(
            image.open_error_message().contains(&name),
            "byte {offset}: {}",
            image.open_error_message()
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn error_names_missing_short_or_foreign_file() {
    let disk = TestLogDir::new();
    let other = TestLogDir::new();
    for (disk, term) in [(&disk, 1), (&other, 2)] {
        let mut log = disk.open();
        for index in 0..40 {
            append(&mut log, vec![entry(term, index, 10_000)]).await;
        }
    }
    let names: Vec<_> = disk
        .files()
        .iter()
        .map(|file| file.file_name().unwrap().to_owned())
        .collect();
    assert!(names.len() > 4, "{names:?}");

    for name in &names {
        let file_name = name.to_string_lossy().into_owned();
        let path_in = |image: &TestLogDir| image.root.path().join("log").join(name);
        let gone = disk.crash_image();
        fs::remove_file(path_in(&gone)).unwrap();
        assert!(
            gone.open_error_message().contains(&file_name),
            "{}",
            gone.open_error_message()
        );
        let foreign = disk.crash_image();
        fs::copy(path_in(&other), path_in(&foreign)).unwrap();
        assert!(
            foreign.open_error_message().contains(&file_name),
            "{}",
            foreign.open_error_message()
        );
        for part in [0, 1, 3] {
            let cut = disk.crash_image();
            let bytes = fs::read(path_in(&cut)).unwrap();
            fs::write(path_in(&cut), &bytes[..bytes.len() * part / 4]).unwrap();
            assert!(
                cut.open_error_message().contains(&file_name),
                "{}",
                cut.open_error_message()
            );
        }
        let longer = disk.crash_image();
        let mut bytes = fs::read(path_in(&longer)).unwrap();
        bytes.extend([1; 100]);
        fs::write(path_in(&longer), bytes).unwrap();
        assert!(
            longer.open_error_message().contains(&file_name),
            "{}",
            longer.open_error_message()
        );
        // The failed attempt to open the log changed nothing.
        assert!(longer.open_error_message().contains(&file_name));
    }
    for part in ["seals", "watermark"] {
        let foreign = disk.crash_image();
        let other_path = foreign.root.path().join("strange");
        fs::create_dir(&other_path).unwrap();
        Watermark::create(
            &other_path.join("watermark"),
            &LogOrigin::never_restarted(1 << 40),
        )
        .unwrap();
        ChecksumFile::create(&other_path.join("seals"), &LogOrigin::never_restarted(1 << 40)).unwrap();
        fs::copy(other_path.join(part), foreign.root.path().join(part)).unwrap();
        assert!(
            foreign.open_error_message().contains("belong"),
            "{}",
            foreign.open_error_message()
        );
    }
    let whole = fs::read(disk.root.path().join("seals")).unwrap();
    for offset in 0..whole.len() {
        let image = disk.crash_image();
        let mut bytes = whole.clone();
        bytes[offset] ^= 1 << (offset % 8);
        fs::write(image.root.path().join("seals"), bytes).unwrap();
        assert!(image.open_error_message().contains("seals"), "byte {offset}");
    }
    assert_eq!(read_all_entries(&mut disk.crash_image().open()).await.len(), 40);
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_missing_watermark_or_directory() {
    let disk = TestLogDir::new();
    append(&mut disk.open(), vec![entry(1, 0, 10)]).await;

    let image = disk.crash_image();
    for file in image.files() {
        fs::remove_file(file).unwrap();
    }
    assert!(
        image.open_error_message().contains("is missing"),
        "{}",
        image.open_error_message()
    );
    fs::remove_file(image.root.path().join("watermark")).unwrap();
    assert!(image.open_error_message().contains("watermark"));
    assert!(Path::new(&image.options().dir).is_dir());
}
