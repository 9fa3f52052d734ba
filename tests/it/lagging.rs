//! Tests a node whose Raft log is current but which is slow to apply it. Such a node owns no shards, delays no request,
//! and does not become the leader while another node can.

use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, event};
use harness::cluster::{ClusterOptions, format_status, member_id};
use harness::eventually::{assert_holds_for, eventually};
use harness::response_script::ResponseScript;
use harness::thread_pause::{APPLY_THREAD, ThreadPauseGuard};
use pushrail_api::v1;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// How long a test watches the cluster. This is longer than the leader waits before it rebalances shards.
const OBSERVATION_TIME: Duration = Duration::from_secs(5);

/// Returns a member's status as the node behind `api` sees it.
async fn member_status(api: &ApiClient, id: u64) -> Result<v1::Member, String> {
    let status = api.status().await.map_err(|status| status.to_string())?;
    let found = status.members.iter().find(|member| member_id(member) == id);
    found.cloned().ok_or_else(|| format_status(&status))
}

/// Stops the node from applying entries, and waits until its state is more than 20 entries behind.
async fn pause_apply_until_lagging(env: &mut TestEnv, id: u64) -> ThreadPauseGuard {
    let api = env.cluster.api(env.cluster.leader().await);
    let pause = ThreadPauseGuard::pause(env.cluster.node(id).process().pid(), APPLY_THREAD).await;
    eventually("its state is behind", WAIT_TIMEOUT, || async {
        let published = api.publish(event("acme", "orders.paid", "{}")).await;
        published.map_err(|status| status.to_string())?;
        let member = member_status(&api, id).await?;
        (member.lag_entries > 20)
            .then_some(())
            .ok_or(format!("{member:?}"))
    })
    .await;
    pause
}

/// Checks that the node is the leader and accepts events.
async fn assert_is_leader(api: &ApiClient, term: u64) {
    eventually("it leads and accepts", WAIT_TIMEOUT, || async {
        let status = api.status().await.map_err(|status| status.to_string())?;
        if status.leader_node != api.node() || status.term != term {
            return Err(format_status(&status));
        }
        let published = api.publish(event("acme", "orders.paid", "{}")).await;
        published.map(drop).map_err(|status| status.to_string())
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lagging_node_owns_no_shards_until_caught_up() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let api = env.cluster.api(env.cluster.leader().await);
    let slow = env.cluster.follower().await;
    let pause = pause_apply_until_lagging(&mut env, slow).await;
    // Freeze the slow node, so that its lease expires and the other nodes get its shards.
    env.cluster.freeze(slow);
    eventually("it owns nothing", WAIT_TIMEOUT, || async {
        let member = member_status(&api, slow).await?;
        (member.shards_owned == 0)
            .then_some(())
            .ok_or(format!("{member:?}"))
    })
    .await;

    env.cluster.thaw(slow);
    eventually("it is heard again", WAIT_TIMEOUT, || async {
        let member = member_status(&api, slow).await?;
        (member.live == Some(true))
            .then_some(())
            .ok_or(format!("{member:?}"))
    })
    .await;
    let back = Instant::now();
    while back.elapsed() < OBSERVATION_TIME {
        api.pause(&hook.tenant, &hook.destination).await.unwrap();
        api.resume(&hook.tenant, &hook.destination).await.unwrap();
        api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    }

    let member = member_status(&api, slow).await.unwrap();
    assert_eq!((member.shards_owned, member.lease_remaining), (0, None));
    drop(pause);
    env.cluster.wait_for_shard_share(slow).await;
    env.cluster.assert_no_crashes();
}

#[tokio::test(flavor = "multi_thread")]
async fn stopping_leader_picks_up_to_date_successor() {
    let mut env = TestEnv::start_three_nodes().await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let leader = env.cluster.leader().await;
    let others = env.cluster.ids().into_iter().filter(|id| *id != leader);
    let [level, slow]: [u64; 2] = others.collect::<Vec<_>>().try_into().unwrap();
    let _brake = pause_apply_until_lagging(&mut env, slow).await;
    let api = env.cluster.api(level);
    let term = api.status().await.unwrap().term;

    env.cluster.node(leader).terminate(WAIT_TIMEOUT).await;

    assert_is_leader(&api, term + 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn lagging_leader_transfers_leadership_once() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_network_faults()).await;
    env.create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let leader = env.cluster.leader().await;
    let others = env.cluster.ids().into_iter().filter(|id| *id != leader);
    let [level, slow]: [u64; 2] = others.collect::<Vec<_>>().try_into().unwrap();
    let _brake = pause_apply_until_lagging(&mut env, slow).await;
    // Block the up-to-date node's connections to the slow node, so that the up-to-date node cannot win an election. It
    // can still answer the slow node's requests.
    env.cluster.network().cut_link(level, slow);
    env.cluster.kill(leader);
    let behind = env.cluster.api(slow);
    let term = eventually("the one that is behind leads", WAIT_TIMEOUT, || async {
        let status = behind.status().await.map_err(|status| status.to_string())?;
        (status.leader_node == slow)
            .then_some(status.term)
            .ok_or_else(|| format_status(&status))
    })
    .await;

    env.cluster.network().heal();

    let api = env.cluster.api(level);
    // Accept any later term. On a slow machine, the first election may start before the network has healed, and then
    // fail.
    let term = eventually("the level one leads", WAIT_TIMEOUT, || async {
        let status = api.status().await.map_err(|status| status.to_string())?;
        (status.leader_node == level && status.term > term)
            .then_some(status.term)
            .ok_or_else(|| format_status(&status))
    })
    .await;
    assert_is_leader(&api, term).await;
    // Only poll the status here, without publishing, because the slow node's Raft core eventually blocks if too many
    // entries are left unapplied.
    assert_holds_for("it goes on leading", OBSERVATION_TIME, || async {
        let status = api.status().await.map_err(|status| status.to_string())?;
        ((status.leader_node, status.term) == (level, term))
            .then_some(())
            .ok_or_else(|| format_status(&status))
    })
    .await;
    api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
}
