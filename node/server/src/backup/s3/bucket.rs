//! Lists, writes, reads and deletes the objects of backups in a bucket. Large objects are transferred in parts, so the
//! memory use does not depend on their size.
//!
//! Invariant: only objects whose keys a backup could have written are ever listed or deleted.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read, Write as _};
use std::pin::pin;

use futures::{Stream, StreamExt as _, TryStreamExt as _, stream};
use object_store::aws::AmazonS3;
use object_store::path::Path as Key;
use object_store::{ObjectMeta, ObjectStore as _, ObjectStoreExt as _};

use crate::backup::BackupError;
use crate::backup::generation::{ENCRYPTED_SUFFIX, Generation, GenerationId, ObjectKind, parse_object_key};
use crate::backup::s3::address::S3Address;
use crate::backup::s3::catalog::Catalog;
use crate::backup::s3::failure::explain_error;
use crate::backup::s3::settings::AwsSettings;

/// The folder below the prefix that contains the full generations. With it, a listing skips the bucket's other content.
const GENERATIONS: &str = "generations";
/// The folder below the prefix that contains the incremental generations and their objects. Version 0.2.0 ignores it.
const INCREMENTAL: &str = "incremental";
/// The size of a part. S3 requires at least 5 MiB, and allows 10,000 parts for an object.
pub(super) const PART_BYTES: u64 = 8 << 20;
const PARTS_IN_FLIGHT: usize = 4;
/// The maximum size of a manifest, in which a file takes under 256 bytes.
pub(super) const MANIFEST_BYTES_MAX: u64 = 512 << 20;

/// A client for the backups below one prefix of a bucket.
pub(crate) struct BucketClient {
    store: AmazonS3,
    pub(crate) address: S3Address,
}

impl BucketClient {
    /// Creates a client from the environment. This sends no request.
    pub(crate) fn open(address: S3Address) -> Result<Self, BackupError> {
        // Installing the crypto provider fails only if one is already installed.
        drop(rustls::crypto::ring::default_provider().install_default());
        let store = AwsSettings::from_env().client_builder(&address.bucket)?.build();
        Ok(Self {
            store: store.map_err(|error| explain_error("configure the S3 client", &error))?,
            address,
        })
    }

    /// Lists the generations of both kinds, including incomplete ones, oldest first.
    pub(crate) async fn list_generations(&self) -> Result<Vec<Generation>, BackupError> {
        let mut all = BTreeMap::new();
        let add = |id: GenerationId, kind, object: ObjectMeta| {
            let generation = all.entry(id.clone()).or_insert_with(|| Generation::new(id));
            generation.bytes = generation.bytes.saturating_add(object.size);
            generation.written_unix_seconds = object
                .last_modified
                .timestamp()
                .max(generation.written_unix_seconds);
            generation.is_complete |= kind == ObjectKind::Manifest;
            generation.is_encrypted |= object.location.as_ref().ends_with(ENCRYPTED_SUFFIX);
        };
        self.for_each_object(&self.root_prefix(), add).await?;
        // Each incremental generation replaces its placeholder.
        for generation in self.list_catalog().await?.generations() {
            all.insert(generation.id.clone(), generation);
        }
        Ok(all.into_values().collect())
    }

    /// Lists the incremental generations and their shared objects.
    pub(super) async fn list_catalog(&self) -> Result<Catalog, BackupError> {
        let folder = self.address.prefix.clone().join(INCREMENTAL);
        let root = format!("{folder}/");
        let mut catalog = Catalog::default();
        let add = |object: ObjectMeta| {
            if let Some(name) = object.location.as_ref().strip_prefix(&root) {
                catalog.add(name, object.size, object.last_modified.timestamp());
            }
        };
        self.list(&folder, add).await?;
        Ok(catalog)
    }

    /// Returns the key and size of each object of a full generation.
    pub(super) async fn object_sizes(&self, id: &GenerationId) -> Result<BTreeMap<Key, u64>, BackupError> {
        let mut sizes = BTreeMap::new();
        let add = |_, _, object: ObjectMeta| {
            sizes.insert(object.location, object.size);
        };
        self.for_each_object(&self.generation_prefix(id), add).await?;
        Ok(sizes)
    }

    /// Uploads the first `bytes` of `content`.
    pub(super) async fn put(&self, key: &Key, mut content: impl Read, bytes: u64) -> Result<(), BackupError> {
        let parts = stream::iter(0..bytes.div_ceil(PART_BYTES)).map(|_| {
            let mut part = Vec::new();
            let read = content.by_ref().take(PART_BYTES).read_to_end(&mut part);
            read.map(|_| part).map_err(local_io_error(key))
        });
        self.put_parts(key, parts).await
    }

