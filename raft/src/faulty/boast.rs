//! The bug *acknowledge before commit*: once a node has answered, the leader takes everything that it sends it for kept.

use std::future::ready;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use futures::channel::mpsc::{UnboundedReceiver, unbounded};
use futures::stream::{self, BoxStream, Stream, StreamExt as _};
use openraft::OptionalSend;
use openraft::raft::AppendEntriesRequest;

use crate::peer::append_responses::Appended;
use crate::types::TypeConfig;

/// What was answered so far.
#[derive(Default)]
struct Answered {
    /// The node has answered once: it and the leader agree on the log so far.
    agreed: bool,
    /// An answer was given before it came. It speaks for all requests before it, too.
    boasted: bool,
}

/// The same requests, with answers that come as they leave; what the node really says goes through `honest`.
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
                // Where nobody reads the answers any more the requests end, too.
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
