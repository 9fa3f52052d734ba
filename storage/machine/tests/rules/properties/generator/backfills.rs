//! Adds backfills, recoveries and jobs with outcome tracking to the randomly generated commands.

use pushrail_machine::command::{Command, RaiseFormat, StartJob};
use pushrail_machine::{ApplyResult, query};
use pushrail_model::format::{FORMAT_V3, FORMAT_V4};
use pushrail_model::job::JobKind;

use crate::backfill::{next_step_command, start_job_command};
use crate::properties::generator::{CommandGenerator, DESTINATIONS, RandomOp, TENANTS, pick};
use crate::test_machine::TestMachine;
use crate::{samples, upkeep};

/// Like `generator::run_ops`, but uses data format 3 or 4, and inserts one of this module's operations after every
/// second operation.
pub(crate) fn run_ops(ops: &[RandomOp]) -> (TestMachine, Vec<ApplyResult>) {
    let mut generator = CommandGenerator::new();
    let format = [FORMAT_V3, FORMAT_V4][ops.len() % 2];
    generator
        .gathered
        .push(Command::RaiseFormat(RaiseFormat { format }));
    for tenant in &TENANTS[..2] {
        generator
            .gathered
            .push(samples::destination(tenant, "lake", "r1"));
    }
    generator.flush_batch();
    for (number, &op) in ops.iter().enumerate() {
        generator.apply_op(op);
        match (number % 2, (op.a ^ op.d) % 8) {
            (0, _) => {}
            (_, 0 | 1) => generator.start_tracking_job(op),
            (_, 2) => generator.plan_upkeep(),
            (_, 3) => generator.advance_job(op),
            _ => generator.advance_backfill(op),
        }
    }
    generator.flush_batch();
    (generator.machine, generator.applied)
}

impl CommandGenerator {
    fn start_tracking_job(&mut self, op: RandomOp) {
        let backfill = JobKind::Backfill;
        let recover = JobKind::Recover;
        let kind = pick(
            &[backfill, backfill, recover, JobKind::Retry, JobKind::Replay],
            op.c,
        );
        let destination = if kind == backfill {
            "lake"
        } else {
            pick(&DESTINATIONS, op.b)
        };
        let command = StartJob {
            retransform: kind == recover && op.b > 128,
            refilter: kind != backfill && kind != JobKind::Retry && op.d > 128,
            ..start_job_command(pick(&TENANTS[..2], op.a), kind, destination)
        };
        self.push_with_actor(Command::StartJob(command), op);
    }

    /// Proposes a step of a running backfill. Commands that are already queued may make the step outdated, and the step
    /// is sometimes proposed twice.
    fn advance_backfill(&mut self, op: RandomOp) {
        let mut running = query::jobs::list_running(&self.machine.store, None, 32).unwrap();
        running.retain(|(_, _, job)| job.kind == JobKind::Backfill);
        let Some((partition, tenant, job)) = running.get(usize::from(op.b) % running.len().max(1)) else {
            return;
        };
        let Some(tenant) = query::config::tenant_by_number(&self.machine.store, *partition, *tenant).unwrap()
        else {
            return;
        };
        let command = Command::AdvanceBackfill(next_step_command(
            &self.machine,
            &tenant,
            job,
            usize::from(op.c % 4) + 1,
        ));
        self.gathered.extend((op.b > 200).then(|| command.clone()));
        self.gathered.push(command);
    }

    /// Plans the deletions that will be due in two days. They are applied later, so backfill steps can run between
    /// their planning and their application.
    fn plan_upkeep(&mut self) {
        self.gathered.append(&mut self.proposed);
        let now = self.machine.time;
        self.machine.time = now.plus(pushrail_model::time::Span::from_secs(2 * 86_400));
        self.proposed = upkeep::proposed_commands(&self.machine);
        self.machine.time = now;
    }
}
