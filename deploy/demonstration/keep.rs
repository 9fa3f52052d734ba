//! Implements `--keep`, which leaves the nodes running after the demo and prints commands to try. The simulated
//! customer endpoints move to separate receiver processes, each of which writes its requests to a log file.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use harness::behaviour::Behaviour;
use harness::cluster::Cluster;
use harness::ports::ReservedPort;
use harness::process::{OnHarnessExit, Process, pushrail_binary};
use harness::receiver::Receiver;

use crate::out::{bold, say};
use crate::scene::Scene;

/// Lets the nodes and receivers keep running after the demo exits, and prints how to use and stop them.
pub(crate) async fn keep(mut cluster: Cluster, scene: Scene) -> Result<(), String> {
    let leader = cluster.leader().await;
    let servers: Vec<String> = cluster
        .ids()
        .into_iter()
        .map(|id| cluster.node(id).client_address().to_string())
        .collect();
    let leader_pid = cluster.node(leader).process().pid();
    let restart = cluster.node(leader).args().join(" ");
    let leader_log = cluster.node(leader).log();
    let (directory, mut pids) = cluster.let_be();

    let itself = std::env::current_exe().map_err(|error| error.to_string())?;
    for (name, receiver) in [("well", &scene.well), ("away", &scene.away)] {
        receiver.down().await;
        let args = [String::from("receive"), receiver.address().port().to_string()];
        let log = directory.join(format!("receiver-{name}.log"));
        let process = Process::spawn(&itself, &args, OnHarnessExit::KeepRunning, &log)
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

    say(bold("\nThe cluster is still running. Try these commands:"));
    say(format!(
        "  export PUSHRAIL_SERVER={} PUSHRAIL_TENANT=acme",
        servers.join(",")
    ));
    say(format!(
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
        say(format!("  {command}"));
    }
    say(bold("Kill and restart the leader:"));
    say(format!("  kill -9 {leader_pid}   # node {leader}, the leader"));
    say(format!("  pushrail {restart} >>{} 2>&1 &", leader_log.display()));
    say(bold("Watch the requests that the endpoints receive:"));
    say(format!(
        "  tail -f {}",
        directory.join("receiver-well.log").display()
    ));
    say(bold("Stop the cluster and delete its files:"));
    say(format!("  {}", stop.display()));
    Ok(())
}

/// Serves the endpoints on a port. All respond with 200, except `/initech/legacy`, which responds with 401.
pub(crate) async fn receive(port: u16) -> ExitCode {
    if let Err(error) = std::net::TcpListener::bind((std::net::Ipv4Addr::LOCALHOST, port)) {
        say(format!("cannot listen on 127.0.0.1:{port}: {error}"));
        return ExitCode::FAILURE;
    }
    let receiver = Arc::new(Receiver::on(ReservedPort::from_reserved(port)).await);
    receiver.script("/initech/legacy", Behaviour::always(401));
    say(format!("listening on 127.0.0.1:{port}"));
    let mut told = 0;
    let mut tick = tokio::time::interval(Duration::from_millis(200));
    loop {
        tick.tick().await;
        let requests = receiver.requests();
        for request in requests.iter().skip(told) {
            let body = String::from_utf8_lossy(&request.body)
                .chars()
                .take(120)
                .collect::<String>();
            let answered = request
                .answered
                .map(|status| status.to_string())
                .unwrap_or_default();
            say(format!(
                "{} {} {answered} {body}",
                request.path, request.webhook_id
            ));
        }
        told = requests.len();
    }
}
