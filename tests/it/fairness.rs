//! A tenant's hanging destination does not delay other tenants. `tests/benches/fairness.rs` measures this precisely,
//! with a backlog of 100,000. This test uses loose limits, so that it passes on any machine.

use std::time::Duration;

use harness::fairness::{FairnessConfig, measure_fairness};

#[tokio::test(flavor = "multi_thread")]
async fn hanging_destination_does_not_slow_other_tenants() {
    let config = FairnessConfig {
        backlog: 4_000,
        concurrency: 128,
        // The timeout is short, so that attempts finish and start continuously.
        attempt_timeout: Duration::from_secs(2),
        rounds: 2,
        events: 100,
    };

    let measured = measure_fairness(config).await;

    assert!(measured.hung >= 128, "only {} requests hung", measured.hung);
    assert!(measured.remaining > 3_000, "only {} are left", measured.remaining);
    let alone = measured.alone.percentile(50);
    let contended = measured.contended.percentile(50);
    assert!(
        contended < alone * 3 + Duration::from_millis(20),
        "median {contended:?} beside the one that hangs, {alone:?} alone"
    );
    // An event that had to wait for a hanging attempt would be delayed by up to the attempt timeout of 2 s.
    let worst = measured.contended.percentile(99);
    assert!(
        worst < Duration::from_secs(1),
        "p99 {worst:?} beside the one that hangs"
    );
}
