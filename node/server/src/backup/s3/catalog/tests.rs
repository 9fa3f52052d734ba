//! Tests which shared objects are reused and deleted.

use pushrail_fuzzer::Fuzzer;

use super::*;

fn generation(number: u32) -> GenerationId {
    format!("{number}-20261227T141000Z-1a2b3c4d-9f3e12ab")
        .parse()
        .unwrap()
}

fn object(owner: u32, number: u32) -> ObjectId {
    ObjectId {
        owner: generation(owner),
        number,
        content: format!("{number:032x}"),
    }
}

/// Returns a catalog with the objects `stored`, in which the incomplete generation 2 claims `claimed`.
fn catalog(stored: &[ObjectId], claimed: &[ObjectId]) -> Catalog {
    let mut catalog = Catalog::default();
    for name in stored
        .iter()
        .map(ObjectId::name)
        .chain(claim_names(&generation(2), claimed))
    {
        catalog.add(&name, 1, 0).unwrap();
    }
    catalog
}

#[test]
fn deletes_exactly_the_unclaimed_objects() {
    let stored = Vec::from_iter((0..300).flat_map(|number| [object(1, number), object(2, number)]));
    let unclaimed = [object(1, 0), object(1, 127), object(2, 128), object(2, 299)];
    let mut claimed = stored.clone();
    claimed.retain(|object| !unclaimed.contains(object));

    let catalog = catalog(&stored, &claimed);

    assert_eq!(claim_names(&generation(2), &claimed).len(), 6);
    assert_eq!(
        catalog.unclaimed_objects(),
        unclaimed.iter().map(ObjectId::name).collect()
    );
    assert_eq!(catalog.reusable_objects().count(), claimed.len());
    assert_eq!(catalog.claimed_by(&generation(2)).count(), claimed.len());
    assert!(!catalog.generations().next().unwrap().lacks_objects);
}

#[test]
fn unconfirmed_claim_prevents_deletion_but_allows_no_reuse() {
    let catalog = catalog(&[object(1, 0)], &[object(1, 0), object(2, 0)]);

    assert!(catalog.unclaimed_objects().is_empty());
    assert_eq!(catalog.reusable_objects().count(), 0);
    assert!(catalog.generations().next().unwrap().lacks_objects);
}

#[test]
fn each_upload_postpones_abandonment() {
    let mut catalog = catalog(&[], &[object(2, 0)]);

    catalog.add(&object(2, 0).name(), 1, 99);

    assert_eq!(catalog.generations().next().unwrap().written_unix_seconds, 99);
}

#[test]
fn fuzz_deletes_only_listed_names() {
    let id = generation(2);
    let mut samples = claim_names(&id, &[object(1, 200)]);
    samples.extend([
        object(1, 7).name(),
        node_name(&id, 3),
        format!("manifests/{id}/backup.json.age"),
    ]);

    Fuzzer::new(samples)
        .with_tokens(["/", "+", "0", ".age"])
        .run_text(|name| {
            let mut catalog = Catalog::default();
            let accepted = catalog.add(name, 1, 0).map(|()| name);
            let own = catalog
                .generations()
                .flat_map(|listed| catalog.deletion_steps(&listed.id));
            let deleted = Vec::from_iter(own.flatten().chain(catalog.unclaimed_objects()));
            assert_eq!(deleted, Vec::from_iter(accepted));
        });
}
