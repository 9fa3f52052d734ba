//! Downloads a generation, decrypts it, and checks each file against the manifest. Nothing in the bucket is trusted to
//! be intact.

use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io::{self, Read, Seek as _, Write as _};
use std::path::Path;

use object_store::path::Path as Key;

use crate::backup::encryption::{DecryptionKeys, HEADER_BYTES_MAX};
use crate::backup::generation::Generation;
use crate::backup::s3::bucket::{BucketClient, MANIFEST_BYTES_MAX, local_io_error};
use crate::backup::s3::catalog::generation_folder;
use crate::backup::s3::keys::ObjectKeys;
use crate::backup::s3::shared_object;
use crate::backup::{BackupError, Manifest, StoredFile, io_error_at, read_and_verify_checksum};

/// A generation that is being restored.
pub(crate) struct GenerationDownload<'a> {
    bucket: &'a BucketClient,
    identities: Option<&'a DecryptionKeys>,
    keys: ObjectKeys,
    sizes: BTreeMap<Key, u64>,
    /// The directory for the state's files. It also holds each object while it is decrypted.
    target: &'a Path,
}

impl<'a> GenerationDownload<'a> {
    /// Lists the generation's objects, and creates the directory `target`.
    pub(crate) async fn start(
        bucket: &'a BucketClient,
        generation: &Generation,
        identities: Option<&'a DecryptionKeys>,
        target: &'a Path,
    ) -> Result<Self, BackupError> {
        let id = &generation.id;
        if generation.is_encrypted != identities.is_some() {
            return Err(BackupError::Invalid(if generation.is_encrypted {
                format!("generation {id} is encrypted; set --identity-file to the file with its age identity")
            } else {
                format!("generation {id} is not encrypted; if you expected that, omit --identity-file")
            }));
        }
        fs::create_dir(target).map_err(io_error_at(target))?;
        let (folder, sizes) = if generation.is_incremental {
            let catalog = bucket.list_catalog().await?;
            let sizes = catalog
                .sizes_for_restore(id)
                .map(|(name, bytes)| (bucket.catalog_key(&name), bytes));
            (bucket.catalog_key(&generation_folder(id)), sizes.collect())
        } else {
            (bucket.generation_prefix(id), bucket.object_sizes(id).await?)
        };
        Ok(Self {
            bucket,
            identities,
            keys: ObjectKeys::new(folder, generation.is_encrypted),
            sizes,
            target,
        })
    }

    pub(crate) async fn fetch_manifest(&self) -> Result<Manifest, BackupError> {
        let key = self.keys.manifest_key();
        let mut text = Vec::new();
        let mut reader = self.download_and_open_object(&key, MANIFEST_BYTES_MAX).await?;
        reader.read_to_end(&mut text).map_err(unreadable_error(&key))?;
        Manifest::parse(&text, key.as_ref())
    }

    /// Writes the state's files, and verifies their checksums.
    pub(crate) async fn fetch_files(&self, manifest: &Manifest) -> Result<(), BackupError> {
        for file in &manifest.files {
            let key = match &file.object {
                Some(name) => self.bucket.catalog_key(name),
                None => self.keys.file_key(file),
            };
            let fetched = self.fetch_file(&key, file).await;
            if let Err(BackupError::Damaged(reason)) = &fetched
                && file.object.is_some()
                && self.sizes.contains_key(&key)
            {
                return Err(BackupError::Damaged(format!(
                    "{reason}. Other generations may share this object; delete it from the bucket, so that the next \
                     backup uploads the file again"
                )));
            }
            fetched?;
        }
        File::open(self.target)
            .and_then(|dir| dir.sync_all())
            .map_err(io_error_at(self.target))
    }

    async fn fetch_file(&self, key: &Key, file: &StoredFile) -> Result<(), BackupError> {
        let path = self.target.join(&file.name);
        let reader = self.download_and_open_object(key, file.bytes).await?;
        let mut copy = File::create_new(&path).map_err(io_error_at(&path))?;
        let write = |chunk: &[u8]| copy.write_all(chunk).map_err(io_error_at(&path));
        match &file.object {
            Some(name) => shared_object::decode(name, key.as_ref(), file.bytes, reader, write)?,
            None => read_and_verify_checksum(file, key.as_ref(), reader, unreadable_error(key), write)?,
        }
        copy.sync_all().map_err(io_error_at(&path))
    }

    /// Downloads an object whose content has at most `plain_bytes_max`, and returns a reader of that content.
    async fn download_and_open_object(
        &self,
        key: &Key,
        plain_bytes_max: u64,
    ) -> Result<Box<dyn Read>, BackupError> {
        let Some(&bytes) = self.sizes.get(key) else {
            return Err(BackupError::Damaged(format!("{key} is missing")));
        };
        // Encryption adds a header, and 16 bytes for every 64 KiB. The room for the header also covers a checksum.
        let bytes_max = plain_bytes_max.saturating_add(plain_bytes_max / 4096 + HEADER_BYTES_MAX as u64);
        if bytes > bytes_max {
            return Err(BackupError::Damaged(format!(
                "{key} is damaged: it has {bytes} bytes, but at most {bytes_max} were expected"
            )));
        }
        let mut object = tempfile::tempfile_in(self.target).map_err(io_error_at(self.target))?;
        self.bucket.get(key, bytes, &object).await?;
        object.rewind().map_err(local_io_error(key))?;
        match self.identities {
            Some(identities) => identities.decrypt(key.as_ref(), object),
            None => Ok(Box::new(object)),
        }
    }
}

/// Returns a function that converts an error from reading an object, which usually means that it failed to decrypt.
fn unreadable_error(key: &Key) -> impl Fn(io::Error) -> BackupError {
    move |error| BackupError::Damaged(format!("{key} is damaged: {error}"))
}
