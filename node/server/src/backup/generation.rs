//! Names the generations of backups in a bucket, and decides which to restore and which to delete.
//!
//! Invariant: generations are ordered by a number that each backup increments, so a wrong clock cannot make an old
//! generation look new. All processes agree on the order, so concurrent backups never delete the newest generation.

#[cfg(test)]
mod tests;

use std::fmt;
use std::str::FromStr;

use crate::backup::{BackupError, FILES, MANIFEST};

/// The suffix of every encrypted object.
pub(super) const ENCRYPTED_SUFFIX: &str = ".age";
/// An incomplete generation is abandoned if nothing was added to it for this long. Until then, another process may
/// still be uploading it.
const ABANDONED_SECONDS: i64 = 24 * 60 * 60;

/// The ID of a generation, such as `42-20261227T141000Z-1a2b3c4d-9f3e12ab`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct GenerationId {
    number: u32,
    /// The time at which the backup started, for people to read.
    time: String,
    /// The first eight digits of the cluster's ID.
    pub(crate) cluster: String,
    /// Keeps concurrent backups apart, which get the same number.
    random: String,
}

/// What a listing of the bucket shows about a generation.
#[derive(Debug)]
pub(crate) struct Generation {
    pub(crate) id: GenerationId,
    pub(crate) bytes: u64,
    /// When its last object was written, by the store's clock.
    pub(crate) written_unix_seconds: i64,
    /// Whether it has a manifest, which is uploaded last.
    pub(crate) is_complete: bool,
    /// Whether a shared object that it claims is missing.
    pub(crate) lacks_objects: bool,
    pub(crate) is_encrypted: bool,
    pub(crate) is_incremental: bool,
    /// The node that served it. Only an incremental generation records this.
    pub(crate) node: Option<u64>,
}

/// The kinds of objects in a generation.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum ObjectKind {
    Manifest,
    File,
}

/// Chooses the generation to restore: `requested`, or else the newest complete one. `all` is sorted, oldest first.
pub(crate) fn choose_generation<'a>(
    all: &'a [Generation],
    requested: Option<&GenerationId>,
) -> Result<&'a Generation, BackupError> {
    let mut complete = all.iter().rev().filter(|generation| generation.is_complete);
    if let Some(requested) = requested {
        return complete
            .find(|generation| generation.id == *requested)
            .ok_or_else(|| {
                BackupError::Missing(format!(
                    "there is no complete generation {requested}; list the generations with --list"
                ))
            });
    }
    let newest = complete.next().ok_or_else(|| {
        BackupError::Missing("there is no complete backup; check the bucket and the prefix".to_owned())
    })?;
    // The newest backup may belong to a drill, or to an empty cluster that was formed by mistake after a disaster.
    if complete.any(|other| other.id.cluster != newest.id.cluster) {
        return Err(BackupError::UnusableDirectory(
            "there are backups of more than one cluster; list them with --list, and choose one with --generation"
                .to_owned(),
        ));
    }
    Ok(newest)
}

/// Checks that an unencrypted backup may follow these generations, which are sorted, oldest first. After an encrypted
/// one, the recipients were probably forgotten.
pub(crate) fn check_unencrypted_allowed(all: &[Generation]) -> Result<(), BackupError> {
    match all.iter().rfind(|generation| generation.is_complete) {
        Some(newest) if newest.is_encrypted => Err(BackupError::UnusableDirectory(format!(
            "the newest generation, {}, is encrypted; set --recipient or --recipients-file, or use another prefix \
             for unencrypted backups",
            newest.id
        ))),
        Some(_) | None => Ok(()),
    }
}

/// Returns the node whose files an incremental backup of `cluster` can reuse: that of the newest complete incremental
/// generation, or else that of the newest incomplete one.
pub(crate) fn preferred_node(all: &[Generation], cluster: &str) -> Option<u64> {
    all.iter()
        .filter(|generation| generation.node.is_some() && cluster.starts_with(&generation.id.cluster))
        .max_by_key(|generation| (generation.is_complete, &generation.id))?
        .node
}

