//! Implements `--keep`, which leaves the nodes running after the demo and prints commands to try. The simulated
//! customer endpoints move to separate receiver processes, each of which writes its requests to a log file.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use harness::cluster::Cluster;
use harness::ports::ReservedPort;
use harness::process::{OnHarnessExit, Process, pushrail_binary};
use harness::receiver::WebhookReceiver;
use harness::response_script::ResponseScript;

use crate::output::{bold, print_line};
use crate::scenario::DemoScenario;

/// Lets the nodes and receivers keep running after the demo exits, and prints how to use and stop them.
pub(crate) async fn keep_cluster_running(mut cluster: Cluster, scene: DemoScenario) -> Result<(), String> {
    let leader = cluster.leader().await;
    let servers: Vec<String> = cluster
        .ids()
        .into_iter()
        .map(|id| cluster.node(id).client_address().to_string())
        .collect();
    let leader_pid = cluster.node(leader).process().pid();
    let restart = cluster.node(leader).args().join(" ");
    let leader_log = cluster.node(leader).log_path();
    let (directory, mut pids) = cluster.detach();

    let current_exe = std::env::current_exe().map_err(|error| error.to_string())?;
    for (name, receiver) in [("well", &scene.healthy), ("away", &scene.offline)] {
        receiver.stop_listening().await;
        let args = [String::from("receive"), receiver.address().port().to_string()];
        let log = directory.join(format!("receiver-{name}.log"));
        let process = Process::spawn(&current_exe, &args, OnHarnessExit::KeepRunning, &log)
            .map_err(|error| error.to_string())?;
        pids.push(process.pid());
        process.detach();
    }
    let pids: Vec<String> = pids.iter().map(u32::to_string).collect();
    let stop = directory.join("stop");
    let script = format!(
        "#!/bin/sh\n\
         # Find restarted nodes by their data directory.\n\
         for process in /proc/[0-9]*; do\n\
         \x20 if tr '\\0' ' ' 2>/dev/null <\"$process/cmdline\" | grep -q 'serve .*--data-dir {directory}/'; then\n\
         \x20   kill -9 \"${{process#/proc/}}\"\n\
         \x20 fi\n\
         done\n\
         kill -9 {} 2>/dev/null\n\
         rm -r '{directory}'\n",
        pids.join(" "),
        directory = directory.display(),
    );
    fs::write(&stop, script).map_err(|error| error.to_string())?;
    fs::set_permissions(&stop, fs::Permissions::from_mode(0o755)).map_err(|error| error.to_string())?;

    print_line(bold("\nThe cluster is still running. Try these commands:"));
    print_line(format!(
        "  export PUSHRAIL_SERVER={} PUSHRAIL_TENANT=acme",
        servers.join(",")
    ));
    print_line(format!(
        "  export PATH={}:$PATH",
        pushrail_binary().parent().unwrap_or(&directory).display()
    ));
    for command in [
        "pushrail cluster status",
        "pushrail destinations list",
        "pushrail publish --type order.paid --data '{\"total\":12}'",
        "pushrail attempts list --destination ledger --limit 10",
        "pushrail dlq list --tenant initech --destination legacy --limit 5",
    ] {
        print_line(format!("  {command}"));
    }
    print_line(bold("Kill and restart the leader:"));
    print_line(format!("  kill -9 {leader_pid}   # node {leader}, the leader"));
    print_line(format!("  pushrail {restart} >>{} 2>&1 &", leader_log.display()));
    print_line(bold("Watch the requests that the endpoints receive:"));
    print_line(format!(
        "  tail -f {}",
        directory.join("receiver-well.log").display()
    ));
    print_line(bold("Stop the cluster and delete its files:"));
    print_line(format!("  {}", stop.display()));
    Ok(())
}

/// Serves the endpoints on a port. All respond with 200, except `/initech/legacy`, which responds with 401.
pub(crate) async fn serve_receivers(port: u16) -> ExitCode {
    if let Err(error) = std::net::TcpListener::bind((std::net::Ipv4Addr::LOCALHOST, port)) {
        print_line(format!("cannot listen on 127.0.0.1:{port}: {error}"));
        return ExitCode::FAILURE;
    }
    let receiver = Arc::new(WebhookReceiver::start_on(ReservedPort::from_reserved(port)).await);
    receiver.set_script("/initech/legacy", ResponseScript::always(401));
    print_line(format!("listening on 127.0.0.1:{port}"));
    let mut printed = 0;
    let mut tick = tokio::time::interval(Duration::from_millis(200));
    loop {
        tick.tick().await;
        let requests = receiver.requests();
        for request in requests.iter().skip(printed) {
            let body = String::from_utf8_lossy(&request.body)
                .chars()
                .take(120)
                .collect::<String>();
            let response_status = request
                .response_status
                .map(|status| status.to_string())
                .unwrap_or_default();
            print_line(format!(
                "{} {} {response_status} {body}",
                request.path, request.webhook_id
            ));
        }
        printed = requests.len();
    }
}
