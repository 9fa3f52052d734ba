//! Creates the sandbox's cluster, tenant, destination and route through the public API. A sandbox that is restarted
//! with `--keep` already has them. If the user has deleted any of these objects, it is created again and a message is
//! printed.

use std::time::Duration;

use pushrail_api::reasons::REMOVED_SINCE;
use pushrail_api::v1::{
    Consistency, CreateDestinationRequest, CreateRouteRequest, CreateTenantRequest, ExplicitWaits,
    InitClusterRequest, ListRoutesRequest, MemberAddresses, RetryPolicy, consistency, retry_policy,
};
use pushrail_api::{Client, ClientError, ClientOptions, Patience, failure, random_id};
use pushrail_cli::ports::loopback;
use serde_json::json;
use tonic::Code;

use crate::sandbox::directory::{NODES, NodePorts};
use crate::sandbox::{SandboxError, print_plain};

/// The ID of the sandbox's tenant.
pub(super) const TENANT: &str = "demo";
/// The ID of the destination that delivers to the sandbox's receiver.
pub(super) const DESTINATION: &str = "receiver";
/// The pattern of the sandbox's route, which matches every event type.
pub(super) const PATTERN: &str = "**";
/// The destination's retry delays in seconds. They are short, so that the user can watch the retries happen.
pub(super) const RETRY_DELAYS_SECONDS: [i64; 6] = [1, 2, 5, 10, 30, 60];
/// The time limit of each setup call. It is generous, to allow for slow machines.
const STEP_TIMEOUT: Duration = Duration::from_secs(30);

/// Creates everything that is missing.
pub(super) async fn create_missing_objects(
    nodes: &[NodePorts; NODES],
    webhook_url: &str,
) -> Result<(), SandboxError> {
    let client = client(nodes).map_err(|error| setup_error("connect to the nodes", error))?;
    let members = nodes.iter().zip(1..).map(|(ports, node)| MemberAddresses {
        node,
        peer: loopback(ports.peer).to_string(),
        client: loopback(ports.client).to_string(),
        http: loopback(ports.http).to_string(),
    });
    let request = InitClusterRequest {
        members: members.collect(),
    };
    ignore_already_exists(client.init_cluster(request).await.map(drop))
        .map_err(|error| setup_error("form the cluster", error))?;
    let tenant = |request_id| {
        client.create_tenant(CreateTenantRequest {
            tenant: TENANT.to_owned(),
            description: "The sandbox's own".to_owned(),
            request_id,
            ..Default::default()
        })
    };
    create_if_missing("the tenant demo", tenant)
        .await
        .map_err(|error| setup_error("create the tenant demo", error))?;
    let receiver = |request_id| {
        client.create_destination(CreateDestinationRequest {
            request_id,
            ..destination_request(webhook_url)
        })
    };
    create_if_missing("the destination receiver", receiver)
        .await
        .map_err(|error| setup_error("create the destination", error))?;
    // The route has a generated ID, so creating it again could add a duplicate. Create it only if no route leads to the
    // receiver.
    let routed = has_route_to_receiver(&client).await;
    if routed.map_err(|error| setup_error("list the routes", error))? {
        return Ok(());
    }
    let route = |request_id| {
        client.create_route(CreateRouteRequest {
            tenant: TENANT.to_owned(),
            pattern: PATTERN.to_owned(),
            destination: DESTINATION.to_owned(),
            request_id,
            ..CreateRouteRequest::default()
        })
    };
    create_if_missing("the route to the receiver", route)
        .await
        .map_err(|error| setup_error("create the route", error))
}

/// Whether any route leads to the receiver.
async fn has_route_to_receiver(client: &Client) -> Result<bool, ClientError> {
    let level = consistency::Level::Linearizable(consistency::Linearizable {});
    let mut request = ListRoutesRequest {
        tenant: TENANT.to_owned(),
        consistency: Some(Consistency { level: Some(level) }),
        ..ListRoutesRequest::default()
    };
    loop {
        let page = client.list_routes(request.clone()).await?;
        if page.routes.iter().any(|route| route.destination == DESTINATION) {
            return Ok(true);
        }
        if page.next_page_token.is_empty() {
            return Ok(false);
        }
        request.page_token = page.next_page_token;
    }
}

