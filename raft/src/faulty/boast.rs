//! Implements the bug *acknowledge before commit*: after a node's first successful response, the leader treats
//! everything that it sends to that node as stored.

use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::channel::mpsc::{UnboundedReceiver, unbounded};
use futures::stream::{self, BoxStream, Stream, StreamExt as _};
use openraft::OptionalSend;
use openraft::raft::AppendEntriesRequest;

use crate::types::{Appended, TypeConfig};

/// Tracks whether a real and a fake response have been produced for one stream of append requests.
#[derive(Default)]
struct Answered {
    /// Whether the node has sent a successful response, which shows that its log matches the leader's log up to that
    /// point.
    agreed: bool,
    /// Whether a fake response has been produced. A fake response also acknowledges all earlier requests.
    boasted: bool,
}

/// Passes the append requests in `input` through, and fakes a successful response as each request is sent. The returned
/// function merges the fake responses with the node's real responses (`honest`).
pub(crate) fn boast<S>(
    input: S,
) -> (
    impl Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
    impl for<'s> FnOnce(BoxStream<'s, Appended>) -> BoxStream<'s, Appended>,
)
where
    S: Stream<Item = AppendEntriesRequest<TypeConfig>> + OptionalSend + Unpin + 'static,
{
    let (early, answers) = unbounded();
    let answered = Arc::new(Mutex::new(Answered::default()));
    let sent = {
        let answered = Arc::clone(&answered);
        input.map(move |request| {
            let mut answered = lock(&answered);
            if answered.agreed {
                answered.boasted = true;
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
    (sent, move |honest| merge(answered, answers, honest))
}

fn merge<'s>(
    answered: Arc<Mutex<Answered>>,
    early: UnboundedReceiver<Appended>,
    honest: BoxStream<'s, Appended>,
) -> BoxStream<'s, Appended> {
    let late = honest.filter(move |appended| {
        let mut answered = lock(&answered);
        let well = matches!(appended, Ok(Ok(_)));
        answered.agreed |= well;
        ready(!(answered.boasted && well))
    });
    Box::pin(stream::select(early, late))
}

fn lock(answered: &Mutex<Answered>) -> MutexGuard<'_, Answered> {
    answered.lock().unwrap_or_else(PoisonError::into_inner)
}
