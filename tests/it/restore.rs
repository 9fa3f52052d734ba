//! A restored cluster loses nothing, reuses no id, and contacts no destination until it is resumed.

use std::fs;
use std::time::Duration;

use harness::api_client::event;
use harness::cluster::{Cluster, ClusterOptions};
use harness::eventually::eventually;
use harness::http;
use harness::load::{LoadGenerator, LoadPlan};
use harness::response_script::ResponseScript;
use serde_json::json;

use crate::access::{BOOTSTRAP_KEY, call_api, create_api_key, start_with_auth};
use crate::replicas::assert_replicas_identical;
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT, wait_for_nonzero_metric};

/// Returns the command that restores node 1 of `cluster`.
pub(crate) fn restore_command(cluster: &mut Cluster, from: &str) -> String {
    let dir = cluster.node(1).data_dir();
    format!(
        "pushrail cluster restore --from {from} --data-dir {} {}",
        dir.display(),
        member_flag(cluster, 1)
    )
}

/// Starts the restored node, and adds the others.
pub(crate) async fn start_restored(cluster: &mut Cluster) -> CliTerminal {
    let terminal = CliTerminal::for_node(cluster, 1);
    for id in cluster.ids() {
        cluster.restart(id);
        if id > 1 {
            terminal
                .wait_for_output(
                    &format!("pushrail cluster add {}", member_flag(cluster, id)),
                    "done",
                )
                .await;
        }
        let address = cluster.node(id).http_address();
        eventually("the node is ready", WAIT_TIMEOUT, || async {
            let (status, reason) = http::get(address, "/readyz").await?;
            (status == 200).then_some(()).ok_or(reason)
        })
        .await;
    }
    terminal
}

