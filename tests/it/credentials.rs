//! Tests credentials: rotation, encryption on disk, re-encryption with a new key, and nodes that lack the key.

use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

use harness::api_client::{ApiClient, event, linearizable};
use harness::cluster::ClusterOptions;
use harness::eventually::eventually;
use harness::http::get;
use harness::load::{LoadGenerator, LoadPlan};
use harness::receiver::SignatureCheck;
use harness::response_script::ResponseScript;
use pushrail_api::v1;
use tonic::Code;

use crate::terminal::CliTerminal;
use crate::test_env::{TestEnv, WAIT_TIMEOUT};

/// Two keys of 32 bytes. Every byte is 1 in the first, and 2 in the second.
pub(crate) const FIRST_KEY: &str = "first:AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=";
pub(crate) const SECOND_KEY: &str = "second:AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI=";

async fn rotate_credential(
    api: &ApiClient,
    tenant: &str,
    destination: &str,
    overlap: Option<u64>,
    request_id: &str,
) -> v1::RotateCredentialResponse {
    let request = v1::RotateCredentialRequest {
        tenant: tenant.to_owned(),
        destination: destination.to_owned(),
        overlap: overlap.map(|seconds| prost_types::Duration {
            seconds: i64::try_from(seconds).unwrap(),
            nanos: 0,
        }),
        request_id: request_id.to_owned(),
        ..v1::RotateCredentialRequest::default()
    };
    api.destinations()
        .rotate_credential(request)
        .await
        .unwrap()
        .into_inner()
}

pub(crate) fn parse_secret(credential: &str) -> String {
    let credential: serde_json::Value = serde_json::from_str(credential).unwrap();
    credential["secret"].as_str().unwrap().to_owned()
}

/// Publishes one event. Returns the number of signatures on the webhook request, and the result of verifying the
/// request with `secret`.
pub(crate) async fn publish_and_check_signature(
    env: &TestEnv,
    path: &str,
    secret: &str,
) -> (usize, SignatureCheck) {
    env.receiver.verify_signatures(path, secret);
    let receipt = env
        .api()
        .publish(event("acme", "orders.paid", "{}"))
        .await
        .unwrap();
    eventually("it arrives", WAIT_TIMEOUT, || async {
        let requests = env.receiver.requests_to(path);
        let request = requests
            .iter()
            .find(|request| request.webhook_id == receipt.event)
            .ok_or("not there")?;
        let header = request.headers["webhook-signature"].to_str().unwrap();
        Ok::<_, String>((header.split(' ').count(), request.signature.clone()))
    })
    .await
}

#[tokio::test(flavor = "multi_thread")]
async fn both_secrets_sign_during_overlap() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let api = env.api();
    let old = rotate_credential(&api, "acme", "orders", Some(0), "c1").await;
    let old = parse_secret(&old.credential);
    assert_eq!(
        publish_and_check_signature(&env, &hook.path, &old).await,
        (1, SignatureCheck::Valid)
    );

    let new = rotate_credential(&api, "acme", "orders", Some(3), "c2").await;
    let again = rotate_credential(&api, "acme", "orders", Some(3), "c2").await;

    assert_eq!(
        new.credential, again.credential,
        "a repeat is answered with the first one's"
    );
    let new = parse_secret(&new.credential);
    assert_eq!(
        publish_and_check_signature(&env, &hook.path, &new).await,
        (2, SignatureCheck::Valid)
    );
    assert_eq!(
        publish_and_check_signature(&env, &hook.path, &old).await,
        (2, SignatureCheck::Valid)
    );
    eventually("the old one signs no more", WAIT_TIMEOUT, || async {
        let (count, _) = publish_and_check_signature(&env, &hook.path, &new).await;
        (count == 1).then_some(()).ok_or(format!("{count} signatures"))
    })
    .await;
    assert_eq!(
        publish_and_check_signature(&env, &hook.path, &new).await,
        (1, SignatureCheck::Valid)
    );
    let (_, rejected) = publish_and_check_signature(&env, &hook.path, &old).await;
    assert!(matches!(rejected, SignatureCheck::Invalid(_)), "{rejected:?}");
    let shown = api.destination("acme", "orders").await.unwrap();
    assert!(!format!("{shown:?}").contains("whsec_"));
}

