//! `apply` is the only way in which the replicated state changes. It advances cluster time, skips repeated and obsolete
//! batches, and passes each command to its handler.

use crate::answers::{Answers, Applied, BatchAnswer};
use crate::command::{self, Entry};
use crate::context::Context;
use crate::format;
use crate::id_offset;
use crate::keys::ClockKey;
use crate::sessions::{self, Standing};
use crate::store::StoreError;
use crate::tables;
use crate::tables::cluster::{Clock, clock};
use crate::txn::Txn;

/// Applies one committed entry. The same state and entry always produce the same changes, responses and hints, on every
/// node and in every version. After an error, the caller must discard the `Txn`.
pub fn apply(txn: &mut Txn<'_>, entry: &Entry) -> Result<Applied, StoreError> {
    let before = clock(txn)?;
    let now = before.max(entry.time);
    if now > before {
        tables::put(txn, &ClockKey {}, &Clock(now));
    }
    let format = format::present(txn)?;
    let id_offset = id_offset::at(txn, entry.term, entry.index, now)?;
    let mut context = Context::new(txn, entry, now, id_offset, format);
    let mut answers = Vec::with_capacity(entry.batches.len());
    for batch in &entry.batches {
        answers.push(match sessions::standing(context.txn, batch)? {
            Standing::Retired => BatchAnswer::Retired,
            Standing::Repeated(answers) => BatchAnswer::Answered(answers),
            Standing::New => {
                let responses = batch
                    .commands
                    .iter()
                    .map(|command| command::handle(&mut context, command))
                    .collect::<Result<_, _>>()?;
                let answers = Answers {
                    index: entry.index,
                    responses,
                };
                sessions::keep(&mut context, batch, &answers)?;
                BatchAnswer::Answered(answers)
            }
        });
    }
    let hints = context.finish()?;
    Ok(Applied { answers, hints })
}