fn member_flag(cluster: &Cluster, id: u64) -> String {
    let member = cluster.addresses(id);
    format!("--member {id}={},{},{}", member.peer, member.client, member.http)
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_cluster_delivers_only_after_resume() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::default())
        .await;
    env.api().pause("acme", "hook").await.unwrap();
    let follower = env.cluster.follower().await;
    let live = CliTerminal::for_node(&mut env.cluster, follower);
    let keyed = "pushrail publish --type hook.made --data 1 --idempotency-key once -o name";
    let first = live.run_ok(keyed);
    let load = LoadGenerator::start(
        env.cluster.apis(),
        LoadPlan {
            callers: 1,
            batch: 1,
            ..TestEnv::load_plan("drill", &env.endpoints, 2000)
        },
    );
    load.wait_for_acknowledged(100, WAIT_TIMEOUT).await;
    let started_at = std::time::Instant::now();
    live.run_ok("pushrail cluster backup --to backup");
    let acknowledged = load.stop(WAIT_TIMEOUT).await;

    let mut drill = Cluster::new_unstarted(ClusterOptions::three_nodes()).await;
    live.run_ok(&restore_command(&mut drill, "backup"));
    let terminal = start_restored(&mut drill).await;
    terminal
        .wait_for_output("pushrail destinations resume hook", "active")
        .await;
    for id in drill.ids() {
        let terminal = CliTerminal::for_node(&mut drill, id);
        assert_contains(
            &terminal.run_expecting_code(5, "pushrail destinations test hook"),
            "was restored",
        );
        assert_contains(&terminal.run_expecting_code(5, keyed), "was restored");
        wait_for_nonzero_metric(&mut drill, id, "pushrail_awaits_resume").await;
    }
    drill.kill(3);
    assert_contains(
        &terminal.run_failing(&format!(
            "pushrail cluster update {}",
            member_flag(&env.cluster, 3)
        )),
        "belongs to cluster",
    );
    drill.restart(3);
    assert_contains(
        &terminal.run_expecting_code(2, "pushrail cluster resume"),
        "deliveries to send",
    );
    let waiting = terminal.run_json("pushrail cluster resume --dry-run")["deliveries"]
        .as_u64()
        .unwrap();
    assert_eq!(
        terminal.run_json("pushrail cluster status")["shards_unowned"],
        1024
    );
    assert_eq!(env.receiver.requests().len(), 0);
    // Force an election in the original cluster, and publish an event there. If the restored cluster simply continued
    // from the backup, it would assign lower ids than this event's, and could later reuse its id.
    let leader = env.cluster.leader().await;
    env.cluster.assert_no_crashes();
    env.cluster.kill(leader);
    env.cluster.leader().await;
    let last = env
        .api()
        .publish(event("acme", "hook.made", "{}"))
        .await
        .unwrap()
        .event;
    env.cluster.kill_all();
    terminal.run_ok("pushrail cluster resume --yes");

    let arrived = env.wait_for_events(&hook, waiting.try_into().unwrap()).await;
    for acked in acknowledged.iter().filter(|acked| acked.at < started_at) {
        assert!(arrived.contains_key(&acked.event), "{}", acked.event);
    }
    assert_eq!(terminal.run_ok(keyed), first);
    let next = terminal.publish("{}");
    assert!(next > last);
    assert_eq!(
        terminal.run_json("pushrail cluster resume --yes")["resumed"],
        false
    );
    terminal
        .wait_for_output("pushrail cluster verify -o json", "agreed")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_from_node_applies_full_log_read_only() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::default())
        .await;
    env.api().pause("acme", "hook").await.unwrap();
    let live = CliTerminal::new(&mut env);
    let acknowledged = live.publish("{}");
    let (survivor, uncommitted) = crash_with_uncommitted_event(&mut env.cluster, &live).await;
    let sums = format!("find node-{survivor} -type f | sort | xargs cksum");
    let before = live.run_ok(&sums);

    let mut restored = Cluster::new_unstarted(ClusterOptions::three_nodes().with_nodes(1)).await;
    live.run_ok(&restore_command(&mut restored, &format!("node-{survivor}")));
    let terminal = start_restored(&mut restored).await;
    terminal.run_ok("pushrail cluster resume --yes");
    restored.wait_until_ready().await;
    terminal.run_ok("pushrail destinations resume hook");

    assert_contains(&terminal.run_ok("pushrail events list -o json"), &uncommitted);
    assert!(env.wait_for_events(&hook, 1).await.contains_key(&acknowledged));
    assert_eq!(live.run_ok(&sums), before);
    assert_replicas_identical(&mut restored).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn can_restore_state_only_when_log_is_corrupt() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::default())
        .await;
    env.api().pause("acme", "hook").await.unwrap();
    let live = CliTerminal::new(&mut env);
    let acknowledged = live.publish("{}");
    env.cluster.node(1).terminate(WAIT_TIMEOUT).await;
    live.run_ok("printf XXXX | dd conv=notrunc bs=1 seek=200 of=$(ls node-1/log/*.wal | head -1)");

    let mut restored = Cluster::new_unstarted(ClusterOptions::three_nodes().with_nodes(1)).await;
    let restore = restore_command(&mut restored, "node-1");
    let rejection = live.run_expecting_code(1, &restore);
    assert_contains(&rejection, "node-1/log/");
    assert_contains(&rejection, "--without-log");
    assert_contains(
        &live.run_expecting_code(0, &format!("{restore} --without-log")),
        "is lost",
    );
    let terminal = start_restored(&mut restored).await;
    terminal.run_ok("pushrail cluster resume --yes");
    restored.wait_until_ready().await;
    terminal.run_ok("pushrail destinations resume hook");

    assert!(env.wait_for_events(&hook, 1).await.contains_key(&acknowledged));
}

/// Kills all nodes at a moment when an event is only in the leader's log. Returns the leader and the event's type.
async fn crash_with_uncommitted_event(cluster: &mut Cluster, terminal: &CliTerminal) -> (u64, String) {
    for round in 0..5 {
        let leader = cluster.leader().await;
        let event_type = format!("uncommitted{round}");
        let others: Vec<u64> = cluster.ids().into_iter().filter(|id| *id != leader).collect();
        others.iter().for_each(|id| cluster.kill(*id));
        cluster
            .api(leader)
            .publish(event("acme", &event_type, "{}"))
            .await
            .unwrap_err();
        // Check that the event reached the leader's log. On a slow machine, the leader may notice that its followers
        // are gone before it appends the event. In that case, the loop tries again.
        if terminal
            .run(&format!("grep -rq {event_type} node-{leader}/log"))
            .status
            .success()
        {
            cluster.kill(leader);
            return (leader, event_type);
        }
        others.iter().for_each(|id| cluster.restart(*id));
        cluster.wait_until_ready().await;
    }
    panic!("no leader appended an event without its followers");
}

