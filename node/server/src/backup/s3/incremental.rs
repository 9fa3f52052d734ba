//! Uploads an incremental generation. Files that the bucket lacks are streamed from the node, and the others are not
//! read at all. `catalog.rs` explains how generations share objects.

use std::cell::OnceCell;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::io;
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, future, stream};
use pushrail_api::Client;
use pushrail_api::backup::checksum;
use pushrail_api::v1::{BackupFile, StartBackupResponse};

use crate::backup::encryption::RecipientPublicKeys;
use crate::backup::fetch::fetch_piece;
use crate::backup::generation::{ENCRYPTED_SUFFIX, GenerationId};
use crate::backup::s3::bucket::{BucketClient, local_io_error};
use crate::backup::s3::catalog::{Catalog, ObjectId, claim_names, generation_folder, node_name};
use crate::backup::s3::keys::ObjectKeys;
use crate::backup::s3::shared_object::{CHECKSUM_BYTES, ObjectEncoder};
use crate::backup::s3::upload::upload_manifest;
use crate::backup::{
    BackupError, FILES, Manifest, StateSummary, StoredBackup, StoredFile, VERSION, check_safe_file_name,
};

/// Several files at a time hide the latency of small ones. Each takes up to 50 MiB of memory.
const FILES_IN_FLIGHT: usize = 3;
/// Claims are empty, so only latency limits their rate.
const CLAIMS_IN_FLIGHT: usize = 16;
/// An attempt to claim objects fails only if another backup prunes them at the same moment.
const CLAIM_ATTEMPTS_MAX: usize = 3;
/// The node abandons a backup that is not read for a minute.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(15);

/// An incremental generation that is being uploaded.
pub(crate) struct IncrementalUpload<'a> {
    pub(crate) client: &'a Client,
    pub(crate) started: &'a StartBackupResponse,
    pub(crate) bucket: &'a BucketClient,
    pub(crate) id: &'a GenerationId,
    pub(crate) recipients: Option<&'a RecipientPublicKeys>,
}

