//! Tests the errors reported when a log is opened with corrupt, missing or replaced files.

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_log_cut_below_its_watermark_is_refused() {
    let disk = Disk::new();
    let mut log = disk.open();
    for index in 0..5 {
        append(&mut log, vec![entry(1, index, 100)]).await;
    }
    drop(log);
    let newest = disk.files().pop().unwrap();
    let bytes = fs::read(&newest).unwrap();

    fs::write(&newest, &bytes[..bytes.len() - 60]).unwrap();

    assert!(disk.refusal().contains("ends at"), "{}", disk.refusal());
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tail_that_was_never_flushed_may_be_torn() {
    let disk = Disk::new();
    let mut log = disk.open();
    append(&mut log, vec![entry(1, 0, 100), entry(1, 1, 100)]).await;
    let before = disk.image();
    append(&mut log, vec![entry(1, 2, 100)]).await;
    let torn = disk.image();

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
    let left = check::files_in(directory).unwrap();

    let mut found = torn.open();
    assert_eq!(all(&mut found).await.len(), 2);
    assert_eq!(
        check::cut_since(&left, directory).unwrap(),
        20,
        "what is cut off is said"
    );
    append(&mut found, vec![entry(2, 2, 50)]).await;
    drop(found);
    assert_eq!(all(&mut torn.open()).await.len(), 3);
}

#[tokio::test(flavor = "multi_thread")]
async fn every_flipped_bit_of_the_log_is_found_at_the_start() {
    let disk = Disk::new();
    let mut log = disk.open();
    for index in 0..6 {
        append(&mut log, vec![entry(1, index, 40)]).await;
    }
    log.save_vote(&Vote::new(3, 1)).await.unwrap();
    drop(log);
    let newest = disk.files().pop().unwrap();
    let name = newest.file_name().unwrap().to_string_lossy().into_owned();
    let bytes = fs::read(&newest).unwrap();

    for place in 0..bytes.len() {
        let image = disk.image();
        let mut flipped = bytes.clone();
        flipped[place] ^= 1 << (place % 8);
        fs::write(
            image.root.path().join("log").join(newest.file_name().unwrap()),
            flipped,
        )
        .unwrap();
        assert!(
            image.refusal().contains(&name),
            "byte {place}: {}",
            image.refusal()
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_that_is_gone_cut_or_another_nodes_is_named() {
    let (disk, other) = (Disk::new(), Disk::new());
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
        let told = name.to_string_lossy().into_owned();
        let within = |image: &Disk| image.root.path().join("log").join(name);
        let gone = disk.image();
        fs::remove_file(within(&gone)).unwrap();
        assert!(gone.refusal().contains(&told), "{}", gone.refusal());
        let foreign = disk.image();
        fs::copy(within(&other), within(&foreign)).unwrap();
        assert!(foreign.refusal().contains(&told), "{}", foreign.refusal());
        for part in [0, 1, 3] {
            let cut = disk.image();
            let bytes = fs::read(within(&cut)).unwrap();
            fs::write(within(&cut), &bytes[..bytes.len() * part / 4]).unwrap();
            assert!(cut.refusal().contains(&told), "{}", cut.refusal());
        }
        let longer = disk.image();
        let mut bytes = fs::read(within(&longer)).unwrap();
        bytes.extend([1; 100]);
        fs::write(within(&longer), bytes).unwrap();
        assert!(longer.refusal().contains(&told), "{}", longer.refusal());
        // The failed attempt to open the log changed nothing.
        assert!(longer.refusal().contains(&told));
    }
    for part in ["seals", "watermark"] {
        let foreign = disk.image();
        let strange = foreign.root.path().join("strange");
        fs::create_dir(&strange).unwrap();
        Watermark::create(&strange.join("watermark"), &Origin::fixed(1 << 40)).unwrap();
        Seals::create(&strange.join("seals"), &Origin::fixed(1 << 40)).unwrap();
        fs::copy(strange.join(part), foreign.root.path().join(part)).unwrap();
        assert!(foreign.refusal().contains("belong"), "{}", foreign.refusal());
    }
    let whole = fs::read(disk.root.path().join("seals")).unwrap();
    for place in 0..whole.len() {
        let image = disk.image();
        let mut bytes = whole.clone();
        bytes[place] ^= 1 << (place % 8);
        fs::write(image.root.path().join("seals"), bytes).unwrap();
        assert!(image.refusal().contains("seals"), "byte {place}");
    }
    assert_eq!(all(&mut disk.image().open()).await.len(), 40);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_watermark_or_directory_is_refused() {
    let disk = Disk::new();
    append(&mut disk.open(), vec![entry(1, 0, 10)]).await;

    let image = disk.image();
    for file in image.files() {
        fs::remove_file(file).unwrap();
    }
    assert!(image.refusal().contains("is missing"), "{}", image.refusal());
    fs::remove_file(image.root.path().join("watermark")).unwrap();
    assert!(image.refusal().contains("watermark"));
    assert!(Path::new(&image.options().dir).is_dir());
}
