//! Measures this machine's baseline performance without Pushrail, so that results from different machines can be
//! compared.

use std::error::Error;
use std::io::{self, Write as _};
use std::net::SocketAddr;
use std::time::{Duration, Instant};

use bytes::Bytes;
use http_body_util::Full;
use hyper::client::conn::http1;
use hyper_util::rt::TokioIo;
use serde::Serialize;

use crate::bench::receiver::BenchReceiver;
use crate::bench::{BenchOptions, cli_error_mapper};
use crate::error::CliError;
use crate::ports::loopback;

const TIME_MAX: Duration = Duration::from_secs(1);
const CONNECTIONS: usize = 64;

/// The baseline performance of the machine that runs the benchmark.
#[derive(Serialize)]
pub(super) struct MachineBaseline {
    pub(super) cores: usize,
    /// How many times per second a payload can be appended to a file and synced with `fdatasync`.
    pub(super) fdatasync_per_second: f64,
    /// How many payloads per second can be sent in HTTP POST requests over loopback, if the sender and the receiver
    /// share one thread.
    pub(super) http_requests_per_second: f64,
}

pub(super) async fn measure_baseline(options: &BenchOptions) -> Result<MachineBaseline, CliError> {
    let payload = Bytes::from(vec![b'x'; options.size]);
    let time = options.time.min(TIME_MAX);
    let syncs = tempfile::tempfile_in(&options.dir).and_then(|file| measure_fsync_rate(file, &payload, time));
    let fdatasync_per_second = syncs.map_err(cli_error_mapper(format!(
        "write to the directory {} (--dir)",
        options.dir.display()
    )))?;
    let receiver = BenchReceiver::start(loopback(0), false, 1, Duration::ZERO).await?;
    let started_at = Instant::now();
    let senders =
        (0..CONNECTIONS).map(|_| post_repeatedly_until(receiver.address, &payload, started_at + time));
    let requests = futures::future::try_join_all(senders)
        .await
        .map_err(cli_error_mapper("send requests over loopback"))?;
    Ok(MachineBaseline {
        cores: std::thread::available_parallelism().map_or(1, usize::from),
        fdatasync_per_second,
        http_requests_per_second: requests.iter().sum::<f64>() / started_at.elapsed().as_secs_f64(),
    })
}

fn measure_fsync_rate(mut file: std::fs::File, payload: &[u8], time: Duration) -> io::Result<f64> {
    let started_at = Instant::now();
    let mut syncs = 0.0;
    while started_at.elapsed() < time {
        file.write_all(payload)?;
        file.sync_data()?;
        syncs += 1.0;
    }
    Ok(syncs / started_at.elapsed().as_secs_f64())
}

/// Posts `payload` repeatedly on one connection until the time `until`, and returns the number of requests.
async fn post_repeatedly_until(
    address: SocketAddr,
    payload: &Bytes,
    until: Instant,
) -> Result<f64, Box<dyn Error>> {
    let stream = tokio::net::TcpStream::connect(address).await?;
    stream.set_nodelay(true)?;
    let (mut sender, connection) = http1::handshake(TokioIo::new(stream)).await?;
    tokio::spawn(connection);
    let mut requests = 0.0;
    loop {
        sender.ready().await?;
        sender
            .send_request(
                hyper::Request::post("/")
                    .header("host", "localhost")
                    .body(Full::new(payload.clone()))?,
            )
            .await?;
        requests += 1.0;
        if Instant::now() >= until {
            return Ok(requests);
        }
    }
}
