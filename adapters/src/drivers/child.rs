//! The node's handle to a child process that runs drivers. Each destination that is open in the child has a session.
//!
//! Invariant: the node limits the size of every message from a child, and how long it waits for a message.

use std::collections::HashMap;
use std::io;
use std::os::unix::process::ExitStatusExt as _;
use std::path::Path;
use std::process::{ExitStatus, Stdio};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use pushrail_model::time::Span;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::{ChildStderr, ChildStdin, ChildStdout, Command};
use tokio::runtime::{Builder, Runtime};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc, oneshot, watch};
use tokio::time::timeout;
use tokio_util::sync::{CancellationToken, DropGuard};

use super::confinement::OUT_OF_MEMORY;
use super::limits::{RELAY_CALLS_MAX, REPLY_BYTES_MAX, SILENCE_MAX, START_TIMEOUT};
use super::messages::{
    DriverCommand, MessageFromChild, MessageToChild, OpenSession, WireBatch, WireEvent, WireFailure,
    WireSendResult, encode_frame,
};
use super::placement::DestinationKey;
use crate::adapter::{OutgoingEvent, SendResult};
use crate::net::relay::calls::{RelayRequest, RelayService as _, loopback_error};
use crate::net::relay::{DriverRelay, SOCKS_CONNECTIONS_MAX};
use crate::net::stream::StreamConnector;

/// The first command-line argument that makes the binary run as a driver process instead of a node.
pub const WORKER_ARGUMENT: &str = "run-drivers";
/// How long the node waits for the exit status of a child that has closed its pipe.
const EXIT_TIMEOUT: Duration = Duration::from_secs(2);
/// How much of the end of a child's standard error is kept to explain its exit.
const STDERR_BYTES_MAX: usize = 512;
/// The number of threads that serve the children. A child has only one thread for its drivers, so a few are enough.
const IO_THREADS: usize = 2;
const INVALID_MESSAGE: &str = "it sent an invalid message";

/// Why a child no longer runs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum ExitReason {
    /// The child crashed, hung or exceeded a limit. A destination's server can cause this.
    Crashed(String),
    /// The child failed before it read the first message.
    NotStarted(String),
    /// A service manager or an operator terminated the child.
    Terminated,
}

/// A driver process, which is killed when this is dropped.
pub(super) struct DriverProcess {
    shared: Arc<DriverProcessInner>,
    _kill_on_drop: DropGuard,
}

struct DriverProcessInner {
    outbox: mpsc::UnboundedSender<(Vec<u8>, Option<OwnedSemaphorePermit>)>,
    /// Sending a reason on this channel makes the node kill the child.
    kill: mpsc::Sender<String>,
    exit: watch::Sender<Option<ExitReason>>,
    state: Mutex<ProcessState>,
}

#[derive(Default)]
struct ProcessState {
    last_id: u64,
    sessions: HashMap<u64, (DestinationKey, Arc<DriverRelay>)>,
    calls: HashMap<u64, oneshot::Sender<Bytes>>,
}

/// A destination that is open in a child process. Dropping the session closes the destination's connections.
pub(super) struct DriverSession {
    child: Arc<DriverProcess>,
    id: u64,
    relay: Arc<DriverRelay>,
}

impl DriverProcess {
    /// Starts a child process. When the child exits, `on_exit` is called with the destinations that were open in it.
    /// `on_exit` runs before the pending requests of those destinations fail.
    pub(super) fn start(
        program: &Path,
        memory_bytes_max: u64,
        on_exit: impl FnOnce(&ExitReason, Vec<DestinationKey>) + Send + 'static,
    ) -> io::Result<Arc<Self>> {
        let _entered = io_runtime()?.enter();
        let process = Command::new(program)
            .arg0("pushrail")
            .args([WORKER_ARGUMENT, &memory_bytes_max.to_string()])
            .env_clear()
            // Give the child its own process group, so that Ctrl-C does not stop it while the node is still finishing
            // its attempts.
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true)
            .spawn()?;
        let (outbox, frames) = mpsc::unbounded_channel();
        let (kill, kill_reason) = mpsc::channel(1);
        let shared = Arc::new(DriverProcessInner {
            outbox,
            kill,
            exit: watch::Sender::new(None),
            state: Mutex::default(),
        });
        let dropped = CancellationToken::new();
        let supervised = Arc::clone(&shared);
        tokio::spawn(dropped.clone().run_until_cancelled_owned(async move {
            let exit = supervise(&supervised, process, frames, kill_reason).await;
            let sessions = std::mem::take(&mut supervised.lock_state().sessions);
            on_exit(&exit, sessions.into_values().map(|(key, _)| key).collect());
            supervised.exit.send_replace(Some(exit));
        }));
        Ok(Arc::new(Self {
            shared,
            _kill_on_drop: dropped.drop_guard(),
        }))
    }

    pub(super) fn is_running(&self) -> bool {
        self.shared.exit.borrow().is_none()
    }

    /// Opens a destination in this child.
    pub(super) fn open_session(
        self: Arc<Self>,
        key: &DestinationKey,
        open: OpenSession,
        streams: StreamConnector,
    ) -> DriverSession {
        let kill = self.shared.kill.clone();
        let relay = Arc::new(DriverRelay::new(streams, &key.tenant, move || {
            let reason =
                format!("it opened more than {SOCKS_CONNECTIONS_MAX} connections for one destination");
            // If the channel is full, the child is already being killed for an earlier reason.
            drop(kill.try_send(reason));
        }));
        let id = {
            let mut state = self.shared.lock_state();
            let id = state.next_id();
            state.sessions.insert(id, (key.clone(), Arc::clone(&relay)));
            id
        };
        self.shared.send_command(id, 0, DriverCommand::Open(open));
        DriverSession {
            child: self,
            id,
            relay,
        }
    }
}

