//! Erasures reach the files of sealed and open eras, and keep all other events.

use std::fs;
use std::path::{Path, PathBuf};

use harness::api_client::{ApiClient, event, incompressible_bytes, linearizable};
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use pushrail_api::v1;

use crate::snapshots::read_metric;
use crate::test_env::WAIT_TIMEOUT;

const NODE: u64 = 1;

struct PublishedEvent {
    tenant: &'static str,
    id: String,
    payload: Vec<u8>,
}

#[tokio::test(flavor = "multi_thread")]
async fn erasure_reaches_sealed_and_open_eras() {
    let options = ClusterOptions::three_nodes().with_nodes(1).with_fake_clocks();
    let mut cluster = Cluster::start(options.with_setting("raft.erase_within=2s")).await;
    let dir = cluster.node(NODE).data_dir();
    let api = cluster.api(NODE);
    api.create_tenant("acme").await.unwrap();
    api.create_tenant("globex").await.unwrap();
    publish_until_eras(&mut cluster, 1).await;
    let erased = publish(&api, "acme", 1).await;
    let kept_sealed = publish(&api, "acme", 2).await;
    let globex_sealed = publish(&api, "globex", 3).await;
    cluster.node(NODE).wall_clock().set_offset(24 * 3600);
    publish_until_eras(&mut cluster, 2).await;
    let kept_open = publish(&api, "acme", 4).await;
    let globex_open = publish(&api, "globex", 5).await;
    // A shutdown flushes the payloads into blob files.
    assert!(cluster.node(NODE).terminate(WAIT_TIMEOUT).await.success());
    assert!(!files_containing(&dir.join("state"), &globex_open).is_empty());
    let api = restart(&mut cluster).await;
    eventually("the first era is sealed", WAIT_TIMEOUT, || async {
        // If a day ended by itself during the test, the era may still need an event to finish it.
        publish_small_event(&api).await?;
        let files = files_containing(&dir.join("state"), &erased);
        let is_sealed = matches!(&files[..], [file] if file.extension() == Some("sst".as_ref()));
        is_sealed.then_some(()).ok_or(format!("{files:?}"))
    })
    .await;

    let request = v1::ExpungeEventRequest {
        tenant: erased.tenant.to_owned(),
        event: erased.id.clone(),
    };
    api.events().expunge(request).await.unwrap();
    // Wait now, because the tenant's erasure rewrites the same file.
    wait_until_erased(&dir, &erased).await;
    let request = v1::ExpungeTenantRequest {
        tenant: "globex".to_owned(),
        request_id: String::new(),
    };
    api.tenants().expunge(request).await.unwrap();
    wait_until_erased(&dir, &globex_sealed).await;
    wait_until_erased(&dir, &globex_open).await;
    let kept_last = publish(&api, "globex", 6).await;
    cluster.kill(NODE);
    let api = restart(&mut cluster).await;

    for kept in [kept_sealed, kept_open, kept_last] {
        let request = v1::GetEventRequest {
            tenant: kept.tenant.to_owned(),
            event: kept.id,
            consistency: Some(linearizable()),
        };
        let found = api.events().get(request).await.unwrap().into_inner();
        assert_eq!(found.event.unwrap().payload, kept.payload);
    }
    for event in [erased, globex_sealed, globex_open] {
        wait_until_erased(&dir, &event).await;
    }
    cluster.assert_no_crashes();
}

async fn restart(cluster: &mut Cluster) -> ApiClient {
    cluster.restart(NODE);
    cluster.wait_until_ready().await;
    cluster.api(NODE)
}

async fn publish(api: &ApiClient, tenant: &'static str, seed: u64) -> PublishedEvent {
    let payload = incompressible_bytes(seed, 20_000);
    let receipt = api.publish(event(tenant, "orders.paid", payload.clone())).await;
    let id = receipt.unwrap().event;
    PublishedEvent { tenant, id, payload }
}

async fn publish_small_event(api: &ApiClient) -> Result<(), String> {
    let receipt = api.publish(event("acme", "orders.paid", "{}")).await;
    receipt.map(drop).map_err(|status| status.to_string())
}

/// Publishes until the node has `count` eras, because only a new event starts one.
async fn publish_until_eras(cluster: &mut Cluster, count: u64) {
    let api = cluster.api(NODE);
    let address = cluster.node(NODE).http_address();
    eventually("an era has started", WAIT_TIMEOUT, || async {
        publish_small_event(&api).await?;
        let eras = read_metric(address, "pushrail_state_eras").await?;
        (eras >= count).then_some(()).ok_or(format!("{eras} eras"))
    })
    .await;
}

async fn wait_until_erased(dir: &Path, event: &PublishedEvent) {
    eventually("no file holds the payload", WAIT_TIMEOUT, || async {
        let files = files_containing(dir, event);
        files.is_empty().then_some(()).ok_or(format!("{files:?}"))
    })
    .await;
}

/// Lists the files under `path` that contain a part of the payload.
fn files_containing(path: &Path, event: &PublishedEvent) -> Vec<PathBuf> {
    if let Ok(entries) = fs::read_dir(path) {
        let paths = entries.flatten().map(|entry| entry.path());
        return paths.flat_map(|path| files_containing(&path, event)).collect();
    }
    let bytes = fs::read(path).unwrap_or_default();
    let marker = &event.payload[100..132];
    let found = bytes.windows(marker.len()).any(|window| window == marker);
    found.then(|| path.to_path_buf()).into_iter().collect()
}
