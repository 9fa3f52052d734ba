//! Deletes the generations and the shared objects that are no longer needed. If this is interrupted, a later run
//! deletes the rest.

use crate::backup::BackupError;
use crate::backup::generation::{GenerationId, obsolete_generations};
use crate::backup::s3::bucket::BucketClient;

/// Deletes old and abandoned generations of the cluster that uploaded `own`, and returns their IDs.
pub(crate) async fn prune_old_generations(
    bucket: &BucketClient,
    own: &GenerationId,
    keep: usize,
) -> Result<Vec<String>, BackupError> {
    let all = bucket.list_generations().await?;
    let catalog = bucket.list_catalog().await?;
    let mut deleted = Vec::new();
    for id in obsolete_generations(&all, own, keep) {
        for names in catalog.deletion_steps(id) {
            bucket
                .delete_from_catalog(&format!("generation {id}"), names)
                .await?;
        }
        bucket.delete_generation(id).await?;
        deleted.push(id.to_string());
    }
    drop(catalog);
    delete_unclaimed_objects(bucket).await?;
    Ok(deleted)
}

async fn delete_unclaimed_objects(bucket: &BucketClient) -> Result<(), BackupError> {
    let first = bucket.list_catalog().await?.unclaimed_objects();
    if first.is_empty() {
        return Ok(());
    }
    // A listing is not atomic. While other backups run, it can miss both a new claim and the old claim that is deleted
    // afterwards. The next listing then shows the new claim.
    let second = bucket.list_catalog().await?.unclaimed_objects();
    bucket
        .delete_from_catalog("unused objects", first.intersection(&second))
        .await
}
