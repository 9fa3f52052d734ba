//! A property test of the retry window. Under any sequence of pauses and resumes, only the time in which the
//! destination was active counts towards the window, and all of that time does.

use proptest::prelude::*;
use proptest::test_runner::Config;

use crate::script::ScenarioRunner;

/// The retry window that scripted attempts use.
const WINDOW_MINUTES: u64 = 24 * 60;

#[derive(Clone, Copy, Debug)]
enum Op {
    Wait(u64),
    Pause,
    Resume,
    /// An attempt fails, and requests a retry after this many minutes.
    Fail(u64),
}

fn arb_ops() -> impl Strategy<Value = Vec<Op>> {
    let op = prop_oneof![
        4 => (1..600_u64).prop_map(Op::Wait),
        2 => Just(Op::Pause),
        2 => Just(Op::Resume),
        3 => (0..400_u64).prop_map(Op::Fail),
    ];
    prop::collection::vec(op, 1..60)
}

/// A reference model of the retry window, in minutes.
#[derive(Default)]
struct RetryWindowModel {
    active_minutes: u64,
    is_paused: bool,
    dead: bool,
}

proptest! {
    #![proptest_config(Config { cases: 128, failure_persistence: None, ..Config::default() })]

    #[test]
    fn retry_window_excludes_paused_time(
        before in prop::collection::vec(prop_oneof![Just(Op::Pause), Just(Op::Resume), (1..600_u64).prop_map(Op::Wait)], 0..8),
        ops in arb_ops(),
    ) {
        let mut script = ScenarioRunner::new();
        for line in [
            "tenant acme request=r1",
            "destination acme/hook request=r2",
            "route acme all pattern=** to=hook request=r3",
            "give acme/hook from=0 to=1",
        ] {
            script.run_line(line);
        }
        let mut model = RetryWindowModel::default();
        // These pauses and resumes happen before the delivery is created, so they must not affect its retry window.
        for (number, op) in before.into_iter().enumerate() {
            apply_op(&mut script, &mut model, op, number);
        }
        model.active_minutes = 0;
        script.run_line("publish acme order.paid");

        for (number, op) in ops.into_iter().enumerate() {
            apply_op(&mut script, &mut model, op, number + 1000);
        }
    }
}

fn apply_op(script: &mut ScenarioRunner, model: &mut RetryWindowModel, op: Op, number: usize) {
    match op {
        Op::Wait(minutes) => {
            script.run_line(&format!("wait {minutes}m"));
            model.active_minutes += if model.is_paused { 0 } else { minutes };
        }
        Op::Pause => {
            script.run_line(&format!("pause acme/hook request=p{number}"));
            model.is_paused = true;
        }
        Op::Resume => {
            script.run_line(&format!("resume acme/hook request=p{number}"));
            model.is_paused = false;
        }
        Op::Fail(_) if model.dead => {}
        Op::Fail(after) => {
            let output = script.run_line(&format!("attempt e1/hook failed 500 retry={after}m"));
            let scheduled = output.iter().any(|line| line.contains("due acme/hook"));
            let within = model.active_minutes + after <= WINDOW_MINUTES;
            assert_eq!(
                scheduled, within,
                "{} minutes served, a retry after {after}: {output:?}",
                model.active_minutes
            );
            model.dead = !within;
        }
    }
}
