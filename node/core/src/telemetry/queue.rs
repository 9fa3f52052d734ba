//! A bounded queue of log lines, which a dedicated thread writes to stderr. Logging never blocks. If the process that
//! reads stderr is slow or has exited, or the disk is full, lines are dropped and counted.

use std::collections::VecDeque;
use std::io::{self, ErrorKind, Write};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Condvar, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use metrics::counter;

use crate::telemetry::LOG_LINES_DROPPED_TOTAL;

/// The maximum size of the queued log lines. This holds several seconds of output from a node that logs every delivery.
const BYTES_MAX: usize = 4 * 1024 * 1024;
/// Retry delay if stderr is non-blocking and full.
const WOULD_BLOCK_DELAY: Duration = Duration::from_millis(10);

/// The lines that are still to be written.
pub(super) struct LogQueue {
    waiting: Mutex<PendingLines>,
    // Notified when a line is added to the queue or has been written.
    changed: Condvar,
    dropped: AtomicU64,
}

struct PendingLines {
    lines: VecDeque<Vec<u8>>,
    bytes: usize,
    // Whether a line is being written.
    writing: bool,
}

impl LogQueue {
    pub(super) const fn new() -> Self {
        let waiting = PendingLines {
            lines: VecDeque::new(),
            bytes: 0,
            writing: false,
        };
        Self {
            waiting: Mutex::new(waiting),
            changed: Condvar::new(),
            dropped: AtomicU64::new(0),
        }
    }

    /// Adds a line. If the queue is full, the oldest lines are dropped, because the newest lines may explain why the
    /// process is exiting.
    pub(super) fn push(&self, line: &[u8]) {
        let mut waiting = self.lock();
        let mut dropped = 0;
        while waiting.bytes + line.len() > BYTES_MAX {
            let Some(oldest) = waiting.lines.pop_front() else {
                break;
            };
            waiting.bytes -= oldest.len();
            dropped += 1;
        }
        waiting.bytes += line.len();
        waiting.lines.push_back(line.to_owned());
        drop(waiting);
        self.changed.notify_all();
        self.record_dropped_lines(dropped);
    }

    /// Writes lines for as long as the process lives.
    pub(super) fn run_write_loop(&self, mut out: impl Write) {
        let mut reported = 0;
        let mut torn = false;
        loop {
            let line = self.wait_for_line();
            let written = write_line(&mut out, &line, &mut torn);
            self.finish_write();
            if written.is_err() {
                self.record_dropped_lines(1);
                continue;
            }
            let dropped = self.dropped_count();
            if dropped > reported && self.lock().lines.is_empty() {
                tracing::warn!(
                    lines = dropped - reported,
                    "log lines were dropped because stderr was too slow or could not be written to"
                );
                reported = dropped;
            }
        }
    }

    /// Waits until everything is written, for at most `timeout`.
    pub(super) fn flush(&self, timeout: Duration) {
        let open = |waiting: &mut PendingLines| waiting.writing || !waiting.lines.is_empty();
        // Ignore a timeout, because the process exits either way.
        drop(self.changed.wait_timeout_while(self.lock(), timeout, open));
    }

    /// The number of dropped lines.
    pub(super) fn dropped_count(&self) -> u64 {
        self.dropped.load(Ordering::Relaxed)
    }

    fn wait_for_line(&self) -> Vec<u8> {
        let mut waiting = self.lock();
        loop {
            if let Some(line) = waiting.lines.pop_front() {
                waiting.bytes -= line.len();
                waiting.writing = true;
                return line;
            }
            waiting = self.changed.wait(waiting).unwrap_or_else(PoisonError::into_inner);
        }
    }

    fn finish_write(&self) {
        self.lock().writing = false;
        self.changed.notify_all();
    }

    fn record_dropped_lines(&self, lines: u64) {
        if lines > 0 {
            let all = self.dropped.fetch_add(lines, Ordering::Relaxed) + lines;
            counter!(LOG_LINES_DROPPED_TOTAL).absolute(all);
        }
    }