impl DriverSession {
    pub(super) fn runs_in_process(&self, child: &Arc<DriverProcess>) -> bool {
        Arc::ptr_eq(&self.child, child)
    }

    /// Sends a batch, and waits for the reply or for the child's exit.
    pub(super) async fn send(&self, batch: &[OutgoingEvent<'_>]) -> Result<SendResult, ExitReason> {
        let shared = &self.child.shared;
        let started_at = std::time::Instant::now();
        let (sender, report) = oneshot::channel();
        let call = {
            let mut state = shared.lock_state();
            let call = state.next_id();
            state.calls.insert(call, sender);
            call
        };
        let events = batch.iter().map(WireEvent::from_outgoing_event).collect();
        shared.send_command(self.id, call, DriverCommand::Send(WireBatch { events }));
        let mut exit = shared.exit.subscribe();
        let report = tokio::select! {
            biased;
            Ok(report) = report => report,
            Ok(exit) = exit.wait_for(Option::is_some) => return Err(exit.clone().unwrap_or(ExitReason::Terminated)),
        };
        let Some(mut reply) = WireSendResult::decode_result(report, batch.len()) else {
            drop(shared.kill.try_send(INVALID_MESSAGE.to_owned()));
            return Err(ExitReason::Crashed(INVALID_MESSAGE.to_owned()));
        };
        self.relay.verify_interruption(&mut reply, started_at.into());
        self.relay.add_connection_details(&mut reply);
        reply.duration = Span::from_duration(started_at.elapsed());
        Ok(reply)
    }
}

impl Drop for DriverSession {
    fn drop(&mut self) {
        self.child.shared.lock_state().sessions.remove(&self.id);
        self.child
            .shared
            .send_command(self.id, 0, DriverCommand::Close(true));
    }
}

impl DriverProcessInner {
    fn send_command(&self, session: u64, call: u64, order: DriverCommand) {
        let message = MessageToChild {
            session,
            call,
            order: Some(order),
            relay_response: None,
        };
        // Sending fails only after the child has exited. Ignore that error, because the caller learns of the exit
        // separately.
        drop(self.outbox.send((encode_frame(&message), None)));
    }

    async fn call_relay(
        self: Arc<Self>,
        session: u64,
        call: u64,
        request: RelayRequest,
        slot: OwnedSemaphorePermit,
    ) {
        let relay = self
            .lock_state()
            .sessions
            .get(&session)
            .map(|(_, relay)| Arc::clone(relay));
        let result = match relay {
            Some(relay) => relay.call(request).await,
            None => Err(loopback_error(
                "the node has closed the driver's session for this destination",
            )),
        };
        let mut message = MessageToChild {
            session,
            call,
            ..MessageToChild::default()
        };
        match result {
            Ok(response) => message.relay_response = Some(response),
            Err(failed) => {
                message.order = Some(DriverCommand::RelayFailed(WireFailure::new(
                    Some(&failed.fault),
                    &failed.detail,
                )));
            }
        }
        // Hold the semaphore permit until the response is written to the child, so that the outbox cannot grow without
        // limit.
        drop(self.outbox.send((encode_frame(&message), Some(slot))));
    }

    fn lock_state(&self) -> MutexGuard<'_, ProcessState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl ProcessState {
    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }
}

/// Returns the runtime for the children's pipes and connections. They move a batch in many small pieces. On the
/// caller's runtime, each piece would wait for all other attempts, and the wait would count as the server's time.
fn io_runtime() -> io::Result<&'static Runtime> {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    if let Some(runtime) = RUNTIME.get() {
        return Ok(runtime);
    }
    let built = Builder::new_multi_thread()
        .worker_threads(IO_THREADS)
        .thread_name("drivers")
        .enable_all()
        .build()?;
    if let Err(duplicate) = RUNTIME.set(built) {
        duplicate.shutdown_background();
    }
    Ok(RUNTIME.wait())
}