    /// Uploads an object whose parts, except for the last, have `PART_BYTES`. If `parts` fails, no object is created.
    /// The store checks the SHA-256 hash of each request, which is signed.
    pub(super) async fn put_parts(
        &self,
        key: &Key,
        parts: impl Stream<Item = Result<Vec<u8>, BackupError>>,
    ) -> Result<(), BackupError> {
        let failed = |error| explain_error(&format!("upload {key}"), &error);
        let mut parts = pin!(parts.fuse());
        let first = parts.try_next().await?.unwrap_or_default();
        let Some(second) = parts.try_next().await? else {
            return self.store.put(key, first.into()).await.map(drop).map_err(failed);
        };
        let mut upload = self.store.put_multipart(key).await.map_err(failed)?;
        let parts = stream::iter([Ok(first), Ok(second)]).chain(parts).map(|part| {
            let sending = part.map(|part| upload.put_part(part.into()));
            async move { sending?.await.map_err(failed) }
        });
        let mut outcome: Result<(), BackupError> =
            parts.buffer_unordered(PARTS_IN_FLIGHT).try_collect().await;
        if outcome.is_ok() {
            outcome = upload.complete().await.map(drop).map_err(failed);
        }
        if outcome.is_err() {
            // If this fails too, the parts remain until the bucket's lifecycle rule deletes them.
            upload.abort().await.ok();
        }
        outcome
    }

    /// Downloads an object of `bytes` into `file`.
    pub(super) async fn get(&self, key: &Key, bytes: u64, mut file: &File) -> Result<(), BackupError> {
        let starts = (0..bytes.div_ceil(PART_BYTES)).map(|part| part * PART_BYTES);
        let ranges = starts.map(|start| start..start + PART_BYTES.min(bytes - start));
        let mut parts = stream::iter(ranges)
            .map(|range| self.store.get_range(key, range))
            .buffered(PARTS_IN_FLIGHT);
        while let Some(part) = parts.next().await {
            let part = part.map_err(|error| explain_error(&format!("download {key}"), &error))?;
            file.write_all(&part).map_err(local_io_error(key))?;
        }
        Ok(())
    }

    /// Deletes a full generation, or the placeholder of an incremental one.
    pub(super) async fn delete_generation(&self, id: &GenerationId) -> Result<(), BackupError> {
        let mut manifests = Vec::new();
        let mut files = Vec::new();
        let add = |_, kind, object: ObjectMeta| match kind {
            ObjectKind::Manifest => manifests.push(object.location),
            ObjectKind::File => files.push(object.location),
        };
        self.for_each_object(&self.generation_prefix(id), add).await?;
        // Order: delete the manifest first, so that a partly deleted generation does not look complete.
        for keys in [manifests, files] {
            self.delete(&format!("generation {id}"), keys).await?;
        }
        Ok(())
    }

    /// Deletes the objects with these names in the catalog. `subject` describes them in error messages.
    pub(super) async fn delete_from_catalog(
        &self,
        subject: &str,
        names: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> Result<(), BackupError> {
        let keys = names.into_iter().map(|name| self.catalog_key(name.as_ref()));
        self.delete(subject, keys.collect()).await
    }

    async fn delete(&self, subject: &str, keys: Vec<Key>) -> Result<(), BackupError> {
        let mut deleted = self.store.delete_stream(stream::iter(keys).map(Ok).boxed());
        while let Some(outcome) = deleted.next().await {
            // A concurrent backup may have deleted the object.
            if let Err(error) = outcome
                && !matches!(error, object_store::Error::NotFound { .. })
            {
                return Err(explain_error(&format!("delete {subject}"), &error));
            }
        }
        Ok(())
    }

    /// Returns the key of the object or folder with this name in the catalog.
    pub(super) fn catalog_key(&self, name: &str) -> Key {
        name.split('/')
            .fold(self.address.prefix.clone().join(INCREMENTAL), Key::join)
    }

    /// Returns the common prefix of a full generation's objects.
    pub(super) fn generation_prefix(&self, id: &GenerationId) -> Key {
        self.root_prefix().join(id.to_string())
    }

    fn root_prefix(&self) -> Key {
        self.address.prefix.clone().join(GENERATIONS)
    }

    async fn for_each_object(
        &self,
        folder: &Key,
        mut add: impl FnMut(GenerationId, ObjectKind, ObjectMeta),
    ) -> Result<(), BackupError> {
        let root = format!("{}/", self.root_prefix());
        let add_if_known = |object: ObjectMeta| {
            let name = object.location.as_ref().strip_prefix(&root);
            if let Some((id, kind)) = name.and_then(parse_object_key) {
                add(id, kind, object);
            }
        };
        self.list(folder, add_if_known).await
    }

    /// Lists a folder of any size. A limit would block restores, and the pruning that makes the folder smaller.
    async fn list(&self, folder: &Key, mut add: impl FnMut(ObjectMeta)) -> Result<(), BackupError> {
        let mut objects = self.store.list(Some(folder));
        while let Some(object) = objects.next().await {
            add(object.map_err(|error| explain_error("list the backups", &error))?);
        }
        Ok(())
    }
}

/// Returns a function that adds context to an error of the local copy of an object.
pub(super) fn local_io_error(key: &Key) -> impl Fn(io::Error) -> BackupError {
    move |source| BackupError::Io {
        path: format!("the local copy of {key}").into(),
        source,
    }
}
