//! A hanging destination delays no other, and none gets more concurrent requests than configured.

use std::time::{Duration, Instant};

use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::load::LoadGenerator;
use harness::process::{OnHarnessExit, Process, pushrail_binary};
use harness::response_script::ResponseScript;
use serde_json::json;

use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn hanging_destination_does_not_block_others() {
    let mut env = TestEnv::start_three_nodes().await;
    let owner = env.cluster.follower().await;
    let hanging = env
        .create_webhook_owned_by(owner, "acme", ResponseScript::hold_until_released(), |_| {})
        .await;
    let healthy = env
        .create_webhook_owned_by(owner, "globex", ResponseScript::default(), |_| {})
        .await;
    let stuck = LoadGenerator::start(
        env.cluster.apis(),
        TestEnv::load_plan("stuck", std::slice::from_ref(&hanging), 1000),
    );
    stuck.finish(WAIT_TIMEOUT).await.unwrap();
    eventually("it is as full as it may be", WAIT_TIMEOUT, || async {
        let count = env.receiver.request_count(&hanging.path);
        (count >= 16).then_some(()).ok_or(format!("{count} requests"))
    })
    .await;

    let started_at = Instant::now();
    let load = LoadGenerator::start(
        env.cluster.apis(),
        TestEnv::load_plan("healthy", std::slice::from_ref(&healthy), 300),
    );
    load.finish(WAIT_TIMEOUT).await.unwrap();
    env.wait_for_events(&healthy, 300).await;
    let took = started_at.elapsed();

    // An attempt to the hanging destination may take 20 s. Finishing within 10 s shows that the healthy destination did
    // not wait for such an attempt.
    assert!(took < Duration::from_secs(10), "{took:?}");
    assert_eq!(env.receiver.peak_concurrency(&hanging.path), 16);
    assert!(env.receiver.peak_concurrency(&healthy.path) <= 16);
    env.receiver.release_held();
    let accepted = env.wait_for_events(&hanging, 1000).await;
    assert_eq!(accepted.len(), 1000);
}

#[tokio::test(flavor = "multi_thread")]
async fn destination_concurrency_limit_is_enforced() {
    let mut env = TestEnv::start_three_nodes().await;
    let slow = ResponseScript::respond_after(Duration::from_millis(30));
    let narrow = env
        .create_webhook_with("acme", "narrow", slow.clone(), |hook| hook.concurrency = 3)
        .await;
    let wide = env
        .create_webhook_with("acme", "wide", slow, |hook| hook.concurrency = 40)
        .await;

    let plan = TestEnv::load_plan("both", &[narrow.clone(), wide.clone()], 400);
    LoadGenerator::start(env.cluster.apis(), plan)
        .finish(WAIT_TIMEOUT)
        .await
        .unwrap();
    env.wait_for_events(&narrow, 200).await;
    env.wait_for_events(&wide, 200).await;

    assert_eq!(env.receiver.peak_concurrency(&narrow.path), 3);
    let peak = env.receiver.peak_concurrency(&wide.path);
    assert!((4..=40).contains(&peak), "{peak} at once");
}