/// Returns the generations to delete now that `own` is complete. `all` is sorted, oldest first. The result never
/// includes `own`, which is the only generation known to be good, or a generation of another cluster.
pub(super) fn obsolete_generations<'a>(
    all: &'a [Generation],
    own: &GenerationId,
    keep: usize,
) -> Vec<&'a GenerationId> {
    let Some(now) = all
        .iter()
        .find(|generation| generation.id == *own && generation.is_intact())
    else {
        return Vec::new();
    };
    let newest_first = || {
        all.iter()
            .rev()
            .filter(|generation| generation.id.cluster == own.cluster)
    };
    // A generation that has lost objects does not count. It expires in its turn, because they may be recoverable.
    let mut kept = 0;
    let expired = newest_first()
        .filter(|generation| generation.is_complete)
        .skip_while(|generation| {
            let is_kept = kept < keep;
            kept += usize::from(generation.is_intact());
            is_kept
        });
    let abandoned = newest_first().filter(|generation| {
        !generation.is_complete
            && now.written_unix_seconds - generation.written_unix_seconds > ABANDONED_SECONDS
    });
    let ids = expired.chain(abandoned).map(|generation| &generation.id);
    ids.filter(|id| *id != own).collect()
}

/// Parses an object's key, relative to the folder of all generations. Returns `None` if no backup writes such a key.
pub(super) fn parse_object_key(key: &str) -> Option<(GenerationId, ObjectKind)> {
    let (id, name) = key.split_once('/')?;
    let name = name.strip_suffix(ENCRYPTED_SUFFIX).unwrap_or(name);
    let kind = if name == MANIFEST {
        ObjectKind::Manifest
    } else {
        let (file, checksum) = name.strip_prefix(FILES)?.strip_prefix('/')?.rsplit_once('.')?;
        (!file.contains('/') && is_hex(checksum, 32)).then_some(ObjectKind::File)?
    };
    Some((id.parse().ok()?, kind))
}

impl Generation {
    /// Whether the generation was completed, and the listing shows no loss since.
    pub(crate) fn is_intact(&self) -> bool {
        self.is_complete && !self.lacks_objects
    }

    /// Returns a generation of which no object has been listed yet.
    pub(super) fn new(id: GenerationId) -> Self {
        Self {
            id,
            bytes: 0,
            written_unix_seconds: 0,
            is_complete: false,
            lacks_objects: false,
            is_encrypted: false,
            is_incremental: false,
            node: None,
        }
    }
}

impl GenerationId {
    /// Returns a new ID that is greater than those of all `earlier` generations.
    pub(crate) fn next_after(earlier: &[Generation], cluster: &str) -> Self {
        let last = earlier.iter().map(|generation| generation.id.number).max();
        Self {
            number: last.unwrap_or_default().saturating_add(1),
            time: jiff::Timestamp::now().strftime("%Y%m%dT%H%M%SZ").to_string(),
            cluster: cluster.chars().take(8).collect(),
            random: format!("{:08x}", rand::random::<u32>()),
        }
    }
}

impl FromStr for GenerationId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str =
            "expected an ID such as 42-20261227T141000Z-1a2b3c4d-9f3e12ab, as --list prints it";
        let parts: Vec<&str> = text.splitn(4, '-').collect();
        let [number, time, cluster, random] = parts[..] else {
            return Err(EXPECTED);
        };
        let id = Self {
            number: number.parse().map_err(|_| EXPECTED)?,
            time: time.to_owned(),
            cluster: cluster.to_owned(),
            random: random.to_owned(),
        };
        let shape = time
            .bytes()
            .map(|byte| if byte.is_ascii_digit() { b'0' } else { byte });
        let is_valid = shape.eq(*b"00000000T000000Z") && is_hex(cluster, 8) && is_hex(random, 8);
        (is_valid && id.number.to_string() == number)
            .then_some(id)
            .ok_or(EXPECTED)
    }
}

impl fmt::Display for GenerationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(
            f,
            "{}-{}-{}-{}",
            self.number, self.time, self.cluster, self.random
        )
    }
}

/// Whether `text` consists of this many lowercase hexadecimal digits.
pub(super) fn is_hex(text: &str, digits: usize) -> bool {
    text.len() == digits && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'))
}
