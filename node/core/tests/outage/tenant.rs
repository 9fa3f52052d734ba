//! A tenant with one destination. It performs each step through the public API and in the model, and reads what the
//! rules need to compare the two.

use std::collections::BTreeSet;
use std::time::Duration;

use pushrail_api::{Client, convert, v1};

use crate::model::{EXPIRES_AFTER, Event, Model, RETRY_WAITS, State};
use crate::node::{TestNode, to_timestamp};
use crate::receiver::Receiver;
use crate::report::{Report, Rule};
use crate::rules;
use crate::steps::{Action, EventKind, Settings, Step};

const DESTINATION: &str = "hook";
/// The concurrency and the rate limit. It exceeds any backlog, so that jobs finish without advancing the clock.
const CAPACITY: u32 = 250;
/// About how many events a replay of a time range selects.
const RANGE_EVENTS: usize = 10;

/// Calls the API with a request for a tenant, in which all other fields have their defaults.
macro_rules! call {
    ($client:expr, $method:ident, $tenant:expr, $request:ident { $($field:ident: $value:expr),* $(,)? }) => {{
        let request = v1::$request { tenant: $tenant.to_owned(), $($field: $value,)* ..Default::default() };
        Box::pin($client.$method(request)).await.unwrap()
    }};
}

pub(crate) struct Tenant {
    pub(crate) id: String,
    pub(crate) model: Model,
    pub(crate) report: Report,
    /// The health that the node last showed.
    pub(crate) health: v1::Health,
    client: Client,
    receiver: Receiver,
    backfills: usize,
}

impl Tenant {
    pub(crate) async fn create(
        node: &TestNode,
        receiver: &Receiver,
        seed: u64,
        index: usize,
        settings: Settings,
    ) -> Self {
        let id = format!("tenant-{index}");
        create_with_destination(&node.client, receiver, &id, settings, &["routed"]).await;
        Self {
            model: Model {
                settings,
                ..Model::default()
            },
            report: Report::new(format!("OUTAGE_SEEDS={seed}, {id}, {settings:?}")),
            health: v1::Health::default(),
            id,
            client: node.client.clone(),
            receiver: receiver.clone(),
            backfills: 0,
        }
    }

    pub(crate) async fn perform(&mut self, (behavior, action): Step, now: u64) {
        let Self {
            id, model, client, ..
        } = self;
        self.report.log(
            now,
            format!(
                "{behavior:?}, {action:?}; the next event is {}",
                model.events.len()
            ),
        );
        self.receiver.set_behavior(id, behavior);
        (model.now, model.action) = (now, Some(action));
        match action {
            Action::Nothing => {}
            Action::Publish(count, keys, kind) => self.publish(count, keys, kind).await,
            Action::Pause => {
                pause(client, id).await;
                model.set_paused(true);
            }
            Action::Resume => {
                call!(
                    client,
                    resume_destination,
                    id,
                    ResumeDestinationRequest {
                        destination: DESTINATION.into()
                    }
                );
                model.set_paused(false);
            }
            Action::Edit(settings) => self.edit(settings).await,
            Action::SendTestEvent => {
                let result = call!(
                    client,
                    test_destination,
                    id,
                    TestDestinationRequest {
                        destination: DESTINATION.into()
                    }
                );
                if result.failure.is_none() {
                    (model.test_passed_at, model.reset_round) = (Some(now), Some(model.round));
                }
            }
            Action::ReplayFirstDeadLetter => {
                let first = model.events_in(State::Dead).next().map(|event| event.id.clone());
                if let Some(first) = first {
                    model.queue(|event| event.id == first);
                    call!(client, replay_event, id, ReplayEventRequest { event: first });
                }
            }
            Action::ReplayDeadLetters { rate } => {
                call!(
                    client,
                    start_dead_letter_job,
                    id,
                    StartDeadLetterJobRequest {
                        destination: DESTINATION.into(),
                        kind: v1::DeadLetterJobKind::Replay.into(),
                        rate_limit: rate,
                    }
                );
                model.queue(|event| event.state == State::Dead);
            }
            Action::ReplayRange => self.replay_range().await,
            Action::Recover { rate } => {
                call!(
                    client,
                    recover_deliveries,
                    id,
                    RecoverDeliveriesRequest {
                        destination: DESTINATION.into(),
                        resume: true,
                        rate_limit: rate,
                    }
                );
                model.recover();
            }
            Action::Backfill => self.backfill().await,
        }
    }

