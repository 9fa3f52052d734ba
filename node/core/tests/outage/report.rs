//! Records a tenant's history, and which rules were exercised or broken in it.

use std::collections::BTreeSet;
use std::fmt::Debug;

macro_rules! rules {
    ($($rule:ident,)*) => {
        /// The rules, each of which every run must exercise.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Rule { $($rule,)* }

        const RULES: &[Rule] = &[$(Rule::$rule,)*];
    };
}

rules! {
    OnlyWaitingEventsAreSent,
    CountsMatch,
    RecoveryDeliversEverything,
    // Order
    KeyIsSentInOrder,
    RecoveryPutsDeadLettersFirst,
    ReplayIsOrdered,
    BackfillIsOrdered,
    // Cause
    DeadLetterHasOwnCause,
    DeadLetterHasDestinationCause,
    UnsentDeadLetterIsMarked,
    AttemptsMatchRequests,
    ExplainsPause,
    ExplainsEarlierEvent,
    ExplainsRetry,
    ExplainsCircuitBreaker,
    ExplainsThrottling,
    ExplainsRateLimit,
    ExplanationIsTrue,
    // Health
    UnhealthyIfAllFailed,
    UnhealthyIfAllExpired,
    UnhealthyAfterLongWait,
    UnhealthyAfterLongPause,
    TestEventClearsFault,
    HealthyIfWorking,
    // Notices
    FirstOutageIsReported,
    FirstRecoveryIsReported,
    NoticesReportChanges,
    RelapseIsDamped,
    NoticesEndOnTrueHealth,
    WarnsBeforeDisabling,
    DisablingIsReported,
    WarnsBeforeExpiry,
    // Throttling
    ThrottlingSlowsDestination,
    SpeedsUpGradually,
    ReturnsToFullSpeed,
    TriesAnotherEventWithinMinute,
    SlowingMakesNoDeadLetter,
    FailingEventsHoldNothingBack,
}

pub(crate) struct Report {
    history: Vec<String>,
    exercised: BTreeSet<Rule>,
    pub(crate) broken: BTreeSet<Rule>,
}

impl Report {
    pub(crate) fn new(title: String) -> Self {
        Self {
            history: vec![title],
            exercised: BTreeSet::new(),
            broken: BTreeSet::new(),
        }
    }

    pub(crate) fn log(&mut self, now: u64, line: String) {
        self.history.push(format!("{now:>7} s  {line}"));
    }

    /// Checks a rule in a situation that puts it to the test.
    pub(crate) fn check(&mut self, rule: Rule, holds: bool, evidence: impl Debug) {
        self.mark_exercised(rule, true);
        self.require(rule, holds, evidence);
    }

    /// Checks a rule that may hold trivially, and does not count that as exercising it.
    pub(crate) fn require(&mut self, rule: Rule, holds: bool, evidence: impl Debug) {
        if !holds && self.broken.insert(rule) {
            self.history.push(format!("BROKEN {rule:?}: {evidence:?}"));
        }
    }

    pub(crate) fn mark_exercised(&mut self, rule: Rule, is_exercised: bool) {
        self.exercised.extend(is_exercised.then_some(rule));
    }
}

impl Drop for Report {
    #[allow(clippy::print_stderr, reason = "any failure needs the seed and the steps")]
    fn drop(&mut self) {
        if std::thread::panicking() {
            eprintln!("{}\n", self.history.join("\n"));
        }
    }
}

pub(crate) fn assert_passed<'a>(seed: u64, reports: impl Iterator<Item = &'a Report>) {
    let (mut broken, mut unused) = (BTreeSet::<Rule>::new(), RULES.to_vec());
    for report in reports {
        broken.extend(&report.broken);
        unused.retain(|rule| !report.exercised.contains(rule));
    }
    assert!(
        broken.is_empty() && unused.is_empty(),
        "OUTAGE_SEEDS={seed}: broken rules (marked in the steps below): {broken:?}; rules not exercised: {unused:?}"
    );
}
