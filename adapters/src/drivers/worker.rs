//! The main loop of a driver process. The process exits when its standard input closes, so it never outlives the node.
//!
//! Order: the child confines itself before it reads the first message.
//! Invariant: the drivers and the heartbeat share one thread, so the node notices if a driver blocks that thread.

use std::collections::HashMap;
use std::error::Error;
use std::fs::File;
use std::io::{self, Read, Write as _};
use std::os::fd::AsFd as _;
use std::process::ExitCode;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use prost::Message as _;
use pushrail_model::destination::DestinationSpec;
use tokio::sync::{mpsc, oneshot};

use super::confinement::confine_process;
use super::limits::{HEARTBEAT, STACK_BYTES};
use super::messages::{
    DriverCommand, MessageFromChild, MessageToChild, OpenSession, WireBatch, WireEvent, WireSendResult,
    encode_frame,
};
use crate::adapter::{DestinationClient, SendFault, SendResult};
use crate::net::relay::calls::{RelayClient, RelayRequest, RelayResponse, RelayService, loopback_error};
use crate::net::{NetConfig, OutboundNetwork, SendError};
use crate::registry;
use crate::send::{GRACE, send_catching_panics};

/// Runs drivers until the parent process exits. The second command-line argument is the memory limit in bytes.
pub fn run_driver_process() -> ExitCode {
    if let Err(error) = confine_and_serve() {
        // The node reads standard error, and reports this message as the reason for the failed attempt.
        drop(writeln!(io::stderr(), "{error}"));
        return ExitCode::FAILURE;
    }
    // The drivers' thread may be stuck, so the process does not wait for it.
    ExitCode::SUCCESS
}

fn confine_and_serve() -> Result<(), Box<dyn Error>> {
    let memory_bytes_max = std::env::args().nth(2).unwrap_or_default().parse()?;
    // Write to the file descriptor directly. Rust's standard output is line-buffered, and would split a message at its
    // last line feed.
    let parent = Arc::new(ParentPipe {
        pipe: Mutex::new(io::stdout().as_fd().try_clone_to_owned()?.into()),
        calls: Mutex::default(),
        last_call: AtomicU64::new(0),
    });
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    confine_process(memory_bytes_max)?;
    let (sender, messages) = mpsc::unbounded_channel();
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    thread.spawn(move || runtime.block_on(handle_parent_messages(parent, messages)))?;
    let mut input = io::stdin().lock();
    while let Ok(message) = read_message(&mut input) {
        sender.send(message).map_err(|_| "the event loop has ended")?;
    }
    Ok(())
}

fn read_message(input: &mut impl Read) -> io::Result<MessageToChild> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
    input.read_exact(&mut bytes)?;
    MessageToChild::decode(Bytes::from(bytes)).map_err(io::Error::other)
}

/// The `DestinationClient` and the time limit of an open destination, or the `SendResult` that says why the destination
/// could not be opened.
type WorkerSession = Result<(Arc<dyn DestinationClient>, Duration), Box<SendResult>>;

async fn handle_parent_messages(
    parent: Arc<ParentPipe>,
    mut messages: mpsc::UnboundedReceiver<MessageToChild>,
) {
    let mut sessions = HashMap::<u64, WorkerSession>::new();
    let mut heartbeat = tokio::time::interval(HEARTBEAT);
    heartbeat.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        let message = tokio::select! {
            _ = heartbeat.tick() => {
                parent.send(&MessageFromChild::default());
                continue;
            }
            message = messages.recv() => message,
        };
        let Some(MessageToChild {
            session,
            call,
            order,
            relay_response,
        }) = message
        else {
            return;
        };
        match (order, relay_response) {
            (Some(DriverCommand::Open(destination)), _) => {
                let relay = RelayPipe {
                    parent: Arc::clone(&parent),
                    session,
                };
                sessions.insert(session, open_session(destination, relay));
            }
            (Some(DriverCommand::Send(WireBatch { events })), _) => {
                if let Some(opened) = sessions.get(&session).cloned() {
                    tokio::spawn(send_batch_and_report(Arc::clone(&parent), call, opened, events));
                }
            }
            (Some(DriverCommand::Close(_)), _) => drop(sessions.remove(&session)),
            (Some(DriverCommand::RelayFailed(failure)), _) => {
                parent.complete_relay_call(call, Err(failure.into_send_error()))
            }
            (None, Some(response)) => parent.complete_relay_call(call, Ok(response)),
            (None, None) => {}
        }
    }
}