    async fn publish(&mut self, count: usize, keys: &[&'static str], kind: EventKind) {
        let status = if let EventKind::AlwaysFails(status) = kind {
            status
        } else {
            200
        };
        let event_type = if kind == EventKind::Unrouted {
            self.unrouted_type()
        } else {
            "routed".to_owned()
        };
        let events = (self.model.events.len()..).zip(keys.iter().cycle()).take(count);
        let events = events.map(|(number, key)| v1::NewEvent {
            tenant: self.id.clone(),
            event_type: event_type.clone(),
            payload: format!("[{number},{status}]").into(),
            idempotency_key: number.to_string(),
            ordering_key: (*key).to_owned(),
            expires_at: to_timestamp(self.model.now + EXPIRES_AFTER).filter(|_| kind == EventKind::Expiring),
            ..Default::default()
        });
        let request = v1::PublishBatchRequest {
            events: events.collect(),
        };
        let response = Box::pin(self.client.publish_batch(request)).await.unwrap();
        for (result, key) in response.results.iter().zip(keys.iter().cycle()) {
            let Some(v1::publish_result::Result::Accepted(receipt)) = &result.result else {
                panic!("{result:?}");
            };
            self.model.accept(receipt.event.clone(), key, kind);
        }
    }

    async fn edit(&mut self, settings: Settings) {
        let current = self.destination().await;
        call!(
            self.client,
            update_destination,
            self.id,
            UpdateDestinationRequest {
                destination: DESTINATION.into(),
                version: current.version,
                description: Some(format!("edited at {}", self.model.now)),
                retry: Some(retry_policy(settings)),
                rate_limit: Some(rate_limit(settings)),
            }
        );
        (self.model.settings, self.model.reset_round) = (settings, Some(self.model.round));
    }

    /// The range ends before the first waiting event, which the job would select only if it arrived in the meantime.
    async fn replay_range(&mut self) {
        let model = &mut self.model;
        let until = model
            .events_in(State::Waiting)
            .next()
            .map_or(model.now, |event| event.accepted_at);
        let times = model.events.iter().rev().map(|event| event.accepted_at);
        let since = times.filter(|at| *at < until).nth(RANGE_EVENTS).unwrap_or(1);
        call!(
            self.client,
            replay_deliveries,
            self.id,
            ReplayDeliveriesRequest {
                destination: DESTINATION.into(),
                since: to_timestamp(since - 1),
                until: to_timestamp(until - 1),
            }
        );
        model.queue(|event| event.state != State::Unrouted && (since..until).contains(&event.accepted_at));
    }

    async fn backfill(&mut self) {
        create_route(&self.client, &self.id, &[&self.unrouted_type()]).await;
        call!(
            self.client,
            backfill_deliveries,
            self.id,
            BackfillDeliveriesRequest {
                destination: DESTINATION.into(),
                since: to_timestamp(0),
            }
        );
        self.model.queue(|event| event.state == State::Unrouted);
        self.backfills += 1;
    }

    fn unrouted_type(&self) -> String {
        format!("unrouted{}", self.backfills)
    }

    /// Adds the results of a round to the model, and checks all rules except those of notices.
    pub(crate) async fn check(&mut self, now: u64) {
        let destination = self.destination().await;
        let (counts, requests) = (destination.counts.unwrap(), self.receiver.take_requests(&self.id));
        self.health = destination.health.unwrap();
        let Self {
            model,
            report,
            health,
            ..
        } = self;
        let (waiting, dead, status) = (counts.scheduled, counts.dead, health.status());
        report.log(
            now,
            format!(
                "    saw {requests:?}; {waiting} waiting, {dead} dead, {status:?} {}",
                health.why
            ),
        );
        model.now = now;
        if model.settings.has_rate_limit {
            model.rate_limited_at = Some(now);
        }
        for (number, status) in requests {
            let event = &model.events[number];
            report.check(
                Rule::OnlyWaitingEventsAreSent,
                event.state == State::Waiting && !model.is_paused,
                event,
            );
            model.record_request(number, status);
        }
        if dead != model.events_in(State::Dead).count() as u64 {
            self.check_dead_letters().await;
        }
        let Self {
            model,
            report,
            health,
            ..
        } = self;
        let expected = [State::Waiting, State::Dead].map(|state| model.events_in(state).count() as u64);
        report.check(Rule::CountsMatch, [waiting, dead] == expected, expected);
        rules::check_order(model, report);
        rules::check_health(model, report, health);
        rules::check_pace(model, report);
        self.check_explanations().await;
    }

    async fn check_dead_letters(&mut self) {
        let page = call!(
            self.client,
            list_dead_letters,
            self.id,
            ListDeadLettersRequest {
                destination: DESTINATION.into(),
                page_size: 1000,
            }
        );
        for letter in &page.dead_letters {
            let found = self
                .model
                .events_in(State::Waiting)
                .find(|event| event.id == letter.event);
            if let Some(event) = found {
                rules::check_dead_letter(&self.model, &mut self.report, event, letter);
                self.model.record_death(event.number);
            }
        }
    }

    /// To save time, explains only one due event, one other waiting event and one new dead letter.
    async fn check_explanations(&mut self) {
        let model = &self.model;
        let waiting: Vec<&Event> = model.events_in(State::Waiting).collect();
        let requests = |event: &&Event| {
            model
                .requests
                .iter()
                .filter(|request| request.event == event.number)
                .count()
        };
        let dead = model
            .events_in(State::Dead)
            .filter(|event| event.since == model.now)
            .min_by_key(requests);
        let others = waiting
            .iter()
            .copied()
            .cycle()
            .nth(model.round)
            .into_iter()
            .chain(dead);
        let numbers: BTreeSet<usize> = others
            .map(|event| event.number)
            .chain(model.due_events().pop())
            .collect();
        for event in numbers.into_iter().map(|number| &model.events[number]) {
            let response = call!(
                self.client,
                explain_event,
                self.id,
                ExplainEventRequest {
                    event: event.id.clone()
                }
            );
            rules::check_explanation(model, &mut self.report, event, &response.deliveries[0]);
        }
    }

    async fn destination(&self) -> v1::Destination {
        let response = call!(
            self.client,
            get_destination,
            self.id,
            GetDestinationRequest {
                destination: DESTINATION.into()
            }
        );
        response.destination.unwrap()
    }
}

pub(crate) async fn create_with_destination(
    client: &Client,
    receiver: &Receiver,
    id: &str,
    settings: Settings,
    patterns: &[&str],
) {
    call!(client, create_tenant, id, CreateTenantRequest {});
    call!(
        client,
        create_destination,
        id,
        CreateDestinationRequest {
            destination: DESTINATION.into(),
            kind: "webhook".into(),
            settings: receiver.webhook_settings(id),
            retry: Some(retry_policy(settings)),
            concurrency: CAPACITY,
            rate_limit: rate_limit(settings),
        }
    );
    create_route(client, id, patterns).await;
}

pub(crate) async fn pause(client: &Client, id: &str) {
    call!(
        client,
        pause_destination,
        id,
        PauseDestinationRequest {
            destination: DESTINATION.into()
        }
    );
}

async fn create_route(client: &Client, id: &str, patterns: &[&str]) {
    call!(
        client,
        create_route,
        id,
        CreateRouteRequest {
            destination: DESTINATION.into(),
            patterns: patterns.iter().map(|pattern| (*pattern).to_owned()).collect(),
        }
    );
}

fn retry_policy(settings: Settings) -> v1::RetryPolicy {
    let duration = |seconds| convert::length(Duration::from_secs(seconds));
    let waits = RETRY_WAITS.into_iter().filter_map(duration).collect();
    v1::RetryPolicy {
        waits: Some(v1::retry_policy::Waits::Explicit(v1::ExplicitWaits { waits })),
        window: duration(settings.retry_window),
        floor: duration(0),
    }
}

fn rate_limit(settings: Settings) -> u32 {
    if settings.has_rate_limit { CAPACITY } else { 0 }
}
