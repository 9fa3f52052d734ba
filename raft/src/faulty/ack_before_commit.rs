//! Implements the bug *acknowledge before commit*: after a node's first successful response, the leader treats
//! everything that it sends to that node as stored.

use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::channel::mpsc::{UnboundedReceiver, unbounded};
use futures::stream::{self, BoxStream, Stream, StreamExt as _};
use openraft::OptionalSend;
use openraft::raft::AppendEntriesRequest;

use crate::types::{AppendResult, TypeConfig};

/// Tracks whether a real and a fake response have been produced for one stream of append requests.
#[derive(Default)]
struct AckState {
    /// Whether the node has sent a successful response, which shows that its log matches the leader's log up to that
    /// point.
    log_matched: bool,
    /// Whether a fake response has been produced. A fake response also acknowledges all earlier requests.
    faked: bool,
}

/// Passes the append requests in `input` through, and fakes a successful response as each request is sent. The returned
/// function merges the fake responses with the node's real responses (`real`).
pub(crate) fn fake_early_acks<S>(
    input: S,
) -> (
    impl Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    impl for<'s> FnOnce(BoxStream<'s, AppendResult>) -> BoxStream<'s, AppendResult>,
)
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
{
    let (early, responses) = unbounded();
    let ack_state = Arc::new(Mutex::new(AckState::default()));
    let sent = {
        let ack_state = Arc::clone(&ack_state);
        input.map(move |request| {
            let mut ack_state = lock(&ack_state);
            if ack_state.log_matched {
                ack_state.faked = true;
                let last = request
                    .entries
                    .last()
                    .map(|entry| entry.log_id)
                    .or(request.prev_log_id);
                // Ignore a failed send. It means that the responses are no longer being read, and then the request
                // stream ends too.
                early.unbounded_send(Ok(Ok(last))).ok();
            }
            request
        })
    };
    (sent, move |real| merge_responses(ack_state, responses, real))
}

fn merge_responses<'s>(
    ack_state: Arc<Mutex<AckState>>,
    early: UnboundedReceiver<AppendResult>,
    real: BoxStream<'s, AppendResult>,
) -> BoxStream<'s, AppendResult> {
    let late = real.filter(move |appended| {
        let mut ack_state = lock(&ack_state);
        let succeeded = matches!(appended, Ok(Ok(_)));
        ack_state.log_matched |= succeeded;
        ready(!(ack_state.faked && succeeded))
    });
    Box::pin(stream::select(early, late))
}

fn lock(ack_state: &Mutex<AckState>) -> MutexGuard<'_, AckState> {
    ack_state.lock().unwrap_or_else(PoisonError::into_inner)
}