    fn lock(&self) -> MutexGuard<'_, PendingLines> {
        self.waiting.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Writes a complete line. `torn` is true if the previous line was cut off.
fn write_line(out: &mut impl Write, line: &[u8], torn: &mut bool) -> io::Result<()> {
    if *torn {
        write_all(out, b"\n", &mut false)?;
        *torn = false;
    }
    write_all(out, line, torn)
}

fn write_all(out: &mut impl Write, mut bytes: &[u8], torn: &mut bool) -> io::Result<()> {
    while !bytes.is_empty() {
        match out.write(bytes) {
            Ok(0) => return Err(ErrorKind::WriteZero.into()),
            Ok(written) => {
                bytes = bytes.get(written..).unwrap_or_default();
                *torn = !bytes.is_empty();
            }
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) if error.kind() == ErrorKind::WouldBlock => std::thread::sleep(WOULD_BLOCK_DELAY),
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use std::sync::mpsc::{Receiver, SyncSender, sync_channel};

    use super::*;

    const WAIT_TIMEOUT: Duration = Duration::from_secs(20);

    /// A writer that blocks until its reader takes the bytes.
    struct BlockingWriter(SyncSender<Vec<u8>>);

    impl Write for BlockingWriter {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let sent = self.0.send(bytes.to_vec());
            sent.map(|()| bytes.len())
                .map_err(|_| ErrorKind::BrokenPipe.into())
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    fn queue_with_pipe() -> (&'static LogQueue, Receiver<Vec<u8>>) {
        let queue: &LogQueue = Box::leak(Box::new(LogQueue::new()));
        let (sender, receiver) = sync_channel(0);
        std::thread::spawn(move || queue.run_write_loop(BlockingWriter(sender)));
        (queue, receiver)
    }

    #[test]
    fn stalled_reader_drops_oldest_lines() {
        let (queue, reader) = queue_with_pipe();
        let line = |number: usize| format!("{number:>1023}\n").into_bytes();
        let lines = 2 * BYTES_MAX / 1024;

        for number in 0..lines {
            queue.push(&line(number));
        }
        queue.flush(Duration::from_millis(1));

        let dropped = queue.dropped_count();
        assert!(dropped >= lines as u64 / 2 - 1, "{dropped}");
        let mut last = Vec::new();
        while last != line(lines - 1) {
            last = reader.recv_timeout(WAIT_TIMEOUT).unwrap();
        }
        assert_eq!(
            queue.dropped_count(),
            dropped,
            "nothing is dropped once it reads again"
        );
    }

    #[test]
    fn counts_lines_dropped_after_reader_exits() {
        let (queue, reader) = queue_with_pipe();
        queue.push(b"one\n");
        assert_eq!(reader.recv_timeout(WAIT_TIMEOUT).unwrap(), b"one\n");
        drop(reader);

        queue.push(b"two\n");
        queue.push(b"three\n");
        queue.flush(WAIT_TIMEOUT);

        let all = std::time::Instant::now() + WAIT_TIMEOUT;
        while queue.dropped_count() < 2 {
            assert!(std::time::Instant::now() < all, "{}", queue.dropped_count());
            std::thread::yield_now();
        }
    }

    /// A disk that holds up to `capacity` bytes.
    struct BoundedWriter {
        capacity: usize,
        written: Vec<u8>,
    }

    impl Write for BoundedWriter {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            let taken = bytes.len().min(self.capacity);
            if taken == 0 {
                return Err(ErrorKind::StorageFull.into());
            }
            self.capacity -= taken;
            self.written.extend_from_slice(&bytes[..taken]);
            Ok(taken)
        }

        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }

    #[test]
    fn partial_line_is_terminated_before_next() {
        let mut disk = BoundedWriter {
            capacity: 2,
            written: Vec::new(),
        };
        let mut torn = false;

        write_line(&mut disk, b"one\n", &mut torn).unwrap_err();
        write_line(&mut disk, b"two\n", &mut torn).unwrap_err();
        disk.capacity = 100;
        write_line(&mut disk, b"three\n", &mut torn).unwrap();
        write_line(&mut disk, b"four\n", &mut torn).unwrap();

        assert_eq!(String::from_utf8(disk.written).unwrap(), "on\nthree\nfour\n");
    }
}
