//! Names the objects of a generation. They have the same names as the files of a backup directory, so a generation that
//! is downloaded and decrypted with other tools is a backup directory.

use object_store::path::Path as Key;

use crate::backup::generation::ENCRYPTED_SUFFIX;
use crate::backup::{FILES, MANIFEST, StoredFile};

/// The keys of one generation's objects.
pub(super) struct ObjectKeys {
    folder: Key,
    suffix: &'static str,
}

impl ObjectKeys {
    pub(super) fn new(folder: Key, is_encrypted: bool) -> Self {
        let suffix = if is_encrypted { ENCRYPTED_SUFFIX } else { "" };
        Self { folder, suffix }
    }

    pub(super) fn manifest_key(&self) -> Key {
        self.folder.clone().join(format!("{MANIFEST}{}", self.suffix))
    }

    pub(super) fn file_key(&self, file: &StoredFile) -> Key {
        let name = format!("{}.{}{}", file.name, file.checksum, self.suffix);
        self.folder.clone().join(FILES).join(name)
    }
}