#[tokio::test(flavor = "multi_thread")]
async fn old_backup_expires_nothing_before_resume() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let hook = env
        .create_webhook_with("acme", "hook", ResponseScript::always(500), |hook| {
            hook.retry_delays = vec![Duration::from_secs(600); 3]
        })
        .await;
    env.create_webhook("acme", "broken", ResponseScript::always(400))
        .await;
    let live = CliTerminal::new(&mut env);
    let retried = live.publish("{}");
    let dead = live.run_ok("pushrail publish --type broken.made --data 1 -o name");
    live.wait_for_output("pushrail attempts list", &retried).await;
    live.wait_for_output("pushrail attempts list", &dead).await;
    live.run_ok("pushrail cluster backup --to backup");
    env.cluster.kill_all();
    env.receiver.set_script(&hook.path, ResponseScript::default());

    let options = ClusterOptions::three_nodes()
        .with_nodes(1)
        .with_fake_clocks()
        .with_setting("state.verify_every=30s");
    let mut restored = Cluster::new_unstarted(options).await;
    restored.node(1).wall_clock().set_offset(40 * 24 * 3600);
    live.run_ok(&restore_command(&mut restored, "backup"));
    let terminal = start_restored(&mut restored).await;
    // Wait until the node has verified its state once. This gives retention enough time to delete anything that it is
    // going to delete.
    wait_for_nonzero_metric(&mut restored, 1, "pushrail_state_verified_timestamp_seconds").await;
    terminal.run_ok("pushrail destinations pause hook; pushrail destinations resume hook");
    let preview = terminal.run_json("pushrail cluster resume --yes");

    assert_eq!(
        (&preview["dead_letters"], &preview["dead_letters_expire"]),
        (&json!(1), &json!(true))
    );
    assert!(env.wait_for_events(&hook, 1).await.contains_key(&retried));
    terminal
        .wait_for_output("echo dead: $(pushrail dlq list -o name | wc -l)", "dead: 0")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn restore_needs_key_ring_and_suspends_api_keys() {
    let scratch_dir = tempfile::tempdir().unwrap();
    let file = |name: &str, text: &str| {
        fs::write(scratch_dir.path().join(name), text).unwrap();
        scratch_dir.path().join(name).display().to_string()
    };
    let [keys, wrong_keys] =
        ["A", "E"].map(|character| file(character, &format!("main:{}=", character.repeat(43))));
    let first = file("first", "the-first-administrators-key");
    let options = ClusterOptions::three_nodes()
        .with_nodes(1)
        .with_setting(&format!("credentials.keys_file={keys}"));
    let mut env = TestEnv::start(options.clone()).await;
    let hook = env
        .create_webhook("acme", "hook", ResponseScript::default())
        .await;
    let live = CliTerminal::new(&mut env);
    let create = |terminal: &CliTerminal, flags: &str| {
        let created = terminal.run_json(&format!(
            "env -u PUSHRAIL_TENANT pushrail keys create {flags} --api-key-file {first}"
        ));
        format!(
            "PUSHRAIL_API_KEY={} pushrail",
            created["secret"].as_str().unwrap()
        )
    };
    let ann = create(&live, "ann --role admin");
    assert_contains(&live.run_ok("pushrail cluster backup --to backup"), "main.");

    let options = options
        .with_setting("auth.required=on")
        .with_setting(&format!("auth.bootstrap_key_file={first}"));
    let mut restored = Cluster::new_unstarted(options).await;
    let restore = restore_command(&mut restored, "backup");
    assert_contains(&live.run_expecting_code(5, &restore), "main.");
    assert_contains(
        &live.run_expecting_code(5, &format!("{restore} --keys-file {wrong_keys}")),
        "main.",
    );
    let mut keyless = Cluster::new_unstarted(ClusterOptions::three_nodes().with_nodes(1)).await;
    let line = format!("{} --without-keys", restore_command(&mut keyless, "backup"));
    assert_contains(
        &live.run_expecting_code(0, &line),
        "warning: credential keys are missing",
    );
    let terminal = start_restored(&mut keyless).await;
    terminal
        .wait_for_output("pushrail doctor || true", "credentials node 1 cannot decrypt: 1")
        .await;
    let both = format!(
        "pushrail doctor --server $PUSHRAIL_SERVER,{} || true",
        env.cluster.node(1).client_address()
    );
    assert_contains(&terminal.run_ok(&both), "belongs to another cluster");
    live.run_ok(&format!("{restore} --keys-file {keys}"));
    let terminal = start_restored(&mut restored).await;

    assert_contains(
        &terminal.run_expecting_code(4, &format!("{ann} cluster resume --yes")),
        "rejects old API keys",
    );
    let bob = create(&terminal, "bob --role operator");
    terminal.run_ok(&format!("{bob} doctor"));
    terminal.run_expecting_code(4, &format!("{bob} cluster backup --to backup"));
    let resumed = terminal.run_json(&format!("pushrail cluster resume --yes --api-key-file {first}"));
    assert_eq!(resumed["api_keys"], json!(["ann"]));
    terminal.run_ok(&format!("{ann} publish --type hook.made --data 1"));
    env.wait_for_events(&hook, 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn old_keys_see_only_awaits_resume_metric() {
    let (mut env, file) = start_with_auth().await;
    let live = CliTerminal::new(&mut env);
    let metrics = create_api_key(&env.cluster, "metrics", "").await;
    let operator = create_api_key(&env.cluster, "operator", "").await;
    let backup = create_api_key(&env.cluster, "backup", "").await;
    let back_up = |key: &str| format!("PUSHRAIL_API_KEY={key} pushrail cluster backup --to backup");
    assert_contains(
        &live.run_expecting_code(4, &back_up(&metrics)),
        "can only read metrics",
    );
    live.run_ok(&back_up(&backup));
    let newer = create_api_key(&env.cluster, "admin", "").await;
    let options = ClusterOptions::three_nodes()
        .with_nodes(1)
        .with_setting("auth.required=on")
        .with_setting(&format!("auth.bootstrap_key_file={}", file.path().display()));
    let mut restored = Cluster::new_unstarted(options).await;

    live.run_ok(&restore_command(&mut restored, "backup"));
    let terminal = start_restored(&mut restored).await;

    let address = restored.node(1).http_address();
    let get = async |key: &str, path| call_api(address, key, "GET", path, &json!({})).await;
    let only = json!("# TYPE pushrail_awaits_resume gauge\npushrail_awaits_resume 1\n");
    // A key that is not in the backup gets the same response, which therefore does not reveal which keys exist.
    for key in [&metrics, &operator, &newer] {
        assert_eq!(get(key, "/metrics").await, (200, only.clone()));
        assert_eq!(get(key, "/v1/tenants").await.0, 401);
    }
    assert_eq!(http::get(address, "/metrics").await.unwrap().0, 401);
    assert_contains(
        &terminal.run_expecting_code(4, &back_up(&backup)),
        "rejects old API keys",
    );

    terminal.run_ok(&format!(
        "PUSHRAIL_API_KEY={BOOTSTRAP_KEY} pushrail cluster resume --yes"
    ));
    eventually("the key reads all metrics", WAIT_TIMEOUT, || async {
        let text = get(&metrics, "/metrics").await.1.to_string();
        let has_all = text.contains("pushrail_awaits_resume 0") && text.contains("pushrail_raft_is_leader");
        has_all.then_some(()).ok_or(text)
    })
    .await;
    assert_eq!(get(&newer, "/metrics").await.0, 401);
}
