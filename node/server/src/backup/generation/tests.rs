//! Tests which generations are restored and deleted, and which keys belong to a backup.

use pushrail_fuzzer::Fuzzer;

use super::*;

const HOUR: i64 = 60 * 60;
const ID: &str = "42-20261227T141000Z-1a2b3c4d-9f3e12ab";
const CHECKSUM: &str = "0123456789abcdef0123456789abcdef";

fn complete_generation(number: u32) -> Generation {
    Generation {
        id: GenerationId {
            number,
            ..ID.parse().unwrap()
        },
        bytes: 1,
        written_unix_seconds: 100 * HOUR,
        is_complete: true,
        lacks_objects: false,
        is_encrypted: false,
        is_incremental: false,
        node: None,
    }
}

fn incomplete_generation(number: u32, idle_hours: i64) -> Generation {
    Generation {
        written_unix_seconds: (100 - idle_hours) * HOUR,
        is_complete: false,
        ..complete_generation(number)
    }
}

fn with_other_cluster(mut generation: Generation) -> Generation {
    generation.id.cluster = "ffffffff".to_owned();
    generation
}

fn pruned_numbers(all: &[Generation], own: u32, keep: usize) -> Vec<u32> {
    let ids = obsolete_generations(all, &complete_generation(own).id, keep);
    ids.iter().map(|id| id.number).collect()
}

#[test]
fn retention_counts_only_complete_generations() {
    let all = [
        complete_generation(1),
        complete_generation(2),
        incomplete_generation(3, 1),
        complete_generation(4),
    ];

    assert_eq!(pruned_numbers(&all, 4, 2), [1]);
}

#[test]
fn generation_with_lost_objects_displaces_no_other() {
    let mut all = [1, 2, 3, 4].map(complete_generation);
    all[2].lacks_objects = true;

    assert_eq!(pruned_numbers(&all, 4, 2), [1]);
    assert_eq!(pruned_numbers(&all, 4, 1), [3, 2, 1]);
    assert!(pruned_numbers(&all, 3, 1).is_empty());
    // A restore must fail instead of silently using older data.
    assert_eq!(choose_generation(&all[..3], None).unwrap().id.number, 3);
}

#[test]
fn prunes_incomplete_generation_after_one_day() {
    let all = [
        incomplete_generation(1, 25),
        incomplete_generation(2, 23),
        complete_generation(3),
    ];

    assert_eq!(pruned_numbers(&all, 3, 1), [1]);
}

#[test]
fn prune_ignores_other_clusters() {
    let all = [
        with_other_cluster(incomplete_generation(1, 99)),
        with_other_cluster(complete_generation(2)),
        complete_generation(3),
        with_other_cluster(complete_generation(4)),
        complete_generation(5),
    ];

    assert!(pruned_numbers(&all, 5, 2).is_empty());
}

#[test]
fn prune_keeps_newest_and_own_generation() {
    let all = [
        complete_generation(1),
        complete_generation(2),
        complete_generation(3),
    ];

    assert_eq!(pruned_numbers(&all, 2, 1), [1]);
    assert_eq!(pruned_numbers(&all, 3, 1), [2, 1]);
}

#[test]
fn prune_requires_complete_new_generation() {
    let all = [
        complete_generation(1),
        complete_generation(2),
        incomplete_generation(3, 0),
    ];

    assert!(pruned_numbers(&all, 3, 1).is_empty());
}

#[test]
fn new_generation_sorts_last_despite_clock_skew() {
    let mut earlier = complete_generation(9);
    earlier.id.time = "29991231T000000Z".to_owned();

    let id = GenerationId::next_after(std::slice::from_ref(&earlier), CHECKSUM);

    assert!(id > earlier.id);
    assert_eq!(id.to_string().parse(), Ok(id));
}

#[test]
fn restore_picks_newest_of_single_cluster() {
    let all = [
        with_other_cluster(complete_generation(1)),
        complete_generation(2),
        complete_generation(3),
        incomplete_generation(4, 0),
    ];

    assert_eq!(choose_generation(&all[1..], None).unwrap().id.number, 3);
    assert!(matches!(
        choose_generation(&all, None),
        Err(BackupError::UnusableDirectory(_))
    ));
    assert_eq!(choose_generation(&all, Some(&all[0].id)).unwrap().id.number, 1);
    assert!(matches!(
        choose_generation(&all, Some(&all[3].id)),
        Err(BackupError::Missing(_))
    ));
}

#[test]
fn ignores_unrelated_object_keys() {
    for key in [
        "backup.json".to_owned(),
        "monday/backup.json".to_owned(),
        format!("0{ID}/backup.json"),
        format!("{ID}-copy/backup.json"),
        format!("{ID}/backup.json.old"),
        format!("{ID}/files/notes.txt"),
        format!("{ID}/files/old/CURRENT.{CHECKSUM}"),
    ] {
        assert_eq!(parse_object_key(&key), None, "{key}");
    }
}

#[test]
fn fuzz_parsed_key_stays_in_generation() {
    let samples = [
        format!("{ID}/backup.json.age"),
        format!("{ID}/files/000012.sst.{CHECKSUM}"),
    ];
    assert!(samples.iter().all(|key| parse_object_key(key).is_some()));

    Fuzzer::new(samples)
        .with_tokens(["/", "-", "+", ".age"])
        .run_text(|key| {
            if let Some((id, _)) = parse_object_key(key) {
                assert!(key.starts_with(&format!("{id}/")));
            }
        });
}
