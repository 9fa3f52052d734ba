//! The `stall` fault, which makes the disks of a minority hang or respond slowly. The nodes keep running.

use std::io;
use std::time::Duration;

use async_trait::async_trait;

use crate::context::RunContext;
use crate::faults::{Fault, FaultError, lasting, machine_error};
use crate::rng::SeededRng;
use crate::shim::{FaultShim, HANG};

type SetDelay = fn(&FaultShim, Duration) -> io::Result<()>;

/// The calls that can stall. Syncs are listed twice, because caches serve most reads.
const CALLS: [(&str, SetDelay); 4] = [
    ("syncs", FaultShim::delay_syncs),
    ("syncs", FaultShim::delay_syncs),
    ("reads, writes and syncs", FaultShim::delay_disk),
    ("reads of the state", FaultShim::delay_state_reads),
];

/// Delays the disk operations of a minority.
pub(super) struct StallFault;

#[async_trait]
impl Fault for StallFault {
    fn name(&self) -> &'static str {
        "stall"
    }

    fn description(&self) -> &'static str {
        "makes a minority's syncs, state reads or all disk operations hang, or take up to 6 seconds"
    }

    fn is_lasting(&self) -> bool {
        true
    }

    async fn inject(&self, context: &RunContext, rng: &mut SeededRng) -> Result<(), FaultError> {
        let (ids, names) = lasting::choose_minority(context, rng).await;
        let (Some(nodes), Some((calls, set_delay))) =
            (context.cluster.try_lock_nodes(&ids), rng.pick(&CALLS))
        else {
            return Ok(());
        };
        let (delay, effect) = if rng.one_in(2) {
            (HANG, "hang".to_owned())
        } else {
            let delay = rng.duration_between(Duration::from_millis(500), Duration::from_secs(6));
            (delay, format!("take {} ms", delay.as_millis()))
        };
        let mut active = context.begin_fault(self.name(), format!("{calls} {effect} on {names}"));
        for node in &nodes {
            set_delay(node.shim(), delay).map_err(machine_error)?;
        }
        if rng.one_in(4) {
            lasting::hold_briefly(rng).await;
        } else {
            lasting::hold(context, rng, &mut active, &ids).await;
        }
        for node in &nodes {
            set_delay(node.shim(), Duration::ZERO).map_err(machine_error)?;
        }
        Ok(())
    }
}