#[tokio::test(flavor = "multi_thread")]
async fn rotation_keeps_secret_headers_hidden() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook_with("acme", "orders", ResponseScript::default(), |hook| {
            hook.hidden_headers = r#"{"authorization":"Bearer 3f0a"}"#.to_owned();
        })
        .await;

    let rotated = rotate_credential(&env.api(), "acme", "orders", None, "c1").await;

    let secret = parse_secret(&rotated.credential);
    assert_eq!(
        publish_and_check_signature(&env, &hook.path, &secret).await,
        (2, SignatureCheck::Valid)
    );
    let requests = env.receiver.requests_to(&hook.path);
    assert_eq!(requests[0].headers["authorization"], "Bearer 3f0a");
    assert!(
        !rotated.credential.contains("3f0a"),
        "another may have brought it"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn replayed_rotation_does_not_restore_old_secret() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let leaked = rotate_credential(&env.cluster.api(1), "acme", "orders", None, "c1").await;
    let safe = rotate_credential(&env.cluster.api(2), "acme", "orders", Some(0), "c2").await;

    let late = rotate_credential(&env.cluster.api(3), "acme", "orders", None, "c1").await;

    assert_eq!(late.credential, "", "what is in use is its own caller's");
    assert_eq!(
        late.destination.unwrap().version,
        safe.destination.unwrap().version
    );
    let leaked = parse_secret(&leaked.credential);
    let safe = parse_secret(&safe.credential);
    assert_eq!(
        publish_and_check_signature(&env, &hook.path, &safe).await,
        (1, SignatureCheck::Valid)
    );
    let (_, rejected) = publish_and_check_signature(&env, &hook.path, &leaked).await;
    assert!(matches!(rejected, SignatureCheck::Invalid(_)), "{rejected:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn rejects_request_id_reuse_with_new_credential() {
    let env = TestEnv::start_three_nodes().await;
    let api = env.api();
    api.create_tenant("acme").await.unwrap();
    let create = async |credential: &str| {
        let request = v1::CreateDestinationRequest {
            tenant: "acme".to_owned(),
            destination: "orders".to_owned(),
            kind: "webhook".to_owned(),
            settings: r#"{"url":"http://127.0.0.1:9/"}"#.to_owned(),
            credential: credential.to_owned(),
            request_id: "d1".to_owned(),
            ..v1::CreateDestinationRequest::default()
        };
        let response = api.destinations().create(request).await;
        response.map_or_else(
            |rejected| Err(rejected.code()),
            |created| Ok(created.into_inner().credential),
        )
    };
    let rotate = async |credential: &str| {
        let request = v1::RotateCredentialRequest {
            tenant: "acme".to_owned(),
            destination: "orders".to_owned(),
            credential: credential.to_owned(),
            request_id: "c1".to_owned(),
            ..v1::RotateCredentialRequest::default()
        };
        let response = api.destinations().rotate_credential(request).await;
        response.map_or_else(
            |rejected| Err(rejected.code()),
            |rotated| Ok(rotated.into_inner().credential),
        )
    };
    let one = r#"{"secret":"whsec_AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE="}"#;
    let two = r#"{"secret":"whsec_AgICAgICAgICAgICAgICAgICAgICAgICAgICAgICAgI="}"#;
    let one_and_more = one.replace('{', r#"{"headers":{"a":"b"},"#);
    let first = Ok(one.to_owned());
    let accepted = Ok(two.to_owned());
    let rejected = Err(Code::AlreadyExists);

    assert_eq!(create(one).await, first);
    assert_eq!(create(one).await, first, "a repeat, word for word");
    assert_eq!(create(two).await, rejected);
    assert_eq!(create(&one_and_more).await, rejected);
    assert_eq!(rotate(two).await, accepted);
    assert_eq!(rotate(two).await, accepted, "a repeat, word for word");
    assert_eq!(rotate(one).await, rejected);
}

#[tokio::test(flavor = "multi_thread")]
async fn attempts_after_rotation_have_both_signatures() {
    let mut env = TestEnv::start_three_nodes().await;
    let owner = env.cluster.follower().await;
    // Allow one attempt at a time, so that at most one request is still in flight when the call that rotates the
    // credential returns.
    let hook = env
        .create_webhook_owned_by(owner, "acme", ResponseScript::default(), |hook| {
            hook.concurrency = 1
        })
        .await;
    let plan = LoadPlan {
        callers: 1,
        batch: 4,
        ..TestEnv::load_plan("rotated", std::slice::from_ref(&hook), usize::MAX)
    };
    let load = LoadGenerator::start(env.cluster.apis(), plan);
    let apis: Vec<ApiClient> = env
        .cluster
        .apis()
        .into_iter()
        .filter(|api| api.node() != owner)
        .collect();

    for round in 0..3_usize {
        let api = &apis[round % apis.len()];
        let request_id = format!("round-{round}");
        rotate_credential(api, &hook.tenant, &hook.destination, None, &request_id).await;
        let acknowledged = Instant::now();
        let since = |receiver: &harness::receiver::WebhookReceiver| {
            let requests = receiver.requests_to(&hook.path);
            let since = requests.into_iter().filter(|request| request.at > acknowledged);
            since
                .map(|request| {
                    let header = request.headers["webhook-signature"].to_str().unwrap();
                    header.split(' ').count()
                })
                .collect::<Vec<_>>()
        };
        let counts = eventually("some are delivered", WAIT_TIMEOUT, || async {
            let counts = since(&env.receiver);
            (counts.len() > 20).then_some(counts).ok_or("too few".to_owned())
        })
        .await;

        let late = counts.iter().filter(|count| **count < round + 2).count();
        assert!(late <= 1, "round {round}: {counts:?}");
    }
    let acknowledged = load.stop(WAIT_TIMEOUT).await;
    let audit = env.audit_deliveries(&env.api(), &acknowledged).await;
    audit.assert_clean();
}

/// Whether any file below `folder` contains these bytes.
pub(crate) fn any_file_contains(folder: &Path, bytes: &[u8]) -> bool {
    fs::read_dir(folder).unwrap().any(|entry| {
        let path = entry.unwrap().path();
        if path.is_dir() {
            return any_file_contains(&path, bytes);
        }
        let contents = fs::read(&path).unwrap_or_default();
        contents.windows(bytes.len()).any(|part| part == bytes)
    })
}

pub(crate) async fn restart_all_with_keys(env: &mut TestEnv, keys: &str) {
    for id in env.cluster.ids() {
        env.cluster.node(id).terminate(Duration::from_secs(60)).await;
    }
    for id in env.cluster.ids() {
        env.cluster
            .node(id)
            .add_setting(format!("credentials.keys={keys}"));
        env.cluster.restart(id);
    }
    env.cluster.wait_until_ready().await;
}

async fn credential_key_id(env: &TestEnv) -> String {
    let found = env.api().destination("acme", "orders").await.unwrap();
    found.credential_key
}

#[tokio::test(flavor = "multi_thread")]
async fn credentials_are_encrypted_on_disk_and_rekeyed() {
    let mut env =
        TestEnv::start(ClusterOptions::three_nodes().with_setting(&format!("credentials.keys={FIRST_KEY}")))
            .await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    let new = rotate_credential(&env.api(), "acme", "orders", None, "c1").await;
    let secret = parse_secret(&new.credential);
    assert_eq!(
        publish_and_check_signature(&env, &hook.path, &secret).await,
        (2, SignatureCheck::Valid)
    );
    assert_eq!(credential_key_id(&env).await, "first");
    let encoded = secret.strip_prefix("whsec_").unwrap();
    assert!(
        !any_file_contains(&env.cluster.directory(), encoded.as_bytes()),
        "the secret is on a disk"
    );

    restart_all_with_keys(&mut env, &format!("{SECOND_KEY},{FIRST_KEY}")).await;
    eventually("it is sealed by the second key", WAIT_TIMEOUT, || async {
        let key = credential_key_id(&env).await;
        (key == "second").then_some(()).ok_or(key)
    })
    .await;
    let version = env.api().destination("acme", "orders").await.unwrap().version;
    restart_all_with_keys(&mut env, SECOND_KEY).await;

    assert_eq!(version, 2, "to seal anew is no change of the destination");
    assert_eq!(
        publish_and_check_signature(&env, &hook.path, &secret).await,
        (2, SignatureCheck::Valid)
    );
    assert!(!any_file_contains(&env.cluster.directory(), encoded.as_bytes()));
}

#[tokio::test(flavor = "multi_thread")]
async fn adding_key_encrypts_existing_credentials() {
    let mut env = TestEnv::start_three_nodes().await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    assert_eq!(credential_key_id(&env).await, "");

    restart_all_with_keys(&mut env, FIRST_KEY).await;

    eventually("it is sealed", WAIT_TIMEOUT, || async {
        let key = credential_key_id(&env).await;
        (key == "first").then_some(()).ok_or(key)
    })
    .await;
    env.api()
        .publish(event("acme", "orders.paid", "{}"))
        .await
        .unwrap();
    env.wait_for_events(&hook, 1).await;
    assert_eq!(
        env.receiver.requests_to(&hook.path)[0].signature,
        SignatureCheck::Valid
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn deliveries_wait_while_key_is_missing() {
    let mut env =
        TestEnv::start(ClusterOptions::three_nodes().with_setting(&format!("credentials.keys={FIRST_KEY}")))
            .await;
    let hook = env
        .create_webhook("acme", "orders", ResponseScript::default())
        .await;
    restart_all_with_keys(&mut env, SECOND_KEY).await;

    let receipt = env
        .api()
        .publish(event("acme", "orders.paid", "{}"))
        .await
        .unwrap();
    let ids = env.cluster.ids();
    for id in ids {
        let address = env.cluster.node(id).http_address();
        eventually("the metrics say so", WAIT_TIMEOUT, || async {
            let (_, text) = get(address, "/metrics").await?;
            text.contains("pushrail_credentials{state=\"locked\"} 1")
                .then_some(())
                .ok_or(text)
        })
        .await;
    }
    // `doctor` calls only node 1, which knows about the other nodes from their reports.
    CliTerminal::new(&mut env)
        .wait_for_output("pushrail doctor || true", "node 3 cannot decrypt: 1")
        .await;
    let logs: Vec<_> = env
        .cluster
        .ids()
        .into_iter()
        .map(|id| env.cluster.node(id).log_path())
        .collect();
    eventually("the owner's log says so", WAIT_TIMEOUT, || async {
        let logged = logs.iter().any(|log| {
            let text = fs::read_to_string(log).unwrap();
            text.contains("cannot decrypt the credential on this node; its deliveries are waiting")
                && text.contains("key `first`")
        });
        logged.then_some(()).ok_or("not said".to_owned())
    })
    .await;
    let rejected = env
        .api()
        .destinations()
        .update(v1::UpdateDestinationRequest {
            tenant: "acme".to_owned(),
            destination: "orders".to_owned(),
            version: 1,
            settings: Some(r#"{"url":"https://example.com/"}"#.to_owned()),
            ..v1::UpdateDestinationRequest::default()
        })
        .await
        .unwrap_err();
    let rotation = v1::RotateCredentialRequest {
        tenant: "acme".to_owned(),
        destination: "orders".to_owned(),
        ..v1::RotateCredentialRequest::default()
    };
    let rotation_result = env.api().destinations().rotate_credential(rotation).await;
    let waiting = env
        .api()
        .explain("acme", &receipt.event, linearizable())
        .await
        .unwrap();
    restart_all_with_keys(&mut env, FIRST_KEY).await;

    // Both calls fail with `CREDENTIAL_LOCKED`, which makes clients try another node that may have the key.
    for rejected in [rejected, rotation_result.unwrap_err()] {
        let reason = pushrail_api::failure::reason(&rejected);
        assert_eq!(reason.as_deref(), Some("CREDENTIAL_LOCKED"), "{rejected}");
    }
    assert_eq!(waiting.deliveries[0].attempts.len(), 0, "no attempt is used up");
    let next = waiting.deliveries[0].next.clone().unwrap().step.unwrap();
    assert!(
        matches!(&next, v1::next_step::Step::Attempt(attempt) if attempt.locked.contains("key `first`")),
        "{next:?}"
    );
    let accepted = env.wait_for_events(&hook, 1).await;
    assert!(accepted.contains_key(&receipt.event));
    assert_eq!(
        env.receiver.requests_to(&hook.path)[0].signature,
        SignatureCheck::Valid
    );
}
