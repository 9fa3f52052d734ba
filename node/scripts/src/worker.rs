//! The main loop of the child process. The child exits when its standard input closes. The kernel closes that pipe
//! whenever the node exits, even after a crash.
//!
//! Order: the child confines itself before it reads the first request.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsFd, AsRawFd};
use std::process::ExitCode;
use std::sync::{Arc, Barrier, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use bytes::Bytes;
use prost::Message;

use super::confinement::confine_process;
use super::engine::TenantEngine;
use super::engine_cache::EngineCache;
use super::limits::{BATCH_BYTES, TIME_SLICE};
use super::messages::{BatchRequest, BatchResponse, RunResult, encode_frame};
use super::watchdog;

/// The entry point of the child process. Runs scripts for the parent process until standard input is closed.
pub fn run_script_process() -> ExitCode {
    match serve() {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => ExitCode::SUCCESS,
        _ => ExitCode::FAILURE,
    }
}

fn serve() -> io::Result<()> {
    // Write to a duplicate of the stdout descriptor. Rust's `Stdout` is line-buffered, and would hold back the part of
    // a reply after its last line feed.
    let pipe = File::from(io::stdout().as_fd().try_clone_to_owned()?);
    let outbox = Arc::new(ResultOutbox {
        pipe,
        results: Mutex::default(),
        reported_cpu_time: Mutex::default(),
    });
    start_watchdog(Arc::clone(&outbox))?;
    if let Err(error) = confine_process(outbox.pipe.as_raw_fd()) {
        return outbox.send(Some(format!("failed to set up the sandbox: {error}")));
    }
    let mut input = io::stdin().lock();
    let mut engines = EngineCache::default();
    loop {
        outbox.send(None)?;
        let request = read_request(&mut input)?;
        let kept = engines.take(&request.tenant).filter(|_| !request.fresh);
        // This process may never run a script that it only checks.
        let is_worth_keeping = kept.is_some() || !request.events.is_empty();
        if let Some(engine) = run_batch(kept.unwrap_or_default(), &request, &outbox)
            && is_worth_keeping
        {
            let bytes_max = usize::try_from(request.cache_bytes).unwrap_or(usize::MAX);
            engines.insert(&request.tenant, engine, bytes_max);
        }
    }
}

fn start_watchdog(outbox: Arc<ResultOutbox>) -> io::Result<()> {
    static STARTED: Barrier = Barrier::new(2);
    std::thread::Builder::new().spawn(move || {
        STARTED.wait();
        watchdog::run_watchdog(|failure| {
            outbox.lock_results().push(failure.into());
            drop(outbox.send(Some("a script could not be interrupted".into())));
        })
    })?;
    // Order: wait until the watchdog thread has started before the process is confined. Starting a thread needs system
    // calls that the confinement blocks.
    STARTED.wait();
    Ok(())
}

fn read_request(input: &mut impl Read) -> io::Result<BatchRequest> {
    let mut length = [0; 4];
    input.read_exact(&mut length)?;
    let mut bytes = vec![0; u32::from_be_bytes(length) as usize];
    input.read_exact(&mut bytes)?;
    BatchRequest::decode(Bytes::from(bytes)).map_err(io::Error::other)
}

/// Executes the request's runs until all are done, or the batch reaches its time or size limit. Returns the engine if
/// it can be reused.
fn run_batch(
    mut engine: TenantEngine,
    request: &BatchRequest,
    outbox: &ResultOutbox,
) -> Option<TenantEngine> {
    let started = watchdog::cpu_time();
    let mut bytes = 0;
    for (index, run) in request.runs.iter().enumerate() {
        let next = request.runs.get(index + 1);
        let is_shared = run.event.is_some() && next.is_some_and(|next| next.event == run.event);
        let response = engine
            .run(request, run, is_shared)
            .unwrap_or_else(RunResult::from);
        let hit_limit = response.failure.as_ref().is_some_and(|failure| failure.is_limit);
        bytes += response.encoded_len();
        outbox.lock_results().push(response);
        if hit_limit {
            return None;
        }
        // Allow more time if the next run uses the same event, because stopping here would mean parsing that event
        // again in the next batch.
        let time_slice = if is_shared { 5 * TIME_SLICE } else { TIME_SLICE };
        if bytes >= BATCH_BYTES || watchdog::cpu_time() > started + time_slice {
            break;
        }
    }
    engine.finish_batch(watchdog::cpu_time().saturating_sub(started))
}

/// Collects the results of a batch and sends them to the node. The watchdog thread also has access to the outbox, so
/// that it can send the completed results before it ends the process.
struct ResultOutbox {
    pipe: File,
    results: Mutex<Vec<RunResult>>,
    reported_cpu_time: Mutex<Duration>,
}

impl ResultOutbox {
    fn send(&self, exit_reason: Option<String>) -> io::Result<()> {
        let results = std::mem::take(&mut *self.lock_results());
        let mut reported = self
            .reported_cpu_time
            .lock()
            .unwrap_or_else(PoisonError::into_inner);
        let used = watchdog::cpu_time().saturating_sub(*reported);
        *reported += used;
        let cpu_micros = u32::try_from(used.as_micros()).unwrap_or(u32::MAX);
        (&self.pipe).write_all(&encode_frame(&BatchResponse {
            results,
            exit_reason,
            cpu_micros,
        }))
    }

    fn lock_results(&self) -> MutexGuard<'_, Vec<RunResult>> {
        self.results.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
