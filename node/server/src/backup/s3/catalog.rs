//! Names the objects of incremental generations, and decides which to reuse and which to delete. A backup may list
//! objects but not read them, so everything that these decisions need is in the names.
//!
//! Invariant: a generation *claims* each shared object before it uploads or reuses it, and only unclaimed objects are
//! deleted. An object that has lost its last claim is never reused, and its name is never written again, so a deletion
//! is safe however late it arrives.

#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

use crate::backup::MANIFEST;
use crate::backup::generation::{ENCRYPTED_SUFFIX, Generation, GenerationId, is_hex};

/// A listing of the folder of incremental backups, which contains these names:
///
/// - `objects/OWNER/NUMBER.CONTENT` is a shared object, which the generation `OWNER` uploaded.
/// - `manifests/ID/claims/OWNER.GROUP.BITS` is empty. It claims the object `128 * GROUP + n` for each bit `n`.
/// - `manifests/ID/node/NODE` is empty, and names the node that served the generation.
/// - `manifests/ID/backup.json` is the manifest.
#[derive(Default)]
pub(super) struct Catalog {
    generations: BTreeMap<GenerationId, ListedGeneration>,
    /// The shared objects by their owner and group.
    objects: BTreeMap<GenerationId, BTreeMap<u32, Vec<ListedObject>>>,
}

/// Identifies a shared object, which stores one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct ObjectId {
    pub(super) owner: GenerationId,
    pub(super) number: u32,
    /// A hash of the file's fingerprint and the recipients, followed by `.age` if there are any.
    pub(super) content: String,
}

/// A shared object in a listing.
pub(super) struct ListedObject {
    pub(super) id: ObjectId,
    pub(super) bytes: u64,
    written_unix_seconds: i64,
}

#[derive(Default)]
struct ListedGeneration {
    /// The name and the size of the manifest.
    manifest: Option<(String, u64)>,
    node: Option<u64>,
    claims: Vec<Claim>,
    written_unix_seconds: i64,
}

struct Claim {
    owner: GenerationId,
    group: u32,
    bits: u128,
}

/// Returns the name of a generation's own folder.
pub(super) fn generation_folder(id: &GenerationId) -> String {
    format!("manifests/{id}")
}

/// Returns the name that records which node served a generation.
pub(super) fn node_name(id: &GenerationId, node: u64) -> String {
    format!("{}/node/{node}", generation_folder(id))
}

/// Returns the names with which the generation `id` claims these objects.
pub(super) fn claim_names(id: &GenerationId, objects: &[ObjectId]) -> Vec<String> {
    let mut groups = BTreeMap::<_, u128>::new();
    for object in objects {
        *groups.entry((&object.owner, object.group())).or_default() |= object.bit();
    }
    let claims = groups.into_iter().map(|((owner, group), bits)| Claim {
        owner: owner.clone(),
        group,
        bits,
    });
    claims.map(|claim| claim.name(id)).collect()
}

impl Catalog {
    /// Adds an object from the listing. Returns `None` and ignores it if no backup writes such a name.
    pub(super) fn add(&mut self, name: &str, bytes: u64, written_unix_seconds: i64) -> Option<()> {
        if let Some(id) = ObjectId::parse(name) {
            let groups = self.objects.entry(id.owner.clone()).or_default();
            groups.entry(id.group()).or_default().push(ListedObject {
                id,
                bytes,
                written_unix_seconds,
            });
            return Some(());
        }
        let (id, rest) = name.strip_prefix("manifests/")?.split_once('/')?;
        let id: GenerationId = id.parse().ok()?;
        let claim = Claim::parse(rest).filter(|claim| claim.name(&id) == name);
        let node = rest.strip_prefix("node/").and_then(|node| node.parse().ok());
        let node = node.filter(|node| node_name(&id, *node) == name);
        let is_manifest = rest.strip_suffix(ENCRYPTED_SUFFIX).unwrap_or(rest) == MANIFEST;
        if claim.is_none() && node.is_none() && !is_manifest {
            return None;
        }
        let generation = self.generations.entry(id).or_default();
        generation.claims.extend(claim);
        generation.node = generation.node.or(node);
        generation.written_unix_seconds = generation.written_unix_seconds.max(written_unix_seconds);
        if is_manifest {
            generation.manifest = Some((name.to_owned(), bytes));
        }
        Some(())
    }

    /// Summarizes each generation. Its size includes the objects that it shares with others.
    pub(super) fn generations(&self) -> impl Iterator<Item = Generation> {
        self.generations.iter().map(|(id, listed)| {
            let claimed = listed.claims.iter().map(|claim| claim.bits.count_ones() as usize);
            let mut generation = Generation {
                written_unix_seconds: listed.written_unix_seconds,
                is_complete: listed.manifest.is_some(),
                lacks_objects: self.claimed_by(id).count() < claimed.sum::<usize>(),
                is_incremental: true,
                node: listed.node,
                ..Generation::new(id.clone())
            };
            if let Some((name, bytes)) = &listed.manifest {
                generation.bytes = *bytes;
                generation.is_encrypted = name.ends_with(ENCRYPTED_SUFFIX);
            }
            for object in self.claimed_by(id) {
                generation.bytes = generation.bytes.saturating_add(object.bytes);
                generation.written_unix_seconds =
                    generation.written_unix_seconds.max(object.written_unix_seconds);
                generation.is_encrypted |= object.id.content.ends_with(ENCRYPTED_SUFFIX);
            }
            generation
        })
    }

