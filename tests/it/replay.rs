//! A replayed dead letter has the same payload and id, and starts a new run with a reset retry count.

use harness::api_client::{event, linearizable};
use harness::audit::wait_until_drained;
use harness::response_script::ResponseScript;
use pushrail_api::v1;
use pushrail_api::v1::replay_result::Outcome;

use crate::test_env::{TestEnv, WAIT_TIMEOUT};

#[tokio::test(flavor = "multi_thread")]
async fn replay_resends_same_event_with_reset_retries() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::always(401))
        .await;
    let api = env.cluster.api(env.cluster.follower().await);
    let mut ids = Vec::new();
    for number in 0..5 {
        ids.push(
            api.publish(event("acme", "orders.paid", format!("{number}")))
                .await
                .unwrap()
                .event,
        );
    }
    wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();
    let dead_letters = api.list_dead_letters("acme", "orders").await.unwrap();
    assert_eq!(dead_letters.len(), 5);
    assert!(
        dead_letters
            .iter()
            .all(|dead_letter| dead_letter.status == Some(401) && dead_letter.attempts_made == 1),
        "{dead_letters:?}"
    );

    // The event fails once more before it is accepted, which shows that the new run can retry.
    env.receiver
        .set_script(&hook.path, ResponseScript::fail_first(2, 500));
    let replay_request = v1::ReplayDeadLettersRequest {
        tenant: String::from("acme"),
        deliveries: dead_letters
            .iter()
            .take(3)
            .map(|dead_letter| dead_letter.delivery.clone())
            .collect(),
        request_id: String::from("replay-1"),
        retransform: false,
        refilter: false,
    };
    let first = api
        .dead_letters()
        .replay(replay_request.clone())
        .await
        .unwrap()
        .into_inner();
    wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();
    let requests = env.receiver.request_count(&hook.path);
    let again = env
        .cluster
        .api(1)
        .dead_letters()
        .replay(replay_request.clone())
        .await
        .unwrap()
        .into_inner();
    let mut others = replay_request.clone();
    others.deliveries.reverse();
    let others = api.dead_letters().replay(others).await.unwrap_err();
    let other = v1::ReplayDeadLettersRequest {
        request_id: String::from("replay-2"),
        ..replay_request
    };
    let other = api.dead_letters().replay(other).await.unwrap().into_inner();
    wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    let outcomes = |response: &v1::ReplayDeadLettersResponse| -> Vec<Outcome> {
        response.results.iter().map(v1::ReplayResult::outcome).collect()
    };
    assert_eq!(outcomes(&first), [Outcome::Started; 3]);
    assert_eq!(
        outcomes(&again),
        [Outcome::Started; 3],
        "a repeat is answered as the first"
    );
    assert_eq!(
        pushrail_api::failure::reason(&others).as_deref(),
        Some("ALREADY_EXISTS"),
        "as many others are another request"
    );
    assert_eq!(outcomes(&other), [Outcome::NotDead; 3]);
    assert_eq!(
        env.receiver.request_count(&hook.path),
        requests,
        "neither the repeat nor the second sent anything"
    );
    let remaining = api.list_dead_letters("acme", "orders").await.unwrap();
    assert_eq!(remaining.len(), 2);
    let accepted = env.receiver.accepted_counts(&hook.path);
    assert_eq!(accepted.len(), 3);
    for dead_letter in &dead_letters[..3] {
        assert_eq!(accepted.get(&dead_letter.event), Some(&1));
        let explanation = api
            .explain("acme", &dead_letter.event, linearizable())
            .await
            .unwrap();
        let explained = &explanation.deliveries[0];
        let runs: Vec<(u32, u32)> = explained
            .attempts
            .iter()
            .map(|attempt| (attempt.run, attempt.number))
            .collect();
        // The receiver counts each event's requests across all runs, and it has already rejected this event once.
        assert_eq!(runs, [(1, 1), (2, 1), (2, 2)], "{explained:?}");
        let bodies: Vec<_> = env
            .receiver
            .requests_to(&hook.path)
            .into_iter()
            .filter(|request| request.webhook_id == dead_letter.event)
            .map(|request| request.body)
            .collect();
        assert!(bodies.windows(2).all(|pair| pair[0] == pair[1]), "{bodies:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn cannot_replay_other_tenants_dead_letter() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::always(401))
        .await;
    env.create_webhook("globex", "orders", ResponseScript::default())
        .await;
    let api = env.api();
    api.publish(event("acme", "orders.paid", "{}")).await.unwrap();
    wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();
    let dead_letter = api.list_dead_letters("acme", "orders").await.unwrap().remove(0);

    let replay_request = v1::ReplayDeadLettersRequest {
        tenant: String::from("globex"),
        deliveries: vec![dead_letter.delivery],
        request_id: String::new(),
        retransform: false,
        refilter: false,
    };
    let results = api
        .dead_letters()
        .replay(replay_request)
        .await
        .unwrap()
        .into_inner()
        .results;
    wait_until_drained(&api, &env.endpoints, WAIT_TIMEOUT)
        .await
        .unwrap();

    assert_eq!(results[0].outcome(), Outcome::Unknown);
    assert_eq!(env.receiver.request_count(&hook.path), 1);
    assert_eq!(api.list_dead_letters("acme", "orders").await.unwrap().len(), 1);
}