/// Exchanges messages with the child until it exits or must be killed.
async fn supervise(
    shared: &Arc<DriverProcessInner>,
    mut process: tokio::process::Child,
    frames: mpsc::UnboundedReceiver<(Vec<u8>, Option<OwnedSemaphorePermit>)>,
    mut kill_reason: mpsc::Receiver<String>,
) -> ExitReason {
    let stdin = process.stdin.take().expect("it is piped");
    let stdout = BufReader::new(process.stdout.take().expect("it is piped"));
    let stderr = tokio::spawn(read_stderr_tail(process.stderr.take().expect("it is piped")));
    let mut has_started = false;
    let violation = tokio::select! {
        violation = handle_child_messages(shared, stdout, &mut has_started) => violation,
        reason = kill_reason.recv() => reason,
        () = write_frames(stdin, frames) => None,
    };
    let reason = match violation {
        Some(reason) => reason,
        None => match timeout(EXIT_TIMEOUT, process.wait()).await {
            Ok(Ok(status)) if was_terminated_externally(status) => return ExitReason::Terminated,
            Ok(Ok(status)) => describe_exit(status, &stderr.await.unwrap_or_default(), has_started),
            Ok(Err(_)) | Err(_) => "it closed its pipe to the node".to_owned(),
        },
    };
    if has_started {
        ExitReason::Crashed(reason)
    } else {
        ExitReason::NotStarted(reason)
    }
}

async fn write_frames(
    mut stdin: ChildStdin,
    mut frames: mpsc::UnboundedReceiver<(Vec<u8>, Option<OwnedSemaphorePermit>)>,
) {
    while let Some((frame, _slot)) = frames.recv().await {
        if stdin.write_all(&frame).await.is_err() {
            // The child has exited. Do not return, because that would stop the node from reading the child's last
            // replies.
            std::future::pending::<()>().await;
        }
    }
}

/// Handles the child's messages. Returns `None` when the pipe closes, or the reason to kill the child.
async fn handle_child_messages(
    shared: &Arc<DriverProcessInner>,
    mut stdout: BufReader<ChildStdout>,
    has_started: &mut bool,
) -> Option<String> {
    let relay_slots = Arc::new(Semaphore::new(RELAY_CALLS_MAX));
    loop {
        let time_limit = if *has_started { SILENCE_MAX } else { START_TIMEOUT };
        let message = match timeout(time_limit, read_message(&mut stdout)).await {
            Ok(Ok(Some(message))) => message,
            Ok(Ok(None)) => return Some(INVALID_MESSAGE.to_owned()),
            Ok(Err(_)) => return None,
            Err(_) => return Some(format!("it did not respond for {time_limit:?}")),
        };
        *has_started = true;
        if let Some(report) = message.report
            && let Some(caller) = shared.lock_state().calls.remove(&message.call)
        {
            // Sending fails if the caller has abandoned the attempt, which is harmless.
            drop(caller.send(report));
        }
        if let Some(request) = message.relay_call {
            let Ok(Ok(slot)) = timeout(START_TIMEOUT, Arc::clone(&relay_slots).acquire_owned()).await else {
                return Some(format!(
                    "it requested more than {RELAY_CALLS_MAX} connections at a time"
                ));
            };
            tokio::spawn(Arc::clone(shared).call_relay(message.session, message.call, request, slot));
        }
    }
}

async fn read_message(stdout: &mut BufReader<ChildStdout>) -> io::Result<Option<MessageFromChild>> {
    let length = stdout.read_u32().await? as usize;
    if length > REPLY_BYTES_MAX {
        return Ok(None);
    }
    let mut bytes = vec![0; length];
    stdout.read_exact(&mut bytes).await?;
    Ok(MessageFromChild::decode(Bytes::from(bytes)).ok())
}

async fn read_stderr_tail(mut stderr: ChildStderr) -> String {
    let mut tail = Vec::new();
    let mut chunk = [0; STDERR_BYTES_MAX];
    while let Ok(length @ 1..) = stderr.read(&mut chunk).await {
        tail.extend(&chunk[..length]);
        tail.drain(..tail.len().saturating_sub(STDERR_BYTES_MAX));
    }
    String::from_utf8_lossy(&tail).into_owned()
}

/// Returns whether a service manager or an operator terminated the child. SIGKILL does not count, because the kernel
/// also sends it when memory runs out.
fn was_terminated_externally(status: ExitStatus) -> bool {
    matches!(status.signal(), Some(libc::SIGTERM | libc::SIGINT | libc::SIGHUP))
}

/// Describes why a child exited. Its standard error is quoted only if it failed to start, because later output may
/// contain other tenants' data.
fn describe_exit(status: ExitStatus, stderr: &str, has_started: bool) -> String {
    if !has_started {
        format!("{status}: {}", stderr.trim())
    } else if stderr.contains("stack overflow") {
        "stack overflow".to_owned()
    } else if status.code() == Some(OUT_OF_MEMORY) || stderr.contains("memory allocation of") {
        "it exceeded its memory limit".to_owned()
    } else {
        status.to_string()
    }
}