fn open_session(destination: OpenSession, relay: RelayPipe) -> WorkerSession {
    let total_timeout = Duration::from_micros(destination.total_timeout_micros);
    let config = NetConfig {
        connect_timeout: Duration::from_micros(destination.connect_timeout_micros),
        total_timeout,
        extra_roots: destination.roots,
        ..NetConfig::default()
    };
    let net = OutboundNetwork::new(config)
        .map_err(|error| SendResult::from_fault(SendFault::Unopened, &error.to_string()))?;
    let spec = DestinationSpec {
        kind: destination.kind,
        settings: destination.settings,
        credential: destination.credential,
        ..DestinationSpec::default()
    };
    let link = registry::open_destination_client(&spec, &net.with_parent_relay(RelayClient(Arc::new(relay))));
    Ok((
        link.map_err(|invalid| SendResult::for_invalid_config(&invalid))?,
        total_timeout,
    ))
}

async fn send_batch_and_report(
    parent: Arc<ParentPipe>,
    call: u64,
    session: WorkerSession,
    mut events: Vec<WireEvent>,
) {
    // Send a heartbeat, because encoding many large batches in succession would otherwise look like a hang.
    parent.send(&MessageFromChild::default());
    let details: Vec<_> = events.iter_mut().map(WireEvent::take_details).collect();
    let batch = events.iter().zip(&details);
    let batch: Vec<_> = batch
        .map(|(event, details)| event.to_outgoing_event(details))
        .collect();
    let reply = match session {
        Ok((link, _)) if batch.is_empty() => link.probe().await,
        Ok((link, time_limit)) => send_catching_panics(link.as_ref(), &batch, time_limit + GRACE).await,
        Err(reply) => *reply,
    };
    parent.send(&MessageFromChild {
        call,
        report: Some(WireSendResult::from_result(reply).encode_to_vec().into()),
        ..MessageFromChild::default()
    });
}

type RelayResult = Result<RelayResponse, SendError>;

/// The pipe to the node, and the relay calls that wait for its response.
struct ParentPipe {
    pipe: Mutex<File>,
    calls: Mutex<HashMap<u64, oneshot::Sender<RelayResult>>>,
    last_call: AtomicU64,
}

impl ParentPipe {
    fn send(&self, message: &MessageFromChild) {
        let mut pipe = self.pipe.lock().unwrap_or_else(PoisonError::into_inner);
        // Ignore a write error. It means that the node has exited, so standard input closes and this process exits too.
        drop(pipe.write_all(&encode_frame(message)));
    }

    fn complete_relay_call(&self, call: u64, result: RelayResult) {
        if let Some(caller) = self.lock_calls().remove(&call) {
            // Sending fails if the driver has stopped waiting after a timeout, which is harmless.
            drop(caller.send(result));
        }
    }

    fn lock_calls(&self) -> MutexGuard<'_, HashMap<u64, oneshot::Sender<RelayResult>>> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Forwards one destination's connection requests from the driver process to the relay in the node.
struct RelayPipe {
    parent: Arc<ParentPipe>,
    session: u64,
}

#[async_trait]
impl RelayService for RelayPipe {
    async fn call(&self, relay_call: RelayRequest) -> RelayResult {
        let call = self.parent.last_call.fetch_add(1, Ordering::Relaxed);
        let (sender, response) = oneshot::channel();
        self.parent.lock_calls().insert(call, sender);
        self.parent.send(&MessageFromChild {
            session: self.session,
            call,
            report: None,
            relay_call: Some(relay_call),
        });
        response.await.map_err(loopback_error)?
    }
}