#[tokio::test(flavor = "multi_thread")]
async fn default_limit_leaves_room_beside_many_hanging_requests() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let mut hanging = Vec::new();
    for tenant in ["acme", "globex", "initech"] {
        let script = ResponseScript::hold_until_released();
        hanging.push(
            env.create_webhook_with(tenant, "hook", script, |hook| hook.concurrency = 180)
                .await,
        );
    }

    let plan = TestEnv::load_plan("stuck", &hanging, 540);
    LoadGenerator::start(env.cluster.apis(), plan)
        .finish(WAIT_TIMEOUT)
        .await
        .unwrap();

    eventually("all requests are open at once", WAIT_TIMEOUT, || async {
        let peaks = Vec::from_iter(
            hanging
                .iter()
                .map(|hook| env.receiver.peak_concurrency(&hook.path)),
        );
        (peaks == [180; 3]).then_some(()).ok_or(format!("{peaks:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_status_names_the_limit_that_holds_deliveries_back() {
    for (setting, name) in [
        ("delivery.concurrency", "concurrency"),
        ("delivery.unrecorded_max", "unrecorded"),
    ] {
        let mut env =
            TestEnv::start(ClusterOptions::three_nodes().with_setting(&format!("{setting}=8"))).await;
        let terminal = CliTerminal::new(&mut env);
        let owner = env.cluster.follower().await;
        let script = ResponseScript::hold_until_released();
        let hook = env.create_webhook_owned_by(owner, "acme", script, |_| {}).await;
        let limits = || {
            let status = terminal.run_json("pushrail cluster status");
            status["members"][usize::try_from(owner).unwrap() - 1]["delivery_limits"].clone()
        };

        let plan = TestEnv::load_plan("stuck", std::slice::from_ref(&hook), 12);
        LoadGenerator::start(env.cluster.apis(), plan)
            .finish(WAIT_TIMEOUT)
            .await
            .unwrap();

        let status = terminal.wait_for_output("pushrail cluster status", setting).await;
        assert_contains(&status, &format!("node {owner}: deliveries are waiting for"));
        assert_eq!(limits(), json!([name]));
        assert!(env.receiver.peak_concurrency(&hook.path) <= 4);
        env.receiver.release_held();
        eventually("no limit is named", WAIT_TIMEOUT, || async {
            let limits = limits();
            (limits == json!([])).then_some(()).ok_or(limits.to_string())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn default_limit_follows_a_low_limit_on_open_files() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let terminal = CliTerminal::new(&mut env);
    let script = ResponseScript::hold_until_released();
    let hook = env
        .create_webhook_with("acme", "hook", script, |hook| hook.concurrency = 180)
        .await;
    env.cluster.node(1).terminate(WAIT_TIMEOUT).await;
    let mut args = vec!["--nofile=400".to_owned(), pushrail_binary().display().to_string()];
    args.extend(env.cluster.node(1).args());
    let log = env.cluster.directory().join("limited.log");
    let _node = Process::spawn("prlimit".as_ref(), &args, OnHarnessExit::Kill, &log).unwrap();

    let plan = TestEnv::load_plan("stuck", std::slice::from_ref(&hook), 180);
    LoadGenerator::start(env.cluster.apis(), plan)
        .finish(WAIT_TIMEOUT)
        .await
        .unwrap();

    terminal
        .wait_for_output("pushrail cluster status", "waiting for file descriptors")
        .await;
    let peak = env.receiver.peak_concurrency(&hook.path);
    assert!(peak <= 100, "{peak} at once");
    env.receiver.release_held();
    env.wait_for_events(&hook, 180).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn cluster_status_names_slow_transforms_of_one_destination() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_nodes(1)).await;
    let terminal = CliTerminal::new(&mut env);
    // Half of the cores run transforms. With 16 requests for each of them, a request waits for 400 ms.
    let cores = u32::try_from(std::thread::available_parallelism().unwrap().get()).unwrap();
    let concurrency = (16 * cores.div_ceil(2)).min(256);
    let hook = env
        .create_webhook_with("acme", "hook", ResponseScript::default(), |hook| {
            hook.concurrency = concurrency;
        })
        .await;
    let handler = "function handler(webhook) {
        const end = Date.now() + 25;
        while (Date.now() < end) {}
        return webhook;
    }";
    std::fs::write(terminal.home.join("handler.js"), handler).unwrap();
    terminal.run_ok("pushrail destinations update hook --transform-file handler.js");

    let plan = TestEnv::load_plan("slow", std::slice::from_ref(&hook), 2000);
    let _load = LoadGenerator::start(env.cluster.apis(), plan);

    terminal
        .wait_for_output("pushrail cluster status", "the processes that run transforms")
        .await;
}
