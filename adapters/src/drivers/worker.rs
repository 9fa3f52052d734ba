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

use super::confinement::confine;
use super::limits::{HEARTBEAT, STACK_BYTES};
use super::messages::{Event, Events, FromChild, Open, Order, Report, ToChild, frame};
use crate::adapter::{Fault, Link, Reply};
use crate::net::relay::calls::{Call, Gateway, RelayClient, Response, loopback_failed};
use crate::net::{Failed, Net, NetConfig};
use crate::registry;
use crate::send::{GRACE, send};

/// Runs drivers until the parent process exits. The second command-line argument is the memory limit in bytes.
pub fn work() -> ExitCode {
    if let Err(error) = start() {
        // The node reads standard error, and reports this message as the reason for the failed attempt.
        drop(writeln!(io::stderr(), "{error}"));
        return ExitCode::FAILURE;
    }
    // The drivers' thread may be stuck, so the process does not wait for it.
    ExitCode::SUCCESS
}

fn start() -> Result<(), Box<dyn Error>> {
    let memory_bytes_max = std::env::args().nth(2).unwrap_or_default().parse()?;
    // Write to the file descriptor directly. Rust's standard output is line-buffered, and would split a message at its
    // last line feed.
    let parent = Arc::new(Parent {
        pipe: Mutex::new(io::stdout().as_fd().try_clone_to_owned()?.into()),
        calls: Mutex::default(),
        last_call: AtomicU64::new(0),
    });
    let runtime = tokio::runtime::Builder::new_current_thread()
        .enable_all()
        .build()?;
    confine(memory_bytes_max)?;
    let (sender, messages) = mpsc::unbounded_channel();
    let thread = std::thread::Builder::new().stack_size(STACK_BYTES);
    thread.spawn(move || runtime.block_on(serve(parent, messages)))?;
    let mut input = io::stdin().lock();
    while let Ok(message) = read(&mut input) {
        sender.send(message).map_err(|_| "the event loop has ended")?;
    }
    Ok(())
}

fn read(input: &mut impl Read) -> io::Result<ToChild> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
    input.read_exact(&mut bytes)?;
    ToChild::decode(Bytes::from(bytes)).map_err(io::Error::other)
}

/// The `Link` and the time limit of an open destination, or the `Reply` that says why the destination could not be
/// opened.
type Session = Result<(Arc<dyn Link>, Duration), Box<Reply>>;

async fn serve(parent: Arc<Parent>, mut messages: mpsc::UnboundedReceiver<ToChild>) {
    let mut sessions = HashMap::<u64, Session>::new();
    let mut heartbeat = tokio::time::interval(HEARTBEAT);
    heartbeat.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        let message = tokio::select! {
            _ = heartbeat.tick() => {
                parent.send(&FromChild::default());
                continue;
            }
            message = messages.recv() => message,
        };
        let Some(ToChild {
            session,
            call,
            order,
            relay_response,
        }) = message
        else {
            return;
        };
        match (order, relay_response) {
            (Some(Order::Open(destination)), _) => {
                let relay = RelayPipe {
                    parent: Arc::clone(&parent),
                    session,
                };
                sessions.insert(session, open(destination, relay));
            }
            (Some(Order::Send(Events { events })), _) => {
                if let Some(opened) = sessions.get(&session).cloned() {
                    tokio::spawn(deliver(Arc::clone(&parent), call, opened, events));
                }
            }
            (Some(Order::Close(_)), _) => drop(sessions.remove(&session)),
            (Some(Order::RelayFailed(failure)), _) => parent.finish(call, Err(failure.into_failed())),
            (None, Some(response)) => parent.finish(call, Ok(response)),
            (None, None) => {}
        }
    }
}

fn open(destination: Open, relay: RelayPipe) -> Session {
    let total_timeout = Duration::from_micros(destination.total_timeout_micros);
    let config = NetConfig {
        connect_timeout: Duration::from_micros(destination.connect_timeout_micros),
        total_timeout,
        extra_roots: destination.roots,
        ..NetConfig::default()
    };
    let net = Net::new(config).map_err(|error| Reply::failed(Fault::Unopened, &error.to_string()))?;
    let spec = DestinationSpec {
        kind: destination.kind,
        settings: destination.settings,
        credential: destination.credential,
        ..DestinationSpec::default()
    };
    let link = registry::open(&spec, &net.through(RelayClient(Arc::new(relay))));
    Ok((link.map_err(|invalid| Reply::unopened(&invalid))?, total_timeout))
}

async fn deliver(parent: Arc<Parent>, call: u64, session: Session, mut events: Vec<Event>) {
    // Send a heartbeat, because encoding many large batches in succession would otherwise look like a hang.
    parent.send(&FromChild::default());
    let details: Vec<_> = events.iter_mut().map(Event::take_details).collect();
    let batch = events.iter().zip(&details);
    let batch: Vec<_> = batch.map(|(event, details)| event.dispatch(details)).collect();
    let reply = match session {
        Ok((link, _)) if batch.is_empty() => link.probe().await,
        Ok((link, within)) => send(link.as_ref(), &batch, within + GRACE).await,
        Err(reply) => *reply,
    };
    parent.send(&FromChild {
        call,
        report: Some(Report::of(reply).encode_to_vec().into()),
        ..FromChild::default()
    });
}

type RelayResult = Result<Response, Failed>;

/// The pipe to the node, and the relay calls that wait for its response.
struct Parent {
    pipe: Mutex<File>,
    calls: Mutex<HashMap<u64, oneshot::Sender<RelayResult>>>,
    last_call: AtomicU64,
}

impl Parent {
    fn send(&self, message: &FromChild) {
        let mut pipe = self.pipe.lock().unwrap_or_else(PoisonError::into_inner);
        // Ignore a write error. It means that the node has exited, so standard input closes and this process exits too.
        drop(pipe.write_all(&frame(message)));
    }

    fn finish(&self, call: u64, result: RelayResult) {
        if let Some(caller) = self.calls().remove(&call) {
            // Sending fails if the driver has stopped waiting after a timeout, which is harmless.
            drop(caller.send(result));
        }
    }

    fn calls(&self) -> MutexGuard<'_, HashMap<u64, oneshot::Sender<RelayResult>>> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Forwards one destination's connection requests from the driver process to the relay in the node.
struct RelayPipe {
    parent: Arc<Parent>,
    session: u64,
}

#[async_trait]
impl Gateway for RelayPipe {
    async fn call(&self, relay_call: Call) -> RelayResult {
        let call = self.parent.last_call.fetch_add(1, Ordering::Relaxed);
        let (sender, response) = oneshot::channel();
        self.parent.calls().insert(call, sender);
        self.parent.send(&FromChild {
            session: self.session,
            call,
            report: None,
            relay_call: Some(relay_call),
        });
        response.await.map_err(loopback_failed)?
    }
}
