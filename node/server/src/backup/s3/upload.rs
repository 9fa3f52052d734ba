//! Uploads a verified backup directory as a new generation, and deletes the generations that are no longer needed.

use std::fs::File;
use std::io::{self, Seek as _, Write as _};

use object_store::path::Path as Key;

use crate::backup::directory::BackupDir;
use crate::backup::encryption::RecipientPublicKeys;
use crate::backup::generation::{GenerationId, obsolete_generations};
use crate::backup::s3::bucket::{BucketClient, local_io_error};
use crate::backup::s3::keys::ObjectKeys;
use crate::backup::{BackupError, Manifest, io_error_at};

/// Uploads the backup in `dir` as the generation `id`.
pub(crate) async fn upload(
    bucket: &BucketClient,
    id: &GenerationId,
    dir: &BackupDir,
    manifest: &Manifest,
    recipients: Option<&RecipientPublicKeys>,
) -> Result<(), BackupError> {
    let keys = ObjectKeys::new(bucket.generation_prefix(id), recipients.is_some());
    let mut sent = Vec::new();
    for file in &manifest.files {
        let key = keys.file_key(file);
        let path = dir.path(file);
        let plain = File::open(&path).map_err(io_error_at(&path))?;
        sent.push((upload_file(bucket, &key, plain, recipients).await?, key));
    }
    // Order: upload the manifest last, and only if the store lists every file, because it marks the generation as
    // complete.
    let sizes = bucket.object_sizes(id).await?;
    if let Some((bytes, key)) = sent.iter().find(|(bytes, key)| sizes.get(key) != Some(bytes)) {
        return Err(BackupError::Damaged(format!(
            "{key} was uploaded with {bytes} bytes, but the store does not list it with that size"
        )));
    }
    let key = keys.manifest_key();
    let write = || -> io::Result<File> {
        let mut file = tempfile::tempfile()?;
        file.write_all(&serde_json::to_vec_pretty(manifest)?)?;
        file.rewind()?;
        Ok(file)
    };
    let plain = write().map_err(local_io_error(&key))?;
    upload_file(bucket, &key, plain, recipients).await.map(drop)
}

/// Deletes old and abandoned generations of the cluster that uploaded `own`, and returns their IDs.
pub(crate) async fn prune_old_generations(
    bucket: &BucketClient,
    own: &GenerationId,
    keep: usize,
) -> Result<Vec<String>, BackupError> {
    let all = bucket.list_generations().await?;
    let mut deleted = Vec::new();
    for id in obsolete_generations(&all, own, keep) {
        bucket.delete_generation(id).await?;
        deleted.push(id.to_string());
    }
    Ok(deleted)
}

/// Uploads one file, encrypted if there are recipients. Returns the size of the object.
async fn upload_file(
    bucket: &BucketClient,
    key: &Key,
    plain: File,
    recipients: Option<&RecipientPublicKeys>,
) -> Result<u64, BackupError> {
    let prepare = || -> io::Result<(u64, File)> {
        let mut file = plain;
        if let Some(recipients) = recipients {
            let encrypted = tempfile::tempfile()?;
            recipients.encrypt(&file, &encrypted)?;
            file = encrypted;
            file.rewind()?;
        }
        Ok((file.metadata()?.len(), file))
    };
    let (bytes, file) = prepare().map_err(local_io_error(key))?;
    bucket.put(key, &file, bytes).await?;
    Ok(bytes)
}