/// Creates an object unless it exists. The first try uses a fixed request ID, which the cluster remembers for a day. If
/// the object was created and then deleted within that day, the cluster rejects the ID. A second try then uses a random
/// ID.
async fn create_if_missing<T, F>(object: &str, call: impl Fn(String) -> F) -> Result<(), ClientError>
where
    F: Future<Output = Result<T, ClientError>>,
{
    let first = call("sandbox".to_owned()).await.map(drop);
    if !first.as_ref().is_err_and(is_removed_since_error) {
        return ignore_already_exists(first);
    }
    let recreated = call(random_id("sandbox")).await.map(drop);
    if recreated.is_ok() {
        print_plain(&format!("{object} had been deleted and was created again\n"));
    }
    ignore_already_exists(recreated)
}

fn is_removed_since_error(error: &ClientError) -> bool {
    let reason = error.status().and_then(failure::reason);
    reason.as_deref() == Some(REMOVED_SINCE.name)
}

fn client(nodes: &[NodePorts; NODES]) -> Result<Client, ClientError> {
    let options = ClientOptions {
        deadline: STEP_TIMEOUT,
        patience: Patience::Whole,
        ..ClientOptions::default()
    };
    Client::with_options(
        nodes.iter().map(|node| loopback(node.client).to_string()),
        options,
    )
}

fn destination_request(webhook_url: &str) -> CreateDestinationRequest {
    let waits = RETRY_DELAYS_SECONDS.map(|seconds| prost_types::Duration { seconds, nanos: 0 });
    CreateDestinationRequest {
        tenant: TENANT.to_owned(),
        destination: DESTINATION.to_owned(),
        kind: "webhook".to_owned(),
        settings: json!({ "url": webhook_url }).to_string(),
        retry: Some(RetryPolicy {
            waits: Some(retry_policy::Waits::Explicit(ExplicitWaits {
                waits: waits.to_vec(),
            })),
            ..RetryPolicy::default()
        }),
        description: "The sandbox's test receiver, whose page shows the requests that arrive".to_owned(),
        ..CreateDestinationRequest::default()
    }
}

/// Treats an "already exists" error as a success, because an earlier run of the sandbox created the object.
fn ignore_already_exists(result: Result<(), ClientError>) -> Result<(), ClientError> {
    match result {
        Err(error)
            if error
                .status()
                .is_some_and(|status| status.code() == Code::AlreadyExists) =>
        {
            Ok(())
        }
        other => other,
    }
}

fn setup_error(step: &'static str, source: ClientError) -> SandboxError {
    SandboxError::Setup {
        step,
        source: Box::new(source),
    }
}

#[cfg(test)]
mod tests {
    use std::cell::RefCell;
    use std::collections::HashMap;

    use tonic::Status;
    use tonic_types::{ErrorDetails, StatusExt as _};

    use super::*;
    use pushrail_api::reasons::{ALREADY_EXISTS, Reason, TENANT_NOT_FOUND};

    /// Runs `create_if_missing` against these responses, in order. Returns whether it succeeded, and the request IDs
    /// that it used.
    async fn create_with_responses(responses: &[Result<(), Reason>]) -> (bool, Vec<String>) {
        let request_ids = RefCell::new(Vec::new());
        let call = |request_id| {
            let response = responses[request_ids.borrow().len()];
            request_ids.borrow_mut().push(request_id);
            async move {
                response.map_err(|reason| {
                    let details = ErrorDetails::with_error_info(reason.name, failure::DOMAIN, HashMap::new());
                    ClientError::Refused {
                        address: "a:1".to_owned(),
                        status: Box::new(Status::with_error_details(reason.code, "no", details)),
                        accepted: None,
                        tried: Vec::new(),
                    }
                })
            }
        };
        let result = create_if_missing("it", call).await;
        (result.is_ok(), request_ids.into_inner())
    }

    #[tokio::test]
    async fn recreates_removed_object_with_new_request_id() {
        let (removed, ids) = create_with_responses(&[Err(REMOVED_SINCE), Ok(())]).await;
        let (by_the_user, _) = create_with_responses(&[Err(REMOVED_SINCE), Err(ALREADY_EXISTS)]).await;
        let (existing, once) = create_with_responses(&[Err(ALREADY_EXISTS)]).await;
        let (rejected, _) = create_with_responses(&[Err(TENANT_NOT_FOUND)]).await;

        assert!(removed && by_the_user && existing && !rejected);
        assert!(ids[0] == "sandbox" && ids[1].starts_with("sandbox-"), "{ids:?}");
        assert_eq!(once, ["sandbox"]);
    }
}
