//! Draws the steps of a run. Most tenants begin with a fixed opening, so that every seed exercises every rule, and so
//! that the random steps start from states that they would rarely reach.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use crate::receiver::Behavior::{self, Fail, Reject, Throttle, Work};
use crate::{DAY, MINUTE};

/// The number of steps for each tenant. A step takes about two seconds, however many tenants there are.
const STEPS: usize = 16;
/// The time that passes after each step of the openings.
const OPENING_WAITS: [u64; 6] = [10, 10, 25, 70, 400, 3700];
const RANDOM_WAITS: [u64; 10] = [5, 5, 10, 10, 10, 35, 61, 130, 310, 3700];

/// How the receiver behaves from now on, and what the tenant does.
pub(crate) type Step = (Behavior, Action);

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Action {
    Nothing,
    /// Publishes this many events, which take turns with these ordering keys. The empty key means none.
    Publish(usize, &'static [&'static str], EventKind),
    Pause,
    Resume,
    Edit(Settings),
    SendTestEvent,
    ReplayFirstDeadLetter,
    ReplayDeadLetters {
        rate: u32,
    },
    ReplayRange,
    Recover {
        rate: u32,
    },
    Backfill,
}

impl Action {
    pub(crate) fn publish(count: usize) -> Self {
        Self::Publish(count, &[""], EventKind::Plain)
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum EventKind {
    Plain,
    AlwaysFails(u32),
    Expiring,
    /// No route matches the event until the next backfill.
    Unrouted,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Settings {
    pub(crate) retry_window: u64,
    pub(crate) has_rate_limit: bool,
}

impl Settings {
    pub(crate) const STANDARD: Self = Self {
        retry_window: DAY,
        has_rate_limit: false,
    };
    const SHORT_WINDOW: Self = Self {
        retry_window: MINUTE,
        ..Self::STANDARD
    };
    const RATE_LIMITED: Self = Self {
        has_rate_limit: true,
        ..Self::STANDARD
    };
}

pub(crate) struct Plan {
    /// The first settings of each tenant's destination.
    pub(crate) settings: Vec<Settings>,
    /// A step for each tenant, and the time that passes afterwards.
    pub(crate) rounds: Vec<(Vec<Step>, u64)>,
}

impl Plan {
    pub(crate) fn from_seed(seed: u64) -> Self {
        let random = &mut StdRng::seed_from_u64(seed);
        let (settings, mut sequences): (Vec<_>, Vec<_>) = openings().into_iter().unzip();
        for steps in &mut sequences {
            while steps.len() < STEPS {
                steps.push(draw_step(random, steps));
            }
        }
        let rounds = (0..STEPS).map(|index| {
            let wait = OPENING_WAITS
                .get(index)
                .copied()
                .unwrap_or_else(|| pick(random, &RANDOM_WAITS));
            (sequences.iter().map(|steps| steps[index]).collect(), wait)
        });
        Self {
            settings,
            rounds: rounds.collect(),
        }
    }
}

fn draw_step(random: &mut StdRng, earlier: &[Step]) -> Step {
    let behavior = match (random.random_range(0..12), earlier.last()) {
        (0..5, Some((behavior, _))) => *behavior,
        (5, _) => Reject,
        (6, _) => Throttle(pick(random, &[None, Some(20), Some(600)])),
        (7 | 8, _) => Fail,
        _ => Work,
    };
    let mut actions = earlier.iter().map(|(_, action)| *action);
    let is_paused = actions
        .rfind(|action| matches!(action, Action::Pause | Action::Resume | Action::Recover { .. }))
        == Some(Action::Pause);
    let keys = pick::<&[&str]>(random, &[&[""], &["a"], &["a", "b"], &["", "a", "b"]]);
    let (count, rate) = (random.random_range(1..7), pick(random, &[0, 40]));
    let action = match random.random_range(0..24) {
        0..4 if is_paused => Action::Resume,
        0..6 => Action::Publish(count, keys, EventKind::Plain),
        6 => Action::publish(21),
        7 | 8 => Action::Publish(
            count,
            keys,
            EventKind::AlwaysFails(pick(random, &[400, 429, 500])),
        ),
        9 => Action::Publish(count, keys, EventKind::Expiring),
        10 | 11 => Action::Publish(count, keys, EventKind::Unrouted),
        12 => Action::Pause,
        13 => Action::Edit(pick(
            random,
            &[Settings::STANDARD, Settings::SHORT_WINDOW, Settings::RATE_LIMITED],
        )),
        14 => Action::SendTestEvent,
        15 => Action::ReplayFirstDeadLetter,
        16 | 17 => Action::ReplayDeadLetters { rate },
        18 => Action::ReplayRange,
        19 | 20 => Action::Backfill,
        _ => Action::Recover { rate },
    };
    (behavior, action)
}

fn pick<T: Copy>(random: &mut StdRng, choices: &[T]) -> T {
    choices[random.random_range(0..choices.len())]
}

fn openings() -> Vec<(Settings, Vec<Step>)> {
    let (publish, idle) = (Action::publish, (Work, Action::Nothing));
    let keyed = Action::Publish(3, &["a"], EventKind::Plain);
    let failing = |count, keys| (Work, Action::Publish(count, keys, EventKind::AlwaysFails(500)));
    let recovery = vec![
        (Reject, keyed),
        (Fail, keyed),
        (Work, Action::Recover { rate: 40 }),
        (Work, Action::Publish(4, &["a", "b"], EventKind::Unrouted)),
        (Work, Action::Backfill),
    ];
    let replay = vec![
        (Reject, keyed),
        (Reject, Action::ReplayFirstDeadLetter),
        (Work, Action::ReplayDeadLetters { rate: 0 }),
        (Reject, keyed),
        (Work, Action::SendTestEvent),
    ];
    let outage = vec![
        (Fail, publish(21)),
        (Fail, publish(10)),
        (Fail, Action::Nothing),
        (Fail, Action::Nothing),
    ];
    let throttling = vec![(Throttle(Some(600)), publish(1)), (Work, publish(10)), idle, idle];
    let bad_events = vec![failing(21, &[""]), (Work, publish(1)), idle, (Work, publish(3))];
    let blocked_key = vec![
        failing(1, &["a"]),
        (Work, keyed),
        idle,
        idle,
        idle,
        (Work, publish(1)),
    ];
    let long_pause = vec![(Work, publish(5)), (Work, Action::Pause), idle, idle, idle, idle];
    let expiring = (Work, Action::Publish(3, &["", "a"], EventKind::Expiring));
    let expiry = vec![(Work, Action::Pause), expiring, idle, (Work, Action::Resume)];
    let flapping = vec![
        (Reject, publish(10)),
        (Work, publish(1)),
        (Reject, publish(10)),
        idle,
    ];
    vec![
        (Settings::STANDARD, recovery),
        (Settings::STANDARD, replay),
        (Settings::SHORT_WINDOW, outage),
        (Settings::SHORT_WINDOW, throttling),
        (Settings::STANDARD, bad_events),
        (Settings::STANDARD, blocked_key),
        (Settings::RATE_LIMITED, long_pause),
        (Settings::STANDARD, expiry),
        (Settings::STANDARD, flapping),
        (Settings::STANDARD, Vec::new()),
        (Settings::SHORT_WINDOW, Vec::new()),
    ]
}
