//! The sandbox's messages: its addresses, and what to do next.

use std::path::Path;

use pushrail_cli::ports::loopback;
use serde_json::{Value, json};

use crate::sandbox::directory::SandboxDir;
use crate::sandbox::receiver::WebhookReceiver;
use crate::sandbox::setup::{DESTINATION, PATTERN, TENANT};

/// Returns the message that the sandbox prints once it has started.
pub(super) fn startup_message(directory: &SandboxDir, receiver: &WebhookReceiver) -> String {
    let servers = grpc_servers(directory).join(",");
    let page = receiver.page_url();
    let hooks = receiver.webhook_url();
    let nodes: String = (1..)
        .zip(&directory.ports.nodes)
        .map(|(number, node)| {
            let client = loopback(node.client);
            let http = loopback(node.http);
            format!("  node {number}       gRPC {client}, HTTP http://{http}\n")
        })
        .collect();
    let http_servers = http_servers(directory);
    let http = http_servers.first().cloned().unwrap_or_default();
    let http_servers = http_servers.join(",");
    let path = directory.path.display();
    let data = if directory.is_persistent() {
        format!("{path}, kept on exit")
    } else {
        format!("{path}, deleted on exit")
    };
    format!(
        "\
Pushrail sandbox: three nodes in one process on this machine, for experiments only. It is not a deployment:
all three nodes stop with the process, and no API key is required.

  console      http://{http}/console  start here: live deliveries, destinations, replays
  receiver     {page}  shows incoming requests, and lets you choose the response
{nodes}  tenant       {TENANT}
  destination  {DESTINATION}, a webhook to {hooks}
  route        {PATTERN}, matches every event type
  data         {data}

In another terminal:

  export PUSHRAIL_SERVER={servers} PUSHRAIL_TENANT={TENANT}
  export PUSHRAIL_URL=http://{http}/v1/tenants/{TENANT}
  export PUSHRAIL_HTTP_SERVERS={http_servers}
  pushrail publish --type order.paid --data '{{\"total\": 12}}'
  curl \"$PUSHRAIL_URL/events?type=order.paid\" -d '{{\"total\": 12}}'
  pushrail events explain <the ID of a published event>
  pushrail dlq list --destination {DESTINATION}
  pushrail cluster status

Press Ctrl-C to stop.
"
    )
}

/// Returns the sandbox's addresses and settings as JSON, which `-o json` prints once the sandbox has started.
pub(super) fn startup_json(directory: &SandboxDir, receiver: &WebhookReceiver) -> Value {
    let http = http_servers(directory);
    json!({
        "console": http.first().map(|address| format!("http://{address}/console")),
        "page": receiver.page_url(),
        "hooks": receiver.webhook_url(),
        "servers": grpc_servers(directory),
        "http": http,
        "tenant": TENANT,
        "destination": DESTINATION,
        "directory": directory.path.display().to_string(),
        "kept": directory.is_persistent(),
    })
}

/// Returns the message that the sandbox prints when it exits.
pub(super) fn exit_message(path: &Path, kept: bool) -> String {
    let path = path.display();
    if kept {
        format!("stopped; to continue with this data, run: pushrail sandbox --keep {path}\n")
    } else {
        format!("stopped, and deleted {path}\n")
    }
}

fn grpc_servers(directory: &SandboxDir) -> Vec<String> {
    let nodes = directory.ports.nodes.iter();
    nodes.map(|node| loopback(node.client).to_string()).collect()
}

fn http_servers(directory: &SandboxDir) -> Vec<String> {
    let nodes = directory.ports.nodes.iter();
    nodes.map(|node| loopback(node.http).to_string()).collect()
}