impl IncrementalUpload<'_> {
    pub(crate) async fn run(&self) -> Result<StoredBackup, BackupError> {
        tokio::select! {
            stored = self.upload_generation() => stored,
            never = self.keep_backup_open() => match never {},
        }
    }

    /// Keeps the node's files available while the store is slow.
    async fn keep_backup_open(&self) -> Infallible {
        loop {
            tokio::time::sleep(KEEPALIVE_INTERVAL).await;
            if let Some(file) = self.started.files.first() {
                // This reads no data. An error matters only if the next real read fails too.
                fetch_piece(self.client, &self.started.backup, file, file.bytes)
                    .await
                    .ok();
            }
        }
    }

    async fn upload_generation(&self) -> Result<StoredBackup, BackupError> {
        let StartBackupResponse {
            node, files, state, ..
        } = self.started;
        let state = state.as_ref().ok_or_else(|| {
            BackupError::UnusableDirectory(format!(
                "node {node} does not support incremental backups; upgrade it, or omit --incremental"
            ))
        })?;
        files
            .iter()
            .try_for_each(|file| check_safe_file_name(&file.name))?;
        self.announce().await?;
        let objects = self.claim_objects().await?;
        let new = Vec::from_iter(
            files
                .iter()
                .zip(&objects)
                .filter(|(_, object)| object.owner == *self.id),
        );
        let sent = self.upload_files(&new).await?;
        // Order: upload the manifest last, because it marks the generation as complete.
        self.check_listed(&objects, &sent).await?;
        let stored = files.iter().zip(&objects).map(|(file, object)| StoredFile {
            name: file.name.clone(),
            bytes: file.bytes,
            checksum: String::new(),
            object: Some(object.name()),
        });
        let manifest = Manifest {
            version: VERSION,
            cluster: self.started.cluster.clone(),
            node: *node,
            state: StateSummary::from_proto(state),
            files: stored.collect(),
        };
        let folder = self.bucket.catalog_key(&generation_folder(self.id));
        let key = ObjectKeys::new(folder, self.recipients.is_some()).manifest_key();
        upload_manifest(self.bucket, &key, &manifest, self.recipients).await?;
        Ok(StoredBackup {
            manifest,
            fetched_bytes: new.iter().map(|(file, _)| file.bytes).sum(),
        })
    }

    /// Records the generation's number and its node.
    async fn announce(&self) -> Result<(), BackupError> {
        // Version 0.2.0 sees this placeholder as an incomplete generation. Without it, backups after a rollback would
        // get lower numbers than this one, and would later be taken for older ones.
        let folder = self.bucket.generation_prefix(self.id).join(FILES);
        let placeholder = folder.join(format!("incremental.{}", checksum(&[])));
        self.bucket.put(&placeholder, io::empty(), 0).await?;
        self.put_empty(&node_name(self.id, self.started.node)).await
    }

    /// Chooses an object for each file, and protects these objects from pruning.
    async fn claim_objects(&self) -> Result<Vec<ObjectId>, BackupError> {
        for _ in 0..CLAIM_ATTEMPTS_MAX {
            let objects = self.choose_objects(&self.bucket.list_catalog().await?);
            let claims = claim_names(self.id, &objects);
            let writes = stream::iter(&claims).map(|name| self.put_empty(name));
            writes
                .buffer_unordered(CLAIMS_IN_FLIGHT)
                .try_collect::<()>()
                .await?;
            // Order: confirm the claims after writing them. If an object has lost its other claims meanwhile, another
            // backup may already have decided to delete it.
            let catalog = self.bucket.list_catalog().await?;
            let reusable = BTreeSet::from_iter(catalog.reusable_objects().map(|object| object.id.name()));
            if objects
                .iter()
                .all(|object| object.owner == *self.id || reusable.contains(&object.name()))
            {
                return Ok(objects);
            }
            self.bucket.delete_from_catalog("outdated claims", claims).await?;
        }
        Err(BackupError::UnusableDirectory(
            "other backups keep deleting objects that this backup needs; run one backup at a time".to_owned(),
        ))
    }

    /// Returns an existing object for each file that has one, and a new object of this generation for the others.
    fn choose_objects(&self, catalog: &Catalog) -> Vec<ObjectId> {
        let reusable = BTreeMap::from_iter(
            catalog
                .reusable_objects()
                .map(|object| (&object.id.content, object)),
        );
        let (recipients, suffix) = self
            .recipients
            .map(|recipients| (recipients.canonical_form(), ENCRYPTED_SUFFIX))
            .unwrap_or_default();
        let mut number = 0;
        let choose = |file: &BackupFile| {
            let content = checksum(format!("{} {recipients}", file.fingerprint).as_bytes()) + suffix;
            // The size of an age header varies, so the size of an object has only a lower bound.
            if let Some(object) = reusable.get(&content)
                && object.bytes >= file.bytes.saturating_add(CHECKSUM_BYTES)
            {
                return object.id.clone();
            }
            number += 1;
            ObjectId {
                owner: self.id.clone(),
                number,
                content,
            }
        };
        self.started.files.iter().map(choose).collect()
    }

    /// Returns the name and size of each uploaded object.
    async fn upload_files(
        &self,
        new: &[(&BackupFile, &ObjectId)],
    ) -> Result<BTreeMap<String, u64>, BackupError> {
        let mut sent = BTreeMap::new();
        // After a failure, wait for the uploads in flight. Dropping them would leave their parts in the bucket.
        let failure = OnceCell::new();
        stream::iter(new)
            .take_while(|_| future::ready(failure.get().is_none()))
            .map(|(file, object)| self.upload_file(file, object.name()))
            .buffer_unordered(FILES_IN_FLIGHT)
            .for_each(|outcome| {
                match outcome {
                    Ok(object) => sent.extend([object]),
                    Err(error) => drop(failure.set(error)),
                }
                future::ready(())
            })
            .await;
        failure.into_inner().map_or(Ok(sent), Err)
    }

    async fn upload_file(&self, file: &BackupFile, name: String) -> Result<(String, u64), BackupError> {
        let key = &self.bucket.catalog_key(&name);
        let encoder = ObjectEncoder::new(&name, self.recipients).map_err(local_io_error(key))?;
        let parts = stream::try_unfold((encoder, 0), |(mut encoder, mut offset)| async move {
            while encoder.needs_input() {
                if offset == file.bytes {
                    encoder.finish().map_err(local_io_error(key))?;
                } else {
                    let piece = fetch_piece(self.client, &self.started.backup, file, offset).await?;
                    offset += piece.data.len() as u64;
                    encoder.push(&piece.data).map_err(local_io_error(key))?;
                }
            }
            Ok::<_, BackupError>(encoder.take_part().map(|part| (part, (encoder, offset))))
        });
        let mut bytes = 0;
        let parts = parts.inspect_ok(|part| bytes += part.len() as u64);
        self.bucket.put_parts(key, Box::pin(parts)).await?;
        Ok((name, bytes))
    }

    /// Checks that the store lists each object as claimed, and the new ones with the size that was sent.
    async fn check_listed(
        &self,
        objects: &[ObjectId],
        sent: &BTreeMap<String, u64>,
    ) -> Result<(), BackupError> {
        let catalog = self.bucket.list_catalog().await?;
        let listed = BTreeMap::from_iter(
            catalog
                .claimed_by(self.id)
                .map(|object| (object.id.name(), object.bytes)),
        );
        for name in objects.iter().map(ObjectId::name) {
            if listed
                .get(&name)
                .is_none_or(|bytes| sent.get(&name).is_some_and(|sent| sent != bytes))
            {
                return Err(BackupError::Damaged(format!(
                    "the store does not list {} with the size that was uploaded",
                    self.bucket.catalog_key(&name)
                )));
            }
        }
        Ok(())
    }

    async fn put_empty(&self, name: &str) -> Result<(), BackupError> {
        self.bucket
            .put(&self.bucket.catalog_key(name), io::empty(), 0)
            .await
    }
}