    /// Returns the existing objects that a generation claims.
    pub(super) fn claimed_by(&self, id: &GenerationId) -> impl Iterator<Item = &ListedObject> {
        let claims = self
            .generations
            .get(id)
            .into_iter()
            .flat_map(|listed| &listed.claims);
        claims.flat_map(|claim| {
            let group = self
                .objects
                .get(&claim.owner)
                .and_then(|groups| groups.get(&claim.group));
            group
                .into_iter()
                .flatten()
                .filter(|object| claim.bits & object.id.bit() != 0)
        })
    }

    /// Returns the objects that a new generation may reuse, oldest first. They include those of interrupted backups.
    pub(super) fn reusable_objects(&self) -> impl Iterator<Item = &ListedObject> {
        // A generation uploads nothing until it has confirmed its claims. Before that, they may have come too late.
        let is_claimed =
            self.claimed_by_any(|id, listed| listed.manifest.is_some() || self.objects.contains_key(id));
        self.all_objects().filter(move |object| is_claimed(&object.id))
    }

    /// Returns the names of the objects that no generation claims.
    pub(super) fn unclaimed_objects(&self) -> BTreeSet<String> {
        let is_claimed = self.claimed_by_any(|_, _| true);
        let unclaimed = self.all_objects().filter(|object| !is_claimed(&object.id));
        unclaimed.map(|object| object.id.name()).collect()
    }

    /// Returns the names and sizes of a generation's manifest and of all shared objects. A restore needs no claims.
    pub(super) fn sizes_for_restore(&self, id: &GenerationId) -> impl Iterator<Item = (String, u64)> {
        let manifest = self
            .generations
            .get(id)
            .and_then(|listed| listed.manifest.clone());
        self.all_objects()
            .map(|object| (object.id.name(), object.bytes))
            .chain(manifest)
    }

    /// Returns the names in a generation's own folder, as batches to delete one after the other.
    pub(super) fn deletion_steps(&self, id: &GenerationId) -> Vec<Vec<String>> {
        let Some(listed) = self.generations.get(id) else {
            return Vec::new();
        };
        let claims = listed.claims.iter().map(|claim| claim.name(id));
        // Order: delete the manifest first, so that a generation that has lost claims does not look complete.
        vec![
            listed.manifest.iter().map(|(name, _)| name.clone()).collect(),
            claims
                .chain(listed.node.map(|node| node_name(id, node)))
                .collect(),
        ]
    }

    /// Returns a test of whether one of the selected generations claims an object.
    fn claimed_by_any(
        &self,
        is_selected: impl Fn(&GenerationId, &ListedGeneration) -> bool,
    ) -> impl Fn(&ObjectId) -> bool {
        let mut groups = BTreeMap::<_, u128>::new();
        let selected = self
            .generations
            .iter()
            .filter(|(id, listed)| is_selected(id, listed));
        for claim in selected.flat_map(|(_, listed)| &listed.claims) {
            *groups.entry((&claim.owner, claim.group)).or_default() |= claim.bits;
        }
        move |object| {
            groups
                .get(&(&object.owner, object.group()))
                .is_some_and(|bits| bits & object.bit() != 0)
        }
    }

    fn all_objects(&self) -> impl Iterator<Item = &ListedObject> {
        self.objects.values().flat_map(BTreeMap::values).flatten()
    }
}

impl ObjectId {
    pub(super) fn name(&self) -> String {
        format!("objects/{}/{}.{}", self.owner, self.number, self.content)
    }

    fn parse(name: &str) -> Option<Self> {
        let (owner, rest) = name.strip_prefix("objects/")?.split_once('/')?;
        let (number, content) = rest.split_once('.')?;
        let id = Self {
            owner: owner.parse().ok()?,
            number: number.parse().ok()?,
            content: content.to_owned(),
        };
        let hash = content.strip_suffix(ENCRYPTED_SUFFIX).unwrap_or(content);
        (is_hex(hash, 32) && id.name() == name).then_some(id)
    }

    fn group(&self) -> u32 {
        self.number / u128::BITS
    }

    fn bit(&self) -> u128 {
        1 << (self.number % u128::BITS)
    }
}

impl Claim {
    fn name(&self, id: &GenerationId) -> String {
        format!(
            "{}/claims/{}.{}.{:x}",
            generation_folder(id),
            self.owner,
            self.group,
            self.bits
        )
    }

    /// Parses a name relative to its generation's folder.
    fn parse(name: &str) -> Option<Self> {
        let (owner, rest) = name.strip_prefix("claims/")?.split_once('.')?;
        let (group, bits) = rest.split_once('.')?;
        Some(Self {
            owner: owner.parse().ok()?,
            group: group.parse().ok()?,
            bits: u128::from_str_radix(bits, 16).ok()?,
        })
    }
}
