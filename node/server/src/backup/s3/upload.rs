//! Uploads a verified backup directory as a new full generation.

use std::fs::File;
use std::io::{self, Seek as _};

use object_store::path::Path as Key;

use crate::backup::directory::BackupDir;
use crate::backup::encryption::RecipientPublicKeys;
use crate::backup::generation::GenerationId;
use crate::backup::s3::bucket::{BucketClient, MANIFEST_BYTES_MAX, local_io_error};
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
    upload_manifest(bucket, &keys.manifest_key(), manifest, recipients).await
}

/// Uploads a manifest, which marks its generation as complete. Fails if a restore would reject it as too large.
pub(super) async fn upload_manifest(
    bucket: &BucketClient,
    key: &Key,
    manifest: &Manifest,
    recipients: Option<&RecipientPublicKeys>,
) -> Result<(), BackupError> {
    let mut content = serde_json::to_vec_pretty(manifest).expect("a manifest is valid JSON");
    if content.len() as u64 > MANIFEST_BYTES_MAX {
        return Err(BackupError::UnusableDirectory(format!(
            "the node has too many files: their manifest exceeds {MANIFEST_BYTES_MAX} bytes"
        )));
    }
    if let Some(recipients) = recipients {
        let plain = std::mem::take(&mut content);
        recipients
            .encrypt(plain.as_slice(), &mut content)
            .map_err(local_io_error(key))?;
    }
    bucket.put(key, content.as_slice(), content.len() as u64).await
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
