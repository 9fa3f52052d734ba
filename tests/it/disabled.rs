//! A destination that accepts no deliveries is disabled automatically, and its backlog eventually becomes dead letters.

use harness::api_client::{ApiClient, event, linearizable};
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::response_script::ResponseScript;
use pushrail_api::v1;

use crate::retention::set_clocks_seconds_ahead;
use crate::terminal::{CliTerminal, assert_contains};
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

const HOUR: i64 = 3600;

async fn set_disable_after(api: &ApiClient, hours: i64) -> v1::Destination {
    let request = v1::UpdateDestinationRequest {
        tenant: "acme".to_owned(),
        destination: "gone".to_owned(),
        version: 1,
        disable_after: Some(prost_types::Duration {
            seconds: hours * HOUR,
            nanos: 0,
        }),
        ..v1::UpdateDestinationRequest::default()
    };
    let response = api.destinations().update(request).await.unwrap();
    response.into_inner().destination.unwrap()
}

async fn delivery_state(api: &ApiClient, event: &str) -> Result<v1::DeliveryState, String> {
    let explanation = api.explain("acme", event, linearizable()).await;
    let explanation = explanation.map_err(|status| status.to_string())?;
    Ok(explanation.deliveries[0].delivery.as_ref().unwrap().state())
}

async fn wait_for_delivery_state(api: &ApiClient, event: &str, expected: v1::DeliveryState) {
    eventually("the delivery is as wanted", WAIT_TIMEOUT, || async {
        let state = delivery_state(api, event).await?;
        (state == expected).then_some(()).ok_or(format!("{state:?}"))
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn failing_destination_is_auto_disabled() {
    let mut env = TestEnv::start(ClusterOptions::three_nodes().with_fake_clocks()).await;
    env.create_webhook("acme", "gone", ResponseScript::always(404))
        .await;
    let changed = set_disable_after(&env.api(), 5).await;
    assert_eq!(changed.disable_after.unwrap().seconds, 5 * HOUR);

    // A destination is disabled only if it fails in every hour of the observed period, so cause a failure each hour.
    for minutes in [0, 60, 120, 180, 240, 290] {
        set_clocks_seconds_ahead(&mut env, minutes * 60).await;
        let api = env.api();
        let event = api.publish(event("acme", "gone.made", "x")).await.unwrap().event;
        wait_for_delivery_state(&api, &event, v1::DeliveryState::Dead).await;
    }
    assert_eq!(
        env.api().destination("acme", "gone").await.unwrap().state(),
        v1::DestinationState::Active
    );
    set_clocks_seconds_ahead(&mut env, 310 * 60).await;

    let api = env.api();
    eventually("the destination is disabled", WAIT_TIMEOUT, || async {
        let gone = api.destination("acme", "gone").await.unwrap();
        let disabled = gone.state() == v1::DestinationState::Disabled
            && gone.disabled_why == "no successful delivery for 5h: target not found (404)";
        disabled.then_some(()).ok_or(format!("{gone:?}"))
    })
    .await;
    let held = api.publish(event("acme", "gone.made", "y")).await.unwrap().event;
    assert_eq!(
        delivery_state(&api, &held).await,
        Ok(v1::DeliveryState::Scheduled)
    );

    // Advance the clocks past the 14 days for which dead letters are kept. The delivery that waits at the disabled
    // destination then becomes a dead letter.
    set_clocks_seconds_ahead(&mut env, 15 * 24 * HOUR).await;
    wait_for_delivery_state(&env.api(), &held, v1::DeliveryState::Dead).await;
    let terminal = CliTerminal::new(&mut env);
    let explain = format!("pushrail events explain {held}");
    for command in [format!("pushrail dlq show $({explain} -o name)"), explain] {
        let text = terminal.wait_for_output(&command, "dead since").await;
        assert_contains(&text, "it waited too long at a disabled destination");
        assert_eq!(text.matches("stayed disabled").count(), 1, "{text}");
        assert!(!text.contains("window"), "{text}");
    }
    env.cluster.assert_no_crashes();
}
