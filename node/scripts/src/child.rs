//! The node's handle to a child process.
//!
//! Invariant: the node limits the size of every reply and the time that it waits for one.

use std::io;
use std::os::unix::process::ExitStatusExt;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use prost::Message;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::process::{ChildStdin, ChildStdout, Command};
use tokio::time::timeout;

use super::failure::{ScriptError, ScriptFailure};
use super::limits::{REPLY_BYTES_MAX, REPLY_TIMEOUT};
use super::messages::{BatchRequest, BatchResponse, encode_frame};

/// If the binary is started with this first argument, it acts as a child process that runs scripts.
pub const WORKER_ARGUMENT: &str = "run-scripts";

/// The timeout for starting a child, and for a retried script. It is long because a slow reply in these cases probably
/// means that the machine is busy.
const LONG_TIMEOUT: Duration = Duration::from_secs(10);

/// The handle of a confined child process that runs scripts. Dropping the handle kills the process.
pub(crate) struct ScriptProcess {
    process: tokio::process::Child,
    requests: ChildStdin,
    replies: BufReader<ChildStdout>,
}

impl ScriptProcess {
    /// Starts a child and waits until it is confined.
    pub(crate) async fn start(program: &Path) -> io::Result<Self> {
        let mut process = Command::new(program)
            .arg0("pushrail")
            .arg(WORKER_ARGUMENT)
            .env_clear()
            // Give the child its own process group, so that Ctrl-C does not kill it while the node is still finishing
            // its work.
            .process_group(0)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::null())
            .kill_on_drop(true)
            .spawn()?;
        let requests = process.stdin.take().expect("the child's stdin is piped");
        let replies = BufReader::new(process.stdout.take().expect("the child's stdout is piped"));
        let mut child = Self {
            process,
            requests,
            replies,
        };
        match timeout(LONG_TIMEOUT, child.read_response()).await??.exit_reason {
            Some(reason) => Err(io::Error::other(reason)),
            None => Ok(child),
        }
    }

    /// Sends a request and reads its reply. After an error the child must be dropped.
    pub(crate) async fn send_request(
        &mut self,
        request: &BatchRequest,
    ) -> Result<BatchResponse, ScriptError> {
        let round_trip = async {
            self.requests.write_all(&encode_frame(request)).await?;
            self.read_response().await
        };
        match timeout(
            if request.fresh {
                LONG_TIMEOUT
            } else {
                REPLY_TIMEOUT
            },
            round_trip,
        )
        .await
        {
            Ok(Ok(reply)) if (1..=request.runs.len()).contains(&reply.results.len()) => Ok(reply),
            Ok(_) if self.was_killed_externally().await => {
                Err(ScriptError::Unavailable("the script process was killed".into()))
            }
            Ok(_) => Err(ScriptFailure::new("the script crashed the JavaScript engine").into()),
            // Report a missing reply as a problem of the node, not of the script. If a script had run too long, the
            // child's watchdog would have replied with an error.
            Err(_) => Err(ScriptError::Unavailable(
                "the script process did not respond".into(),
            )),
        }
    }

    async fn read_response(&mut self) -> io::Result<BatchResponse> {
        let length = self.replies.read_u32().await? as usize;
        if length > REPLY_BYTES_MAX {
            return Err(io::ErrorKind::InvalidData.into());
        }
        let mut bytes = vec![0; length];
        self.replies.read_exact(&mut bytes).await?;
        BatchResponse::decode(bytes.as_slice()).map_err(io::Error::other)
    }

    /// Returns `true` if an external signal killed the child, for example one from a service manager. Returns `false`
    /// if the child crashed, exited by itself or is still running.
    async fn was_killed_externally(&mut self) -> bool {
        let Ok(Ok(status)) = timeout(REPLY_TIMEOUT, self.process.wait()).await else {
            return false;
        };
        matches!(
            status.signal(),
            Some(libc::SIGKILL | libc::SIGTERM | libc::SIGINT | libc::SIGHUP | libc::SIGQUIT)
        )
    }
}
