//! Adds backfills, recoveries and jobs with outcome tracking to the randomly generated commands.

use pushrail_machine::command::{Command, RaiseFormat, StartJob};
use pushrail_machine::{Applied, query};
use pushrail_model::format::FORMAT_V3;
use pushrail_model::job::JobKind;

use crate::backfill::{start, step};
use crate::properties::chance::{DESTINATIONS, Game, Op, TENANTS, of};
use crate::world::World;
use crate::{samples, upkeep};

/// Like `chance::play`, but uses data format 3, and inserts one of this module's operations after every second
/// operation.
pub(crate) fn play(ops: &[Op]) -> (World, Vec<Applied>) {
    let mut game = Game::new();
    game.gathered
        .push(Command::RaiseFormat(RaiseFormat { format: FORMAT_V3 }));
    for tenant in &TENANTS[..2] {
        game.gathered.push(samples::destination(tenant, "lake", "r1"));
    }
    game.send();
    for (number, &op) in ops.iter().enumerate() {
        game.step(op);
        match (number % 2, (op.a ^ op.d) % 8) {
            (0, _) => {}
            (_, 0 | 1) => game.start_following(op),
            (_, 2) => game.plan_upkeep(),
            (_, 3) => game.advance_job(op),
            _ => game.advance_backfill(op),
        }
    }
    game.send();
    (game.world, game.applied)
}

impl Game {
    fn start_following(&mut self, op: Op) {
        let (backfill, recover) = (JobKind::Backfill, JobKind::Recover);
        let kind = of(
            &[backfill, backfill, recover, JobKind::Retry, JobKind::Replay],
            op.c,
        );
        let destination = if kind == backfill {
            "lake"
        } else {
            of(&DESTINATIONS, op.b)
        };
        let command = StartJob {
            retransform: kind == recover && op.b > 128,
            refilter: kind != backfill && kind != JobKind::Retry && op.d > 128,
            ..start(of(&TENANTS[..2], op.a), kind, destination)
        };
        self.signed(Command::StartJob(command), op);
    }

    /// Proposes a step of a running backfill. Commands that are already queued may make the step outdated, and the step
    /// is sometimes proposed twice.
    fn advance_backfill(&mut self, op: Op) {
        let mut running = query::jobs::running(&self.world.store, None, 32).unwrap();
        running.retain(|(_, _, job)| job.kind == JobKind::Backfill);
        let Some((partition, tenant, job)) = running.get(usize::from(op.b) % running.len().max(1)) else {
            return;
        };
        let Some(tenant) = query::config::tenant_by_number(&self.world.store, *partition, *tenant).unwrap()
        else {
            return;
        };
        let command = Command::AdvanceBackfill(step(&self.world, &tenant, job, usize::from(op.c % 4) + 1));
        self.gathered.extend((op.b > 200).then(|| command.clone()));
        self.gathered.push(command);
    }

    /// Plans the deletions that will be due in two days. They are applied later, so backfill steps can run between
    /// their planning and their application.
    fn plan_upkeep(&mut self) {
        self.gathered.append(&mut self.proposed);
        let now = self.world.time;
        self.world.time = now.plus(pushrail_model::time::Span::from_secs(2 * 86_400));
        self.proposed = upkeep::proposals(&self.world);
        self.world.time = now;
    }
}
