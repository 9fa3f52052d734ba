//! Draws sequences of outages and repairs from a seed, runs them on a real node, and checks the rules of order, cause,
//! health, notices and throttling against a model of what the receiver saw. `OUTAGE_SEEDS=7,20-29` selects other seeds.
//!
//! This is a program with a single test, because it reads the node's metrics, which are global to the process.

#![allow(clippy::unwrap_used, reason = "a test may fail loudly")]

mod model;
mod node;
mod notices;
mod receiver;
mod report;
mod rules;
mod steps;
mod tenant;

use std::time::{Duration, Instant};

use futures::future::join_all;

use crate::node::{TestNode, WAIT_TIMEOUT};
use crate::receiver::{Behavior, Receiver};
use crate::report::Rule;
use crate::steps::{Action, Plan, Settings, Step};
use crate::tenant::Tenant;

/// All times in this test are in seconds.
const MINUTE: u64 = 60;
const HOUR: u64 = 60 * MINUTE;
const DAY: u64 = 24 * HOUR;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn random_outages_follow_the_rules() {
    let seeds = std::env::var("OUTAGE_SEEDS").unwrap_or_else(|_| "1".to_owned());
    let parse = |seed: &str| seed.parse::<u64>().expect("OUTAGE_SEEDS has the form 7,20-29");
    for range in seeds.split(',') {
        let (first, last) = range.split_once('-').unwrap_or((range, range));
        for seed in parse(first)..=parse(last) {
            Box::pin(run_seed(seed)).await;
        }
    }
}

async fn run_seed(seed: u64) {
    let plan = Plan::from_seed(seed);
    let mut run = Run::start(seed, &plan).await;

    for (steps, wait) in &plan.rounds {
        run.perform(steps).await;
        run.pass(*wait).await;
    }
    run.repair().await;
    run.abandon_first_destination().await;

    report::assert_passed(seed, run.tenants.iter().map(|tenant| &tenant.report));
    run.node.stop().await;
}

/// A node with several tenants, each of which follows its own sequence of steps. They share only the clock.
struct Run {
    node: TestNode,
    receiver: Receiver,
    tenants: Vec<Tenant>,
}

impl Run {
    async fn start(seed: u64, plan: &Plan) -> Self {
        let (node, receiver) = (Box::pin(TestNode::start()).await, Receiver::start().await);
        notices::subscribe(&node.client, &receiver).await;
        let tenants = plan.settings.iter().enumerate();
        let tenants =
            tenants.map(|(index, settings)| Tenant::create(&node, &receiver, seed, index, *settings));
        let tenants = join_all(tenants).await;
        Self {
            node,
            receiver,
            tenants,
        }
    }

    /// Performs one step for each tenant. Responses are held back meanwhile, so they are later than all steps.
    async fn perform(&mut self, steps: &[Step]) {
        let (hold, now) = (self.receiver.hold_responses().await, self.node.now());
        let tenants = self.tenants.iter_mut().zip(steps);
        join_all(tenants.map(|(tenant, step)| tenant.perform(*step, now))).await;
        self.node.tick();
        drop(hold);
        self.check().await;
    }

    async fn pass(&mut self, seconds: u64) {
        self.node.advance(seconds).await;
        self.check().await;
    }

    async fn check(&mut self) {
        self.node.await_idle().await;
        let now = self.node.now();
        join_all(self.tenants.iter_mut().map(|tenant| tenant.check(now))).await;
        // The leader looks for notices every few seconds of real time.
        let deadline = Instant::now() + WAIT_TIMEOUT;
        let mut published = notices::list(&self.node.client).await;
        let mut polls = tokio::time::interval(Duration::from_millis(300));
        while Instant::now() < deadline
            && self
                .tenants
                .iter()
                .any(|tenant| notices::is_awaiting(tenant, &published))
        {
            polls.tick().await;
            published = notices::list(&self.node.client).await;
        }
        for tenant in &mut self.tenants {
            notices::check(tenant, &published);
            tenant.model.end_round(tenant.health.failures);
        }
    }

    /// Whatever has happened, a recovery delivers everything to a repaired receiver, and the notices catch up.
    async fn repair(&mut self) {
        for action in [Action::Edit(Settings::STANDARD), Action::Recover { rate: 0 }] {
            self.perform(&vec![(Behavior::AcceptAll, action); self.tenants.len()])
                .await;
        }
        self.pass(30 * MINUTE).await;
        for Tenant { model, report, .. } in &mut self.tenants {
            let missing = model.undelivered();
            report.check(Rule::RecoveryDeliversEverything, missing.is_empty(), missing);
        }
    }

    /// Lets one destination fail daily until it is disabled, and until its dead letters are about to expire.
    async fn abandon_first_destination(&mut self) {
        for _ in 0..6 {
            self.perform(&[(Behavior::Reject, Action::publish(2))]).await;
            self.node.advance(23 * HOUR).await;
        }
        self.check().await;
        self.pass(7 * DAY).await;
    }
}
